//! The RocksDB options, and the reason for each.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rocksdb::statistics::StatsLevel;
use rocksdb::{
    BlockBasedOptions, Cache, ChecksumType, CompactionDecision, DBCompressionType, DBRecoveryMode,
    LogLevel, Options,
};

use super::column_family::Cf;
use super::compaction_speed;
use crate::format::keys::LogKey;

/// RocksDB's default, which zstd ignores.
const WINDOW_BITS: i32 = -14;
/// The fastest level of zstd.
const FASTEST_ZSTD_LEVEL: i32 = 1;

/// The block cache size of each column family except `log`. RocksDB's default is 32 MiB, which a
/// single backlog would permanently fill with prewrites that are never read again.
const SMALL_CACHE_BYTES: usize = 2 << 20;

/// Options that differ between stores.
pub(crate) struct DbSettings {
    /// The size of a file of the column family `log`.
    pub(crate) log_file_bytes: usize,
    /// The size at which the store flushes the memtables of a column family.
    pub(crate) memtable_bytes: usize,
    pub(crate) block_cache_bytes: usize,
    /// Records at or below this commit_ts can be deleted.
    pub(crate) safe_point: Arc<AtomicU64>,
}

impl DbSettings {
    /// Small sizes for unit tests.
    #[cfg(test)]
    pub(crate) fn small() -> Self {
        DbSettings {
            log_file_bytes: 1 << 20,
            memtable_bytes: 2 << 20,
            block_cache_bytes: 1 << 20,
            safe_point: Arc::default(),
        }
    }

    pub(super) fn db_options(&self) -> Options {
        // Make flushes and compactions wait for the writeback of each `bytes_per_sync` chunk.
        // Otherwise they can fill the disk queue with a whole file, and the next commit waits
        // behind it. The `rocksdb` crate has no setter for this.
        let mut options = Options::default()
            .get_options_from_string("strict_bytes_per_sync=true")
            .expect("RocksDB has this option");
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        // After a crash, the last write can be incomplete. It was never acknowledged, so ignore it.
        // Any other corruption must be an error.
        options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
        // The store has already compressed the large values.
        options.set_wal_compression_type(DBCompressionType::None);
        // RocksDB must never flush because of this limit: the store decides when to flush, and
        // therefore when a write-ahead log can be deleted. RocksDB preallocates a little more than
        // `write_buffer_size` for each of them.
        options.set_max_total_wal_size(64 << 30);
        options.set_max_background_jobs(4);
        compaction_speed::limit(&mut options);
        // Otherwise the thread that drops the last reference to a memtable or a file frees it, and
        // that may be the writer.
        options.set_avoid_unnecessary_blocking_io(true);
        // Only a few threads write, mostly to different column families, so do not optimize for
        // concurrent writes.
        options.set_allow_concurrent_memtable_write(false);
        options.set_enable_write_thread_adaptive_yield(false);
        // Sync new files in small steps. Otherwise a sync of the write-ahead log would wait for a
        // whole file.
        options.set_bytes_per_sync(1 << 20);
        // Readers scan, so the kernel should read ahead. RocksDB's own read-ahead starts again with
        // each cursor.
        options.set_advise_random_on_open(false);
        options.set_max_open_files(512);
        // Opening the database replays the whole MANIFEST. RocksDB automatically raises this limit
        // to six times the size of a fresh one (`max_manifest_space_amp_pct`).
        options.set_max_manifest_file_size(16 << 20);
        options.set_max_log_file_size(16 << 20);
        options.set_keep_log_file_num(4);
        options.set_log_level(LogLevel::Warn);
        options.set_stats_dump_period_sec(0);
        options.enable_statistics();
        options.set_statistics_level(StatsLevel::ExceptHistogramOrTimers);
        options
    }

    pub(super) fn family_options(&self, cf: Cf) -> Options {
        let mut options = Options::default();
        // Make memtables large enough that RocksDB does not flush them on its own. The store
        // triggers the flushes, but up to three files' worth of data can build up first. Only a
        // very large transaction can make RocksDB flush, which is harmless.
        options.set_write_buffer_size(4 * self.memtable_bytes);
        // RocksDB allocates memtables in blocks of this size. With large blocks, a small memtable
        // would count as full immediately.
        options.set_arena_block_size((self.memtable_bytes / 8).min(1 << 20));
        options.set_max_write_buffer_number(8);
        // Commits must not wait for compactions, such as the compactions after a stall. Many files
        // in level 0 cost little here, because they hardly overlap.
        options.set_level_zero_slowdown_writes_trigger(1024);
        options.set_level_zero_stop_writes_trigger(2048);
        options.set_soft_pending_compaction_bytes_limit(0);
        options.set_hard_pending_compaction_bytes_limit(0);
        let mut table = BlockBasedOptions::default();
        // `trailer.rs` computes the checksums of this format and type itself. A new default of
        // RocksDB must not change them.
        table.set_format_version(6);
        table.set_checksum_type(ChecksumType::XXH3);
        match cf {
            Cf::Log => {
                options.set_compression_type(DBCompressionType::Zstd);
                // The default level takes 50 % longer, and hardly compresses better. Its larger
                // lookup tables also evict everything else from the processor's cache.
                options.set_compression_options(WINDOW_BITS, FASTEST_ZSTD_LEVEL, 0, 0);
                // With the same compression on all levels, RocksDB can move a file down without
                // rewriting it.
                options.set_bottommost_compression_type(DBCompressionType::Zstd);
                options.set_target_file_size_base(self.log_file_bytes.max(1 << 20) as u64);
                options.set_level_zero_file_num_compaction_trigger(2);
                // Disable age-based compactions: RocksDB cannot know whether a hold or a slow
                // drainer retains a file's records. GC compacts the purged ranges itself.
                options.set_periodic_compaction_seconds(0);
                options.set_ttl(0);
                table.set_block_size(32 << 10);
            }
            Cf::Bundle | Cf::Pending => options.set_compression_type(DBCompressionType::None),
            Cf::Commit | Cf::Schema | Cf::Meta | Cf::MetaCopy => {
                options.set_compression_type(DBCompressionType::Lz4)
            }
        }
        let cache_bytes = if cf == Cf::Log { self.block_cache_bytes } else { SMALL_CACHE_BYTES };
        table.set_block_cache(&Cache::new_lru_cache(cache_bytes));
        options.set_block_based_table_factory(&table);
        if cf == Cf::Log {
            // With the first key of each block in the index, RocksDB reads only the blocks of a
            // range. Otherwise it reads the first block of each later file of level 0, and damage
            // there would hide all earlier records.
            options = options
                .get_options_from_string(
                    "block_based_table_factory={index_type=kBinarySearchWithFirstKey}",
                )
                .expect("RocksDB has this option");
            // This must come last: `get_options_from_string` returns a copy of the options, which
            // would not keep the filter alive.
            let safe_point = Arc::clone(&self.safe_point);
            options.set_compaction_filter("binlog-safe-point", move |_level, key, _value| {
                match LogKey::commit_ts_of(key) {
                    Some(ts) if ts.raw() <= safe_point.load(Ordering::Acquire) => {
                        CompactionDecision::Remove
                    }
                    _ => CompactionDecision::Keep,
                }
            });
        }
        options
    }
}

//! Configuration options of a store.

use std::time::Duration;

use binlog_types::{ClockHandle, ClusterId, CommitTs, NodeId, Retention};

use crate::failpoint::FailPoints;
use crate::observer::BatchObserver;

/// Configuration options of a store. [`Options::new`] sets the defaults.
#[derive(Clone, Debug)]
pub struct Options {
    /// The cluster that the binlogs come from. A new store keeps this id. Opening the store of
    /// another cluster fails.
    pub cluster_id: ClusterId,
    /// The pump that the store belongs to.
    pub node_id: NodeId,
    /// Measures the age of prewrites and the duration of syncs.
    pub clock: ClockHandle,
    /// The last known timestamp of the cluster's oracle. Later,
    /// [`Store::offer_ts`](crate::Store::offer_ts) raises it. Tests and benchmarks without an
    /// oracle set [`CommitTs::MAX`]: the store then trusts the commit_ts of every commit. Default:
    /// zero, which means unknown.
    pub oracle_ts: CommitTs,
    /// How long the caller keeps records before deleting them with [`Store::gc`](crate::Store::gc).
    /// The caller must run GC at least once an hour. The store uses the retention only to derive
    /// [`Tuning::rewrite_after`](field@Tuning::rewrite_after). Default: 7 days.
    pub retention: Retention,
    /// Whether the store syncs a batch before it acknowledges the writes. With `false`,
    /// acknowledged writes survive a process crash, but not a power failure. Default: `true`.
    pub sync: bool,
    /// Options that only benchmarks and tests change.
    pub tuning: Tuning,
}

impl Options {
    /// Creates the default options.
    pub fn new(cluster_id: ClusterId, node_id: NodeId, clock: ClockHandle) -> Self {
        Options {
            cluster_id,
            node_id,
            clock,
            oracle_ts: CommitTs::ZERO,
            retention: Duration::from_secs(7 * 24 * 3600),
            sync: true,
            tuning: Tuning::default(),
        }
    }
}

/// Options that only benchmarks and tests change. Sizes are in bytes.
#[derive(Clone, Debug)]
pub struct Tuning {
    /// Flush `log` to a file after this many bytes of records, counted before compression. Default:
    /// 64 MiB.
    pub log_file_bytes: usize,
    /// Flush the memtables of prewrites and commits after this many bytes, even if no `log` file is
    /// due (as when an unresolved transaction holds the watermark back). If `log` is being flushed
    /// anyway, the threshold is half this value. A restart replays about this much of the
    /// write-ahead log. Default: 160 MiB.
    pub prewrite_flush_bytes: usize,
    /// The size of the cache for payloads of small prewrites. When a transaction commits and its
    /// payload is not cached, the store reads it back. Default: 32 MiB.
    pub payload_cache_bytes: usize,
    /// The size of a fragment, the unit in which a large transaction is compressed, stored and read.
    /// Default: 1 MiB.
    pub fragment_bytes: usize,
    /// The size limit of a batch. Prewrites larger than half this size are written one fragment at
    /// a time. Default: 8 MiB.
    pub batch_bytes: usize,
    /// The maximum number of tracked transactions: the transactions above the watermark, plus the
    /// transactions that became gaps. Each takes about 250 bytes of memory. At the limit the store
    /// refuses prewrites, usually with [`Error::WatermarkStuck`](crate::Error::WatermarkStuck).
    /// Default: 8 million.
    pub max_tracked_transactions: usize,
    /// The longest time between two flushes of captured records. After a crash, the pump captures
    /// the unflushed records again. Default: 5 minutes.
    pub captured_flush_interval: Duration,
    /// The age of a `log` file's oldest record at which GC rewrites the file without its purged
    /// records. GC deletes most files before that age. Only files that also hold newer records are
    /// left. Default: the retention plus an eighth of it, but at least three hours more than the
    /// retention.
    pub rewrite_after: Option<Duration>,
    /// The size of the cache of uncompressed blocks, for readers. Default: 64 MiB.
    pub block_cache_bytes: usize,
    /// Receives a report for every batch of writes. Default: none.
    pub observer: BatchObserver,
    /// Fault injection for tests.
    #[doc(hidden)]
    pub failpoints: FailPoints,
}

impl Tuning {
    /// Returns the configured `rewrite_after`, or the default for `retention`.
    pub(crate) fn rewrite_after(&self, retention: Retention) -> Duration {
        self.rewrite_after
            .unwrap_or_else(|| retention.saturating_add((retention / 8).max(MIN_TIME_FOR_GC)))
    }
}

/// The minimum time between the expiry of a file and its rewrite, so that GC can delete
/// the file first. It covers three hourly GC runs, one of which may fail.
const MIN_TIME_FOR_GC: Duration = Duration::from_secs(3 * 3600);

impl Default for Tuning {
    fn default() -> Self {
        Tuning {
            log_file_bytes: 64 << 20,
            prewrite_flush_bytes: 160 << 20,
            payload_cache_bytes: 32 << 20,
            fragment_bytes: 1 << 20,
            batch_bytes: 8 << 20,
            max_tracked_transactions: 8_000_000,
            captured_flush_interval: Duration::from_secs(300),
            rewrite_after: None,
            block_cache_bytes: 64 << 20,
            observer: BatchObserver::default(),
            failpoints: FailPoints::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gc_drops_files_before_they_are_rewritten() {
        const HOUR: Duration = Duration::from_secs(3600);
        let tuning = Tuning::default();
        for (retention, after) in
            [(HOUR, 4 * HOUR), (24 * HOUR, 27 * HOUR), (168 * HOUR, 189 * HOUR)]
        {
            assert_eq!(tuning.rewrite_after(retention), after);
        }
        assert_eq!(tuning.rewrite_after(Duration::MAX), Duration::MAX);
        assert_eq!(Tuning { rewrite_after: Some(HOUR), ..tuning }.rewrite_after(24 * HOUR), HOUR);
    }
}

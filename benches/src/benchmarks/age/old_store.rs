//! Makes the store of a week, with fabricated files or with real ones.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context as _;
use binlog_catalog::encode::{insert_row, prewrite_value};
use binlog_catalog::{Table, Value};
use binlog_proto::PrewriteBody;
use binlog_storage::Store;
use binlog_types::{CommitTs, Range};
use prost::Message as _;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use rocksdb::{BlockBasedOptions, BottommostLevelCompaction, CompactOptions, DB, Options};

use crate::load::{commit, prewrite};
use crate::store::{self, FIRST_TS, Waiter};

const WEEK: u64 = (7 * 86_400_000) << 18;
/// A real file has 64 MiB of random bytes.
const FILE_TRANSACTIONS: u64 = 4096;
const ROWS: i64 = 16;
const ROW_BYTES: usize = 1024;

/// The timestamps that each of a week's files covers.
pub(super) fn file_span(files: u64) -> u64 {
    WEEK / files.max(1)
}

/// The range of each file. The last one ends at [`FIRST_TS`].
pub(super) fn ranges(files: u64) -> Vec<Range> {
    let start = |age: u64| CommitTs::new(FIRST_TS - age * file_span(files));
    (1..=files).rev().map(|age| Range { after: start(age), through: start(age - 1) }).collect()
}

/// Fills each range with the rows of one file.
pub(super) fn write_real(store: &Store, tables: &[Table], ranges: &[Range]) -> anyhow::Result<()> {
    let mut rng = SmallRng::seed_from_u64(1);
    let waiter = Arc::<Waiter>::default();
    for range in ranges {
        let step = (range.through.raw() - range.after.raw()) / (FILE_TRANSACTIONS + 1);
        for (number, table) in (1..=FILE_TRANSACTIONS).zip(tables.iter().cycle()) {
            let start = range.after.raw() + number * step;
            let rows = (0..ROWS).map(|row| {
                let id = start as i64 + row;
                let mut bytes = vec![0; ROW_BYTES];
                rng.fill_bytes(&mut bytes);
                let values =
                    [Value::Int(id), Value::Int(row), Value::Null, Value::Text(bytes.into())];
                insert_row(table, id, &values.map(Some).to_vec())
            });
            let value =
                prewrite_value(table.version, vec![(table.id, rows.collect::<Result<_, _>>()?)]);
            let body = PrewriteBody { prewrite_value: Some(value), ..PrewriteBody::default() };
            waiter.write(
                store,
                vec![prewrite(start, body.encode_to_vec().into()), commit(start, start + 1)],
            )?;
        }
    }
    store::wait_for_watermark(store, CommitTs::new(FIRST_TS))?;
    Ok(store.flush()?)
}

/// Creates a store in `dir` that has a file with two small records for each range.
pub(super) fn fabricate(dir: &Path, ranges: &[Range]) -> anyhow::Result<()> {
    let store = store::open_with(dir, |settings| settings.sync = false)?;
    let waiter = Arc::<Waiter>::default();
    for range in ranges {
        // RocksDB sees the size of a block only once the next one has begun.
        for start in [range.after.raw(), range.after.raw() + 2] {
            waiter.write(&store, vec![prewrite(start, "old".into())])?;
            waiter.write(&store, vec![commit(start, start + 1)])?;
        }
    }
    store::wait_for_watermark(&store, CommitTs::new(FIRST_TS))?;
    store.flush()?;
    store.close()?;
    split_log(dir, ranges.len() as u64)
}

/// Lets one compaction write all files. As many flushes would take hours.
fn split_log(dir: &Path, files: u64) -> anyhow::Result<()> {
    let db = open_bare(dir)?;
    let log = db.cf_handle("log").context("the store has no column family `log`")?;
    db.set_options_cf(log, &[("target_file_size_base", "1")])?;
    let mut compaction = CompactOptions::default();
    compaction.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
    db.compact_range_cf_opt(log, None::<&[u8]>, None::<&[u8]>, &compaction);
    let found = db.live_files()?.len() as u64;
    anyhow::ensure!(found >= files, "RocksDB has made only {found} of {files} files");
    Ok(())
}

/// The seconds in which RocksDB alone opens the directory.
pub(super) fn bare_open_seconds(dir: &Path) -> anyhow::Result<f64> {
    let begun = Instant::now();
    let _db = open_bare(dir)?;
    Ok(begun.elapsed().as_secs_f64())
}

fn open_bare(dir: &Path) -> anyhow::Result<DB> {
    let mut table = BlockBasedOptions::default();
    table.set_format_version(6);
    // RocksDB ends a file only after a block.
    table.set_block_size(1);
    let mut options = Options::default();
    options.set_block_based_table_factory(&table);
    options.set_max_open_files(512);
    options.set_log_level(rocksdb::LogLevel::Warn);
    let families = DB::list_cf(&options, dir)?.into_iter().map(|name| (name, options.clone()));
    Ok(DB::open_cf_with_opts(&options, dir, families)?)
}

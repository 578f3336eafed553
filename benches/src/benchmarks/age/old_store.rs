//! Fabricates a store with as many sorted files as an old one. Each file has two small records.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context as _;
use binlog_types::{CommitTs, Range};
use rocksdb::{BlockBasedOptions, BottommostLevelCompaction, CompactOptions, DB, Options};

use crate::load::{commit, prewrite};
use crate::store::{self, FIRST_TS, Waiter};

/// Ten seconds. At that rate, a week has 60 000 files.
const FILE_SPAN: u64 = 10_000 << 18;

/// Creates the store in `dir`. Returns the range of each file. The last one ends at [`FIRST_TS`].
pub(super) fn fabricate(dir: &Path, files: u64) -> anyhow::Result<Vec<Range>> {
    let starts = (1..=files).rev().map(|age| FIRST_TS - age * FILE_SPAN);
    let ranges: Vec<Range> = starts
        .map(|after| Range {
            after: CommitTs::new(after),
            through: CommitTs::new(after + FILE_SPAN),
        })
        .collect();
    let store = store::open_with(dir, |settings| settings.sync = false)?;
    let waiter = Arc::<Waiter>::default();
    for range in &ranges {
        // RocksDB sees the size of a block only once the next one has begun.
        for start in [range.after.raw(), range.after.raw() + 2] {
            waiter.write(&store, vec![prewrite(start, "old".into())])?;
            waiter.write(&store, vec![commit(start, start + 1)])?;
        }
    }
    store::wait_for_watermark(&store, CommitTs::new(FIRST_TS))?;
    store.flush()?;
    store.close()?;
    split_log(dir, files)?;
    Ok(ranges)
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

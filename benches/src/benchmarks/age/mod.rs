//! Runs the same workload on a new pump and on an aged one. The old files are synthetic, unless
//! `--real-files` is given. The measured data is written by the real store, indexer and archiver.

mod late_undo;
mod old_archive;
mod old_store;
mod pump;

use std::path::Path;
use std::time::Instant;

use binlog_catalog::Table;
use binlog_types::{CommitTs, Range};

use self::pump::Pump;
use super::index::{put_schema, table};
use crate::report::{Report, print_error};
use crate::session::Session;
use crate::store;

const TABLES: i64 = 20;
const ARCHIVE_DAYS: u64 = 90;

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let options = &session.options;
    anyhow::ensure!(options.old_files > 0, "age needs at least one old file");
    let tables: Vec<Table> = (100..100 + TABLES).map(table).collect();
    print_error("age: writing into a new store");
    let new_dir = session.create_dir("age-new/binlog")?;
    let new_pump = Pump::open(&new_dir)?;
    anyhow::ensure!(new_pump.store.max_commit_ts() == CommitTs::ZERO, "age needs an empty --db");
    let new = new_pump.measure(options, &tables, 1)?;

    new_pump.store.close()?;

    print_error(&format!("age: making {} old files", options.old_files));
    let dir = session.create_dir("age-old/binlog")?;
    let ranges = old_store::ranges(options.old_files);
    let real_mistake = if options.real_files {
        Some(write_a_week(&dir, &tables, &ranges)?)
    } else {
        old_store::fabricate(&dir, &ranges)?;
        None
    };
    // This fills the cache, and replaces the MANIFEST of the fabrication.
    store::open(&dir)?.close()?;
    let bare_seconds = old_store::bare_open_seconds(&dir)?;
    let begun = Instant::now();
    let old_pump = Pump::open(&dir)?;
    let open_seconds = begun.elapsed().as_secs_f64();

    print_error("age: making their index");
    if options.real_files {
        old_pump.build_index()?;
    } else {
        // The index has no hole before its first file.
        old_pump.store.gc(ranges[0].after)?;
        binlog_index::fabricate(&new_pump.index, &old_pump.index, &ranges)?;
        while binlog_index::summarize_next(&old_pump.index, 1)? {}
    }

    print_error("age: writing into the old store, and searching it");
    let old = old_pump.measure(options, &tables, ARCHIVE_DAYS)?;
    let old_bytes = old_pump.file_bytes();
    old_pump.store.close()?;

    print_error("age: planning an undo with and without the index");
    let index_bytes =
        if options.real_files { old_pump.index.size() } else { new_pump.index.size() };
    let undo = match real_mistake {
        Some(mistake) => late_undo::measure(&dir, mistake, old.through)?,
        None => late_undo::measure(&new_dir, new.mistake, new.through)?,
    };
    Ok(Report::new("age", options.num, old.payload_bytes, &old.writing)
        .with("old store, GB on the disk", old_bytes / 1e9)
        .with("CPU of writes, old/new", old.writing.cpu / new.writing.cpu)
        .with("requests of the upload, old", old.upload_requests as f64)
        .with("requests of the upload, new", new.upload_requests as f64)
        .with("requests of a cleanup, old", old.cleanup_requests as f64)
        .with("requests of a cleanup, new", new.cleanup_requests as f64)
        .with("listing the old archive at the start, s", old.connecting_seconds)
        .with("open/bare RocksDB", open_seconds / bare_seconds)
        .with("counting the new records, old/new", old.counting_seconds / new.counting_seconds)
        .with("step of a follower, old/new", old.following_seconds / new.following_seconds)
        .with("p99 of writes beside a search/alone", old.slowdown)
        .with("index, % of the store", 100.0 * new.index_share)
        .with("undo, % of later binlogs read", 100.0 * undo.read_share)
        .with("undo, s", undo.seconds)
        .with("undo, time with the index/without", undo.seconds / undo.seconds_without_index)
        .with("undo, MB read from index and store", undo.file_bytes as f64 / 1e6)
        .with("undo, MB of the whole index", index_bytes as f64 / 1e6)
        .with("four counts of everything, s", old.searching_seconds)
        .with("writes beside four searches, peak MB", old.busy_peak as f64 / 1e6))
}

/// Returns the commit_ts of the mistake with which the week begins.
fn write_a_week(dir: &Path, tables: &[Table], ranges: &[Range]) -> anyhow::Result<u64> {
    let store = store::open_with(dir, |settings| settings.sync = false)?;
    put_schema(&store, tables)?;
    let mistake = late_undo::write_mistake(&store, &tables[1], ranges[0].after.raw())?;
    old_store::write_real(&store, tables, ranges)?;
    store.close()?;
    Ok(mistake)
}

//! Does the same work in a new store and in an old one. The old files are fabricated. The real
//! store and indexer write what is measured.

mod late_undo;
mod old_store;

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use binlog_catalog::Table;
use binlog_index::{Counting, IndexDirectory, Indexer, Progress, Selection, SelectiveScan};
use binlog_storage::Store;
use binlog_types::{CommitTs, Range};
use parking_lot::Mutex;

use super::index::{ROUNDS, put_schema, spread, table, write};
use crate::latency::Latencies;
use crate::load::{Oracle, commit, prewrite};
use crate::options::Options;
use crate::process::{Meter, Usage};
use crate::report::{Report, print_error};
use crate::session::Session;
use crate::store::{self, FIRST_TS, Waiter};

const TABLES: i64 = 20;
const SEARCHES: usize = 4;
/// A short scan is measured as the fastest of so many.
const REPETITIONS: usize = 10;
const HOUR_MILLIS: u64 = 3_600_000;

/// A store with its index.
struct Pump {
    store: Store,
    index: IndexDirectory,
}

/// What the same work has cost in one store.
struct Costs {
    /// The commit_ts of the first transaction.
    mistake: u64,
    payload_bytes: u64,
    writing: Usage,
    counting_seconds: f64,
    following_seconds: f64,
}

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let options = &session.options;
    print_error("age: writing into a new store");
    let new_dir = session.create_dir("age-new/binlog")?;
    let new_pump = Pump::open(&new_dir)?;
    anyhow::ensure!(new_pump.store.max_commit_ts() == CommitTs::ZERO, "age needs an empty --db");
    let new = new_pump.measure(options)?;
    let index_share =
        new_pump.index.size() as f64 / store::figure(&new_pump.store, "log_file_bytes") as f64;
    new_pump.store.close()?;

    print_error(&format!("age: fabricating {} files", options.old_files));
    let dir = session.create_dir("age-old/binlog")?;
    let ranges = old_store::fabricate(&dir, options.old_files)?;
    // This fills the cache, and replaces the MANIFEST of the fabrication.
    store::open(&dir)?.close()?;
    let bare_seconds = old_store::bare_open_seconds(&dir)?;
    let begun = Instant::now();
    let old_pump = Pump::open(&dir)?;
    let open_seconds = begun.elapsed().as_secs_f64();
    // The index has no hole before its first file.
    old_pump.store.gc(ranges.first().map_or(CommitTs::ZERO, |range| range.after))?;
    binlog_index::fabricate(&new_pump.index, &old_pump.index, &ranges)?;
    while binlog_index::summarize_next(&old_pump.index, 1)? {}

    let undo = late_undo::measure(&new_dir, new.mistake)?;

    print_error("age: writing into the old store, and searching it");
    let old = old_pump.measure(options)?;
    let searching = old_pump.search_everything()?;
    let slowdown = old_pump.slowdown_by_a_search(options.num / 30)?;
    old_pump.store.close()?;
    Ok(Report::new("age", options.num, old.payload_bytes, &old.writing)
        .with("CPU of writes, old/new", old.writing.cpu / new.writing.cpu)
        .with("open/bare RocksDB", open_seconds / bare_seconds)
        .with("counting the new records, old/new", old.counting_seconds / new.counting_seconds)
        .with("step of a follower, old/new", old.following_seconds / new.following_seconds)
        .with("p99 of writes beside a search/alone", slowdown)
        .with("index, % of the store", 100.0 * index_share)
        .with("undo, % of later binlogs read", 100.0 * undo.read_share)
        .with("undo, time with the index/without", undo.seconds / undo.seconds_without_index)
        .with("four counts of everything, s", searching.elapsed.as_secs_f64())
        .with("four counts of everything, peak MB", searching.peak as f64 / 1e6))
}

impl Pump {
    fn open(dir: &Path) -> anyhow::Result<Self> {
        let store = store::open(dir)?;
        let index = IndexDirectory::of_store(dir, store.uuid());
        Ok(Pump { store, index })
    }

    fn measure(&self, options: &Options) -> anyhow::Result<Costs> {
        let tables: Vec<Table> = (100..100 + TABLES).map(table).collect();
        put_schema(&self.store, &tables)?;
        let oracle = Oracle::above(&self.store);
        let mistake = late_undo::write_mistake(&self.store, &oracle, &tables[0])?;
        let mut indexer = Indexer::new(self.store.clone(), self.index.clone())?;
        let meter = Meter::start(None)?;
        let mut payload_bytes = 0;
        for _ in 0..ROUNDS {
            payload_bytes += write(options, &self.store, &oracle, &tables, &Mutex::default())?;
        }
        // The indexer writes its last file once the hour is over.
        let through = CommitTs::new(spread(oracle.last().raw()) + ((2 * HOUR_MILLIS) << 18));
        store::wait_for_watermark(&self.store, through)?;
        self.store.flush()?;
        while indexer.advance(&|| false)? == Progress::FileWritten {}
        let writing = meter.usage()?;
        let written = Range { after: CommitTs::new(FIRST_TS), through };
        let last_step = Range { after: through.ts().prev().into(), through };
        Ok(Costs {
            mistake,
            payload_bytes,
            writing,
            counting_seconds: self.fastest_scan(written, &counting())?,
            following_seconds: self.fastest_scan(last_step, &Selection::default())?,
        })
    }

    fn fastest_scan(&self, range: Range, selection: &Selection) -> anyhow::Result<f64> {
        let mut seconds = f64::MAX;
        for _ in 0..REPETITIONS {
            let begun = Instant::now();
            self.scan(range, selection.clone())?;
            seconds = seconds.min(begun.elapsed().as_secs_f64());
        }
        Ok(seconds)
    }

    fn search_everything(&self) -> anyhow::Result<Usage> {
        let range = store::readable(&self.store);
        let meter = Meter::start(None)?;
        std::thread::scope(|scope| {
            let searches = [(); SEARCHES].map(|()| scope.spawn(|| self.scan(range, counting())));
            searches.into_iter().try_for_each(|search| {
                search.join().unwrap_or_else(|_| anyhow::bail!("a search panicked"))
            })
        })?;
        meter.usage()
    }

    /// The p99 of writes while one search follows the other, divided by that without them.
    fn slowdown_by_a_search(&self, transactions: u64) -> anyhow::Result<f64> {
        let range = store::readable(&self.store);
        let alone = self.p99_of_writes(transactions)?;
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| self.p99_of_writes(transactions));
            while !writer.is_finished() {
                self.scan(range, counting())?;
            }
            let beside = writer.join().unwrap_or_else(|_| anyhow::bail!("the writer panicked"))?;
            Ok(beside / alone)
        })
    }

    fn p99_of_writes(&self, transactions: u64) -> anyhow::Result<f64> {
        let first = self.store.watermark().max(self.store.max_commit_ts()).raw() + 1;
        let waiter = Arc::<Waiter>::default();
        let latencies = Latencies::new();
        let mut recorder = latencies.recorder();
        for start_ts in (0..transactions).map(|number| first + 2 * number) {
            let begun = Instant::now();
            waiter.write(&self.store, vec![prewrite(start_ts, vec![0; 1024].into())])?;
            waiter.write(&self.store, vec![commit(start_ts, start_ts + 1)])?;
            recorder.record_since(begun);
        }
        drop(recorder);
        Ok(latencies.summary().0.p99 as f64)
    }

    fn scan(&self, range: Range, selection: Selection) -> anyhow::Result<()> {
        let selection = Some(Arc::new(selection));
        let mut scan = SelectiveScan::new(&self.store, &self.index, false, selection, range)?;
        while !scan.next_batch(1 << 20)?.is_last {}
        Ok(())
    }
}

/// What `reparo activity` asks of a pump.
fn counting() -> Selection {
    let counting = Counting { interval_millis: HOUR_MILLIS, top: 10, uncounted: Vec::new() };
    Selection { counting: Some(counting), ..Selection::default() }
}

//! A store with its index and its archive, and the work that is measured in it.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use binlog_archive::{Archiver, History, Upload};
use binlog_catalog::Table;
use binlog_index::{Counting, IndexDirectory, Indexer, Progress, Selection, SelectiveScan};
use binlog_object_store::Bucket;
use binlog_storage::Store;
use binlog_testkit::S3Server;
use binlog_types::{CommitTs, Range};
use parking_lot::Mutex;

use super::{late_undo, old_archive, old_store};
use crate::benchmarks::index::{ROUNDS, put_schema, spread, write};
use crate::latency::Latencies;
use crate::load::{Oracle, commit, prewrite};
use crate::options::Options;
use crate::process::{Meter, Usage};
use crate::store::{self, FIRST_TS, Waiter};

/// As in the server.
const SEGMENT_BYTES: usize = 128 << 20;
const SEARCHES: usize = 4;
/// A short scan is measured as the best of this many runs.
const REPETITIONS: usize = 10;
const HOUR_MILLIS: u64 = 3_600_000;

/// A store with its index.
pub(super) struct Pump {
    pub(super) store: Store,
    pub(super) index: IndexDirectory,
}

/// What the same work has cost in one pump.
pub(super) struct Costs {
    /// The commit_ts of the first transaction.
    pub(super) mistake: u64,
    /// Later records have no rows, and no index.
    pub(super) through: CommitTs,
    pub(super) payload_bytes: u64,
    /// Its CPU time includes the archiver's, but its written bytes do not include the uploads.
    pub(super) writing: Usage,
    pub(super) upload_requests: u64,
    pub(super) cleanup_requests: u64,
    pub(super) index_share: f64,
    pub(super) connecting_seconds: f64,
    pub(super) counting_seconds: f64,
    pub(super) following_seconds: f64,
    pub(super) searching_seconds: f64,
    pub(super) slowdown: f64,
    pub(super) busy_peak: u64,
}

impl Pump {
    pub(super) fn open(dir: &Path) -> anyhow::Result<Self> {
        let store = store::open(dir)?;
        let index = IndexDirectory::of_store(dir, store.uuid());
        Ok(Pump { store, index })
    }

    pub(super) fn file_bytes(&self) -> f64 {
        store::figure(&self.store, "log_file_bytes") as f64
    }

    pub(super) fn build_index(&self) -> anyhow::Result<()> {
        let mut indexer = Indexer::new(self.store.clone(), self.index.clone())?;
        while indexer.advance(&|| false)? == Progress::FileWritten {}
        Ok(indexer.finish()?)
    }

    pub(super) fn measure(
        &self,
        options: &Options,
        tables: &[Table],
        archive_days: u64,
    ) -> anyhow::Result<Costs> {
        put_schema(&self.store, tables)?;
        store::wait_for_watermark(&self.store, CommitTs::new(FIRST_TS))?;
        let server = S3Server::start();
        let segments = options.old_files * archive_days / 7 / 2;
        old_archive::fabricate(
            &server,
            &self.store,
            segments,
            old_store::file_span(options.old_files),
        )?;
        let begun = Instant::now();
        let mut archiver = self.connect(&server)?;
        let connecting_seconds = begun.elapsed().as_secs_f64();
        self.upload_old_index(&mut archiver, &server)?;

        let oracle = Oracle::above(&self.store);
        let mistake = late_undo::write_mistake(&self.store, &tables[0], spread(oracle.next()))?;
        let mut indexer = Indexer::new(self.store.clone(), self.index.clone())?;
        let requests_before = server.requests();
        let meter = Meter::start(None)?;
        let mut payload_bytes = 0;
        for _ in 0..ROUNDS {
            payload_bytes += write(options, &self.store, &oracle, tables, &Mutex::default())?;
        }
        // The indexer writes its last file once the hour is over.
        let through = CommitTs::new(spread(oracle.last().raw()) + ((2 * HOUR_MILLIS) << 18));
        store::wait_for_watermark(&self.store, through)?;
        self.store.flush()?;
        while indexer.advance(&|| false)? == Progress::FileWritten {}
        let written = meter.usage()?.written;
        self.upload(&mut archiver)?;
        let upload_requests = server.requests() - requests_before;
        archiver.clean_up()?;
        let mut writing = Usage { written, ..meter.usage()? };
        writing.cpu -= meter.cpu_by_thread()?.get(S3Server::THREAD_NAME).unwrap_or(&0.0);

        // The first cleanup has also deleted the manifests of the preparation.
        let requests_before = server.requests();
        archiver.clean_up()?;

        let new_records = Range { after: CommitTs::new(FIRST_TS), through };
        let last_step = Range { after: through.ts().prev().into(), through };
        Ok(Costs {
            mistake,
            through,
            payload_bytes,
            writing,
            upload_requests,
            cleanup_requests: server.requests() - requests_before,
            index_share: self.index.size() as f64 / self.file_bytes(),
            connecting_seconds,
            counting_seconds: self.fastest_scan(new_records, &counting())?,
            following_seconds: self.fastest_scan(last_step, &Selection::default())?,
            searching_seconds: self.search_at_once(store::readable(&self.store))?,
            slowdown: self.slowdown_by_a_search(options.num / 30)?,
            busy_peak: self.peak_beside_searches(options.num / 60, &mut archiver)?,
        })
    }

    fn connect(&self, server: &S3Server) -> anyhow::Result<Archiver> {
        let bucket = Bucket::open(&server.url("").parse()?)?;
        let history = History::new(self.store.clone(), self.index.clone());
        let history = history.with_archive(&bucket, &std::env::temp_dir());
        Ok(Archiver::connect(&history, "bench", CommitTs::new(FIRST_TS))?)
    }

    /// Uploads until nothing but a manifest is added.
    fn upload_old_index(&self, archiver: &mut Archiver, server: &S3Server) -> anyhow::Result<()> {
        loop {
            let before = server.requests();
            self.upload(archiver)?;
            if server.requests() - before <= 2 {
                return Ok(());
            }
        }
    }

    fn upload(&self, archiver: &mut Archiver) -> anyhow::Result<()> {
        let through = self.store.watermark();
        let upload = Upload {
            expires_through: CommitTs::ZERO,
            through,
            max_bytes: SEGMENT_BYTES,
            is_final: false,
        };
        while archiver.upload(upload)? < through {}
        Ok(())
    }

    /// The peak memory while large transactions are written and uploaded, concurrently with all
    /// searches.
    fn peak_beside_searches(
        &self,
        transactions: u64,
        archiver: &mut Archiver,
    ) -> anyhow::Result<u64> {
        let range = store::readable(&self.store);
        let meter = Meter::start(None)?;
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| {
                self.p99_of_writes(transactions, 60_000)?;
                self.upload(archiver)
            });
            while !writer.is_finished() {
                self.search_at_once(range)?;
            }
            writer.join().unwrap_or_else(|_| anyhow::bail!("the writer panicked"))
        })?;
        Ok(meter.usage()?.peak)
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

    /// Returns the seconds that all searches take together.
    fn search_at_once(&self, range: Range) -> anyhow::Result<f64> {
        let begun = Instant::now();
        std::thread::scope(|scope| {
            let searches = [(); SEARCHES].map(|()| scope.spawn(|| self.scan(range, counting())));
            searches.into_iter().try_for_each(|search| {
                search.join().unwrap_or_else(|_| anyhow::bail!("a search panicked"))
            })
        })?;
        Ok(begun.elapsed().as_secs_f64())
    }

    /// The p99 write latency during back-to-back searches, relative to that without searches.
    fn slowdown_by_a_search(&self, transactions: u64) -> anyhow::Result<f64> {
        let range = store::readable(&self.store);
        let alone = self.p99_of_writes(transactions, 1024)?;
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| self.p99_of_writes(transactions, 1024));
            while !writer.is_finished() {
                self.scan(range, counting())?;
            }
            let beside = writer.join().unwrap_or_else(|_| anyhow::bail!("the writer panicked"))?;
            Ok(beside / alone)
        })
    }

    fn p99_of_writes(&self, transactions: u64, bytes: usize) -> anyhow::Result<f64> {
        let first = self.store.watermark().max(self.store.max_commit_ts()).raw() + 1;
        let waiter = Arc::<Waiter>::default();
        let latencies = Latencies::new();
        let mut recorder = latencies.recorder();
        for start_ts in (0..transactions).map(|number| first + 2 * number) {
            let mut payload = vec![0; bytes];
            rand::fill(&mut payload[..]);
            let begun = Instant::now();
            waiter.write(&self.store, vec![prewrite(start_ts, payload.into())])?;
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
    let counting = Counting { interval_millis: 60_000, top: 10, uncounted: Vec::new() };
    Selection { counting: Some(counting), ..Selection::default() }
}

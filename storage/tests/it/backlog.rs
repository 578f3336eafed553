//! After a watermark stall, writes do not wait for the copy of the backlog, unless they outrun it.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use binlog_storage::{FailPoint, FailPoints, Store, Tuning, Write, WriteCallback, WriteResult};
use binlog_types::CommitTs;
use bytes::Bytes;
use tempfile::TempDir;

use crate::support::{
    Row, commit, crash_image, eventually, metric, prewrite, prewrite_of, rollback, rows, unsynced,
};

const RECORD_BYTES: usize = 16 << 10;
const RECORDS_PER_STEP: usize = 16;
const RECORDS: usize = 8 * RECORDS_PER_STEP;
/// More than half a batch, so the store writes it one fragment at a time.
const LARGE_BYTES: usize = 4 * RECORD_BYTES;
/// The start_ts of the prewrite that stalls the watermark.
const STALLING: u64 = 9;
const PATIENCE: Duration = Duration::from_secs(60);

fn record(start: u64, bytes: usize) -> Row {
    Row { payload: Bytes::from(start.to_be_bytes().repeat(bytes / 8)), ..Row::of(start, start + 1) }
}

fn backlog() -> Vec<Row> {
    (10..).step_by(2).take(RECORDS).map(|start| record(start, RECORD_BYTES)).collect()
}

fn large_records(count: usize) -> Vec<Row> {
    (1000..).step_by(2).take(count).map(|start| record(start, LARGE_BYTES)).collect()
}

fn prewrites(records: &[Row]) -> Vec<Write> {
    records.iter().map(|row| prewrite_of(row.start, row.payload.clone())).collect()
}

fn write_backlog(store: &Store) {
    store.write(prewrite(STALLING)).unwrap();
    for row in backlog() {
        store.write(prewrite_of(row.start, row.payload)).unwrap();
        store.write(commit(row.start, row.commit)).unwrap();
    }
    assert_eq!(rows(store).len(), 0, "the watermark stalls");
}

struct Answers(Sender<WriteResult>);

impl WriteCallback for Answers {
    fn completed(&self, results: Vec<(u64, WriteResult)>) {
        for (_, result) in results {
            // A test that has failed no longer listens.
            let _ = self.0.send(result);
        }
    }
}

/// A store whose copier blocks before each step of a backlog, until the test releases it.
struct CatchingUp {
    /// Takes a reason for the step to fail. Without the sender, the copier no longer blocks.
    permits: Sender<Option<String>>,
    step_begins: Receiver<()>,
    store: Store,
    dir: TempDir,
}

impl CatchingUp {
    fn before_first_step() -> Self {
        let catching_up = Self::stalled();
        catching_up.store.write(rollback(STALLING)).unwrap();
        catching_up.step_begins.recv_timeout(PATIENCE).unwrap();
        catching_up
    }

    fn stalled() -> Self {
        let (permits, permit) = channel::<Option<String>>();
        let (announce_step, step_begins) = channel();
        let permit = Mutex::new(permit);
        let mut options = unsynced();
        options.tuning = Tuning {
            log_file_bytes: RECORDS_PER_STEP * RECORD_BYTES,
            fragment_bytes: 2 * RECORD_BYTES,
            batch_bytes: LARGE_BYTES,
            failpoints: FailPoints::new(move |point| {
                if point != FailPoint::BeforeLogWrite {
                    return None;
                }
                announce_step.send(()).ok()?;
                permit.lock().unwrap().recv().ok()?
            }),
            ..Tuning::default()
        };
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), options).unwrap();
        write_backlog(&store);
        CatchingUp { permits, step_begins, store, dir }
    }

    fn submit(&self, writes: Vec<Write>) -> Receiver<WriteResult> {
        let (sender, answers) = channel();
        let callback: Arc<dyn WriteCallback> = Arc::new(Answers(sender));
        self.store.submit((0..).zip(writes).collect(), &callback);
        answers
    }

    /// Submits writes, and waits for their results while the copier stays blocked.
    fn write(&self, writes: Vec<Write>) -> Vec<WriteResult> {
        let count = writes.len();
        let answers = self.submit(writes);
        (0..count).map(|_| answers.recv_timeout(PATIENCE).unwrap()).collect()
    }

    /// Lets the copier finish its step, and waits until the next one begins.
    fn step(&self) {
        self.permits.send(None).unwrap();
        self.step_begins.recv_timeout(PATIENCE).unwrap();
    }
}

#[test]
fn large_prewrites_pass_during_a_step_and_survive_a_crash() {
    let catching_up = CatchingUp::before_first_step();
    let large = large_records(3);
    assert_eq!(catching_up.write(prewrites(&large)), vec![Ok(()); 3]);
    catching_up.step();
    assert_eq!(rows(&catching_up.store).len(), RECORDS_PER_STEP);

    let image = crash_image(catching_up.dir.path());
    drop(catching_up.permits);
    let mut options = unsynced();
    options.tuning = Tuning::default();
    let recovered = Store::open(image.path(), options).unwrap();
    for store in [&catching_up.store, &recovered] {
        // A crash may forget a rollback.
        store.write(rollback(STALLING)).unwrap();
        for row in &large {
            store.write(commit(row.start, row.commit)).unwrap();
        }
        store.flush().unwrap();
        assert!(rows(store) == [backlog(), large.clone()].concat());
    }
}

#[test]
fn writes_that_arrive_with_the_end_of_the_stall_wait_for_no_step() {
    // Together, these prewrites fill more than one batch.
    let medium = Vec::from_iter((1000..1009).map(|start| record(start, RECORD_BYTES)));
    for records in [large_records(2), medium] {
        let catching_up = CatchingUp::stalled();
        let writes = [rollback(STALLING)].into_iter().chain(prewrites(&records));
        assert_eq!(catching_up.write(writes.collect()), vec![Ok(()); 1 + records.len()]);
        assert_eq!(rows(&catching_up.store).len(), 0);
    }
}

#[test]
fn the_backlog_shrinks_however_many_prewrites_arrive() {
    const FILE_BYTES: usize = RECORDS_PER_STEP * RECORD_BYTES;
    for bytes in [RECORD_BYTES, LARGE_BYTES] {
        let catching_up = CatchingUp::before_first_step();
        for start in (1000..).take(FILE_BYTES / bytes) {
            assert_eq!(catching_up.write(prewrites(&[record(start, bytes)])), [Ok(())]);
        }
        let excess = catching_up.submit(prewrites(&[record(2000, bytes)]));
        if bytes == LARGE_BYTES {
            assert_eq!(
                catching_up.write(vec![rollback(3000)]),
                [Ok(())],
                "small writes still pass"
            );
        }
        let too_early = excess.recv_timeout(Duration::from_millis(100));
        assert!(
            too_early.is_err(),
            "after a file's worth of writes, the next one waits for the step"
        );
        catching_up.step();
        assert_eq!(excess.recv_timeout(PATIENCE), Ok(Ok(())));
        catching_up.step();
        // A step ends with the record that reaches its size.
        let second_step = rows(&catching_up.store).len() - RECORDS_PER_STEP;
        let expected = RECORDS_PER_STEP * 3 / 2;
        assert!(
            (expected..=expected + 1).contains(&second_step),
            "the second step has {second_step} records, and must cover 1.5 times the writes"
        );
    }
}

#[test]
fn a_flush_waits_for_the_backlog_and_holds_up_no_prewrite() {
    for failure in [None, Some("the disk has failed".to_owned())] {
        let catching_up = CatchingUp::before_first_step();
        let store = catching_up.store.clone();
        let (announce_flush, flush_begins) = channel();
        let flush = std::thread::spawn(move || {
            announce_flush.send(()).unwrap();
            store.flush().map(|()| rows(&store).len())
        });
        flush_begins.recv().unwrap();
        for large in large_records(4).chunks(1) {
            assert_eq!(catching_up.write(prewrites(large)), [Ok(())]);
            catching_up.step();
        }
        assert!(!flush.is_finished());
        catching_up.permits.send(failure.clone()).unwrap();
        drop(catching_up.permits);
        assert_eq!(flush.join().unwrap().ok(), failure.is_none().then_some(RECORDS));
    }
}

#[test]
fn writes_pass_while_a_backlog_waits_for_the_flusher() {
    let (release_flusher, released) = channel::<()>();
    let released = Mutex::new(released);
    let mut options = unsynced();
    options.tuning = Tuning {
        log_file_bytes: RECORDS_PER_STEP * RECORD_BYTES,
        fragment_bytes: 2 * RECORD_BYTES,
        batch_bytes: LARGE_BYTES,
        failpoints: FailPoints::new(move |point| {
            if point == FailPoint::BeforeLogFlush {
                let _ = released.lock().unwrap().recv_timeout(PATIENCE);
            }
            None
        }),
        ..Tuning::default()
    };
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), options).unwrap();
    write_backlog(&store);
    store.write(rollback(STALLING)).unwrap();
    eventually("the second file is full", || rows(&store).len() >= 2 * RECORDS_PER_STEP);
    let later = [large_records(2), vec![record(2000, 800)]].concat();
    for row in &later {
        store.write(prewrite_of(row.start, row.payload.clone())).unwrap();
        store.write(commit(row.start, row.commit)).unwrap();
    }
    assert_eq!((metric(&store, "flush_waits"), metric(&store, "log_flushes")), (0, 0));
    drop(release_flusher);
    store.flush().unwrap();
    assert!(rows(&store) == [backlog(), later].concat());
}

#[test]
fn a_start_restores_what_readers_saw_and_leaves_the_backlog_to_the_running_store() {
    let catching_up = CatchingUp::before_first_step();
    // The second write stores the watermark of the first step.
    for start in [2000, 2002] {
        let writes = vec![prewrite_of(start, "row".into()), rollback(start)];
        assert_eq!(catching_up.write(writes), vec![Ok(()); 2]);
        catching_up.step();
    }
    let image = crash_image(catching_up.dir.path());

    // A pump knows no timestamp when it opens its store.
    let mut options = unsynced();
    options.oracle_ts = CommitTs::ZERO;
    options.tuning = Tuning::default();
    let store = Store::open(image.path(), options).unwrap();
    let at_start = rows(&store);
    assert!((RECORDS_PER_STEP..=2 * RECORDS_PER_STEP).contains(&at_start.len()));
    assert!(backlog().starts_with(&at_start));
    store.offer_ts(CommitTs::new(3000));
    eventually("the rest follows", || rows(&store) == backlog());
}

#[test]
fn a_panic_of_the_copier_poisons_the_store_and_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), unsynced()).unwrap();
    let _guard = store.on_watermark(Box::new(|_| panic!("a bug in the layer above")));
    store.write(prewrite(10)).unwrap();
    store.write(commit(10, 11)).unwrap();
    eventually("the store notices", || store.poison_reason().is_some());
    assert!(store.poison_reason().unwrap().contains("the copier thread panicked"));
    assert!(store.flush().is_err() && store.close().is_err());
    assert_eq!(rows(&Store::open(dir.path(), unsynced()).unwrap()), [Row::of(10, 11)]);
}

/// How many column families have no automatic compactions, by RocksDB's latest record of its options.
fn families_without_compactions(dir: &TempDir) -> usize {
    let paths = std::fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().path());
    let is_options =
        |path: &PathBuf| path.extension().is_none() && path.to_string_lossy().contains("/OPTIONS-");
    match std::fs::read_to_string(paths.filter(is_options).max().unwrap()) {
        // RocksDB has replaced the file meanwhile.
        Err(error) if error.kind() == ErrorKind::NotFound => families_without_compactions(dir),
        options => options.unwrap().matches("disable_auto_compactions=true").count(),
    }
}

#[test]
fn no_compaction_rewrites_the_prewrites_of_a_backlog() {
    let catching_up = CatchingUp::before_first_step();
    assert_eq!(families_without_compactions(&catching_up.dir), 0);
    catching_up.step();
    eventually("the compactions wait", || families_without_compactions(&catching_up.dir) == 2);
    let CatchingUp { permits, store, dir, .. } = catching_up;
    drop(permits);
    store.flush().unwrap();
    assert_eq!(families_without_compactions(&dir), 0);
    assert!(rows(&store) == backlog());
}

#[test]
fn the_space_of_a_backlog_returns_without_new_writes() {
    let mut options = unsynced();
    options.tuning = Tuning { log_file_bytes: RECORDS * RECORD_BYTES / 4, ..Tuning::default() };
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), options).unwrap();
    write_backlog(&store);
    store.flush().unwrap();
    assert_ne!(metric(&store, "pending_file_bytes"), 0);

    store.write(rollback(STALLING)).unwrap();
    let mut now = 1000;
    eventually("the prewrites are gone", || {
        // An idle pump does both from time to time.
        now += 1;
        store.offer_ts(CommitTs::new(now));
        store.gc(CommitTs::ZERO).unwrap();
        metric(&store, "pending_file_bytes") == 0
    });
    assert_eq!(rows(&store), backlog());
}

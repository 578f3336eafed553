//! Captured records: crashes, the switch from binlogs, and gaps.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use binlog_storage::internals::Feature;
use binlog_storage::{Error, FailPoint, FailPoints, Store};
use binlog_testdisk::{Disk, seed};
use binlog_types::{CommitTs, Fragment, Gap, GapReason, SchemaVersion, StartTs};
use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tempfile::TempDir;

use crate::powerloss::{self, store_dir};
use crate::support::*;

/// The steps that a captured record passes.
const POINTS: [FailPoint; 8] = [
    FailPoint::BeforeLogWrite,
    FailPoint::AfterLogWrite,
    FailPoint::BeforeLogFlush,
    FailPoint::AfterLogFlush,
    FailPoint::BeforeBundleDeletions,
    FailPoint::BeforeMarkerDeletions,
    FailPoint::BeforeOtherFlushes,
    FailPoint::AfterOtherFlushes,
];
/// Where the capture begins in a new store.
const START: u64 = 100;
/// The length of a fragment.
const FRAGMENT_BYTES: usize = 1000;

/// What TiKV has: random transactions, some of them large, and some with the same commit_ts.
fn history(seed: u64) -> Vec<Row> {
    let mut random = StdRng::seed_from_u64(seed);
    let mut commit = START;
    let mut rows = Vec::new();
    for _ in 0..250 {
        commit += random.random_range(2..6);
        for n in 0..if random.random_bool(0.2) { 3 } else { 1 } {
            let length = if random.random_bool(0.03) { 9500 } else { random.random_range(1..600) };
            let start = commit - random.random_range(1..50).min(commit - 1) / 3 * 3 - n % 3;
            let payload = vec![(commit + n) as u8; length].into();
            rows.push(Row {
                commit,
                start: start.min(commit - 1),
                fake: false,
                extra: Bytes::new(),
                payload,
            });
        }
    }
    rows.sort_by_key(|row| (row.commit, row.start));
    rows.dedup_by_key(|row| (row.commit, row.start));
    rows
}

fn fragments(row: &Row) -> Vec<Fragment> {
    let count = row.payload.len().div_ceil(FRAGMENT_BYTES);
    let fragment = |at: usize| Fragment {
        start_ts: StartTs::new(row.start),
        commit_ts: CommitTs::new(row.commit),
        schema_version: SchemaVersion(53),
        ddl: row.start.is_multiple_of(5),
        fake: false,
        sequence: at as u32,
        last: at + 1 == count,
        extra: Bytes::new(),
        payload: row
            .payload
            .slice(at * FRAGMENT_BYTES..row.payload.len().min((at + 1) * FRAGMENT_BYTES)),
    };
    (0..count).map(fragment).collect()
}

/// A new store of captured records.
fn new_store(dir: &std::path::Path) {
    open(dir).switch_to_capture(CommitTs::new(START)).unwrap();
}

/// Captures the history above the watermark, in random batches that also end within records. Calls
/// `written` after each batch.
fn capture(
    store: &Store,
    history: &[Row],
    seed: u64,
    mut written: impl FnMut(),
) -> Result<(), Error> {
    let mut random = StdRng::seed_from_u64(seed);
    let mut writer = store.capture_after(store.watermark())?;
    let after = writer.complete_through().raw();
    let all: Vec<Fragment> =
        history.iter().filter(|row| row.commit > after).flat_map(fragments).collect();
    let mut rest = &all[..];
    while !rest.is_empty() {
        let (now, later) = rest.split_at(random.random_range(0..=rest.len().min(9)));
        let end = history.last().map_or(after, |row| row.commit + 7);
        let complete_through = later.first().map_or(end, |next| next.commit_ts.raw() - 1);
        writer.write(now.to_vec(), CommitTs::new(complete_through))?;
        assert_eq!(
            (store.watermark(), writer.complete_through().raw()),
            (writer.complete_through(), complete_through)
        );
        rest = later;
        written();
    }
    Ok(())
}

fn through(history: &[Row], watermark: CommitTs) -> Vec<Row> {
    history.iter().filter(|row| row.commit <= watermark.raw()).cloned().collect()
}

/// A drainer, which continues where it was after the store has crashed.
#[derive(Clone, Default)]
struct Reader {
    position: u64,
    rows: Vec<Row>,
}

impl Reader {
    fn read(&mut self, store: &Store) {
        let watermark = store.watermark().raw();
        if watermark > self.position {
            self.rows.extend(rows_of(&try_scan(store, self.position, watermark).unwrap()));
            self.position = watermark;
        }
    }
}

#[test]
fn a_crash_at_any_step_loses_nothing_that_is_not_captured_again() {
    let seed = seed();
    let mut random = StdRng::seed_from_u64(seed);
    let history = history(seed);
    for point in POINTS {
        let mut dir = quick_dir();
        new_store(dir.path());
        let mut reader = Reader::default();
        let mut highest_start = 0;
        // Crash after crash, each in the directory that the last one has left.
        for round in 0..4 {
            let image: Arc<Mutex<Option<(TempDir, Reader)>>> = Arc::default();
            let shared_reader = Arc::new(Mutex::new(reader.clone()));
            let often = matches!(point, FailPoint::BeforeLogWrite | FailPoint::AfterLogWrite);
            let end = if often { 40 } else { 4 };
            // At least one crash must come after a complete flush.
            let first = if round == 3 && highest_start <= START { end * 3 / 4 } else { 0 };
            let pass = random.random_range(first..end);
            let passes = AtomicU64::new(0);
            let mut hooked = unsynced();
            hooked.tuning.failpoints = FailPoints::new({
                let dir = dir.path().to_owned();
                let image = Arc::clone(&image);
                let reader = Arc::clone(&shared_reader);
                move |at| {
                    if at == point && passes.fetch_add(1, Ordering::SeqCst) == pass {
                        *image.lock().unwrap() =
                            Some((crash_image(&dir), reader.lock().unwrap().clone()));
                    }
                    None
                }
            });
            let store = Store::open(dir.path(), hooked).unwrap();
            capture(&store, &history, random.random(), || {
                shared_reader.lock().unwrap().read(&store)
            })
            .unwrap();
            store.close().unwrap();
            let Some((image, seen)) = image.lock().unwrap().take() else { break };
            let name = format!("{point:?}, round {round}, pass {pass}");
            let dead = Store::open_read_only(image.path()).unwrap();
            assert_eq!(rows(&dead), through(&history, dead.watermark()), "{name}");
            let store = open(image.path());
            assert_eq!(
                (store.watermark(), store.stored_watermark()),
                (dead.watermark(), dead.watermark()),
                "{name}"
            );
            assert_eq!(rows(&store), rows(&dead), "{name}");
            assert_eq!(store.verify().unwrap().corrupt_ranges, [], "{name}");
            highest_start = highest_start.max(store.watermark().raw());
            store.close().unwrap();
            dir = image;
            reader = seen;
        }
        let store = open(dir.path());
        capture(&store, &history, 1, || reader.read(&store)).unwrap();
        reader.read(&store);
        assert_eq!(rows(&store), history, "{point:?}");
        assert!(reader.rows == history, "{point:?}: a reader that was ahead of the store");
        assert_eq!(store.gaps(), [], "{point:?}");
        assert!(highest_start > START, "{point:?}: no crash kept a record");
    }
}

/// The process that dies. Does nothing unless the next test has started it.
#[test]
#[ignore = "runs only as the child process of another test"]
fn child() {
    let Some((store, seed)) = powerloss::open_to_die() else { return };
    for round in 0.. {
        capture(&store, &history(seed), round, || {}).unwrap();
        store.flush().unwrap();
        assert!(round < 3, "the point was not passed often enough");
    }
}

#[test]
fn after_a_power_failure_all_records_up_to_the_watermark_are_there() {
    let seed = seed();
    let history_seed = seed % (1 << 32);
    let history = history(history_seed);
    let mut random = StdRng::seed_from_u64(seed);
    for point in POINTS {
        let disk = Disk::default();
        new_store(&store_dir(&disk));
        disk.sync_everything();
        let often = matches!(point, FailPoint::BeforeLogWrite | FailPoint::AfterLogWrite);
        let pass = random.random_range(1..if often { 50 } else { 5 });
        let name = format!("{point:?}");
        powerloss::die(&disk, "capture::child", &name, pass, true, history_seed);
        disk.lose_power(&mut random);
        let store = open(&store_dir(&disk));
        println!("{name}, pass {pass}: complete up to {}", store.watermark());
        assert_eq!(rows(&store), through(&history, store.watermark()), "{name}, pass {pass}");
        capture(&store, &history, 1, || {}).unwrap();
        assert_eq!(rows(&store), history, "{name}, pass {pass}");
    }
}

#[test]
fn a_failed_step_stops_the_capture_but_not_readers() {
    let history = history(1);
    for point in POINTS {
        let dir = quick_dir();
        new_store(dir.path());
        let passes = AtomicU64::new(0);
        let mut hooked = unsynced();
        hooked.tuning.failpoints = FailPoints::new(move |at| {
            (at == point && passes.fetch_add(1, Ordering::SeqCst) == 1)
                .then(|| "disk on fire".to_owned())
        });
        let store = Store::open(dir.path(), hooked).unwrap();
        // The flusher may notice the failure only after the last record.
        let result = capture(&store, &history, 2, || {}).and_then(|()| store.flush());
        assert!(
            matches!(&result, Err(Error::Poisoned { reason }) if reason.contains("disk on fire")),
            "{point:?}: {result:?}"
        );
        assert!(matches!(store.capture_after(store.watermark()), Err(Error::Poisoned { .. })));
        assert_eq!(rows(&store), through(&history, store.watermark()), "{point:?}");
        assert!(matches!(store.close(), Err(Error::Poisoned { .. })));
        let store = open(dir.path());
        capture(&store, &history, 3, || {}).unwrap();
        assert_eq!(rows(&store), history, "{point:?}");
    }
}

#[test]
fn records_reach_a_file_after_a_while() {
    let dir = quick_dir();
    new_store(dir.path());
    let mut hasty = unsynced();
    hasty.tuning.captured_flush_interval = std::time::Duration::ZERO;
    let store = Store::open(dir.path(), hasty).unwrap();
    let mut writer = store.capture_after(CommitTs::new(START)).unwrap();
    let row = Row { payload: "row".into(), extra: Bytes::new(), ..Row::of(110, 120) };
    writer.write(fragments(&row), CommitTs::new(130)).unwrap();
    eventually("the watermark is stored", || store.stored_watermark().raw() == 130);
    assert_eq!(rows(&open(crash_image(dir.path()).path())), [row]);
}

/// A store of binlogs, as a pump leaves it: with gaps, and with transactions that have not ended.
fn store_of_binlogs(dir: &std::path::Path) -> Store {
    let store = open(dir);
    for start in (10..100).step_by(10) {
        store.write(prewrite(start)).unwrap();
        store.write(commit(start, start + 5)).unwrap();
    }
    store.write(commit(101, 102)).unwrap();
    barrier(&store);
    store.offer_ts(CommitTs::new(110));
    barrier(&store);
    store.write(prewrite(104)).unwrap();
    assert!(matches!(store.write(commit(104, 106)), Err(Error::LateCommit { .. })));
    // This transaction holds the watermark back. The next one has committed.
    store.write(prewrite_of(120, large_payload(120))).unwrap();
    store.write(prewrite(121)).unwrap();
    store.write(commit(121, 130)).unwrap();
    barrier(&store);
    assert_eq!((store.watermark().raw(), store.unresolved_count()), (110, 1));
    store
}

fn gaps(store: &Store) -> Vec<(u64, u64, GapReason)> {
    let gap = |Gap { range, reason }| (range.after.raw(), range.through.raw(), reason);
    store.gaps().into_iter().map(gap).collect()
}

#[test]
fn binlogs_and_captured_records_are_never_in_one_store() {
    let dir = quick_dir();
    let store = store_of_binlogs(dir.path());
    let binlogs = rows(&store);
    assert!(matches!(store.switch_to_capture(CommitTs::new(110)), Err(Error::Invalid { .. })));
    assert!(matches!(store.capture_after(CommitTs::new(110)), Err(Error::Invalid { .. })));
    assert_eq!(rows(&store), binlogs);

    let dir = quick_dir();
    new_store(dir.path());
    let store = open(dir.path());
    assert_eq!(store.captured_after(), Some(CommitTs::new(START)));
    assert_eq!(store.write(prewrite(150)), Err(Error::Captured));
    assert_eq!(store.switch_to_capture(CommitTs::new(110)), Err(Error::Captured));
    store.offer_ts(CommitTs::new(1000));
    capture(&store, &[Row { extra: Bytes::new(), ..Row::of(121, 130) }], 1, || {}).unwrap();
    assert!(store.watermark().raw() < 1000, "only the capture moves the watermark");
}

#[test]
fn what_cannot_be_captured_is_a_gap() {
    let dir = quick_dir();
    new_store(dir.path());
    let store = open(dir.path());
    assert_eq!(
        (store.watermark().raw(), gaps(&store)),
        (START, vec![]),
        "there was nothing before"
    );
    assert!(matches!(store.capture_after(CommitTs::new(START - 1)), Err(Error::Invalid { .. })));
    let writer = store.capture_after(CommitTs::new(150)).unwrap();
    assert_eq!(
        (store.watermark(), writer.complete_through().raw()),
        (writer.complete_through(), 150)
    );
    assert_eq!(gaps(&store), [(START, 150, GapReason::NotCaptured)]);
    drop((writer, store));
    let store = open(dir.path());
    assert_eq!(
        (store.watermark().raw(), gaps(&store)),
        (150, vec![(START, 150, GapReason::NotCaptured)])
    );
}

#[test]
fn records_that_are_out_of_order_are_refused() {
    let dir = quick_dir();
    new_store(dir.path());
    let store = open(dir.path());
    let mut writer = store.capture_after(CommitTs::new(START)).unwrap();
    let row = |start, commit, length| {
        let payload = Bytes::from(vec![7; length]);
        fragments(&Row { payload, extra: Bytes::new(), ..Row::of(start, commit) })
    };
    let large = row(110, 120, 2500);
    let refused = [
        (row(90, START, 1), START),
        (row(120, 120, 1), 120),
        ([row(110, 121, 1), row(110, 120, 1)].concat(), 121),
        ([row(111, 120, 1), row(111, 120, 1)].concat(), 121),
        (large[..2].to_vec(), 120),
        (large[1..].to_vec(), 120),
        (vec![large[0].clone(), large[2].clone()], 120),
        (vec![Fragment { payload: "short".into(), ..large[0].clone() }, large[1].clone()], 119),
        (vec![], START - 1),
    ];
    for (fragments, complete_through) in refused {
        let result = writer.write(fragments.clone(), CommitTs::new(complete_through));
        assert!(matches!(result, Err(Error::Invalid { .. })), "{complete_through}: {fragments:?}");
    }
    writer.write(large[..2].to_vec(), CommitTs::new(119)).unwrap();
    writer.write([&large[2..], &row(111, 120, 1)[..]].concat(), CommitTs::new(119)).unwrap();
    assert_eq!(rows(&store), []);
    writer.write(vec![], CommitTs::new(120)).unwrap();
    assert_eq!(rows(&store).len(), 2);
    // A new capture begins above the watermark.
    writer.write(row(130, 140, 1), CommitTs::new(139)).unwrap();
    let mut writer = store.capture_after(CommitTs::new(139)).unwrap();
    writer.write(vec![], CommitTs::new(150)).unwrap();
    assert_eq!(rows(&store).len(), 2);
}

#[test]
fn each_feature_stays_until_it_is_cleared() {
    let dir = TempDir::new().unwrap();
    let open = || Store::open(dir.path(), options()).unwrap();
    let features = [Feature::SharedCluster, Feature::PendingChange];
    let store = open();
    for feature in features {
        assert!(!store.has_feature(feature));
        store.set_feature(feature, true).unwrap();
    }
    store.set_captured_tables(b"some").unwrap();
    store.switch_to_capture(CommitTs::new(START)).unwrap();
    drop(store);
    let store = open();
    assert_eq!(features.map(|feature| store.has_feature(feature)), [true, true]);
    store.set_feature(Feature::PendingChange, false).unwrap();
    drop(store);
    let store = open();
    assert_eq!(features.map(|feature| store.has_feature(feature)), [true, false]);
}

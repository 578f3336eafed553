//! Tests GC: what it deletes, and that it frees disk space at little cost.

use std::time::{Duration, Instant};

use binlog_storage::{Error, Store};
use binlog_types::{CommitTs, Gap, GapReason};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use crate::support::*;

#[test]
fn gc_drops_files_and_reads_below_the_safe_point_fail() {
    let dir = quick_dir();
    let store = open(dir.path());
    store.write(prewrite(3)).unwrap();
    store.write(commit(3, 4)).unwrap();
    store.write(prewrite(5)).unwrap();
    for n in 0..400 {
        store.write(prewrite(10 + 2 * n)).unwrap();
        store.write(commit(10 + 2 * n, 11 + 2 * n)).unwrap();
    }
    store.write(rollback(5)).unwrap();
    store.write(prewrite(2000)).unwrap();
    barrier(&store);
    assert_eq!(metric(&store, "rocksdb_unplanned_flushes"), 0, "all flushes are ours");
    assert!(metric(&store, "log_flushes") > 5);
    let mut scan = store.scan(range(0, 900)).unwrap();
    assert_eq!(scan.next_batch(1).unwrap().len(), 1);
    store.flush().unwrap();
    let before = metric(&store, "log_file_bytes");
    assert_eq!(store.gc(CommitTs::new(300)).unwrap().raw(), 300);
    eventually("files are dropped", || metric(&store, "log_file_bytes") < before);
    assert_eq!(store.gc(CommitTs::new(200)).unwrap().raw(), 300, "never down");
    assert_eq!(scan.next_batch(1), Err(Error::Purged { safe_point: CommitTs::new(300) }));
    assert_eq!(try_scan(&store, 299, 900), Err(Error::Purged { safe_point: CommitTs::new(300) }));
    assert_eq!(rows(&store).first().unwrap().commit, 301);
    assert_eq!(store.gc(CommitTs::MAX).unwrap(), store.watermark(), "never above the watermark");
    assert_eq!(rows(&store), []);
    assert_eq!(store.unresolved(5)[0].start_ts.raw(), 2000, "an undecided prewrite survives");
    store.write(commit(2000, 2001)).unwrap();
    barrier(&store);
    assert_eq!(rows(&store), [Row::of(2000, 2001)]);
    store.close().unwrap();
    let store = open(dir.path());
    assert_eq!(store.safe_point().raw(), 809);
    assert_eq!(rows(&store), [Row::of(2000, 2001)]);
    assert_eq!(store.write(commit(10, 11)), Ok(()), "known once, purged now");
    assert_eq!(store.gaps(), []);
}

#[test]
fn gc_drops_whole_files_before_they_are_rewritten() {
    const RETENTION: Duration = Duration::from_secs(3);
    const GC_INTERVAL: Duration = Duration::from_millis(1500);
    let dir = quick_dir();
    let mut settings = unsynced();
    settings.tuning.log_file_bytes = 64 << 10;
    settings.tuning.prewrite_flush_bytes = 1 << 20;
    settings.tuning.rewrite_after = Some(2 * RETENTION);
    let store = Store::open(dir.path(), settings).unwrap();
    let mut random = StdRng::seed_from_u64(1);
    let started = Instant::now();
    // One timestamp a microsecond.
    let now = || 10 + started.elapsed().as_micros() as u64;
    let mut next = GC_INTERVAL;
    let mut written = 0;
    let mut starts = Vec::new();
    while started.elapsed() < 3 * RETENTION {
        let mut payload = vec![0; 4 << 10];
        random.fill_bytes(&mut payload);
        written += payload.len() as u64;
        let start = now();
        starts.push(start);
        store.write(prewrite_of(start, payload.into())).unwrap();
        store.write(commit(start, now().max(start + 1))).unwrap();
        if started.elapsed() >= next {
            next += GC_INTERVAL;
            store.gc(CommitTs::new(now().saturating_sub(RETENTION.as_micros() as u64))).unwrap();
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    let rewritten = metric(&store, "rocksdb_compact_write_bytes");
    assert!(rewritten < written / 20, "{rewritten} of {written} were written again");
    let left = store.expired_file_bytes(CommitTs::MAX).unwrap();
    let safe_point = store.safe_point().raw();
    let needed = (4 << 10) * starts.iter().filter(|start| **start > safe_point).count() as u64;
    // One file also has older records, and each file has its properties.
    assert!(
        needed < written && left < needed + (256 << 10),
        "{left} of {written} are left, {needed} are needed"
    );
}

#[test]
fn gc_drops_the_last_file_too() {
    let dir = quick_dir();
    let store = Store::open(dir.path(), unsynced()).unwrap();
    for n in 0..20 {
        store.write(prewrite(10 + 2 * n)).unwrap();
        store.write(commit(10 + 2 * n, 11 + 2 * n)).unwrap();
        if n % 7 == 0 {
            store.flush().unwrap();
        }
    }
    store.flush().unwrap();
    assert!(store.expired_file_bytes(CommitTs::MAX).unwrap() > 0);
    store.gc(store.watermark()).unwrap();
    assert_eq!(store.expired_file_bytes(CommitTs::MAX).unwrap(), 0);
    assert_eq!(rows(&store), []);
}

#[test]
fn binlogs_purged_unread_remain_a_gap() {
    let dir = quick_dir();
    let store = Store::open(dir.path(), unsynced()).unwrap();
    store.offer_ts(CommitTs::new(1000));
    barrier(&store);
    let gap = |after, through| Gap { range: range(after, through), reason: GapReason::Purged };
    let collect =
        |target, read| store.gc_recording_gap(CommitTs::new(target), CommitTs::new(read)).unwrap();
    collect(100, 100);
    assert_eq!(store.gaps(), []);
    collect(200, 150);
    collect(300, 150);
    store.gc(CommitTs::new(400)).unwrap();
    collect(2000, 500);
    let expected = [gap(150, 300), gap(500, 1000)];
    assert_eq!(store.gaps(), expected, "never above the watermark");
    assert_eq!(collect(2000, 0).raw(), 1000);
    assert_eq!(store.gaps(), expected, "nothing went");
    let dead = Store::open_read_only(crash_image(dir.path()).path()).unwrap();
    assert_eq!((dead.gaps(), dead.verify().unwrap().gaps), (expected.to_vec(), expected.to_vec()));
    store.close().unwrap();
    assert_eq!(open(dir.path()).gaps(), expected);
}

#[test]
fn counts_exclude_gauges_and_the_lag_grows_without_writes() {
    const MS: u64 = 1 << 18;
    let dir = quick_dir();
    let store = Store::open(dir.path(), unsynced()).unwrap();
    store.write(prewrite(10 * MS)).unwrap();
    store.offer_ts(CommitTs::new(5000 * MS));
    barrier(&store);
    assert_eq!(metric(&store, "watermark_lag_ms"), 5000, "an undecided prewrite holds it");
    store.write(rollback(10 * MS)).unwrap();
    barrier(&store);
    assert_eq!(metric(&store, "watermark_lag_ms"), 0);
    let counts = store.counters();
    for (name, value) in &counts {
        assert!(metric(&store, name) >= *value, "{name}");
    }
    assert!(counts.iter().any(|(name, _)| name == "writes"));
    assert!(counts.iter().all(|(name, _)| name != "pending_prewrites" && name != "log_file_bytes"));
}

#[test]
fn only_the_file_at_the_safe_point_is_rewritten() {
    const SECOND: u64 = 1000 << 18;
    let dir = quick_dir();
    let mut settings = unsynced();
    settings.tuning.rewrite_after = Some(Duration::from_secs(1));
    let store = Store::open(dir.path(), settings).unwrap();
    for second in 1..=40 {
        let start = second * SECOND;
        store.write(prewrite(start)).unwrap();
        store.write(commit(start, start + 1)).unwrap();
        if second % 4 == 0 {
            barrier(&store);
            store.flush().unwrap();
        }
        if second == 32 {
            // As under a hold, the files grow old while no GC runs.
            std::thread::sleep(Duration::from_secs(3));
        }
    }
    let held = store.expired_file_bytes(CommitTs::MAX).unwrap();
    let safe_point = store.gc(CommitTs::new(6 * SECOND)).unwrap();
    assert_eq!(store.expired_file_bytes(safe_point).unwrap(), 0);
    assert_eq!(rows(&store).len(), 35);
    let rewritten = metric(&store, "rocksdb_compact_write_bytes");
    assert!(rewritten < held, "{rewritten} bytes were written for {held}");
}

#[test]
fn gc_drops_the_files_of_deleted_prewrites() {
    let dir = quick_dir();
    let store = Store::open(dir.path(), unsynced()).unwrap();
    for start in (10..250).step_by(10) {
        store.write(prewrite_of(start, large_payload(start))).unwrap();
        store.write(commit(start, start + 1)).unwrap();
        barrier(&store);
        store.flush().unwrap();
    }
    assert!(metric(&store, "pending_file_bytes") > 0);
    // As under a hold, the safe point stays where it is.
    store.gc(CommitTs::ZERO).unwrap();
    eventually("the tombstones are gone", || metric(&store, "pending_file_bytes") == 0);
    assert_eq!(rows(&store).len(), 24);
}

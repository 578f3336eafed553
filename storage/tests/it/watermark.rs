//! Tests the watermark: what readers see, and what happens while it is stuck.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use binlog_storage::{Error, ErrorKind, Store};
use binlog_types::CommitTs;
use bytes::Bytes;

use crate::support::*;

#[test]
fn records_come_out_in_commit_order_up_to_the_watermark() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    for start in [10, 11, 12] {
        store.write(prewrite(start)).unwrap();
    }
    store.write(commit(12, 22)).unwrap();
    store.write(commit(11, 21)).unwrap();
    barrier(&store);
    assert_eq!((store.watermark().raw(), store.max_commit_ts().raw()), (0, 22));
    assert_eq!(rows(&store), []);
    store.write(commit(10, 20)).unwrap();
    barrier(&store);
    assert_eq!(store.watermark().raw(), 22);
    assert_eq!(rows(&store), [Row::of(10, 20), Row::of(11, 21), Row::of(12, 22)]);
    // A range excludes its start and includes its end.
    assert_eq!(rows_of(&try_scan(&store, 20, 21).unwrap()), [Row::of(11, 21)]);
    assert_eq!(try_scan(&store, 21, 21).unwrap(), []);
    assert_eq!(try_scan(&store, 22, 99).unwrap(), []);
}

#[test]
fn watermark_callbacks_run_until_their_guard_is_dropped() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let seen = Arc::new(AtomicU64::new(0));
    let guard = store.on_watermark({
        let seen = Arc::clone(&seen);
        Box::new(move |w| seen.store(w.raw(), Ordering::SeqCst))
    });
    store.offer_ts(CommitTs::new(50));
    barrier(&store);
    assert_eq!((seen.load(Ordering::SeqCst), store.watermark().raw()), (50, 50));
    drop(guard);
    store.offer_ts(CommitTs::new(60));
    barrier(&store);
    assert_eq!((seen.load(Ordering::SeqCst), store.watermark().raw()), (50, 60));
}

/// Without writes, the watermark still moves, and the store writes each new one to the write-ahead
/// log.
#[test]
fn an_idle_store_does_not_grow() {
    let dir = quick_dir();
    let mut settings = unsynced();
    settings.tuning.prewrite_flush_bytes = 256 << 10;
    let store = Store::open(dir.path(), settings).unwrap();
    let size = || -> u64 {
        let files = std::fs::read_dir(dir.path()).unwrap().flatten();
        // Without RocksDB's own log and its options, which are written only at the start.
        let files = files.filter(|file| Path::new(&file.file_name()).extension().is_some());
        files.filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum()
    };
    let mut largest = 0;
    for ts in 1..=20_000 {
        store.offer_ts(CommitTs::new(ts));
        // This changes nothing, but wakes the writer.
        store.write(rollback(1)).unwrap();
        if ts % 100 == 0 {
            let bytes = size();
            // All watermarks together take 900 KB.
            assert!(bytes < 300 << 10, "{bytes} bytes after {ts} watermarks");
            largest = bytes.max(largest);
            // This loop is much faster than an oracle, and a flush may wait for those of other
            // tests.
            if bytes > 100 << 10 {
                std::thread::sleep(Duration::from_secs(1));
            }
        }
    }
    println!("{largest} bytes at most");
    assert!(store.watermark().raw() > 19_000);
    assert_eq!(metric(&store, "rocksdb_unplanned_flushes"), 0);
}

#[test]
fn a_stuck_watermark_flushes_prewrites_and_loses_nothing() {
    let dir = quick_dir();
    let store = open(dir.path());
    store.write(prewrite(2)).unwrap();
    let mut expected = Vec::new();
    for n in 0..300 {
        let start = 10 + 2 * n;
        // Random bytes cannot be compressed.
        let payload = Bytes::from_iter((0..400).map(|_| rand::random::<u8>()));
        store.write(prewrite_of(start, payload.clone())).unwrap();
        store.write(commit(start, start + 1)).unwrap();
        expected.push(Row { payload, ..Row::of(start, start + 1) });
    }
    assert!(metric(&store, "held_payload_bytes") <= 2 << 10);
    eventually("bundles go to files", || metric(&store, "bundle_file_bytes") > 0);
    assert_eq!(rows(&store), []);
    let image = crash_image(dir.path());
    for store in [store, open(image.path())] {
        store.write(rollback(2)).unwrap();
        barrier(&store);
        assert_eq!(rows(&store), expected);
        assert!(metric(&store, "read_back_records") > 0);
    }
}

#[test]
fn transactions_above_a_stuck_watermark_have_a_limit() {
    let dir = quick_dir();
    let mut settings = unsynced();
    settings.tuning.max_tracked_transactions = 50;
    let store = Store::open(dir.path(), settings.clone()).unwrap();
    store.write(prewrite(10)).unwrap();
    for start in 100..149 {
        store.write(prewrite(start)).unwrap();
        store.write(commit(start, start + 1000)).unwrap();
    }
    assert_eq!(
        (metric(&store, "open_transactions"), metric(&store, "open_transactions_limit")),
        (50, 50)
    );
    assert_eq!(metric(&store, "oldest_unresolved_ms") / 60_000, 0);
    assert!(metric(&store, "write_amplification_permille") > 0);
    let refused = store.write(prewrite(200)).unwrap_err();
    assert!(
        matches!(refused, Error::WatermarkStuck { transactions: 50, oldest, .. }
            if oldest.raw() == 10),
        "{refused}"
    );
    assert_eq!(refused.kind(), ErrorKind::Unavailable);
    // Commits and rollbacks are always accepted.
    assert_eq!(store.write(commit(100, 1100)), Ok(()));
    assert_eq!(store.watermark().raw(), 0);
    drop(store);
    let store = Store::open(dir.path(), settings).unwrap();
    assert!(
        matches!(store.write(prewrite(200)), Err(Error::WatermarkStuck { .. })),
        "also after a restart"
    );
    store.write(rollback(10)).unwrap();
    barrier(&store);
    assert_eq!((store.watermark().raw(), metric(&store, "open_transactions")), (1148, 0));
    assert_eq!(store.write(prewrite(1200)), Ok(()));
    assert_eq!(rows(&store).len(), 49);
}

//! Tests finding single transactions by their timestamps, and listing unresolved ones.

use std::time::Duration;

use binlog_storage::{LookupResult, Store, Tuning};
use binlog_types::{ManualClock, Ts};

use crate::support::*;

#[test]
fn unresolved_prewrites_are_listed_in_order_of_arrival() {
    let dir = tempfile::tempdir().unwrap();
    let clock = ManualClock::new(0);
    let mut with_clock = options();
    with_clock.clock = clock.clone();
    let store = Store::open(dir.path(), with_clock).unwrap();
    for start in [30, 10, 20] {
        store.write(prewrite(start)).unwrap();
        clock.advance(Duration::from_secs(1));
    }
    store.write(rollback(10)).unwrap();
    let listed: Vec<_> =
        store.unresolved(9).into_iter().map(|u| (u.start_ts.raw(), u.age.as_secs())).collect();
    assert_eq!(listed, [(30, 3), (20, 1)]);
    assert_eq!([10, 20, 30].map(|start| key_of(&store, start)), ["", "key-20", "key-30"]);
    assert_eq!(store.unresolved(1).len(), 1);
    drop(store);
    let store = open(dir.path());
    let listed: Vec<_> = store.unresolved(9).into_iter().map(|u| u.start_ts.raw()).collect();
    assert_eq!(listed, [20, 30]);
    assert_eq!([10, 20, 30].map(|start| key_of(&store, start)), ["", "key-20", "key-30"]);
}

#[test]
fn lookup_finds_records_and_unresolved_prewrites() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.write(prewrite(10)).unwrap();
    store.write(commit(10, 20)).unwrap();
    store.write(prewrite(30)).unwrap();
    barrier(&store);
    let found = store.lookup(Ts::new(20)).unwrap();
    assert!(matches!(&found[..], [LookupResult::Record(r)] if r[0].start_ts.raw() == 10));
    let unresolved = store.lookup(Ts::new(30)).unwrap().remove(0);
    assert!(matches!(
        &unresolved,
        LookupResult::Prewrite { prewrite, commit_ts: None, payload_complete: true }
            if prewrite.payload == payload(30)
    ));
    assert!(unresolved.to_string().contains("unresolved"));
    assert_eq!(store.lookup(Ts::new(99)).unwrap(), []);
}

/// A long record is cut. That must not hide another one with the same commit_ts.
#[test]
fn lookup_by_start_ts_finds_the_record_after_a_long_one() {
    let dir = quick_dir();
    let mut settings = unsynced();
    // The store forgets start_ts after two flushes, so let there be none.
    settings.tuning = Tuning::default();
    let store = Store::open(dir.path(), settings).unwrap();
    store.write(prewrite_of(10, vec![7; 6 << 20].into())).unwrap();
    store.write(prewrite(11)).unwrap();
    store.write(commit(10, 20)).unwrap();
    store.write(commit(11, 20)).unwrap();
    // Small writes overtake a long record, so a barrier would not wait for it.
    while store.watermark().raw() < 20 {
        std::thread::yield_now();
    }
    let found = store.lookup(Ts::new(11)).unwrap();
    assert!(matches!(&found[..], [LookupResult::Record(r)] if r[0].start_ts.raw() == 11));
}

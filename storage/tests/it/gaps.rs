//! Tests gaps: commits without a prewrite, lost outcomes, late commits.

use std::sync::{Arc, Mutex};

use binlog_storage::{Error, ErrorKind, FailPoint, FailPoints, LookupResult, Store, Write};
use binlog_types::{CommitTs, Gap, GapReason, StartTs, Ts};
use tempfile::TempDir;

use crate::support::*;

#[test]
fn a_commit_without_prewrite_is_a_gap_over_restarts_until_it_is_purged() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.write(prewrite(5)).unwrap();
    store.write(commit(10, 20)).unwrap();
    store.write(commit(11, 21)).unwrap();
    barrier(&store);
    assert_eq!(store.gaps(), [], "not yet: it may still come");
    store.write(prewrite(11)).unwrap();
    store.write(rollback(5)).unwrap();
    barrier(&store);
    let check = |store: &Store| {
        assert_eq!(store.watermark().raw(), 21);
        assert_eq!(rows(store), [Row::of(11, 21)]);
        assert_eq!(
            store.gaps(),
            [Gap { range: range(19, 20), reason: GapReason::MissingPrewrite }]
        );
        for ts in [10, 20] {
            let raw = store.lookup(Ts::new(ts)).unwrap().remove(0);
            assert!(matches!(
                &raw,
                LookupResult::Commit(c) if c.commit_ts.raw() == 20 && c.start_ts.raw() == 10
            ));
        }
    };
    check(&store);
    let image = crash_image(dir.path());
    check(&Store::open_read_only(image.path()).unwrap());
    store.close().unwrap();
    let store = open(dir.path());
    check(&store);
    assert!(matches!(store.write(prewrite(10)), Err(Error::LateCommit { .. })));
    assert_eq!(store.gc(CommitTs::new(20)).unwrap().raw(), 20);
    barrier(&store);
    assert_eq!(store.gaps(), []);
    assert_eq!(rows(&store), [Row::of(11, 21)]);
}

#[test]
fn a_gap_does_not_keep_the_bundle_of_its_commit() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    // One bundle: a prewrite, a commit without a prewrite, and a commit whose prewrite arrives
    // later.
    write_together(&store, vec![prewrite(10), commit(5, 20), commit(6, 21)]).unwrap();
    write_together(&store, vec![prewrite(6), commit(10, 22)]).unwrap();
    barrier(&store);
    let check = |store: &Store| {
        assert_eq!(rows(store), [Row::of(6, 21), Row::of(10, 22)]);
        assert_eq!(store.gaps().iter().map(|gap| gap.range).collect::<Vec<_>>(), [range(19, 20)]);
        let raw = store.lookup(Ts::new(5)).unwrap().remove(0);
        assert!(matches!(&raw, LookupResult::Commit(c) if c.commit_ts.raw() == 20), "{raw}");
    };
    check(&store);
    // Here the marker of the missing prewrite is in its bundle and in `commit`, and after the flush
    // only in `commit`.
    check(&open(crash_image(dir.path()).path()));
    store.flush().unwrap();
    assert_eq!(metric(&store, "bundles"), 0);
    check(&store);
    let image = crash_image(dir.path());
    check(&Store::open_read_only(image.path()).unwrap());
    let store = open(image.path());
    check(&store);
    assert_eq!(metric(&store, "bundles"), 0);
}

#[test]
fn a_gap_survives_a_crash_at_any_step_of_a_flush() {
    let dir = quick_dir();
    let images: Arc<Mutex<Vec<(FailPoint, TempDir)>>> = Arc::default();
    let mut hooked = options();
    hooked.tuning.failpoints = FailPoints::new({
        let dir = dir.path().to_owned();
        let images = Arc::clone(&images);
        move |at| {
            if !matches!(
                at,
                FailPoint::BeforeBatch | FailPoint::AfterBatch | FailPoint::BeforeLogWrite
            ) {
                images.lock().unwrap().push((at, crash_image(&dir)));
            }
            None
        }
    });
    let store = Store::open(dir.path(), hooked).unwrap();
    write_together(&store, vec![prewrite(10), commit(5, 20)]).unwrap();
    store.write(commit(10, 21)).unwrap();
    store.flush().unwrap();
    let images = std::mem::take(&mut *images.lock().unwrap());
    assert!(images.len() > 6, "{} steps", images.len());
    for (point, image) in images {
        let check = |store: &Store| {
            assert_eq!(store.watermark().raw(), 21, "{point:?}");
            assert_eq!(rows(store), [Row::of(10, 21)], "{point:?}");
            let gaps: Vec<_> = store.gaps().iter().map(|gap| gap.range).collect();
            assert_eq!(gaps, [range(19, 20)], "{point:?}");
        };
        check(&Store::open_read_only(image.path()).unwrap());
        check(&open(image.path()));
        check(&open(image.path()));
    }
}

#[test]
fn a_commit_that_stays_in_its_bundle_after_a_flush_is_no_gap() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.write(prewrite(10)).unwrap();
    store.write(prewrite(15)).unwrap();
    // The bundle with the commits is kept, because it also has an unresolved prewrite.
    write_together(&store, vec![commit(10, 20), commit(15, 21), prewrite(30)]).unwrap();
    store.flush().unwrap();
    assert_eq!(metric(&store, "bundles"), 1);
    let check = |store: &Store| {
        assert_eq!((store.watermark().raw(), store.unresolved_count()), (21, 1));
        assert_eq!(rows(store), [Row::of(10, 20), Row::of(15, 21)]);
        assert_eq!(store.gaps(), []);
    };
    check(&store);
    let image = crash_image(dir.path());
    check(&Store::open_read_only(image.path()).unwrap());
    drop(store);
    let store = open(dir.path());
    check(&store);
    assert_eq!(metric(&store, "missing_prewrites"), 0, "nothing is said to be missing");
    // The commits are repeated. The store looks them up in `log`.
    for (start, at) in [(10, 20), (15, 21)] {
        store.write(prewrite(start)).unwrap();
        store.write(commit(start, at)).unwrap();
    }
    check(&store);
    store.write(commit(30, 40)).unwrap();
    barrier(&store);
    store.flush().unwrap();
    assert_eq!(metric(&store, "bundles"), 0);
    assert_eq!(rows(&store).len(), 3);
}

#[test]
fn a_lost_outcome_is_a_gap_over_restarts_and_frees_the_watermark() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    for ts in [10, 11] {
        store.write(prewrite(ts)).unwrap();
    }
    assert!(store.unresolved(9).iter().all(|open| !open.recovered));
    store.close().unwrap();
    let store = open(dir.path());
    store.write(prewrite(40)).unwrap();
    let open_now: Vec<_> =
        store.unresolved(9).iter().map(|o| (o.start_ts.raw(), o.recovered)).collect();
    assert_eq!(open_now, [(10, true), (11, true), (40, false)]);
    store.write(commit(40, 50)).unwrap();
    for ts in [10, 11] {
        store
            .write(Write::OutcomeLost { start_ts: StartTs::new(ts), through: CommitTs::new(30) })
            .unwrap();
    }
    barrier(&store);
    let check = |store: &Store, lost: &[u64]| {
        assert_eq!(store.watermark().raw(), 50);
        assert_eq!(rows(store), [Row::of(40, 50)]);
        let gap = |ts: &u64| Gap { range: range(*ts, 30), reason: GapReason::LostOutcome };
        assert_eq!(store.gaps(), lost.iter().map(gap).collect::<Vec<_>>());
        assert_eq!(store.unresolved_count(), 0);
        for ts in lost {
            let raw = store.lookup(Ts::new(*ts)).unwrap().remove(0);
            assert!(matches!(raw, LookupResult::Prewrite { commit_ts: None, .. }), "{raw}");
        }
    };
    check(&store, &[10, 11]);
    check(&Store::open_read_only(crash_image(dir.path()).path()).unwrap(), &[10, 11]);
    store.close().unwrap();
    let store = open(dir.path());
    check(&store, &[10, 11]);
    // TiDB also reports a rollback when it does not know whether its commit succeeded.
    store.write(rollback(11)).unwrap();
    check(&store, &[10, 11]);
    store.close().unwrap();
    let store = open(dir.path());
    check(&store, &[10, 11]);
    store.gc(CommitTs::new(30)).unwrap();
    barrier(&store);
    assert_eq!(store.gaps(), []);
    assert_eq!(store.lookup(Ts::new(10)).unwrap(), []);
}

#[test]
fn unresolved_prewrites_of_an_abandoned_store_become_gaps() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.write(prewrite(10)).unwrap();
    store.write(prewrite(20)).unwrap();
    store.write(commit(20, 30)).unwrap();
    store.write(prewrite(40)).unwrap();
    let image = crash_image(dir.path());
    let dead = Store::open_read_only(image.path()).unwrap();
    assert!(dead.watermark().raw() < 30 && rows(&dead).is_empty());
    // Transaction 10 may have committed anywhere between its start_ts and the last commit.
    // Transaction 40 began after that commit and leaves no gap.
    for _ in 0..2 {
        let dead = Store::open_abandoned(image.path()).unwrap();
        assert_eq!((dead.watermark().raw(), rows(&dead)), (30, vec![Row::of(20, 30)]));
        assert_eq!(dead.gaps(), [Gap { range: range(10, 30), reason: GapReason::LostOutcome }]);
    }
    // Opening the store as abandoned has changed nothing in the directory.
    let again = open(image.path());
    assert_eq!((again.unresolved_count(), again.gaps()), (2, vec![]));
}

#[test]
fn a_late_commit_is_an_error_and_a_gap_over_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.offer_ts(CommitTs::new(100));
    barrier(&store);
    store.write(prewrite(10)).unwrap();
    assert!(matches!(store.write(commit(10, 20)), Err(Error::LateCommit { .. })));
    let check = |store: &Store| {
        assert_eq!(rows(store), []);
        assert!(matches!(store.gaps()[..], [Gap { reason: GapReason::LateCommit, .. }]));
        assert_eq!(store.unresolved_count(), 0);
    };
    check(&store);
    check(&Store::open_read_only(crash_image(dir.path()).path()).unwrap());
    drop(store);
    let store = open(dir.path());
    check(&store);
    assert!(
        matches!(store.lookup(Ts::new(10)).unwrap()[..], [LookupResult::Prewrite { .. }]),
        "kept as evidence"
    );
    store.gc(CommitTs::new(50)).unwrap();
    barrier(&store);
    assert_eq!(store.lookup(Ts::new(10)).unwrap(), []);
}

/// After a pump has asked TiKV for an outcome, it may find that the transaction belongs to another
/// pump. So a late commit must change nothing here.
#[test]
fn commit_unless_late_changes_nothing_if_it_is_late() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.offer_ts(CommitTs::new(100));
    barrier(&store);
    let unless_late = |start, at| match commit(start, at) {
        Write::Commit(commit) => Write::CommitUnlessLate(commit),
        other => other,
    };
    for ts in [10, 11, 12] {
        store.write(prewrite(ts)).unwrap();
    }
    assert!(matches!(store.write(unless_late(10, 20)), Err(Error::LateCommit { .. })));
    assert_eq!((store.gaps(), store.unresolved_count()), (vec![], 3));
    store.write(rollback(10)).unwrap();
    store.write(unless_late(12, 120)).unwrap();
    assert!(matches!(store.write(commit(11, 21)), Err(Error::LateCommit { .. })));
    store.write(unless_late(12, 120)).unwrap();
    barrier(&store);
    assert_eq!((store.gaps().len(), store.unresolved_count()), (1, 0));
    assert_eq!(rows(&store), [Row::of(12, 120)]);
}

#[test]
fn a_reported_rollback_changes_nothing_until_it_is_confirmed() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let report = |store: &Store, ts| {
        store.report_rollback(StartTs::new(ts)).map(|prewrite| prewrite.has_key)
    };
    store.write(prewrite(10)).unwrap();
    store.write(prewrite(11)).unwrap();
    assert_eq!(report(&store, 11), Some(true));
    assert_eq!(report(&store, 12), None);
    let told: Vec<_> =
        store.unresolved(9).iter().map(|u| (u.start_ts.raw(), u.rolled_back)).collect();
    assert_eq!(told, [(10, false), (11, true)]);
    // In fact the transaction has committed.
    store.write(commit(11, 20)).unwrap();
    assert_eq!(report(&store, 11), None);
    store.write(rollback(10)).unwrap();
    barrier(&store);
    assert_eq!(rows(&store), [Row::of(11, 20)]);
}

#[test]
fn a_commit_below_the_safe_point_is_late_if_its_prewrite_is_unresolved() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.write(prewrite(10)).unwrap();
    store.write(commit(10, 11)).unwrap();
    store.offer_ts(CommitTs::new(100));
    barrier(&store);
    assert_eq!(store.gc(CommitTs::new(50)).unwrap().raw(), 50);
    store.write(prewrite(20)).unwrap();
    assert!(matches!(store.write(commit(20, 30)), Err(Error::LateCommit { .. })));
    assert_eq!(store.gaps().len(), 1);
    assert!(
        matches!(store.lookup(Ts::new(20)).unwrap()[..], [LookupResult::Prewrite { .. }]),
        "kept as evidence"
    );
    store.write(commit(10, 11)).unwrap();
    store.gc(CommitTs::new(60)).unwrap();
    barrier(&store);
    assert_eq!((store.gaps(), store.lookup(Ts::new(20)).unwrap()), (vec![], vec![]));
}

#[test]
fn too_many_gaps_stop_prewrites_until_gc() {
    let dir = tempfile::tempdir().unwrap();
    let mut settings = unsynced();
    settings.tuning.max_tracked_transactions = 10;
    let store = Store::open(dir.path(), settings).unwrap();
    store.offer_ts(CommitTs::new(1000));
    barrier(&store);
    for n in 10..20 {
        assert!(matches!(store.write(commit(n, n + 100)), Err(Error::LateCommit { .. })));
    }
    let refused = store.write(prewrite(2000)).unwrap_err();
    assert_eq!(
        (&refused, refused.kind()),
        (&Error::TooManyGaps { gaps: 10 }, ErrorKind::Unavailable)
    );
    store.gc(CommitTs::new(500)).unwrap();
    barrier(&store);
    store.write(prewrite(2000)).unwrap();
}

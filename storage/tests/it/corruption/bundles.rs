//! Tests corrupt prewrites and commits, in bundles and in fragments.

use binlog_storage::{Commit, Error, Store, Write};
use binlog_types::{CommitTs, StartTs};
use bytes::Bytes;

use super::{commits, corrupt_bundle, corrupt_value, half_flushed, store_with};
use crate::support::*;

#[test]
fn a_corrupt_prewrite_affects_only_its_own_record() {
    let dir = tempfile::tempdir().unwrap();
    let store = half_flushed(dir.path());
    let image = crash_image(dir.path());
    drop(store);
    // Corrupt the bundle body of a committed prewrite, and further down that of an unresolved one.
    let joined = crash_image(image.path());
    corrupt_bundle(joined.path(), 150, -1);
    let dead = Store::open_read_only(joined.path()).unwrap();
    let found = dead.verify().unwrap();
    let ranges: Vec<_> = found.corrupt_ranges.iter().map(|damage| damage.range).collect();
    assert_eq!((found.records, found.range, ranges), (17, range(0, 191), vec![range(150, 151)]));
    let mut scan = dead.scan(range(0, 191)).unwrap();
    assert_eq!(rows_of(&scan.next_batch(usize::MAX).unwrap()).last().unwrap().commit, 141);
    assert!(matches!(scan.next_batch(usize::MAX), Err(Error::Corrupt { .. })));
    assert_eq!(rows_of(&try_scan(&dead, 151, 191).unwrap()).len(), 4);
    let refused = Store::open(joined.path(), options()).unwrap_err().to_string();
    assert!(refused.contains("start_ts 150"), "{refused}");

    let undecided = crash_image(image.path());
    corrupt_bundle(undecided.path(), 200, -1);
    let dead = Store::open_read_only(undecided.path()).unwrap();
    let found = dead.verify().unwrap();
    assert_eq!((found.records, found.range), (18, range(0, 191)));
    assert_eq!(found.corrupt_ranges.len(), 1, "{:?}", found.corrupt_ranges);
    assert_eq!(found.corrupt_ranges[0].range.after.raw(), 200);
    assert!(found.corrupt_ranges[0].problem.contains("start_ts 200"), "{:?}", found.corrupt_ranges);
    assert_eq!(dead.unresolved_count(), 1);

    // If the directory is corrupt too, any transaction may be missing. The store ends with the last
    // record that is complete in files.
    let nameless = crash_image(image.path());
    corrupt_bundle(nameless.path(), 150, 12);
    let dead = Store::open_read_only(nameless.path()).unwrap();
    assert_eq!((dead.watermark().raw(), commits(&dead)), (91, (11..=91).step_by(10).collect()));
    let what = dead.corrupt_ranges()[0].problem.clone();
    assert!(what.contains("it is unknown which transactions it contained"), "{what}");
}

#[test]
fn a_corrupt_bundle_reports_only_prewrites_that_are_needed() {
    let dir = tempfile::tempdir().unwrap();
    let store = store_with(dir.path(), (10..100).step_by(10));
    write_together(&store, [110, 120, 130].map(prewrite).to_vec()).unwrap();
    store.write(commit(120, 121)).unwrap();
    store.write(rollback(130)).unwrap();
    let image = crash_image(dir.path());
    drop(store);
    corrupt_bundle(image.path(), 110, -1);
    let dead = Store::open_read_only(image.path()).unwrap();
    // Transaction 130 was rolled back, so nobody needs its prewrite. The commit of 120 can be read
    // only once 110 has an outcome.
    let damage: Vec<_> =
        dead.verify().unwrap().corrupt_ranges.into_iter().map(|damage| damage.problem).collect();
    assert_eq!(damage.len(), 1, "{damage:?}");
    assert!(damage[0].contains("start_ts 110"), "{damage:?}");
    assert_eq!((dead.watermark().raw(), dead.unresolved_count()), (91, 1));
    let dead = Store::open_abandoned(image.path()).unwrap();
    assert_eq!(dead.watermark().raw(), 121);
    assert!(matches!(try_scan(&dead, 91, 121), Err(Error::Corrupt { .. })));
}

#[test]
fn corrupt_commits_stop_the_watermark_of_a_read_only_store() {
    let dir = tempfile::tempdir().unwrap();
    let store = store_with(dir.path(), (10..100).step_by(10));
    store.flush().unwrap();
    write_together(&store, [110, 120].map(prewrite).to_vec()).unwrap();
    let with_extra = |start, at, extra: &'static [u8]| {
        let start_ts = StartTs::new(start);
        let commit_ts = CommitTs::new(at);
        Write::Commit(Commit { start_ts, commit_ts, extra: Bytes::from_static(extra) })
    };
    // One commit has an extra in the corrupt body. The other one is complete in the directory.
    let commits_of_both =
        vec![prewrite(130), with_extra(110, 111, b""), with_extra(120, 121, b"extra")];
    write_together(&store, commits_of_both).unwrap();
    store.write(rollback(130)).unwrap();
    barrier(&store);
    store.write(prewrite(140)).unwrap();
    assert_eq!(store.watermark().raw(), 121);
    let image = crash_image(dir.path());
    drop(store);

    let body = crash_image(image.path());
    corrupt_bundle(body.path(), 130, -1);
    let refused = Store::open(body.path(), options()).unwrap_err().to_string();
    assert!(refused.contains("start_ts 120"), "{refused}");
    let dead = Store::open_read_only(body.path()).unwrap();
    assert_eq!(dead.corrupt_ranges().len(), 1, "{:?}", dead.corrupt_ranges());
    // Transaction 120 committed somewhere above its start_ts.
    assert_eq!((dead.watermark().raw(), commits(&dead).last()), (120, Some(&111)));

    let directory = crash_image(image.path());
    corrupt_bundle(directory.path(), 130, 12);
    let dead = Store::open_read_only(directory.path()).unwrap();
    // The files are complete.
    assert_eq!((dead.watermark().raw(), commits(&dead).last()), (91, Some(&91)));
    assert_eq!(dead.gaps(), []);
    let refused = Store::open(directory.path(), options()).unwrap_err().to_string();
    assert!(refused.contains("the directory's checksum does not match"), "{refused}");
}

#[test]
fn a_corrupt_fragment_of_a_large_prewrite_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let store = half_flushed(dir.path());
    store.write(prewrite_of(210, Bytes::from(vec![7; 3000]))).unwrap();
    let image = crash_image(dir.path());
    drop(store);
    corrupt_value(
        image.path(),
        "pending",
        &[&210_u64.to_be_bytes()[..], &1_u32.to_be_bytes()].concat(),
    );
    let dead = Store::open_read_only(image.path()).unwrap();
    let found = dead.verify().unwrap();
    assert_eq!((found.records, found.range, found.corrupt_ranges.len()), (18, range(0, 191), 1));
    assert!(
        found.corrupt_ranges[0].problem.contains("pending start_ts 210 fragment 1"),
        "{:?}",
        found.corrupt_ranges
    );
    assert_eq!(dead.unresolved_count(), 2);
}

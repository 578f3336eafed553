//! Tests corrupt commit markers. They hide where a transaction committed.

use binlog_storage::{Error, Store};

use super::{commits, corrupt_value, edit, filled, half_flushed};
use crate::support::*;

#[test]
fn a_store_with_a_corrupt_marker_or_stamp_does_not_open() {
    let dir = tempfile::tempdir().unwrap();
    let store = filled(dir.path());
    store.write(commit(500, 501)).unwrap();
    drop(store);
    for (cf, key, named) in
        [("commit", &500_u64.to_be_bytes()[..], "start_ts 500"), ("meta", b"stamp", "stamp")]
    {
        let copy = crash_image(dir.path());
        corrupt_value(copy.path(), cf, key);
        let error = Store::open(copy.path(), options()).unwrap_err();
        assert!(
            matches!(&error, Error::Corrupt { position, .. } if position.contains(named)),
            "{error}"
        );
    }
}

#[test]
fn a_corrupt_marker_stops_the_watermark_of_a_read_only_store() {
    let dir = tempfile::tempdir().unwrap();
    let store = half_flushed(dir.path());
    let image = crash_image(dir.path());
    drop(store);
    assert_eq!(Store::open_read_only(image.path()).unwrap().watermark().raw(), 191);
    edit(image.path(), |db| {
        // A marker in `commit` with a wrong checksum.
        let marker = [[1, 0, 0, 0, 0, 0, 0, 0], 151_u64.to_be_bytes()].concat();
        db.put_cf(db.cf_handle("commit").unwrap(), 150_u64.to_be_bytes(), marker).unwrap();
    });
    let dead = Store::open_read_only(image.path()).unwrap();
    // Transaction 150 committed somewhere above its start_ts.
    assert_eq!(dead.watermark().raw(), 150);
    let all: Vec<u64> = (11..=91).step_by(10).chain((111..=141).step_by(10)).collect();
    assert_eq!(commits(&dead), all);
    let found = dead.verify().unwrap();
    assert_eq!((found.records, found.range), (13, range(0, 150)));
    let what = "corrupt data at commit start_ts 150: the marker's checksum does not match; its \
                commit_ts is unknown, so the store is readable only up to 150";
    assert_eq!(found.corrupt_ranges.len(), 1, "{:?}", found.corrupt_ranges);
    assert_eq!(
        (found.corrupt_ranges[0].problem.as_str(), found.corrupt_ranges[0].range.after.raw()),
        (what, 150)
    );
    assert_eq!(dead.corrupt_ranges(), found.corrupt_ranges);
    let refused = Store::open(image.path(), options()).unwrap_err();
    assert!(
        matches!(&refused, Error::Corrupt { position, .. } if position.contains("start_ts 150")),
        "{refused}"
    );
}

#[test]
fn a_corrupt_marker_of_a_flushed_record_hides_only_unflushed_ones() {
    let dir = tempfile::tempdir().unwrap();
    let store = half_flushed(dir.path());
    // The marker belongs to an old transaction, whose record is in a file.
    let image = crash_image(dir.path());
    drop(store);
    edit(image.path(), |db| {
        db.put_cf(db.cf_handle("commit").unwrap(), 30_u64.to_be_bytes(), b"nonsense").unwrap();
    });
    let dead = Store::open_read_only(image.path()).unwrap();
    assert_eq!((dead.watermark().raw(), commits(&dead)), (91, (11..=91).step_by(10).collect()));
}

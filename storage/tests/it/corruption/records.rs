//! Tests records that are corrupt, incomplete, or in a newer format.

use binlog_storage::{Error, Store};

use super::{corrupt_value, edit, filled, fragment_key, store_with};
use crate::support::*;

#[test]
fn a_corrupt_record_is_named_and_earlier_ones_can_be_read() {
    let dir = tempfile::tempdir().unwrap();
    filled(dir.path()).close().unwrap();
    corrupt_value(dir.path(), "log", &fragment_key(18, 19, 0));
    let store = open(dir.path());
    let mut scan = store.scan(range(0, 100)).unwrap();
    assert_eq!(rows_of(&scan.next_batch(usize::MAX).unwrap()).last().unwrap().commit, 17);
    assert_eq!(scan.complete_through().raw(), 18, "up to the corrupt record");
    let error = scan.next_batch(usize::MAX).unwrap_err();
    assert!(
        matches!(&error, Error::Corrupt { position, .. }
            if position.contains("commit_ts 19 start_ts 18 fragment 0")
                && position.contains(".sst")),
        "{error}"
    );
    assert_eq!(
        rows_of(&try_scan(&store, 19, 100).unwrap())[0].commit,
        21,
        "what lies behind it can be read"
    );
}

#[test]
fn a_record_in_a_newer_format_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    filled(dir.path()).close().unwrap();
    let key = fragment_key(10, 11, 0);
    edit(dir.path(), |db| {
        let log = db.cf_handle("log").unwrap();
        let mut value = db.get_cf(log, &key).unwrap().unwrap();
        value[0] = 9;
        db.put_cf(log, &key, value).unwrap();
    });
    let error = try_scan(&open(dir.path()), 0, 100).unwrap_err();
    assert!(matches!(error, Error::NewerFormat { found: 9, supported: 1, .. }), "{error}");
}

#[test]
fn a_missing_fragment_is_corruption() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.write(prewrite_of(10, vec![7; 5000].into())).unwrap();
    store.write(commit(10, 11)).unwrap();
    store.close().unwrap();
    for fragment in [0, 2, 4] {
        let copy = crash_image(dir.path());
        let key = fragment_key(10, 11, fragment);
        edit(copy.path(), |db| db.delete_cf(db.cf_handle("log").unwrap(), &key).unwrap());
        let error = open(copy.path()).scan(range(0, 100)).unwrap().next_batch(0).err();
        let error = error.or_else(|| try_scan(&open(copy.path()), 0, 100).err()).unwrap();
        assert!(
            matches!(&error, Error::Corrupt { position, .. } if position.contains("commit_ts 11")),
            "{error}"
        );
    }
}

/// A file of `log` may end within a record that the writer was still copying into `log`.
#[test]
fn a_read_only_store_completes_a_partly_flushed_record() {
    let dir = tempfile::tempdir().unwrap();
    let store = store_with(dir.path(), (10..100).step_by(10));
    let payload = large_payload(500);
    store.write(prewrite_of(500, payload.clone())).unwrap();
    store.write(commit(500, 501)).unwrap();
    barrier(&store);
    let image = crash_image(dir.path());
    store.close().unwrap();
    let keys = [0, 1, 2].map(|fragment| fragment_key(500, 501, fragment));
    let mut fragments = Vec::new();
    edit(dir.path(), |db| {
        let log = db.cf_handle("log").unwrap();
        fragments.extend(keys.map(|key| (db.get_cf(log, &key).unwrap().unwrap(), key)));
    });
    edit(image.path(), |db| {
        let log = db.cf_handle("log").unwrap();
        for (value, key) in fragments {
            db.put_cf(log, key, value).unwrap();
        }
        db.flush_cf(log).unwrap();
    });
    let dead = Store::open_read_only(image.path()).unwrap();
    let found = dead.verify().unwrap();
    assert_eq!((found.records, found.corrupt_ranges, found.range), (10, vec![], range(0, 501)));
    assert_eq!(rows(&dead).last().unwrap().payload, payload);
    drop(dead);
    let store = open(image.path());
    assert_eq!((rows(&store).len(), store.verify().unwrap().corrupt_ranges), (10, vec![]));
}

//! Tests the schema history and the named values that a pump keeps in its store.

use binlog_storage::{Error, SchemaEntry, SchemaRelevance, Store};
use binlog_types::SchemaVersion;
use bytes::Bytes;

use crate::support::*;

#[test]
fn schema_objects_and_names_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let entry = |kind, id, version, value: &'static str| SchemaEntry {
        kind,
        id,
        schema_version: SchemaVersion(version),
        value: Bytes::from(value),
    };
    let first =
        vec![entry(2, 7, 3, "a"), entry(1, 7, 2, "b"), entry(1, -9, 3, "c"), entry(2, 7, 5, "d")];
    store.put_schema(first.clone(), SchemaVersion(5)).unwrap();
    store.put_schema(first, SchemaVersion(4)).unwrap();
    let conflict =
        store.put_schema(vec![entry(3, 1, 6, "new"), entry(2, 7, 3, "z")], SchemaVersion(6));
    assert!(matches!(conflict, Err(Error::SchemaConflict { kind: 2, id: 7, .. })));
    store.put_meta("oracle", b"42").unwrap();
    store.put_meta("watermark", b"mine").unwrap();
    drop(store);
    for store in [open(dir.path()), Store::open_read_only(dir.path()).unwrap()] {
        assert_eq!(store.schema_version(), SchemaVersion(5));
        let values =
            |entries: Vec<SchemaEntry>| entries.into_iter().map(|e| e.value).collect::<Vec<_>>();
        assert_eq!(values(store.schema(SchemaVersion(0)).unwrap()), ["b", "c", "a", "d"]);
        assert_eq!(values(store.schema(SchemaVersion(3)).unwrap()), ["d"]);
        assert_eq!(values(store.schema_object(2, 7).unwrap()), ["a", "d"]);
        assert_eq!(values(store.schema_object(1, 8).unwrap()), Vec::<Bytes>::new());
        assert_eq!(store.get_meta("oracle").unwrap().unwrap(), "42");
        assert_eq!(store.get_meta("watermark").unwrap().unwrap(), "mine");
        assert_eq!(store.get_meta("none").unwrap(), None);
        store.close().unwrap();
    }
}

#[test]
fn schema_gc_keeps_only_the_last_version_before_the_oldest_record() {
    let dir = tempfile::tempdir().unwrap();
    let entry = |kind, id, version| SchemaEntry {
        kind,
        id,
        schema_version: SchemaVersion(version),
        value: Bytes::from(format!("{kind}/{id}/{version}")),
    };
    let all = vec![
        entry(1, 7, 2),
        entry(1, 7, 4),
        entry(1, 7, 6),
        entry(1, 8, 3),
        entry(3, 1, 2),
        entry(3, 2, 6),
    ];
    let store = open(dir.path());
    store.put_schema(all.clone(), SchemaVersion(6)).unwrap();
    let behind = |entry: &SchemaEntry| {
        if entry.schema_version.0 <= 5 {
            SchemaRelevance::NeededIfLast
        } else {
            SchemaRelevance::MayBeNeeded
        }
    };
    let expected = store.schema_for_reader(SchemaVersion(-1), behind, 3).unwrap();
    assert_eq!(store.gc_schema(behind, 3), Ok(2));
    assert_eq!(store.gc_schema(behind, 3), Ok(0));
    drop(store);
    let store = open(dir.path());
    assert_eq!(store.schema(SchemaVersion(-1)).unwrap(), expected);
    assert_eq!(store.schema_version(), SchemaVersion(6));
    // Another pump may still have deleted versions and store them again. That is no conflict.
    assert_eq!(store.put_schema(all, SchemaVersion(6)), Ok(()));
    let gone = |entry: &SchemaEntry| {
        if entry.id == 7 { SchemaRelevance::NotNeeded } else { SchemaRelevance::MayBeNeeded }
    };
    assert_eq!(store.gc_schema(gone, 0), Ok(3));
    assert_eq!(store.schema_object(1, 7).unwrap(), []);
}

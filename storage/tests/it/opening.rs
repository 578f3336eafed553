//! Tests opening a store: again, for another pump, and read-only.

use binlog_storage::{Error, Store, Write};
use binlog_types::{ClusterId, CommitTs, NodeId};

use crate::support::*;

#[test]
fn a_reopened_store_keeps_its_identity() {
    let dir = tempfile::tempdir().unwrap();
    let first = open(dir.path());
    let uuid = first.uuid();
    assert_eq!((first.cluster_id(), first.incarnation()), (ClusterId(7), 1));
    assert!(matches!(Store::open(dir.path(), options()), Err(Error::Locked { .. })));
    first.close().unwrap();

    let mut other = options();
    other.cluster_id = ClusterId(8);
    let refused = Store::open(dir.path(), other).unwrap_err();
    assert_eq!(refused, Error::WrongCluster { stored: ClusterId(7), given: ClusterId(8) });

    let mut renamed = options();
    renamed.node_id = NodeId::new("pump-2").unwrap();
    let second = Store::open(dir.path(), renamed).unwrap();
    assert_eq!((second.uuid(), second.incarnation()), (uuid, 2));
    assert_eq!(second.node_id().as_str(), "pump-2");
    drop(second);

    let empty = tempfile::tempdir().unwrap();
    assert!(matches!(Store::open_read_only(empty.path()), Err(Error::NotAStore { .. })));
    assert_ne!(open(empty.path()).uuid(), uuid);
}

#[test]
fn a_read_only_store_shows_records_that_were_only_in_memory() {
    let dir = quick_dir();
    let store = open(dir.path());
    for n in 0..60 {
        store.write(prewrite(10 + 2 * n)).unwrap();
        store.write(commit(10 + 2 * n, 11 + 2 * n)).unwrap();
    }
    store.write(Write::Fake(CommitTs::new(500))).unwrap();
    barrier(&store);
    let image = crash_image(dir.path());
    let dead = Store::open_read_only(image.path()).unwrap();
    assert_eq!(rows(&dead), rows(&store));
    assert_eq!(dead.watermark(), store.watermark());
    assert_eq!(
        rows_of(&try_scan(&dead, 100, 120).unwrap()),
        rows_of(&try_scan(&store, 100, 120).unwrap())
    );
    assert_eq!(dead.write(prewrite(900)), Err(Error::ReadOnly));
    assert_eq!(dead.gc(CommitTs::MAX), Err(Error::ReadOnly));
    assert_eq!(dead.uuid(), store.uuid());
    let again = Store::open_read_only(image.path()).unwrap();
    assert_eq!(rows(&again), rows(&store), "looking changes nothing");
}

//! Tests a downgrade: a store that a later version has written.

use binlog_storage::{Error, Store};

use super::{commits, filled};
use crate::support::*;

const FAMILIES: [&str; 6] = ["bundle", "pending", "commit", "log", "schema", "meta"];

/// A value of `meta`, with its header and its checksum.
fn meta_value(body: &[u8]) -> Vec<u8> {
    let header = [1, 0, 0, 0];
    [&header, &crc32fast::hash(&[&header, body].concat()).to_be_bytes(), body].concat()
}

#[test]
fn a_later_format_is_refused_with_the_version_that_reads_it() {
    for new_family in [None, Some("later")] {
        let dir = quick_dir();
        let store = filled(dir.path());
        let before = commits(&store);
        store.close().unwrap();
        let later_version = || {
            let mut options = rocksdb::Options::default();
            options.create_missing_column_families(true);
            rocksdb::DB::open_cf(&options, dir.path(), FAMILIES.into_iter().chain(new_family))
                .unwrap()
        };
        let db = later_version();
        let meta = db.cf_handle("meta").unwrap();
        let stamp = db.get_cf(meta, "stamp").unwrap().unwrap();
        assert_eq!(
            db.get_cf(meta, "written-by").unwrap(),
            Some(meta_value(env!("CARGO_PKG_VERSION").as_bytes()))
        );
        db.put_cf(meta, "stamp", meta_value(&[&99_u32.to_be_bytes(), &stamp[12..]].concat()))
            .unwrap();
        db.put_cf(meta, "written-by", meta_value(b"7.1.0")).unwrap();
        drop(db);

        for opened in [Store::open_read_only(dir.path()), Store::open(dir.path(), options())] {
            let error = opened.unwrap_err();
            assert!(matches!(error, Error::NewerFormat { found: 99, .. }), "{error}");
            assert!(
                error.to_string().contains("which version 7.1.0 has written, has format 99"),
                "{error}"
            );
        }

        // The records are unchanged.
        let mut db = later_version();
        db.put_cf(db.cf_handle("meta").unwrap(), "stamp", stamp).unwrap();
        new_family.into_iter().for_each(|name| db.drop_cf(name).unwrap());
        drop(db);
        assert_eq!(commits(&open(dir.path())), before);
    }
}

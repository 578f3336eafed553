//! Reads binlog files in a bucket.

use std::fs;
use std::path::PathBuf;

use binlog_formats::files::{Archive, Error};
use binlog_testkit::{S3Fault, S3Server};

use crate::files::{all, ddl, file, read};

/// The URL of a prefix, and the directory that has its objects.
fn prefix(store: &S3Server) -> (PathBuf, PathBuf) {
    let dir = store.dir().join("files");
    fs::create_dir_all(dir.join("folder")).unwrap();
    (store.url("files").into(), dir)
}

#[test]
fn objects_are_checked_like_files() {
    let store = S3Server::start();
    let (url, dir) = prefix(&store);
    assert!(matches!(Archive::open(&url), Err(Error::NoFile { .. })));
    fs::write(dir.join("notes.txt"), "foreign").unwrap();
    file(&dir.join("folder"), 1, &[ddl(15)]);
    file(&dir, 0, &[ddl(10)]);
    file(&dir, 2, &[ddl(30), b"junk".to_vec(), ddl(40)]);
    file(&dir, 3, &[]);
    store.set_fault(S3Fault::FailEvery(4));

    let gaps = Archive::open(&url).unwrap().gaps();
    assert!(
        matches!(&gaps[..], [gap] if (gap.range.after.raw(), gap.range.through.raw()) == (10, 29))
    );
    let (commits, error) = read(&url, all());
    assert_eq!(commits, [10, 30]);
    assert!(store.fault_hits() > 0, "no request has failed");
    let error = error.unwrap().to_string();
    let name = "s3://binlog/files/binlog-0000000000000002-20190101010101";
    assert!(
        error.starts_with(&format!("{name}: the record at offset {} is corrupt", ddl(30).len())),
        "{error}"
    );
}

#[test]
fn an_outage_is_neither_damage_nor_the_end_of_the_files() {
    let store = S3Server::start();
    let (url, dir) = prefix(&store);
    file(&dir, 0, &(1..20_000).map(ddl).collect::<Vec<_>>());
    let mut records = Archive::open(&url).unwrap().records(all());
    records.next().unwrap().unwrap();
    store.set_fault(S3Fault::Down);
    let error = loop {
        match records.next() {
            Ok(record) => assert!(record.is_some()),
            Err(error) => break error,
        }
    };
    assert!(matches!(error, Error::Io { .. }), "{error:?}");
}

//! Tests how the follower waits until a schema version is complete.

use binlog_catalog::meta::{self, job_type};
use binlog_cluster::SchemaStorage;
use binlog_types::SchemaVersion;

use super::{Site, rebuilt, table};

/// TiDB raises the version in one transaction, and writes the diff in the next.
#[tokio::test]
async fn a_version_that_is_raised_and_not_made_yet_is_waited_for() {
    let mut site = Site::start().await;
    site.create(100, &table(10, "t", 1));
    site.settle().await;
    let raise = |site: &Site, version: i64| {
        site.put(meta::schema_version_key(), version.to_string().as_bytes());
    };
    raise(&site, 2);
    assert!(!site.follower.poll().await.unwrap());
    assert_eq!(
        site.kept.complete_version(),
        SchemaVersion(1),
        "rows of version 2 may need what it brings"
    );
    let mut step = table(10, "t", 2);
    step.indexes
        .iter_mut()
        .filter(|index| index.name == "u")
        .for_each(|index| index.public = false);
    site.put_version(2, job_type::DROP_INDEX, 10, "");
    site.put_table(&rebuilt(step));
    raise(&site, 3);
    site.settle().await;
    assert_eq!(site.kept.steps(10), [(2, vec!["PRIMARY".to_owned()])]);
    // The DDL owner died after it had raised version 3, so the version stays empty.
    assert_eq!(site.kept.complete_version(), SchemaVersion(3));

    site.create(101, &table(11, "later", 4));
    assert!(site.follower.poll().await.unwrap());
    assert_eq!(
        (site.kept.complete_version(), site.kept.versions(11)),
        (SchemaVersion(4), vec![(4, false)])
    );
}

/// No DDL runs on the table, but the job is not in the history.
#[tokio::test]
async fn a_version_whose_job_does_not_come_is_read_from_its_table() {
    let mut site = Site::start().await;
    site.create(100, &table(10, "t", 1));
    site.settle().await;
    site.put_version(2, job_type::RENAME_TABLE, 10, "");
    site.put_table(&table(10, "renamed", 2));
    assert!(!site.follower.poll().await.unwrap());
    assert_eq!(site.kept.complete_version(), SchemaVersion(1));
    site.settle().await;
    assert_eq!(
        (site.kept.complete_version(), site.kept.versions(10)),
        (SchemaVersion(2), vec![(1, false), (2, false)])
    );
}

/// Polls must not read the same data again and again.
#[tokio::test]
async fn a_version_that_is_waited_for_is_read_once() {
    let mut site = Site::start().await;
    site.create(100, &table(10, "t", 1));
    for version in 2..=40 {
        site.put_version(version, job_type::ADD_INDEX, 10, "");
    }
    assert!(!site.follower.poll().await.unwrap());
    let reads = site.cluster.calls("KvGet");
    let scans = site.cluster.calls("KvScan");
    for _ in 0..5 {
        assert!(!site.follower.poll().await.unwrap());
    }
    assert_eq!(site.cluster.calls("KvGet") - reads, 5, "the version");
    assert_eq!(site.cluster.calls("KvScan") - scans, 5, "jobs above the mark");
    site.settle().await;
    assert_eq!(site.kept.complete_version(), SchemaVersion(40));
}

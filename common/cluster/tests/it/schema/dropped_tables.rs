//! Tests how the follower recognises that a table is gone.

use binlog_catalog::SchemaHistory;
use binlog_catalog::meta::{self, job_type};
use binlog_cluster::SchemaStorage;
use binlog_types::{SchemaVersion, TableId};

use super::{DB, Site, table};

/// EXCHANGE PARTITION, then a DDL on the plain table. When a second pump joins, TiKV's GC has
/// deleted the version in between.
#[tokio::test]
async fn a_pump_that_joins_late_takes_no_collected_version_for_a_drop() {
    let mut site = Site::start().await;
    site.create(100, &table(10, "parts", 1));
    site.create(101, &table(12, "plain", 2));
    site.settle().await;
    // The plain table has the partition's id 11 now. GC has deleted this version of it.
    let exchange =
        format!(r#","old_table_id":12,"affected_options":[{{"schema_id":{DB},"table_id":10}}]"#);
    site.put_version(3, job_type::EXCHANGE_TABLE_PARTITION, 11, &exchange);
    site.put_job(102, job_type::EXCHANGE_TABLE_PARTITION, 12, &table(10, "parts", 3));
    site.put_version(4, job_type::RENAME_TABLE, 11, "");
    site.put_job(103, job_type::RENAME_TABLE, 11, &table(11, "renamed", 4));
    site.put_table(&table(11, "renamed", 4));
    let early = site.kept.clone();
    // The first pump has read the table in time.
    let read = meta::table_object(
        &meta::table_key(DB, TableId(11)),
        DB,
        &meta::table_json(&table(11, "plain", 3)),
        SchemaVersion(3),
    );
    site.settle().await;
    early.save(vec![read.unwrap().unwrap()], SchemaVersion(4)).await.unwrap();

    let mut late = site.joined().await;
    late.settle().await;
    assert_eq!(
        (late.kept.complete_version(), late.kept.versions(11)),
        (SchemaVersion(4), vec![(4, false)])
    );
    assert_eq!(late.kept.versions(12), [(2, false), (3, true)], "the old id is gone");
    let mut united = SchemaHistory::default();
    for object in early.objects().into_iter().chain(late.kept.objects()) {
        united.insert(object).unwrap();
    }
}

/// A view that replaces another one has no job for the old one, only its old id in the diff.
#[tokio::test]
async fn an_old_id_that_is_not_there_is_dropped() {
    let mut site = Site::start().await;
    site.create(100, &table(10, "v", 1));
    site.settle().await;
    site.put_version(2, job_type::CREATE_VIEW, 11, r#","old_table_id":10"#);
    site.put_job(101, job_type::CREATE_VIEW, 11, &table(11, "v", 2));
    site.cluster.put(meta::table_key(DB, TableId(10)), site.cluster.now(), None);
    site.settle().await;
    assert_eq!(site.kept.versions(10), [(1, false), (2, true)]);
}

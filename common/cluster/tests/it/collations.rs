//! Reads from TiDB's system tables how the cluster compares texts.

use binlog_catalog::meta;
use binlog_catalog::{ColumnType, TableBuilder};
use binlog_testkit::FakeCluster;
use binlog_types::{SchemaVersion, TableId};

use crate::connect;

#[tokio::test]
async fn a_cluster_says_how_it_compares_texts() {
    let cluster = FakeCluster::without_etcd().unwrap();
    let system = binlog_catalog::Database {
        id: 1,
        name: "mysql".into(),
        ..binlog_catalog::Database::default()
    };
    let table = TableBuilder::new(TableId(41), "tidb", SchemaVersion(1))
        .column("c", ColumnType::int())
        .build();
    let (databases, _) = meta::databases_range();
    let asked = async || binlog_cluster::compares_bytes(connect(&cluster).await).await;
    assert!(!asked().await);
    cluster.put(
        [&databases[..], b"x"].concat(),
        cluster.now(),
        Some(&meta::database_json(&system)),
    );
    cluster.put(meta::table_key(1, TableId(41)), cluster.now(), Some(&meta::table_json(&table)));
    for (value, bytes) in [("True", false), ("False", true)] {
        let key = [&b"t"[..], &(41u64 | 1 << 63).to_be_bytes(), b"_r\x80\0\0\0\0\0\0\x05"].concat();
        let row = format!(
            "new_collation_enabled{value}If the new collations are enabled. Do not edit it."
        );
        cluster.put(key, cluster.now(), Some(row.as_bytes()));
        assert_eq!(asked().await, bytes, "{value}");
    }
}

//! Restores more rows than fit into memory, while the destination accepts none for some time.

use std::collections::BTreeMap;
use std::time::Duration;

use binlog_catalog::{ColumnType, TableBuilder, Value};
use binlog_e2e::Source;
use binlog_testkit::{Comparison, Mariadb, assert_same};
use sqlx::{AssertSqlSafe, Connection as _, MySqlConnection};

use crate::support::{Reparo, start_pumps};

// Together 100 MB. Reparo keeps at most 64 MiB until they are in the destination.
const TRANSACTIONS: i64 = 64;
const ROWS_PER_TRANSACTION: i64 = 100;
const TEXT_BYTES: usize = 16_000;

/// Rows of keyless tables stay in memory until they are written. The restore must notice when they
/// are.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_restore_goes_on_when_the_destination_does() {
    let folder = tempfile::tempdir().unwrap();
    let _pumps = start_pumps(folder.path(), 1);
    let cluster = folder.path().join("cluster");
    let mut source = Source::connect(&cluster, 1).await.unwrap();
    let build = |id, version| {
        TableBuilder::new(id, "log", version)
            .column("id", ColumnType::bigint())
            .column("d", ColumnType::text())
            .build()
    };
    source.create(build).await.unwrap();
    let server = Mariadb::start().unwrap();
    let reparo = Reparo::into(&server);
    let cluster_dir = format!("-cluster-dir={}", cluster.display());
    let stop_at = |commit_ts: u64| format!("-stop-tso={commit_ts}");
    reparo.run(None, &["-from-pump", &cluster_dir, &stop_at(source.last_commit())]).unwrap();

    let text = Value::Text(vec![b'x'; TEXT_BYTES].into());
    for number in 0..TRANSACTIONS {
        let ids = (0..ROWS_PER_TRANSACTION).map(|row| number * ROWS_PER_TRANSACTION + row);
        let rows = ids.map(|id| (id, Some(vec![Some(Value::Int(id)), Some(text.clone())])));
        source.put("log", rows.collect::<BTreeMap<_, _>>()).await.unwrap();
    }

    let database = source.contents().tables.into_keys().next().unwrap().0;
    let mut lock = MySqlConnection::connect(&server.url()).await.unwrap();
    let no_inserts = format!("BEGIN; SELECT * FROM `{database}`.log FOR UPDATE");
    sqlx::raw_sql(AssertSqlSafe(no_inserts)).execute(&mut lock).await.unwrap();
    let stop = stop_at(source.last_commit());
    let mut command = reparo.command(None, &["-from-pump", &cluster_dir, "-continue", &stop]);
    let restoring = tokio::task::spawn_blocking(move || command.output().unwrap());
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(!restoring.is_finished());
    sqlx::raw_sql("ROLLBACK").execute(&mut lock).await.unwrap();
    let restored = tokio::time::timeout(Duration::from_secs(60), restoring).await;
    let output = restored.expect("the restore does not go on").unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_same(&source.contents(), &server.dump_all().unwrap(), &Comparison::exact());
}

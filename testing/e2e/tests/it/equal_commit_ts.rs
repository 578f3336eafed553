//! Replicates and restores transactions that all have the same commit_ts, from two pumps. Only
//! their start_ts tells them apart.

use std::collections::BTreeMap;
use std::time::Duration;

use binlog_catalog::{ColumnType, Row, TableBuilder, Value};
use binlog_e2e::{Source, checkpoint};
use binlog_testkit::{Comparison, Mariadb, assert_same, wait_until};
use sqlx::{AssertSqlSafe, Connection as _, MySqlConnection};

use crate::sqlite;
use crate::support::{run_reparo, start_drainer, start_pumps, wait_for_checkpoint};

// Together 13 MB. Pumps send at most 4 MiB at once, and reparo and the drainer merge at most 4 MiB
// at once. So every reader gets the transactions in several parts.
const TRANSACTIONS: i64 = 64;
const ROWS_PER_TRANSACTION: i64 = 100;
const TEXT_BYTES: usize = 2000;

/// A row of the last quarter of the transactions, in the table `keyed`.
const LOCKED_ID: i64 = TRANSACTIONS * 3 / 4 * ROWS_PER_TRANSACTION + 50;

async fn create_tables(source: &mut Source) {
    for name in ["keyed", "keyless"] {
        let build = |id, version| {
            let table = TableBuilder::new(id, name, version)
                .column("id", ColumnType::bigint())
                .column("d", ColumnType::varchar(TEXT_BYTES as u32));
            if name == "keyed" { table.primary_key(&["id"]).build() } else { table.build() }
        };
        source.create(build).await.unwrap();
    }
}

/// The rows of one transaction. The pumps take turns, so each of them gets transactions of both
/// tables.
fn transaction(number: i64) -> (&'static str, BTreeMap<i64, Option<Row>>) {
    let text = Value::Text(vec![b'x'; TEXT_BYTES].into());
    let row = |id: i64| Some(vec![Some(Value::Int(id)), Some(text.clone())]);
    let handles = (0..ROWS_PER_TRANSACTION).map(|row| number * ROWS_PER_TRANSACTION + row);
    if number % 4 < 2 {
        ("keyed", handles.map(|id| (id, row(id))).collect())
    } else {
        // Many rows are equal. A reader that applies a transaction twice adds another one.
        ("keyless", handles.map(|handle| (handle, row(handle % 10))).collect())
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn transactions_with_equal_commit_ts_are_applied_once() {
    let folder = tempfile::tempdir().unwrap();
    let _pumps = start_pumps(folder.path(), 2);
    let cluster = folder.path().join("cluster");
    let mut source = Source::connect(&cluster, 1).await.unwrap();
    create_tables(&mut source).await;

    let server = Mariadb::start().unwrap();
    let to = format!("host = \"127.0.0.1\"\nport = {}\nuser = \"root\"", server.port());
    let start = || start_drainer(folder.path(), "mysql", &to, &["-memory-budget=1MiB"]);
    let mut drainer = start();
    wait_for_checkpoint(&mut drainer, source.last_commit(), || checkpoint(&server));

    // Hold one row, so that the drainer cannot apply all transactions. Then kill it.
    let database = source.contents().tables.into_keys().next().unwrap().0;
    let mut lock = MySqlConnection::connect(&server.url()).await.unwrap();
    let insert = format!("BEGIN; INSERT INTO `{database}`.keyed VALUES ({LOCKED_ID}, 'locked')");
    sqlx::raw_sql(AssertSqlSafe(insert)).execute(&mut lock).await.unwrap();
    source.put_at_same_commit_ts((0..TRANSACTIONS).map(transaction).collect()).await.unwrap();
    let count = format!(
        "SELECT (SELECT COUNT(*) FROM `{database}`.keyed) + (SELECT COUNT(*) FROM \
         `{database}`.keyless)"
    );
    let applied_rows = || server.sql(&count).unwrap().trim().parse::<i64>().unwrap();
    let has_begun = wait_until(Duration::from_secs(60), || applied_rows() > 0);
    drainer.kill9();
    assert!(has_begun, "the drainer has applied nothing:\n{}", drainer.output());
    assert!(applied_rows() < TRANSACTIONS * ROWS_PER_TRANSACTION);
    assert!(checkpoint(&server).unwrap() < source.last_commit());
    sqlx::raw_sql("ROLLBACK").execute(&mut lock).await.unwrap();

    let mut drainer = start();
    wait_for_checkpoint(&mut drainer, source.last_commit(), || checkpoint(&server));
    assert_same(&source.contents(), &server.dump_all().unwrap(), &Comparison::exact());

    let restored = folder.path().join("restored.db");
    let from = format!("-cluster-dir={}", cluster.display());
    let into = format!("-dest-path={}", restored.display());
    let stop = format!("-stop-tso={}", source.last_commit());
    run_reparo(&["-from-pump", "-dest-type=sqlite", &from, &into, &stop]).unwrap();
    assert_same(&source.contents(), &sqlite::contents(&restored).await, &Comparison::exact());
}

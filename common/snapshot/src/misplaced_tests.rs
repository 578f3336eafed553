//! Rows in the wrong partition are read although TiDB prunes that partition. A MariaDB plays TiDB,
//! and the live test `misplaced_rows_with_json` has the real one.

use std::sync::Arc;

use binlog_catalog::codec::PrintedJson;
use binlog_catalog::{TableRef, Value};
use binlog_sql_client::{Destination, MySqlDestination};
use binlog_testkit::{Mariadb, SqlServer, TidbSnapshots};
use binlog_types::Ts;

use crate::json_tests::{SNAPSHOT, address, source_at_snapshot};
use crate::{Fill, Pace, TablePair};

/// MariaDB validates every exchange, so `p1_rows` has the rows of `p1`. Whole pages of them are
/// below and above its range, and one page has both kinds of rows.
const TABLES: &str = "CREATE DATABASE d; USE d;
    CREATE TABLE t (id INT PRIMARY KEY, j JSON) PARTITION BY RANGE (id) (
        PARTITION p0 VALUES LESS THAN (100), PARTITION p1 VALUES LESS THAN (200),
        PARTITION p2 VALUES LESS THAN MAXVALUE);
    CREATE TABLE p1_rows (id INT PRIMARY KEY, j JSON);
    CREATE VIEW p1_keys AS SELECT CAST(seq AS SIGNED) AS id FROM seq_100_to_199;
    INSERT INTO p1_rows SELECT seq, '[1.0]' FROM seq_1_to_1500
        WHERE seq <= 40 OR seq BETWEEN 100 AND 109 OR seq > 500";
const ROWS: usize = 1050;

/// Makes a query of `p1` read `p1_rows`, and prunes it as TiDB does.
fn prune(sql: &str) -> String {
    let Some((head, rest)) = sql.split_once("`t` PARTITION (`p1`) t") else {
        return sql.replace("name, data_type,", "name, REPLACE(data_type, 'longtext', 'json'),");
    };
    let (_, rest) = rest.split_once(" WHERE ").unwrap();
    let (condition, tail) = rest.split_at(rest.find(" LIMIT ").unwrap_or(rest.len()));
    let is_read = if condition.starts_with("IF(") {
        "TRUE".to_owned()
    } else if condition.contains(" IN (") {
        // A batch point get locates the partition of each key.
        "id BETWEEN 100 AND 199".to_owned()
    } else {
        format!("EXISTS (SELECT 1 FROM d.p1_keys WHERE {condition})")
    };
    let head = head.replace("`id`, `j` FROM", "`id`, REPLACE(`j`, '.0', '') FROM");
    format!("{head}`p1_rows` t WHERE ({condition}) AND {is_read}{tail}")
}

async fn upstream() -> (SqlServer, MySqlDestination, TableRef) {
    let server = Mariadb::start_with(&[TidbSnapshots::VERSION]).unwrap();
    server.sql(TABLES).unwrap();
    let moments = &[(Ts::MAX, &server)];
    let tidb = TidbSnapshots { moments, present: SNAPSHOT.ts(), safe_point: Ts::ZERO };
    let source = address(tidb.serve_with(|_, sql| prune(sql)).unwrap());
    let mut reader = source_at_snapshot(&source).await;
    let table = reader.describe("d", "t").await.unwrap().unwrap();
    reader.close().await;
    (server, source, table)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn all_rows_are_read_with_their_json_types() {
    let (_server, source, table) = upstream().await;
    let double = PrintedJson::parse(b"[1]", true).unwrap().with_types(&["DOUBLE"]).unwrap();
    let mut reader = source_at_snapshot(&source).await;
    let mut rows = reader.rows(&table);
    let mut ids = Vec::new();
    while let Some(row) = rows.next().await.unwrap() {
        let [Some(Value::Int(id)), Some(Value::Json(json))] = &row[..] else { panic!("{row:?}") };
        assert_eq!(*json, double, "row {id}");
        ids.push(*id);
    }
    ids.sort_unstable();
    assert_eq!(ids, Vec::from_iter((1..=40).chain(100..=109).chain(501..=1500)));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_fill_copies_all_rows_and_resumes_among_them() {
    let (_server, source, mut table) = upstream().await;
    let replica = Mariadb::start().unwrap();
    replica.sql("CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, j JSON)").unwrap();
    let definition = Arc::make_mut(&mut table.table);
    definition.is_common_handle = true;
    let partitions = serde_json::json!([{"id": 11, "name": {"O": "p1"}}]);
    let json = serde_json::json!({"partition": {"enable": true, "definitions": partitions}});
    definition.json = json.to_string().into();
    let fill = Fill {
        id: SNAPSHOT,
        source,
        snapshot: SNAPSHOT,
        destination: Destination::MySql(address(replica.port())),
        own_schema: "d".to_owned(),
        writers: 1,
        shares_destination: false,
        skip_missing_columns: false,
        pace: Pace::default(),
        max_bytes: None,
        rows: Arc::default(),
    };
    let tables = [TablePair::new(&table, "d", "t")];
    let count = || replica.sql("SELECT COUNT(*) FROM d.t").unwrap();
    fill.run(&tables).await.unwrap();
    assert_eq!(count(), format!("{ROWS}\n"));

    // A kill has lost the first page, which has only misplaced rows.
    let lost = "DELETE FROM d.t WHERE id <= 32; DELETE FROM d.fill2_5 WHERE first_row = 0";
    replica.sql(lost).unwrap();
    fill.run(&tables).await.unwrap();
    assert_eq!(count(), format!("{ROWS}\n"));
}

//! Walks and lookups in MySQL, MariaDB and SQLite. The live test `upkeep_along_any_key` has TiDB.

use binlog_catalog::{TableRef, Value};
use binlog_sink::bulk::insert_rows;
use binlog_sql_client::{DbKind, Destination, MySqlDestination, Session};
use binlog_testkit::{Mariadb, SqlServer};

use super::{Bound, KeyRange, Lookup, RawRow, Side, Walk, count_in_steps};

/// The columns are `a`, `b` and `id`.
const COLUMNS: &[usize] = &[0, 1, 2];
const KEY: &[usize] = &[0, 1];
const ROWS: i64 = 120;

/// The type of `a` in a server, its part of the key, its type in SQLite, and four values.
const KEYS: &[[&str; 4]] = &[
    ["BIGINT UNSIGNED", "a", "TEXT", "9|10|18446744073709551614|18446744073709551615"],
    ["VARCHAR(9) COLLATE utf8mb4_general_ci", "a", "TEXT", r"'a'|'A'|'it''s\\'|'é\0x'"],
    ["VARCHAR(9) CHARSET latin1", "a", "TEXT", "''|'1e3'|'é'|'€'"],
    ["VARCHAR(9) COLLATE utf8mb4_general_ci", "a(2)", "TEXT", "'aaz'|'AAZ'|'aab'|'b'"],
    ["VARBINARY(9)", "a", "BLOB", "''|0x00|0x27|0xFF"],
    ["ENUM('z', '1', 'a')", "a", "TEXT", "0|1|2|3"],
    ["SET('z', '1', 'a')", "a", "TEXT", "0|1|3|4"],
    ["BIT(64)", "a", "TEXT", "0|49|9223372036854775808|18446744073709551615"],
    ["FLOAT", "a", "REAL", "-0.1|0|0.1|16777217"],
    ["DECIMAL(30,2)", "a", "TEXT", "-1|0|10000000000000000000.01|10000000000000000000.02"],
    ["DATETIME(2)", "a", "TEXT", "'0000-00-00'|'2026-01-01'|'2026-01-01 0:0:0.01'|'9999-01-01'"],
    ["TIME", "a", "TEXT", "'-100:00:00'|'-9:00:00'|'20:00:00'|'100:00:00'"],
    ["YEAR", "a", "INTEGER", "0|1901|2000|2155"],
];

fn address(server: &SqlServer) -> Destination {
    Destination::MySql(MySqlDestination {
        host: "127.0.0.1".into(),
        port: server.port(),
        user: "root".into(),
        ..MySqlDestination::default()
    })
}

async fn connect(server: &SqlServer) -> Side {
    Side::connect(&address(server)).await.unwrap()
}

async fn describe(side: &mut Side, name: &str) -> TableRef {
    let Side::Server(reader) = side else { panic!("no server") };
    reader.describe("d", name).await.unwrap().unwrap()
}

/// How many rows the server has read or sorted in this session.
async fn effort(side: &mut Side) -> i64 {
    let Side::Server(reader) = side else { return 0 };
    let sql = "SHOW SESSION STATUS WHERE variable_name IN ('Handler_read_next', 'Sort_rows')";
    let rows = reader.fetch(sql).await.unwrap();
    rows.iter().map(|row| row[1].as_ref().unwrap().parse::<i64>().unwrap()).sum()
}

fn ids(table: &TableRef, rows: &[RawRow]) -> Vec<i64> {
    let id = |row: &RawRow| match row.value(2, &table.table.columns[2]) {
        Ok(Value::Int(id)) => id,
        other => panic!("{other:?}"),
    };
    let mut ids: Vec<i64> = rows.iter().map(id).collect();
    ids.sort_unstable();
    ids
}

/// Walks a table, and finds each page again by its bounds and by its keys. Returns all keys.
async fn check_walk(side: &mut Side, table: &TableRef, case: &str) -> Vec<Vec<Value>> {
    let case = format!("{case} in {:?}", side.kind());
    side.read_now().await.unwrap();
    let mut walk = Walk::in_replica(side, table, COLUMNS, KEY).await.unwrap().remove(0);
    let lookup = Lookup { table, columns: COLUMNS, key: KEY, typed_json: &[] };
    let keys_of =
        |rows: &[RawRow]| Vec::from_iter(rows.iter().map(|row| lookup.key_of(row).unwrap()));
    let mut rest = KeyRange::default();
    let mut all = Vec::new();
    loop {
        let page = walk.page(side, &rest, 7).await.unwrap();
        assert!(page.rows.len() <= 7, "{case}");
        let bounds = KeyRange { after: rest.after, through: page.through.clone() };
        let again = walk.page(side, &bounds, 100).await.unwrap();
        assert_eq!(ids(table, &again.rows), ids(table, &page.rows), "{case}: {bounds:?}");
        let mut found = Vec::new();
        lookup.for_each(side, &keys_of(&page.rows), |row| found.push(row)).await.unwrap();
        assert_eq!(ids(table, &found), ids(table, &page.rows), "{case}: {bounds:?}");
        all.extend(page.rows);
        if page.is_last {
            break;
        }
        rest.after = serde_json::from_value(serde_json::json!(page.through)).unwrap();
    }
    assert_eq!(ids(table, &all), Vec::from_iter(0..ROWS), "{case}");
    side.release().await.unwrap();
    keys_of(&all)
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn every_kind_of_key_gives_each_row_once() {
    let mut script = "CREATE DATABASE d; USE d; SET sql_mode = '';".to_owned();
    for (number, [ty, part, _, values]) in KEYS.iter().enumerate() {
        let rows = values.split('|').cycle().zip(0..ROWS).map(|(a, id)| format!("({a},{id},{id})"));
        script += &format!(
            "CREATE TABLE t{number} (a {ty}, b INT, id INT, PRIMARY KEY ({part}, b));
             INSERT INTO t{number} VALUES {};",
            rows.collect::<Vec<_>>().join(",")
        );
    }
    for server in SqlServer::both().unwrap() {
        server.sql(&script).unwrap();
        let folder = tempfile::tempdir().unwrap();
        let file = &mut Side::connect(&Destination::Sqlite(folder.path().join("d"))).await.unwrap();
        let side = &mut connect(&server).await;
        let counter = &mut Session::open(&address(&server)).await.unwrap();
        for (number, [ty, part, sqlite_type, _]) in KEYS.iter().enumerate() {
            let table = describe(side, &format!("t{number}")).await;
            let before = effort(side).await;
            let keys = check_walk(side, &table, ty).await;
            let effort = effort(side).await - before;
            let can_seek = *part == "a" && !ty.starts_with("SET");
            assert!(!can_seek || effort < 6 * ROWS, "{ty} in {:?}: {effort}", side.kind());
            for step in [7, 40, 500] {
                let counted = count_in_steps(counter, &table, step).await.unwrap();
                assert_eq!(counted, can_seek.then_some(ROWS as u64), "{ty}, step {step}");
            }

            let lookup = Lookup { table: &table, columns: COLUMNS, key: KEY, typed_json: &[] };
            let rows = lookup.values(side, &keys).await.unwrap();
            let Side::File(session) = file else { panic!("no file") };
            let columns = format!("a {sqlite_type}, b INTEGER, id INTEGER, PRIMARY KEY (a, b)");
            session
                .execute(&format!("BEGIN; CREATE TABLE `d.t{number}` ({columns})"))
                .await
                .unwrap();
            insert_rows(session, &table, COLUMNS, &rows).await.unwrap();
            session.execute("COMMIT").await.unwrap();
            let file_keys = check_walk(file, &table, ty).await;
            assert!(keys.iter().all(|key| file_keys.contains(key)), "{ty}");
        }
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_page_stays_small_when_the_rows_grow() {
    let server = Mariadb::start().unwrap();
    server.sql("CREATE DATABASE d").unwrap();
    let side = &mut connect(&server).await;
    for key in ["a", "a(5)"] {
        let script = format!(
            "USE d; CREATE OR REPLACE TABLE t (a CHAR(9), b TEXT, id INT, PRIMARY KEY ({key}))
             SELECT 1000 + seq a, REPEAT('x', 9000 * (seq > 400)) b, seq id FROM seq_0_to_499"
        );
        server.sql(&script).unwrap();
        let table = describe(side, "t").await;
        let walk = Walk::in_replica(side, &table, COLUMNS, &[0]).await.unwrap().remove(0);
        let mut walk = walk.with_page_bytes(50_000);
        let mut rest = KeyRange::default();
        let mut all = Vec::new();
        while all.is_empty() || rest.after.is_some() {
            let page = walk.page(side, &rest, u64::MAX).await.unwrap();
            assert!(page.bytes <= 100_000, "{key}: {}", page.bytes);
            all.extend(page.rows);
            rest.after = page.through;
        }
        assert_eq!(ids(&table, &all), Vec::from_iter(0..500), "{key}");
    }
}

#[test]
fn a_saved_bound_has_only_values() {
    let saved = r#"["-1.5", "t:it's", "x:00FF", "1 OR 1", "x:' OR '", "inf"]"#;
    let Bound(values) = serde_json::from_str(saved).unwrap();
    let literals: Vec<_> = values.iter().map(|value| value.literal(DbKind::MySql)).collect();
    assert_eq!(literals, ["-1.5", r"'it\'s'", "X'00FF'", "'1 OR 1'", r"'x:\' OR \''", "'inf'"]);
}

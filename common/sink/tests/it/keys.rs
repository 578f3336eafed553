//! Rows are found by keys of all types and character sets.

use binlog_catalog::{ColumnType, Event, Row, RowChange, TableRef, Value};
use binlog_testkit::{ServerKind, SqlServer};

use crate::support::{
    builder, created, delete, destination_of, in_db, insert, int, options, text, txn, update,
};
use binlog_sink::{Sink, SinkOptions, SqlDialect, render_dml_sql};

fn text_in(charset: &str, collate: &str) -> ColumnType {
    ColumnType {
        charset: charset.into(),
        collate: collate.into(),
        ..ColumnType::varchar(20).not_null()
    }
}

/// Column types for the key, as the server names them, with five values each.
fn kinds() -> Vec<(&'static str, ColumnType, Vec<Option<Value>>)> {
    let texts = |list: [&str; 5]| list.iter().map(|t| text(t)).collect::<Vec<_>>();
    let numbers = |of: fn(u64) -> Value| (1..=5).map(|n| Some(of(n))).collect::<Vec<_>>();
    let names = ["a", "b", "c", "d", "e"];
    let mut set = ColumnType::enumeration(names).not_null();
    set.tp = binlog_catalog::tp::SET;
    vec![
        (
            "varchar(20) character set gbk",
            text_in("gbk", "gbk_chinese_ci"),
            texts(["中", "文", "数据", "a", "库"]),
        ),
        (
            "varchar(20) character set latin1",
            text_in("latin1", "latin1_bin"),
            texts(["é", "ü", "x", "ñ", "ø"]),
        ),
        (
            "varchar(20) character set utf8mb4",
            text_in("utf8mb4", "utf8mb4_bin"),
            texts(["é", "😀", "", "'", "中"]),
        ),
        (
            "enum('a','b','c','d','e')",
            ColumnType::enumeration(names).not_null(),
            numbers(Value::Enum),
        ),
        ("set('a','b','c','d','e')", set, numbers(Value::Set)),
    ]
}

/// For each type, a table with a composite key and a keyless one, with rows of each value.
fn fill(server: &SqlServer) -> Vec<(TableRef, Vec<Row>)> {
    let mut tables = Vec::new();
    server.sql("CREATE DATABASE d").unwrap();
    for (at, (sql, ty, values)) in kinds().into_iter().enumerate() {
        for keyed in [true, false] {
            let name = format!("{}{at}", if keyed { "k" } else { "n" });
            let key = if keyed { ", PRIMARY KEY (a, i)" } else { "" };
            server
                .sql(&format!(
                    "CREATE TABLE d.{name}(a {sql} NOT NULL, i int NOT NULL, v int{key})"
                ))
                .unwrap();
            let table = builder(tables.len() as i64 + 1, &name)
                .column("a", ty.clone())
                .column("i", ColumnType::int().not_null())
                .column("v", ColumnType::int());
            let table = if keyed { table.primary_key(&["a", "i"]) } else { table };
            let rows =
                values.iter().flat_map(|v| (1..=3).map(|i| vec![v.clone(), int(i), int(i * 10)]));
            tables.push((in_db(table.build()), rows.collect()));
        }
    }
    tables
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn rows_are_found_by_keys_of_any_type() {
    for server in SqlServer::both().unwrap() {
        let tables = fill(&server);
        let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
        let all = |make: &dyn Fn(&TableRef, &[Row]) -> Vec<RowChange>| -> Vec<RowChange> {
            tables.iter().flat_map(|(table, rows)| make(table, rows)).collect()
        };
        let changed = |row: &Row| vec![row[0].clone(), row[1].clone(), int(7)];
        let fill = all(&|table, rows| rows.iter().map(|row| insert(table, row.clone())).collect());
        let change = all(&|table, rows| {
            rows[..2].iter().map(|r| update(table, r.clone(), changed(r))).collect()
        });
        let most =
            all(&|table, rows| rows[2..14].iter().map(|row| delete(table, row.clone())).collect());
        let last = all(&|table, rows| {
            vec![delete(table, rows[14].clone()), delete(table, changed(&rows[0]))]
        });
        for (at, changes) in (200..).step_by(10).zip([fill, change, most, last]) {
            sink.apply(vec![txn(at, changes)]).await.unwrap();
        }
        for (table, _) in &tables {
            let left = server.sql(&format!("SELECT i, v FROM d.{}", table.table.name)).unwrap();
            assert_eq!(left, "2\t7\n", "{}", table.table.name);
        }
    }
}

/// Number of rows that the server has read by scanning tables.
fn scanned(server: &SqlServer) -> u64 {
    let status = server.sql("SHOW GLOBAL STATUS LIKE 'Handler_read_rnd_next'").unwrap();
    status.split_whitespace().last().unwrap().parse().unwrap()
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_delete_by_a_composite_key_reads_its_rows_only() {
    let table = builder(1, "k")
        .column("a", ColumnType::int().not_null())
        .column("b", ColumnType::varchar(20).not_null())
        .column("c", ColumnType::int().not_null());
    let table = in_db(table.primary_key(&["a", "b", "c"]).build());
    let row = |n: i64| vec![int(n % 700), text(&format!("b{n}")), int(n)];
    for server in SqlServer::both().unwrap() {
        let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
        let fill = txn(110, (0..8000).map(|n| insert(&table, row(n))).collect());
        sink.apply(vec![created(100, &[&table]), fill]).await.unwrap();
        let before = scanned(&server);
        sink.apply(vec![txn(200, vec![delete(&table, row(5))])]).await.unwrap();
        sink.apply(vec![txn(210, (100..2100).map(|n| delete(&table, row(n))).collect())])
            .await
            .unwrap();
        let read = scanned(&server) - before;
        assert!(read < 2000, "{read} rows were read by scanning");
        assert_eq!(server.sql("SELECT COUNT(*) FROM d.k").unwrap().trim(), "5999");
    }
}

/// Clusters that were created before TiDB 6.0 compare texts by their bytes.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn keys_that_differ_in_case_or_spaces_stay_different() {
    let ty =
        ColumnType { collate: "utf8mb4_general_ci".into(), ..ColumnType::varchar(20).not_null() };
    let table = in_db(builder(1, "k").column("a", ty).primary_key(&["a"]).build());
    for server in SqlServer::both().unwrap() {
        let options = SinkOptions { source_compares_bytes: true, ..options() };
        let mut sink = Sink::open(&destination_of(&server), options).await.unwrap();
        let rows = ["a", "a ", "A"].map(|key| insert(&table, vec![text(key)]));
        sink.apply(vec![created(100, &[&table]), txn(110, rows.to_vec())]).await.unwrap();
        sink.apply(vec![txn(120, vec![delete(&table, vec![text("a ")])])]).await.unwrap();
        assert_eq!(server.sql("SELECT a FROM d.k ORDER BY a").unwrap(), "A\na\n");
    }
}

/// A script finds rows of keyless tables by all their values. JSON is text in MariaDB, and a type
/// in MySQL.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn scripts_find_rows_with_json() {
    let table = in_db(builder(1, "n").column("j", ColumnType::json()).build());
    let json = |text: &[u8]| vec![Some(Value::from_text(text, &table.table.columns[0]).unwrap())];
    let old = json(br#"{"a": [1, 2.5, "x"]}"#);
    let new = json(b"[1.0]");
    let Event::Transaction(script) = txn(
        200,
        vec![
            insert(&table, old.clone()),
            insert(&table, old.clone()),
            update(&table, old.clone(), new.clone()),
            delete(&table, old),
            delete(&table, new),
        ],
    ) else {
        panic!("a transaction")
    };
    for server in SqlServer::both().unwrap() {
        let dialect = if server.kind() == ServerKind::Mysql {
            SqlDialect::MySql
        } else {
            SqlDialect::MariaDb
        };
        server.sql("CREATE DATABASE d; CREATE TABLE d.n(j json)").unwrap();
        server.sql(&render_dml_sql(&script, dialect).join("\n")).unwrap();
        assert_eq!(server.sql("SELECT * FROM d.n").unwrap(), "");
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn thousands_of_keyless_rows_are_found_in_a_few_passes() {
    let table = builder(1, "t")
        .column("i", ColumnType::int())
        .column("s", text_in("utf8mb4", "utf8mb4_general_ci"));
    let table = in_db(table.column("d", ColumnType::double()).build());
    let row = |i, s, d| vec![int(i), text(s), Some(Value::Double(d))];
    // Rows that stay: a second copy, one that only the collation takes for equal, and one with
    // another double.
    let kept: Vec<Row> =
        (0..5000).flat_map(|i| [row(i, "a", 0.5), row(i, "A", 0.5), row(i, "a", 1.5)]).collect();
    // The last two have one hash, so no fingerprint tells them apart.
    let gone: Vec<Row> =
        (0..6000).map(|i| row(i, "a", 0.5)).chain([row(-1, "a", 2.5), row(-1, "a", 3.5)]).collect();
    for database in crate::support::Database::all() {
        let read = || match &database {
            crate::support::Database::Server(server) => scanned(server),
            crate::support::Database::File(_) => 0,
        };
        let inserts = |rows: &[Row]| rows.iter().map(|row| insert(&table, row.clone())).collect();
        let mut sink = database.open().await;
        sink.apply(vec![created(100, &[&table]), txn(200, inserts(&kept))]).await.unwrap();
        let expected = database.rows("d", "t").await;
        sink.apply(vec![txn(210, inserts(&gone))]).await.unwrap();
        let before = read();
        sink.apply(vec![txn(220, gone.iter().map(|row| delete(&table, row.clone())).collect())])
            .await
            .unwrap();
        let passes = (read() - before) / (kept.len() + gone.len()) as u64;
        assert!(passes <= 5, "{}: {passes} passes", database.name());
        assert!(
            expected.len() == kept.len() && database.rows("d", "t").await == expected,
            "{}",
            database.name()
        );
    }
}

//! A MySQL that refuses some valid tables as they are.

use binlog_catalog::meta::job_type;
use binlog_catalog::{ColumnType, Ddl, Event, SchemaChange, TableRef, flag, tp};
use binlog_sink::{Sink, SinkOptions, TableMapper};
use binlog_sql_client::{Destination, MySqlDestination};
use binlog_testkit::Mysql;

use crate::support::{
    builder, created, ddl, destination_of, in_db, insert, int, options, text_ddl, txn,
};

const KEY_RULES: [&str; 2] = ["sql_require_primary_key", "sql_generate_invisible_primary_key"];

fn wide(name: &str, count: usize, ty: &ColumnType) -> TableRef {
    let table =
        (0..count).fold(builder(1, name), |table, n| table.column(format!("c{n}"), ty.clone()));
    in_db(table.build())
}

fn altered(commit_ts: u64, job_type: u8, before: &TableRef, after: &TableRef) -> Event {
    let change = SchemaChange::AlterTable { before: before.clone(), after: after.clone() };
    let Event::Ddl(alter) = ddl(commit_ts, "ALTER", vec![change]) else { unreachable!() };
    Event::Ddl(Ddl { job_type, ..alter })
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn wide_tables_are_created_and_grow() {
    let server = Mysql::start().unwrap();
    let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
    let long = ColumnType::varchar(255);
    let fixed = ColumnType { tp: tp::STRING, ..long.clone() };
    let tables = [
        wide("a", 80, &long),
        wide("b", 70, &fixed),
        wide("c", 1000, &ColumnType::varchar(50)),
        wide("grows", 64, &long),
    ];
    sink.apply(vec![created(10, &tables.each_ref())]).await.unwrap();
    for count in 65..80 {
        let [before, after] = [count - 1, count].map(|count| wide("grows", count, &long));
        sink.apply(vec![altered(count as u64, job_type::ADD_COLUMN, &before, &after)])
            .await
            .unwrap();
    }
    let columns = "SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = 'd'";
    assert_eq!(server.sql(columns).unwrap().trim(), (80 + 70 + 1000 + 79).to_string());
    sink.close().await.unwrap();

    server.sql("CREATE USER w; GRANT ALL ON d.* TO w; GRANT ALL ON tidb_binlog.* TO w").unwrap();
    let Destination::MySql(root) = destination_of(&server) else { unreachable!() };
    let account = Destination::MySql(MySqlDestination { user: "w".into(), ..root });
    let mut sink = Sink::open(&account, options()).await.unwrap();
    let error = sink.apply(vec![created(100, &[&wide("e", 220, &long)])]).await.unwrap_err();
    assert!(error.to_string().contains("SESSION_VARIABLES_ADMIN"), "{error}");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn tables_get_the_primary_key_that_the_server_demands() {
    let server = Mysql::start().unwrap();
    let counter = ColumnType { flag: flag::NOT_NULL | flag::AUTO_INCREMENT, ..ColumnType::int() };
    let unique = || builder(1, "t").column("k", counter.clone()).unique("u", &["k"]);
    let without_key = in_db(unique().build());
    let with_key = in_db(unique().primary_key(&["k"]).build());
    let wide_columns: String =
        (0..80).map(|n| format!("`c{n}` varchar(255) DEFAULT 'x', ")).collect();
    for rule in KEY_RULES {
        server.sql(&format!("SET GLOBAL {rule} = ON")).unwrap();
        let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
        let events = vec![
            created(10, &[&without_key]),
            txn(20, vec![insert(&without_key, vec![int(7)])]),
            altered(30, job_type::ADD_PRIMARY_KEY, &without_key, &with_key),
            altered(40, job_type::DROP_PRIMARY_KEY, &with_key, &without_key),
        ];
        sink.apply(events).await.unwrap();
        sink.close().await.unwrap();
        assert_eq!(server.sql("SELECT * FROM d.t").unwrap().trim(), "7");

        let mut mapper = TableMapper::open(&destination_of(&server), false).await.unwrap();
        for text in [
            &format!("CREATE TABLE a ({wide_columns}k int AUTO_INCREMENT, UNIQUE KEY u (k));"),
            "CREATE TABLE b (k int) PARTITION BY HASH (k) PARTITIONS 2",
            "CREATE TABLE c (k int PRIMARY KEY)",
            "ALTER TABLE c DROP PRIMARY KEY",
        ] {
            mapper.run_ddl(&text_ddl("d", text), false).await.unwrap();
        }
        let default = server.sql("INSERT INTO d.a (k) VALUES (1); SELECT c79 FROM d.a").unwrap();
        assert_eq!(default.trim(), "x");
        server
            .sql(&format!("SET GLOBAL {rule} = OFF; DROP SCHEMA d; DROP SCHEMA tidb_binlog"))
            .unwrap();
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_refused_conversion_waits_for_a_copy() {
    let server = Mysql::start().unwrap();
    let options = SinkOptions { expects_repairs: true, ..options() };
    let mut sink = Sink::open(&destination_of(&server), options).await.unwrap();
    let padded = ColumnType { flag: flag::UNSIGNED | flag::ZEROFILL, flen: 5, ..ColumnType::int() };
    let before = wide("t", 1, &padded);
    let after = wide("t", 1, &ColumnType::json());
    let row = txn(20, vec![insert(&before, vec![int(7)])]);
    sink.apply(vec![
        created(10, &[&before]),
        row,
        altered(30, job_type::MODIFY_COLUMN, &before, &after),
    ])
    .await
    .unwrap();
    assert!(sink.doubts().is_quarantined("d", "t"));
}

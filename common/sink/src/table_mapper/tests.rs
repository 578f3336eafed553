use binlog_catalog::{Chunk, Column, ColumnType, Ddl, RowChange, TableBuilder, Value};
use binlog_sql_client::MySqlDestination;
use binlog_testkit::{Mysql, SqlServer};
use binlog_types::{JobId, SchemaVersion, TableId};

use super::ddl::touches_no_rows;
use super::*;

/// Whether an INSERT has succeeded. Panics on any error other than a duplicate key.
fn has_no_duplicate<T>(inserted: Result<T, impl std::fmt::Display>) -> bool {
    let Err(error) = inserted else { return true };
    assert!(error.to_string().contains("Duplicate entry"), "{error}");
    false
}

async fn mapper(server: &SqlServer) -> TableMapper {
    mapper_of(server, false).await
}

async fn mapper_of(server: &SqlServer, compares_bytes: bool) -> TableMapper {
    let destination = MySqlDestination {
        host: "127.0.0.1".to_owned(),
        port: server.port(),
        user: "root".to_owned(),
        ..MySqlDestination::default()
    };
    TableMapper::open(&Destination::MySql(destination), compares_bytes).await.unwrap()
}

/// As the files have it.
fn ddl(query: &str) -> Ddl {
    Ddl {
        start_ts: StartTs::ZERO,
        commit_ts: CommitTs::new(100),
        job_id: JobId(0),
        job_type: 0,
        schema: String::new(),
        schema_version: SchemaVersion(0),
        query: query.to_owned(),
        user_query: String::new(),
        zone: None,
        changes: Vec::new(),
        early_index_drop: false,
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn ddl_that_other_servers_do_not_take_as_it_is_written() {
    for server in SqlServer::both().unwrap() {
        server.sql("CREATE DATABASE d1; CREATE DATABASE d2; CREATE TABLE d1.b2(a INT)").unwrap();
        let mut mapper = mapper(&server).await;
        for query in [
            "use `d2`; RENAME TABLE `b2` TO `d2`.`b3`;;",
            "use `d1`; CREATE GLOBAL TEMPORARY TABLE t (a INT) ON COMMIT DELETE ROWS;;",
        ] {
            mapper.run_ddl(&ddl(query), false).await.unwrap();
        }
        let tables = "SELECT table_schema, table_name FROM information_schema.tables WHERE \
                      table_schema LIKE 'd_' ORDER BY 1";
        assert_eq!(server.sql(tables).unwrap(), "d1\tt\nd2\tb3\n");
        // Which of them is meant, nobody can say.
        server.sql("CREATE TABLE d1.b3(a INT)").unwrap();
        let refused =
            mapper.run_ddl(&ddl("use `d2`; RENAME TABLE b3 TO d2.b4"), false).await.unwrap_err();
        assert!(refused.to_string().contains("several databases have one: d1, d2"), "{refused}");
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn keys_that_differ_in_the_source_differ_in_the_destination() {
    for server in SqlServer::both().unwrap() {
        for (number, compares_bytes) in [(1, false), (2, true)] {
            let mut mapper = mapper_of(&server, compares_bytes).await;
            for query in [
                format!("CREATE DATABASE d{number}"),
                format!("use `d{number}`; CREATE TABLE plain (a VARCHAR(9) PRIMARY KEY)"),
                format!(
                    "use `d{number}`; CREATE TABLE named (a VARCHAR(9) PRIMARY KEY) DEFAULT \
                     CHARSET=utf8mb4"
                ),
                format!(
                    "use `d{number}`; CREATE TABLE ci (a VARCHAR(9) COLLATE utf8mb4_general_ci \
                     PRIMARY KEY)"
                ),
            ] {
                mapper.run_ddl(&ddl(&query), false).await.unwrap();
            }
            let add = |table: &str, keys: &str| {
                server.sql(&format!("INSERT INTO d{number}.{table} VALUES {keys}"))
            };
            for table in ["plain", "named"] {
                add(table, "('a'), ('A')").unwrap();
                assert_eq!(has_no_duplicate(add(table, "('a ')")), compares_bytes, "{table}");
            }
            assert_eq!(has_no_duplicate(add("ci", "('a'), ('A'), ('a ')")), compares_bytes);
        }
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn partitions_that_the_destination_lacks_do_not_stop_the_restore() {
    for server in SqlServer::both().unwrap() {
        let parts = "PARTITION BY RANGE (a) (PARTITION p0 VALUES LESS THAN (10), PARTITION p1 \
                     VALUES LESS THAN (20))";
        server
            .sql(&format!(
                "CREATE DATABASE d; CREATE TABLE d.t(a INT) {parts}; CREATE TABLE d.plain(a INT);
                 INSERT INTO d.t VALUES (1), (11); INSERT INTO d.plain VALUES (1)"
            ))
            .unwrap();
        let mut mapper = mapper(&server).await;
        for query in [
            "use `d`; ALTER TABLE t DROP PARTITION gone, p0",
            "use `d`; ALTER TABLE t TRUNCATE PARTITION gone",
            "use `d`; ALTER TABLE plain DROP PARTITION p0",
        ] {
            mapper.run_ddl(&ddl(query), false).await.unwrap();
        }
        assert_eq!(server.sql("SELECT a FROM d.t").unwrap(), "11\n");
        // Rows would change places.
        let exchange = ddl("use `d`; ALTER TABLE t EXCHANGE PARTITION gone WITH TABLE plain");
        let refused = mapper.run_ddl(&exchange, false).await.unwrap_err();
        assert!(refused.to_string().contains("Unknown partition 'gone'"), "{refused}");
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_added_primary_key_replaces_only_a_hidden_one() {
    let server = Mysql::start_with(&["--sql-generate-invisible-primary-key=ON"]).unwrap();
    server
        .sql(
            "CREATE DATABASE d; CREATE TABLE d.hidden(a INT NOT NULL, b INT NOT NULL); CREATE \
             TABLE d.own(a INT, b INT, PRIMARY KEY (b))",
        )
        .unwrap();
    let mut mapper = mapper(&server).await;
    let key = "SELECT column_name FROM information_schema.statistics WHERE table_schema = 'd' AND \
               table_name = 'hidden'";
    for _ in 0..2 {
        mapper
            .run_ddl(&ddl("use `d`; ALTER TABLE hidden ADD PRIMARY KEY (a, b)"), false)
            .await
            .unwrap();
        assert_eq!(server.sql(key).unwrap(), "a\nb\n");
    }
    let refused = mapper
        .run_ddl(&ddl("use `d`; ALTER TABLE own ADD PRIMARY KEY (a)"), false)
        .await
        .unwrap_err();
    assert!(refused.to_string().contains("Multiple primary key"), "{refused}");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn columns_that_the_destination_lacks_are_an_error() {
    let server = binlog_testkit::Mariadb::start().unwrap();
    server.sql("CREATE DATABASE d; CREATE TABLE d.t(a INT)").unwrap();
    let mut table = TableBuilder::new(TableId(0), "t", SchemaVersion(0))
        .column("a", ColumnType::int())
        .column("b", ColumnType::int())
        .column("g", ColumnType::int())
        .build();
    table.columns[2] = Column { generated_expr: "a + 1".to_owned(), ..table.columns[2].clone() };
    let table = TableRef { schema: "d".into(), table: Arc::new(table) };
    let txn = Transaction {
        start_ts: StartTs::ZERO,
        commit_ts: CommitTs::new(100),
        schema_version: SchemaVersion(0),
        chunk: Chunk::WHOLE,
        changes: vec![RowChange { table, kind: ChangeKind::Insert(vec![Some(Value::Int(1)); 3]) }],
    };
    let mut mapper = mapper(&server).await;
    let refused = mapper.map_transaction(txn.clone()).await.unwrap_err().to_string();
    assert!(refused.contains("table d.t") && refused.ends_with("commit_ts 100: b"), "{refused}");
    server.sql("ALTER TABLE d.t ADD b INT").unwrap();
    mapper.destination_tables.clear();
    mapper.map_transaction(txn).await.unwrap();
}

#[test]
fn only_ddl_that_touches_no_rows_may_be_skipped() {
    for text in [
        "CREATE PLACEMENT POLICY p FOLLOWERS=2",
        "drop sequence s",
        "ALTER TABLE d.t SET TIFLASH REPLICA 1 LOCATION LABELS 'a', 'b'",
        "ALTER TABLE t PARTITION p0 PLACEMENT POLICY = p",
        "alter database d placement policy = p",
        "CREATE RESOURCE GROUP rg RU_PER_SEC = 100, PRIORITY = HIGH",
        "DROP RESOURCE GROUP IF EXISTS rg",
        "ALTER TABLE d.t CACHE",
        "alter table t nocache",
        "ALTER TABLE t ATTRIBUTES = 'merge_option=allow, key=value'",
        "ALTER TABLE t PARTITION p0 ATTRIBUTES='merge_option=allow'",
        "ALTER TABLE t TTL=`c` + INTERVAL 1 DAY TTL_ENABLE = 'ON'",
        "ALTER TABLE t REMOVE TTL",
        "ALTER TABLE t ADD PARTITION (PARTITION p VALUES LESS THAN (5), PARTITION q VALUES LESS \
         THAN (9))",
        "ALTER TABLE t REMOVE PARTITIONING",
        "ALTER TABLE `a` ALTER INDEX `i1r` INVISIBLE",
        "ALTER TABLE t SHARD_ROW_ID_BITS = 4",
        "CREATE ALGORITHM = UNDEFINED DEFINER = `root`@`%` SQL SECURITY DEFINER VIEW v (a) AS \
         SELECT 1",
        "CREATE OR REPLACE VIEW v AS SELECT tidb_version()",
        "ALTER TABLE `my table` /*T![placement] PLACEMENT POLICY=`p` */",
    ] {
        assert!(touches_no_rows(text), "{text}");
    }
    for text in [
        "CREATE TABLE t (a INT) PLACEMENT POLICY = p",
        "ALTER TABLE t PLACEMENT POLICY = p, ADD COLUMN c INT",
        "ALTER TABLE t ADD COLUMN c INT COMMENT 'tiflash replica'",
        "ALTER TABLE t CACHE, ADD COLUMN c INT",
        "ALTER TABLE t ATTRIBUTES = 'x', DROP COLUMN c",
        "ALTER TABLE t PARTITION BY HASH (a) PARTITIONS 4",
        "ALTER TABLE t DROP PARTITION p",
        "ALTER TABLE t TRUNCATE PARTITION p",
        "ALTER TABLE t ADD COLUMN cache INT",
        "CREATE TABLE view (a VARCHAR(20) DEFAULT ' VIEW x AS ')",
        "DROP TABLE t",
        "ALTER TABLE `a cache b` DROP COLUMN c",
        "ALTER TABLE t /* remove ttl */ DROP COLUMN c",
        "",
    ] {
        assert!(!touches_no_rows(text), "{text}");
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn names_in_another_case_mean_the_same_table() {
    for server in SqlServer::both().unwrap() {
        server
            .sql(
                "CREATE DATABASE shop; CREATE TABLE shop.orders(a INT); INSERT INTO shop.orders \
                 VALUES (1)",
            )
            .unwrap();
        let mut mapper = mapper(&server).await;
        for query in [
            "use `SHOP`; DROP TABLE IF EXISTS ORDERS",
            "use `shop`; CREATE TABLE orders (a INT)",
            "use `shop`; ALTER TABLE Shop.Orders ADD b INT",
        ] {
            mapper.run_ddl(&ddl(query), false).await.unwrap();
        }
        assert_eq!(server.sql("SELECT COUNT(*), MAX(b) FROM shop.orders").unwrap(), "0\tNULL\n");
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_text_is_done_only_if_an_earlier_run_may_have_run_it() {
    let server = binlog_testkit::Mariadb::start().unwrap();
    server
        .sql("CREATE DATABASE d; CREATE TABLE d.e (a INT); CREATE TABLE d.f (a INT) SELECT 1 a")
        .unwrap();
    for (text, unsure, doubts) in [
        ("RENAME TABLE e TO f", false, 2),
        ("ALTER TABLE f ADD a INT", false, 1),
        ("ALTER TABLE f ADD a INT", true, 0),
        ("ALTER TABLE f DROP b", false, 0),
        ("CREATE TABLE e (a INT)", false, 0),
        ("CREATE TABLE f (a INT)", false, 1),
    ] {
        let mut mapper = mapper(&server).await;
        mapper.run_ddl(&ddl(&format!("use `d`; {text};")), unsure).await.unwrap();
        assert_eq!(mapper.doubts.list().len(), doubts, "{text}");
    }
}

//! How an arbiter continues, and what stops it.

use binlog_e2e::program;
use binlog_formats::messages::message::{
    Binlog, BinlogType, Column, ColumnInfo, DdlData, DmlData, Key, Mutation, Row, Table,
};
use binlog_testkit::{KafkaBroker, Mariadb, Process, free_port};
use prost::Message as _;

use super::setup::{Destination, TIMEOUT, Topic};

fn ddl(commit_ts: i64, text: &str) -> Vec<u8> {
    let data = DdlData {
        schema_name: Some("d".into()),
        table_name: None,
        ddl_query: Some(text.to_owned().into()),
    };
    Binlog { tp: BinlogType::Ddl.into(), commit_ts, ddl_data: Some(data), ..Binlog::default() }
        .encode_to_vec()
}

/// Inserts a row into a table with the one column `v`.
fn insert_with(commit_ts: i64, table: &str, value: i64, unique_keys: Vec<Key>) -> Vec<u8> {
    let row = Row { columns: vec![Column { int64_value: Some(value), ..Column::default() }] };
    let table = Table {
        schema_name: Some("d".into()),
        table_name: Some(table.into()),
        column_info: vec![ColumnInfo {
            name: "v".into(),
            mysql_type: "int".into(),
            ..ColumnInfo::default()
        }],
        mutations: vec![Mutation { row, ..Mutation::default() }],
        unique_keys,
        ..Table::default()
    };
    Binlog { commit_ts, dml_data: Some(DmlData { tables: vec![table] }), ..Binlog::default() }
        .encode_to_vec()
}

fn insert(commit_ts: i64, value: i64) -> Vec<u8> {
    insert_with(commit_ts, "t", value, Vec::new())
}

/// A server with the keyless table `d.t`, in which a row that is applied twice shows.
fn server() -> Destination {
    let server = Destination::Server(Box::new(Mariadb::start().unwrap()));
    server.sql("CREATE DATABASE d; CREATE TABLE d.t (v INT)");
    server
}

fn values(server: &Destination, table: &str) -> String {
    server.sql(&format!("SELECT GROUP_CONCAT(v ORDER BY v) FROM d.{table}"))
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_checkpoint_is_taken_over_both_ways() {
    let broker = KafkaBroker::start(&[]).unwrap();
    let server = server();
    let topic = Topic::new(&broker, "takeover");
    let row = || server.sql("SELECT * FROM tidb_binlog.arbiter_checkpoint");
    // These are the original's statements.
    let original_saves = |ts: u64, status: u8| {
        server.sql(&format!(
            "CREATE DATABASE IF NOT EXISTS tidb_binlog; CREATE TABLE IF NOT EXISTS \
             tidb_binlog.arbiter_checkpoint(topic_name VARCHAR(255) PRIMARY KEY, ts BIGINT NOT \
             NULL, status INT NOT NULL); REPLACE INTO tidb_binlog.arbiter_checkpoint(topic_name, \
             ts, status) VALUES('takeover', {ts}, {status})"
        ));
    };
    topic.send(&[insert(10, 1), insert(20, 2), insert(30, 3)]);
    server.sql("INSERT INTO d.t VALUES (1), (2)");
    original_saves(20, 0);
    let mut arbiter = server.start_arbiter(&topic, &["-up.initial-commit-ts=5"]);
    server.wait_for(&mut arbiter, &topic, 30);
    assert_eq!(row(), "takeover\t30\t1");
    server.fails(&topic, &[], 1, "another arbiter applies the topic takeover");
    assert!(arbiter.stop(TIMEOUT).unwrap().success());
    assert_eq!(row(), "takeover\t30\t0");

    // The original continues, and is killed after a DDL.
    topic.send(&[
        insert(40, 4),
        ddl(50, "RENAME TABLE t TO u"),
        insert_with(60, "u", 6, Vec::new()),
    ]);
    server.sql("INSERT INTO d.t VALUES (4); RENAME TABLE d.t TO d.u");
    original_saves(40, 1);
    server.apply(&topic, 60, &[]);
    assert_eq!((values(&server, "u"), row()), ("1,2,3,4,6".into(), "takeover\t60\t0".into()));

    // A second transaction with the checkpoint's commit_ts arrives after the stop, behind a repeat
    // of the first.
    topic.send(
        &[(60, 6), (60, 7), (70, 8)].map(|(ts, value)| insert_with(ts, "u", value, Vec::new())),
    );
    server.apply(&topic, 70, &[]);
    assert_eq!(values(&server, "u"), "1,2,3,4,6,7,8");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn nothing_is_skipped_without_an_order() {
    let broker = KafkaBroker::start(&[]).unwrap();
    let server = server();
    let topic = Topic::new(&broker, "skips");
    server.fails(&topic, &[], 1, "the topic does not exist");

    topic.send(&[insert(10, 1), b"hello".to_vec(), Vec::new(), insert(20, 2)]);
    server.fails(&topic, &[], 2, "-up.skip-offset 1");
    server.fails(&topic, &["-up.skip-offset=1"], 2, "the message at offset 2 is no binlog");
    server.apply(&topic, 20, &["-up.skip-offset=1,2"]);

    // The next run passes these messages again, on its way to the checkpoint.
    topic.send(&[insert(25, 0)]);
    server.apply(&topic, 25, &[]);

    // Kafka deletes only what is applied.
    topic.delete_before(5).await;
    topic.send(&[insert(30, 3)]);
    server.apply(&topic, 30, &[]);

    topic.send(&[insert(40, 4), insert(50, 5)]);
    topic.delete_before(7).await;
    server.fails(&topic, &[], 2, "-up.accept-gap 30-49");
    server.apply(&topic, 50, &["-up.accept-gap=30-49"]);

    topic.send(&[insert_with(60, "missing", 6, Vec::new()), insert(70, 7)]);
    server.fails(&topic, &[], 2, "table d.missing does not exist in the downstream");
    server.apply(&topic, 70, &["-up.skip-commit-ts=60"]);
    assert_eq!(values(&server, "t"), "0,1,2,3,5,7");
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_swap_of_names_happens_once() {
    let broker = KafkaBroker::start(&[]).unwrap();
    let server = server();
    let topic = Topic::new(&broker, "swap");
    topic.send(&[insert(10, 1), ddl(20, "CREATE TABLE u (v INT)")]);
    server.apply(&topic, 20, &[]);
    // The arbiter stops between the DDL and its checkpoint.
    server.sql(
        "CREATE TRIGGER tidb_binlog.fail BEFORE UPDATE ON tidb_binlog.arbiter_checkpoint FOR EACH \
         ROW SET NEW.ts = (SELECT NEW.ts UNION ALL SELECT 0 FROM DUAL WHERE NEW.ts >= 30)",
    );
    topic.send(&[ddl(30, "RENAME TABLE t TO x, u TO t, x TO u"), insert(40, 4)]);
    server.fails(&topic, &[], 2, "cannot save the checkpoint");
    server.sql("DROP TRIGGER tidb_binlog.fail");
    server.apply(&topic, 40, &[]);
    assert_eq!([values(&server, "t"), values(&server, "u")], ["4", "1"]);
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_unique_key_that_the_source_drops_replaces_no_row() {
    let broker = KafkaBroker::start(&[]).unwrap();
    let server = server();
    let topic = Topic::new(&broker, "unique");
    let key = vec![Key { name: Some("k".into()), column_names: vec!["v".into()] }];
    let add_key =
        |commit_ts| ddl(commit_ts, "ALTER TABLE t MODIFY v INT NOT NULL, ADD UNIQUE k (v)");
    topic.send(&[
        add_key(10),
        insert_with(20, "t", 1, key),
        insert(30, 1),
        ddl(40, "DROP INDEX k ON t"),
    ]);
    server.apply(&topic, 40, &[]);
    assert_eq!(values(&server, "t"), "1,1");

    // No message of this run lists the key, so an operator may have added it.
    topic.send(&[ddl(50, "TRUNCATE t"), add_key(60), insert(70, 2), insert(80, 2)]);
    server.fails(&topic, &[], 2, "has the unique key k in the downstream");
    server.apply(&topic, 80, &["-down.extra-unique-keys=relax"]);
    assert_eq!(values(&server, "t"), "2,2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_unique_key_that_the_source_drops_replaces_no_row_in_a_file() {
    let broker = KafkaBroker::start(&[]).unwrap();
    let folder = tempfile::tempdir().unwrap();
    for (name, key, drop) in
        [("unique", "UNIQUE k", "INDEX k"), ("primary", "PRIMARY KEY", "PRIMARY KEY")]
    {
        let topic = Topic::new(&broker, &format!("{name}-file"));
        let file = Destination::File(folder.path().join(name));
        let listed = vec![Key { name: Some("k".into()), column_names: vec!["v".into()] }];
        topic.send(&[
            ddl(5, "CREATE DATABASE d"),
            ddl(10, &format!("CREATE TABLE t (v INT NOT NULL, {key} (v), UNIQUE second (v))")),
            insert_with(20, "t", 1, listed),
            insert(21, 1),
            ddl(30, "CREATE TABLE other (v INT)"),
            insert(31, 1),
        ]);
        file.apply(&topic, 31, &[]);
        topic.send(&[
            insert(40, 1),
            ddl(41, &format!("ALTER TABLE t DROP {drop}, DROP INDEX second")),
            insert(50, 1),
        ]);
        file.apply(&topic, 50, &[]);
        assert_eq!(file.contents().await.tables[&("d".into(), "t".into())].rows.len(), 5, "{name}");
    }
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_restart_passes_neither_a_refused_ddl_nor_a_good_message() {
    let broker = KafkaBroker::start(&[]).unwrap();
    let server = server();
    let topic = Topic::new(&broker, "refused");
    topic.send(&[insert(10, 1), ddl(20, "ALTER TABLE missing ADD w INT"), insert(30, 3)]);
    // After a crash, this error could mean that the DDL has already run.
    for _ in 0..2 {
        server.fails(&topic, &[], 2, "ALTER TABLE missing");
    }
    server.apply(&topic, 30, &["-up.skip-commit-ts=20", "-up.skip-offset=2"]);
    assert_eq!(values(&server, "t"), "1,3");
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_new_topic_that_begins_after_the_checkpoint_of_the_original_is_a_gap() {
    let broker = KafkaBroker::start(&[]).unwrap();
    let server = server();
    let topic = Topic::new(&broker, "recreated");
    server.sql(
        "CREATE DATABASE tidb_binlog; CREATE TABLE tidb_binlog.arbiter_checkpoint(topic_name \
         VARCHAR(255) PRIMARY KEY, ts BIGINT NOT NULL, status INT NOT NULL); INSERT INTO \
         tidb_binlog.arbiter_checkpoint VALUES('recreated', 20, 0)",
    );
    topic.send(&[insert(50, 5)]);
    server.fails(&topic, &[], 2, "-up.accept-gap 20-49");
}

#[test]
fn a_stop_before_the_first_answer_of_a_broker_reads_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("arbiter.toml");
    let file = folder.path().join("down.db");
    // With these messages, librdkafka can deadlock after a seek in an unknown topic.
    std::fs::write(&config, "[up.kafka]\ndebug = 'topic'").unwrap();
    let flags = format!(
        "-addr=127.0.0.1:0 -up.topic=t -up.kafka-addrs=127.0.0.1:{} -down.path={} -config={}",
        free_port(),
        file.display(),
        config.display()
    );
    let mut arbiter = Process::start(program("arbiter"), flags.split(' ')).unwrap();
    arbiter.wait_for_output("arbiter starts", TIMEOUT).unwrap();
    assert!(arbiter.stop(TIMEOUT).unwrap().success());
    assert!(!arbiter.output().contains("reading the topic"), "{}", arbiter.output());
}

//! A table that the destination refuses is set aside, and the others lose and repeat nothing.

use std::sync::Arc;

use binlog_catalog::{ColumnType, Event, SchemaChange, TableBuilder, TableRef};
use binlog_sink::{ChangeFilter, Checkpoint, LoopbackMarks, Sink, SinkOptions};
use binlog_sql_client::Session;
use binlog_testkit::Mariadb;
use binlog_types::{ClusterId, CommitTs};

use crate::support::{Database, builder, created, ddl, delete, in_db, insert, int, options, txn};

fn columns(id: i64, name: &str) -> TableBuilder {
    builder(id, name).column("id", ColumnType::int().not_null()).column("v", ColumnType::int())
}

fn keyless(id: i64, name: &str) -> TableRef {
    in_db(columns(id, name).build())
}

fn keyed(id: i64, name: &str) -> TableRef {
    in_db(columns(id, name).primary_key(&["id"]).build())
}

/// A transaction that inserts the row (`commit_ts`, 0) into each table.
fn inserts(commit_ts: u64, tables: &[&TableRef]) -> Event {
    let row = vec![int(commit_ts as i64), int(0)];
    txn(commit_ts, tables.iter().map(|table| insert(table, row.clone())).collect())
}

fn rename(commit_ts: u64, before: &TableRef, after: &TableRef) -> Event {
    let change = SchemaChange::RenameTable { before: before.clone(), after: after.clone() };
    ddl(commit_ts, "rename", vec![change])
}

/// The options of a drainer with `-repair`. Each `cluster` has a checkpoint of its own.
fn repairing(cluster: u64) -> SinkOptions {
    SinkOptions {
        cluster_id: ClusterId(cluster),
        quarantines_tables: true,
        expects_repairs: true,
        skip_ddl_of_missing_objects: true,
        ..options()
    }
}

async fn open(database: &Database, options: &SinkOptions) -> Sink {
    Sink::open(&database.destination(), options.clone()).await.unwrap()
}

/// Runs a statement, in which `$` stands for `table`.
async fn change(database: &Database, table: &TableRef, sql: &str) {
    let mut session = Session::open(&database.destination()).await.unwrap();
    let name = session.quoted_table_name("d", &table.table.name);
    session.execute(&sql.replace('$', &name)).await.unwrap();
    session.close().await;
}

fn doubts(sink: &Sink) -> Vec<String> {
    let list = sink.doubts().list();
    list.iter().map(|doubt| format!("{} {:?}", doubt.table, doubt.cause)).collect()
}

async fn stops_consistently(sink: &mut Sink, commit_ts: CommitTs) -> bool {
    let checkpoint = Checkpoint { commit_ts, consistent: true, ..Checkpoint::default() };
    sink.save_checkpoint(checkpoint).await.unwrap();
    sink.checkpoint().await.unwrap().unwrap().consistent
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn refused_tables_are_set_aside() {
    for database in Database::all() {
        refused_rows(&database, repairing(1)).await;
        let whole = SinkOptions { workers: 1, keep_transactions_whole: true, ..repairing(2) };
        refused_rows(&database, whole).await;
        refused_index(&database).await;
        refused_rename(&database).await;
        earlier_rows(&database).await;
    }
}

async fn refused_rows(database: &Database, options: SinkOptions) {
    let name = |name: &str| format!("{name}{}", options.cluster_id);
    let log = keyless(1, &name("log"));
    let narrow = keyless(2, &name("narrow"));
    let gone = keyed(3, &name("gone"));
    let searched = keyless(4, &name("searched"));
    let sound = keyed(5, &name("sound"));
    let all = [&log, &narrow, &gone, &searched, &sound];
    let mut sink = open(database, &options).await;
    sink.apply(vec![created(10, &all)]).await.unwrap();
    change(database, &narrow, "ALTER TABLE $ DROP COLUMN v").await;
    change(database, &gone, "DROP TABLE $").await;
    change(database, &searched, "DROP TABLE $").await;
    let deletes = (0..40).map(|id| delete(&searched, vec![int(id), int(1)])).collect();
    let mut events = vec![inserts(20, &all), txn(25, deletes)];
    sink.apply(events.clone()).await.unwrap();
    drop(sink);

    // After a crash without a checkpoint, and without the option.
    change(database, &narrow, "ALTER TABLE $ ADD COLUMN v INT").await;
    let mut sink =
        open(database, &SinkOptions { quarantines_tables: false, ..options.clone() }).await;
    let refused = ["gone", "narrow", "searched"].map(name);
    assert_eq!(doubts(&sink), refused.clone().map(|name| name + " SetAside"));
    let position = CommitTs::new(30);
    assert!(!sink.doubts().trust(&name("d.narrow")));
    sink.doubts().settle(&name("d.narrow"), position, |_| true);
    events.push(inserts(30, &all));
    sink.apply(events).await.unwrap();
    assert!(!stops_consistently(&mut sink, position).await);

    for table in &refused {
        sink.doubts().take_back("d", table, position);
    }
    sink.apply(vec![inserts(40, &[&narrow])]).await.unwrap();
    assert!(stops_consistently(&mut sink, CommitTs::new(40)).await);
    assert_eq!(database.rows("d", &name("narrow")).await, ["40,0"]);
    assert_eq!(database.rows("d", &name("log")).await, ["20,0", "30,0"]);
    assert_eq!(database.rows("d", &name("sound")).await, ["20,0", "30,0"]);
}

/// The refused table and a sound one trade their names, all in one submission.
async fn refused_index(database: &Database) {
    let unique = |name| in_db(columns(1, name).primary_key(&["id"]).unique("v", &["v"]).build());
    let alter = SchemaChange::AlterTable { before: keyed(1, "a"), after: unique("a") };
    let events = vec![
        created(10, &[&keyed(1, "a"), &keyless(2, "b")]),
        inserts(20, &[&keyed(1, "a"), &keyless(2, "b")]),
        inserts(30, &[&keyed(1, "a")]),
        ddl(40, "alter", vec![alter]),
        rename(50, &unique("a"), &unique("c")),
        rename(60, &keyless(2, "b"), &keyless(2, "a")),
        rename(70, &unique("c"), &unique("b")),
        inserts(80, &[&unique("b"), &keyless(2, "a")]),
    ];
    for _run in 0..2 {
        let mut sink = open(database, &repairing(3)).await;
        sink.apply(events.clone()).await.unwrap();
        assert_eq!(doubts(&sink), ["b SetAside"], "{}", database.name());
    }
    assert_eq!(database.rows("d", "a").await, ["20,0", "80,0"]);
    assert_eq!(database.rows("d", "b").await, ["20,0", "30,0"]);
}

async fn refused_rename(database: &Database) {
    let old = keyed(1, "old");
    let own = keyed(1, "own");
    change(database, &own, "CREATE TABLE $ (id INT, v INT)").await;
    let mut sink = open(database, &repairing(4)).await;
    let events = vec![created(10, &[&old]), rename(20, &old, &own), inserts(30, &[&own])];
    sink.apply(events).await.unwrap();
    assert_eq!(doubts(&sink), ["old LeftBehind", "own SetAside"]);
    assert_eq!(database.rows("d", "own").await, [""; 0]);

    let drop = ddl(50, "drop", vec![SchemaChange::DropTable(own)]);
    sink.apply(vec![created(40, &[&keyed(2, "old")]), drop]).await.unwrap();
    assert_eq!(doubts(&sink), ["old SetAside"]);
}

/// Rows that were there before CREATE TABLE are no refusal, but a known difference.
async fn earlier_rows(database: &Database) {
    let table = keyless(1, "filled");
    change(database, &table, "CREATE TABLE $ AS SELECT 1 AS id, 2 AS v").await;
    open(database, &repairing(5)).await.apply(vec![created(10, &[&table])]).await.unwrap();
    assert_eq!(doubts(&open(database, &repairing(5)).await), ["filled Differs"]);
}

#[derive(Debug)]
struct Archive;

impl ChangeFilter for Archive {
    fn leaves_out_changes(&self, _: &str, _: &str) -> bool {
        true
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn nothing_is_set_aside_if_no_copy_would_help() {
    let database = Database::Server(Box::new(Mariadb::start().unwrap()));
    let marks = Some(LoopbackMarks { channel: 1 });
    let denial = "CREATE TRIGGER d.denies BEFORE INSERT ON $ FOR EACH ROW SIGNAL SQLSTATE '42000' \
                  SET MYSQL_ERRNO = 1142";
    for (options, damage) in [
        (SinkOptions { quarantines_tables: false, ..repairing(1) }, "DROP TABLE $"),
        (SinkOptions { keep_checkpoint: false, ..repairing(2) }, "DROP TABLE $"),
        (SinkOptions { change_filter: Some(Arc::new(Archive)), ..repairing(3) }, "DROP TABLE $"),
        (SinkOptions { loopback_marks: marks, ..repairing(4) }, "DROP DATABASE retl"),
        (repairing(5), denial),
    ] {
        let table = keyed(1, "t");
        let mut sink = open(&database, &options).await;
        sink.apply(vec![created(10, &[&table])]).await.unwrap();
        change(&database, &table, damage).await;
        sink.apply(vec![inserts(20, &[&table])]).await.unwrap_err();
        assert_eq!(doubts(&sink), [""; 0], "{options:?}");
    }
}

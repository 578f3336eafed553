//! A DDL needs a name that is taken in the destination.

use binlog_catalog::{ColumnType, Event, Remarks, SchemaChange, TableRef, doubt_about};
use binlog_sink::{Doubts, Sink, TableMapper};
use binlog_sql_client::Session;
use binlog_testkit::Mariadb;
use binlog_types::{CommitTs, DoubtCause};

use crate::support::{Database, builder, created, ddl, in_db, insert, int, text, text_ddl, txn};

fn table(id: i64, name: &str) -> TableRef {
    in_db(builder(id, name).column("n", ColumnType::int()).index("n", &["n"]).build())
}

fn row(commit_ts: u64, table: &TableRef) -> Event {
    txn(commit_ts, vec![insert(table, vec![int(commit_ts as i64)])])
}

fn doubts(sink: &Sink) -> Vec<String> {
    sink.doubts().list().iter().map(|doubt| format!("{} {:?}", doubt.table, doubt.cause)).collect()
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_ddl_that_no_run_has_begun_is_not_done() {
    let database = Database::Server(Box::new(Mariadb::start().unwrap()));
    let narrow = |id, name| in_db(builder(id, name).column("n", ColumnType::int()).build());
    let changes = [
        SchemaChange::RenameTable { before: table(1, "next"), after: table(1, "hit") },
        SchemaChange::AlterTable { before: narrow(3, "adds"), after: table(3, "adds") },
        SchemaChange::AlterTable { before: table(4, "drops"), after: narrow(4, "drops") },
    ];
    let tables = [table(1, "next"), table(2, "hit"), table(3, "adds"), narrow(4, "drops")];
    let mut events = vec![created(10, &tables.each_ref())];
    events.extend((20..).zip(changes).map(|(commit_ts, change)| ddl(commit_ts, "", vec![change])));
    database.open().await.apply(events).await.unwrap();
    assert_eq!(doubts(&database.open().await), ["adds Differs", "hit Differs", "next Outdated"]);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_empty_view_or_outdated_table_is_not_the_new_table() {
    let server = Mariadb::start().unwrap();
    server
        .sql("CREATE DATABASE d; CREATE VIEW d.shown AS SELECT 1 AS n FROM DUAL WHERE 0")
        .unwrap();
    let database = Database::Server(Box::new(server));
    let mut sink = database.open().await;
    let mut remarks = Remarks::default();
    let old = table(1, "hit");
    remarks.replica_doubts.push(doubt_about(&old, CommitTs::new(19), DoubtCause::Outdated, ""));
    sink.add_remarks(remarks);
    sink.apply(vec![created(10, &[&old])]).await.unwrap();
    assert!(doubts(&sink).is_empty());

    for (commit_ts, new) in [(30, table(2, "hit")), (40, table(3, "shown"))] {
        sink.apply(vec![ddl(commit_ts, "", vec![SchemaChange::CreateTable(new)])]).await.unwrap();
    }
    assert_eq!(doubts(&sink), ["hit Differs", "shown Differs"]);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_empty_table_is_in_doubt_if_it_would_change_rows_without_an_error() {
    let fitting = "k varchar(9) COLLATE utf8mb4_bin NOT NULL, n bigint NOT NULL, PRIMARY KEY (k, n), \
                   at datetime(3), e enum('a','👍'), x double, s varchar(9)";
    let cases = [
        ("same", "", ""),
        ("wider", "(3), e enum('a','👍'", "(6), own int, e enum('a','👍','c'"),
        ("turned", "(k, n)", "(n, k)"),
        ("bad_case", "utf8mb4_bin", "utf8mb4_general_ci"),
        ("bad_digits", "double", "float"),
        ("bad_key", "PRIMARY KEY", "KEY"),
        ("bad_length", "s varchar(9)", "s varchar(8)"),
        ("bad_members", "'a','👍'", "'👍','a'"),
        ("bad_null", "datetime(3)", "timestamp(3) NOT NULL DEFAULT now(3)"),
        ("bad_part", "(k, n)", "(k)"),
        ("bad_prefix", "(k, n)", "(k(3), n)"),
        ("bad_spaces", "s varchar", "s char"),
        ("bad_time", "datetime(3)", "datetime"),
    ];
    for database in Database::servers() {
        let Database::Server(server) = &database else { continue };
        server.sql("CREATE DATABASE d CHARACTER SET utf8mb4").unwrap();
        let mut tables = Vec::new();
        for (id, (name, old, new)) in (1..).zip(cases) {
            server.sql(&format!("CREATE TABLE d.{name} ({})", fitting.replace(old, new))).unwrap();
            let table = builder(id, name)
                .column("k", ColumnType::varchar(9).not_null())
                .column("n", ColumnType::bigint().not_null())
                .column("at", ColumnType::datetime(3))
                .column("e", ColumnType::enumeration(["a", "👍"]))
                .column("x", ColumnType::double())
                .column("s", ColumnType::varchar(9));
            tables.push(in_db(table.primary_key(&["k", "n"]).build()));
        }
        let event = created(10, &Vec::from_iter(&tables));
        database.open().await.apply(vec![event]).await.unwrap();
        let mut found = doubts(&database.open().await);
        found.sort();
        let expected = cases[3..].iter().map(|(name, ..)| format!("{name} Definition"));
        assert_eq!(found, Vec::from_iter(expected), "{}", database.name());

        // The same DDLs, from files that have only their texts.
        let flagged = Doubts::default();
        let mapper = TableMapper::open(&database.destination(), false).await.unwrap();
        let mut mapper = mapper.with_doubts(flagged.clone());
        for (name, ..) in cases {
            let ddl = text_ddl("d", &format!("CREATE TABLE {name} ({fitting})"));
            mapper.run_ddl(&ddl, false).await.unwrap();
        }
        let mut names = Vec::from_iter(flagged.list().into_iter().map(|doubt| doubt.table));
        names.sort();
        assert_eq!(names, Vec::from_iter(cases[3..].iter().map(|case| case.0)));
    }
}

#[tokio::test]
async fn an_empty_sqlite_table_is_flagged_if_it_would_change_rows() {
    let fitting = "k TEXT NOT NULL PRIMARY KEY, n INTEGER, x REAL, at DATETIME, s VARCHAR(3)";
    let cases = [
        ("same", "", ""),
        ("untyped", "n INTEGER", "n"),
        ("bad_case", "k TEXT", "k TEXT COLLATE NOCASE"),
        ("bad_digits", "x REAL", "x TEXT"),
        ("bad_integer", "n INTEGER", "n DOUBLE"),
        ("bad_key", " PRIMARY KEY", ""),
        ("bad_null", "n INTEGER", "n INTEGER NOT NULL DEFAULT 0"),
        ("bad_zeros", "s VARCHAR(3)", "s STRING"),
    ];
    let database = Database::file();
    let mut session = Session::open(&database.destination()).await.unwrap();
    let mut tables = Vec::new();
    for (id, (name, old, new)) in (1..).zip(cases) {
        let columns = fitting.replace(old, new);
        session.execute(&format!("CREATE TABLE `d.{name}` ({columns})")).await.unwrap();
        let table = builder(id, name)
            .column("k", ColumnType::varchar(9).not_null())
            .column("n", ColumnType::bigint())
            .column("x", ColumnType::double())
            .column("at", ColumnType::datetime(0))
            .column("s", ColumnType::varchar(9));
        tables.push(in_db(table.primary_key(&["k"]).build()));
    }
    let mut sink = database.open().await;
    sink.apply(vec![created(10, &Vec::from_iter(&tables))]).await.unwrap();
    let mut found = doubts(&sink);
    found.sort();
    let expected = cases[2..].iter().map(|(name, ..)| format!("{name} Definition"));
    assert_eq!(found, Vec::from_iter(expected));
}

/// Releases up to 0.4.0 created such tables.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_key_with_an_approximate_collation_is_flagged() {
    let server = Mariadb::start().unwrap();
    let create = "CREATE TABLE d.t (k VARCHAR(9) COLLATE utf8mb4_uca1400_nopad_ai_ci PRIMARY KEY)";
    server.sql(&format!("CREATE DATABASE d; {create}")).unwrap();
    let ty = ColumnType { collate: "utf8mb4_0900_ai_ci".into(), ..ColumnType::varchar(9) };
    let table = in_db(builder(1, "t").column("k", ty).primary_key(&["k"]).build());
    let database = Database::Server(Box::new(server));
    let mut sink = database.open().await;
    sink.apply(vec![txn(10, vec![insert(&table, vec![text("ა")])])]).await.unwrap();
    assert_eq!(doubts(&sink), ["t Definition"]);
}

/// Each run gets further before it is killed, and none saves a checkpoint.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_outdated_table_makes_way_once() {
    let rename = SchemaChange::RenameTable { before: table(2, "next"), after: table(2, "hit") };
    let events = [
        created(10, &[&table(1, "hit"), &table(2, "next")]),
        row(20, &table(1, "hit")),
        ddl(30, "", vec![rename]),
        row(40, &table(2, "hit")),
        ddl(60, "", vec![SchemaChange::CreateTable(table(3, "hit"))]),
        row(70, &table(3, "hit")),
    ];
    for database in Database::all_if_long() {
        for (count, expected) in [(2, 1), (4, 1), (6, 0), (6, 0)] {
            let mut sink = database.open().await;
            for since in [29, 49].map(CommitTs::new) {
                sink.doubts().add(doubt_about(&table(1, "hit"), since, DoubtCause::Outdated, ""));
            }
            sink.apply(events[..count].to_vec()).await.unwrap();
            assert_eq!(doubts(&sink), vec!["hit Outdated"; expected], "{}", database.name());
        }
        assert_eq!(database.rows("d", "hit").await, ["70"]);

        let mut session = Session::open(&database.destination()).await.unwrap();
        let mut saved = Vec::new();
        for name in session.table_names("tidb_binlog").await.unwrap() {
            if name.starts_with("replaced_") {
                let sql =
                    format!("SELECT n FROM {}", session.quoted_table_name("tidb_binlog", &name));
                saved.extend(
                    session.fetch_texts(&sql).await.unwrap().into_iter().flatten().flatten(),
                );
            }
        }
        saved.sort();
        assert_eq!(saved, ["20", "40"]);
    }
}

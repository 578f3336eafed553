//! The types inside JSON survive each way from TiDB into MySQL, and a comparison sees them.
//!
//! A MariaDB plays TiDB: it prints whole doubles like integers, and has dates inside JSON. The live
//! tests `…_of_every_type` have the real one.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use binlog_catalog::{TableFilter, Value};
use binlog_formats::backup::DumpForm;
use binlog_object_store::Location;
use binlog_sink::Doubts;
use binlog_sql_client::writer::Writer;
use binlog_sql_client::{Destination, MySqlDestination, Session};
use binlog_testkit::{Mariadb, ServerKind, SqlServer, TidbSnapshots};
use binlog_types::{CommitTs, Ts};

use crate::{
    BackupDirectory, Comparison, Dump, Fill, Load, LoadTable, Pace, Repair, SelectedBackup, Side,
    Sides, SnapshotReader, SourceTable, TablePair,
};

pub(crate) const SNAPSHOT: CommitTs = CommitTs::new(5);
const TABLE: &str = "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, j JSON);";
/// More rows than a first page has, and more paths than one query asks about.
const ROWS: &str = r#"
    INSERT INTO d.t VALUES (1, '{"w": 2.0}'), (2, '{"w": 2}'), (3, '{"w": -0.0}'),
        (4, '{"w": "2026-01-01"}'), (5, '{"w": "2026-01-02"}'), (6, NULL);
    INSERT INTO d.t SELECT seq, CONCAT('{"w": ', seq, IF(seq % 2, '.0', ''), ', "k', seq, '": 1.0}')
        FROM d.seq_7_to_200;
    CREATE FUNCTION d.tidb_type(j TEXT) RETURNS TEXT CHARSET ascii
        RETURN IF(j = '"2026-01-01"', 'DATE', JSON_TYPE(j))"#;
const TYPES: &str = "
    SELECT JSON_TYPE(j->'$.w'), j->'$.w' FROM d.t WHERE id <= 5 ORDER BY id;
    SELECT SUM(JSON_TYPE(j->'$.w') = IF(id % 2, 'DOUBLE', 'INTEGER')
        AND JSON_TYPE(JSON_EXTRACT(j, CONCAT('$.k', id))) = 'DOUBLE') FROM d.t WHERE id > 6";
const EXPECTED: &str =
    "DOUBLE\t2.0\nINTEGER\t2\nDOUBLE\t-0.0\nDATE\t\"2026-01-01\"\nSTRING\t\"2026-01-02\"\n194\n";

pub(crate) fn address(port: u16) -> MySqlDestination {
    let host = "127.0.0.1".into();
    MySqlDestination { host, port, user: "root".into(), ..MySqlDestination::default() }
}

fn as_tidb(server: &SqlServer) -> MySqlDestination {
    let moments = &[(Ts::MAX, server)];
    let tidb = TidbSnapshots { moments, present: SNAPSHOT.ts(), safe_point: Ts::ZERO };
    let translate = |_, sql: &str| {
        sql.replace("`id`, `j` FROM", "`id`, REPLACE(`j`, '.0', '') FROM")
            .replace("JSON_TYPE(", "d.tidb_type(")
            .replace("name, data_type,", "name, REPLACE(data_type, 'longtext', 'json'),")
    };
    address(tidb.serve_with(translate).unwrap())
}

pub(crate) async fn source_at_snapshot(source: &MySqlDestination) -> SnapshotReader {
    SnapshotReader::connect_at(source, SNAPSHOT).await.unwrap()
}

/// Returns the number of rows that differ. `by_sums` compares as if the table had no key.
async fn compare(fill: &Fill, table: &TablePair, by_sums: bool) -> u64 {
    let source = Side::Server(source_at_snapshot(&fill.source).await);
    let mut sides = Sides { source, replica: Side::connect(&fill.destination).await.unwrap() };
    match Comparison::plan(table, &mut sides.replica, by_sums).await.unwrap() {
        Comparison::ByRanges(mut ranges) => {
            let mut progress = ranges.beginning(SNAPSHOT);
            while ranges.has_next() {
                let half = ranges.next(&mut sides, 1000).await.unwrap();
                half.finish(&mut sides).await.unwrap().add_to(&mut progress);
            }
            progress.findings.wrong_rows
        }
        Comparison::BySums(sums) => {
            let findings = sums.run(&mut sides, &fill.pace, &AtomicU64::new(0)).await;
            findings.unwrap().wrong_rows
        }
        Comparison::WrongDefinition(why) => panic!("{why}"),
    }
}

async fn repair(fill: &Fill, table: &TablePair) -> usize {
    let mut source = Side::Server(source_at_snapshot(&fill.source).await);
    let keys = Vec::from_iter((1..=6).map(|id| vec![Value::Int(id)]));
    let mut repair = Repair::prepare(&fill.destination, table, &mut source, &keys).await.unwrap();
    let saved = repair.create_saved_rows("d", "saved").await.unwrap();
    let mut sink = Session::open(&fill.destination).await.unwrap();
    sink.execute("CREATE TABLE d.writer (clusterID BIGINT PRIMARY KEY, id TEXT)").await.unwrap();
    let writer = Writer::take_over(sink.server_connection().unwrap().0, "d.writer", 1).await;
    let writer = writer.unwrap();
    let rows = repair.write(&mut source, SNAPSHOT, Some(&writer), Some(&saved)).await.unwrap();
    repair.commit().await.unwrap();
    rows.updated
}

async fn back_up(source: &MySqlDestination, dir: &std::path::Path) -> SelectedBackup {
    let mut reader = source_at_snapshot(source).await;
    let selected = TableFilter::user_tables(&["d".into()], &[], &[], &[]).unwrap();
    let mut tables = SourceTable::read_all(&mut reader, &selected).await.unwrap();
    tables[0].create_statement = "CREATE TABLE `t` (`id` int PRIMARY KEY, `j` json)".to_owned();
    let mut directory = BackupDirectory::create(&Location::local(dir)).unwrap();
    let dump = Dump { server: source, selected: &selected, connections: 1 };
    let tables = dump.write_files(&mut directory, reader, tables).await.unwrap();
    directory.finish(&tables, Some(SNAPSHOT), 0, 0).unwrap();
    SelectedBackup::read(dir, &selected, "").unwrap()
}

pub(crate) async fn restore(backup: &Arc<SelectedBackup>, server: &SqlServer) {
    server.sql("DROP DATABASE d").unwrap();
    let destination = Destination::MySql(address(server.port()));
    let mut load_table = LoadTable::connect(&destination).await.unwrap();
    load_table.save_start("test").await.unwrap();
    let load = Load {
        backup,
        form: DumpForm { has_escapes: Some(true), ..DumpForm::default() },
        destination: &destination,
        new_name: &|_| None,
        workers: 1,
        compares_bytes: false,
        keeps_definitions: false,
        omissions: Doubts::default(),
    };
    load.run(&mut load_table).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn json_keeps_its_types_in_a_load_a_repair_and_a_backup() {
    let upstream = Mariadb::start_with(&[TidbSnapshots::VERSION]).unwrap();
    let mysql = ServerKind::Mysql80.start(&[]).unwrap();
    upstream.sql(&format!("{TABLE}{ROWS}")).unwrap();
    mysql.sql(TABLE).unwrap();
    let fill = Fill {
        id: SNAPSHOT,
        source: as_tidb(&upstream),
        snapshot: SNAPSHOT,
        destination: Destination::MySql(address(mysql.port())),
        own_schema: "d".to_owned(),
        writers: 1,
        shares_destination: false,
        skip_missing_columns: false,
        pace: Pace::default(),
        max_bytes: None,
        rows: Arc::default(),
    };
    let mut reader = source_at_snapshot(&fill.source).await;
    let mut table = reader.describe("d", "t").await.unwrap().unwrap();
    reader.close().await;
    Arc::make_mut(&mut table.table).is_common_handle = true;
    let table = TablePair::new(&table, "d", "t");

    fill.run(std::slice::from_ref(&table)).await.unwrap();
    assert_eq!(mysql.sql(TYPES).unwrap(), EXPECTED, "the initial load");
    assert_eq!([compare(&fill, &table, false).await, compare(&fill, &table, true).await], [0, 0]);

    // MySQL 8 skips an UPDATE that changes only the types.
    let damage = "UPDATE d.t SET j = NULL WHERE id <= 3;
        UPDATE d.t SET j = JSON_OBJECT('w', 2) WHERE id = 1;
        UPDATE d.t SET j = JSON_OBJECT('w', 2e0) WHERE id = 2;
        UPDATE d.t SET j = JSON_OBJECT('w', 0e0) WHERE id = 3;
        UPDATE d.t SET j = JSON_OBJECT('w', '2026-01-01') WHERE id = 4";
    mysql.sql(damage).unwrap();
    assert_eq!([compare(&fill, &table, false).await, compare(&fill, &table, true).await], [4, 3]);
    assert_eq!(repair(&fill, &table).await, 4);
    assert_eq!(mysql.sql(TYPES).unwrap(), EXPECTED, "the repair");

    let folder = tempfile::tempdir().unwrap();
    let backup = Arc::new(back_up(&fill.source, &folder.path().join("backup")).await);
    restore(&backup, &mysql).await;
    assert_eq!(mysql.sql(TYPES).unwrap(), EXPECTED, "the backup");
    // MariaDB finds the rows of a keyless table by the text that streaming would have written.
    restore(&backup, &upstream).await;
    assert_eq!(upstream.sql("SELECT j FROM d.t WHERE id = 1").unwrap(), "{\"w\": 2}\n");
}

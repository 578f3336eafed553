//! Restores binlog files into SQLite: those of the Go drainer, and ours.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Ddl, Event, RowChange, SchemaChange, TableBuilder, TableRef,
    Transaction, Value,
};
use binlog_e2e::{System, program};
use binlog_formats::files::{Writer, WriterOptions};
use binlog_testkit::{Mariadb, Process, Replayer, assert_same, fixtures};
use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs, SystemClock, TableId};
use sqlx::{Connection as _, SqliteConnection};
use tempfile::TempDir;

use crate::captures::{compared, shown_by_mariadb};
use crate::change_feed::LIMIT;
use crate::sqlite;
use crate::support::{Reparo, dump, last_commit_ts, output_of, schemas};

fn files_of_the_original(fixture: &str) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    fixtures::unpack_drainer_files(fixture, dir.path()).unwrap();
    dir
}

fn is_long() -> bool {
    std::env::var_os("BINLOG_TEST_LONG").is_some()
}

fn arguments(command: &str, dir: &Path) -> [String; 4] {
    let from = format!("-data-dir={}", dir.display());
    let into = format!("-into=sqlite:{}/a.db", dir.display());
    [command.to_owned(), from, into, "-archive-timezone=UTC".to_owned()]
}

fn reparo(command: &str, dir: &Path, more: &[&str]) -> Result<(String, String), String> {
    output_of(
        Command::new(program("reparo")).args(arguments(command, dir)).args(more).output().unwrap(),
    )
}

/// Restores to one capture point after the other. So all runs but the first start after the CREATE
/// TABLE statements.
async fn assert_restored(dir: &Path, fixture: &str, points: &[&str]) {
    for (number, point) in points.iter().enumerate() {
        let stop = fixtures::points(fixture)
            .unwrap()
            .get(*point)
            .map(|at| format!("-stop-tso={}", at.tso));
        let flags: Vec<&str> =
            stop.as_deref().into_iter().chain((number > 0).then_some("-continue")).collect();
        reparo("restore", dir, &flags).unwrap();
        let expected = compared(fixtures::contents(fixture, point).unwrap());
        assert_same(
            &expected,
            &compared(sqlite::contents(&dir.join("a.db")).await),
            &sqlite::comparison(),
        );
    }
}

#[tokio::test]
async fn files_of_the_original_restore_the_source() {
    let captures: [(&str, &[&str]); 4] = [
        ("seed", &["full_backup", "before_drop", "end"]),
        ("types", &["mid", "end"]),
        ("txn", &["t012", "end"]),
        ("crash", &["end"]),
    ];
    for (fixture, points) in &captures[..if is_long() { 4 } else { 2 }] {
        let dir = files_of_the_original(fixture);
        assert_restored(dir.path(), fixture, points).await;
        reparo("check", dir.path(), &[]).unwrap();
    }
}

#[test]
fn a_restore_does_not_continue_from_the_position_of_other_tables() {
    let dir = files_of_the_original("types");
    let restore = |flags: &[&str]| reparo("restore", dir.path(), flags);
    let middle = fixtures::points("types").unwrap()["mid"].tso;
    restore(&["-db=types", &format!("-stop-tso={middle}")]).unwrap();
    restore(&["-db=types_v1"]).unwrap();
    let refused = restore(&["-db=types", "-continue"]).unwrap_err();
    assert!(refused.contains("had other tables"), "{refused}");

    let into = format!("-into=sqlite:{}/a.db", dir.path().display());
    let actions = Command::new(program("reparo")).args(["actions", &into]).output().unwrap();
    let (actions, _) = output_of(actions).unwrap();
    assert!(actions.matches(&middle.to_string()).count() > 1, "{actions}");
    restore(&["-db=types", &format!("-after-tso={middle}")]).unwrap();
    // The range is now empty, and so does not contain the name.
    restore(&["-db=types", "-continue"]).unwrap();
    let mistyped = restore(&["-table=types.mistyped", "-continue"]).unwrap_err();
    assert!(mistyped.contains("no such name"), "{mistyped}");
    reparo("check", dir.path(), &["-db=types"]).unwrap();
}

#[test]
fn a_restore_from_files_warns_of_a_ttl() {
    let dir = files_of_the_original("types");
    let (_, messages) = reparo("restore", dir.path(), &["-table=types_tidb.ttlt"]).unwrap();
    assert!(messages.contains("a table has a TTL"), "{messages}");
}

#[tokio::test]
async fn what_the_files_of_the_original_do_not_tell_is_an_error() {
    let dir = files_of_the_original("ddl");
    assert_restored(dir.path(), "ddl", &["s040"]).await;
    let refused = reparo("restore", dir.path(), &["-continue"]).unwrap_err();
    assert!(
        refused.contains("FLASHBACK TABLE `trunc_me` TO `trunc_old` (it brings back rows"),
        "{refused}"
    );
    reparo("restore", files_of_the_original("ddl").path(), &["-table=d1.a"]).unwrap();
}

/// This includes RECOVER, FLASHBACK, and partitions that are dropped and exchanged.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn our_files_restore_every_ddl() {
    let mut system = System::start("ddl", 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    Replayer::fixture("ddl", &system.hosts())
        .unwrap()
        .run_all(Some(&system.cluster))
        .await
        .unwrap();
    system.start_drainer_to_files(dir.path()).unwrap();
    system.wait_for_savepoint(last_commit_ts("ddl"), LIMIT).unwrap();
    assert_restored(dir.path(), "ddl", &["s040", "end"]).await;
    reparo("check", dir.path(), &[]).unwrap();

    let server = Mariadb::start().unwrap();
    Reparo::into(&server).run(None, &[&format!("-data-dir={}", dir.path().display())]).unwrap();
    assert_same(
        &fixtures::contents("ddl", "end").unwrap(),
        &dump(&server, &schemas("ddl")),
        &shown_by_mariadb(),
    );
}

/// Writes a table, and one transaction that inserts `rows` rows of 16 KiB.
fn write_large_transaction(dir: &Path, rows: i64) {
    let zone = jiff::tz::TimeZone::UTC;
    let clock = SystemClock::handle();
    let mut writer = Writer::open(
        WriterOptions { dir: dir.into(), max_file_bytes: u64::MAX, zone, clock },
        None,
    )
    .unwrap();
    let start_ts = StartTs::new(1);
    let schema_version = SchemaVersion(1);
    let table =
        TableBuilder::new(TableId(1), "t", schema_version).column("id", ColumnType::bigint());
    let table = TableRef {
        schema: "d".into(),
        table: Arc::new(table.column("v", ColumnType::blob()).primary_key(&["id"]).build()),
    };
    let create = Ddl {
        start_ts,
        commit_ts: CommitTs::new(2),
        job_id: JobId(1),
        job_type: 3,
        schema: "d".to_owned(),
        schema_version,
        query: "CREATE TABLE t (id BIGINT PRIMARY KEY, v BLOB)".to_owned(),
        user_query: String::new(),
        zone: None,
        changes: vec![SchemaChange::CreateTable(table.clone())],
        early_index_drop: false,
    };
    writer.append(&Event::Ddl(create)).unwrap();
    let value = Some(Value::Bytes(vec![7; 16 << 10].into()));
    let insert = |id| RowChange {
        table: table.clone(),
        kind: ChangeKind::Insert(vec![Some(Value::Int(id)), value.clone()]),
    };
    let commit_ts = CommitTs::new(3);
    let chunk = Chunk::WHOLE;
    let changes = (0..rows).map(insert).collect();
    writer
        .append(&Event::Transaction(Transaction {
            start_ts,
            commit_ts,
            schema_version,
            chunk,
            changes,
        }))
        .unwrap();
    writer.sync(CommitTs::MAX).unwrap();
}

#[tokio::test]
async fn a_record_may_be_larger_than_the_memory() {
    let mebibytes = if is_long() { 1600 } else { 256 };
    let dir = tempfile::tempdir().unwrap();
    let rows = mebibytes * 64;
    write_large_transaction(dir.path(), rows);
    let mut restore = Process::start(program("reparo"), arguments("restore", dir.path())).unwrap();
    let status = format!("/proc/{}/status", restore.pid());
    let mut peak_kib = 0;
    binlog_testkit::wait_until(10 * LIMIT, || {
        let status = fs::read_to_string(&status).unwrap_or_default();
        let peak = status.split_whitespace().skip_while(|word| *word != "VmHWM:").nth(1);
        peak_kib = peak.map_or(peak_kib, |peak| peak.parse().unwrap());
        !restore.is_running()
    });
    assert!(restore.wait(LIMIT).unwrap().success(), "{}", restore.output());
    println!("{mebibytes} MiB took {} MiB of memory", peak_kib >> 10);
    assert!((1..200 << 10).contains(&peak_kib), "{peak_kib} KiB");
    let mut file = SqliteConnection::connect(&format!("sqlite://{}/a.db", dir.path().display()))
        .await
        .unwrap();
    let count =
        sqlx::query_scalar::<_, i64>("SELECT COUNT(*) FROM \"d.t\"").fetch_one(&mut file).await;
    assert_eq!(rows, count.unwrap());
}

//! Undoes captured traffic of a real TiDB. The result must be what TiDB contained before.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Event, Row, RowChange, TableBuilder, TableFilter, TableRef,
    Transaction, Value,
};
use binlog_condition::Condition;
use binlog_error::undo::UndoError;
use binlog_net_changes::MemoryLimits;
use binlog_range::{Bounds, ClusterAccess, RangeSettings, Source};
use binlog_render::masks::Masks;
use binlog_runner::counts::RowCounts;
use binlog_sink::{Sink, SinkOptions};
use binlog_sql_client::{Destination, MySqlDestination, Session};
use binlog_storage::{Options, Store, Write};
use binlog_testkit::{
    Comparison, DatabaseContents, SqlServer, TableContents, assert_same, decoded, fixtures,
    wait_until,
};
use binlog_types::{
    ClusterId, CommitTs, NodeId, Range, SchemaVersion, StartTs, SystemClock, TableId, TransactionId,
};

use super::*;

pub(super) fn events(name: &str) -> Vec<Event> {
    let filter = TableFilter::user_tables(&[], &[], &[], &[]).unwrap();
    let events = decoded::events(name).into_iter();
    events.filter_map(|event| binlog_pump_client::filter_event(event, &filter)).collect()
}

pub(super) fn mark(name: &str, mark: &str) -> CommitTs {
    fixtures::points(name).unwrap()[mark].tso.into()
}

pub(super) fn scope(after: CommitTs, through: CommitTs) -> UndoScope {
    let filter = TableFilter::user_tables(&[], &[], &[], &[]).unwrap();
    UndoScope { range: Range { after, through }, filter, ..UndoScope::default() }
}

pub(super) fn undo_of(
    events: &[Event],
    scope: UndoScope,
    seen: CommitTs,
    limits: MemoryLimits,
) -> UndoPlan {
    let after = scope.range.after;
    let mut undo = UndoBuilder::new(scope, limits);
    for event in events.iter().filter(|e| e.commit_ts() > after && e.commit_ts() <= seen) {
        undo.add_event(event).unwrap();
    }
    undo.finish(seen, &Masks::default()).unwrap()
}

/// Returns the script of an undo.
pub(crate) fn sql_of(plan: &mut UndoPlan) -> String {
    let mut out = Vec::new();
    script::write(plan, &mut out, "memory").unwrap();
    String::from_utf8(out).unwrap()
}

/// Servers with everything up to `through`.
async fn servers(events: &[Event], through: CommitTs) -> [SqlServer; 2] {
    let servers = SqlServer::both().unwrap();
    for server in &servers {
        fill(server, events, through).await;
    }
    servers
}

pub(super) fn destination(server: &binlog_testkit::SqlClient) -> Destination {
    Destination::MySql(MySqlDestination {
        host: "127.0.0.1".into(),
        port: server.port(),
        user: "root".into(),
        ..MySqlDestination::default()
    })
}

pub(super) async fn fill(server: &SqlServer, events: &[Event], through: CommitTs) {
    let target = destination(server);
    let options = SinkOptions {
        cluster_id: ClusterId(1),
        workers: 4,
        batch_rows: 100,
        keep_checkpoint: false,
        ..SinkOptions::default()
    };
    let mut sink = Sink::open(&target, options).await.unwrap();
    let events: Vec<Event> = events.iter().filter(|e| e.commit_ts() <= through).cloned().collect();
    for chunk in events.chunks(500) {
        sink.apply(chunk.to_vec()).await.unwrap();
    }
    sink.close().await.unwrap();
}

/// Runs a script. At its end, it shows how many rows it has changed.
fn run(server: &SqlServer, sql: &str) {
    let output = server.sql(sql).unwrap();
    assert!(output.trim().parse::<u64>().unwrap() > 0, "{output}");
}

/// Tables and columns that both have, for DDL is not undone; tables that came since must be empty.
pub(super) fn common(
    expected: &DatabaseContents,
    mut actual: DatabaseContents,
) -> DatabaseContents {
    actual.tables.retain(|name, table| {
        let known = expected.tables.contains_key(name);
        assert!(known || table.rows.is_empty(), "{name:?} has rows that were to go");
        if let Some(old) = expected.tables.get(name) {
            let place = |column: &String| {
                table.columns.iter().position(|c| c == column).expect("the column")
            };
            let kept: Vec<usize> = old.columns.iter().map(place).collect();
            let rows = table
                .rows
                .iter()
                .map(|row| kept.iter().map(|at| row[*at].clone()).collect())
                .collect();
            *table = TableContents::new(old.columns.clone(), rows);
        }
        known
    });
    actual
}

async fn back_to(name: &str, from: &str, to: &str, comparison: &Comparison, memory: usize) {
    let events = events(name);
    let after = mark(name, to);
    let through = mark(name, from);
    let limits = MemoryLimits { max_bytes: memory, ..MemoryLimits::default() };
    let mut plan = undo_of(&events, scope(after, through), through, limits);
    println!("{name}: {from} to {to}: {}", plan.report());
    assert!(plan.report().is_complete() && plan.report().selected_changes > 0);
    for server in servers(&events, through).await {
        run(&server, &sql_of(&mut plan));
        let expected = fixtures::contents(name, to).unwrap();
        assert_same(&expected, &common(&expected, server.dump_all().unwrap()), comparison);
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_range_is_undone() {
    back_to("seed", "before_delete", "full_backup", &Comparison::exact(), 64 << 20).await;
    back_to("seed", "before_drop", "full_backup", &Comparison::exact(), 64 << 20).await;
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn concurrent_transactions_are_undone_across_ddl_with_little_memory() {
    back_to("txn", "t012", "t006", &Comparison::exact(), 64 << 20).await;
    back_to("txn", "t012", "t006", &Comparison::exact(), 400_000).await;
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn rows_of_every_type_are_undone() {
    let events = events("types");
    let after = mark("types", "mid");
    let through = mark("types", "v2_end");
    let filter = TableFilter::new(&["types".into()], &[], &[], &[]).unwrap();
    let scope = UndoScope { filter, ..scope(after, through) };
    let mut plan = undo_of(&events, scope, through, MemoryLimits::default());
    println!("{}", plan.report());
    let mut expected = fixtures::contents("types", "mid").unwrap();
    expected.tables.retain(|(schema, _), _| schema == "types");
    // MySQL writes JSON as another text than TiDB.
    let comparison =
        Comparison::with_mariadb().numeric("types", "floats", "d").json("types", "jsons", "j");
    for server in servers(&events, through).await {
        run(&server, &sql_of(&mut plan));
        let mut actual = server.dump_all().unwrap();
        actual.tables.retain(|(schema, _), _| schema == "types");
        assert_same(&expected, &common(&expected, actual), &comparison);
    }
}

/// The transaction of the mistaken DELETE of the capture.
fn mistake(events: &[Event]) -> (&Transaction, usize) {
    let deletes = |txn: &Transaction| {
        txn.changes.iter().filter(|c| matches!(c.kind, ChangeKind::Delete(_))).count()
    };
    let txns = events.iter().filter_map(|e| match e {
        Event::Transaction(txn)
            if txn.commit_ts > mark("seed", "before_delete")
                && txn.commit_ts <= mark("seed", "before_drop") =>
        {
            Some((txn, deletes(txn)))
        }
        _ => None,
    });
    txns.max_by_key(|(_, deletes)| *deletes).unwrap()
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_single_transaction_is_undone() {
    let events = events("seed");
    let (txn, deletes) = mistake(&events);
    let before_drop = mark("seed", "before_drop");
    assert!(deletes > 0);
    let mut one = scope(CommitTs::ZERO, before_drop);
    one.transactions = vec![TransactionId::Either(txn.start_ts.raw())];
    let mut plan = undo_of(&events, one, before_drop, MemoryLimits::default());
    assert_eq!(plan.report().selected_changes, txn.changes.len() as u64);
    for server in servers(&events, before_drop).await {
        let schema = &txn.changes[0].table;
        let count = || {
            server
                .sql(&format!("SELECT COUNT(*) FROM `{}`.`{}`", schema.schema, schema.table.name))
                .unwrap()
        };
        let without = count();
        let sql = sql_of(&mut plan);
        run(&server, &sql);
        assert_ne!(count(), without);
        // Once more: the rows are there, and nothing is overwritten.
        let error = server.sql(&sql).unwrap_err().to_string();
        assert!(error.contains("Duplicate entry"), "{error}");
    }
}

#[test]
fn later_ddls_of_other_tables_do_not_concern_an_undone_transaction() {
    let events = events("seed");
    let end = mark("seed", "end");
    let (txn, _) = mistake(&events);
    let transactions = vec![TransactionId::Either(txn.start_ts.raw())];
    let plan = undo_of(
        &events,
        UndoScope { transactions, ..scope(CommitTs::ZERO, end) },
        end,
        MemoryLimits::default(),
    );
    let table = &txn.changes[0].table;
    // Later, this table was dropped with its database, and another database, too.
    let losses: Vec<&str> = plan.report().losses.iter().map(|loss| loss.table.as_str()).collect();
    assert_eq!(losses, [format!("{}.{}", table.schema, table.table.name)], "{}", plan.report());
    assert!(plan.report().ddls.is_empty(), "{}", plan.report());
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn unexpected_rows_stop_the_whole_undo() {
    let events = events("seed");
    let after = mark("seed", "full_backup");
    let through = mark("seed", "before_delete");
    let mut plan = undo_of(&events, scope(after, through), through, MemoryLimits::default());
    let sql = sql_of(&mut plan);
    for server in servers(&events, through).await {
        // Somebody was there whom no binlog tells of.
        for table in plan.report().tables.keys() {
            server.sql(&format!("DELETE FROM {table}")).unwrap();
        }
        let before = server.dump_all().unwrap();
        let error = server.sql(&sql).unwrap_err().to_string();
        assert!(
            error.contains("Nothing was changed: ") && error.contains(" is not as in the binlogs"),
            "{error}"
        );
        assert!(
            error.contains("the first lines of this script'"),
            "the explanation is cut off: {error}"
        );
        assert_same(&before, &server.dump_all().unwrap(), &Comparison::exact());
    }
}

/// The interactive `mysql` runs all statements of a file, also after an error.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_client_that_continues_after_an_error_changes_nothing() {
    let events = events("seed");
    let after = mark("seed", "full_backup");
    let through = mark("seed", "before_delete");
    let mut plan = undo_of(&events, scope(after, through), through, MemoryLimits::default());
    let sql = sql_of(&mut plan);
    assert!(plan.report().changed_rows() > 1);
    for server in servers(&events, through).await {
        let mut session = Session::open(&destination(&server)).await.unwrap();
        let table = plan.report().tables.keys().next().unwrap();
        assert!(
            session
                .execute(&format!("DELETE FROM {table} ORDER BY id DESC LIMIT 1"))
                .await
                .unwrap()
                > 0
        );
        let before = server.dump_all().unwrap();
        let mut errors = 0;
        for statement in sql.split_inclusive(";\n") {
            errors += u32::from(session.execute(statement).await.is_err());
        }
        assert!(errors > 0);
        // What the user does next in this session is committed.
        session.execute("CREATE DATABASE later").await.unwrap();
        session.execute("CREATE TABLE later.t (id INT)").await.unwrap();
        session.execute("INSERT INTO later.t VALUES (1)").await.unwrap();
        assert_eq!(server.sql("SELECT id FROM later.t; DROP DATABASE later").unwrap().trim(), "1");
        assert_same(&before, &server.dump_all().unwrap(), &Comparison::exact());
    }
}

#[test]
fn dropped_tables_need_a_restore() {
    let events = events("seed");
    let after = mark("seed", "full_backup");
    let end = mark("seed", "end");
    let plan = undo_of(&events, scope(after, end), end, MemoryLimits::default());
    let report = plan.report().to_string();
    assert!(!plan.report().is_complete());
    assert!(
        report.contains("CANNOT UNDO") && report.contains(&format!("-before {} ", after.raw() + 1)),
        "{report}"
    );
}

#[test]
fn rows_that_changed_again_are_conflicts_unless_overwritten() {
    let events = events("txn");
    let after = mark("txn", "loaded");
    let through = mark("txn", "t006");
    let seen = mark("txn", "t012");
    let plan = undo_of(&events, scope(after, through), seen, MemoryLimits::default());
    let report = plan.report();
    assert!(report.conflict_count > 0, "{report}");
    assert!(report.to_string().contains("changed by other transactions since"), "{report}");
    let told = UndoScope { overwrite_conflicts: true, ..scope(after, through) };
    // Only rows that later updates have moved remain, and those of the bank keep their keys.
    let moved = undo_of(&events, told, seen, MemoryLimits::default()).report().conflicts.clone();
    assert!(moved.iter().all(|conflict| !conflict.row.starts_with("bank.")), "{moved:?}");
    assert!(moved.iter().all(|conflict| conflict.history.contains("updated")), "{moved:?}");
}

#[test]
fn a_condition_selects_rows() {
    let events = events("txn");
    let after = mark("txn", "loaded");
    let through = mark("txn", "t006");
    let only = |condition: &str| {
        let mut scope = scope(after, through);
        scope.filter =
            TableFilter::new(&[], &[("bank".into(), "accounts".into())], &[], &[]).unwrap();
        scope.condition = Some(Condition::parse(condition).unwrap());
        undo_of(&events, scope, through, MemoryLimits::default()).report().clone()
    };
    let all = only("id > 0");
    let one = only("id = 1");
    assert!(
        all.selected_changes > one.selected_changes && one.selected_changes > 0,
        "{all}\n{one}"
    );
    let rows: u64 = one.tables.values().map(RowCounts::total).sum();
    assert!(rows <= 1, "{one}");
}

#[test]
fn a_script_has_the_settings_that_its_literals_need() {
    let through = mark("seed", "before_drop");
    let mut plan = undo_of(
        &events("seed"),
        scope(mark("seed", "before_delete"), through),
        through,
        MemoryLimits::default(),
    );
    let sql = sql_of(&mut plan);
    assert!(
        sql.contains("SET NAMES utf8mb4;") && sql.contains("allow_auto_random_explicit_insert = 1"),
        "{sql}"
    );
    // TiDB computes subqueries while it plans, whatever IF would choose.
    assert!(!sql.contains("(SELECT"), "{sql}");
}

#[test]
fn a_keyless_row_whose_copies_are_right_has_come_back() {
    let table = TableBuilder::new(TableId(1), "log", SchemaVersion(1))
        .column("id", ColumnType::int())
        .build();
    let table = TableRef { schema: "shop".into(), table: Arc::new(table) };
    let transaction = |commit_ts, kind: fn(Row) -> ChangeKind| {
        Event::Transaction(Transaction {
            start_ts: StartTs::new(commit_ts - 1),
            commit_ts: CommitTs::new(commit_ts),
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes: vec![RowChange {
                table: table.clone(),
                kind: kind(vec![Some(Value::Int(1))]),
            }],
        })
    };
    let events = [transaction(10, ChangeKind::Delete), transaction(20, ChangeKind::Insert)];
    let seen = CommitTs::new(30);
    let undo = |overwrite_conflicts| {
        let scope = UndoScope { overwrite_conflicts, ..scope(CommitTs::ZERO, CommitTs::new(15)) };
        undo_of(&events, scope, seen, MemoryLimits::default()).report().clone()
    };
    assert_eq!(undo(false).outcome(), "0 rows can come back, 0 are left");
    assert_eq!((undo(true).conflict_count, undo(true).changed_rows()), (0, 1));
}

#[tokio::test]
async fn purged_binlogs_are_a_gap_in_the_report() {
    let dir = tempfile::tempdir().unwrap();
    let mut options =
        Options::new(ClusterId(7), NodeId::new("pump-1").unwrap(), SystemClock::handle());
    options.oracle_ts = CommitTs::MAX;
    let store = Store::open(dir.path(), options).unwrap();
    store.write(Write::Fake(CommitTs::new(100))).unwrap();
    assert!(wait_until(Duration::from_secs(30), || store.watermark() >= CommitTs::new(100)));
    assert_eq!(store.gc(CommitTs::new(50)).unwrap(), CommitTs::new(50));
    store.close().unwrap();

    let source = Source::stores(vec![dir.path().to_owned()]);
    let range = RangeSettings::new(source, ClusterAccess::default(), Bounds::default());
    let settings = UndoSettings {
        range: RangeSettings { allow_gaps: true, ..range },
        transactions: Vec::new(),
        condition: None,
        database: None,
        script_path: PathBuf::new(),
        dry_run: true,
        overwrite_conflicts: false,
        skip_conflicts: false,
        conflicts_through: None,
        batch_rows: None,
        restart: false,
        undo_id: None,
        selection_text: String::new(),
        memory: MemoryLimits::default(),
    };
    // The store also has no changes of any undo.
    let of_undo = UndoSettings { undo_id: Some("undo-1".to_owned()), ..settings.clone() };
    let run = async |settings: &UndoSettings| {
        undo(settings, UndoOptions::default(), &Context::default(), &mut ActionLog::new(None)).await
    };
    let unknown = run(&of_undo).await.unwrap_err();
    assert!(matches!(unknown, Error::Undo(UndoError::Unknown { .. })), "{unknown}");
    let id = TransactionId::Either(7);
    let of_transaction = UndoSettings { transactions: vec![id], ..settings.clone() };
    let unknown = run(&of_transaction).await.unwrap_err();
    assert!(
        matches!(unknown, Error::Undo(UndoError::UnknownTransaction { ts }) if ts == id),
        "{unknown}"
    );

    let report = run(&settings).await.unwrap();
    let [missing] = report.gaps.as_slice() else { panic!("{report}") };
    let range = missing.gap.range;
    assert_eq!((range.after.raw(), range.through.raw()), (0, 50));
    assert!(!report.is_complete());
}

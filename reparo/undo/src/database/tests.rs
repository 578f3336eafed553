//! Undoes captured traffic in parts. After all interruptions, the database must be as after an undo
//! in one transaction.

mod busy;
mod races;
mod taken_back;
mod units;
mod users;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::{
    ChangeKind, ColumnType, Event, RowChange, TableBuilder, TableFilter, TableRef, Value,
};
use binlog_net_changes::{MemoryLimits, NetChange};
use binlog_range::{Bounds, ClusterAccess, RangeSettings, Source};
use binlog_row_changes::guarded_change::GuardedChange;
use binlog_runner::Context;
use binlog_snapshot::SCHEMA;
use binlog_sql_client::Session;
use binlog_state_tables::own_tables::UNDO;
use binlog_testkit::{Comparison, Mariadb, SqlServer, assert_same, fixtures};
use binlog_types::{SchemaVersion, TableId};
use tokio::time::sleep;

use super::*;
use crate::UndoScope;
use crate::tests::{common, destination, events, fill, mark, scope, undo_of};

const ROWS_PER_PART: usize = 50;

fn settings(server: &SqlServer) -> UndoSettings {
    UndoSettings {
        range: RangeSettings::new(
            Source::stores(Vec::new()),
            ClusterAccess::default(),
            Bounds::default(),
        ),
        transactions: Vec::new(),
        condition: None,
        database: Some(destination(server)),
        script_path: PathBuf::new(),
        dry_run: false,
        overwrite_conflicts: false,
        skip_conflicts: false,
        conflicts_through: None,
        batch_rows: Some(ROWS_PER_PART),
        restart: false,
        undo_id: None,
        selection_text: "the mistake".to_owned(),
        memory: MemoryLimits::default(),
    }
}

async fn open(settings: &UndoSettings) -> Result<UndoInDatabase, Error> {
    UndoInDatabase::open(settings.database.as_ref().unwrap(), settings).await
}

async fn run(settings: &UndoSettings, plan: UndoPlan) -> Result<UndoReport, Error> {
    Box::pin(open(settings).await?.run(plan, settings, &Context::default())).await
}

/// Returns why the undo did not start or did not finish, without what it says about the changes.
fn cause(error: &Error) -> &UndoError {
    let Error::Undo(undo_error) = error else { panic!("{error:?}") };
    match undo_error {
        UndoError::NothingChanged { source } | UndoError::Stopped { source, .. } => {
            cause(source.downcast_ref().unwrap())
        }
        cause => cause,
    }
}

/// Returns how many changes are committed, and why the undo has stopped.
fn stopped(result: &Result<UndoReport, Error>) -> (u64, &UndoError) {
    let Err(error) = result else { panic!("{result:?}") };
    match error {
        Error::Undo(UndoError::Stopped { done, .. }) => (*done, cause(error)),
        _ => (0, cause(error)),
    }
}

/// Lets the undo pause inside its third part, until the test releases the lock `pause`.
async fn add_pause(settings: &UndoSettings) -> Session {
    add_pause_if(settings, "NEW.done_changes > 120").await
}

/// Like [`add_pause`], in each part whose change of the undo table meets `condition`.
async fn add_pause_if(settings: &UndoSettings, condition: &str) -> Session {
    let database = settings.database.as_ref().unwrap();
    let mut table = UndoTable::connect(database).await.unwrap();
    table.create_and_lock().await.unwrap();
    table.session.close().await;
    let mut session = Session::open(database).await.unwrap();
    let trigger = format!(
        "CREATE TRIGGER {SCHEMA}.pause BEFORE UPDATE ON {SCHEMA}.undo FOR EACH ROW \
         IF {condition} THEN DO GET_LOCK('pause', 60); END IF"
    );
    session.execute(&trigger).await.unwrap();
    take_pause(&mut session).await;
    session
}

async fn take_pause(session: &mut Session) {
    assert_eq!(session.fetch_number("SELECT GET_LOCK('pause', 30)").await.unwrap(), 1);
}

async fn release_pause(session: &mut Session) {
    assert_eq!(session.fetch_number("SELECT RELEASE_LOCK('pause')").await.unwrap(), 1);
}

async fn wait_for_pause(session: &mut Session) {
    let waiting = "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User lock'";
    while session.fetch_number(waiting).await.unwrap() == 0 {
        sleep(Duration::from_millis(20)).await;
    }
}

/// Returns the id of a row in `bank.accounts` that the undo updates.
fn updated_account(mut plan: UndoPlan) -> i64 {
    let mut id = None;
    let find = |_: &NetChange, change: GuardedChange| {
        if let (Some(row), Some(_)) = (&change.expected, &change.wanted)
            && change.table.table.name == "accounts"
            && let Some(Some(Value::Int(value))) = row.first()
        {
            id = Some(*value);
        }
        Ok(())
    };
    plan.for_each_change(find).unwrap();
    id.unwrap()
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_undo_resumes_after_a_kill_and_after_a_conflict() {
    let events = events("txn");
    let after = mark("txn", "t006");
    let through = mark("txn", "t012");
    let filter =
        || TableFilter::new(&["bank".into()], &[("churn".into(), "t0".into())], &[], &[]).unwrap();
    let plan = || {
        let scope = UndoScope { filter: filter(), ..scope(after, through) };
        undo_of(&events, scope, through, MemoryLimits::default())
    };
    let server = Mariadb::start().unwrap();
    fill(&server, &events, through).await;
    let mut settings = settings(&server);
    let mut other = add_pause(&settings).await;
    let done = || -> u64 {
        let sql = format!("SELECT done_changes FROM {SCHEMA}.undo");
        server.sql(&sql).unwrap().trim().parse().unwrap()
    };

    // Kill the undo inside a part. The parts before it stay.
    tokio::select! {
        result = run(&settings, plan()) => panic!("the undo did not pause: {result:?}"),
        () = wait_for_pause(&mut other) => {}
    }
    release_pause(&mut other).await;
    take_pause(&mut other).await;
    let done_before_kill = done();
    assert!((1..=120).contains(&done_before_kill), "{done_before_kill}");

    // Another undo is refused. With -restart, it is allowed, but finds rows that are already
    // undone.
    let mut another =
        UndoSettings { selection_text: "another mistake".to_owned(), ..settings.clone() };
    let refused = run(&another, plan()).await.unwrap_err();
    assert!(matches!(cause(&refused), UndoError::OtherUndo { .. }), "{refused}");
    another.restart = true;
    another.dry_run = true;
    let checked = run(&another, plan()).await.unwrap_err();
    assert!(matches!(cause(&checked), UndoError::RowChanged { .. }), "{checked}");

    // Resume. Meanwhile, somebody changes a row that is not undone yet.
    let account = updated_account(plan());
    let change_account = async {
        wait_for_pause(&mut other).await;
        let sql = format!("UPDATE bank.accounts SET owner = 'later' WHERE id = {account}");
        assert_eq!(other.execute(&sql).await.unwrap(), 1);
        release_pause(&mut other).await;
    };
    let (stopped_undo, ()) = tokio::join!(run(&settings, plan()), change_account);
    for result in [stopped_undo, run(&settings, plan()).await] {
        let (stopped_after, cause) = stopped(&result);
        let UndoError::RowChanged { row, .. } = cause else { panic!("{cause}") };
        assert_eq!(row, &format!("bank.accounts (id = {account})"));
        assert!(stopped_after > done_before_kill && stopped_after == done(), "{stopped_after}");
    }

    settings.skip_conflicts = true;
    let report = run(&settings, plan()).await.unwrap();
    assert_eq!((report.conflict_count, report.take_back), (1, None));
    assert_eq!(report.conflicts[0].row, format!("bank.accounts (id = {account})"));
    let state = server.sql(&format!("SELECT state FROM {SCHEMA}.undo")).unwrap();
    assert_eq!(state.trim(), "finished");

    let mut expected = fixtures::contents("txn", "t006").unwrap();
    let mut actual = server.dump_all().unwrap();
    let is_selected = |(schema, table): &(String, String)| filter().allows(schema, table);
    expected.tables.retain(|name, _| is_selected(name));
    actual.tables.retain(|name, _| is_selected(name));
    let mut actual = common(&expected, actual);
    let accounts = ("bank".to_owned(), "accounts".to_owned());
    let account = Some(account.to_string().into_bytes());
    for contents in [&mut expected, &mut actual] {
        let rows = &mut contents.tables.get_mut(&accounts).unwrap().rows;
        let count = rows.len();
        rows.retain(|row| row[0] != account);
        assert_eq!(rows.len(), count - 1);
    }
    assert_same(&expected, &actual, &Comparison::exact());

    // A second run finds only the row that is left.
    let again = run(&settings, plan()).await.unwrap();
    assert_eq!(again.outcome(), "0 rows came back, 1 are left");
    settings.skip_conflicts = false;
    settings.restart = true;
    let again = run(&settings, plan()).await.unwrap_err();
    assert!(matches!(cause(&again), UndoError::RowChanged { .. }), "{again}");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn in_tidb_an_undo_names_the_command_that_takes_it_back() {
    let events = events("seed");
    let after = mark("seed", "before_delete");
    let through = mark("seed", "before_drop");
    let server = Mariadb::start_with(&["--version=8.0.11-TiDB-v8.5.3"]).unwrap();
    fill(&server, &events, through).await;
    let plan = undo_of(&events, scope(after, through), through, MemoryLimits::default());
    let create = "CREATE TABLE mysql.tidb (VARIABLE_NAME VARCHAR(64) PRIMARY KEY, VARIABLE_VALUE \
                  VARCHAR(1024))";
    server.sql(&format!("{create}; INSERT INTO mysql.tidb VALUES ('cluster_id', '7')")).unwrap();
    let settings = settings(&server);
    let mut undo = open(&settings).await.unwrap();
    for (cluster, has_own_binlogs) in [(8, false), (7, true)] {
        undo.compare_clusters(ClusterId(cluster), &TlsConfig::default()).await;
        assert_eq!(undo.has_own_binlogs, has_own_binlogs);
    }
    let report = undo.run(plan, &settings, &Context::default()).await.unwrap();
    let command = report.take_back.unwrap();
    assert!(command.contains(&format!("-start {} -of-undo ", through.raw() + 1)), "{command}");
    let saved = server.sql(&format!("SELECT take_back FROM {SCHEMA}.undo")).unwrap();
    assert_eq!(saved.trim(), command);
}

#[test]
fn only_the_changes_of_the_named_undo_are_taken_back() {
    let mut events = events("txn");
    let after = mark("txn", "t006");
    let through = mark("txn", "t012");
    let table = TableBuilder::new(TableId(1 << 40), UNDO.name, SchemaVersion(1))
        .column("id", ColumnType::varchar(64))
        .primary_key(&["id"])
        .build();
    let table = TableRef { schema: SCHEMA.into(), table: Arc::new(table) };
    let row = vec![Some(Value::Text("undo-1".into()))];
    let mut count = 0;
    let transactions = events.iter_mut().filter_map(|event| match event {
        Event::Transaction(txn) if txn.commit_ts > after && txn.commit_ts <= through => Some(txn),
        _ => None,
    });
    for txn in transactions.step_by(3) {
        count += txn.changes.len() as u64;
        let kind = ChangeKind::Update { before: row.clone(), after: row.clone() };
        txn.changes.insert(0, RowChange { table: table.clone(), kind });
    }
    let selected = |id: &str| {
        let scope = UndoScope { undo_id: Some(id.to_owned()), ..scope(after, through) };
        undo_of(&events, scope, through, MemoryLimits::default()).report().selected_changes
    };
    assert!(count > 0);
    assert_eq!((selected("undo-1"), selected("undo-2")), (count, 0));
}

#[test]
fn a_dropped_table_does_not_matter_if_the_undo_did_not_change_it() {
    let after = mark("seed", "full_backup");
    let end = mark("seed", "end");
    let scope = UndoScope { undo_id: Some("undo-1".to_owned()), ..scope(after, end) };
    let plan = undo_of(&events("seed"), scope, end, MemoryLimits::default());
    assert!(plan.report().is_complete(), "{}", plan.report());
}

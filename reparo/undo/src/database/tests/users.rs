//! Undoes changes in parts while others use the same table. The table has a unique index.

use std::future::poll_fn;
use std::task::Poll;

use binlog_catalog::{Row, Transaction};
use binlog_types::StartTs;

use super::*;

pub(super) const USERS: i64 = 200;

pub(super) fn table(id: i64, name: &str, has_key: bool) -> TableRef {
    let mut table = TableBuilder::new(TableId(id), name, SchemaVersion(1))
        .column("id", ColumnType::int())
        .column("email", ColumnType::varchar(50));
    if has_key {
        table = table.primary_key(&["id"]).unique("email", &["email"]);
    }
    TableRef { schema: "shop".into(), table: Arc::new(table.build()) }
}

pub(super) fn row(id: i64, email: &str) -> Row {
    vec![Some(Value::Int(id)), Some(Value::Text(email.to_owned().into()))]
}

/// Plans to undo a transaction that did `kind` to each user.
pub(super) fn plan(table: &TableRef, kind: impl Fn(i64) -> ChangeKind) -> UndoPlan {
    let changes = (1..=USERS).map(|id| RowChange { table: table.clone(), kind: kind(id) });
    let transaction = Transaction {
        start_ts: StartTs::new(9),
        commit_ts: CommitTs::new(10),
        schema_version: SchemaVersion(1),
        chunk: binlog_catalog::Chunk::WHOLE,
        changes: changes.collect(),
    };
    let through = CommitTs::new(20);
    undo_of(
        &[Event::Transaction(transaction)],
        scope(CommitTs::ZERO, through),
        through,
        MemoryLimits::default(),
    )
}

/// The mistake gave each user another email.
pub(super) fn changed_emails() -> UndoPlan {
    plan(&table(1, "users", true), |id| ChangeKind::Update {
        before: row(id, &format!("old{id}")),
        after: row(id, &format!("new{id}")),
    })
}

/// The mistake deleted all users.
pub(super) fn deleted_users() -> UndoPlan {
    plan(&table(1, "users", true), |id| ChangeKind::Delete(row(id, &format!("old{id}"))))
}

/// Starts a server whose users have the emails that `email` returns.
pub(super) fn server(email: impl Fn(i64) -> Option<String>) -> SqlServer {
    let server = Mariadb::start().unwrap();
    let create = "CREATE DATABASE shop; CREATE TABLE shop.users (id INT PRIMARY KEY, email \
                  VARCHAR(50) UNIQUE); CREATE TABLE shop.log (id INT, email VARCHAR(50))";
    server.sql(create).unwrap();
    let rows: Vec<String> =
        (1..=USERS).filter_map(|id| Some(format!("({id}, '{}')", email(id)?))).collect();
    if !rows.is_empty() {
        server.sql(&format!("INSERT INTO shop.users VALUES {}", rows.join(","))).unwrap();
    }
    server
}

pub(super) fn count(server: &SqlServer, condition: &str) -> i64 {
    server.sql(&format!("SELECT COUNT(*) FROM {condition}")).unwrap().trim().parse().unwrap()
}

fn done(server: &SqlServer) -> u64 {
    let sql = format!("SELECT MAX(done_changes) FROM {SCHEMA}.undo");
    server.sql(&sql).ok().and_then(|text| text.trim().parse().ok()).unwrap_or(0)
}

/// Runs until so many changes are done.
pub(super) async fn run_until(
    settings: &UndoSettings,
    plan: UndoPlan,
    server: &SqlServer,
    stop: u64,
) -> Result<UndoReport, Error> {
    // If the server answers at once, the undo commits a whole part without yielding. So the next
    // part has to pause.
    let is_next_part =
        format!("OLD.done_changes >= {stop} AND NEW.done_changes > OLD.done_changes");
    let mut other = add_pause_if(settings, &is_next_part).await;
    let shutdown = async {
        tokio::select! {
            () = poll_fn(|_| if done(server) >= stop { Poll::Ready(()) } else { Poll::Pending }) => {}
            () = wait_for_pause(&mut other) => {}
        }
    };
    let context = Context::default();
    let result =
        context.run_until(shutdown, open(settings).await?.run(plan, settings, &context)).await;
    server.sql(&format!("DROP TRIGGER {SCHEMA}.pause")).unwrap();
    result
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_finished_undo_is_not_repeated() {
    let server = server(|_| None);
    let settings = settings(&server);
    let log = table(2, "log", false);
    let plan = || plan(&log, |id| ChangeKind::Delete(row(id, "x")));
    // The signal comes directly after the last part.
    run_until(&settings, plan(), &server, USERS as u64).await.unwrap();
    let again = run(&settings, plan()).await.unwrap_err();
    assert!(matches!(cause(&again), UndoError::AlreadyRun { .. }), "{again}");
    assert_eq!(count(&server, "shop.log"), USERS);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_interrupted_undo_loses_no_rows_and_resumes_after_another_one() {
    let server = server(|id| Some(format!("new{id}")));
    let mut settings = settings(&server);
    let result = run_until(&settings, changed_emails(), &server, 100).await;
    assert!(matches!(stopped(&result), (100, UndoError::Signal)), "{result:?}");
    assert_eq!(count(&server, "shop.users"), USERS);

    let mut other =
        UndoSettings { selection_text: "another mistake".to_owned(), ..settings.clone() };
    let log = table(2, "log", false);
    let other_plan = || plan(&log, |id| ChangeKind::Delete(row(id, "x")));
    let refused = run(&other, other_plan()).await.unwrap_err();
    assert!(matches!(cause(&refused), UndoError::OtherUndo { .. }), "{refused}");
    other.restart = true;
    run(&other, other_plan()).await.unwrap();

    // Meanwhile, somebody deletes a user whose email is not undone yet.
    server.sql("DELETE FROM shop.users WHERE email LIKE 'new%' LIMIT 1").unwrap();
    let result = run(&settings, changed_emails()).await;
    assert!(matches!(stopped(&result), (100, UndoError::RowChanged { .. })), "{result:?}");
    settings.skip_conflicts = true;
    let report = run(&settings, changed_emails()).await.unwrap();
    assert_eq!((report.conflict_count, report.conflicts.len()), (1, 1), "{report}");
    assert_eq!(count(&server, "shop.users WHERE email = CONCAT('old', id)"), USERS - 1);
    assert_eq!(count(&server, "shop.users"), USERS - 1);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_email_that_another_user_has_now_is_a_conflict() {
    let server = server(|_| None);
    let mut settings = settings(&server);
    server.sql("INSERT INTO shop.users VALUES (1000, 'OLD7')").unwrap();
    let result = run(&settings, deleted_users()).await;
    let (0, UndoError::UniqueValueTaken { row, reason }) = stopped(&result) else {
        panic!("{result:?}")
    };
    assert_eq!(row, "shop.users (id = 7)");
    assert!(reason.contains("index email"), "{reason}");
    assert_eq!(count(&server, "shop.users"), 1);

    settings.skip_conflicts = true;
    for dry_run in [true, false] {
        settings.dry_run = dry_run;
        let report = run(&settings, deleted_users()).await.unwrap();
        assert_eq!((report.conflict_count, report.conflicts.len()), (1, 1), "{report}");
        assert_eq!(report.conflicts[0].row, "shop.users (id = 7)");
    }
    assert_eq!(count(&server, "shop.users WHERE email = CONCAT('old', id)"), USERS - 1);
}

/// Somebody registers again while the undo runs.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_email_that_is_taken_during_the_undo_is_a_conflict() {
    let server = server(|_| None);
    let mut settings = settings(&server);
    let mut other = add_pause(&settings).await;
    let register = async {
        wait_for_pause(&mut other).await;
        other.execute("INSERT INTO shop.users VALUES (1000, 'old200')").await.unwrap();
        release_pause(&mut other).await;
    };
    let (result, ()) = tokio::join!(run(&settings, deleted_users()), register);
    assert!(matches!(stopped(&result), (150, UndoError::UniqueValueTaken { .. })), "{result:?}");
    settings.skip_conflicts = true;
    let report = run(&settings, deleted_users()).await.unwrap();
    assert_eq!((report.conflict_count, report.conflicts.len()), (1, 1), "{report}");
    assert_eq!(count(&server, "shop.users WHERE email = CONCAT('old', id)"), USERS - 1);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn with_leave_conflicts_an_undo_starts_although_a_row_has_changed() {
    let server = server(|id| Some(format!("new{id}")));
    let settings = UndoSettings { skip_conflicts: true, ..settings(&server) };
    server.sql("UPDATE shop.users SET email = 'mine' WHERE id = 7").unwrap();
    let report = run(&settings, changed_emails()).await.unwrap();
    assert_eq!((report.conflict_count, report.conflicts.len()), (1, 1), "{report}");
    assert_eq!(count(&server, "shop.users WHERE email = CONCAT('old', id)"), USERS - 1);
    assert_eq!(count(&server, "shop.users WHERE email = 'mine'"), 1);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_signal_ends_an_undo_inside_a_part() {
    let server = server(|id| Some(format!("new{id}")));
    let settings = settings(&server);
    let mut other = add_pause(&settings).await;
    let undo = open(&settings).await.unwrap();
    let result = {
        let context = Context::default();
        let result = context
            .run_until(wait_for_pause(&mut other), undo.run(changed_emails(), &settings, &context));
        tokio::time::timeout(Duration::from_secs(20), result)
            .await
            .expect("the signal has no effect")
    };
    assert!(matches!(stopped(&result), (100, UndoError::Signal)), "{result:?}");
    // Nobody has released the pause. The server has ended the part at once.
    assert_eq!(count(&server, "shop.users WHERE email LIKE 'old%'"), 100);
    release_pause(&mut other).await;
    run(&settings, changed_emails()).await.unwrap();
    assert_eq!(count(&server, "shop.users WHERE email = CONCAT('old', id)"), USERS);
}

/// Email number `id + 1` for each user, so that nobody can get the old one back before the next
/// user has.
pub(super) fn moved_email(id: i64) -> String {
    format!("old{}", id % USERS + 1)
}

pub(super) fn moved_emails() -> UndoPlan {
    plan(&table(1, "users", true), |id| ChangeKind::Update {
        before: row(id, &format!("old{id}")),
        after: row(id, &moved_email(id)),
    })
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn rows_that_exchange_unique_values_change_together() {
    let server = server(|id| Some(moved_email(id)));
    let mut settings = settings(&server);
    // User 8 cannot get the old email back, so user 9 cannot, either, and so on.
    server.sql("UPDATE shop.users SET email = 'mine' WHERE id = 7").unwrap();
    server.sql("INSERT INTO shop.users VALUES (1000, 'old8')").unwrap();
    settings.skip_conflicts = true;
    let report = run(&settings, moved_emails()).await.unwrap();
    assert_eq!(report.conflict_count, USERS as u64, "{report}");
    assert_eq!(count(&server, "shop.users WHERE email = CONCAT('old', id % 200 + 1)"), USERS - 1);

    server.sql("DELETE FROM shop.users WHERE id = 1000").unwrap();
    let report = run(&settings, moved_emails()).await.unwrap();
    assert_eq!(report.outcome(), "0 rows came back, 200 are left");
    assert_eq!(report.conflicts[0].row, "shop.users (id = 7)");
    assert_eq!(count(&server, "shop.users WHERE email = 'mine'"), 1);

    server.sql("UPDATE shop.users SET email = 'old8' WHERE id = 7").unwrap();
    let report = run(&settings, moved_emails()).await.unwrap();
    assert_eq!(report.outcome(), "200 rows came back, 0 are left");
    assert_eq!(count(&server, "shop.users WHERE email = CONCAT('old', id)"), USERS);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_row_does_not_take_a_value_from_itself() {
    // The collation treats é and e as equal.
    let server = server(|id| Some(format!("e{id}")));
    let changes = plan(&table(1, "users", true), |id| ChangeKind::Update {
        before: row(id, &format!("é{id}")),
        after: row(id, &format!("e{id}")),
    });
    run(&settings(&server), changes).await.unwrap();
    assert_eq!(count(&server, "shop.users WHERE BINARY email = CONCAT('é', id)"), USERS);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_column_that_no_binlog_knows_keeps_its_values() {
    let server = server(|id| Some(moved_email(id)));
    server.sql("ALTER TABLE shop.users ADD note VARCHAR(9) DEFAULT 'new'").unwrap();
    for batch_rows in [None, Some(ROWS_PER_PART)] {
        let settings = UndoSettings { batch_rows, ..settings(&server) };
        // These rows would have to be deleted and inserted again.
        let refused = run(&settings, moved_emails()).await;
        let (0, UndoError::UnknownColumns { columns, .. }) = stopped(&refused) else {
            panic!("{refused:?}")
        };
        assert_eq!(columns, "note");
    }
    assert_eq!(count(&server, "shop.users WHERE note = 'new'"), USERS);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn foreign_keys_that_the_undo_may_break_are_noted() {
    let server = server(|id| Some(format!("new{id}")));
    server
        .sql(
            "CREATE TABLE shop.orders (id INT PRIMARY KEY, user INT, FOREIGN KEY (user) REFERENCES \
             shop.users (id))",
        )
        .unwrap();
    let created_users =
        plan(&table(1, "users", true), |id| ChangeKind::Insert(row(id, &format!("new{id}"))));
    let settings = UndoSettings { dry_run: true, ..settings(&server) };
    let report = run(&settings, created_users).await.unwrap();
    assert!(
        report.notes.iter().any(|note| note.starts_with("shop.orders refers to shop.users.")),
        "{report}"
    );
}

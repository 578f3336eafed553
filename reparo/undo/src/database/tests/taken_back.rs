//! Takes undos back. Triggers collect what an undo changes, and the test makes the binlogs of it
//! that TiDB would write.

use binlog_catalog::Transaction;
use binlog_types::StartTs;

use super::users::{
    changed_emails, count, moved_email, moved_emails, row, run_until, server, table,
};
use super::*;

/// The commit_ts of the undo's first transaction.
const UNDO_TS: u64 = 100;

/// Collects the changes of `shop.users`, with the state of the undo after their transaction.
fn collect_changes(server: &SqlServer) {
    let trigger = |event: &str, old: &str, new: &str| {
        format!(
            "CREATE TRIGGER shop.{event} AFTER {event} ON shop.users FOR EACH ROW INSERT INTO \
             shop.changes SELECT NULL, id, done_changes, {old}, {new} FROM {SCHEMA}.undo ORDER BY \
             state = 'abandoned', done_changes DESC LIMIT 1;"
        )
    };
    let old = "OLD.id, OLD.email";
    let new = "NEW.id, NEW.email";
    let none = "NULL, NULL";
    let sql = format!(
        "CREATE TABLE shop.changes (position INT AUTO_INCREMENT PRIMARY KEY, undo_id VARCHAR(64), \
         done INT, old_id INT, old_email VARCHAR(50), new_id INT, new_email VARCHAR(50)); {}{}{}",
        trigger("INSERT", none, new),
        trigger("UPDATE", old, new),
        trigger("DELETE", old, none)
    );
    server.sql(&sql).unwrap();
}

/// Returns the id of the undo, and its binlogs: one transaction for each part.
fn binlogs(server: &SqlServer) -> (String, Vec<Event>) {
    let undo_table = TableBuilder::new(TableId(9), UNDO.name, SchemaVersion(1))
        .column("id", ColumnType::varchar(64))
        .primary_key(&["id"])
        .build();
    let undo_table = TableRef { schema: SCHEMA.into(), table: Arc::new(undo_table) };
    let users = table(1, "users", true);
    let mut id = String::new();
    let mut parts = Vec::<(String, Vec<RowChange>)>::new();
    let changes = "SELECT undo_id, done, old_id, old_email, new_id, new_email FROM shop.changes \
                   ORDER BY position";
    for line in server.sql(changes).unwrap().lines() {
        let [undo, done, old_id, old_email, new_id, new_email] =
            line.split('\t').collect::<Vec<_>>()[..]
        else {
            panic!("{line}")
        };
        undo.clone_into(&mut id);
        let image = |id: &str, email| id.parse().ok().map(|id| row(id, email));
        let kind = match (image(old_id, old_email), image(new_id, new_email)) {
            (Some(before), Some(after)) => ChangeKind::Update { before, after },
            (Some(before), None) => ChangeKind::Delete(before),
            (None, after) => ChangeKind::Insert(after.unwrap()),
        };
        if parts.last().is_none_or(|(last, _)| last != done) {
            let undo_row = || vec![Some(Value::Text(undo.to_owned().into()))];
            let kind = ChangeKind::Update { before: undo_row(), after: undo_row() };
            parts.push((done.to_owned(), vec![RowChange { table: undo_table.clone(), kind }]));
        }
        parts.last_mut().unwrap().1.push(RowChange { table: users.clone(), kind });
    }
    let transaction = |(ts, (_, changes))| {
        Event::Transaction(Transaction {
            start_ts: StartTs::new(ts),
            commit_ts: CommitTs::new(ts),
            schema_version: SchemaVersion(1),
            chunk: binlog_catalog::Chunk::WHOLE,
            changes,
        })
    };
    (id, (UNDO_TS..).zip(parts).map(transaction).collect())
}

/// Plans to take back the undo with this id.
fn plan_back(id: &str, events: &[Event]) -> UndoPlan {
    let through = CommitTs::new(UNDO_TS + 1000);
    let scope =
        UndoScope { undo_id: Some(id.to_owned()), ..scope(CommitTs::new(UNDO_TS - 1), through) };
    undo_of(events, scope, through, MemoryLimits::default())
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_undo_is_taken_back_and_the_changes_of_others_stay() {
    // In the second round, the rows exchange their unique values.
    for (mistake, email, is_one_unit) in [
        (changed_emails as fn() -> UndoPlan, (|id| format!("new{id}")) as fn(i64) -> String, false),
        (moved_emails, moved_email, true),
    ] {
        let server = server(|id| Some(email(id)));
        let settings = settings(&server);
        // Creates the undo table.
        drop(open(&settings).await.unwrap());
        collect_changes(&server);
        let before = server.dump(&["shop"]).unwrap().tables;
        // Only the undo of `changed_emails` is interrupted.
        let stop = if is_one_unit { 400 } else { 100 };
        let result = run_until(&settings, mistake(), &server, stop).await;
        assert!(is_one_unit || matches!(stopped(&result), (_, UndoError::Signal)), "{result:?}");
        let (id, mut events) = binlogs(&server);
        let undone = "shop.users WHERE email = CONCAT('old', id)";
        assert!(count(&server, undone) >= 100);

        // Somebody changes a row after the undo.
        let user: i64 =
            server.sql(&format!("SELECT MIN(id) FROM {undone}")).unwrap().trim().parse().unwrap();
        let kind = ChangeKind::Update {
            before: row(user, &format!("old{user}")),
            after: row(user, "mine"),
        };
        let later = RowChange { table: table(1, "users", true), kind };
        let set_email = |email: &str| {
            server
                .sql(&format!("UPDATE shop.users SET email = '{email}' WHERE id = {user}"))
                .unwrap()
        };
        set_email("mine");
        let Some(Event::Transaction(last)) = events.last().cloned() else { panic!("no binlogs") };
        let commit_ts = last.commit_ts.ts().next().into();
        events.push(Event::Transaction(Transaction { commit_ts, changes: vec![later], ..last }));

        let back = UndoSettings {
            undo_id: Some(id.clone()),
            selection_text: "back".to_owned(),
            skip_conflicts: true,
            ..settings.clone()
        };
        let report = run(&back, plan_back(&id, &events)).await.unwrap();
        assert_eq!(report.conflicts[0].row, format!("shop.users (id = {user})"), "{report}");
        assert_eq!(count(&server, "shop.users WHERE email = 'mine'"), 1);
        if is_one_unit {
            assert_eq!(report.outcome(), "0 rows came back, 200 are left");
            set_email(&format!("old{user}"));
            events.pop();
            run(&back, plan_back(&id, &events)).await.unwrap();
        } else {
            set_email(&email(user));
        }
        let after = server.dump(&["shop"]).unwrap().tables;
        let users = ("shop".to_owned(), "users".to_owned());
        assert_eq!(after[&users], before[&users], "{report}");

        // The undo that was taken back does not resume.
        let resumed = run(&settings, mistake()).await;
        assert!(matches!(stopped(&resumed), (0, UndoError::AlreadyRun { .. })), "{resumed:?}");
    }
}

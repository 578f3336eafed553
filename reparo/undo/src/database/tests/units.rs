//! Units meet what no binlog shows: writes during the undo, and DDL after its plan.

use binlog_catalog::{Chunk, Transaction};
use binlog_render::masks::Masks;
use binlog_types::StartTs;

use super::users::{USERS, count, moved_email, moved_emails, plan, row, run_until, server, table};
use super::*;
use crate::UndoBuilder;
use crate::sql::write_zone::WriteZone;
use crate::tests::sql_of;

const SIDE: &str = "tidb_binlog_reparo.undo_rows_1";

fn skipping(server: &SqlServer) -> UndoSettings {
    UndoSettings { skip_conflicts: true, ..settings(server) }
}

/// Runs a plan that may skip rows as a script, in one transaction, and in parts. Each time,
/// `prepare` makes the tables, and `check` gets the last line.
async fn in_each_way(
    server: &SqlServer,
    prepare: &str,
    plan: impl Fn() -> UndoPlan,
    check: impl Fn(&str),
) {
    let reset = || {
        let drop = format!("DROP DATABASE IF EXISTS {SCHEMA}; DROP DATABASE IF EXISTS shop");
        server.sql(&format!("{drop}; CREATE DATABASE shop; USE shop; {prepare}")).unwrap();
    };
    reset();
    let mut script = plan();
    script.rules.skip_conflicts = true;
    let shown = server.sql(&sql_of(&mut script)).unwrap();
    check(shown.trim_end().rsplit('\t').next().unwrap());
    for batch_rows in [None, Some(7)] {
        reset();
        let settings = UndoSettings { batch_rows, ..skipping(server) };
        check(&run(&settings, plan()).await.unwrap().outcome());
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_row_keeps_its_new_key_if_the_old_one_or_its_unique_value_is_taken() {
    let moved_keys = || {
        plan(&table(1, "users", true), |id| ChangeKind::Update {
            before: row(id, &format!("old{id}")),
            after: row(-id, &format!("new{id}")),
        })
    };
    let rows: Vec<String> = (1..=USERS).map(|id| format!("(-{id}, 'new{id}')")).collect();
    let prepare = format!(
        "CREATE TABLE users (id INT PRIMARY KEY, email VARCHAR(50) UNIQUE); \
         INSERT INTO users VALUES (7, 'stranger'), (1000, 'old9'), {}",
        rows.join(",")
    );
    for server in SqlServer::both().unwrap() {
        let check = |last_line: &str| {
            assert_eq!(last_line, "396 rows came back, 4 are left");
            let wrong = server.sql("SELECT id FROM shop.users WHERE id < 0 ORDER BY id");
            assert_eq!(wrong.unwrap(), "-9\n-7\n");
            assert_eq!(count(&server, "shop.users"), USERS + 2);
        };
        in_each_way(&server, &prepare, moved_keys, check).await;
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_large_unit_saves_what_it_removes_and_resumes() {
    let server = server(|id| Some(moved_email(id)));
    let mut settings = settings(&server);
    let error = run_until(&settings, moved_emails(), &server, 100).await.unwrap_err();
    assert!(error.to_string().contains("`undo_rows_1` has them"), "{error}");
    assert_eq!(count(&server, "shop.users"), 100);
    assert_eq!(count(&server, &format!("{SIDE} WHERE state = 'removed'")), 100);

    settings.batch_rows = Some(1000);
    let report = run(&settings, moved_emails()).await.unwrap();
    assert_eq!(report.outcome(), "200 rows came back, 0 are left");
    assert_eq!(count(&server, "shop.users WHERE email = CONCAT('old', id)"), USERS);
    assert_eq!(count(&server, SIDE), 0);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_row_that_cannot_return_stays_in_the_side_table() {
    let server = server(|id| Some(moved_email(id)));
    let settings = skipping(&server);
    run_until(&settings, moved_emails(), &server, 100).await.unwrap_err();
    server.sql("INSERT INTO shop.users VALUES (1000, 'old5')").unwrap();
    server.sql("DELETE FROM shop.users WHERE id = 150").unwrap();
    // Only the side table tells the third run that user 150 must not return.
    run_until(&settings, moved_emails(), &server, 200).await.unwrap_err();
    let report = run(&settings, moved_emails()).await.unwrap();
    assert_eq!(report.outcome(), "198 rows came back, 2 are left");
    assert_eq!(count(&server, "shop.users WHERE id IN (5, 150)"), 0);

    let (_, query) = report.notes.last().unwrap().rsplit_once(": ").unwrap();
    let saved = server.sql(query).unwrap();
    let insert = "INSERT INTO `shop`.`users` (`id`,`email`) VALUES";
    assert!(saved.contains(&format!("removed\t{insert} (5,'old6')\n")), "{saved}");
    assert!(saved.contains(&format!("left\t{insert} (5,'old5')\n")), "{saved}");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_large_unit_that_is_being_skipped_stays_whole_after_an_interruption() {
    let server = server(|id| Some(moved_email(id)));
    let settings = skipping(&server);
    server.sql("UPDATE shop.users SET email = 'mine' WHERE id = 7").unwrap();
    run_until(&settings, moved_emails(), &server, 100).await.unwrap_err();
    let report = run(&settings, moved_emails()).await.unwrap();
    assert_eq!(report.outcome(), "0 rows came back, 200 are left");
    assert!(report.to_string().contains("\n200 of the conflicts are in shop."), "{report}");
    assert_eq!(count(&server, "shop.users WHERE email = CONCAT('old', id % 200 + 1)"), USERS - 1);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_unit_that_does_not_fit_into_memory_is_undone_or_left_whole() {
    let long = "x".repeat(30_000);
    let server = server(|id| Some(moved_email(id)));
    let widen = "ALTER TABLE shop.users MODIFY email TEXT; \
                 UPDATE shop.users SET email = CONCAT(email, REPEAT('x', 30000))";
    server.sql(widen).unwrap();
    let mistake = || {
        plan(&table(1, "users", true), |id| ChangeKind::Update {
            before: row(id, &format!("old{}{long}", id + 2)),
            after: row(id, &(moved_email(id) + &long)),
        })
    };
    // The last statement of the unit fails.
    server.sql(&format!("INSERT INTO shop.users VALUES (1000, 'old201{long}')")).unwrap();
    let settings = UndoSettings { batch_rows: None, ..skipping(&server) };
    let undone = "shop.users WHERE email LIKE CONCAT('old', id + 2, 'x%')";
    assert_eq!(
        run(&settings, mistake()).await.unwrap().outcome(),
        "1 rows came back, 199 are left"
    );
    assert_eq!((count(&server, undone), count(&server, "shop.users")), (1, USERS + 1));

    server.sql("DELETE FROM shop.users WHERE id = 1000").unwrap();
    let report = run(&skipping(&server), mistake()).await.unwrap();
    assert_eq!(report.outcome(), "199 rows came back, 0 are left");
    assert_eq!(count(&server, undone), USERS);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_value_is_not_cut_for_a_column_that_was_narrowed_after_the_plan() {
    let server = server(|_| None);
    for (name, has_key) in [("users", true), ("log", false)] {
        let deleted = || {
            plan(&table(1, name, has_key), |id| ChangeKind::Delete(row(id, &format!("{id}-old"))))
        };
        let table = format!("shop.{name}");
        server.sql(&format!("ALTER TABLE {table} MODIFY email VARCHAR(6)")).unwrap();
        for skips in [false, true] {
            let mut script = deleted();
            script.rules.skip_conflicts = skips;
            server.sql(&sql_of(&mut script)).unwrap_err();
        }
        let mut settings =
            UndoSettings { batch_rows: None, selection_text: table.clone(), ..settings(&server) };
        let refused = run(&settings, deleted()).await;
        assert!(matches!(stopped(&refused), (0, UndoError::DoesNotFit { .. })), "{refused:?}");
        assert_eq!(count(&server, &table), 0);

        settings.skip_conflicts = true;
        let report = run(&settings, deleted()).await.unwrap();
        assert_eq!(report.outcome(), "99 rows came back, 101 are left");
        assert_eq!(count(&server, &table), 99);
    }
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_script_cuts_no_value_of_a_keyless_row_with_ignore_or_in_lax_mode() {
    let log = || {
        TableBuilder::new(TableId(1), "log", SchemaVersion(1))
            .column("id", ColumnType::int())
            .column("email", ColumnType::varchar(50))
            .column("next", ColumnType::int())
    };
    let unique = log().unique("next", &["next"]).build();
    let mut generated = log().build();
    generated.columns[2].generated_expr = "`id` + 1".to_owned();
    for server in SqlServer::both().unwrap() {
        server.sql("CREATE DATABASE shop").unwrap();
        for (log, next) in [(&unique, "UNIQUE"), (&generated, "AS (id + 1)")] {
            let log = TableRef { schema: "shop".into(), table: Arc::new(log.clone()) };
            let row = |id| [row(id, &format!("{id}-old")), vec![Some(Value::Int(id + 1))]].concat();
            let mut script = plan(&log, |id| ChangeKind::Delete(row(id)));
            script.rules.skip_conflicts = true;
            let script = sql_of(&mut script);
            let create = format!("CREATE TABLE shop.log (id INT, email CHAR(6), next INT {next})");
            server.sql(&create).unwrap();
            server.sql(&script).unwrap_err();
            assert_eq!(count(&server, "shop.log"), 0);

            server.sql("ALTER TABLE shop.log MODIFY email CHAR(7)").unwrap();
            server.sql(&script).unwrap();
            assert_eq!(count(&server, "shop.log"), USERS);
            // The warnings about duplicates are no reason to stop.
            server.sql("DELETE FROM shop.log WHERE id % 2").unwrap();
            server.sql(&script).unwrap();
            server.sql("DROP TABLE shop.log").unwrap();
        }
    }
}

#[test]
fn the_units_of_a_script_share_their_statements() {
    // A keyless row keeps a DELETE of its own, in case its fingerprint finds nothing.
    for (has_key, most_lines) in [(true, 200), (false, 600)] {
        let mut script = plan(&table(1, "users", has_key), |id| ChangeKind::Update {
            before: row(id, &format!("old{id}")),
            after: row(-id, &format!("new{id}")),
        });
        script.rules.skip_conflicts = true;
        let lines = sql_of(&mut script).lines().count();
        assert!(lines <= most_lines, "{lines}");
    }
}

/// A table with an index on the hour of a TIMESTAMP.
fn visits(has_key: bool, is_stored: bool) -> TableRef {
    let visits = TableBuilder::new(TableId(1), "visits", SchemaVersion(1))
        .column("id", ColumnType::int())
        .column("at", ColumnType::timestamp(3))
        .column("hour", ColumnType::int())
        .unique("hour", &["hour", "id"]);
    let mut visits = if has_key { visits.primary_key(&["id"]) } else { visits }.build();
    visits.columns[2].generated_expr = "hour(`at`)".to_owned();
    visits.columns[2].generated_stored = is_stored;
    TableRef { schema: "shop".into(), table: Arc::new(visits) }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_generated_column_is_computed_in_the_zone_that_wrote_it() {
    for server in SqlServer::both().unwrap() {
        for (has_key, kind) in [(false, "STORED"), (true, "STORED"), (true, "VIRTUAL")] {
            let is_stored = kind == "STORED";
            let visits = visits(has_key, is_stored);
            let at = visits.table.columns[1].value_of(b"2020-01-01 20:00:00.250").unwrap();
            // Row 7 was written in a third zone, the other odd ones in UTC.
            let hour = |id: i64| Value::Int(if id == 7 { 9 } else { 4 + id % 2 * 16 });
            let row =
                |id| vec![Some(Value::Int(id)), Some(at.clone()), is_stored.then(|| hour(id))];
            let key = if has_key { "PRIMARY KEY" } else { "" };
            let prepare = format!(
                "SET GLOBAL time_zone = '+08:00'; CREATE TABLE visits (id INT {key}, \
                 at TIMESTAMP(3) NULL, hour INT AS (HOUR(at)) {kind}, UNIQUE (hour, id))"
            );
            let check = |last_line: &str| {
                let left = i64::from(is_stored);
                let back = USERS - left;
                assert_eq!(last_line, format!("{back} rows came back, {left} are left"));
                let hour = if is_stored { "4 + id % 2 * 16" } else { "4" };
                let right = format!(
                    "SET time_zone = '+08:00'; SELECT COUNT(*) FROM shop.visits FORCE INDEX (hour) \
                     WHERE hour = {hour} AND UNIX_TIMESTAMP(at) = 1577908800.25"
                );
                assert_eq!(server.sql(&right).unwrap(), format!("{back}\n"));
            };
            let deleted = || plan(&visits, |id| ChangeKind::Delete(row(id)));
            if !is_stored {
                let all_are_left = |line: &str| assert_eq!(line, "0 rows came back, 200 are left");
                in_each_way(&server, &prepare, deleted, all_are_left).await;
            }
            let with_zone = || {
                let mut plan = deleted();
                // Stored values count for more than the user's choice.
                plan.schedule.chosen_zone = has_key.then_some(WriteZone::Server);
                plan
            };
            in_each_way(&server, &prepare, with_zone, check).await;
        }
    }
}

/// One user is new, one is gone, and three have passed their emails on.
fn small_mistake(planner: PlanVersion) -> UndoPlan {
    let users = table(1, "users", true);
    let update =
        |id, before, after| ChangeKind::Update { before: row(id, before), after: row(id, after) };
    let kinds = [
        ChangeKind::Insert(row(5, "e")),
        update(1, "a", "b"),
        update(2, "b", "c"),
        update(3, "c", "a"),
        ChangeKind::Delete(row(4, "d")),
    ];
    let commit_ts = CommitTs::new(10);
    let transaction = Transaction {
        start_ts: StartTs::new(9),
        commit_ts,
        schema_version: SchemaVersion(1),
        chunk: Chunk::WHOLE,
        changes: kinds.map(|kind| RowChange { table: users.clone(), kind }).into(),
    };
    let scope = scope(CommitTs::ZERO, commit_ts);
    let mut builder = UndoBuilder::with(planner, scope, MemoryLimits::default());
    builder.add_event(&Event::Transaction(transaction)).unwrap();
    builder.finish(commit_ts, &Masks::default()).unwrap()
}

const SMALL_BEFORE: &str = "1\ta\n2\tb\n3\tc\n4\td\n";

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_undo_without_units_resumes_in_its_own_order() {
    let server = server(|_| None);
    server.sql("INSERT INTO shop.users VALUES (1, 'b'), (2, 'c'), (3, 'a'), (5, 'e')").unwrap();
    let settings = UndoSettings { batch_rows: Some(1), ..settings(&server) };
    // The exchange is one transaction, and counts once for each row.
    for done in [1, 4] {
        let result = run_until(&settings, small_mistake(PlanVersion::Rows), &server, done).await;
        assert_eq!(stopped(&result).0, done);
        assert_eq!(count(&server, "shop.users"), 3);
    }
    assert_eq!(open(&settings).await.unwrap().earlier_run().planner, PlanVersion::Rows);
    run(&settings, small_mistake(PlanVersion::Rows)).await.unwrap();
    assert_eq!(server.sql("SELECT * FROM shop.users ORDER BY id").unwrap(), SMALL_BEFORE);
}

/// The fixture has version 3 of the digest and version 1 of the side table. It must never change.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_frozen_undo_resumes_inside_its_unit() {
    let server = server(|_| None);
    let settings = UndoSettings { batch_rows: Some(1), ..settings(&server) };
    let fixture = fixtures::testdata_dir().join("formats/undo-rows-1.sql");
    server.sql(&std::fs::read_to_string(fixture).unwrap()).unwrap();
    assert_eq!(count(&server, "shop.users"), 1);
    let report = run(&settings, small_mistake(PlanVersion::Units)).await.unwrap();
    assert_eq!(report.outcome(), "5 rows came back, 0 are left");
    assert_eq!(server.sql("SELECT * FROM shop.users ORDER BY id").unwrap(), SMALL_BEFORE);
    assert_eq!(count(&server, SIDE), 0);
}

//! An application writes for an hour, and accidents happen beside it.

use std::sync::Arc;

use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Ddl, RowChange, SchemaChange, TableBuilder, TableRef, Value,
};
use binlog_types::{JobId, SchemaVersion, TableId, Ts};

use super::*;

const HOUR: u64 = 3_600_000;

fn ts(millis: u64) -> Ts {
    Ts::compose(1000 * HOUR + millis, 0)
}

fn table(name: &str) -> TableRef {
    let builder = TableBuilder::new(TableId(name.len() as i64), name, SchemaVersion(1))
        .column("id", ColumnType::int());
    TableRef { schema: "d".into(), table: Arc::new(builder.primary_key(&["id"]).build()) }
}

fn transaction(
    millis: u64,
    kind: fn(binlog_catalog::Row) -> ChangeKind,
    parts: &[(&str, u64)],
) -> Event {
    let changes = parts.iter().flat_map(|(name, rows)| {
        let table = table(name);
        (0..*rows).map(move |row| RowChange {
            table: table.clone(),
            kind: kind(vec![Some(Value::UInt(millis * 1000 + row))]),
        })
    });
    Event::Transaction(Transaction {
        start_ts: ts(millis).prev().into(),
        commit_ts: ts(millis).into(),
        schema_version: SchemaVersion(1),
        chunk: Chunk::WHOLE,
        changes: changes.collect(),
    })
}

fn delete(millis: u64, parts: &[(&str, u64)]) -> Event {
    transaction(millis, ChangeKind::Delete, parts)
}

fn ddl(millis: u64, change: SchemaChange) -> Event {
    Event::Ddl(Ddl {
        start_ts: ts(millis).prev().into(),
        commit_ts: ts(millis).into(),
        job_id: JobId(1),
        job_type: 0,
        schema: "d".into(),
        schema_version: SchemaVersion(1),
        query: String::new(),
        user_query: String::new(),
        zone: None,
        changes: vec![change],
        early_index_drop: false,
    })
}

/// Single deletes, a steady job, and one that runs every ten minutes.
fn with_application(accident: impl IntoIterator<Item = Event>) -> Vec<Event> {
    let mut events: Vec<Event> = accident.into_iter().collect();
    events.extend((0..HOUR).step_by(1000).map(|at| delete(at + 1, &[("orders", 1)])));
    events.extend((0..HOUR).step_by(20_000).map(|at| delete(at + 2, &[("sessions", 60)])));
    for start in (300_003..HOUR).step_by(600_000) {
        events.extend((0..3).map(|batch| delete(start + batch * 10, &[("log", 200)])));
    }
    events.sort_by_key(Event::commit_ts);
    events
}

fn range() -> Range {
    Range { after: ts(0).into(), through: ts(HOUR).into() }
}

/// Counts the transactions outside of `read`, as a pump does.
fn finder(events: &[Event], read: &[Range]) -> Finder {
    let mut finder = Finder::default();
    for event in events {
        match event {
            Event::Transaction(txn) if !read.iter().any(|range| range.contains(txn.commit_ts)) => {
                for change in &txn.changes {
                    finder.add_counted(
                        txn.commit_ts.ts().physical(),
                        &QualifiedName::of(&change.table),
                        Verb::Delete,
                        1,
                    );
                }
            }
            _ => finder.add_event(event),
        }
    }
    finder.end_transaction();
    finder
}

fn sizes(events: &[Event], read: &[Range]) -> Vec<usize> {
    finder(events, read).incidents(range()).iter().map(|one| one.members().count()).collect()
}

#[test]
fn an_hour_without_accidents_has_no_incident_and_needs_no_reading() {
    let events = with_application([]);
    assert_eq!(sizes(&events, &[range()]), [0; 0]);
    assert_eq!(finder(&events, &[]).times_to_read(range()), []);
}

#[test]
fn a_loop_is_one_incident_with_its_odd_batches() {
    let batches = (0..30).map(|batch| {
        delete(HOUR / 2 + batch * 3000, &[("orders", 100), ("items", batch % 7 * 40)])
    });
    let events = with_application(
        batches.chain([delete(HOUR / 2 + 90_000, &[("orders", 2), ("items", 3)])]),
    );
    assert_eq!(sizes(&events, &[range()]), [31]);

    let times = finder(&events, &[]).times_to_read(range());
    assert_eq!(times, [Range { after: ts(29 * 60_000).into(), through: ts(33 * 60_000).into() }]);
    assert_eq!(sizes(&events, &times), [31]);
}

#[test]
fn a_loop_that_has_emptied_its_table_keeps_its_small_batches() {
    let batches = (0..)
        .zip([150, 150, 98, 1, 1])
        .map(|(batch, rows)| delete(HOUR / 2 + batch * 200, &[("orders", rows), ("items", rows)]));
    assert_eq!(sizes(&with_application(batches), &[range()]), [5]);
}

#[test]
fn a_new_loop_over_single_rows_stands_out_and_a_job_stays_apart_from_an_accident() {
    let single_rows = (0..80).map(|row| delete(HOUR / 2 + row * 10, &[("customers", 1)]));
    let events = with_application(single_rows.chain([delete(HOUR / 4, &[("sessions", 900)])]));
    assert_eq!(sizes(&events, &[range()]), [80, 1]);
}

#[test]
fn a_dump_is_one_incident_with_its_loads_but_without_new_rows() {
    let mut events = vec![ddl(5, SchemaChange::DropTable(table("_orders_del")))];
    for (start, name) in [(60_000, "items"), (95_000, "customers")] {
        events.push(ddl(start, SchemaChange::DropTable(table(name))));
        events.push(ddl(start + 10, SchemaChange::CreateTable(table(name))));
        events.push(transaction(start + 20, ChangeKind::Insert, &[(name, 1)]));
        events.push(transaction(start + 9000, ChangeKind::Insert, &[(name, 500)]));
        events.extend((1..20).map(|second| {
            transaction(start + 9000 + second * 1000, ChangeKind::Insert, &[(name, 2)])
        }));
    }
    assert_eq!(sizes(&with_application(events), &[range()]), [4]);
}

#[test]
fn an_index_that_the_migration_adds_again_is_not_lost() {
    let with_key = table("items");
    let mut keyless = with_key.clone();
    Arc::make_mut(&mut keyless.table).indexes.clear();
    let drop =
        ddl(10, SchemaChange::AlterTable { before: with_key.clone(), after: keyless.clone() });
    let add = ddl(20, SchemaChange::AlterTable { before: keyless, after: with_key });
    assert_eq!(sizes(std::slice::from_ref(&drop), &[]), [1]);
    assert_eq!(sizes(&[drop, add], &[]), [0; 0]);
}

#[test]
fn only_the_loss_of_an_enforced_foreign_key_is_an_incident() {
    for version in [0, 1] {
        let mut before = table("items");
        let child = Arc::make_mut(&mut before.table);
        child.foreign_keys.push("f".into());
        let key = serde_json::json!({"fk_name": {"O": "f"}, "version": version});
        child.json = serde_json::json!({"fk_info": [key]}).to_string().into();
        let drop = ddl(10, SchemaChange::AlterTable { before, after: table("items") });
        assert_eq!(sizes(&[drop], &[]).len(), version);
    }
}

#[test]
fn a_new_table_is_not_empty_after_an_exchange_or_a_rename() {
    let create = ddl(1, SchemaChange::CreateTable(table("x")));
    let drop = |millis| ddl(millis, SchemaChange::DropTable(table("x")));
    assert_eq!(sizes(&[create.clone(), drop(2)], &[]), [0; 0]);
    let rename = ddl(3, SchemaChange::RenameTable { before: table("log"), after: table("x") });
    assert_eq!(sizes(&[create.clone(), drop(2), rename, drop(4)], &[]), [1]);

    let change = SchemaChange::ExchangePartition { partitioned: table("log"), plain: table("x") };
    let Event::Ddl(mut exchange) = ddl(2, change) else { panic!("no DDL") };
    exchange.query = "ALTER TABLE log EXCHANGE PARTITION `p 0` WITH TABLE x".into();
    for millis in [3, HOUR / 2] {
        let events = [create.clone(), Event::Ddl(exchange.clone()), drop(millis)];
        let incidents = finder(&events, &[]).incidents(range());
        assert_eq!(incidents[0].ddls[0].exchanges[0].partition, "p 0");
    }
}

#[test]
fn a_small_transaction_near_a_loop_is_no_member_but_may_be_its_end() {
    let batches =
        (0..6).map(|batch| delete(HOUR / 2 + batch * 1000, &[("orders", 100), ("items", 9)]));
    let end = delete(HOUR / 2 + 5500, &[("orders", 2)]);
    let events =
        with_application(batches.chain([delete(HOUR / 2 - 500, &[("items", 1)]), end.clone()]));
    let [incident] = &finder(&events, &[range()]).incidents(range())[..] else { panic!("not one") };
    assert_eq!(incident.run.records.len(), 6);
    assert!(incident.run.possible_ends.iter().any(|one| one.commit_ts == end.commit_ts()));
}

#[test]
fn a_loop_that_fills_a_short_range_is_found_without_the_single_rows_beside_it() {
    let events = (1..40).flat_map(|at| {
        [delete(at * 500, &[("orders", 100)]), delete(at * 500 + 1, &[("orders", 1)])]
    });
    let short = Range { through: ts(20_000).into(), ..range() };
    let [incident] = &finder(&Vec::from_iter(events), &[short]).incidents(short)[..] else {
        panic!("not one")
    };
    assert_eq!(incident.run.rows.values().sum::<u64>(), 3900);
}

/// Adds a loop in this hour. Returns how many incidents the hour then has.
fn alerts_of_a_loop(recent: &mut RecentIncidents, hour: u64, rows: u64) -> usize {
    let effect = Effect::without_columns(Verb::Delete, QualifiedName::of(&table("log")));
    for batch in 0..10 {
        let commit_ts = ts(hour * HOUR + HOUR / 2 + batch).into();
        let record = RecordId { commit_ts, ..RecordId::default() };
        recent.add_transaction(record, [(effect.clone(), rows)].into());
    }
    let range = Range { after: ts(hour * HOUR).into(), through: ts((hour + 1) * HOUR).into() };
    recent.find(range, &[]).len()
}

#[test]
fn a_nightly_loop_raises_no_alert_from_its_fifth_run_until_it_is_forgotten() {
    let mut recent = RecentIncidents::new(ts(0).into(), 14 << 20);
    let alerts = [0, 1, 2, 3, 4, 5, 20].map(|day| alerts_of_a_loop(&mut recent, day * 24, 100));
    assert_eq!(alerts, [1, 1, 1, 1, 0, 0, 1]);
}

#[test]
fn a_job_from_before_a_restart_raises_no_alert_but_a_larger_loop_does() {
    let mut recent = RecentIncidents::new(ts(0).into(), 14 << 20);
    recent.add_earlier_job(&QualifiedName::of(&table("log")), Verb::Delete, 100);
    assert_eq!(alerts_of_a_loop(&mut recent, 0, 100), 0);
    assert_eq!(alerts_of_a_loop(&mut recent, 1, 1000), 1);
}

#[test]
fn a_steady_job_that_ends_with_its_table_is_no_incident() {
    let job = (0..HOUR).step_by(20_000).map(|at| delete(at + 1, &[("sessions", 60)]));
    let events = Vec::from_iter(job.chain([ddl(HOUR, SchemaChange::DropTable(table("sessions")))]));
    let day = Range { through: ts(24 * HOUR).into(), ..range() };
    let [incident] = &finder(&events, &[day]).incidents(day)[..] else { panic!("not one") };
    assert_eq!(incident.ddls.len(), 1);
}

#[test]
fn endless_ddls_do_not_keep_an_alert_on() {
    let mut recent = RecentIncidents::new(ts(0).into(), 14 << 20);
    let creations = (1..500).map(|at| ddl(at * 20_000, SchemaChange::CreateTable(table("tmp"))));
    for event in [ddl(1, SchemaChange::DropTable(table("items")))].into_iter().chain(creations) {
        let Event::Ddl(ddl) = event else { panic!("no DDL") };
        recent.add_ddl(&ddl);
    }
    assert_eq!(recent.find(range(), &[]).len(), 1);
    let later = Range { after: ts(2 * HOUR).into(), through: ts(3 * HOUR).into() };
    assert!(recent.find(later, &[]).is_empty());
}

#[test]
fn a_swap_is_stale_if_the_table_was_written_after_its_copy() {
    let write = |millis, name| transaction(millis, ChangeKind::Insert, &[(name, 1)]);
    let rename = |millis, from, to| {
        ddl(millis, SchemaChange::RenameTable { before: table(from), after: table(to) })
    };
    let stale = |parts: &[&[Event]]| {
        let finder = finder(&parts.concat(), &[range()]);
        Vec::from_iter(finder.stale_swaps().iter().map(|swap| swap.commit_ts.ts()))
    };
    let in_time = [write(1, "t"), write(3, "copy")];
    let late = [write(1, "copy"), write(3, "t")];
    let swap = [rename(5, "t", "old"), rename(6, "copy", "t")];
    assert_eq!(stale(&[&in_time, &swap]), []);
    assert_eq!(stale(&[&late, &swap]), [ts(5)]);
    assert_eq!(stale(&[&late, &[rename(5, "t", "old"), rename(6, "old", "t")]]), []);
    let dropped = [ddl(5, SchemaChange::DropTable(table("t"))), rename(6, "copy", "t")];
    assert_eq!(stale(&[&late, &dropped]), [ts(5)]);
    let last_migration = [ddl(1, SchemaChange::DropTable(table("old")))];
    assert_eq!(stale(&[&last_migration, &late, &swap]), [ts(5)]);
    let back = [write(7, "t"), rename(8, "t", "copy"), rename(9, "old", "t")];
    assert_eq!(stale(&[&in_time, &swap, &back]), [ts(8)]);
    assert_eq!(stale(&[&in_time, &swap, &back[1..]]), []);
    assert_eq!(stale(&[&in_time, &swap, &[rename(7, "old", "copy")]]), []);
}

#[test]
fn a_reversal_reopens_an_incident_until_its_next_rescue_has_finished() {
    let names = ["id", "state", "selection"].into_iter().enumerate();
    let column = |(offset, name): (usize, &str)| binlog_catalog::Column {
        name: name.to_owned(),
        offset,
        public: true,
        ..Default::default()
    };
    let undo = binlog_catalog::Table {
        name: "undo".to_owned(),
        columns: names.map(column).collect(),
        ..Default::default()
    };
    let table = TableRef { schema: "tidb_binlog_reparo".into(), table: undo.into() };
    let mut rescues = Rescues::default();
    for (mark, expected) in [
        (["rescue-10x1", "rescuing", ""], RescueState::Begun),
        (["a1", "finished", "after 9, through 10, a rescue of 1 transactions"], RescueState::Begun),
        (["rescue-10x1", "rescued", ""], RescueState::Finished),
        (["plain", "finished", "after 15"], RescueState::Finished),
        (["b1", "finished", "after 16, changes of the undo plain"], RescueState::Finished),
        (["b2", "finished", "after 20, changes of the undo a1"], RescueState::Reverted),
        (["rescue-10x1", "rescuing", ""], RescueState::Begun),
        (["run-1", "finished", ""], RescueState::Begun),
        (["rescue-10x1", "rescued", ""], RescueState::Finished),
        (["b3", "finished", "after 30, changes of the undo run-1"], RescueState::Reverted),
    ] {
        let row = mark.map(|text| Some(Value::Text(text.into())));
        rescues.add(&Transaction {
            start_ts: Default::default(),
            commit_ts: CommitTs::ZERO,
            schema_version: Default::default(),
            chunk: Chunk::WHOLE,
            changes: vec![RowChange { table: table.clone(), kind: ChangeKind::Insert(row.into()) }],
        });
        assert_eq!(rescues.states("10x1").last(), Some(&expected), "{mark:?}");
    }
}

#[test]
fn a_week_of_jobs_hides_no_later_loop_and_the_limit_is_reported() {
    let mut runs = Runs::default();
    let mut add = |millis: u64, name: &str, rows: u64| {
        let record = RecordId { commit_ts: ts(millis).into(), ..RecordId::default() };
        let effect = Effect::without_columns(Verb::Delete, QualifiedName::new("d", name));
        runs.add(outline::Outline::of_counts(record, [(effect, rows)].into()));
    };
    let week = 7 * 24 * HOUR;
    for minute in (0..week).step_by(60_000) {
        (0..5).for_each(|job| add(minute + job, &format!("job{job}"), 50));
    }
    (0..1000).for_each(|batch| add(week + batch, "orders", 100));
    let all = Range { through: ts(week + HOUR).into(), ..range() };
    let found = runs.standing_out(all, CommitTs::ZERO, &[], None);
    assert_eq!(Vec::from_iter(found.map(|run| run.records.len())), [1000]);
    assert!(runs.forgotten_through.is_some_and(|end| end.ts() < ts(week / 3 * 2)));
}

#[test]
fn many_writes_of_one_row_are_no_incident_but_keep_their_id() {
    let update = |_| ChangeKind::Update {
        before: vec![Some(Value::Int(1))],
        after: vec![Some(Value::Int(1))],
    };
    let events = with_application(
        (0..60).map(|at| transaction(HOUR / 2 + 100 + at, update, &[("items", 1)])),
    );
    assert_eq!(sizes(&events, &[range()]), [0; 0]);
    assert_eq!(finder(&events, &[range()]).incidents_with_repeated_writes(range()).len(), 1);
}

#[test]
fn half_of_a_small_table_is_an_incident_unless_that_recurs() {
    for (table_rows, times, expected) in [(30, 1, 1), (60, 1, 1), (61, 1, 0), (30, 5, 0)] {
        let events = with_application((1..=times).map(|at| delete(at * 300_000, &[("items", 30)])));
        let [read, counted] = [&[range()][..], &[]].map(|read| {
            let mut finder = finder(&events, read);
            finder.minutes.table_rows = [(QualifiedName::new("d", "items"), table_rows)].into();
            finder
        });
        assert_eq!(read.incidents(range()).len(), expected, "{times} times of {table_rows}");
        assert_eq!(counted.minutes.large_for_their_tables().len(), expected);
    }
}

#[test]
fn an_index_whose_twin_stays_is_no_member_but_is_remembered() {
    let mut before = table("items");
    let indexes = &mut Arc::make_mut(&mut before.table).indexes;
    indexes.push(binlog_catalog::Index { name: "twin".into(), ..indexes[0].clone() });
    let Event::Ddl(mut drop) = ddl(1, SchemaChange::AlterTable { before, after: table("items") })
    else {
        panic!("no DDL")
    };
    drop.job_type = binlog_catalog::meta::job_type::DROP_INDEX;
    let events = [Event::Ddl(drop), ddl(2, SchemaChange::DropTable(table("log")))];
    assert_eq!([&events[..1], &events].map(|events| sizes(events, &[])), [vec![], vec![1]]);
    assert_eq!(finder(&events, &[]).incidents(range())[0].ddls[0].replaced_indexes[0].name, "twin");
}

fn in_database(database: &str, name: &str) -> TableRef {
    TableRef { schema: database.into(), ..table(name) }
}

#[test]
fn a_dropped_database_has_its_newest_objects_although_they_have_no_rows() {
    let database = binlog_catalog::Database { name: "d".into(), ..Default::default() };
    let drop = |tables: &[&str]| {
        let tables = tables.iter().map(|name| table(name)).collect();
        ddl(3, SchemaChange::DropDatabase { database: database.clone().into(), tables })
    };
    let create = ddl(1, SchemaChange::CreateTable(table("new")));
    let incidents = finder(&[create.clone(), drop(&["items", "new"])], &[]).incidents(range());
    assert_eq!(incidents[0].tables().len(), 2);
    assert_eq!(sizes(&[create, drop(&["new"])], &[]), [0; 0]);
}

#[test]
fn ddls_in_unrelated_databases_are_separate_incidents_and_those_of_br_are_none() {
    let mut child = in_database("child", "c");
    let definition = Arc::make_mut(&mut child.table);
    definition.foreign_keys = vec!["fk".into()];
    definition.json = r#"{"fk_info": [{"ref_schema": {"O": "A"}}]}"#.into();
    let checkpoint = in_database("__TiDB_BR_Temporary_Snapshot_Restore_Checkpoint", "data");
    let tables = [in_database("a", "t"), in_database("b", "t"), checkpoint, child];
    let drops = tables.into_iter().zip(1..).map(|(one, at)| ddl(at, SchemaChange::DropTable(one)));
    let finder = finder(&Vec::from_iter(drops), &[]);
    let parts = finder.by_database(finder.incidents(range()).remove(0));
    let names = |one: &Incident| Vec::from_iter(one.tables().iter().map(ToString::to_string));
    assert_eq!(Vec::from_iter(parts.iter().map(names)), [vec!["b.t"], vec!["a.t", "child.c"]]);
}

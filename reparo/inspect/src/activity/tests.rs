//! Tests the groups of updates, their selection, and the commands at the end of the report.

use std::sync::Arc;
use std::time::Duration;

use binlog_anomaly::{Accident, AccidentKind, Undone};
use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Event, RowChange, TableBuilder, TableRef, Transaction, Value,
    flag,
};
use binlog_render::masks::Masks;
use binlog_selection::change_filter::ChangeFilter;
use binlog_selection::changed_columns::ChangedColumns;
use binlog_types::{CommitTs, RecordId, SchemaVersion, StartTs, TableId};

use super::groups::Grouping;
use super::*;

/// A table with the key `id`, and these columns. A column `at` updates itself.
fn table(columns: &[&str]) -> TableRef {
    let mut table = TableBuilder::new(TableId(1), "t", SchemaVersion(1));
    for name in ["id"].iter().chain(columns) {
        let mut ty = ColumnType::int().not_null();
        if *name == "at" {
            ty.flag |= flag::ON_UPDATE_NOW;
        }
        table = table.column(*name, ty);
    }
    TableRef { schema: "d".into(), table: Arc::new(table.primary_key(&["id"]).build()) }
}

/// A transaction that commits at `id`, and changes columns of that row from 0 to 777.
fn update(table: &TableRef, id: u64, columns: &[&str]) -> Transaction {
    let mut before = vec![Some(Value::Int(0)); table.table.columns.len()];
    before[0] = Some(Value::Int(id.cast_signed()));
    let mut after = before.clone();
    for column in table.table.columns.iter().filter(|column| columns.contains(&&*column.name)) {
        after[column.offset] = Some(Value::Int(777));
    }
    Transaction {
        start_ts: StartTs::new(id - 1),
        commit_ts: CommitTs::new(id),
        schema_version: SchemaVersion(1),
        chunk: Chunk::WHOLE,
        changes: vec![RowChange {
            table: table.clone(),
            kind: ChangeKind::Update { before, after },
        }],
    }
}

fn reversed(mut txn: Transaction) -> Transaction {
    if let ChangeKind::Update { before, after } = &mut txn.changes[0].kind {
        std::mem::swap(before, after);
    }
    txn
}

fn commands(activity: &Activity) -> Vec<String> {
    let text = activity.to_string();
    let lines = text.lines().map(str::trim);
    lines.filter(|line| line.starts_with("reparo ")).map(str::to_owned).collect()
}

#[test]
fn a_group_is_new_only_if_its_absence_was_unlikely() {
    let table = table(&["usual", "rare", "wrong", "once", "at"]);
    let mut grouping = Grouping::new(Masks::parse(&["d.t.wrong".to_owned()], &[]).unwrap());
    for id in 1..=2000 {
        let columns: &[&str] = match id {
            _ if id % 150 == 0 => &["rare"],
            1001..=1010 => &["wrong"],
            1011..=1020 => &["wrong", "at"],
            1999 => &["once"],
            _ => &["usual"],
        };
        grouping.add(&update(&table, id, columns));
    }
    let groups = grouping.finish();
    let describe =
        |group: &UpdateGroup| format!("{} {} {}", group.columns, group.rows, group.is_new);
    let found: Vec<String> = groups.iter().map(describe).collect();
    assert_eq!(found, ["wrong 20 true", "usual 1966 false", "rare 13 false", "once 1 false"]);
    assert_eq!(groups[0].example, "UPDATE  d.t (id = 1001) wrong: ****** => ******");

    let [command] = &commands(&Activity { groups, ..Activity::default() })[..] else { panic!() };
    for flag in ["-start 1001 ", "-stop 1020 ", "-table d.t ", "-changed wrong ", "-by-column"] {
        assert!(command.contains(flag), "{command}");
    }
}

#[test]
fn an_undo_is_in_no_group_but_closes_one() {
    let table = table(&["a", "b"]);
    let wrong = |id| update(&table, id, &["a"]);
    for (undos, expected) in [
        (vec![update(&table, 3, &["b"])], Undone::No),
        (vec![reversed(wrong(1))], Undone::Partly),
        (vec![reversed(wrong(1)), reversed(wrong(2))], Undone::Yes),
        (vec![reversed(wrong(1)), reversed(wrong(2)), wrong(1), wrong(2)], Undone::No),
    ] {
        let mut grouping = Grouping::default();
        grouping.add(&wrong(1));
        grouping.add(&wrong(2));
        undos.iter().for_each(|undo| grouping.add_undo(undo));
        let [group] = &grouping.finish()[..] else { panic!("not one group") };
        assert_eq!((group.rows, group.undone), (2, expected));
    }
}

#[test]
fn updates_beyond_the_memory_limit_are_counted() {
    let names: Vec<String> = (0..12).map(|number| format!("{number:01000}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let table = table(&names);
    let mut grouping = Grouping::default();
    for set in 1..=2000 {
        let bits = (0..names.len()).filter(|bit| set & (1 << bit) != 0);
        grouping.add(&update(&table, set, &bits.map(|bit| names[bit]).collect::<Vec<_>>()));
    }
    let ungrouped_updates = grouping.ungrouped_updates;
    assert_eq!(grouping.finish().len() as u64 + ungrouped_updates, 2000);
    let report = Activity { ungrouped_updates, ..Activity::default() }.to_string();
    assert!(report.contains("NOT GROUPED"), "{report}");
}

#[test]
fn changed_selects_one_group_even_of_an_added_column() {
    let old = table(&["a"]);
    let new = table(&["B", "a", "at"]);
    let updates = [
        update(&old, 1, &["a"]),
        update(&new, 2, &["a", "at"]),
        update(&new, 3, &["a", "B"]),
        update(&new, 4, &["at"]),
    ];
    let select = |text: &str| {
        let mut filter = ChangeFilter::default();
        filter.set_changed(ChangedColumns::parse(text).unwrap());
        let selected = updates.iter().filter(|txn| filter.selects(txn, &txn.changes[0]).unwrap());
        let ids: Vec<u64> = selected.map(|txn| txn.commit_ts.raw()).collect();
        filter.check_changed().map(|()| ids).map_err(|error| error.to_string())
    };
    assert_eq!(select("a").unwrap(), [1, 2]);
    assert_eq!(select("b,A").unwrap(), [3]);
    assert_eq!(select("a,b,at").unwrap(), [3]);
    assert_eq!(select("at").unwrap(), [4]);
    assert!(select("b").unwrap_err().contains("exactly these columns"));
    assert!(select("b,c").unwrap_err().contains("table d.t has no column c"));
}

fn with_delete(is_undo: bool) -> Activity {
    let mut txn = update(&table(&[]), 7, &[]);
    txn.changes[0].kind = ChangeKind::Delete(vec![Some(Value::Int(7))]);
    let mut activity = Activity { top: 1, interval: Duration::from_secs(1), ..Activity::default() };
    activity.add_event(&Event::Transaction(txn), is_undo);
    activity
}

#[test]
fn each_mistake_has_one_command() {
    let accident = |ts: u64, kind, undone| Accident {
        record: RecordId { commit_ts: CommitTs::new(ts), start_ts: StartTs::new(ts - 1) },
        kind,
        table: "d.t".to_owned(),
        rows: 100,
        usual_rows: 0,
        statement: String::new(),
        undone,
    };
    let mut activity = with_delete(false);
    assert_eq!(commands(&activity), ["reparo undo -txn 7-6 > undo-7.sql"]);
    activity.accidents = vec![
        accident(7, AccidentKind::Delete, Undone::No),
        accident(7, AccidentKind::Update, Undone::No),
        accident(8, AccidentKind::Update, Undone::Yes),
        accident(9, AccidentKind::DropColumn, Undone::No),
    ];
    let [ddl, rows] = &commands(&activity)[..] else { panic!("{activity}") };
    assert_eq!(rows, "reparo undo -start 7 -txn 7-6 -by-column > undo-7.sql");
    assert!(ddl.contains("-txn 9") && ddl.contains("-with-ddl"), "{ddl}");
}

#[test]
fn an_undo_is_labelled_and_not_offered() {
    let report = with_delete(true).to_string();
    assert!(report.contains("(an undo by reparo)") && !report.contains("-txn 7"), "{report}");
}

//! Which unselected changes count as the work of a cascade.

use binlog_catalog::cascades::Cascade;
use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::REPARO_SCHEMA;
use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Row, RowChange, TableBuilder, TableFilter, TableRef,
    Transaction, Value,
};
use binlog_types::{CommitTs, Range, SchemaVersion, StartTs, TableId};

use super::links::MAX_LINKS;
use super::*;

/// Foreign keys from the column `up` of each child to the column `id` of its parent.
fn cascades(parents_and_children: &[(&str, &str)]) -> Cascades {
    let cascade = |(parent, child): &(&str, &str)| Cascade {
        child: QualifiedName::new("d", child),
        columns: vec!["up".to_owned()],
        parent: QualifiedName::new("d", parent),
        parent_columns: vec!["ID".to_owned()],
        acts_on_delete: true,
        acts_on_update: true,
        period: Range { after: CommitTs::ZERO, through: CommitTs::new(10) },
    };
    Cascades { all: parents_and_children.iter().map(cascade).collect(), ..Cascades::default() }
}

/// An empty text is NULL.
fn row(values: [&'static str; 2]) -> Row {
    let value = |text: &'static str| match text {
        "" => Some(Value::Null),
        _ => Some(Value::Text(text.into())),
    };
    values.map(value).to_vec()
}

fn change(table: &str, kind: ChangeKind) -> RowChange {
    let text = ColumnType { collate: "utf8mb4_general_ci".into(), ..ColumnType::varchar(9) };
    let table = TableBuilder::new(TableId(1), table, SchemaVersion(1));
    let table = table.column("id", text.clone()).column("up", text).build();
    RowChange { table: TableRef { schema: "d".into(), table: table.into() }, kind }
}

fn delete(table: &str, values: [&'static str; 2]) -> RowChange {
    change(table, ChangeKind::Delete(row(values)))
}

fn update(table: &str, before: [&'static str; 2], after: [&'static str; 2]) -> RowChange {
    change(table, ChangeKind::Update { before: row(before), after: row(after) })
}

fn transaction(commit_ts: u64) -> Transaction {
    Transaction {
        start_ts: StartTs::new(1),
        commit_ts: CommitTs::new(commit_ts),
        schema_version: SchemaVersion(1),
        chunk: Chunk::WHOLE,
        changes: Vec::new(),
    }
}

fn summary(check: CascadeCheck) -> String {
    let lines = check.finish().lines();
    let heads = lines.iter().filter_map(|line| line.split(" together").next());
    Vec::from_iter(heads).join("; ").replace("a foreign key ", "")
}

/// What an undo of `selected` leaves out, if its transaction also has the `others`.
fn left(cascades: &Cascades, selected: &RowChange, others: &[RowChange]) -> String {
    let mut check = CascadeCheck::new(cascades.clone());
    for other in others {
        check.add_change(&transaction(5), other, false);
    }
    check.add_change(&transaction(5), selected, true);
    summary(check)
}

#[test]
fn only_the_descendants_of_selected_rows_are_named() {
    let others = [
        update("c", ["1", "x"], ["1", ""]),
        update("c", ["2", "y"], ["2", ""]),
        update("c", ["3", "x"], ["4", "x"]),
        delete("b", ["x", "É "]),
        delete("b", ["y", "f"]),
        delete("b", ["z", ""]),
        delete("a", ["f", ""]),
    ];
    assert_eq!(
        left(&cascades(&[("a", "b"), ("b", "c")]), &delete("a", ["e", ""]), &others),
        "has changed 1 row of d.b; has changed 1 row of d.c"
    );
}

#[test]
fn a_circle_of_rows_in_one_table_counts_each_once() {
    let others = [delete("a", ["3", "2"]), delete("a", ["2", "1"]), delete("a", ["9", "9"])];
    let found = left(&cascades(&[("a", "a")]), &delete("a", ["1", "3"]), &others);
    assert_eq!(found, "parents in d.a have lost their keys; has changed 2 rows of d.a");
}

#[test]
fn a_key_without_an_action_on_delete_cascades_only_with_updates() {
    let mut keys = cascades(&[("a", "b")]);
    keys.all[0].acts_on_delete = false;
    let parent = delete("a", ["1", ""]);
    assert_eq!(left(&keys, &parent, &[delete("b", ["x", "1"])]), "");
    let moved =
        [update("b", ["x", "1"], ["x", "2"]), change("a", ChangeKind::Insert(row(["2", ""])))];
    assert_eq!(left(&keys, &parent, &moved), "has changed 1 row of d.b");
}

#[test]
fn a_captured_update_may_be_a_replace() {
    let mut keys = cascades(&[("a", "b")]);
    let parent = update("a", ["1", "old"], ["1", "new"]);
    let children = [delete("b", ["x", "1"])];
    assert_eq!(left(&keys, &parent, &children), "");
    keys.has_net_changes = true;
    assert_eq!(left(&keys, &parent, &children), "may have changed 1 row of d.b");
}

#[test]
fn nothing_cascades_between_transactions_or_without_the_key_or_in_an_undo() {
    let keys = cascades(&[("a", "b")]);
    let parent = delete("a", ["1", ""]);
    let child = delete("b", ["x", "1"]);
    for (parent_ts, child_ts) in [(5, 6), (11, 11)] {
        let mut check = CascadeCheck::new(keys.clone());
        check.add_change(&transaction(parent_ts), &parent, true);
        check.add_change(&transaction(child_ts), &child, false);
        assert_eq!(summary(check), "");
    }
    let mut mark = update("undo", ["u", "running"], ["u", "finished"]);
    mark.table.schema = REPARO_SCHEMA.into();
    assert_eq!(left(&keys, &parent, &[child, mark]), "");
}

#[test]
fn a_table_that_is_not_captured_is_named_but_not_suggested() {
    let mut keys = cascades(&[("a", "b"), ("b", "c")]);
    keys.has_net_changes = true;
    keys.uncaptured.insert(QualifiedName::new("d", "b"));
    assert_eq!(
        left(&keys, &delete("a", ["1", ""]), &[delete("c", ["7", "x"])]),
        "may have changed rows of d.b; may have changed 1 row of d.c"
    );
    assert_eq!(left(&keys, &update("a", ["1", "old"], ["1", "new"]), &[]), "");
    let selected = TableFilter::new(&[], &[("d".into(), "a".into())], &[], &[]).unwrap();
    assert_eq!(keys.tables_beyond_at(&selected, CommitTs::new(5)), ["d.c"]);
}

#[test]
fn a_transaction_with_too_many_links_is_followed_by_its_tables() {
    let mut check = CascadeCheck::new(cascades(&[("a", "b")]));
    let parent = change("a", ChangeKind::Delete(vec![Some(Value::Int(1))]));
    for _ in 0..MAX_LINKS {
        check.add_change(&transaction(5), &parent, true);
    }
    check.add_change(&transaction(5), &delete("b", ["x", "2"]), false);
    assert_eq!(summary(check), "may have changed 1 row of d.b");
}

#[test]
fn a_selected_child_needs_the_parent_that_went_with_it() {
    let keys = cascades(&[("a", "b"), ("b", "c"), ("a", "aunt"), ("other", "aunt")]);
    let child = delete("c", ["7", "x"]);
    let found = left(&keys, &child, &[delete("b", ["x", "1"])]);
    assert_eq!(found, "parents in d.b have lost their keys");
    let unrelated = [delete("b", ["y", "1"]), update("b", ["x", "1"], ["x", "2"])];
    assert_eq!(left(&keys, &child, &unrelated), "");
    let selected = TableFilter::new(&[], &[("d".into(), "c".into())], &[], &[]).unwrap();
    assert_eq!(keys.tables_beyond_at(&selected, CommitTs::new(5)), ["d.a", "d.aunt", "d.b"]);
}

#[test]
fn an_update_cascades_only_from_referenced_columns_with_an_action() {
    let mut keys = cascades(&[("a", "b"), ("b", "c"), ("a", "restricted")]);
    keys.all[2].acts_on_update = false;
    let table = QualifiedName::new("D", "A");
    let below =
        |column: &str| keys.tables_below_update(&table, &[column.into()], keys.all[0].period);
    assert_eq!(below("id"), ["d.b", "d.c"]);
    assert!(below("up").is_empty());
}

//! Plans for rows that later updates have moved, or that an earlier run has removed.

use std::sync::Arc;

use binlog_catalog::undo_marks::DDL_UNDO_PREFIX;
use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Event, Row, RowChange, TableBuilder, TableRef, Transaction,
    Value,
};
use binlog_net_changes::MemoryLimits;
use binlog_render::masks::Masks;
use binlog_snapshot::SCHEMA;
use binlog_state_tables::own_tables::UNDO;
use binlog_types::{CommitTs, RecordId, SchemaVersion, StartTs, TableId, TransactionId};

use super::builder::UndoBuilder;
use super::plan::UndoPlan;
use super::selector::UndoScope;
use crate::tests::scope;

fn table(has_key: bool) -> TableRef {
    let mut table = TableBuilder::new(TableId(1), "t", SchemaVersion(1));
    for name in ["id", "price", "stock"] {
        table = table.column(name, ColumnType::int());
    }
    if has_key {
        table = table.primary_key(&["id"]);
    }
    TableRef { schema: "shop".into(), table: Arc::new(table.build()) }
}

fn row(values: [i64; 3]) -> Row {
    values.map(|value| Some(Value::Int(value))).into()
}

fn update(table: &TableRef, before: [i64; 3], after: [i64; 3]) -> RowChange {
    RowChange {
        table: table.clone(),
        kind: ChangeKind::Update { before: row(before), after: row(after) },
    }
}

/// The first transaction is the mistake.
fn plan(transactions: &[&[RowChange]], configure: impl Fn(&mut UndoBuilder)) -> UndoPlan {
    let mut builder =
        UndoBuilder::new(scope(CommitTs::ZERO, CommitTs::new(10)), MemoryLimits::default());
    configure(&mut builder);
    for (ts, changes) in (10..).step_by(10).zip(transactions) {
        let transaction = Transaction {
            start_ts: StartTs::new(ts - 1),
            commit_ts: CommitTs::new(ts),
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes: changes.to_vec(),
        };
        builder.add_event(&Event::Transaction(transaction)).unwrap();
    }
    builder.finish(CommitTs::new(1000), &Masks::default()).unwrap()
}

#[test]
fn a_wrong_row_that_a_later_update_has_moved_is_left() {
    for table in [table(true), table(false)] {
        let insert = RowChange { table: table.clone(), kind: ChangeKind::Insert(row([2, 0, 0])) };
        let moved = |from, to| update(&table, [from, 0, 0], [to, 0, 0]);
        let outcome = |mistake, later, overwrite| {
            let plan = plan(&[&[mistake], &[later]], |builder| {
                builder.rules.overwrite_conflicts = overwrite
            });
            plan.report().outcome()
        };
        for overwrite in [false, true] {
            for mistake in [insert.clone(), moved(1, 2)] {
                assert_eq!(
                    outcome(mistake, moved(2, 3), overwrite),
                    "0 rows can come back, 1 are left"
                );
            }
        }
        assert_eq!(outcome(moved(1, 2), moved(2, 1), false), "0 rows can come back, 0 are left");
    }
}

/// The change by which a transaction belongs to the undo "first".
fn mark_of_first_run() -> RowChange {
    mark_of("first")
}

fn mark_of(undo_id: &str) -> RowChange {
    let undos = TableBuilder::new(TableId(9), UNDO.name, SchemaVersion(1))
        .column("id", ColumnType::varchar(64));
    let id = vec![Some(Value::Text(undo_id.to_owned().into()))];
    RowChange {
        table: TableRef { schema: SCHEMA.into(), table: Arc::new(undos.build()) },
        kind: ChangeKind::Update { before: id.clone(), after: id },
    }
}

#[test]
fn rows_that_a_ddl_undo_has_restored_are_undone_only_if_their_transaction_is_named() {
    let insert = RowChange { table: table(true), kind: ChangeKind::Insert(row([1, 0, 0])) };
    let restoring = [mark_of(&format!("{DDL_UNDO_PREFIX}5")), insert];
    let selected_changes = |transactions: &[TransactionId]| {
        let plan = plan(&[&restoring], |builder| {
            let transactions = transactions.to_vec();
            let scope = UndoScope { transactions, ..scope(CommitTs::ZERO, CommitTs::new(10)) };
            *builder = UndoBuilder::new(scope, MemoryLimits::default());
        });
        plan.report().selected_changes
    };
    assert_eq!(selected_changes(&[]), 0);
    let record = RecordId { start_ts: StartTs::new(9), commit_ts: CommitTs::new(10) };
    assert_eq!(selected_changes(&[TransactionId::Both(record)]), 1);
}

#[test]
fn a_restart_does_the_rest_of_the_equal_rows_in_a_keyless_table() {
    let table = table(false);
    let good = row([1, 5, 9]);
    let wrong = row([1, 6, 9]);
    let change = |kind| RowChange { table: table.clone(), kind };
    let delete = |row: &Row| change(ChangeKind::Delete(row.clone()));
    let insert = |row: &Row| change(ChangeKind::Insert(row.clone()));
    // Each mistake hits five equal rows. The first run was interrupted after two steps.
    let cases = [
        (delete(&good), insert(&good), (0, 3)),
        (insert(&wrong), delete(&wrong), (3, 0)),
        (update(&table, [1, 5, 9], [1, 6, 9]), delete(&wrong), (3, 5)),
    ];
    for (mistake, step, rest) in cases {
        let first_run = [mark_of_first_run(), step.clone(), step];
        let mut plan = plan(&[&vec![mistake; 5], &first_run], |builder| {
            builder.selector.restarted_runs = vec!["first".to_owned()];
        });
        let outcome = plan.report().outcome();
        assert!(outcome.ends_with(", 0 are left"), "{outcome}");
        let mut deleted = 0;
        let mut inserted = 0;
        let counted = plan.schedule.for_each(|step| {
            if step.change.wanted.is_some() {
                inserted += step.change.copies;
            } else {
                deleted += step.change.copies;
            }
            Ok(())
        });
        counted.unwrap();
        assert_eq!((deleted, inserted), rest);
    }
}

#[test]
fn a_row_that_a_restarted_run_has_removed_returns_with_its_later_changes() {
    let table = table(true);
    let mark = mark_of_first_run();
    let mistake = update(&table, [1, 5, 9], [1, 6, 9]);
    let sale = update(&table, [1, 6, 9], [1, 6, 8]);
    let removal = RowChange { table, kind: ChangeKind::Delete(row([1, 6, 8])) };
    let mut plan = plan(&[&[mistake], &[sale], &[mark, removal]], |builder| {
        builder.rules.options.by_column = true;
        builder.selector.restarted_runs = vec!["first".to_owned()];
    });
    let mut changes = Vec::new();
    let collected = plan.schedule.for_each(|step| {
        changes.push((step.change.expected, step.change.wanted));
        Ok(())
    });
    collected.unwrap();
    assert_eq!(changes, [(None, Some(row([1, 5, 8])))]);
}

#[test]
fn of_two_rows_that_want_one_unique_value_the_second_is_left() {
    let mut table = table(true);
    let mut index = table.table.indexes[0].clone();
    index.id += 1;
    index.primary = false;
    index.columns[0].offset = 1;
    Arc::make_mut(&mut table.table).indexes.push(index);
    let mistake = [update(&table, [1, 5, 0], [1, 6, 0]), update(&table, [2, 5, 0], [3, 7, 0])];
    assert_eq!(plan(&[&mistake], |_| {}).report().outcome(), "1 rows can come back, 2 are left");
}

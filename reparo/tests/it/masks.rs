//! The masks that a program installs for its process.

use std::sync::Arc;

use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Event, RowChange, TableBuilder, TableRef, Transaction, Value,
};
use binlog_reparo::{LogSettings, MemoryLimits, UndoBuilder, UndoScope};
use binlog_types::{CommitTs, Range, SchemaVersion, StartTs, TableId, hides_values};

#[test]
fn installed_masks_hide_the_key_of_a_conflict() {
    let log = LogSettings { mask: vec!["shop.users.id".to_owned()], ..LogSettings::default() };
    log.install().unwrap();
    assert!(hides_values());

    let table = TableBuilder::new(TableId(1), "users", SchemaVersion(1))
        .column("id", ColumnType::int().not_null())
        .column("age", ColumnType::int())
        .primary_key(&["id"]);
    let table = TableRef { schema: "shop".into(), table: Arc::new(table.build()) };
    let row = |age: i64| vec![Some(Value::Int(4711)), Some(Value::Int(age))];
    let range = Range { after: CommitTs::ZERO, through: CommitTs::new(10) };
    let mut undo =
        UndoBuilder::new(UndoScope { range, ..UndoScope::default() }, MemoryLimits::default());
    for (commit_ts, age) in [(10_u64, 30_i64), (20, 31)] {
        let kind = ChangeKind::Update { before: row(age), after: row(age + 1) };
        let event = Event::Transaction(Transaction {
            start_ts: StartTs::new(commit_ts - 1),
            commit_ts: CommitTs::new(commit_ts),
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes: vec![RowChange { table: table.clone(), kind }],
        });
        undo.add_event(&event).unwrap();
    }
    let plan = undo.finish(CommitTs::new(20)).unwrap();
    assert_eq!(plan.report().conflicts[0].row, "shop.users (id = ******)");
}

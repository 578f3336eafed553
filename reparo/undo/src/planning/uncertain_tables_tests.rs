//! The report names the tables whose selected changes are not known exactly.

use std::sync::Arc;

use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Event, RowChange, TableBuilder, TableRef, Transaction, Value,
};
use binlog_net_changes::MemoryLimits;
use binlog_render::masks::Masks;
use binlog_types::{CommitTs, Doubt, DoubtCause, SchemaVersion, StartTs, TableId, TransactionId};

use crate::planning::builder::UndoBuilder;
use crate::planning::selector::UndoScope;
use crate::report::UndoReport;
use crate::tests::scope;

fn insert(commit_ts: u64, table_id: i64, name: &str) -> Event {
    let table = TableBuilder::new(TableId(table_id), name, SchemaVersion(1))
        .column("id", ColumnType::int())
        .build();
    Event::Transaction(Transaction {
        start_ts: StartTs::new(commit_ts - 1),
        commit_ts: CommitTs::new(commit_ts),
        schema_version: SchemaVersion(1),
        chunk: Chunk::WHOLE,
        changes: vec![RowChange {
            table: TableRef { schema: "shop".into(), table: Arc::new(table) },
            kind: ChangeKind::Insert(vec![Some(Value::Int(commit_ts as i64))]),
        }],
    })
}

/// `orders` is in doubt from a write at 20, whose rows were all discarded.
fn report_of(through: u64, transactions: &[u64]) -> UndoReport {
    let transactions = transactions.iter().copied().map(TransactionId::Either).collect();
    let scope = UndoScope { transactions, ..scope(CommitTs::ZERO, CommitTs::new(through)) };
    let mut builder = UndoBuilder::new(scope, MemoryLimits::default());
    let events = [insert(10, 1, "orders"), insert(30, 1, "orders"), insert(40, 2, "users")];
    let cause = DoubtCause::DdlUnderWrites;
    let doubt = Doubt::new(("shop", "orders"), CommitTs::new(20), cause, "unknown partition");
    builder.add_batch(&events, &[doubt]).unwrap();
    builder.finish(CommitTs::new(50), &Masks::default()).unwrap().report().clone()
}

#[test]
fn an_undo_of_uncertain_writes_is_incomplete() {
    for report in [report_of(25, &[]), report_of(50, &[30])] {
        assert!(!report.is_complete(), "{report}");
        let line = "CANNOT UNDO: the changes are not known exactly for shop.orders";
        assert!(report.to_string().contains(line), "{report}");
    }
}

#[test]
fn earlier_writes_and_other_tables_are_not_affected() {
    for report in [report_of(15, &[]), report_of(50, &[10]), report_of(50, &[40])] {
        assert!(report.is_complete(), "{report}");
    }
}

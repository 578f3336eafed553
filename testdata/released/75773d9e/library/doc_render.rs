//! The example in the documentation of `crates/render/src/lib.rs`.

use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Event, RowChange, TableBuilder, TableRef, Transaction, Value,
};
use binlog_render::Format;
use binlog_types::{CommitTs, SchemaVersion, StartTs, TableId};
use std::sync::Arc;

fn main() -> Result<(), std::io::Error> {
    let table =
        TableBuilder::new(TableId(1), "users", SchemaVersion(1)).column("id", ColumnType::int()).build();
    let table = TableRef { schema: "shop".into(), table: Arc::new(table) };
    let event = Event::Transaction(Transaction {
        start_ts: StartTs::new(100),
        commit_ts: CommitTs::new(105),
        schema_version: SchemaVersion(1),
        chunk: Chunk::WHOLE,
        changes: vec![RowChange { table, kind: ChangeKind::Insert(vec![Some(Value::Int(7))]) }],
    });

    let mut text = Vec::new();
    Format::Text.write(&mut text, &event)?;
    assert!(text.ends_with(b"  INSERT  shop.users  id = 7\n"));
    Ok::<(), std::io::Error>(())
}

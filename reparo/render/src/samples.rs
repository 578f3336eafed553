//! Events for the tests of this crate.

use std::sync::Arc;

use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Ddl, Event, RowChange, TableBuilder, TableRef, Transaction,
    Value, tp,
};
use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs, TableId};
use bytes::Bytes;

pub(crate) const ROW_COMMIT: u64 = 400_000_000_000_000_000;

pub(crate) fn transaction(chunk: Chunk, changes: Vec<RowChange>) -> Event {
    Event::Transaction(Transaction {
        start_ts: StartTs::new(5),
        commit_ts: CommitTs::new(ROW_COMMIT),
        schema_version: SchemaVersion(1),
        chunk,
        changes,
    })
}

/// An update of columns of several types. `state` has no value in the row before.
pub(crate) fn update() -> Event {
    let table = TableBuilder::new(TableId(1), "t\"", SchemaVersion(1))
        .column("id", ColumnType::bigint().unsigned())
        .column("small", ColumnType::int())
        .column("text", ColumnType::varchar(10))
        .column("bytes", ColumnType::varbinary(4))
        .column("price", ColumnType::decimal(5, 2))
        .column("state", ColumnType::enumeration(["x", "y"]))
        .column("bits", ColumnType { tp: tp::BIT, flen: 3, ..ColumnType::int() })
        .primary_key(&["id"])
        .build();
    let table = TableRef { schema: "d".into(), table: Arc::new(table) };
    let row = |id: u64, text: &'static str, bytes: Value, state: Option<Value>| {
        vec![
            Some(Value::UInt(id)),
            Some(Value::Int(7)),
            Some(Value::Text(Bytes::from(text))),
            Some(bytes),
            Some(Value::Decimal("1.50".into())),
            state,
            Some(Value::Bit(5)),
        ]
    };
    let before = row(7, "", Value::Bytes(Bytes::from_static(&[0, 255])), None);
    let after = row(u64::MAX, "a,\"b\"\n", Value::Null, Some(Value::Enum(2)));
    transaction(Chunk::WHOLE, vec![RowChange { table, kind: ChangeKind::Update { before, after } }])
}

/// Rows of a large transaction that come after `before` others.
pub(crate) fn chunk(before: u64, rows: i64) -> Event {
    let table = TableBuilder::new(TableId(2), "n", SchemaVersion(1))
        .column("id", ColumnType::int())
        .build();
    let table = TableRef { schema: "d".into(), table: Arc::new(table) };
    let change = |id| RowChange {
        table: table.clone(),
        kind: ChangeKind::Insert(vec![Some(Value::Int(id))]),
    };
    transaction(Chunk { before, through: None }, (0..rows).map(change).collect())
}

pub(crate) fn ddl(query: &str) -> Event {
    Event::Ddl(Ddl {
        start_ts: StartTs::new(1),
        commit_ts: CommitTs::new(ROW_COMMIT),
        job_id: JobId(3),
        job_type: 3,
        schema: "d".to_owned(),
        schema_version: SchemaVersion(2),
        query: query.to_owned(),
        user_query: String::new(),
        zone: None,
        changes: vec![],
        early_index_drop: false,
    })
}

//! The two tables of the simulation, and the payloads of their changes.
//!
//! The source stores a value under each key. Most keys are rows of the table `keyed`, which has a
//! primary key and a unique key. Every fourth key is a row of the table `keyless`, in which many
//! rows are equal.

use std::sync::{Arc, LazyLock};

use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Row, RowChange, TableBuilder, TableRef, Transaction,
    Value as Cell,
};
use binlog_pump_client::Record;
use binlog_types::{SchemaVersion, TableId};
use bytes::Bytes;

pub(crate) type Key = u8;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Value {
    /// No two rows of `keyed` have the same one.
    pub(crate) unique: u8,
    pub(crate) other: u8,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Change {
    pub(crate) key: Key,
    pub(crate) old: Option<Value>,
    pub(crate) new: Option<Value>,
}

static KEYED: LazyLock<TableRef> = LazyLock::new(|| {
    let table = TableBuilder::new(TableId(1), "keyed", SchemaVersion(1));
    let table = ["id", "u", "v"]
        .into_iter()
        .fold(table, |table, name| table.column(name, ColumnType::int()));
    TableRef {
        schema: "d".into(),
        table: Arc::new(table.primary_key(&["id"]).unique("u", &["u"]).build()),
    }
});

static KEYLESS: LazyLock<TableRef> = LazyLock::new(|| {
    let table =
        TableBuilder::new(TableId(2), "keyless", SchemaVersion(1)).column("v", ColumnType::int());
    TableRef { schema: "d".into(), table: Arc::new(table.build()) }
});

pub(crate) fn is_keyless(key: Key) -> bool {
    key % 4 == 3
}

/// The columns of a row. `keyless` has only three different rows: for more, the sink would ask the
/// destination before it deletes them.
pub(crate) fn columns(key: Key, value: Value) -> Vec<u8> {
    if is_keyless(key) { vec![value.other % 3] } else { vec![key, value.unique, value.other] }
}

pub(crate) fn columns_of(row: &Row) -> Vec<u8> {
    let number = |cell: &Option<Cell>| match cell {
        Some(Cell::Int(number)) => u8::try_from(*number).unwrap(),
        other => panic!("{other:?} is not a number"),
    };
    row.iter().map(number).collect()
}

pub(crate) fn encode(changes: &[Change]) -> Bytes {
    let image = |value: Option<Value>| value.map_or([0; 3], |value| [1, value.unique, value.other]);
    changes
        .iter()
        .flat_map(|c| [[c.key].as_slice(), &image(c.old), &image(c.new)].concat())
        .collect()
}

pub(crate) fn decode(record: &Record) -> Transaction {
    let change = |bytes: &[u8]| {
        let key = bytes[0];
        let row = |image: &[u8]| {
            let columns = columns(key, Value { unique: image[1], other: image[2] });
            (image[0] == 1)
                .then(|| columns.into_iter().map(|n| Some(Cell::Int(n.into()))).collect())
        };
        let kind = match (row(&bytes[1..4]), row(&bytes[4..])) {
            (Some(before), Some(after)) => ChangeKind::Update { before, after },
            (Some(before), None) => ChangeKind::Delete(before),
            (None, after) => ChangeKind::Insert(after.expect("a change has an image")),
        };
        RowChange { table: if is_keyless(key) { &*KEYLESS } else { &*KEYED }.clone(), kind }
    };
    Transaction {
        start_ts: record.start_ts,
        commit_ts: record.commit_ts,
        schema_version: SchemaVersion(1),
        chunk: Chunk::WHOLE,
        changes: record.payload.chunks(7).map(change).collect(),
    }
}

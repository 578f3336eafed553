//! Helpers shared by several formats.

use std::fmt::Write as _;

use binlog_catalog::{ChangeKind, Column, Row, RowChange, Transaction, Value};

/// Encodes bytes as lowercase hexadecimal.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::with_capacity(bytes.len() * 2), |mut out, byte| {
        let _ = write!(out, "{byte:02x}");
        out
    })
}

/// Formats a value as MySQL displays it, except that BIT is a number and NULL is an empty string.
/// ENUM and SET are numbers if their labels are unknown, as in binlog files.
///
/// # Examples
/// ```
/// use binlog_catalog::{Column, ColumnType, Value};
///
/// let column = Column { ty: ColumnType::enumeration(["new", "paid"]), ..Column::default() };
/// assert_eq!(binlog_render::shown(&Value::Enum(2), &column), "paid");
/// assert_eq!(binlog_render::shown(&Value::Null, &column), "");
/// ```
pub fn shown(value: &Value, column: &Column) -> String {
    match value {
        Value::Bit(number) => number.to_string(),
        Value::Enum(number) | Value::Set(number) if column.ty.elems.is_empty() => {
            number.to_string()
        }
        _ => String::from_utf8_lossy(&value.to_text(column).unwrap_or_default()).into_owned(),
    }
}

/// The kind of a change, and its before and after images.
pub fn images(change: &RowChange) -> (&'static str, Option<&Row>, Option<&Row>) {
    match &change.kind {
        ChangeKind::Insert(row) => ("insert", None, Some(row)),
        ChangeKind::Update { before, after } => ("update", Some(before), Some(after)),
        ChangeKind::Delete(row) => ("delete", Some(row), None),
    }
}

/// Numbers the row changes of a transaction, from 1. Numbering continues across the chunks of a
/// large transaction.
pub(crate) fn numbered(txn: &Transaction) -> impl Iterator<Item = (u64, &RowChange)> {
    (txn.chunk.before + 1..).zip(&txn.changes)
}

//! Functions that several formats use.

use std::fmt::Write as _;

use binlog_catalog::{ChangeKind, Column, Row, RowChange, Transaction, Value, tp};

/// Writes two hexadecimal digits for each byte.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::with_capacity(bytes.len() * 2), |mut out, byte| {
        let _ = write!(out, "{byte:02x}");
        out
    })
}

/// Formats a value as MySQL displays it, except that BIT is a number and NULL is an empty string. ENUM and SET are
/// numbers if their labels are unknown, as in binlog files.
pub(crate) fn shown(value: &Value, column: &Column) -> String {
    match value {
        Value::Bit(number) => number.to_string(),
        Value::Enum(number) | Value::Set(number) if column.ty.elems.is_empty() => number.to_string(),
        _ => String::from_utf8_lossy(&value.to_text(column).unwrap_or_default()).into_owned(),
    }
}

/// The kind of a change, and the row before and after it.
pub(crate) fn images(change: &RowChange) -> (&'static str, Option<&Row>, Option<&Row>) {
    match &change.kind {
        ChangeKind::Insert(row) => ("insert", None, Some(row)),
        ChangeKind::Update { before, after } => ("update", Some(before), Some(after)),
        ChangeKind::Delete(row) => ("delete", Some(row), None),
    }
}

/// Numbers the row changes of a transaction, from 1. Numbering continues across the chunks of a large transaction.
pub(crate) fn numbered(txn: &Transaction) -> impl Iterator<Item = (u64, &RowChange)> {
    (txn.chunk.before + 1..).zip(&txn.changes)
}

/// MySQL's name of a column's type. TEXT types with the charset `binary` are BLOB types.
pub fn type_name(column: &Column) -> &'static str {
    let binary = column.ty.charset == "binary";
    let either = |text, blob| if binary { blob } else { text };
    match column.ty.tp {
        tp::TINY => "tinyint",
        tp::SHORT => "smallint",
        tp::INT24 => "mediumint",
        tp::LONG => "int",
        tp::LONGLONG => "bigint",
        tp::FLOAT => "float",
        tp::DOUBLE => "double",
        tp::NULL => "null",
        tp::TIMESTAMP => "timestamp",
        tp::DATE => "date",
        tp::DURATION => "time",
        tp::DATETIME => "datetime",
        tp::YEAR => "year",
        tp::VARCHAR => either("varchar", "varbinary"),
        tp::BIT => "bit",
        tp::JSON => "json",
        tp::NEW_DECIMAL => "decimal",
        tp::ENUM => "enum",
        tp::SET => "set",
        tp::TINY_BLOB => either("tinytext", "tinyblob"),
        tp::MEDIUM_BLOB => either("mediumtext", "mediumblob"),
        tp::LONG_BLOB => either("longtext", "longblob"),
        tp::BLOB => either("text", "blob"),
        tp::VAR_STRING => "var_string",
        tp::STRING => either("char", "binary"),
        tp::GEOMETRY => "geometry",
        _ => "",
    }
}

//! Helpers that match table names, and encode column values as comparable bytes, so that a rescue
//! can match unique values, foreign keys and rows whose key has changed.

use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::{Row, Table, TableRef, Value};
use binlog_net_changes::codec::put_value;
use binlog_net_changes::equal_values::Equality;

pub(crate) fn is_named(table: &TableRef, name: &QualifiedName) -> bool {
    name.table.is_same_name(&table.table.name) && name.database.is_same_name(&table.schema)
}

/// Encodes values so that their bytes are equal whenever an index considers the values equal.
/// Returns `None` if any of them is NULL.
pub(crate) fn comparable_values(table: &Table, row: &Row, columns: &[String]) -> Option<Vec<u8>> {
    let mut values = Vec::new();
    for name in columns {
        let column = table.column(name)?;
        let value = row.get(column.offset)?.as_ref().filter(|value| **value != Value::Null)?;
        Equality::of_index(column, None).put(&mut values, &column.ty, Some(value));
    }
    Some(values)
}

/// Encodes the values that an update of the columns at `key` leaves unchanged.
pub(crate) fn other_values(table: &Table, row: &Row, key: &[usize]) -> Vec<u8> {
    let mut encoded = Vec::new();
    for (value, column) in row.iter().zip(&table.columns) {
        if column.is_writable() && !column.updates_itself() && !key.contains(&column.offset) {
            put_value(&mut encoded, value.as_ref().unwrap_or(&Value::Null));
        }
    }
    encoded
}

//! Fills in incomplete row images, because most clients fail on a row with a missing column.
//!
//! TiDB logs no value for a virtual column, and sometimes none for a column that a DDL is dropping
//! or adding. A synthesized value harms a MySQL replica only if the replica uses it to look up the
//! row.

use std::borrow::Cow;

use binlog_catalog::{Column, Index, Row, Table, Value};
use binlog_sql_client::literal::{decode_text, is_latin1};

use super::tables::MappedTable;
use super::virtual_columns::is_virtual;
use crate::dml::placeholder::with_placeholders;
use crate::position::RowProgress;

/// The image of a row before its change. Unless it `must_be_full`, it stays incomplete if a replica
/// would not find the row otherwise.
pub(super) fn before<'a>(mapped: &MappedTable, row: &'a Row, must_be_full: bool) -> Cow<'a, Row> {
    let table = &mapped.layout.table.table;
    let mut image = in_utf8(mapped, row);
    if !is_complete(table, row) && (must_be_full || is_found_by_key(table, row)) {
        fill(table, image.to_mut());
    }
    image
}

/// The image of a row after its change. `progress` identifies the change, and seeds its
/// placeholders.
pub(super) fn after<'a>(mapped: &MappedTable, row: &'a Row, progress: RowProgress) -> Cow<'a, Row> {
    let table = &mapped.layout.table.table;
    let image = in_utf8(mapped, row);
    if is_complete(table, row) {
        return image;
    }
    let mut image = with_placeholders(&mapped.layout, &image, progress);
    fill(table, &mut image);
    Cow::Owned(image)
}

fn is_complete(table: &Table, row: &Row) -> bool {
    row.iter().zip(&table.columns).all(|(value, column)| value.is_some() || !column.is_visible())
}

/// Whether a replica needs only values that `row` has. It searches by the primary key, or else by
/// any unique key over NOT NULL columns, or else by all values of the image.
fn is_found_by_key(table: &Table, row: &Row) -> bool {
    let has_values =
        |key: &Index| key.columns.iter().all(|part| matches!(row.get(part.offset), Some(Some(_))));
    if let Some(primary) = table.primary_key() {
        return has_values(primary);
    }
    let is_key = |index: &&Index| {
        index.unique && index.columns.iter().all(|part| table.columns[part.offset].ty.is_not_null())
    };
    let mut keys = table.indexes.iter().filter(is_key).peekable();
    keys.peek().is_some() && keys.all(has_values)
}

fn fill(table: &Table, row: &mut Row) {
    for (value, column) in row.iter_mut().zip(&table.columns) {
        if value.is_none() && column.is_visible() {
            *value = Some(made_up_value(column));
        }
    }
}

fn made_up_value(column: &Column) -> Value {
    match column.origin_value() {
        _ if is_virtual(column) => Value::Null,
        Ok(Some(value)) => value,
        _ if column.ty.is_not_null() => column.zero(),
        _ => Value::Null,
    }
}

/// Converts latin1 bytes to UTF-8, in which TiDB has all other texts.
fn in_utf8<'a>(mapped: &MappedTable, row: &'a Row) -> Cow<'a, Row> {
    let mut converted = Cow::Borrowed(row);
    if !mapped.has_latin1 {
        return converted;
    }
    for (offset, (value, column)) in row.iter().zip(&mapped.layout.table.table.columns).enumerate()
    {
        if let Some(Value::Text(bytes)) = value
            && is_latin1(column)
            && std::str::from_utf8(bytes).is_err()
        {
            converted.to_mut()[offset] = Some(Value::Text(decode_text(bytes, column).into()));
        }
    }
    converted
}

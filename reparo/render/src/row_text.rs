//! Formats rows and row changes as human-readable text.

use binlog_catalog::{ChangeKind, Column, Row, RowChange, Table, Value};
use binlog_types::HIDDEN_VALUE;

use crate::masks::Masks;

/// Identifies a row by its key columns, for example `(id = 5)`. For a keyless table, uses the first
/// four columns.
pub fn key_text(key: Option<&[usize]>, table: &Table, row: &Row, masks: &Masks) -> String {
    let first_columns: Vec<usize> = (0..table.columns.len().min(4)).collect();
    let column_text = |index: &usize| {
        let column = table.columns.get(*index)?;
        let value = row.get(*index)?.as_ref()?;
        if masks.hides(None, &table.name, &column.name) {
            return Some(format!("{} = {HIDDEN_VALUE}", column.name));
        }
        let text = value
            .to_text(column)
            .map_or("NULL".into(), |t| String::from_utf8_lossy(&t).escape_debug().to_string());
        Some(format!("{} = {text}", column.name))
    };
    let columns: Vec<String> =
        key.unwrap_or(&first_columns).iter().filter_map(column_text).collect();
    format!("({})", columns.join(", "))
}

/// Names a change and its row, for example `UPDATE  shop.orders (id = 5)`.
pub fn change_text(change: &RowChange, masks: &Masks) -> String {
    let table = &change.table.table;
    let (kind, row) = match &change.kind {
        ChangeKind::Insert(row) => ("INSERT", row),
        ChangeKind::Delete(row) => ("DELETE", row),
        ChangeKind::Update { before, .. } => ("UPDATE", before),
    };
    let key = key_text(table.key_columns().as_deref(), table, row, masks);
    format!("{kind}  {}.{} {key}", change.table.schema, table.name)
}

/// Lists the values of an inserted or deleted row, or the columns that an update changes.
pub fn values_text(change: &RowChange, masks: &Masks) -> String {
    let value_text = |column: &Column, value: &Value| {
        if masks.hides(Some(&change.table.schema), &change.table.table.name, &column.name) {
            HIDDEN_VALUE.to_owned()
        } else {
            value_text(column, value)
        }
    };
    let columns = change.table.table.columns.iter().enumerate();
    let values: Vec<String> = match &change.kind {
        ChangeKind::Insert(row) | ChangeKind::Delete(row) => columns
            .filter_map(|(index, column)| {
                Some(format!("{}: {}", column.name, value_text(column, row.get(index)?.as_ref()?)))
            })
            .collect(),
        ChangeKind::Update { before, after } => columns
            .filter(|(index, _)| before.get(*index) != after.get(*index))
            .map(|(index, column)| {
                let text = |row: &Row| match row.get(index).and_then(Option::as_ref) {
                    Some(value) => value_text(column, value),
                    None => "(absent)".to_owned(),
                };
                format!("{}: {} => {}", column.name, text(before), text(after))
            })
            .collect(),
    };
    values.join(", ")
}

fn value_text(column: &Column, value: &Value) -> String {
    match value {
        Value::Bit(bits) => bits.to_string(),
        value => match value.to_text(column) {
            None => "NULL".to_owned(),
            Some(text) => format!("'{}'", String::from_utf8_lossy(&text).escape_debug()),
        },
    }
}

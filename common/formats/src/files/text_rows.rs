//! Attaches the table definitions that a [`TextSchema`] has derived to rows from binlog files.

use binlog_catalog::ddl::TextSchema;
use binlog_catalog::{ChangeKind, Column, Row, RowChange, Table};

use super::column::{is_virtual, to_column_type};
use super::decode::has_definition;

/// Attaches the whole table definition from `schema` to a row that lacks one, and converts the
/// values to match.
///
/// # Errors
/// When the definition is not known, or the row does not match it.
pub fn complete_row(schema: &TextSchema, change: &mut RowChange) -> Result<(), String> {
    if has_definition(change) {
        return Ok(());
    }
    let in_file = &change.table.table;
    let table = schema.definition(&change.table.schema, &in_file.name)?;
    let complete = |row: &mut Row| {
        let completed = complete_values(std::mem::take(row), in_file, &table.table);
        *row = completed.map_err(|why| format!("{}.{}, {why}", table.schema, table.table.name))?;
        Ok::<_, String>(())
    };
    match &mut change.kind {
        ChangeKind::Insert(row) | ChangeKind::Delete(row) => complete(row)?,
        ChangeKind::Update { before, after } => complete(before).and_then(|()| complete(after))?,
    }
    change.table = table.clone();
    Ok(())
}

/// Converts the values of the columns `in_file` to a row of `table`.
fn complete_values(values: Row, in_file: &Table, table: &Table) -> Result<Row, String> {
    let mut row = vec![None; table.columns.len()];
    for (found, value) in in_file.columns.iter().zip(values).filter(|(found, _)| !found.hidden) {
        let is_same_type = |column: &&Column| {
            let a = &column.ty;
            let b = &found.ty;
            if a.is_string() { b.is_string() && a.is_bytes() == b.is_bytes() } else { a.tp == b.tp }
        };
        let at_same_offset =
            table.columns.get(found.offset).filter(|column| column.name == found.name);
        let Some(column) =
            at_same_offset.or_else(|| table.column(&found.name)).filter(is_same_type)
        else {
            return Err(format!(
                "column {}: the DDLs define no such column of type {}",
                found.name,
                found.ty.name()
            ));
        };
        if is_virtual(column) {
            continue;
        }
        let value = value.map(|value| to_column_type(value, column)).transpose();
        row[column.offset] = value.map_err(|why| format!("column {}: {why}", column.name))?;
    }
    Ok(row)
}

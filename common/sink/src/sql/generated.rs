//! Resolves the dependencies of generated columns, and renders their expressions for the values of
//! a given row.

use binlog_catalog::sql::{Token, TokenKind, tokens};
use binlog_catalog::{Column, Row, Table, Value, tp};
use binlog_sql_client::literal;

use super::json;
use super::layout::Layout;
use crate::dml::statement;

/// The generated columns whose values depend on the time zone of the writer, and are kept in the
/// row or in an index. That includes the hidden columns of expression indexes.
pub fn zoned_columns(table: &Table) -> impl Iterator<Item = &Column> {
    table.columns.iter().filter(|column| {
        let mut parts = table.indexes.iter().flat_map(|index| &index.columns);
        column.public
            && depends_on_zone(table, column)
            && (column.generated_stored || parts.any(|part| part.offset == column.offset))
    })
}

/// Whether a column is stored, and is generated from a TIMESTAMP or as one.
pub(crate) fn is_zoned(table: &Table, column: &Column) -> bool {
    column.generated_stored && column.is_visible() && depends_on_zone(table, column)
}

/// Whether a column is generated from a TIMESTAMP, or as one.
pub fn depends_on_zone(table: &Table, column: &Column) -> bool {
    column.is_generated() && with_inputs(table, column).iter().any(|c| c.ty.tp == tp::TIMESTAMP)
}

/// Corrects a row that was merged from several `images`. Each of its [`zoned_columns`] takes the
/// value from the first image with the same inputs, or is left without a value.
pub fn refresh_zoned_values(table: &Table, row: &mut Row, images: &[&Row]) {
    for column in zoned_columns(table) {
        let mut inputs = with_inputs(table, column);
        inputs.retain(|input| !input.is_generated());
        let image = images.iter().find(|image| {
            inputs.iter().all(|input| image.get(input.offset) == row.get(input.offset))
        });
        if let Some(value) = row.get_mut(column.offset) {
            *value = image.and_then(|image| image.get(column.offset)?.clone());
        }
    }
}

/// A column, and the columns from which it is computed, directly or transitively.
pub fn with_inputs<'a>(table: &'a Table, column: &'a Column) -> Vec<&'a Column> {
    let inputs = tokens(&column.generated_expr).filter_map(|token| input(table, column, &token));
    inputs.flat_map(|input| with_inputs(table, input)).chain([column]).collect()
}

/// The column that a token in the expression of `column` names.
fn input<'a>(table: &'a Table, column: &Column, token: &Token<'_>) -> Option<&'a Column> {
    if token.kind != TokenKind::QuotedName {
        return None;
    }
    // An expression can only use generated columns that come before its own.
    table.column(&token.name()?).filter(|used| !used.is_generated() || used.offset < column.offset)
}

/// Writes an expression that computes a column from the plain values of `row`, without reading the
/// table. `None`: a value is not known.
pub fn computed(layout: &Layout, column: &Column, row: &Row) -> Option<String> {
    if !column.is_generated() {
        return known(layout, column, row);
    }
    let text = &column.generated_expr;
    let mut sql = String::new();
    let mut copied = 0;
    for token in tokens(text) {
        if let Some(used) = input(&layout.table.table, column, &token) {
            sql += text.get(copied..token.start)?;
            sql += &computed(layout, used, row)?;
            copied = token.end();
        }
    }
    sql += text.get(copied..)?;
    Some(cast(column, &sql))
}

/// Writes the value that `row` has for a column, as an operand.
pub fn known(layout: &Layout, column: &Column, row: &Row) -> Option<String> {
    let value = row.get(column.offset)?.as_ref()?;
    let mut sql = String::new();
    statement::push_value(&mut sql, layout, column.offset, row);
    Some(match value {
        Value::Enum(_) | Value::Set(_) => {
            literal::text(&String::from_utf8_lossy(&value.to_text(column).unwrap_or_default()))
        }
        Value::Json(_) => json::parsed(layout, &sql),
        _ => cast(column, &sql),
    })
}

/// Rounds a time or a number as the column would.
fn cast(column: &Column, sql: &str) -> String {
    let ty = &column.ty;
    match ty.tp {
        tp::DATE => format!("CAST({sql} AS DATE)"),
        tp::DATETIME | tp::TIMESTAMP => format!("CAST({sql} AS DATETIME({}))", ty.fsp()),
        tp::DURATION => format!("CAST({sql} AS TIME({}))", ty.fsp()),
        tp::NEW_DECIMAL => format!("CAST({sql} AS DECIMAL(65, {}))", ty.decimal.max(0)),
        _ if ty.is_integer() && column.is_generated() => format!("CAST({sql} AS DECIMAL(65))"),
        _ => format!("({sql})"),
    }
}

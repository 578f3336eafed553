//! Copies the rows of a table into the table that replaces it, and converts values to new types.

use binlog_catalog::{Column, Value};
use binlog_sql_client::names::double_quote;
use sqlx::sqlite::SqliteConnection;
use sqlx::{AssertSqlSafe, Row as _};

use super::value::{StoredValue, bind};
use crate::ddl::{TableCopy, ValueSource};
use crate::{Error, ErrorLocation};

/// Number of rows that are read at once.
const PAGE_ROWS: usize = 500;

/// Copies all rows. Must run in a transaction.
pub(super) async fn copy_rows(
    connection: &mut SqliteConnection,
    copy: &TableCopy,
    location: &ErrorLocation,
) -> Result<(), Error> {
    let names: Vec<String> =
        copy.columns.iter().map(|(column, _)| double_quote(&column.name)).collect();
    let insert_into = format!("INSERT INTO {} ({})", copy.new_table, names.join(","));
    if copy.converts_values() {
        return convert_rows(connection, copy, &insert_into, location).await;
    }
    let sources: Vec<String> =
        copy.columns.iter().map(|(_, source)| select_expression(copy, source)).collect();
    let sql = format!("{insert_into} SELECT {} FROM {}", sources.join(","), copy.old_table);
    let mut query = sqlx::query(AssertSqlSafe(sql.clone()));
    for (column, source) in &copy.columns {
        if let ValueSource::Column { for_null: Some(value), .. } | ValueSource::Constant(value) =
            source
        {
            query = bind(query, Some(value), column);
        }
    }
    let result = query.execute(connection).await;
    result.map(drop).map_err(|source| Error::statement(location, &sql, source))
}

/// If the table lacks the column, SQLite takes its bare quoted name for a text, and would store
/// that in every row. With the table's name, the statement fails.
fn old_column(copy: &TableCopy, quoted_name: &str) -> String {
    format!("{}.{quoted_name}", copy.old_table)
}

fn select_expression(copy: &TableCopy, source: &ValueSource) -> String {
    match source {
        ValueSource::Column { name, for_null: None }
        | ValueSource::ConvertedColumn { name, .. } => old_column(copy, name),
        ValueSource::Column { name, for_null: Some(_) } => {
            format!("coalesce({},?)", old_column(copy, name))
        }
        ValueSource::Constant(_) => "?".to_owned(),
    }
}

/// Reads the rows page by page, and writes each with its new types.
async fn convert_rows(
    connection: &mut SqliteConnection,
    copy: &TableCopy,
    insert_into: &str,
    location: &ErrorLocation,
) -> Result<(), Error> {
    let source_names: Vec<String> = copy
        .columns
        .iter()
        .filter_map(|(_, source)| match source {
            ValueSource::Column { name, .. } | ValueSource::ConvertedColumn { name, .. } => {
                Some(old_column(copy, name))
            }
            ValueSource::Constant(_) => None,
        })
        .collect();
    let insert = format!("{insert_into} VALUES ({})", vec!["?"; copy.columns.len()].join(","));
    let id = copy.row_id.unwrap_or("0");
    let select = format!("SELECT {id},{} FROM {}", source_names.join(","), copy.old_table);
    // Paginate by row ID, which is fast. If columns shadow all its aliases, fall back to OFFSET.
    let (first_page, next_page) = match copy.row_id {
        Some(id) => (
            format!("{select} ORDER BY {id} LIMIT {PAGE_ROWS}"),
            format!("{select} WHERE {id} > ? ORDER BY {id} LIMIT {PAGE_ROWS}"),
        ),
        None => {
            (format!("{select} LIMIT {PAGE_ROWS}"), format!("{select} LIMIT {PAGE_ROWS} OFFSET ?"))
        }
    };
    let mut last_position: Option<i64> = None;
    loop {
        let sql = if last_position.is_some() { &next_page } else { &first_page };
        let with_statement = |source| Error::statement(location, sql, source);
        let query = sqlx::query(AssertSqlSafe(sql.clone()));
        let query = if let Some(position) = last_position { query.bind(position) } else { query };
        let rows = query.fetch_all(&mut *connection).await.map_err(with_statement)?;
        let Some(last) = rows.last() else { return Ok(()) };
        last_position = match copy.row_id {
            Some(_) => Some(last.try_get(0).map_err(with_statement)?),
            None => Some(last_position.unwrap_or(0) + rows.len() as i64),
        };
        for row in &rows {
            let mut query = sqlx::query(AssertSqlSafe(insert.clone()));
            // Value 0 of the result is the row ID, so the columns start at 1.
            let mut value_index = 0;
            for (column, source) in &copy.columns {
                if let ValueSource::Constant(value) = source {
                    query = bind(query, Some(value), column);
                    continue;
                }
                value_index += 1;
                let stored = StoredValue::of(row, value_index).map_err(with_statement)?;
                query = match (source, stored) {
                    (ValueSource::Column { for_null, .. }, StoredValue::Null) => {
                        bind(query, for_null.as_ref(), column)
                    }
                    (ValueSource::ConvertedColumn { old, .. }, stored) => {
                        bind(query, Some(&convert(stored, old, column, copy, location)?), column)
                    }
                    (_, stored) => stored.bind(query),
                };
            }
            let result = query.execute(&mut *connection).await;
            result.map_err(|source| Error::statement(location, &insert, source))?;
        }
    }
}

fn convert(
    stored: StoredValue,
    old: &Column,
    new: &Column,
    copy: &TableCopy,
    location: &ErrorLocation,
) -> Result<Value, Error> {
    let value =
        stored.into_value(old).and_then(|value| old.cast(&value, new, copy.time_zone.as_ref()));
    match value {
        Ok(Value::Null) if new.ty.is_not_null() => Ok(new.zero()),
        Ok(value) => Ok(value),
        Err(source) => {
            Err(Error::ValueDoesNotFit { location: location.clone(), source: Box::new(source) })
        }
    }
}

//! Bulk-loads a table outside the replication stream, writing the same columns and values as a sink
//! would. Used by the drainer's table copies and repairs, and by reparo's DDL undo and rescue.

use binlog_catalog::{Row, Table, TableRef};
use binlog_sql_client::{DbKind, Session};
use binlog_types::CommitTs;

use crate::dml::statement::{insert_head, push_row, push_value};
use crate::error::Error;
use crate::mysql::work::row_statement::check_length;
use crate::sql::generated::is_zoned;
use crate::sql::layout::Layout;
use crate::sqlite;

pub use crate::ddl::sqlite_rename;

/// The positions of the columns whose values are replicated. The downstream computes the others.
pub fn replicated_columns(table: &Table, kind: DbKind) -> Vec<usize> {
    let columns = table.columns.iter().enumerate();
    let replicated = columns.filter(|(_, column)| {
        column.is_writable() || kind != DbKind::Sqlite && is_zoned(table, column)
    });
    replicated.map(|(offset, _)| offset).collect()
}

/// Inserts the `columns` of `rows` in the open transaction. Returns a warning if the downstream had
/// to coerce a value.
///
/// # Errors
/// If the downstream rejects the rows, or a single row exceeds its `max_allowed_packet`. There are
/// no retries.
pub async fn insert_rows(
    session: &mut Session,
    table: &TableRef,
    columns: &[usize],
    rows: &[Row],
) -> Result<Option<String>, Error> {
    let layout = Layout::new(table).with_kind(session.kind());
    if rows.is_empty() {
        return Ok(None);
    }
    if let Some(connection) = session.sqlite_connection() {
        return sqlite::rows::insert(connection, &layout, columns, rows).await.map(|()| None);
    }
    let head = insert_head("INSERT", &layout, columns);
    let limit = max_packet_bytes(session).await?;
    let mut warning = None;
    let mut sql = head.clone();
    let mut values = String::new();
    for row in rows {
        values.clear();
        push_row(&mut values, &layout, columns, row);
        if sql.len() > head.len() && sql.len() + values.len() > limit / 2 {
            let full = std::mem::replace(&mut sql, head.clone());
            warning = warning.or(write(session, &layout, full, limit).await?);
        }
        if sql.len() > head.len() {
            sql.push(',');
        }
        sql.push_str(&values);
    }
    warning = warning.or(write(session, &layout, sql, limit).await?);
    let invalid = rows.iter().find_map(|row| layout.invalid_text_column(row));
    let invalid_text =
        invalid.map(|column| format!("column `{}` holds bytes that are not text", column.name));
    Ok(warning.or(invalid_text))
}

async fn max_packet_bytes(session: &mut Session) -> Result<usize, Error> {
    let rows = session.fetch_in_transaction("SELECT @@max_allowed_packet").await?;
    let mut texts = rows.into_iter().flatten().flatten();
    Ok(texts.find_map(|text| text.parse().ok()).unwrap_or(usize::MAX))
}

/// Runs a statement, unless it is too long. The server would close the connection then, which
/// looks like a passing error.
async fn write(
    session: &mut Session,
    layout: &Layout,
    sql: String,
    limit: usize,
) -> Result<Option<String>, Error> {
    check_length(&sql, &layout.location_at(CommitTs::ZERO), limit)?;
    Ok(session.write_rows(&layout.table.schema, &layout.table.table.name, sql).await?)
}

/// Runs a statement in the open transaction. `statement` receives the SQL for the row's values of
/// `columns`, and must use each exactly once, in order. A server may coerce a value.
///
/// # Errors
/// If the downstream rejects the statement. There are no retries.
pub async fn write_row(
    session: &mut Session,
    table: &TableRef,
    columns: &[usize],
    row: &Row,
    statement: impl FnOnce(Vec<String>) -> String,
) -> Result<(), Error> {
    let layout = Layout::new(table).with_kind(session.kind());
    if let Some(connection) = session.sqlite_connection() {
        let sql = statement(vec!["?".to_owned(); columns.len()]);
        let values = [(columns, row)];
        sqlite::rows::execute(connection, &layout, CommitTs::ZERO, &sql, &values).await?;
        return Ok(());
    }
    let mut values = vec![String::new(); columns.len()];
    for (value, offset) in values.iter_mut().zip(columns) {
        push_value(value, &layout, *offset, row);
    }
    let sql = statement(values);
    // No server has a lower limit, so a short statement saves the query.
    let limit = if sql.len() < 1000 { usize::MAX } else { max_packet_bytes(session).await? };
    write(session, &layout, sql, limit).await.map(drop)
}

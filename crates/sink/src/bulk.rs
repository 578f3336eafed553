//! Fills a table outside of the stream, with the same columns and values as a sink would write.

use binlog_catalog::{Row, Table, TableRef};
use binlog_database::{DbKind, Session};

use crate::dml::statement::{insert_head, push_row};
use crate::error::Error;
use crate::sql::generated::is_zoned;
use crate::sql::layout::Layout;
use crate::sqlite;

pub use crate::ddl::sqlite_rename;

/// The positions of the columns whose values a destination gets from the source. It computes the
/// others.
pub fn replicated_columns(table: &Table, kind: DbKind) -> Vec<usize> {
    let columns = table.columns.iter().enumerate();
    let replicated = columns.filter(|(_, column)| {
        column.is_writable() || kind != DbKind::Sqlite && is_zoned(table, column)
    });
    replicated.map(|(offset, _)| offset).collect()
}

/// Inserts the `columns` of `rows` in the open transaction. Returns a warning if the destination
/// could not store a value unchanged.
///
/// # Errors
/// If the destination refuses the rows. Nothing is tried again.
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
    let mut sql = insert_head("INSERT", &layout, columns);
    for row in rows {
        push_row(&mut sql, &layout, columns, row);
        sql.push(',');
    }
    sql.pop();
    let warning = session.write_rows(&table.schema, &table.table.name, sql).await?;
    let invalid = rows.iter().find_map(|row| layout.invalid_text_column(row));
    let invalid_text =
        invalid.map(|column| format!("column `{}` holds bytes that are not text", column.name));
    Ok(warning.or(invalid_text))
}

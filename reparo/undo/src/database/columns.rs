//! Compares the columns in the database with the columns in the binlogs.

use binlog_catalog::TableRef;
use binlog_catalog::names::SqlName as _;
use binlog_error::Error;
use binlog_error::undo::UndoError;
use binlog_sql_client::Session;

/// Fails if one of `tables` has writable columns that are missing from the binlogs. The undo
/// deletes and reinserts rows of these tables, which would lose the values of such columns.
pub(super) async fn check_columns(session: &mut Session, tables: &[TableRef]) -> Result<(), Error> {
    for table in tables {
        let schema = &*table.schema;
        let name = &table.table.name;
        let found = session
            .describe(schema, name)
            .await
            .map_err(|source| UndoError::Table { source: source.into() })?;
        let is_known = |name: &str| table.table.columns.iter().any(|c| c.name.is_same_name(name));
        let columns =
            found.iter().flat_map(|found| &found.columns).filter(|column| column.is_writable());
        let unknown: Vec<&str> =
            columns.map(|c| c.name.as_str()).filter(|name| !is_known(name)).collect();
        if !unknown.is_empty() {
            let columns = unknown.join(", ");
            return Err(
                UndoError::UnknownColumns { table: format!("{schema}.{name}"), columns }.into()
            );
        }
    }
    Ok(())
}

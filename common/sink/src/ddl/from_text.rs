//! Translates a CREATE TABLE that is available only as SQL text, as in a backup or a Kafka message.
//!
//! The text is parsed into a table definition, so the planner produces the same table as it does
//! for streaming replication or a table copy.

use std::sync::Arc;

use binlog_catalog::TableRef;
use binlog_catalog::ddl::{Statement, Subject, table_of_definition};
use binlog_sql_client::shown_table::ShownTable;

use super::create::{create_table, describe_table};
use super::dialect::Dialect;
use crate::warn_once::WarnOnce;

/// Returns the table that `statement` creates. `None`: it is no CREATE TABLE, copies another table,
/// or has a part that the parser does not know.
pub(crate) fn created_table(statement: &Statement<'_>) -> Option<TableRef> {
    let Subject::Tables(names) = &statement.subject else { return None };
    let schema = names.first()?.0.as_deref()?.into();
    Some(TableRef { schema, table: Arc::new(table_of_definition(statement.text).ok()?) })
}

/// Writes the CREATE TABLE for MySQL or MariaDB. `table` is the [`created_table`] of `text`.
pub(crate) fn translate(
    dialect: &Dialect,
    table: &TableRef,
    text: &str,
    warnings: &mut WarnOnce,
) -> String {
    let definition = &table.table;
    for (kind, names) in
        [("foreign keys", &definition.foreign_keys), ("CHECK constraints", &definition.checks)]
    {
        if !names.is_empty() {
            let (label, names) = (describe_table(table), names.join("`, `"));
            warnings.report_omission(format!("{label}: {kind} are not created: `{names}`"));
        }
    }
    let sql = create_table(dialect, table, warnings);
    let shown = ShownTable::parse(text);
    match shown.and_then(|shown| shown.option("auto_increment")?.parse::<u64>().ok()) {
        Some(next) => format!("{sql} AUTO_INCREMENT={next}"),
        None => sql,
    }
}

//! Adds a hidden primary key to tables that have none upstream.
//!
//! MySQL can be configured to reject tables without a primary key, or to add an invisible primary
//! key to them. With either setting, the sink creates the invisible column that MySQL would add.
//! MySQL fills the column by AUTO_INCREMENT.

use binlog_catalog::{Index, Table};
use binlog_sql_client::definitions::HIDDEN_KEY;
use binlog_sql_client::names::backtick;

use super::dialect::Dialect;
use super::supported_parts::is_over_columns;

/// The clauses of an ALTER TABLE that remove the hidden key.
pub(crate) const DROP_HIDDEN_KEY: &str = "DROP PRIMARY KEY, DROP COLUMN `my_row_id`";

/// Returns the clauses of a CREATE TABLE that add the hidden key.
pub(crate) fn create_clauses() -> [String; 2] {
    let name = backtick(HIDDEN_KEY);
    [
        format!("{name} BIGINT UNSIGNED NOT NULL AUTO_INCREMENT INVISIBLE"),
        format!("PRIMARY KEY ({name})"),
    ]
}

/// Whether the table needs a hidden key. For these settings, a unique index is no primary key, even
/// on NOT NULL columns.
pub(super) fn is_needed(dialect: &Dialect, table: &Table) -> bool {
    let is_primary_key =
        |index: &Index| index.primary && index.public && is_over_columns(table, index);
    dialect.needs_hidden_keys && !table.indexes.iter().any(is_primary_key)
}

/// A primary key that a statement adds.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct AddedPrimaryKey {
    /// Names of the columns.
    pub(crate) columns: Vec<String>,
    /// The statement to use if the table has a hidden key.
    pub(crate) replace_hidden_key: String,
}

impl AddedPrimaryKey {
    /// Prepares the statement for a table with a hidden key. `alter_table` is the statement's
    /// prefix, up to and including the table name. `definition` defines the new primary key.
    pub(super) fn new(alter_table: &str, index: &Index, definition: &str) -> Self {
        AddedPrimaryKey {
            columns: index.columns.iter().map(|part| part.name.clone()).collect(),
            replace_hidden_key: format!("{alter_table} {DROP_HIDDEN_KEY}, ADD {definition}"),
        }
    }
}

//! The name of a table, as the key of maps.

use std::sync::Arc;

use binlog_catalog::TableRef;
use binlog_database::names::{mysql_table, sqlite_table};

/// Full name of a table.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct TableName {
    pub(crate) schema: Arc<str>,
    pub(crate) table: Arc<str>,
}

impl TableName {
    pub(crate) fn of(table: &TableRef) -> Self {
        TableName { schema: Arc::clone(&table.schema), table: Arc::from(table.table.name.as_str()) }
    }

    /// Returns the name for a statement in SQLite or MySQL.
    pub(crate) fn quoted(&self, sqlite: bool) -> String {
        if sqlite {
            sqlite_table(&self.schema, &self.table)
        } else {
            mysql_table(&self.schema, &self.table)
        }
    }
}

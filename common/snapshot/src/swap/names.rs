//! The names of the tables in a swap.

use std::fmt;

use binlog_catalog::TableRef;
use binlog_catalog::names::SqlName as _;
use binlog_sql_client::names::mysql_table;
use serde::{Deserialize, Serialize};

/// A table of the destination. It displays with MySQL's quotes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TableName {
    pub(super) database: String,
    pub(super) name: String,
}

impl TableName {
    pub(super) fn new(database: &str, name: &str) -> Self {
        TableName { database: database.to_owned(), name: name.to_owned() }
    }

    pub(super) fn of(table: &TableRef) -> Self {
        TableName::new(&table.schema, &table.table.name)
    }

    /// Ignores the letter case, as some servers do.
    pub(super) fn matches(&self, other: &TableName) -> bool {
        self.database.is_same_name(&other.database) && self.name.is_same_name(&other.name)
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&mysql_table(&self.database, &self.name))
    }
}

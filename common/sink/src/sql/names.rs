//! Table names, as map keys and quoted for SQL.

use std::sync::Arc;

use binlog_catalog::TableRef;
use binlog_sql_client::DbKind;
use binlog_sql_client::names::{backtick, double_quote, mysql_table, sqlite_table};

/// The SQL syntax of a destination. MariaDB and TiDB use MySQL's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Syntax {
    MySql,
    Sqlite,
}

impl Syntax {
    pub(crate) fn of(kind: DbKind) -> Self {
        if kind == DbKind::Sqlite { Syntax::Sqlite } else { Syntax::MySql }
    }

    /// Quotes an identifier.
    pub(crate) fn quote(self, name: &str) -> String {
        match self {
            Syntax::MySql => backtick(name),
            Syntax::Sqlite => double_quote(name),
        }
    }
}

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
    pub(crate) fn quoted(&self, syntax: Syntax) -> String {
        match syntax {
            Syntax::MySql => mysql_table(&self.schema, &self.table),
            Syntax::Sqlite => sqlite_table(&self.schema, &self.table),
        }
    }
}

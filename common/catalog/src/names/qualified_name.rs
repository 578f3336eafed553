//! Database-qualified table names.

use std::fmt;

use binlog_types::Doubt;
use serde::{Deserialize, Serialize};

use crate::names::SqlName as _;
use crate::{FilterLists, TableRef};

/// A table name, qualified with its database. The field names are persisted in the drainer's
/// journal and table states.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct QualifiedName {
    /// The database.
    pub database: String,
    /// The table. If empty, the name refers to the database itself.
    pub table: String,
}

impl QualifiedName {
    /// Copies the names.
    pub fn new(database: &str, table: &str) -> Self {
        QualifiedName { database: database.to_owned(), table: table.to_owned() }
    }

    /// The name of `table`.
    pub fn of(table: &TableRef) -> Self {
        QualifiedName::new(&table.schema, &table.table.name)
    }

    /// The lists of a filter that selects only this table.
    pub fn lists(&self) -> FilterLists {
        let exactly = |name: &String| {
            if name.starts_with('~') { format!("~^{}$", regex::escape(name)) } else { name.clone() }
        };
        let do_tables = vec![(exactly(&self.database), exactly(&self.table))];
        FilterLists { do_tables, ..FilterLists::default() }
    }

    /// The name in lower case, as TiDB compares it.
    #[must_use]
    pub fn folded(&self) -> Self {
        QualifiedName { database: self.database.folded(), table: self.table.folded() }
    }

    /// Whether the suspect flag `doubt`, which marks tables that may be inconsistent with the
    /// upstream, applies to this table by name or by wildcard.
    pub fn is_affected_by(&self, doubt: &Doubt) -> bool {
        let fits = |doubted: &str, own: &str| doubted == Doubt::ANY || doubted.is_same_name(own);
        fits(&doubt.table, &self.table) && fits(&doubt.database, &self.database)
    }
}

impl fmt::Display for QualifiedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.database, if self.table.is_empty() { "" } else { "." }, self.table)
    }
}

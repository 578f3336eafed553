//! The name of a table, with the name of its database.

use std::fmt;

use binlog_types::Doubt;
use serde::{Deserialize, Serialize};

use crate::sql_name::SqlName as _;
use crate::{FilterLists, TableRef};

/// The name of a table, with the name of its database. The drainer's journal and table states store
/// it with these field names.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct QualifiedName {
    /// The database.
    pub database: String,
    /// The table. Empty: the name stands for the database.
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

    /// Whether a doubt covers this table, by its name or by a wildcard.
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

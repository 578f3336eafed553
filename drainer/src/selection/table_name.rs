//! The full name of a table.

use std::fmt;

use binlog_catalog::TableRef;
use binlog_catalog::internals::SqlName as _;
use binlog_types::Doubt;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Name {
    pub(crate) database: String,
    /// Empty: the name stands for the database.
    pub(crate) table: String,
}

impl Name {
    pub(crate) fn new(database: &str, table: &str) -> Self {
        Name { database: database.to_owned(), table: table.to_owned() }
    }

    pub(crate) fn of(table: &TableRef) -> Self {
        Name::new(&table.schema, &table.table.name)
    }

    /// The form in which names are compared. TiDB ignores their case.
    pub(crate) fn key(&self) -> Self {
        Name { database: self.database.folded(), table: self.table.folded() }
    }

    /// Whether a doubt covers this table, by its name or by a wildcard.
    pub(crate) fn is_affected_by(&self, doubt: &Doubt) -> bool {
        let fits = |doubted: &str, own: &str| doubted == Doubt::ANY || doubted.is_same_name(own);
        fits(&doubt.table, &self.table) && fits(&doubt.database, &self.database)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.database, if self.table.is_empty() { "" } else { "." }, self.table)
    }
}

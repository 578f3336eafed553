//! A table of the source, and its replica.

use std::sync::Arc;

use binlog_catalog::{Table, TableRef};

/// A table's definition, under its name in the source and under its name in the destination.
#[derive(Clone, Debug)]
pub struct TablePair {
    /// The table in the source.
    pub source: TableRef,
    /// The table in the destination.
    pub target: TableRef,
}

impl TablePair {
    /// Pairs `source` with the table `database`.`name` of the destination.
    pub fn new(source: &TableRef, database: &str, name: &str) -> Self {
        let table = if source.table.name == name {
            Arc::clone(&source.table)
        } else {
            Arc::new(Table { name: name.to_owned(), ..Table::clone(&source.table) })
        };
        TablePair { source: source.clone(), target: TableRef { schema: database.into(), table } }
    }
}

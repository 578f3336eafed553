//! An upstream table and its downstream counterpart: the two sides of a bulk load, a consistency
//! check or a repair.

use std::sync::Arc;

use binlog_catalog::{Table, TableRef};

/// A table's definition, under both its upstream and its downstream name.
#[derive(Clone, Debug)]
pub struct TablePair {
    /// The upstream table.
    pub source: TableRef,
    /// The downstream table.
    pub target: TableRef,
}

impl TablePair {
    /// Pairs `source` with the downstream table `database`.`name`.
    pub fn new(source: &TableRef, database: &str, name: &str) -> Self {
        let table = if source.table.name == name {
            Arc::clone(&source.table)
        } else {
            Arc::new(Table { name: name.to_owned(), ..Table::clone(&source.table) })
        };
        TablePair { source: source.clone(), target: TableRef { schema: database.into(), table } }
    }
}

//! Selects the tables whose rows are decoded.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use binlog_types::TableId;

use crate::{Table, TableRef};

/// Whether to decode the rows of (database, table).
pub(super) type Predicate = Box<dyn Fn(&str, &str) -> bool + Send + Sync>;

/// A predicate on table names, and a cache of its answers.
#[derive(Default)]
pub(super) struct TableSelection {
    /// `None`: all tables are selected.
    predicate: Option<Predicate>,
    known: HashMap<TableId, (Arc<str>, Arc<Table>, bool)>,
}

impl TableSelection {
    pub(super) fn new(predicate: Predicate) -> Self {
        TableSelection { predicate: Some(predicate), known: HashMap::new() }
    }

    /// Whether the table is selected under its current name.
    pub(super) fn includes(&mut self, table: &TableRef) -> bool {
        let Some(predicate) = &self.predicate else { return true };
        match self.known.get(&table.table.id) {
            Some((schema, known, wanted))
                if Arc::ptr_eq(schema, &table.schema) && Arc::ptr_eq(known, &table.table) =>
            {
                *wanted
            }
            _ => {
                let wanted = predicate(&table.schema, &table.table.name);
                let entry = (Arc::clone(&table.schema), Arc::clone(&table.table), wanted);
                crate::packed::limit_cache(&mut self.known);
                self.known.insert(table.table.id, entry);
                wanted
            }
        }
    }

    pub(super) fn includes_name(&self, database: &str, table: &str) -> bool {
        self.predicate.as_ref().is_none_or(|predicate| predicate(database, table))
    }

    pub(super) fn retain(&mut self, keep: impl Fn(TableId) -> bool) {
        self.known.retain(|id, _| keep(*id));
    }
}

impl fmt::Debug for TableSelection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = if self.predicate.is_some() {
            "TableSelection(by name)"
        } else {
            "TableSelection(all)"
        };
        f.write_str(what)
    }
}

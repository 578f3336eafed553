//! Selects the tables whose rows are decoded.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use binlog_types::TableId;

use crate::TableRef;

/// Whether to decode the rows of (database, table).
pub(super) type Predicate = Box<dyn Fn(&str, &str) -> bool + Send + Sync>;

/// A predicate on table names, and a cache of its answers.
#[derive(Default)]
pub(super) struct TableSelection {
    /// `None`: all tables are selected.
    predicate: Option<Predicate>,
    cache: HashMap<TableId, CachedAnswer>,
}

/// The answer of the predicate for one version of a table.
struct CachedAnswer {
    table: TableRef,
    is_selected: bool,
}

impl TableSelection {
    pub(super) fn new(predicate: Predicate) -> Self {
        TableSelection { predicate: Some(predicate), cache: HashMap::new() }
    }

    /// Whether the table is selected under its current name.
    pub(super) fn includes(&mut self, table: &TableRef) -> bool {
        let Some(predicate) = &self.predicate else { return true };
        if let Some(cached) = self.cache.get(&table.table.id)
            && Arc::ptr_eq(&cached.table.schema, &table.schema)
            && Arc::ptr_eq(&cached.table.table, &table.table)
        {
            return cached.is_selected;
        }
        let is_selected = predicate(&table.schema, &table.table.name);
        crate::packed::limit_cache(&mut self.cache);
        self.cache.insert(table.table.id, CachedAnswer { table: table.clone(), is_selected });
        is_selected
    }

    pub(super) fn includes_name(&self, database: &str, table: &str) -> bool {
        self.predicate.as_ref().is_none_or(|predicate| predicate(database, table))
    }

    pub(super) fn retain(&mut self, keep: impl Fn(TableId) -> bool) {
        self.cache.retain(|id, _| keep(*id));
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

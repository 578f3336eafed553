//! Collects all table and partition IDs under which the selected tables have ever had rows.

use std::collections::{BTreeSet, HashMap, HashSet};

use binlog_catalog::cascades::{Cascade, related_tables};
use binlog_catalog::names::QualifiedName;
use binlog_catalog::packed::PackedTable;
use binlog_catalog::{Error, TableFilter};
use binlog_types::{Range, TableId};

/// Which tables a reader wants in addition to those that it names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// No others.
    Named,
    /// The tables that foreign keys with CASCADE or SET NULL change together with the named tables.
    Cascades,
}

#[derive(Debug)]
pub(crate) struct Selection {
    filter: TableFilter,
    reach: Reach,
    /// The tables that had a selected name.
    tables: HashSet<TableId>,
    key_ids: BTreeSet<i64>,
    cascades: Vec<Cascade>,
    /// The ids of all tables, by their names in lower case.
    key_ids_by_name: HashMap<QualifiedName, Vec<i64>>,
}

impl Selection {
    pub(crate) fn new(filter: TableFilter, reach: Reach) -> Self {
        Selection {
            filter: filter.with_undo_marks(),
            reach,
            tables: HashSet::new(),
            key_ids: BTreeSet::new(),
            cascades: Vec::new(),
            key_ids_by_name: HashMap::new(),
        }
    }

    /// Adds a version of any table, with the ids in the keys of its rows.
    pub(super) fn add(
        &mut self,
        database: &str,
        table: &PackedTable,
        key_ids: &[i64],
    ) -> Result<(), Error> {
        if self.tables.contains(&table.id) || self.filter.allows(database, &table.name) {
            self.tables.insert(table.id);
            self.key_ids.extend(key_ids);
        }
        if self.reach == Reach::Cascades {
            // The period does not matter, because a table is read for the whole range.
            self.cascades.extend(Cascade::of_child(database, &table.unpack(), Range::default())?);
            let name = QualifiedName::new(database, &table.name).folded();
            self.key_ids_by_name.entry(name).or_default().extend(key_ids);
        }
        Ok(())
    }

    /// The ids so far.
    pub(super) fn key_ids(&self) -> BTreeSet<i64> {
        let is_named = |name: &QualifiedName| self.filter.allows(&name.database, &name.table);
        let mut ids = self.key_ids.clone();
        for table in related_tables(self.cascades.iter(), is_named) {
            ids.extend(self.key_ids_by_name.get(&table.folded()).into_iter().flatten());
        }
        ids
    }
}

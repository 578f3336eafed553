//! Lists the tables of the newest schema.
//!
//! The console's health checks use these lists: all tables if the pumps capture only some, and
//! otherwise the tables with a TTL.

use super::SchemaHistory;
use super::ttl::has_ttl;
use crate::TableKind;
use crate::packed::PackedTable;

impl SchemaHistory {
    /// The tables that currently exist, as sorted (database, table) pairs. Excludes views and
    /// sequences.
    #[doc(hidden)]
    pub fn existing_tables(&self) -> Vec<(String, String)> {
        self.existing_tables_with(|_| true)
    }

    /// The tables of [`SchemaHistory::existing_tables`] that have TTL enabled.
    #[doc(hidden)]
    pub fn tables_with_ttl(&self) -> Vec<(String, String)> {
        self.existing_tables_with(|table| {
            self.once_had_ttl.contains(&table.id) && has_ttl(&table.unpack().json)
        })
    }

    fn existing_tables_with(
        &self,
        is_wanted: impl Fn(&PackedTable) -> bool,
    ) -> Vec<(String, String)> {
        let names = self.tables.values().filter_map(|versions| {
            let newest = versions.values().next_back()?;
            let table = newest
                .value
                .as_ref()
                .filter(|table| table.kind == TableKind::Table && is_wanted(table))?;
            // A `parent_id` of 0 means unknown, so use the last known database.
            let parent = versions.values().map(|version| version.parent_id).rfind(|id| *id != 0)?;
            let database = self.databases.get(&parent)?.values().next_back()?.value.as_ref()?;
            Some((database.name.clone(), table.name.to_string()))
        });
        let mut names: Vec<_> = names.collect();
        names.sort();
        names
    }
}

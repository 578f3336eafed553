//! Lists the tables of the newest schema.

use super::SchemaHistory;
use crate::TableKind;

impl SchemaHistory {
    /// The tables that are not dropped, as (database, table) and sorted. Leaves out views and
    /// sequences.
    #[doc(hidden)]
    pub fn existing_tables(&self) -> Vec<(String, String)> {
        let names = self.tables.values().filter_map(|versions| {
            let newest = versions.values().next_back()?;
            let table = newest.value.as_ref().filter(|table| table.kind == TableKind::Table)?;
            let parent = versions.values().map(|version| version.parent_id).rfind(|id| *id != 0)?;
            let database = self.databases.get(&parent)?.values().next_back()?.value.as_ref()?;
            Some((database.name.clone(), table.name.to_string()))
        });
        let mut names: Vec<_> = names.collect();
        names.sort();
        names
    }
}

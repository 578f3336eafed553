//! Finds the tables and databases that a schema diff names.

use std::collections::HashMap;

use binlog_catalog::meta::{SchemaDiff, job_type};
use binlog_types::{SchemaVersion, TableId};

/// Whether `version` is an intermediate version: a later job on the same object has finished. Jobs
/// on one object run sequentially.
pub(super) fn is_intermediate(
    last_finished: &HashMap<i64, SchemaVersion>,
    version: SchemaVersion,
    diff: &SchemaDiff,
) -> bool {
    let has_later_job = |key: i64| last_finished.get(&key).is_some_and(|last| *last > version);
    let tables = tables_of(diff);
    if tables.is_empty() {
        has_later_job(-diff.schema_id)
    } else {
        tables.iter().any(|changed| has_later_job(changed.table))
    }
}

/// All changes in a diff, as (database, table, old database, old table).
fn changes_of(diff: &SchemaDiff) -> impl Iterator<Item = (i64, TableId, i64, TableId)> {
    let own_change = (diff.schema_id, diff.table_id, diff.old_schema_id, diff.old_table_id);
    std::iter::once(own_change).chain(diff.affected.iter().copied())
}

/// The database in which a diff leaves a table. A RENAME may move a table more than once.
pub(crate) fn database_of(diff: &SchemaDiff, table: TableId) -> Option<i64> {
    let changes = changes_of(diff).filter(|(database, id, ..)| *id == table && *database != 0);
    changes.last().map(|(database, ..)| database)
}

/// A table that a diff names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ChangedTable {
    pub(super) database: i64,
    pub(super) table: i64,
    /// Whether the diff has the id only as an old id.
    pub(super) id_removed: bool,
}

/// Returns the tables that a diff names, without duplicates.
pub(super) fn tables_of(diff: &SchemaDiff) -> Vec<ChangedTable> {
    let new = changes_of(diff).map(|(database, table, ..)| ChangedTable {
        database,
        table: table.0,
        id_removed: false,
    });
    let old = changes_of(diff).map(|(database, _, old_database, old_table)| {
        let database = if old_database == 0 { database } else { old_database };
        ChangedTable { database, table: old_table.0, id_removed: true }
    });
    let mut tables: Vec<ChangedTable> = Vec::new();
    for changed in new.chain(old) {
        if changed.table != 0 && !tables.iter().any(|known| known.table == changed.table) {
            tables.push(changed);
        }
    }
    tables
}

/// The [`object_key`](super::object_key) of each table or database that the version created or
/// renumbered.
pub(super) fn created_by(diff: &SchemaDiff) -> impl Iterator<Item = i64> {
    let is_created = job_type::creates(diff.action);
    let database = (diff.action == job_type::CREATE_SCHEMA).then_some(-diff.schema_id);
    let tables = changes_of(diff).filter_map(move |(_, table, _, old)| {
        let is_renumbered = old.0 != 0 && old != table;
        (table.0 != 0 && (is_created || is_renumbered)).then_some(table.0)
    });
    database.into_iter().chain(tables)
}

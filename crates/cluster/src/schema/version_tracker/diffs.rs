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
    let later = |key: i64| last_finished.get(&key).is_some_and(|last| *last > version);
    let tables = tables_of(diff);
    if tables.is_empty() {
        later(-diff.schema_id)
    } else {
        tables.iter().any(|(_, table, _)| later(*table))
    }
}

/// All changes in a diff, as (database, table, old database, old table).
fn changes_of(diff: &SchemaDiff) -> impl Iterator<Item = (i64, TableId, i64, TableId)> {
    let own_change = (diff.schema_id, diff.table_id, diff.old_schema_id, diff.old_table_id);
    std::iter::once(own_change).chain(diff.affected.iter().copied())
}

/// All tables that a diff names, as (database, table, is_old_id). `is_old_id`: the id appears only
/// as an old id.
pub(super) fn tables_of(diff: &SchemaDiff) -> Vec<(i64, i64, bool)> {
    let new = changes_of(diff).map(|(database, table, ..)| (database, table.0, false));
    let old = changes_of(diff).map(|(database, _, old_database, old_table)| {
        (if old_database == 0 { database } else { old_database }, old_table.0, true)
    });
    let mut tables: Vec<(i64, i64, bool)> = Vec::new();
    for (database, table, is_old_id) in new.chain(old) {
        if table != 0 && !tables.iter().any(|(_, known, _)| *known == table) {
            tables.push((database, table, is_old_id));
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

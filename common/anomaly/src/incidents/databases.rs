//! Splits a *migration* (DDLs that closely follow each other) into one incident per set of related
//! databases, so that unrelated databases can be rescued separately.

use std::collections::BTreeSet;

use binlog_catalog::names::SqlName as _;

use super::incident::{HarmfulDdl, Incident};
use crate::damage::json_of;

/// Returns one incident for each set of databases that a DDL or a foreign key connects.
pub(super) fn split(mut migration: Incident) -> Vec<Incident> {
    let mut components: Vec<BTreeSet<String>> = Vec::new();
    for harmful in &migration.ddls {
        let mut joined = databases_of(harmful);
        let overlapping = components.extract_if(.., |other| !other.is_disjoint(&joined));
        let overlapping = Vec::from_iter(overlapping.flatten());
        joined.extend(overlapping);
        components.push(joined);
    }
    let mut replaced = std::mem::take(&mut migration.ddls[0].replaced_indexes);
    let part = |databases: &BTreeSet<String>| {
        let is_inside = |one: &mut HarmfulDdl| databases.contains(&one.tables[0].schema.folded());
        let mut ddls = Vec::from_iter(migration.ddls.extract_if(.., is_inside));
        let indexes = replaced.extract_if(.., |one| databases.contains(&one.table.schema.folded()));
        ddls[0].replaced_indexes = indexes.collect();
        Incident { ddls, run: Default::default(), undone: migration.undone }
    };
    components.iter().map(part).collect()
}

/// The databases of the damaged tables, and of the parents of their foreign keys.
fn databases_of(harmful: &HarmfulDdl) -> BTreeSet<String> {
    let mut databases = BTreeSet::new();
    for table in &harmful.tables {
        databases.insert(table.schema.folded());
        if !table.table.foreign_keys.is_empty() {
            let json = json_of(&table.table);
            let keys = json["fk_info"].as_array().into_iter().flatten();
            databases
                .extend(keys.filter_map(|key| Some(key["ref_schema"]["O"].as_str()?.folded())));
        }
    }
    databases
}

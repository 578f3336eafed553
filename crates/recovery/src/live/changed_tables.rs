//! Decides which tables of a range may be restored into the source cluster itself.
//!
//! A table that was never dropped has the changes of the range already, and later ones. Only a table that was dropped
//! after the stop, and was made anew from a backup, lacks them.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::ddl::{Statement, Subject};
use binlog_catalog::sql::tokens;
use binlog_catalog::{Ddl, Event, SchemaChange, TableRef};
use binlog_types::TableId;

use super::dropped::{Dropped, Name, name};
use crate::error::Error;

/// How many tables an error names.
const MAX_NAMES: usize = 10;

/// What a range does to a table.
#[derive(Debug, Default)]
struct Changes {
    /// The ids that this name has in the range. The original's relay log has none.
    ids: BTreeSet<TableId>,
    is_created: bool,
    /// A second run of its changes would not give the same result: it has DDL, or no key.
    needs_exact_start: bool,
}

/// The tables that a range changes.
#[derive(Debug, Default)]
pub(super) struct ChangedTables {
    tables: BTreeMap<Name, Changes>,
    /// The tables of each DDL that has several, and cannot be divided.
    groups: BTreeSet<Vec<Name>>,
    created_databases: BTreeSet<String>,
    altered_databases: BTreeSet<String>,
    /// Databases that a DDL drops without naming their tables.
    emptied_databases: BTreeSet<String>,
}

/// The result.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Selection {
    pub(super) restored: BTreeSet<Name>,
    /// These have the changes already.
    pub(super) never_dropped: Vec<Name>,
    /// These do not exist, and the range has only a part of their rows.
    pub(super) missing: Vec<Name>,
}

impl ChangedTables {
    pub(super) fn add_event(&mut self, event: &Event) {
        match event {
            Event::Transaction(txn) => {
                let same_table = |a: &TableRef, b: &TableRef| {
                    std::sync::Arc::ptr_eq(&a.table, &b.table) && a.schema == b.schema
                };
                for rows in txn.changes.chunk_by(|a, b| same_table(&a.table, &b.table)) {
                    let table = &rows[0].table;
                    self.add_table(table).needs_exact_start |= table.table.key_columns().is_none();
                }
            }
            Event::Ddl(ddl) if ddl.changes.is_empty() => self.add_text(ddl),
            Event::Ddl(ddl) => ddl.changes.iter().for_each(|change| self.add_change(change)),
        }
    }

    fn add_table(&mut self, table: &TableRef) -> &mut Changes {
        let changes = self.tables.entry(name(&table.schema, &table.table.name)).or_default();
        changes.ids.insert(table.table.id);
        changes
    }

    fn add_change(&mut self, change: &SchemaChange) {
        for table in change.tables() {
            self.add_table(table).needs_exact_start = true;
        }
        match change {
            SchemaChange::CreateDatabase(database) => {
                _ = self.created_databases.insert(database.name.to_lowercase())
            }
            SchemaChange::AlterDatabase { after, .. } => {
                _ = self.altered_databases.insert(after.name.to_lowercase())
            }
            SchemaChange::CreateTable(table) => self.add_table(table).is_created = true,
            SchemaChange::RenameTable { before: one, after: other }
            | SchemaChange::ExchangePartition { partitioned: one, plain: other } => {
                self.add_table(other).is_created |= matches!(change, SchemaChange::RenameTable { .. });
                self.groups.insert([one, other].map(|table| name(&table.schema, &table.table.name)).into());
            }
            _ => {}
        }
    }

    /// Adds a DDL of the original's relay log, which has only its text.
    fn add_text(&mut self, ddl: &Ddl) {
        let statement = Statement::parse(&ddl.query);
        let creates = tokens(statement.text).next().is_some_and(|word| word.is_word("create"));
        match statement.subject {
            Subject::Database { name, drop: true } => _ = self.emptied_databases.insert(name.to_lowercase()),
            Subject::Database { name, .. } if creates => {
                _ = self.created_databases.insert(name.to_lowercase())
            }
            Subject::Database { name, .. } => _ = self.altered_databases.insert(name.to_lowercase()),
            Subject::Tables(tables) => {
                let full_name = |(database, table): &(Option<String>, String)| {
                    name(database.as_deref().unwrap_or(&ddl.schema), table)
                };
                let names: Vec<Name> = tables.iter().map(full_name).collect();
                for name in &names {
                    let changes = self.tables.entry(name.clone()).or_default();
                    changes.needs_exact_start = true;
                    changes.is_created |= creates;
                }
                self.groups.insert(names);
            }
            Subject::Other => {}
        }
    }

    /// Sorts the tables by what has happened to them since the stop.
    pub(super) fn select(&self, dropped: &Dropped) -> Selection {
        let mut selection = Selection::default();
        let mut is_anything_anew = false;
        for (name @ (database, _), changes) in &self.tables {
            let has_lost_database = dropped.databases.contains(database);
            let was_dropped = has_lost_database
                || dropped.tables.contains(name)
                || !changes.ids.is_disjoint(&dropped.table_ids);
            // FLASHBACK brings a table back with its id, and with all its changes.
            let is_old = |id: &TableId| changes.ids.contains(id) || dropped.table_ids.contains(id);
            let has_database = dropped.present_databases.contains(database);
            let gets_database = has_database || self.created_databases.contains(database);
            match dropped.present_tables.get(name) {
                _ if !was_dropped => selection.never_dropped.push(name.clone()),
                Some(id) if is_old(id) => selection.never_dropped.push(name.clone()),
                Some(_) => {
                    is_anything_anew = true;
                    selection.restored.insert(name.clone());
                }
                // The table is younger than the backup.
                None if changes.is_created && has_lost_database && gets_database => {
                    is_anything_anew |= has_database;
                    selection.restored.insert(name.clone());
                }
                None => selection.missing.push(name.clone()),
            }
        }
        if !is_anything_anew {
            selection.missing.extend(std::mem::take(&mut selection.restored));
        }
        selection
    }

    /// Refuses a DDL that changes both a restored table and something that must stay as it is.
    pub(super) fn check_ddls(&self, restored: &BTreeSet<Name>, dropped: &Dropped) -> Result<(), Error> {
        let is_mixed = |group: &&Vec<Name>| {
            group.iter().any(|name| restored.contains(name))
                && !group.iter().all(|name| restored.contains(name))
        };
        if let Some(group) = self.groups.iter().find(is_mixed) {
            return Err(Error::SharedDdl { objects: list(group) });
        }
        let is_shared = |database: &&String| {
            self.emptied_databases.contains(*database)
                || self.altered_databases.contains(*database) && !dropped.databases.contains(*database)
        };
        match restored.iter().map(|(database, _)| database).find(is_shared) {
            Some(database) => Err(Error::SharedDdl { objects: format!("the database {database}") }),
            None => Ok(()),
        }
    }

    /// Refuses the tables whose changes must not run twice. Call this if the range may start before the backup.
    pub(super) fn check_repeatable(&self, restored: &BTreeSet<Name>) -> Result<(), Error> {
        let tables = self
            .tables
            .iter()
            .filter(|(name, changes)| changes.needs_exact_start && restored.contains(*name));
        let names: Vec<Name> = tables.map(|(name, _)| name.clone()).collect();
        if names.is_empty() { Ok(()) } else { Err(Error::NeedsFullBackup { tables: list(&names) }) }
    }
}

/// The first names, for a message.
fn list(names: &[Name]) -> String {
    let shown: Vec<String> =
        names.iter().take(MAX_NAMES).map(|(database, table)| format!("{database}.{table}")).collect();
    match names.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::{ChangeKind, Chunk, ColumnType, RowChange, TableBuilder, Transaction};
    use binlog_types::{CommitTs, SchemaVersion, StartTs};

    use super::*;

    fn table(database: &str, name: &str, id: i64) -> TableRef {
        let table =
            TableBuilder::new(TableId(id), name, SchemaVersion(1)).column("id", ColumnType::int().not_null());
        let table = if name == "keyless" { table } else { table.primary_key(&["id"]) };
        TableRef { schema: database.into(), table: Arc::new(table.build()) }
    }

    fn changed(tables: &[TableRef], ddls: Vec<SchemaChange>) -> ChangedTables {
        let insert =
            |table: &TableRef| RowChange { table: table.clone(), kind: ChangeKind::Insert(vec![None]) };
        let mut changed = ChangedTables::default();
        changed.add_event(&Event::Transaction(Transaction {
            start_ts: StartTs::new(1),
            commit_ts: CommitTs::new(2),
            schema_version: SchemaVersion(1),
            chunk: Chunk::default(),
            changes: tables.iter().map(insert).collect(),
        }));
        ddls.iter().for_each(|change| changed.add_change(change));
        changed
    }

    /// The database `lost` was dropped. `present` has the tables that exist now.
    fn cluster(present: &[TableRef]) -> Dropped {
        Dropped {
            databases: ["lost".to_owned()].into(),
            present_databases: present.iter().map(|table| table.schema.to_string()).collect(),
            present_tables: present
                .iter()
                .map(|table| (name(&table.schema, &table.table.name), table.table.id))
                .collect(),
            ..Dropped::default()
        }
    }

    #[test]
    fn only_what_was_dropped_and_exists_anew_is_restored() {
        let rows = [
            table("lost", "Anew", 1),
            table("lost", "back", 2),
            table("lost", "gone", 3),
            table("live", "t", 4),
        ];
        let changed = changed(&rows, vec![SchemaChange::CreateTable(table("lost", "young", 5))]);
        // A TRUNCATE has given the live table another id.
        let selection = changed.select(&cluster(&[
            table("lost", "anew", 11),
            table("lost", "back", 2),
            table("live", "t", 14),
        ]));
        assert_eq!(selection.restored, [name("lost", "anew"), name("lost", "young")].into());
        assert_eq!(selection.never_dropped, [name("live", "t"), name("lost", "back")]);
        assert_eq!(selection.missing, [name("lost", "gone")]);
        assert!(changed.select(&cluster(&[table("live", "t", 4)])).restored.is_empty());
    }

    #[test]
    fn ddl_and_keyless_rows_need_the_start_of_the_backup() {
        let rows = [table("lost", "keyed", 1), table("lost", "keyless", 2), table("live", "keyless", 3)];
        let changed = changed(&rows, vec![SchemaChange::CreateTable(table("lost", "young", 5))]);
        let restored =
            changed.select(&cluster(&[table("lost", "keyed", 11), table("lost", "keyless", 12)])).restored;
        let error = changed.check_repeatable(&restored).unwrap_err().to_string();
        assert!(error.starts_with("lost.keyless, lost.young:") && error.contains("-full-backup"), "{error}");
        changed.check_repeatable(&[name("lost", "keyed")].into()).unwrap();
    }

    #[test]
    fn a_rename_between_a_restored_and_a_live_table_is_refused() {
        let rename =
            SchemaChange::RenameTable { before: table("lost", "t", 1), after: table("live", "t", 1) };
        let (changed, cluster) =
            (changed(&[], vec![rename]), cluster(&[table("lost", "t", 11), table("live", "t", 1)]));
        let error = changed.check_ddls(&changed.select(&cluster).restored, &cluster).unwrap_err();
        assert!(error.to_string().contains("lost.t, live.t"), "{error}");
    }
}

//! Decides which tables of a range may be restored into the upstream cluster itself.
//!
//! A table that was never dropped already contains the changes in the range, as well as later ones.
//! A table needs the range only if it was dropped after the end of the range and then recreated
//! from a backup. Because applications also drop and recreate tables, a table is considered to come
//! from a backup only if BR created it or the user names it.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::ddl::{DdlKind, Object, Statement, Subject, Verb};
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::{Ddl, Event, SchemaChange, TableFilter, TableRef};
use binlog_error::in_place::InPlaceError;
use binlog_types::{CommitTs, TableId};

use super::dropped::{Dropped, name};

/// The maximum number of tables listed in an error message.
const MAX_NAMES: usize = 10;

/// What a range does to a table.
#[derive(Debug, Default)]
struct Changes {
    /// The table ids that occur under this name in the range. The Go implementation's relay log has
    /// no ids.
    ids: BTreeSet<TableId>,
    /// Whether the range creates the table, or renames another table to this name.
    is_created: bool,
    /// The DDL that drops the table, if it does not exist at the end of the range.
    dropped_at: Option<CommitTs>,
    /// Whether the table's changes are not idempotent, because it has a DDL or is keyless.
    needs_exact_start: bool,
}

/// The tables that a range changes.
#[derive(Debug, Default)]
pub(super) struct ChangedTables {
    tables: BTreeMap<QualifiedName, Changes>,
    /// For each DDL that changes several tables at once, those tables. A restore must include all
    /// of them or none.
    groups: Vec<Vec<QualifiedName>>,
    created_databases: BTreeSet<String>,
    altered_databases: BTreeSet<String>,
    /// Databases that the range drops, and does not create again.
    dropped_databases: BTreeSet<String>,
    /// Databases that a DDL drops without naming their tables.
    emptied_databases: BTreeSet<String>,
}

/// The tables to restore, and the tables to leave alone.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Selection {
    pub(super) restored: BTreeSet<QualifiedName>,
    pub(super) left_alone: BTreeMap<QualifiedName, Reason>,
}

/// Why a table is left alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    NeverDropped,
    Missing,
    NotFromBackup,
}

impl Reason {
    pub(super) fn text(self) -> &'static str {
        match self {
            Reason::NeverDropped => {
                "it was not dropped after the stop, or it came back by FLASHBACK"
            }
            Reason::Missing => "it was dropped, and does not exist anew",
            Reason::NotFromBackup => {
                "it exists anew, but BR has not made it. If it is from the backup, name it with \
                 -table"
            }
        }
    }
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
            Event::Ddl(ddl) if ddl.changes.is_empty() => self.add_ddl_text(ddl),
            Event::Ddl(ddl) => {
                ddl.changes.iter().for_each(|change| self.add_change(change, ddl.commit_ts))
            }
        }
    }

    fn add_table(&mut self, table: &TableRef) -> &mut Changes {
        let changes = self.tables.entry(name(&table.schema, &table.table.name)).or_default();
        changes.ids.insert(table.table.id);
        changes
    }

    fn add_change(&mut self, change: &SchemaChange, commit_ts: CommitTs) {
        let drops =
            matches!(change, SchemaChange::DropTable(_) | SchemaChange::DropDatabase { .. });
        for table in change.tables() {
            let changes = self.add_table(table);
            changes.needs_exact_start = true;
            changes.dropped_at = drops.then_some(commit_ts);
        }
        match change {
            SchemaChange::CreateDatabase(database) => {
                self.dropped_databases.remove(&database.name.folded());
                self.created_databases.insert(database.name.folded());
            }
            SchemaChange::DropDatabase { database, .. } => {
                self.dropped_databases.insert(database.name.folded());
            }
            SchemaChange::AlterDatabase { after, .. } => {
                self.altered_databases.insert(after.name.folded());
            }
            SchemaChange::CreateTable(table) => self.add_table(table).is_created = true,
            SchemaChange::RenameTable { before: one, after: other }
            | SchemaChange::ExchangePartition { partitioned: one, plain: other } => {
                self.add_table(other).is_created |=
                    matches!(change, SchemaChange::RenameTable { .. });
                self.groups
                    .push([one, other].map(|table| name(&table.schema, &table.table.name)).into());
            }
            _ => {}
        }
    }

    /// Adds a DDL of the Go implementation's relay log, which has only its text.
    fn add_ddl_text(&mut self, ddl: &Ddl) {
        let statement = Statement::parse(&ddl.query);
        let verb = Verb::of(statement.text);
        let creates = verb == Some(Verb::Create);
        let drops_index =
            DdlKind::of(statement.text) == Some(DdlKind::plain(Verb::Drop, Object::Index));
        let drops = verb == Some(Verb::Drop) && !drops_index;
        match statement.subject {
            Subject::Database { name, drop: true } => {
                self.emptied_databases.insert(name.folded());
            }
            Subject::Database { name, .. } if creates => {
                self.created_databases.insert(name.folded());
            }
            Subject::Database { name, .. } => {
                self.altered_databases.insert(name.folded());
            }
            Subject::Tables(tables) => {
                let full_name = |(database, table): &(Option<String>, String)| {
                    name(database.as_deref().unwrap_or(&ddl.schema), table)
                };
                let names: Vec<QualifiedName> = tables.iter().map(full_name).collect();
                for name in &names {
                    let changes = self.tables.entry(name.clone()).or_default();
                    changes.needs_exact_start = true;
                    changes.is_created |= creates;
                    changes.dropped_at = drops.then_some(ddl.commit_ts);
                }
                self.groups.push(names);
            }
            Subject::Other => {}
        }
    }

    /// Decides which tables to restore, based on what has happened to them since the stop. `filter`
    /// holds the databases and tables that the user has named.
    pub(super) fn select(&self, dropped: &Dropped, filter: &TableFilter) -> Selection {
        let lists = filter.lists();
        let named_databases = if lists.do_dbs.is_empty() {
            None
        } else {
            TableFilter::new(&lists.do_dbs, &[], &[], &[]).ok()
        };
        let named_tables = if lists.do_tables.is_empty() {
            None
        } else {
            TableFilter::new(&[], &lists.do_tables, &[], &[]).ok()
        };
        // Naming a database is enough only if the whole database was dropped.
        let is_named = |QualifiedName { database, table }: &QualifiedName| {
            let allows = |named: &TableFilter| named.allows(database, table);
            let is_database_named = named_databases.as_ref().is_some_and(allows);
            let is_table_named = named_tables.as_ref().is_some_and(allows);
            is_table_named || (is_database_named && dropped.databases.contains(database))
        };
        let mut selection = Selection::default();
        for (name, changes) in &self.tables {
            // FLASHBACK brings a table back with its id, and with all its changes.
            let is_old = |id: &TableId| changes.ids.contains(id) || dropped.table_ids.contains(id);
            let reason = match dropped.present_tables.get(name) {
                Some(id) if is_old(id) => Some(Reason::NeverDropped),
                Some(_) if dropped.made_by_br.contains(name) => None,
                _ if !self.was_dropped(name, dropped) => Some(Reason::NeverDropped),
                Some(_) if is_named(name) => None,
                Some(_) => Some(Reason::NotFromBackup),
                None => Some(Reason::Missing),
            };
            match reason {
                Some(reason) => {
                    selection.left_alone.insert(name.clone(), reason);
                }
                None => {
                    selection.restored.insert(name.clone());
                }
            }
        }
        let has_backup = !selection.restored.is_empty()
            || dropped.made_by_br.iter().any(|name| dropped.databases.contains(&name.database));
        if has_backup {
            self.add_tables_newer_than_backup(&mut selection, dropped);
        }
        selection
    }

    fn was_dropped(&self, name: &QualifiedName, dropped: &Dropped) -> bool {
        let has_dropped_id = self
            .tables
            .get(name)
            .is_some_and(|changes| !changes.ids.is_disjoint(&dropped.table_ids));
        dropped.databases.contains(&name.database)
            || dropped.tables.contains(name)
            || has_dropped_id
    }

    /// Also selects tables that are missing because they are newer than the backup: the range
    /// creates them, or renames a table to their name.
    fn add_tables_newer_than_backup(&self, selection: &mut Selection, dropped: &Dropped) {
        let is_newer_than_backup = |name: &QualifiedName, selection: &Selection| {
            let changes = &self.tables[name];
            // A name may exist only within the range. For example, an online schema change renames
            // the old table, and then drops it.
            let is_transient =
                changes.dropped_at.is_some() && !dropped.present_tables.contains_key(name);
            changes.is_created
                && (is_transient || selection.left_alone.get(name) == Some(&Reason::Missing))
        };
        let restore = |name: &QualifiedName, selection: &mut Selection| {
            selection.left_alone.remove(name);
            selection.restored.insert(name.clone());
        };
        for name @ QualifiedName { database, .. } in self.tables.keys() {
            let has_database = dropped.present_databases.contains(database)
                || self.created_databases.contains(database);
            if is_newer_than_backup(name, selection)
                && dropped.databases.contains(database)
                && has_database
            {
                restore(name, selection);
            }
        }
        // The groups are in the order of the range, so this follows a chain of renames.
        for group in &self.groups {
            if group.iter().any(|name| selection.restored.contains(name)) {
                for name in group {
                    if is_newer_than_backup(name, selection) {
                        restore(name, selection);
                    }
                }
            }
        }
    }

    /// Whether any table of the range existed in the destination at the stop. This is false for a
    /// new cluster into which the backup was loaded later.
    pub(super) fn existed_at_stop(&self, dropped: &Dropped) -> bool {
        self.tables.keys().any(|name| {
            dropped.old_tables.contains(name)
                || dropped.databases.contains(&name.database)
                || dropped.tables.contains(name)
        })
    }

    /// Refuses a DDL that changes both a restored table and something that must stay as it is.
    pub(super) fn check_ddls(
        &self,
        restored: &BTreeSet<QualifiedName>,
        dropped: &Dropped,
    ) -> Result<(), InPlaceError> {
        let is_mixed = |group: &&Vec<QualifiedName>| {
            group.iter().any(|name| restored.contains(name))
                && !group.iter().all(|name| restored.contains(name))
        };
        if let Some(group) = self.groups.iter().find(is_mixed) {
            return Err(InPlaceError::SharedDdl { objects: format_names(group) });
        }
        let is_shared = |database: &&String| {
            self.emptied_databases.contains(*database)
                || self.altered_databases.contains(*database)
                    && !dropped.databases.contains(*database)
        };
        match restored.iter().map(|name| &name.database).find(is_shared) {
            Some(database) => {
                Err(InPlaceError::SharedDdl { objects: format!("the database {database}") })
            }
            None => Ok(()),
        }
    }

    /// Refuses a range that has the DROP which the user wants to undo.
    ///
    /// A DROP TABLE is allowed if the table's whole database was dropped after the stop. The user
    /// then wants that database back as it was at the stop, without the table.
    pub(super) fn check_drops(
        &self,
        restored: &BTreeSet<QualifiedName>,
        dropped: &Dropped,
    ) -> Result<(), InPlaceError> {
        let is_dropped_later = |database: &String| {
            dropped.databases.contains(database) && !self.dropped_databases.contains(database)
        };
        // In each database, the last DROP is the likely mistake.
        let mut last_drops = BTreeMap::new();
        for name @ QualifiedName { database, .. } in restored {
            let Some(commit_ts) = self.tables.get(name).and_then(|changes| changes.dropped_at)
            else {
                continue;
            };
            if !is_dropped_later(database) && self.drop_loses_backup_table(name, dropped) {
                let last = last_drops.entry(database).or_insert((commit_ts, name));
                *last = (commit_ts, name).max(*last);
            }
        }
        match last_drops.into_values().min() {
            Some((commit_ts, name)) => {
                Err(InPlaceError::StopAfterDrop { table: name.to_string(), commit_ts })
            }
            None => Ok(()),
        }
    }

    /// Whether the DROP of `name` removes a table of the backup, and no other table takes its
    /// place.
    fn drop_loses_backup_table(&self, name: &QualifiedName, dropped: &Dropped) -> bool {
        let is_lost = |(earlier_name, changes): (&QualifiedName, &Changes)| {
            dropped.present_tables.contains_key(earlier_name)
                && !changes.is_created
                && !changes.ids.is_disjoint(&self.tables[name].ids)
        };
        dropped.present_tables.contains_key(name) || self.tables.iter().any(is_lost)
    }

    /// Refuses the tables whose changes must not run twice. Call this if the range may start before
    /// the backup.
    pub(super) fn check_repeatable(
        &self,
        restored: &BTreeSet<QualifiedName>,
    ) -> Result<(), InPlaceError> {
        let tables = self
            .tables
            .iter()
            .filter(|(name, changes)| changes.needs_exact_start && restored.contains(*name));
        let names: Vec<QualifiedName> = tables.map(|(name, _)| name.clone()).collect();
        if names.is_empty() {
            Ok(())
        } else {
            Err(InPlaceError::NeedsFullBackup { tables: format_names(&names) })
        }
    }
}

/// Lists the first [`MAX_NAMES`] names for a message, and counts the others.
fn format_names(names: &[QualifiedName]) -> String {
    let shown: Vec<String> = names.iter().take(MAX_NAMES).map(ToString::to_string).collect();
    match names.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

#[cfg(test)]
mod tests;

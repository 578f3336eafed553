//! The in-memory states of all tables, which are tracked across DDLs.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Ddl, SchemaChange, Table, TableKind};
use binlog_types::CommitTs;

use super::file::{Record, Rounds, VERSION};
use super::state::{CompareRequest, TableState};

#[derive(Debug, Default)]
pub(crate) struct States {
    /// By [`QualifiedName::folded`].
    tables: BTreeMap<QualifiedName, TableState>,
    /// The commit_ts of the newest DDL passed to the sink. After a crash, DDLs up to here may be
    /// replayed.
    pub(crate) last_ddl: CommitTs,
    pub(crate) rounds: Rounds,
    /// The keys whose states may have changed since the last save.
    unsaved: BTreeSet<QualifiedName>,
    /// `rounds` at the last save. `None` if that save has failed.
    saved_rounds: Option<Rounds>,
}

impl States {
    pub(crate) fn all(&self) -> impl Iterator<Item = &TableState> {
        self.tables.values()
    }

    pub(crate) fn get(&self, name: &QualifiedName) -> Option<&TableState> {
        self.tables.get(&name.folded())
    }

    pub(crate) fn get_mut(&mut self, name: &QualifiedName) -> Option<&mut TableState> {
        let key = name.folded();
        let state = self.tables.get_mut(&key)?;
        self.unsaved.insert(key);
        Some(state)
    }

    pub(crate) fn entry(&mut self, name: &QualifiedName) -> &mut TableState {
        self.unsaved.insert(name.folded());
        self.tables.entry(name.folded()).or_insert_with(|| TableState::new(name))
    }

    pub(crate) fn insert(&mut self, state: TableState) {
        if self.get(&state.name) != Some(&state) {
            self.unsaved.insert(state.name.folded());
            self.tables.insert(state.name.folded(), state);
        }
    }

    pub(crate) fn remove(&mut self, name: &QualifiedName) -> Option<TableState> {
        let state = self.tables.remove(&name.folded())?;
        self.unsaved.insert(name.folded());
        Some(state)
    }

    pub(crate) fn names_where(
        &self,
        is_wanted: impl Fn(&TableState) -> bool,
    ) -> Vec<QualifiedName> {
        self.all().filter(|state| is_wanted(state)).map(|state| state.name.clone()).collect()
    }

    /// Returns the new tables for whose creation time `is_due` is true. Returns each table only
    /// once.
    pub(crate) fn take_created(&mut self, is_due: impl Fn(CommitTs) -> bool) -> Vec<QualifiedName> {
        let names = self.names_where(|state| state.created_at.is_some_and(&is_due));
        for name in &names {
            self.entry(name).created_at = None;
        }
        names
    }

    pub(super) fn replay(&mut self, record: Record) {
        self.last_ddl = record.last_ddl;
        self.rounds = record.rounds;
        for key in &record.removed {
            self.tables.remove(key);
        }
        self.tables.extend(record.tables.into_iter().map(|state| (state.name.folded(), state)));
    }

    pub(super) fn is_saved(&self) -> bool {
        self.unsaved.is_empty() && self.saved_rounds == Some(self.rounds)
    }

    pub(super) fn note_failed_save(&mut self) {
        self.saved_rounds = None;
    }

    /// Makes the next [`States::take_unsaved`] return all states.
    pub(super) fn mark_all_unsaved(&mut self) {
        self.unsaved = self.tables.keys().cloned().collect();
    }

    pub(super) fn take_unsaved(&mut self) -> Record {
        let mut tables = Vec::new();
        let mut removed = Vec::new();
        for key in std::mem::take(&mut self.unsaved) {
            match self.tables.get(&key) {
                Some(state) => tables.push(state.clone()),
                None => removed.push(key),
            }
        }
        self.saved_rounds = Some(self.rounds);
        Record { version: VERSION, last_ddl: self.last_ddl, rounds: self.rounds, tables, removed }
    }

    /// Updates the states for a DDL. Returns whether they must be saved at once.
    pub(super) fn follow(&mut self, ddl: &Ddl) -> bool {
        let mut renamed = Vec::new();
        let mut needs_save = false;
        let is_new = ddl.commit_ts > self.last_ddl;
        for change in &ddl.changes {
            match change {
                SchemaChange::RenameTable { before, after } if is_new => {
                    if let Some(state) = self.remove(&QualifiedName::of(before)) {
                        renamed.push(TableState {
                            name: QualifiedName::of(after),
                            activity: None,
                            ..state
                        });
                    }
                }
                SchemaChange::DropTable(_) | SchemaChange::DropDatabase { .. } if is_new => {
                    for table in change.tables() {
                        needs_save |= self.remove(&QualifiedName::of(table)).is_some();
                    }
                }
                SchemaChange::TruncateTable { after, .. } if is_new => {
                    if let Some(state) = self.get_mut(&QualifiedName::of(after)) {
                        state.differences = None;
                        state.refusal = None;
                    }
                }
                // The maintenance task saves this later. One save for each of many new tables would
                // be too slow.
                SchemaChange::CreateTable(table)
                    if is_new && table.table.kind == TableKind::Table && !table.table.temporary =>
                {
                    self.entry(&QualifiedName::of(table)).created_at = Some(ddl.commit_ts);
                }
                // The destination converts values by its own rules, so the result may differ.
                SchemaChange::AlterTable { before, after }
                    if converts_values(&before.table, &after.table) =>
                {
                    let request = CompareRequest { at: ddl.commit_ts, repairs: true };
                    self.entry(&QualifiedName::of(after)).request_comparison(request);
                    needs_save = true;
                }
                _ => {}
            }
        }
        needs_save |= !renamed.is_empty();
        for state in renamed {
            self.insert(state);
        }
        for table in ddl.changes.iter().flat_map(SchemaChange::tables) {
            self.tables
                .entry(QualifiedName::of(table).folded())
                .and_modify(|state| state.changed_at = ddl.commit_ts);
        }
        self.last_ddl = self.last_ddl.max(ddl.commit_ts);
        needs_save
    }
}

/// Whether an ALTER TABLE changes a column's type, so that its values are converted.
fn converts_values(before: &Table, after: &Table) -> bool {
    // TiDB gives a converted column a new id, also when the same statement renames it.
    let is_gone = |old: &&binlog_catalog::Column| after.columns.iter().all(|new| new.id != old.id);
    after.columns.iter().any(|new| {
        let old =
            before.columns.iter().find(|old| old.id == new.id).or_else(|| before.column(&new.name));
        old.or_else(|| before.columns.iter().find(is_gone))
            .is_some_and(|old| !old.is_compatible_with(new))
    })
}

//! Finds the dependent transactions that `-with-dependents` also undoes, by taint tracking.
//!
//! A value is *tainted* once a selected change has written it. A transaction that modifies a
//! tainted value is a dependent, and everything it writes becomes tainted as well. Read
//! dependencies are not detected, because binlogs do not record reads.

mod net_effects;
#[cfg(test)]
mod tests;
mod values;

use std::collections::{BTreeSet, HashMap};
use std::mem::take;

use binlog_catalog::column_pairs::new_column_ids;
use binlog_catalog::{Column, Ddl, Event, Row, RowChange, SchemaChange, Table, Transaction};
use binlog_error::Error;
use binlog_error::undo::UndoError;
use binlog_net_changes::TableVersions;
use binlog_row_changes::row_keys::RowKeys;
use binlog_types::{ByteSize, RecordId, TableId};

use self::net_effects::NetEffects;
use self::values::{Columns, Values, Write};
use super::conversions::returned::DdlUndoChunks;
use super::history::{Role, changed_columns};
use super::selector::{Selector, is_users, record_of};

/// The transaction whose chunks are currently being read.
#[derive(Debug, Default)]
struct OpenTransaction {
    record: RecordId,
    selected: Values,
    /// Its unselected changes, which are incomplete if they exceed the memory limit.
    others: Values,
    is_dependent: bool,
}

/// The changes of the open transaction, grouped by role and buffered until their net effects are
/// known.
#[derive(Debug, Default)]
struct PendingChanges {
    selected: NetEffects,
    earlier_run: NetEffects,
    others: NetEffects,
    /// `others` exceeded the memory limit, so only its tainted rows are complete.
    is_incomplete: bool,
}

/// The original ID of each column that has since been assigned a new one.
#[derive(Debug, Default)]
struct FirstIds(HashMap<(TableId, i64), i64>);

impl FirstIds {
    fn get(&self, table: &Table, id: i64) -> i64 {
        self.0.get(&(table.id, id)).copied().unwrap_or(id)
    }

    fn add(&mut self, before: &Table, after: &Table, ddl: &Ddl) {
        let new_ids = new_column_ids(before, after, Some(ddl));
        for old in before.columns.iter().map(|column| column.id) {
            let new = new_ids.get(&old).copied().unwrap_or(old);
            let first = self.get(before, old);
            if first != new {
                self.0.insert((after.id, new), first);
            }
        }
    }
}

#[derive(Debug)]
pub(crate) struct DependentSearch {
    selector: Selector,
    by_column: bool,
    max_bytes: usize,
    /// Whether rows are found by `keys`, and transactions count by their net effects. Otherwise
    /// rows are found by `versions`, and each change counts.
    counts_net_effects: bool,
    keys: RowKeys,
    versions: TableVersions,
    first_ids: FirstIds,
    ddl_undos: DdlUndoChunks,
    tainted: Values,
    pending: PendingChanges,
    open: OpenTransaction,
    found: BTreeSet<RecordId>,
}

impl DependentSearch {
    /// Creates a search that behaves like earlier releases, so that their interrupted undos resume
    /// with the same plan. Without `by_column`, all values of a row count as one.
    pub(crate) fn new(selector: Selector, by_column: bool, max_bytes: usize) -> Self {
        DependentSearch {
            selector,
            by_column,
            max_bytes,
            counts_net_effects: false,
            keys: RowKeys::default(),
            versions: TableVersions::default(),
            first_ids: FirstIds::default(),
            ddl_undos: DdlUndoChunks::default(),
            tainted: Values::default(),
            pending: PendingChanges::default(),
            open: OpenTransaction::default(),
            found: BTreeSet::new(),
        }
    }

    /// Compares keys as the database does, and counts a transaction by its net effect on each row.
    pub(crate) fn for_units(selector: Selector, by_column: bool, max_bytes: usize) -> Self {
        DependentSearch { counts_net_effects: true, ..Self::new(selector, by_column, max_bytes) }
    }

    /// Compares strings bytewise. Call this before the first event.
    pub(crate) fn ignore_collations(&mut self) {
        self.keys.ignores_collations = true;
    }

    /// Adds the next event of the stream.
    pub(crate) fn add_event(&mut self, event: &Event) -> Result<(), Error> {
        match event {
            Event::Ddl(ddl) => self.add_ddl(ddl),
            Event::Transaction(txn)
                if self.counts_net_effects
                    && self.ddl_undos.include(txn)
                    && !self.selector.names(txn) => {}
            Event::Transaction(txn) => self.add_chunk(txn)?,
        }
        self.check_memory()
    }

    fn check_memory(&self) -> Result<(), Error> {
        let selected = self.open.selected.bytes + self.pending.selected.bytes;
        let others = if self.open.is_dependent { self.open.others.bytes } else { 0 };
        let lacks_rows = self.open.is_dependent && self.pending.is_incomplete;
        if lacks_rows || self.tainted.bytes + selected + others > self.max_bytes {
            let limit = ByteSize(self.max_bytes as u64);
            return Err(UndoError::TooManyDependents { limit }.into());
        }
        Ok(())
    }

    fn add_ddl(&mut self, ddl: &Ddl) {
        for change in &ddl.changes {
            let SchemaChange::AlterTable { before, after } = change else { continue };
            self.first_ids.add(&before.table, &after.table, ddl);
            self.keys.set_version(before.table.id, &after.table, Some(ddl));
        }
    }

    fn add_chunk(&mut self, txn: &Transaction) -> Result<(), Error> {
        if record_of(txn) != self.open.record {
            self.add_net_effects();
            self.check_memory()?;
            self.end_transaction();
            self.open.record = record_of(txn);
        }
        self.selector.begin(txn);
        for change in &txn.changes {
            let role = self.selector.role(txn, change)?;
            if role != Role::Selected && (self.tainted.is_empty() || !is_users(change)) {
                continue;
            }
            if self.counts_net_effects {
                self.add_pending(change, role);
            } else {
                self.add_change(change, role);
            }
        }
        Ok(())
    }

    fn add_pending(&mut self, change: &RowChange, role: Role) {
        let table = &change.table.table;
        let has_key = self.keys.identity(table).has_key;
        let id_of = |column: &Column| {
            let is_followed = self.by_column && !column.updates_itself();
            is_followed.then(|| self.first_ids.get(table, column.id))
        };
        let pending = &mut self.pending;
        for change in self.keys.keyed_changes(change) {
            let is_tainted = || self.tainted.has_row(&change.key);
            let effects = match role {
                Role::Selected => &mut pending.selected,
                Role::EarlierRun if is_tainted() => &mut pending.earlier_run,
                Role::EarlierRun => continue,
                Role::Other if pending.others.bytes > self.max_bytes && !is_tainted() => {
                    pending.is_incomplete = true;
                    continue;
                }
                Role::Other => &mut pending.others,
            };
            effects.add(table, has_key, change, id_of);
        }
    }

    fn add_net_effects(&mut self) {
        for (effects, role) in [
            (take(&mut self.pending.selected), Role::Selected),
            (take(&mut self.pending.earlier_run), Role::EarlierRun),
            (take(&mut self.pending.others), Role::Other),
        ] {
            for write in effects.into_writes(self.by_column) {
                self.add_write(write, role);
            }
        }
    }

    fn add_change(&mut self, change: &RowChange, role: Role) {
        let version = self.versions.add(&change.table);
        let Some(version) = self.versions.get(version) else { return };
        let has_key = version.key.is_some();
        for (key, before, after) in version.changed_rows(&change.kind) {
            let columns = self.columns(&change.table.table, before, after);
            self.add_write(Write { key, has_key, is_insert: before.is_none(), columns }, role);
        }
    }

    fn columns(&self, table: &Table, before: Option<&Row>, after: Option<&Row>) -> Columns {
        let Some((before, after)) = before.zip(after).filter(|_| self.by_column) else {
            return Columns::All;
        };
        let changed =
            changed_columns(table, before, after).filter(|(_, column)| !column.updates_itself());
        Columns::Some(changed.map(|(_, column)| self.first_ids.get(table, column.id)).collect())
    }

    fn add_write(&mut self, write: Write, role: Role) {
        match role {
            Role::Selected => self.open.selected.add(write),
            Role::EarlierRun => self.tainted.remove(&write),
            Role::Other => {
                self.open.is_dependent |= self.tainted.overlaps(&write);
                if self.open.others.bytes <= self.max_bytes {
                    self.open.others.add(write);
                }
            }
        }
    }

    fn end_transaction(&mut self) {
        let OpenTransaction { record, selected, others, is_dependent } = take(&mut self.open);
        self.pending.is_incomplete = false;
        self.tainted.add_all(selected);
        if is_dependent {
            self.found.insert(record);
            self.tainted.add_all(others);
        }
    }

    pub(crate) fn finish(mut self) -> BTreeSet<RecordId> {
        self.add_net_effects();
        self.end_transaction();
        self.found
    }
}

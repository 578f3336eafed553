//! Finds the transactions that `-with-dependents` takes back.
//!
//! A value is *tainted* once a selected change has written it. A transaction that changes a tainted
//! value is a dependent, and all that it writes is tainted, too. Binlogs do not show what a
//! transaction has only read.

use std::collections::{BTreeSet, HashMap};

use binlog_catalog::{Event, Row, RowChange, SchemaChange, Table};
use binlog_changes::TableVersions;
use binlog_sink::new_column_ids;
use binlog_types::{ByteSize, RecordId, TableId};

use super::history::{Role, changed_columns};
use super::selector::{Selector, is_users, record_of};
use crate::error::Error;
use crate::error::undo::UndoError;

/// About how much memory a row takes in a map, in addition to its key.
const ENTRY_BYTES: usize = 160;

/// Some columns of a row.
#[derive(Debug)]
enum Columns {
    All,
    /// By the first id that each column had.
    Some(Vec<i64>),
}

/// Values by the keys of their rows.
#[derive(Debug, Default)]
struct Values {
    rows: HashMap<Vec<u8>, Columns>,
    bytes: usize,
}

impl Values {
    fn add(&mut self, key: Vec<u8>, columns: Columns) {
        match (self.rows.get_mut(&key), columns) {
            (Some(Columns::Some(known)), Columns::Some(mut new)) => {
                new.retain(|id| !known.contains(id));
                known.extend(new);
            }
            (Some(known), _) => *known = Columns::All,
            (None, columns) => {
                self.bytes += ENTRY_BYTES + key.len();
                self.rows.insert(key, columns);
            }
        }
    }

    fn overlaps(&self, key: &[u8], columns: &Columns) -> bool {
        match (self.rows.get(key), columns) {
            (Some(Columns::Some(known)), Columns::Some(ids)) => {
                ids.iter().any(|id| known.contains(id))
            }
            (known, _) => known.is_some(),
        }
    }
}

/// The transaction whose chunks are arriving.
#[derive(Debug, Default)]
struct OpenTransaction {
    record: RecordId,
    selected: Values,
    /// Its other changes. They are incomplete if they exceed the memory.
    others: Values,
    is_dependent: bool,
}

#[derive(Debug)]
pub(super) struct DependentSearch {
    selector: Selector,
    by_column: bool,
    max_bytes: usize,
    versions: TableVersions,
    /// The first id of each column that has got a new one.
    first_ids: HashMap<(TableId, i64), i64>,
    tainted: Values,
    open: OpenTransaction,
    found: BTreeSet<RecordId>,
}

impl DependentSearch {
    /// Without `by_column`, all values of a row count as one.
    pub(super) fn new(selector: Selector, by_column: bool, max_bytes: usize) -> Self {
        let (versions, first_ids, tainted, open, found) = Default::default();
        DependentSearch {
            selector,
            by_column,
            max_bytes,
            versions,
            first_ids,
            tainted,
            open,
            found,
        }
    }

    /// Adds the next event of the stream.
    pub(super) fn add_event(&mut self, event: &Event) -> Result<(), Error> {
        match event {
            Event::Ddl(ddl) => {
                for change in &ddl.changes {
                    let SchemaChange::AlterTable { before, after } = change else { continue };
                    for (old, new) in new_column_ids(&before.table, &after.table, ddl) {
                        self.first_ids
                            .insert((after.table.id, new), self.first_id(&before.table, old));
                    }
                }
            }
            Event::Transaction(txn) => {
                if record_of(txn) != self.open.record {
                    self.end_transaction();
                    self.open.record = record_of(txn);
                }
                self.selector.begin(txn);
                for change in &txn.changes {
                    let role = self.selector.role(txn, change)?;
                    self.add_change(change, role);
                }
            }
        }
        let others = if self.open.is_dependent { self.open.others.bytes } else { 0 };
        if self.tainted.bytes + self.open.selected.bytes + others > self.max_bytes {
            return Err(
                UndoError::TooManyDependents { limit: ByteSize(self.max_bytes as u64) }.into()
            );
        }
        Ok(())
    }

    fn add_change(&mut self, change: &RowChange, role: Role) {
        if role != Role::Selected && (self.tainted.rows.is_empty() || !is_users(change)) {
            return;
        }
        let version = self.versions.add(&change.table);
        let Some(version) = self.versions.get(version) else { return };
        for (key, before, after) in version.changed_rows(&change.kind) {
            let columns = self.columns(&change.table.table, before, after);
            // In a keyless table, a delete depends on an insert of the same row, and the other way
            // round.
            let [written, needed] = [after.is_some(), after.is_none()]
                .map(|exists| [&key[..], &[u8::from(exists && version.key.is_none())]].concat());
            match role {
                Role::Selected => self.open.selected.add(written, columns),
                Role::EarlierRun => drop(self.tainted.rows.remove(&needed)),
                Role::Other => {
                    self.open.is_dependent |= self.tainted.overlaps(&needed, &columns);
                    if self.open.others.bytes <= self.max_bytes {
                        self.open.others.add(written, columns);
                    }
                }
            }
        }
    }

    fn columns(&self, table: &Table, before: Option<&Row>, after: Option<&Row>) -> Columns {
        let Some((before, after)) = before.zip(after).filter(|_| self.by_column) else {
            return Columns::All;
        };
        let changed =
            changed_columns(table, before, after).filter(|(_, column)| !column.updates_itself());
        Columns::Some(changed.map(|(_, column)| self.first_id(table, column.id)).collect())
    }

    fn first_id(&self, table: &Table, id: i64) -> i64 {
        self.first_ids.get(&(table.id, id)).copied().unwrap_or(id)
    }

    fn end_transaction(&mut self) {
        let OpenTransaction { record, selected, others, is_dependent } =
            std::mem::take(&mut self.open);
        self.found.extend(is_dependent.then_some(record));
        for (key, columns) in
            selected.rows.into_iter().chain(others.rows.into_iter().filter(|_| is_dependent))
        {
            self.tainted.add(key, columns);
        }
    }

    pub(super) fn finish(mut self) -> BTreeSet<RecordId> {
        self.end_transaction();
        self.found
    }
}

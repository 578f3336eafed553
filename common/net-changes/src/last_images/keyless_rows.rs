//! Reduces the changes of keyless tables to their net changes.
//!
//! In a keyless table, only the values identify a row, and equal rows are interchangeable. So a
//! change from A to B and a later change from B to C combine into one change from A to C.

use std::collections::{BTreeMap, HashMap};
use std::io;

use binlog_catalog::{ChangeKind, Row, RowChange, TableRef, Transaction};
use binlog_types::TableId;

use super::ordered_images::decode_row;
use super::table_images::has_same_definition;
use super::transaction_header::TransactionHeader;
use crate::codec::put_row;

/// The memory that a row takes in addition to its values.
const ENTRY_BYTES: usize = 128;

/// The changes of all keyless tables. The sink must apply them in one transaction. It saves its
/// progress as a single position, and treats all changes up to that position as applied.
#[derive(Debug, Default)]
pub(super) struct KeylessRows {
    tables: BTreeMap<TableId, KeylessTable>,
    /// The memory that the rows take.
    pub row_bytes: usize,
    pub change_count: u64,
    pub(super) insert_count: u64,
    /// The header of the transaction with the latest change. `chunk.through` is the number of that
    /// change.
    last_transaction: Option<TransactionHeader>,
}

/// The values of a row, encoded by [`put_row`].
type RowBytes = Box<[u8]>;

#[derive(Debug)]
struct KeylessTable {
    table: TableRef,
    /// The inserted and updated rows, by their current values. The list has one entry per copy: its
    /// values before the first change, or `None` if it was inserted.
    present: HashMap<RowBytes, Vec<Option<RowBytes>>>,
    /// The values that deleted rows had before their first change.
    deleted: Vec<RowBytes>,
}

impl KeylessRows {
    /// Whether the changes of this table can be reduced to net changes. With a unique index they
    /// cannot: a value may move from one row to another, so the order of the changes matters.
    pub(super) fn can_reduce(table: &TableRef) -> bool {
        table.table.indexes.iter().all(|index| !index.unique && !index.primary)
    }

    /// Whether the table's definition differs from the one of its collected changes. If so, call
    /// `take` before adding more.
    pub(super) fn has_other_definition(&mut self, table: &TableRef) -> bool {
        let known = self.tables.get_mut(&table.table.id);
        known.is_some_and(|known| !has_same_definition(&mut known.table, table))
    }

    /// Adds a change that has all values of the row. `transaction.chunk.through` must be the number
    /// of this change.
    pub(super) fn add_change(&mut self, transaction: TransactionHeader, change: &RowChange) {
        self.last_transaction = Some(transaction);
        self.change_count += 1;
        let table = self.tables.entry(change.table.table.id).or_insert_with(|| KeylessTable {
            table: change.table.clone(),
            present: HashMap::new(),
            deleted: Vec::new(),
        });
        let encode = |row: &Row| {
            let mut bytes = Vec::new();
            put_row(&mut bytes, row);
            bytes.into_boxed_slice()
        };
        let (before, after) = match &change.kind {
            ChangeKind::Insert(row) => (None, Some(encode(row))),
            ChangeKind::Delete(row) => (Some(encode(row)), None),
            ChangeKind::Update { before, after } => (Some(encode(before)), Some(encode(after))),
        };
        self.insert_count += u64::from(before.is_none());
        // If a collected change produced the old row, combine both changes into one.
        let first_values = before.and_then(|before| match table.take_copy(&before) {
            Some(first_values) => {
                self.row_bytes -= entry_bytes(Some(&before), first_values.as_ref());
                first_values
            }
            None => Some(before),
        });
        self.row_bytes += match (&after, &first_values) {
            (None, None) => 0,
            _ => entry_bytes(after.as_ref(), first_values.as_ref()),
        };
        match (after, first_values) {
            (Some(after), first_values) => {
                table.present.entry(after).or_default().push(first_values)
            }
            (None, Some(first_values)) => table.deleted.push(first_values),
            // The row was inserted and is deleted again.
            (None, None) => {}
        }
    }

    /// Removes all net changes, and returns them as one transaction with the header of the latest
    /// change. `None` if there are no net changes.
    pub(super) fn take(&mut self) -> io::Result<Option<Transaction>> {
        let KeylessRows { tables, last_transaction, .. } = std::mem::take(self);
        let Some(mut transaction) = last_transaction else { return Ok(None) };
        let mut changes = Vec::new();
        for table in tables.into_values() {
            table.add_changes_to(&mut changes)?;
        }
        // The sink numbers the changes, and skips numbers that it has already applied. So start
        // numbering at the latest collected change, which is not applied yet.
        transaction.chunk.before =
            transaction.chunk.through.map_or(0, |last_number| last_number - 1);
        Ok((!changes.is_empty()).then(|| transaction.with_changes(changes)))
    }
}

fn entry_bytes(values: Option<&RowBytes>, first_values: Option<&RowBytes>) -> usize {
    ENTRY_BYTES
        + [values, first_values].into_iter().flatten().map(|bytes| bytes.len()).sum::<usize>()
}

impl KeylessTable {
    /// Removes one copy with these values, and returns its entry in `present`. `None` if no
    /// collected change produced such a row.
    fn take_copy(&mut self, values: &RowBytes) -> Option<Option<RowBytes>> {
        let copies = self.present.get_mut(values)?;
        let first_values = copies.pop();
        if copies.is_empty() {
            self.present.remove(values);
        }
        first_values
    }

    fn add_changes_to(self, changes: &mut Vec<RowChange>) -> io::Result<()> {
        let KeylessTable { table, present, deleted } = self;
        let mut add = |kind| changes.push(RowChange { table: table.clone(), kind });
        for first_values in deleted {
            add(ChangeKind::Delete(decode_row(first_values)?));
        }
        let mut present: Vec<(RowBytes, Vec<Option<RowBytes>>)> = present.into_iter().collect();
        present.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
        for (values, copies) in present {
            let changed_copies =
                copies.into_iter().filter(|first_values| first_values.as_ref() != Some(&values));
            let changed_copies: Vec<_> = changed_copies.collect();
            let row = decode_row(values)?;
            for first_values in changed_copies {
                add(match first_values {
                    None => ChangeKind::Insert(row.clone()),
                    Some(before) => {
                        ChangeKind::Update { before: decode_row(before)?, after: row.clone() }
                    }
                });
            }
        }
        Ok(())
    }
}

//! Groups the updates of each table by their changed columns, and finds the groups that are new.
//!
//! A bad release writes many small transactions, none of which looks like an accident. But its
//! statement often changes a set of columns that no other statement changes.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::num::Wrapping;

use binlog_anomaly::{MIN_ROWS, Undone};
use binlog_catalog::names::QualifiedName;
use binlog_catalog::{ChangeKind, Row, RowChange, Transaction};
use binlog_hints::common_flags::table_argument;
use binlog_hints::flashback::full_name;
use binlog_render::masks::Masks;
use binlog_render::row_text::{change_text, values_text};
use binlog_selection::changed_columns::{ChangedColumns, changed_offsets};
use binlog_types::{CommitTs, RecordId};

use crate::statement_text::one_line;

/// The memory for all groups. A table of n columns can have 2^n groups.
const MAX_BYTES: usize = 16 << 20;
const MAX_EXAMPLE_CHARS: usize = 300;
/// A new group has this many transactions, or [`MIN_ROWS`] rows.
const MIN_TRANSACTIONS: u64 = 10;
/// A group is new if, at its later rate, this many of its transactions are missing before its first
/// one. Among random arrivals, that happens with a chance of e^-8, or 1 in 3000.
const MIN_MISSING_TRANSACTIONS: f64 = 8.0;
/// How many transactions of a group are looked up in the slow log.
const MAX_LONGEST: usize = 5;
/// The most transactions that the command for a group names. Linux limits an argument to 128 KiB.
const MAX_NAMED: usize = 3000;
/// The most transactions that all groups remember, of 16 bytes each.
const MAX_REMEMBERED: usize = 1 << 20;

/// The updates of one table that change the same columns. Reparo's own updates are excluded.
#[derive(Clone, Debug)]
pub struct UpdateGroup {
    /// The table, as `db.table`.
    pub table: String,
    /// The value of `-table` that selects only this table.
    pub table_flag: String,
    /// The value of `-changed` that selects this group.
    pub columns: ChangedColumns,
    /// The number of updates. A row counts each time that it is updated.
    pub rows: u64,
    /// The number of transactions with such updates.
    pub transactions: u64,
    /// When the first of them committed.
    pub first: CommitTs,
    /// When the last of them committed.
    pub last: CommitTs,
    /// The first update on one line, without the values of masked columns.
    pub example: String,
    /// Whether the group first appeared within the range, judging by the table's other updates.
    pub is_new: bool,
    /// Whether the rows have their old values again.
    pub undone: Undone,
    /// The longest transactions, which the slow log is most likely to have.
    pub(super) longest: Vec<RecordId>,
    pub(super) name: QualifiedName,
    /// The first transactions.
    records: Vec<RecordId>,
}

impl UpdateGroup {
    /// The transactions of the group. `None`: too many to name.
    pub(super) fn all_records(&self) -> Option<&[RecordId]> {
        (self.records.len() as u64 == self.transactions).then_some(&self.records)
    }
}

/// Collects the groups of a range.
#[derive(Debug, Default)]
pub(super) struct Grouping {
    masks: Masks,
    /// By their full names.
    tables: HashMap<String, TableGroups>,
    bytes: usize,
    remembered: usize,
    /// The updates of groups that found no room.
    pub(super) ungrouped_updates: u64,
}

#[derive(Debug, Default)]
struct TableGroups {
    groups: HashMap<ChangedColumns, OpenGroup>,
    /// Numbers the transactions that update the table, from 1.
    transactions: u64,
    last_record: Option<RecordId>,
}

#[derive(Debug)]
struct OpenGroup {
    group: UpdateGroup,
    /// The numbers of the group's first and last transaction among the transactions of its table.
    first_number: u64,
    last_number: u64,
    /// The sum of [`effect_of`] the group's updates.
    effect: Wrapping<u64>,
    /// The same for reparo's updates of these columns.
    effect_of_undos: Wrapping<u64>,
}

impl Grouping {
    pub(super) fn new(masks: Masks) -> Self {
        Grouping { masks, ..Grouping::default() }
    }

    /// Adds a user's transaction, or its next chunk.
    pub(super) fn add(&mut self, txn: &Transaction) {
        let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
        for update in txn.changes.iter().filter_map(Update::of) {
            let table = self.tables.entry(update.table_name()).or_default();
            if table.last_record != Some(record) {
                table.last_record = Some(record);
                table.transactions += 1;
            }
            if let Some(open) = table.groups.get_mut(&update.columns) {
                open.add(&update, record, table.transactions);
                let records = &mut open.group.records;
                let has_room = records.len() < MAX_NAMED && self.remembered < MAX_REMEMBERED;
                if has_room && records.last() != Some(&record) {
                    records.push(record);
                    self.remembered += 1;
                }
            } else if self.bytes < MAX_BYTES {
                let open = OpenGroup::new(&update, record, table.transactions, &self.masks);
                self.bytes += open.bytes();
                table.groups.insert(update.columns, open);
            } else {
                self.ungrouped_updates += 1;
            }
        }
    }

    /// Adds a transaction of reparo, or its next chunk. It starts no group, but may undo one.
    pub(super) fn add_undo(&mut self, txn: &Transaction) {
        for update in txn.changes.iter().filter_map(Update::of) {
            if let Some(table) = self.tables.get_mut(&update.table_name())
                && let Some(open) = table.groups.get_mut(&update.columns)
            {
                open.effect_of_undos += update.effect;
            }
        }
    }

    /// Returns the new groups and then the others, each with the largest first.
    pub(super) fn finish(self) -> Vec<UpdateGroup> {
        let open = self.tables.into_values().flat_map(|table| table.groups.into_values());
        let mut groups: Vec<UpdateGroup> = open.map(OpenGroup::finish).collect();
        groups.sort_by_cached_key(|group| {
            (!group.is_new, Reverse(group.rows), group.table.clone(), group.columns.clone())
        });
        groups
    }
}

impl OpenGroup {
    fn new(update: &Update<'_>, record: RecordId, number: u64, masks: &Masks) -> Self {
        let change = update.change;
        let example = format!("{} {}", change_text(change, masks), values_text(change, masks));
        let group = UpdateGroup {
            table: format!("{}.{}", change.table.schema, change.table.table.name),
            table_flag: table_argument(&update.table_name()),
            columns: update.columns.clone(),
            rows: 1,
            transactions: 1,
            first: record.commit_ts,
            last: record.commit_ts,
            example: one_line(&example, MAX_EXAMPLE_CHARS),
            is_new: false,
            undone: Undone::No,
            longest: vec![record],
            name: QualifiedName::new(&change.table.schema, &change.table.table.name),
            records: vec![record],
        };
        OpenGroup {
            group,
            first_number: number,
            last_number: number,
            effect: update.effect,
            effect_of_undos: Wrapping(0),
        }
    }

    fn add(&mut self, update: &Update<'_>, record: RecordId, number: u64) {
        self.effect += update.effect;
        let group = &mut self.group;
        group.rows += 1;
        if number == self.last_number {
            return;
        }
        self.last_number = number;
        group.transactions += 1;
        group.last = record.commit_ts;
        group.longest.push(record);
        group.longest.sort_by_key(|id| Reverse(id.commit_ts.raw().abs_diff(id.start_ts.raw())));
        group.longest.truncate(MAX_LONGEST);
    }

    /// Estimates the memory of the group, with the copy of its columns that is its key.
    fn bytes(&self) -> usize {
        let UpdateGroup { table, table_flag, columns, example, .. } = &self.group;
        let names: usize = columns.names().iter().map(|name| size_of_val(name) + name.len()).sum();
        let texts = 2 * table.len() + table_flag.len() + example.len();
        size_of::<Self>() + MAX_LONGEST * size_of::<RecordId>() + texts + 2 * names
    }

    fn finish(self) -> UpdateGroup {
        UpdateGroup { is_new: self.is_new(), undone: self.undone(), ..self.group }
    }

    /// This counts in transactions of the table and not in time, so that a quiet night does not
    /// make all groups of the morning new.
    fn is_new(&self) -> bool {
        let UpdateGroup { rows, transactions, .. } = self.group;
        let share = transactions as f64 / (self.last_number - self.first_number + 1) as f64;
        let missing = share * (self.first_number - 1) as f64;
        let is_large = transactions >= MIN_TRANSACTIONS || rows >= MIN_ROWS;
        is_large && missing >= MIN_MISSING_TRANSACTIONS
    }

    fn undone(&self) -> Undone {
        if self.effect + self.effect_of_undos == Wrapping(0) {
            Undone::Yes
        } else if self.effect_of_undos == Wrapping(0) {
            Undone::No
        } else {
            Undone::Partly
        }
    }
}

/// An update that changes at least one column.
struct Update<'a> {
    change: &'a RowChange,
    columns: ChangedColumns,
    effect: Wrapping<u64>,
}

impl<'a> Update<'a> {
    fn of(change: &'a RowChange) -> Option<Self> {
        let offsets = changed_offsets(change);
        let columns = ChangedColumns::at(&change.table.table, &offsets)?;
        Some(Update { change, columns, effect: effect_of(change, &offsets) })
    }

    fn table_name(&self) -> String {
        full_name(&self.change.table.schema, &self.change.table.table.name)
    }
}

/// Returns the hash of a row's key and new values, minus the hash of its key and old values. The
/// effects of any number of updates add up to 0 when each row is as it was, so no row is kept.
fn effect_of(change: &RowChange, changed: &[usize]) -> Wrapping<u64> {
    let ChangeKind::Update { before, after } = &change.kind else { return Wrapping(0) };
    let table = &change.table.table;
    // Without a key, all columns count. Otherwise rows that trade their values would cancel out.
    let key = table.key_columns().unwrap_or_else(|| (0..table.columns.len()).collect());
    let hash = |row: &Row| {
        let mut hasher = DefaultHasher::new();
        for offset in key.iter().chain(changed) {
            let value = row.get(*offset).and_then(Option::as_ref);
            value.and_then(|value| value.to_text(&table.columns[*offset])).hash(&mut hasher);
        }
        Wrapping(hasher.finish())
    };
    hash(after) - hash(before)
}

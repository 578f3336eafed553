//! Counts row changes from the index alone, so that a scan that needs only counts can skip the
//! records. A *block* is a section of the pump's log for which the index stores such counts.

use std::collections::BTreeMap;

use binlog_catalog::SYSTEM_SCHEMAS;
use binlog_catalog::undo_marks::is_undo_mark;
use binlog_proto::store as wire;
use binlog_types::Range;

use crate::format::{BlockCounts, BlockEntry, TableEntry};
use crate::selection::{Counting, SelectedRows};

/// A block with its counts, and the selected rows of each table in the file.
#[derive(Clone, Copy)]
pub(crate) struct CountedBlock<'a> {
    pub(crate) entry: &'a BlockEntry,
    pub(crate) counts: &'a BlockCounts,
    /// Whether the block contains a transaction written by an undo. Such a block must be read,
    /// because counts cannot distinguish the undo's rows from those of a mistake.
    pub(crate) has_undo: bool,
    /// For each table in the file: whether it is a system table.
    pub(crate) is_system: &'a [bool],
    pub(crate) selected: &'a [SelectedRows],
}

/// A maximum over the transactions of a block: changed rows, deleted rows, or duration. For a
/// subset of the tables, the index has only per-table maxima, so we know only a lower and an upper
/// bound.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Maximum {
    pub(crate) at_least: u64,
    pub(crate) at_most: u64,
}

/// The maxima of a block, for the selected tables.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BlockMaxima {
    /// The commit_ts of the block's first record, which identifies the block.
    pub(crate) first: u64,
    pub(crate) rows: Maximum,
    pub(crate) deleted: Maximum,
    pub(crate) millis: Maximum,
}

impl CountedBlock<'_> {
    pub(crate) fn is_selected(&self, number: usize) -> bool {
        self.selected.get(number).is_some_and(|rows| !rows.is_empty())
    }

    /// The selected tables, as pairs of (position in the block's lists, table number in the file).
    fn selected_tables(&self) -> Vec<(usize, usize)> {
        self.entry
            .table_numbers()
            .enumerate()
            .filter(|(_, number)| self.is_selected(*number))
            .collect()
    }

    /// Whether all user tables of the block, and no system tables, are selected. The block's totals
    /// cover exactly that set.
    fn selects_user_tables(&self) -> bool {
        self.entry.table_numbers().all(|number| {
            let is_user_table = self.is_system.get(number) == Some(&false);
            self.is_selected(number) == is_user_table
        })
    }

    /// Whether a scan of `range` can count the block instead of reading it.
    pub(crate) fn can_be_counted(&self, range: Range, counting: &Counting) -> bool {
        let block = self.entry.range();
        !self.entry.is_always_read
            && range.covers(block)
            && counting.may_count(block)
            && !self.has_changed_tables()
            && !self.has_undo
    }

    /// Whether the name or key of a possibly selected table changed near the time of this block. If
    /// so, the block must be read, because only the reader knows which name it uses for the table.
    fn has_changed_tables(&self) -> bool {
        let is_wanted = |number: usize| {
            self.selected.get(number).is_none_or(|rows| *rows != SelectedRows::None)
        };
        let mut tables = self.entry.table_numbers().enumerate();
        !self.entry.changed_tables.is_empty()
            && tables.any(|(position, number)| {
                self.entry.changed_tables.contains(&(position as u32)) && is_wanted(number)
            })
    }

    /// The number of transactions with a row in a selected table. Returns `None` if the index
    /// cannot determine it.
    pub(crate) fn transactions(&self) -> Option<u64> {
        if self.selects_user_tables() {
            return Some(self.counts.transactions);
        }
        let selected = self.selected_tables();
        let sum = selected
            .iter()
            .map(|(position, _)| count_at(&self.counts.table_transactions, *position))
            .sum();
        // The sum counts a transaction twice if it changed two selected tables. No transaction did
        // so if the per-table counts add up to the block's total.
        let has_no_shared_transactions = || {
            let is_user = |number: usize| self.is_system.get(number) == Some(&false);
            let user_tables =
                self.entry.table_numbers().enumerate().filter(|(_, number)| is_user(*number));
            let all: u64 = user_tables
                .map(|(position, _)| count_at(&self.counts.table_transactions, position))
                .sum();
            let selects_system = selected.iter().any(|(_, number)| !is_user(*number));
            !selects_system && all == self.counts.transactions
        };
        (selected.len() <= 1 || has_no_shared_transactions()).then_some(sum)
    }

    pub(crate) fn maxima(&self) -> BlockMaxima {
        let first = self.entry.first;
        let exactly = |number: u64| Maximum { at_least: number, at_most: number };
        if self.selects_user_tables() {
            let BlockCounts { most_rows, most_deleted, longest_millis, .. } = self.counts;
            let rows = exactly(*most_rows);
            let deleted = exactly(*most_deleted);
            let millis = exactly(*longest_millis);
            return BlockMaxima { first, rows, deleted, millis };
        }
        let selected = self.selected_tables();
        let of_list = |list: &[u64]| {
            let values = || selected.iter().map(|(position, _)| count_at(list, *position));
            Maximum { at_least: values().max().unwrap_or(0), at_most: values().sum() }
        };
        BlockMaxima {
            first,
            rows: of_list(&self.counts.table_most_rows),
            deleted: of_list(&self.counts.table_most_deleted),
            millis: exactly(of_list(&self.counts.table_longest_millis).at_least),
        }
    }
}

/// Whether a block contains a transaction written by an undo. `tables` is its file's table list.
pub(crate) fn has_undo(tables: &[TableEntry], block: &BlockEntry) -> bool {
    let mut changed = block.table_numbers().filter_map(|number| tables.get(number));
    changed.any(|table| is_undo_mark(&table.database, &table.name))
}

pub(crate) fn is_system(table: &TableEntry) -> bool {
    SYSTEM_SCHEMAS.iter().any(|schema| schema.eq_ignore_ascii_case(&table.database))
}

pub(crate) fn count_at(list: &[u64], position: usize) -> u64 {
    list.get(position).copied().unwrap_or(0)
}

/// Accumulates the change counts of the blocks in one file.
#[derive(Debug, Default)]
pub(crate) struct CountSum {
    intervals: BTreeMap<u64, IntervalSum>,
}

#[derive(Debug, Default)]
struct IntervalSum {
    transactions: u64,
    /// Indexed by the table's number in the file.
    rows: Vec<Option<RowCounts>>,
}

#[derive(Clone, Copy, Debug, Default)]
struct RowCounts {
    inserted: u64,
    updated: u64,
    deleted: u64,
}

impl CountSum {
    /// Adds a block. All its records are in the interval that starts at `start_millis`.
    pub(crate) fn add(&mut self, start_millis: u64, block: &CountedBlock<'_>, transactions: u64) {
        let interval = self.intervals.entry(start_millis).or_default();
        interval.transactions += transactions;
        interval.rows.resize(block.selected.len(), None);
        for (position, number) in block.selected_tables() {
            let Some(rows) = interval.rows.get_mut(number) else { continue };
            let RowCounts { inserted, updated, deleted } = rows.get_or_insert_default();
            *inserted += count_at(&block.counts.inserted, position);
            *updated += count_at(&block.counts.updated, position);
            *deleted += count_at(&block.counts.deleted, position);
        }
    }

    /// Returns the sums with the names of the tables, and resets the sums.
    pub(crate) fn take(&mut self, tables: &[TableEntry]) -> Vec<wire::IntervalCounts> {
        let table_counts = |(number, rows): (usize, Option<RowCounts>)| {
            let RowCounts { inserted, updated, deleted } = rows?;
            let TableEntry { database, name, .. } = tables.get(number)?.clone();
            Some(wire::TableCounts { database, table: name, inserted, updated, deleted })
        };
        let intervals = std::mem::take(&mut self.intervals).into_iter();
        let intervals = intervals.map(|(start_millis, IntervalSum { transactions, rows })| {
            wire::IntervalCounts {
                start_millis,
                transactions,
                tables: rows.into_iter().enumerate().filter_map(table_counts).collect(),
            }
        });
        intervals.collect()
    }
}

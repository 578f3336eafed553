//! Counts changes from the index alone, and finds the blocks that may contain the largest
//! transactions.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::SYSTEM_SCHEMAS;
use binlog_catalog::internals::is_undo_mark;
use binlog_proto::store as wire;
use binlog_types::Range;

use crate::format::{BlockCounts, BlockEntry, TableEntry};
use crate::selection::{Counting, SelectedRows};

/// A block with its counts, and the selected rows of each table in the file.
#[derive(Clone, Copy)]
pub(crate) struct CountedBlock<'a> {
    pub(crate) entry: &'a BlockEntry,
    pub(crate) counts: &'a BlockCounts,
    /// Whether the block has a transaction of an undo. The reader must see it, because counts
    /// cannot tell its rows from those of a mistake.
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

/// Whether a block has a transaction of an undo. `tables` is the table list of its file.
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

/// Finds the blocks that may contain one of the `top` largest or longest transactions, or the
/// transaction with the most deleted rows. Ties go to the earlier transaction.
pub(crate) fn blocks_with_top_transactions(blocks: &[BlockMaxima], top: usize) -> BTreeSet<u64> {
    let mut found = BTreeSet::new();
    add_top_blocks(&mut found, blocks, top, |block| block.rows);
    add_top_blocks(&mut found, blocks, top, |block| block.millis);
    add_top_blocks(&mut found, blocks, 1, |block| block.deleted);
    found
}

fn add_top_blocks(
    found: &mut BTreeSet<u64>,
    blocks: &[BlockMaxima],
    top: usize,
    maximum: impl Fn(&BlockMaxima) -> Maximum,
) {
    if top == 0 {
        return;
    }
    let mut lower_bounds: Vec<u64> = blocks.iter().map(|block| maximum(block).at_least).collect();
    lower_bounds.sort_unstable_by(|a, b| b.cmp(a));
    // At least `top` blocks contain a transaction of size `limit` or larger. So no smaller
    // transaction is among the `top` largest.
    let limit = lower_bounds.get(top - 1).copied().unwrap_or(0);
    // The ranks that remain for transactions of exactly the size `limit`.
    let mut open_ranks =
        top.saturating_sub(blocks.iter().filter(|block| maximum(block).at_least > limit).count());
    for block in blocks {
        let Maximum { at_least, at_most } = maximum(block);
        if at_most > limit || at_most == limit && limit > 0 && open_ranks > 0 {
            found.insert(block.first);
        }
        if at_least == limit {
            open_ranks = open_ranks.saturating_sub(1);
        }
    }
}

/// Sums up the changes of blocks of one file.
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

#[cfg(test)]
mod tests {
    use super::*;

    fn found(blocks: &[(u64, u64)], top: usize) -> Vec<u64> {
        let blocks: Vec<BlockMaxima> = (0..)
            .zip(blocks)
            .map(|(first, (at_least, at_most))| {
                let rows = Maximum { at_least: *at_least, at_most: *at_most };
                BlockMaxima { first, rows, deleted: Maximum::default(), millis: Maximum::default() }
            })
            .collect();
        blocks_with_top_transactions(&blocks, top).into_iter().collect()
    }

    #[test]
    fn blocks_with_the_largest_transactions_are_found() {
        let exact = |sizes: &[u64]| sizes.iter().map(|size| (*size, *size)).collect::<Vec<_>>();
        assert_eq!(found(&exact(&[3, 9, 1, 9, 4]), 3), [1, 3, 4]);
        assert_eq!(found(&exact(&[5; 100]), 3), [0, 1, 2], "of equal ones, the first are enough");
        assert_eq!(found(&exact(&[5, 5, 7, 5]), 2), [0, 2]);
        assert_eq!(found(&exact(&[0, 0]), 5), [0; 0], "nothing selected has changed");
        assert_eq!(found(&exact(&[2, 1]), 5), [0, 1]);
        assert_eq!(
            found(&[(5, 5), (3, 8), (1, 4), (5, 5)], 1),
            [0, 1],
            "the second may have a larger one"
        );
        assert_eq!(
            found(&[(3, 5), (5, 5), (3, 5)], 1),
            [0, 1],
            "the first may have an equal one that came earlier"
        );
    }
}

//! Finds the blocks with the largest deletes and updates of each table. The accident detector needs
//! to read these blocks.

use std::collections::HashMap;

use binlog_anomaly::{AccidentKind, MIN_FACTOR, MIN_ROWS, USUAL_RANK};
use binlog_types::TableId;

use crate::counting::{Maximum, count_at, has_undo};
use crate::format::{BlockCounts, BlockEntry, TableEntry};

/// How many of the blocks with the highest upper bounds a scan reads. For updates, the index gives
/// only bounds, and no exact size.
const MAX_INEXACT_BLOCKS: usize = 16;

/// Bounds on the maximum number of rows that a single transaction of the block updated in the table
/// at `position`.
pub(crate) fn most_updated(counts: &BlockCounts, position: usize) -> Maximum {
    let of = |list: &[u64]| count_at(list, position);
    if let Some(&at_most) = counts.table_updated_at_most.get(position) {
        return Maximum { at_least: of(&counts.table_updated_at_least), at_most };
    }
    let rows = of(&counts.table_most_rows);
    let other_rows = of(&counts.inserted).saturating_add(of(&counts.table_most_deleted));
    Maximum { at_least: rows.saturating_sub(other_rows), at_most: rows.min(of(&counts.updated)) }
}

/// The size of the largest change in a block.
#[derive(Debug)]
struct Candidate {
    rows: u64,
    /// The first commit_ts of the block, which identifies it.
    block: u64,
}

/// The candidates with the most rows, in descending order.
#[derive(Debug, Default)]
struct Largest(Vec<Candidate>);

impl Largest {
    fn add(&mut self, rows: u64, block: u64, limit: usize) {
        let rank = self.0.partition_point(|other| other.rows >= rows);
        self.0.insert(rank, Candidate { rows, block });
        self.0.truncate(limit);
    }
}

#[derive(Debug, Default)]
struct Bounds {
    /// The blocks with the highest lower bounds.
    lower: Largest,
    /// The blocks with the highest upper bounds, among the blocks whose size is not exact.
    upper: Largest,
    /// Whether some change of the table may be large enough for an accident.
    has_large_change: bool,
}

#[derive(Debug, Default)]
pub(crate) struct LargeChanges(HashMap<(TableId, AccidentKind), Bounds>);

impl LargeChanges {
    /// Adds a block. `tables` is the table list of its file. `is_selected` takes an index into that
    /// list.
    pub(crate) fn add(
        &mut self,
        tables: &[TableEntry],
        block: &BlockEntry,
        counts: &BlockCounts,
        is_selected: impl Fn(usize) -> bool,
    ) {
        // An undo's batches would inflate the usual transaction size, and mask the next accident.
        if has_undo(tables, block) {
            return;
        }
        for (position, number) in block.table_numbers().enumerate() {
            let deleted = count_at(&counts.table_most_deleted, position);
            let updated = most_updated(counts, position);
            for (kind, lower, upper) in [
                (AccidentKind::Delete, deleted, deleted),
                (AccidentKind::Update, updated.at_least, updated.at_most),
            ] {
                let Some(table) = tables.get(number) else { continue };
                if upper < MIN_ROWS / MIN_FACTOR || !is_selected(number) {
                    continue;
                }
                let bounds = self.0.entry((TableId(table.id), kind)).or_default();
                bounds.has_large_change |= upper >= MIN_ROWS;
                bounds.lower.add(lower, block.first, USUAL_RANK);
                if upper > lower {
                    bounds.upper.add(upper, block.first, MAX_INEXACT_BLOCKS);
                }
            }
        }
    }

    /// The blocks to read, by their first commit_ts. Leaves out the tables whose changes are all
    /// too small for an accident.
    pub(crate) fn blocks(&self) -> impl Iterator<Item = u64> {
        let large = self.0.values().filter(|bounds| bounds.has_large_change);
        large
            .flat_map(|bounds| bounds.lower.0.iter().chain(&bounds.upper.0))
            .map(|candidate| candidate.block)
    }

    /// The blocks that determine [`LargeChanges::usual_rows`].
    pub(crate) fn usual_blocks(&self) -> impl Iterator<Item = u64> {
        self.0.values().flat_map(|bounds| &bounds.lower.0).map(|candidate| candidate.block)
    }

    /// Drops the tables that [`LargeChanges::blocks`] omits. The scan has not read their blocks, so
    /// those must not displace later candidates.
    pub(crate) fn forget_small_tables(&mut self) {
        self.0.retain(|_, bounds| bounds.has_large_change);
    }

    /// Marks each table that has a large change in `other` as having one here too.
    pub(crate) fn add_large_tables_of(&mut self, other: &LargeChanges) {
        for (table, _) in other.0.iter().filter(|(_, bounds)| bounds.has_large_change) {
            self.0.entry(*table).or_default().has_large_change = true;
        }
    }

    /// For each table and kind of change, a lower bound for the usual size: the rows of the
    /// transaction at `USUAL_RANK`.
    pub(crate) fn usual_rows(&self) -> impl Iterator<Item = (TableId, AccidentKind, u64)> {
        self.0.iter().filter_map(|((table, kind), bounds)| {
            Some((*table, *kind, bounds.lower.0.get(USUAL_RANK - 1)?.rows))
        })
    }
}

#[cfg(test)]
mod tests {
    use binlog_catalog::undo_marks::REPARO_SCHEMA;

    use super::*;

    #[test]
    fn the_batches_of_an_undo_neither_hide_an_accident_nor_become_usual() {
        let tables = [(1, "shop", "t"), (2, REPARO_SCHEMA, "undo")].map(|(id, database, name)| {
            TableEntry { id, database: database.into(), name: name.into(), key_columns: vec![] }
        });
        let mut changes = LargeChanges::default();
        let mut add_block = |first: u64, deleted: u64, changed: Vec<u32>| {
            let block = BlockEntry { first, tables: changed, ..BlockEntry::default() };
            let counts = BlockCounts { table_most_deleted: vec![deleted], ..Default::default() };
            changes.add(&tables, &block, &counts, |_| true);
        };
        add_block(1, 100, vec![0]);
        for first in 2..10 {
            add_block(first, 1000, vec![0, 1]);
        }
        assert_eq!(Vec::from_iter(changes.blocks()), [1]);
        assert_eq!(changes.usual_rows().count(), 0);
    }
}

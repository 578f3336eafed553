//! Detects transactions that *shift* primary keys, as `SET id = id + 1` does, and that a rescue
//! keeps. The replay then treats their updates as one row replacing another.
//!
//! Capture mode sees only the net change of each key, so a key that one row vacates and another
//! takes appears as a plain update. Such a transaction is recognized by values that move from one
//! key to another. The detector sees every change, including those that `relevance_filter` drops.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher as _, RandomState};

use binlog_catalog::{Row, RowChange};

use super::spool::images;
use crate::equality::other_values;

#[derive(Debug, Default)]
pub(crate) struct Shifts {
    /// Each shift, as the index of its table definition (its *layout*) and the sequence number of
    /// its transaction in the history (its *position*).
    pub(crate) found: HashSet<(usize, u64)>,
    position: u64,
    /// By layout.
    open: HashMap<usize, Moves>,
    hasher: RandomState,
}

/// Hashes of the rows that a transaction has changed in one table, without their keys.
#[derive(Debug, Default)]
struct Moves {
    deleted: Vec<u64>,
    inserted: Vec<u64>,
    /// The images of the updates.
    old: Vec<u64>,
    new: Vec<u64>,
    changes_several_columns: bool,
}

impl Moves {
    /// A chain of shifted keys ends in an insert or a delete. A cycle has neither, and if it
    /// changes only one column, it is more likely a transfer or a reordering.
    fn are_a_shift(mut self) -> bool {
        self.old.sort_unstable();
        self.new.sort_unstable();
        let meet =
            |some: &[u64], sorted: &[u64]| some.iter().any(|one| sorted.binary_search(one).is_ok());
        meet(&self.inserted, &self.old)
            || meet(&self.deleted, &self.new)
            || self.changes_several_columns && self.old == self.new
    }
}

impl Shifts {
    /// Call this before the changes of each transaction, and after the last one.
    pub(crate) fn begin(&mut self, position: u64) {
        let position = std::mem::replace(&mut self.position, position);
        for (layout, moves) in self.open.drain() {
            self.found.extend(moves.are_a_shift().then_some((layout, position)));
        }
    }

    pub(super) fn add(&mut self, layout: usize, change: &RowChange) {
        let table = &*change.table.table;
        let Some(key) = table.key_columns() else { return };
        let hash = |row: &Row| self.hasher.hash_one(other_values(table, row, &key));
        let moves = self.open.entry(layout).or_default();
        match images(&change.kind) {
            [Some(before), Some(after)] => {
                let [old, new] = [before, after].map(hash);
                if old != new {
                    moves.old.push(old);
                    moves.new.push(new);
                    let mut changed = table.columns.iter().filter(|column| {
                        let at = column.offset;
                        column.is_writable()
                            && !column.updates_itself()
                            && before.get(at) != after.get(at)
                    });
                    moves.changes_several_columns |= changed.nth(1).is_some();
                }
            }
            [before, after] => {
                moves.deleted.extend(before.map(hash));
                moves.inserted.extend(after.map(hash));
            }
        }
    }
}

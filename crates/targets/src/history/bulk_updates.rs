//! Recognizes two kinds of kept transactions that no single row reveals: a *backfill*, which copies
//! one column into another, and a *shift* of primary keys, which capture shows as plain updates.
//!
//! This sees every change, also those that the sieve drops.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{BuildHasher as _, RandomState};

use binlog_catalog::{ChangeKind, Row, RowChange, Value};

use super::spool::images;
use crate::labels::key_changes::other_values;

/// A transaction that has set a column to the value of another one in each row where it changed it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Backfill {
    pub(crate) position: u64,
    /// Otherwise it may have set a constant that the other column happens to have.
    pub(crate) has_several_values: bool,
}

/// All maps go by layout, and then by the offsets of columns.
#[derive(Debug, Default)]
pub(crate) struct BulkUpdates {
    /// The last backfill of each column from each source.
    pub(crate) backfills: BTreeMap<(usize, usize, usize), Backfill>,
    /// The position of the last update of each column.
    pub(crate) last_updates: HashMap<(usize, usize), u64>,
    /// The transactions whose rows of a layout have only traded keys, by their positions.
    pub(crate) shifts: HashSet<(usize, u64)>,
    position: u64,
    open_columns: HashMap<(usize, usize), WrittenColumn>,
    open_tables: HashMap<usize, Balance>,
    hasher: RandomState,
}

#[derive(Debug)]
struct WrittenColumn {
    /// The unchanged columns that had the new value in every row so far.
    sources: Vec<usize>,
    first_value: Option<Value>,
    has_several_rows: bool,
    has_several_values: bool,
}

/// The hashes of the new rows less those of the old rows, without their keys.
#[derive(Debug, Default)]
struct Balance {
    sum: u64,
    has_effect: bool,
}

impl BulkUpdates {
    /// Call this before the changes of each transaction, and after the last one.
    pub(crate) fn begin(&mut self, position: u64) {
        let position = std::mem::replace(&mut self.position, position);
        for ((layout, at), written) in self.open_columns.drain() {
            let backfill = Backfill { position, has_several_values: written.has_several_values };
            for source in written.sources.iter().filter(|_| written.has_several_rows) {
                let known = self.backfills.entry((layout, at, *source)).or_insert(backfill);
                known.position = position;
                known.has_several_values |= backfill.has_several_values;
            }
        }
        let shifted = self.open_tables.drain().filter(|(_, one)| one.sum == 0 && one.has_effect);
        self.shifts.extend(shifted.map(|(layout, _)| (layout, position)));
    }

    pub(super) fn look_for_backfill(&mut self, layout: usize, change: &RowChange) {
        let ChangeKind::Update { before, after } = &change.kind else { return };
        let columns = &change.table.table.columns;
        let is_plain = |at: usize| columns.get(at).is_some_and(|column| column.is_writable());
        let is_changed = |at: usize| before.get(at) != after.get(at);
        for at in (0..after.len()).filter(|at| is_changed(*at) && is_plain(*at)) {
            self.last_updates.insert((layout, at), self.position);
            let value = &after[at];
            let is_source = |source: &usize| {
                *value != Some(Value::Null)
                    && after.get(*source) == Some(value)
                    && !is_changed(*source)
            };
            self.open_columns
                .entry((layout, at))
                .and_modify(|written| {
                    written.sources.retain(is_source);
                    written.has_several_rows = true;
                    written.has_several_values |= written.first_value != *value;
                })
                .or_insert_with(|| WrittenColumn {
                    sources: (0..after.len()).filter(is_source).collect(),
                    first_value: value.clone(),
                    has_several_rows: false,
                    has_several_values: false,
                });
        }
    }

    pub(super) fn look_for_shift(&mut self, layout: usize, change: &RowChange) {
        let table = &*change.table.table;
        let Some(key) = table.key_columns() else { return };
        let hash = |row: &Row| self.hasher.hash_one(other_values(table, row, &key));
        let [old, new] = images(&change.kind).map(|row| row.map_or(0, hash));
        let balance = self.open_tables.entry(layout).or_default();
        balance.sum = balance.sum.wrapping_add(new).wrapping_sub(old);
        balance.has_effect |= old != new;
    }
}

//! The stages of a SELECT after WHERE: GROUP BY, HAVING, DISTINCT, ORDER BY and LIMIT.

use std::cmp::Ordering;
use std::collections::{HashMap, HashSet};
use std::ops::Range;

use super::tables::{CursorContext, Matches, all_hold};
use crate::budget::{Lease, MemorySize as _};
use crate::error::SqlResult;
use crate::plan::{Aggregation, Block, SortKey, keys_of};
use crate::result::Value;
use crate::scalar::comparison::Key;
use crate::term::{EvalContext, Rows, values_of};

/// What an entry of a growing map or list costs beside its keys and values.
const ENTRY_BYTES: usize = 128;

/// The positions of the first `wanted` rows that LIMIT leaves.
pub(super) fn wanted_rows(block: &Block, wanted: usize) -> Range<usize> {
    let Some(limit) = block.limit else { return 0..wanted };
    let [offset, count] = [limit.offset, limit.count].map(|it| it.try_into().unwrap_or(usize::MAX));
    offset..offset.saturating_add(count.min(wanted))
}

/// Whether each match gives one row, in the same order.
pub(super) fn keeps_matches(block: &Block) -> bool {
    !block.has_groups()
        && block.having.is_none()
        && block.distinct.is_empty()
        && block.order_by.is_empty()
}

/// What a row of the result is computed from.
struct Origin {
    /// `None` for the group of an empty table.
    first_match: Option<usize>,
    totals: Vec<Value>,
}

pub(super) fn rows(
    block: &Block,
    matches: &Matches,
    range: Range<usize>,
    eval: &dyn CursorContext,
    lease: &mut Lease<'_>,
) -> SqlResult<Rows> {
    let mut scratch = eval.budget().lease();
    let mut origins = Sorter::new(&block.distinct, &block.order_by, eval);
    let mut offer = |origin: Origin| {
        seek(&origin, block, matches, eval);
        if all_hold(block.having.as_slice(), eval)? { origins.add(origin) } else { Ok(()) }
    };
    if block.has_groups() {
        for group in groups(block, matches, eval, &mut scratch)? {
            let totals = block.aggregates.iter();
            let totals = totals.map(|it| scratch.hold(aggregate(it, &group, matches, eval)?));
            let totals = totals.collect::<SqlResult<_>>()?;
            offer(Origin { first_match: group.first().copied(), totals })?;
        }
    } else {
        for index in 0..matches.count {
            offer(Origin { first_match: Some(index), totals: Vec::new() })?;
        }
    }
    let mut rows = Vec::new();
    for origin in origins.sorted().take(range.end).skip(range.start) {
        seek(&origin, block, matches, eval);
        lease.add(ENTRY_BYTES)?;
        rows.push(values_of(&block.outputs, eval, lease)?);
    }
    eval.tables().set_totals(block.totals, Vec::new());
    Ok(rows)
}

/// Moves the cursors and the aggregates to one row of the result.
fn seek(origin: &Origin, block: &Block, matches: &Matches, eval: &dyn CursorContext) {
    matches.visit(origin.first_match, eval.tables());
    eval.tables().set_totals(block.totals, origin.totals.clone());
}

/// Returns the matches of each group. The groups are in the order in which they first occur.
fn groups(
    block: &Block,
    matches: &Matches,
    eval: &dyn CursorContext,
    lease: &mut Lease<'_>,
) -> SqlResult<Vec<Vec<usize>>> {
    lease.add(matches.count * size_of::<usize>())?;
    if block.group_by.is_empty() {
        return Ok(vec![Vec::from_iter(0..matches.count)]);
    }
    let mut groups = HashMap::<Vec<Key>, Vec<usize>>::new();
    for index in 0..matches.count {
        matches.visit(Some(index), eval.tables());
        let keys = keys_of(&block.group_by, eval, &mut eval.budget().lease())?;
        if !groups.contains_key(&keys) {
            lease.add(entry_bytes(&keys))?;
        }
        groups.entry(keys).or_default().push(index);
    }
    let mut groups = Vec::from_iter(groups.into_values());
    groups.sort();
    Ok(groups)
}

fn entry_bytes(keys: &[Key]) -> usize {
    ENTRY_BYTES + keys.iter().map(Key::footprint).sum::<usize>()
}

fn aggregate(
    aggregation: &Aggregation,
    group: &[usize],
    matches: &Matches,
    eval: &dyn CursorContext,
) -> SqlResult<Value> {
    let Aggregation { input, distinct, order_by, reduce } = aggregation;
    // MySQL finds distinct values by sorting them, which GROUP_CONCAT shows.
    let mut values =
        Sorter::new(distinct, if order_by.is_empty() { distinct } else { order_by }, eval);
    let mut lease = eval.budget().lease();
    for index in group {
        matches.visit(Some(*index), eval.tables());
        match input.value(eval)? {
            Value::Null => {}
            value => values.add(lease.hold(value)?)?,
        }
    }
    reduce(values.sorted().collect())
}

/// Drops duplicates and sorts, by keys that it takes from the current rows.
struct Sorter<'a, T> {
    distinct: &'a [SortKey],
    order_by: &'a [SortKey],
    eval: &'a dyn EvalContext,
    seen: HashSet<Vec<Key>>,
    entries: Vec<Entry<T>>,
    lease: Lease<'a>,
}

struct Entry<T> {
    keys: Vec<Key>,
    item: T,
}

impl<'a, T> Sorter<'a, T> {
    fn new(distinct: &'a [SortKey], order_by: &'a [SortKey], eval: &'a dyn EvalContext) -> Self {
        let lease = eval.budget().lease();
        Sorter { distinct, order_by, eval, seen: HashSet::new(), entries: Vec::new(), lease }
    }

    fn add(&mut self, item: T) -> SqlResult<()> {
        if !self.distinct.is_empty() {
            let keys = keys_of(self.distinct, self.eval, &mut self.eval.budget().lease())?;
            if self.seen.contains(&keys) {
                return Ok(());
            }
            self.lease.add(entry_bytes(&keys))?;
            self.seen.insert(keys);
        }
        self.lease.add(ENTRY_BYTES)?;
        self.entries
            .push(Entry { keys: keys_of(self.order_by, self.eval, &mut self.lease)?, item });
        Ok(())
    }

    fn sorted(&mut self) -> impl Iterator<Item = T> {
        self.entries.sort_by(|a, b| {
            let mut keys = self.order_by.iter().zip(a.keys.iter().zip(&b.keys));
            match keys.find(|(_, (a, b))| a != b) {
                Some((by, (a, b))) if by.descending => b.cmp(a),
                Some((_, (a, b))) => a.cmp(b),
                None => Ordering::Equal,
            }
        });
        self.entries.drain(..).map(|entry| entry.item)
    }
}

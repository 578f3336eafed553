//! Splits a table into ranges by scanning its key on one side or on both.
//!
//! Only the scan is sequential. It reads one side of each range, and leaves the other side to a
//! [`HalfReadRange`], several of which can run concurrently.

use std::sync::Arc;

use binlog_catalog::{Column, meta};
use binlog_types::CommitTs;
use serde_json::json;
use twox_hash::XxHash3_64;

use super::layout::RowLayout;
use super::progress::{CompareProgress, Cursor, VERSION};
use super::range::{HalfReadRange, KeyedTable, OtherSide, Sides};
use super::replica_table::CommonKey;
use crate::error::Error;
use crate::ranges::{KeyRange, Side, Walk, bounds_carry_over};
use crate::table_pair::TablePair;

/// A comparison begins again if more partitions were added since its last range. This bounds the
/// search for the earlier definition.
const MAX_ADDED_PARTITIONS: usize = 100;

/// Produces the ranges of a table, in order.
pub struct RangeComparison {
    table: Arc<KeyedTable>,
    passes: Vec<Pass>,
    key: CommonKey,
    partition_ids: Vec<i64>,
    cursor: Cursor,
}

/// A paged scan of a table or a partition on one side, and the method of reading the other side.
struct Pass {
    walk: Walk,
    other_half: OtherSide,
}

impl RangeComparison {
    pub(super) async fn new(
        pair: &TablePair,
        layout: RowLayout,
        key: CommonKey,
        replica: &mut Side,
    ) -> Result<Self, Error> {
        let columns = layout.offsets();
        let typed_json = layout.typed_json();
        let passes = plan_passes(pair, &columns, &typed_json, &key, replica).await?;
        let partition_ids = meta::partition_ids(&pair.source.table.json);
        let table = KeyedTable {
            pair: pair.clone(),
            layout,
            columns,
            typed_json,
            key: key.in_source.clone(),
        };
        let table = Arc::new(table);
        Ok(RangeComparison { table, passes, key, partition_ids, cursor: Cursor::default() })
    }

    /// Returns the progress before the first range.
    pub fn beginning(&self, as_of: CommitTs) -> CompareProgress {
        let fingerprint = self.fingerprint(&self.partition_ids, &self.passes_without(&[]));
        CompareProgress { version: VERSION, fingerprint, as_of, ..CompareProgress::default() }
    }

    /// Returns the progress to resume from, if `saved` was recorded for the same table, columns and
    /// keys. Partitions may have been added since, because they had no rows at `saved.as_of`.
    pub fn resume(&self, saved: &CompareProgress) -> Option<CompareProgress> {
        if saved.version != VERSION {
            return None;
        }
        let count = self.partition_ids.len();
        let old_passes = (0..=count.min(MAX_ADDED_PARTITIONS)).find_map(|added| {
            let (old_ids, added_ids) = self.partition_ids.split_at(count - added);
            let passes = self.passes_without(added_ids);
            (self.fingerprint(old_ids, &passes) == saved.fingerprint).then_some(passes)
        })?;
        let mut progress = saved.clone();
        progress.fingerprint = self.beginning(saved.as_of).fingerprint;
        progress.cursor.pass = *old_passes.get(saved.cursor.pass).unwrap_or(&self.passes.len());
        Some(progress)
    }

    /// The indexes of all passes but the passes through these partitions of the source, and through
    /// the replica's partitions with the same names.
    fn passes_without(&self, partition_ids: &[i64]) -> Vec<usize> {
        let walks = || self.passes.iter().map(|pass| &pass.walk);
        let left_out = walks().filter(|walk| partition_ids.contains(&walk.id()));
        let names: Vec<_> = left_out.map(Walk::partition).collect();
        let kept = walks().enumerate().filter(|(_, walk)| !names.contains(&walk.partition()));
        kept.map(|(index, _)| index).collect()
    }

    /// Hashes what gives a cursor its meaning, and what a DDL changes along with the rows. TiDB
    /// gives a new id to a table or partition that it empties or exchanges, and to a column that it
    /// converts.
    fn fingerprint(&self, partition_ids: &[i64], passes: &[usize]) -> u64 {
        let describe = |Column { id, name, ty, .. }: &Column| {
            json!([id, name, ty.tp, ty.flen, ty.decimal, ty.is_not_null(), ty.collate, ty.elems])
        };
        let TablePair { source, target } = &self.table.pair;
        let key = &self.key;
        let columns: Vec<_> = self.table.layout.columns().map(describe).collect();
        let partitions: Vec<_> =
            passes.iter().map(|index| self.passes[*index].walk.partition()).collect();
        let source = json!([source.table.id.0, partition_ids, columns, key.in_source]);
        let replica = json!([&*target.schema, target.table.name, key.in_replica, key.collations]);
        XxHash3_64::oneshot(json!([source, replica, partitions]).to_string().as_bytes())
    }

    /// Positions the next range at the end of `progress`.
    pub fn seek(&mut self, progress: &CompareProgress) {
        self.cursor = progress.cursor.clone();
    }

    /// Whether any ranges remain.
    pub fn has_next(&self) -> bool {
        self.cursor.pass < self.passes.len()
    }

    /// Reads one side of the next range. Finish it with the same `sides`.
    ///
    /// # Errors
    /// If that side cannot be read.
    ///
    /// # Panics
    /// If no range is left.
    pub async fn next(&mut self, sides: &mut Sides, max_rows: u64) -> Result<HalfReadRange, Error> {
        let start = self.cursor.clone();
        let pass = &mut self.passes[start.pass];
        let other_half = pass.other_half.clone();
        let side = match other_half {
            OtherSide::KeysInSource => &mut sides.replica,
            OtherSide::SameBounds(_) | OtherSide::RowsInReplica => &mut sides.source,
        };
        let rest = KeyRange { after: start.after.clone(), through: None };
        let page = pass.walk.page(side, &rest, max_rows).await?;
        if !page.is_last {
            self.cursor.after.clone_from(&page.through);
        } else if matches!(other_half, OtherSide::SameBounds(_)) {
            self.cursor.pass = self.passes.len();
        } else {
            self.cursor.pass += 1;
            self.cursor.after.clone_from(&start.floor);
        }
        let table = Arc::clone(&self.table);
        Ok(HalfReadRange { table, page, other_half, start, end: self.cursor.clone() })
    }
}

/// Lists the walks of the source, and then the walks of the replica. If both sides have the same
/// order, one pass over both comes first, and the others run only if it is abandoned, because the
/// replica has far more data in a range than the source. They then begin at that range.
async fn plan_passes(
    TablePair { source, target }: &TablePair,
    columns: &[usize],
    typed_json: &[usize],
    key: &CommonKey,
    replica: &mut Side,
) -> Result<Vec<Pass>, Error> {
    let replica_walks = Walk::in_replica(replica, target, &key.in_source, &key.in_replica).await?;
    let has_same_order = key.in_source == key.in_replica
        && replica_walks.len() == 1
        && bounds_carry_over(&source.table, &key.in_source, replica.kind());
    let mut passes = Vec::new();
    let source_walks = if has_same_order {
        let walks = Walk::by_key(source, columns, &key.in_source);
        let twins = Walk::in_replica(replica, target, columns, &key.in_replica).await?;
        for (walk, twin) in walks.iter().cloned().zip(twins) {
            let [walk, twin] = [walk, twin].map(|walk| walk.with_typed_json(typed_json));
            passes.push(Pass { walk, other_half: OtherSide::SameBounds(Box::new(twin)) });
        }
        walks
    } else {
        Walk::by_handle(source, columns)
    };
    for walk in source_walks {
        let walk = walk.with_typed_json(typed_json);
        passes.push(Pass { walk, other_half: OtherSide::RowsInReplica });
    }
    for walk in replica_walks {
        passes.push(Pass { walk, other_half: OtherSide::KeysInSource });
    }
    Ok(passes)
}

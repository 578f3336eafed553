//! Divides a table into ranges, by walking its key on one side or on both.
//!
//! Only the walk is sequential. It reads one side of each range, and leaves the other side to a
//! [`HalfReadRange`], of which several can run at once.

use std::sync::Arc;

use binlog_catalog::{Column, meta};
use binlog_types::CommitTs;
use serde_json::json;
use twox_hash::XxHash3_64;

use super::layout::RowLayout;
use super::progress::{CompareProgress, Cursor, VERSION};
use super::range::{HalfReadRange, KeyedTable, OtherHalf, Sides};
use super::replica_table::CommonKey;
use crate::error::Error;
use crate::ranges::{KeyRange, Side, Walk, bounds_carry_over};
use crate::table_pair::TablePair;

/// Hands out the ranges of a table, in order.
pub struct RangeComparison {
    table: Arc<KeyedTable>,
    passes: Vec<Pass>,
    fingerprint: u64,
    cursor: Cursor,
}

/// A walk through a table or a partition on one side.
struct Pass {
    walk: Walk,
    other_half: OtherHalf,
}

impl RangeComparison {
    pub(super) async fn new(
        pair: &TablePair,
        layout: RowLayout,
        key: CommonKey,
        replica: &mut Side,
    ) -> Result<Self, Error> {
        let columns = layout.offsets();
        let passes = plan_passes(pair, &columns, &key, replica).await?;
        let fingerprint = fingerprint(pair, &layout, &key, &passes);
        let table = KeyedTable { pair: pair.clone(), layout, columns, key: key.in_source };
        let table = Arc::new(table);
        Ok(RangeComparison { table, passes, fingerprint, cursor: Cursor::default() })
    }

    /// Returns the progress before the first range.
    pub fn beginning(&self, as_of: CommitTs) -> CompareProgress {
        let fingerprint = self.fingerprint;
        CompareProgress { version: VERSION, fingerprint, as_of, ..CompareProgress::default() }
    }

    /// Whether `progress` was made with the same table, columns and keys.
    pub fn can_resume(&self, progress: &CompareProgress) -> bool {
        progress.version == VERSION && progress.fingerprint == self.fingerprint
    }

    /// Lets the next range begin where `progress` ends.
    pub fn seek(&mut self, progress: &CompareProgress) {
        self.cursor = progress.cursor.clone();
    }

    /// Whether a range is left to hand out.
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
            OtherHalf::KeysInSource => &mut sides.replica,
            OtherHalf::SameBounds(_) | OtherHalf::RowsInReplica => &mut sides.source,
        };
        let rest = KeyRange { after: start.after.clone(), through: None };
        let page = pass.walk.page(side, &rest, max_rows).await?;
        if !page.is_last {
            self.cursor.after.clone_from(&page.through);
        } else if matches!(other_half, OtherHalf::SameBounds(_)) {
            self.cursor.pass = self.passes.len();
        } else {
            self.cursor.pass += 1;
            self.cursor.after.clone_from(&start.floor);
        }
        let table = Arc::clone(&self.table);
        Ok(HalfReadRange { table, page, other_half, start, end: self.cursor.clone() })
    }
}

/// Lists the walks of the source, and then those of the replica. If both sides have the same
/// order, one pass over both comes first, and the others run only if it gives up.
async fn plan_passes(
    TablePair { source, target }: &TablePair,
    columns: &[usize],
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
            passes.push(Pass { walk, other_half: OtherHalf::SameBounds(Box::new(twin)) });
        }
        walks
    } else {
        Walk::by_handle(source, columns)
    };
    for walk in source_walks {
        passes.push(Pass { walk, other_half: OtherHalf::RowsInReplica });
    }
    for walk in replica_walks {
        passes.push(Pass { walk, other_half: OtherHalf::KeysInSource });
    }
    Ok(passes)
}

/// Hashes what gives a cursor its meaning, and what a DDL changes along with the rows. TiDB gives
/// a new id to a table or partition that it empties or exchanges, and to a column that it converts.
fn fingerprint(pair: &TablePair, layout: &RowLayout, key: &CommonKey, passes: &[Pass]) -> u64 {
    let describe = |Column { id, name, ty, .. }: &Column| {
        json!([id, name, ty.tp, ty.flen, ty.decimal, ty.is_not_null(), ty.collate, ty.elems])
    };
    let table = &pair.source.table;
    let columns: Vec<_> = layout.columns().map(describe).collect();
    let partitions: Vec<_> = passes.iter().map(|pass| pass.walk.partition()).collect();
    let source = json!([table.id.0, meta::partition_ids(&table.json), columns, key.in_source]);
    let target = &pair.target;
    let replica = json!([&*target.schema, target.table.name, key.in_replica, key.collations]);
    XxHash3_64::oneshot(json!([source, replica, partitions]).to_string().as_bytes())
}

//! Deduplicates the double writes that TiDB makes during a partition reorganization.
//!
//! While such a job runs, TiDB applies each change to the partitions that statements read, and then
//! mirrors it into the other set of partitions. Both writes reach the binlog. The mirror is not
//! always identical: in the job's first state, an UPDATE is mirrored as a DELETE. See
//! `partitionedTableUpdateRecord` in
//! <https://github.com/pingcap/tidb/blob/v7.5.0/pkg/table/tables/partition.go>.
//!
//! | change | mirror |
//! |---|---|
//! | insert b | insert b |
//! | delete a | delete a |
//! | update a to b | any of: update a to b; insert b; delete a |
//! | insert b, delete a (a row moves to another partition) | the same |
//!
//! A binlog's schema version does not show whether its writer saw the job, so mirrors are
//! recognized by their content: a transaction cannot remove a row that it has just removed. In a
//! table with a key, it cannot insert a row that it has just written either.
//!
//! In a keyless table, the hidden row ID identifies a removed row. A mirrored insert, however, has
//! a new row ID, and TiDB may keep it as a second row. All after images are therefore kept, so that
//! later changes to either copy find a row, and `partition_writes` flags the table as suspect.

use binlog_types::CommitTs;
use bytes::Bytes;

use super::Interpreter;
use crate::ChangeKind::{self, Delete, Insert, Update};
use crate::row::{Plan, row_id_of};
use crate::{Row, Table};

/// How many preceding changes [`MirrorFilter::apply`] needs.
pub(super) const LOOKBACK: usize = 2;

/// Removes the mirrors from the changes that one transaction has made in one table.
#[derive(Debug)]
pub(super) struct MirrorFilter {
    has_row_key: bool,
    /// The last update or delete in a keyless table, in its binlog encoding.
    last_removal: Bytes,
}

impl Interpreter {
    /// Creates the filter for one table. A transaction can carry an old schema version and still
    /// write to a table whose key is being dropped, in which case its duplicate rows are genuine.
    pub(super) fn mirror_filter(
        &self,
        table: &Table,
        plan: &Plan,
        commit_ts: CommitTs,
    ) -> MirrorFilter {
        let has_lost_key = || {
            let unenforced = self.history.unenforced(table, |_, at| at <= commit_ts.raw());
            unenforced
                .is_some_and(|(_, ids)| table.row_key().is_some_and(|key| ids.contains(&key.id)))
        };
        MirrorFilter {
            has_row_key: plan.has_row_key && !has_lost_key(),
            last_removal: Bytes::new(),
        }
    }
}

impl MirrorFilter {
    /// Returns what remains of `change` after deduplication. `encoded` is its row in the binlog,
    /// and is required for an update or a delete. `preceding` yields the earlier results, newest
    /// first.
    pub(super) fn apply<'a>(
        &mut self,
        plan: &Plan,
        change: ChangeKind,
        encoded: Option<&Bytes>,
        preceding: impl Iterator<Item = &'a ChangeKind>,
    ) -> Option<ChangeKind> {
        if self.has_row_key {
            return (!is_mirror(plan, &change, preceding)).then_some(change);
        }
        let Some(encoded) = encoded.filter(|_| !matches!(change, Insert(_))) else {
            return Some(change);
        };
        let last_removal = std::mem::replace(&mut self.last_removal, encoded.clone());
        // With `tidb_opt_write_row_id`, an insert can bring a row back under its old row ID.
        let (Insert(image) | Update { before: image, .. } | Delete(image)) = &change;
        let is_decisive = |earlier: &&ChangeKind| match earlier {
            Insert(row) => is_same_row(row, image),
            _ => true,
        };
        let removal = preceding.take(LOOKBACK).find(is_decisive);
        let has_same_row_id =
            || row_id_of(encoded).is_some_and(|id| row_id_of(&last_removal) == Some(id));
        if !(removal.is_some_and(|removal| removes_again(removal, &change)) && has_same_row_id()) {
            return Some(change);
        }
        match (removal, change) {
            (Some(Delete(_)), Update { after, .. }) => Some(Insert(after)),
            _ => None,
        }
    }
}

/// Whether `change` mirrors a preceding change, in a table with a key.
fn is_mirror<'a>(
    plan: &Plan,
    change: &ChangeKind,
    mut preceding: impl Iterator<Item = &'a ChangeKind>,
) -> bool {
    let Some(last) = preceding.next() else { return false };
    match (last, change) {
        (Insert(written) | Update { after: written, .. }, Insert(row)) => is_same_row(written, row),
        // A row moves in this order only if it keeps its hidden row ID.
        (Delete(removed), Insert(row)) => {
            plan.has_row_ids()
                && matches!(preceding.next(), Some(Insert(written)) if is_same_row(written, row))
                && !is_same_row(removed, row)
        }
        _ => removes_again(last, change),
    }
}

/// Whether `change` updates or deletes the image that `last` has removed.
fn removes_again(last: &ChangeKind, change: &ChangeKind) -> bool {
    match (last, change) {
        (Delete(removed), Delete(row) | Update { before: row, .. }) => is_same_row(removed, row),
        (Update { before, after }, Delete(row) | Update { before: row, .. }) => {
            is_same_row(before, row) && !is_same_row(after, row)
        }
        (Insert(_), _) | (_, Insert(_)) => false,
    }
}

/// Compares the columns that both images have. Only deleted rows have virtual columns.
fn is_same_row(a: &Row, b: &Row) -> bool {
    a.iter().zip(b).all(|(a, b)| a.is_none() || b.is_none() || a == b)
}

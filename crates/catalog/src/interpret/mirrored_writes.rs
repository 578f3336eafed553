//! Recognizes the second copy of a change that TiDB wrote during a partition reorganization.
//!
//! While such a job runs, TiDB applies each change to the partitions that statements read, and then
//! mirrors it into the other set of partitions. Both writes reach the binlog. The mirror is not
//! always a repetition: in the job's first state, an UPDATE is mirrored as a DELETE. See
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
//! A binlog's schema version does not tell whether its writer saw the job, so mirrors are
//! recognized by their content. In a table with a key, a transaction cannot remove a row that it has
//! just removed, or insert one that it has just written. In a keyless table it can, so
//! `partition_writes` flags such a table instead.

use crate::row::Plan;
use crate::{ChangeKind, Row};

/// How many preceding changes [`is_mirror`] needs.
pub(super) const LOOKBACK: usize = 2;

/// Whether `change` only mirrors one of the `preceding` changes, which are those of its transaction
/// and table, newest first and without mirrors.
pub(super) fn is_mirror<'a>(
    plan: &Plan,
    change: &ChangeKind,
    mut preceding: impl Iterator<Item = &'a ChangeKind>,
) -> bool {
    use ChangeKind::{Delete, Insert, Update};
    let Some(last) = preceding.next().filter(|_| plan.has_row_key) else { return false };
    match (last, change) {
        (Insert(written) | Update { after: written, .. }, Insert(row)) => is_same_row(written, row),
        // A row moves in this order only if it keeps its hidden row id.
        (Delete(removed), Insert(row)) => {
            plan.has_row_ids()
                && matches!(preceding.next(), Some(Insert(written)) if is_same_row(written, row))
                && !is_same_row(removed, row)
        }
        (Delete(removed), Delete(row) | Update { before: row, .. }) => is_same_row(removed, row),
        (Update { before, after }, Delete(row) | Update { before: row, .. }) => {
            is_same_row(before, row) && !is_same_row(after, row)
        }
        (Insert(_), _) => false,
    }
}

/// Compares the columns that both images have. Only deleted rows have virtual columns.
fn is_same_row(a: &Row, b: &Row) -> bool {
    a.iter().zip(b).all(|(a, b)| a.is_none() || b.is_none() || a == b)
}

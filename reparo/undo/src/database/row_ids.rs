//! Caches the row IDs of keyless rows in TiDB, so that a batched undo does not scan the table again
//! for each part.
//!
//! TiDB exposes the hidden key of such tables as `_tidb_rowid`. MySQL and MariaDB do not expose
//! theirs.

use std::collections::HashMap;

use binlog_sink::Fingerprints;
use binlog_sql_client::Session;
use binlog_types::TableId;

use super::part_stream::{Purpose, SharedPlan, parts};
use crate::planning::parts::SplitOptions;
use crate::sql::guarded_group::GuardedGroup;

/// Bounds the result of the scan, because a table may have far more copies of the rows than the
/// undo deletes.
const MAX_EXTRA_COPIES: u64 = 100_000;

/// The hidden keys by table and hash. They are only hints: each statement still compares the row.
#[derive(Debug, Default)]
pub(super) struct RowIds(HashMap<(TableId, String), Vec<i64>>);

impl RowIds {
    /// Finds the keyless rows that the plan has yet to delete.
    pub(super) async fn read(plan: &SharedPlan, session: &mut Session, cut: SplitOptions) -> Self {
        let mut ids = RowIds::default();
        if !plan.lock().keyless.has_deletes || !session.is_tidb() {
            return ids;
        }
        let mut parts = parts(plan, SplitOptions { max_rows: u64::MAX, ..cut }, Purpose::Read);
        while let Some(part) = parts.next().await {
            for group in part.groups.iter().filter(|group| group.is_search()) {
                ids.add(session, group).await;
            }
        }
        // The undo reads the plan again, and then reports any error.
        let _ = parts.finish().await;
        ids
    }

    async fn add(&mut self, session: &mut Session, group: &GuardedGroup) {
        let (Some(prints), change) = (group.fingerprints(), &group.changes()[0]) else { return };
        let limit = group.row_count() + MAX_EXTRA_COPIES;
        let sql = format!(
            "SELECT {} AS hash, _tidb_rowid {} LIMIT {limit}",
            prints.hash_sql(),
            prints.source(|_| true)
        );
        let rows = session
            .fetch_texts(&sql)
            .await
            .inspect_err(|error| tracing::debug!(%error, "the table has no hidden key"));
        for row in rows.into_iter().flatten() {
            let Ok([Some(hash), Some(id)]) = <[_; 2]>::try_from(row) else { continue };
            let ids = self.0.entry((change.table.table.id, hash)).or_default();
            ids.extend(id.parse::<i64>().ok().filter(|_| (ids.len() as u64) < change.copies));
        }
    }

    /// Whether the scan found enough copies of each row of `group`.
    pub(super) fn has_all(&self, group: &GuardedGroup) -> bool {
        let Some(prints) = group.fingerprints() else { return false };
        group.changes().iter().enumerate().all(|(index, change)| {
            let key = prints.hash(index).map(|hash| (change.table.table.id, hash.to_owned()));
            let ids = key.and_then(|key| self.0.get(&key));
            ids.is_some_and(|ids| ids.len() as u64 >= change.copies)
        })
    }

    /// Restricts the statements of `prints` to the rows of `group`, if their row IDs are known.
    pub(super) fn limit(&self, group: &GuardedGroup, prints: &mut Fingerprints) {
        let changes = group.changes().iter().enumerate();
        let known = changes.filter_map(|(index, change)| {
            self.0.get(&(change.table.table.id, prints.hash(index)?.to_owned()))
        });
        let ids: Vec<i64> = known.flatten().copied().collect();
        if !ids.is_empty() {
            prints.limit_to(&ids);
        }
    }
}

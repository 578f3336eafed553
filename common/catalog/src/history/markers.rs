//! Looks up the changes that no job describes: the pumps' [markers](DatedMarker), retired table
//! IDs, and rewritten foreign keys.

use std::ops::Bound::{Excluded, Included};

use binlog_types::{CommitTs, JobId, SchemaVersion, TableId};

use super::SchemaHistory;
use crate::meta::marker::{DatedMarker, SchemaMarker};

impl SchemaHistory {
    /// The markers of the versions above `after`, up to `through`, in order.
    pub(crate) fn markers(
        &self,
        after: SchemaVersion,
        through: SchemaVersion,
    ) -> impl Iterator<Item = &DatedMarker> {
        let bounds = (Excluded((after, i64::MAX)), Included((through.max(after), i64::MAX)));
        self.markers.range(bounds).map(|(_, marker)| marker)
    }

    /// The job that has changed `table` at or below `version`, but is not in the history yet.
    pub(crate) fn missing_job(&self, table: TableId, version: SchemaVersion) -> Option<JobId> {
        let markers = self.markers(SchemaVersion(0), version);
        markers.filter_map(|dated| dated.marker.job_of(table)).find(|id| self.job(*id).is_none())
    }

    /// Whether a partition reorganization of `table` had begun at `commit_ts`, and its job is not
    /// in the history yet.
    pub(crate) fn has_unfinished_reorganization(
        &self,
        table: TableId,
        commit_ts: CommitTs,
    ) -> bool {
        self.markers.values().any(|dated| match dated.marker {
            SchemaMarker::Reorganization { job, table: id } => {
                id == table.0
                    && dated.visible_at <= commit_ts.raw()
                    && self.job(JobId(job)).is_none()
            }
            _ => false,
        })
    }

    /// The table that receives rows written under the ID `old`, if a job at or below `version` has
    /// replaced that ID while keeping the rows.
    pub(crate) fn successor(&self, old: TableId, version: SchemaVersion) -> Option<TableId> {
        let (retired_at, _) = self.versions_of(old)?.range(..=version).next_back()?;
        self.job_of_version(*retired_at)?.successor_of(old)
    }

    /// The tables with foreign keys that have a new definition at exactly this version. A job that
    /// renames a parent table or its columns also rewrites these, but does not describe them.
    pub(crate) fn children_changed_at(
        &self,
        version: SchemaVersion,
    ) -> impl Iterator<Item = TableId> {
        let of_version = (version, TableId(i64::MIN))..=(version, TableId(i64::MAX));
        self.child_versions.range(of_version).map(|(_, id)| *id)
    }
}

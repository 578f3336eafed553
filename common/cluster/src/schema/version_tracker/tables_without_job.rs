//! Finds the tables that a version has changed, but that no job describes.

use std::collections::HashMap;

use binlog_catalog::meta::{JobStep, SchemaDiff, job_type};
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::{SchemaVersion, TableId, Ts};

use super::VersionTracker;
use super::diffs::{ChangedTable, is_intermediate, tables_of};

/// A table that was changed by a version, but is missing from that version's job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::schema) struct TableWithoutJob {
    pub(in crate::schema) database: i64,
    pub(in crate::schema) table: TableId,
    pub(in crate::schema) version: SchemaVersion,
    /// The start of the table's next change. A read at this timestamp returns the table as of
    /// `version`. `None` if no later version changes the table.
    pub(in crate::schema) next_change: Option<Ts>,
    /// A lower bound for the time at which the version was created; zero if unknown.
    pub(in crate::schema) newer_than: Ts,
    /// Whether the version removed this table id.
    pub(in crate::schema) id_removed: bool,
}

impl TableWithoutJob {
    /// Whether this version dropped the table. Call this only if the table is no longer in TiKV.
    pub(in crate::schema) fn was_dropped(&self) -> bool {
        self.id_removed && self.next_change.is_none()
    }

    /// The object that marks the table as dropped.
    pub(in crate::schema) fn drop_marker(&self) -> SchemaObject {
        SchemaObject {
            kind: ObjectKind::Table as i32,
            id: self.table.0,
            schema_version: self.version.0,
            dropped: true,
            parent_id: self.database,
            ..SchemaObject::default()
        }
    }
}

impl VersionTracker {
    /// Adds the tables of a RENAME's first step to the diff of its second one.
    ///
    /// The first step also rewrites the foreign keys that refer to the renamed tables, and neither
    /// the job nor its last diff names these child tables. See `onRenameTable` in
    /// <https://github.com/pingcap/tidb/blob/v7.5.0/pkg/ddl/table.go>.
    pub(super) fn join_steps_of_rename(&mut self, diff: &mut SchemaDiff) {
        if !matches!(diff.action, job_type::RENAME_TABLE | job_type::RENAME_TABLES) {
            return;
        }
        // The job may not be known yet, so any step may be a first one. That is harmless: the next
        // RENAME of the table then only reads more tables.
        let first_step =
            match self.versions.get(&diff.version).is_some_and(|open| open.job.is_some()) {
                true => self.first_steps_of_renames.remove(&diff.table_id),
                false => self.first_steps_of_renames.insert(diff.table_id, diff.affected.clone()),
            };
        diff.affected.extend(first_step.into_iter().flatten());
    }

    /// Whether a version up to `through` has a diff, but no finished job.
    pub(in crate::schema) fn has_steps_without_job(&self, through: SchemaVersion) -> bool {
        let mut versions = self.versions.range(..=through);
        versions.any(|(_, open)| open.job.is_none() && matches!(open.diff, Some(Some(_))))
    }

    /// The first version up to `through` that is a step of the running `job`, and is not stored yet.
    pub(in crate::schema) fn first_step_of(
        &self,
        job: &JobStep,
        through: SchemaVersion,
    ) -> Option<SchemaVersion> {
        let is_step = |diff: &SchemaDiff| {
            job.has_step(diff) && !is_intermediate(&self.last_finished, diff.version, diff)
        };
        let open = self.versions.range(..=through).filter(|(_, open)| open.job.is_none());
        let mut diffs = open.filter_map(|(_, open)| open.diff.as_ref()?.as_ref());
        diffs.find(|diff| is_step(diff)).map(|diff| diff.version)
    }

    /// The old and new table ids in a version's diff. `None` if the version is already stored.
    pub(in crate::schema) fn table_ids(&self, version: SchemaVersion) -> Option<Vec<i64>> {
        let diff = self.versions.get(&version)?.diff.as_ref()?.as_ref()?;
        Some(tables_of(diff).iter().map(|changed| changed.table).collect())
    }

    /// Returns the tables that were changed by a version up to `through`, but are missing from that
    /// version's job.
    ///
    /// A version with no job at all is included only if no later version names the table, and none
    /// of the `running` jobs will make one. Otherwise it is an intermediate version, or changed
    /// nothing. A table need not show that: the first step of a RENAME leaves it public.
    pub(in crate::schema) fn tables_without_job(
        &self,
        through: SchemaVersion,
        version: SchemaVersion,
        running: &[JobStep],
    ) -> Vec<TableWithoutJob> {
        let mut without_job = Vec::new();
        // For each table, the start time of its next change, if known. The loop runs from newest to
        // oldest.
        let mut next_changes: HashMap<i64, Option<Ts>> = HashMap::new();
        for (&open_version, open) in self.versions.range(..=version).rev() {
            let diff = open.diff.as_ref().and_then(Option::as_ref);
            let tables = diff.map(tables_of).unwrap_or_default();
            if let Some(diff) = diff
                && open_version <= through
            {
                for &ChangedTable { database, table, id_removed } in &tables {
                    let next = next_changes.get(&table);
                    let is_wanted = match (&open.job, next) {
                        (Some(job), _) => !job.tables.contains(&table),
                        (None, None) => {
                            open.rolled_back_table.is_none()
                                && !is_intermediate(&self.last_finished, open_version, diff)
                                && !running.iter().any(|job| {
                                    job.has_step(diff) && job.last_version() != Some(open_version)
                                })
                        }
                        (None, Some(_)) => false,
                    };
                    // Without the start time of the next change, there is no timestamp at which to
                    // read this version.
                    if !is_wanted || next == Some(&None) {
                        continue;
                    }
                    let table = TableId(table);
                    let version = open_version;
                    let next_change = next.copied().flatten();
                    without_job.push(TableWithoutJob {
                        database,
                        table,
                        version,
                        next_change,
                        newer_than: open.newer_than,
                        id_removed,
                    });
                }
            }
            let job = open.job.as_ref();
            let started = job.map(|job| job.first_step_at).filter(|started| *started > Ts::ZERO);
            let by_job = job.into_iter().flat_map(|job| job.tables.iter().copied());
            let by_diff = tables.iter().map(|changed| changed.table);
            next_changes.extend(by_diff.chain(by_job).map(|table| (table, started)));
        }
        without_job.reverse();
        without_job
    }
}

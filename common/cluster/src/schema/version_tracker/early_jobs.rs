//! Finds the job that each step of a DDL belongs to, for the jobs that can take effect before their
//! end.

use std::collections::HashMap;

use binlog_catalog::meta::{JobStep, SchemaDiff, may_be_in_effect};
use binlog_types::SchemaVersion;

use super::VersionTracker;

impl VersionTracker {
    /// Returns the diffs up to `through` at which a job may have been in effect, each with its job.
    /// The job is `None` if it is not in the history yet.
    pub(in crate::schema) fn steps_of_early_jobs(
        &self,
        through: SchemaVersion,
    ) -> Vec<(&SchemaDiff, Option<&JobStep>)> {
        let mut steps = Vec::new();
        // For each table, the next job that has ended; `None` if that job cannot take effect early.
        // The loop runs from newest to oldest.
        let mut next_jobs: HashMap<i64, Option<&JobStep>> = HashMap::new();
        for (&version, open) in self.versions.iter().rev() {
            if let Some(table) = open.rolled_back_table {
                next_jobs.insert(table, None);
            }
            let tables = open.job.iter().flat_map(|job| &job.tables);
            next_jobs.extend(tables.map(|table| (*table, open.early_job.as_ref())));
            if let Some(Some(diff)) = &open.diff
                && version <= through
                && may_be_in_effect(diff.action)
            {
                match next_jobs.get(&diff.table_id.0) {
                    Some(None) => {}
                    job => steps.push((diff, job.copied().flatten())),
                }
            }
        }
        steps
    }
}

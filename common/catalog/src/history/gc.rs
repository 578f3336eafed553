//! Garbage collection of the schema history, so that a consumer's memory usage does not grow with
//! the number of DDLs.

use binlog_types::{JobId, SchemaVersion};

use super::SchemaHistory;
use crate::meta::Job;

impl SchemaHistory {
    /// Deletes the versions, dropped objects and DDL jobs that records above schema version `below`
    /// do not need.
    ///
    /// Keeps the last version of dropped databases and of the tables that were dropped with them.
    /// FLASHBACK DATABASE restores these tables, and its job does not describe them.
    pub(crate) fn forget(&mut self, below: SchemaVersion) {
        let databases = &self.databases;
        self.tables.retain(|_, versions| {
            let Some((&newest, version)) = versions.range(..=below).next_back() else {
                return true;
            };
            if version.value.is_some() {
                *versions = versions.split_off(&newest);
                return true;
            }
            let dropped_with_database = databases
                .get(&version.parent_id)
                .and_then(|database| database.get(&newest))
                .is_some_and(|database| database.value.is_none());
            if dropped_with_database {
                let last = versions.range(..newest).next_back().map_or(newest, |(last, _)| *last);
                *versions = versions.split_off(&last);
                return true;
            }
            *versions = versions.split_off(&SchemaVersion(newest.0.saturating_add(1)));
            !versions.is_empty()
        });
        for versions in self.databases.values_mut() {
            // Keep the last version before a drop, because the database may be restored.
            let alive =
                versions.range(..=below).rev().find(|(_, v)| v.value.is_some()).map(|(at, _)| *at);
            if let Some(alive) = alive {
                *versions = versions.split_off(&alive);
            }
        }
        let tables = &self.tables;
        self.enforced.forget(below, |id| tables.contains_key(&id));
        self.once_had_ttl.retain(|id| tables.contains_key(id));
        self.markers.retain(|(version, _), _| *version > below);
        self.child_versions.retain(|(version, _)| *version > below);
        let is_old = |job: &Job| job.version <= below;
        self.jobs_by_version.retain(|_, job| !is_old(job));
        self.duplicating_jobs.retain(|_, jobs| {
            jobs.retain(|job| !is_old(job));
            !jobs.is_empty()
        });
        self.recoveries.retain(|job| !is_old(job));
        self.views.retain(|_, ids| {
            ids.retain(|id| tables.contains_key(id));
            !ids.is_empty()
        });
        self.early_jobs.retain(|_, jobs| {
            jobs.retain(|early| !is_old(&early.job));
            !jobs.is_empty()
        });
        let gone: Vec<JobId> =
            self.jobs.iter().filter(|(_, job)| is_old(job)).map(|(id, _)| *id).collect();
        for id in gone {
            self.jobs.remove(&id);
            self.derived.remove(&id);
        }
    }
}

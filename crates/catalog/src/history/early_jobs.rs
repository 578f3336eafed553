//! The versions at which DDL jobs have taken effect, if that was before their end.

use std::sync::Arc;

use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::{JobId, SchemaVersion, TableId};

use super::SchemaHistory;
use crate::history::EarlyJob;
use crate::meta::{Job, job_in_effect, job_type, parse_table};
use crate::{Error, Table};

impl SchemaHistory {
    /// Adds the job that a list of enforced indexes is marked with, if any.
    pub(super) fn insert_early_job(&mut self, object: &SchemaObject) -> Result<(), Error> {
        let Some(json) = job_in_effect(&object.json) else { return Ok(()) };
        let (job, objects) = Job::parse_with_objects(&json)?;
        let Some(table) = objects.iter().find(|object| object.kind() == ObjectKind::Table) else {
            return Ok(());
        };
        let jobs = self.early_jobs.entry(TableId(table.id)).or_default();
        if jobs.iter().all(|known| known.job.id != job.id || job.version < known.job.version) {
            jobs.retain(|known| known.job.id != job.id);
            jobs.push(EarlyJob {
                table: Arc::new(parse_table(&table.json, job.version)?),
                job: Arc::new(job),
            });
        }
        Ok(())
    }

    pub(crate) fn has_early_jobs(&self) -> bool {
        !self.early_jobs.is_empty()
    }

    /// The last job on a table that has taken effect early, at or below `version`.
    pub(crate) fn early_job(&self, id: TableId, version: SchemaVersion) -> Option<&EarlyJob> {
        let jobs = self.early_jobs.get(&id)?.iter().filter(|early| early.job.version <= version);
        jobs.max_by_key(|early| early.job.version)
    }

    /// The table as the writers of a schema version saw it. See [`SchemaHistory::table_near`].
    pub(crate) fn table_of_rows(&self, id: TableId, version: SchemaVersion) -> Option<Arc<Table>> {
        let table = self.table_near(id, version)?;
        let early = self.early_job(id, version).filter(|early| early.table.version > table.version);
        Some(early.map_or(table, |early| Arc::clone(&early.table)))
    }

    /// The kind of the job that has taken partitions with their rows from `source`, on its way to `target`.
    pub(crate) fn partition_loss(&self, source: &Table, target: &Table) -> Option<u8> {
        use job_type::{DROP_TABLE_PARTITION, EXCHANGE_TABLE_PARTITION, TRUNCATE_TABLE_PARTITION};
        if !source.partitioned || source.version >= target.version {
            return None;
        }
        let early = self.early_jobs.get(&source.id).into_iter().flatten().map(|early| &early.job);
        let ended = self.jobs.values().filter(|job| {
            // A writer may have seen the job's result before its end.
            let seen = self.early_job(source.id, source.version).map(|early| JobId(early.job.id));
            job.remaining_tables().any(|id| id == source.id) && seen != Some(JobId(job.id))
        });
        let between =
            early.chain(ended).filter(|job| source.version < job.version && job.version <= target.version);
        between.map(|job| job.job_type).find(|kind| {
            matches!(*kind, DROP_TABLE_PARTITION | TRUNCATE_TABLE_PARTITION | EXCHANGE_TABLE_PARTITION)
        })
    }
}

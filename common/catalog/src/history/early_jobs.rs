//! Tracks *early jobs*: DDL jobs whose result became visible before their last step.

use std::collections::BTreeSet;
use std::sync::Arc;

use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::{SchemaVersion, TableId};

use super::SchemaHistory;
use crate::history::EarlyJob;
use crate::meta::{Job, job_in_effect, job_type, parse_table};
use crate::row::PartitionLoss;
use crate::{Error, Table};

impl EarlyJob {
    /// Merges another mark of the same job, keeping the lowest version. A multi-clause ALTER takes
    /// the table from its last mark, because in earlier marks a pump older than 0.3.0 may have
    /// stored the result of only some clauses.
    fn add_mark(&mut self, mut other: EarlyJob) {
        if other.job.version < self.job.version {
            std::mem::swap(self, &mut other);
        }
        self.has_partial_mark |= other.has_partial_mark || self.lacks_parts_of(&other.table);
        if self.job.job_type == job_type::MULTI_SCHEMA_CHANGE && other.table_mark > self.table_mark
        {
            let table = Arc::unwrap_or_clone(other.table);
            self.table = Arc::new(Table { version: self.job.version, ..table });
            self.table_mark = other.table_mark;
        }
    }

    /// Whether this is a multi-clause ALTER, and the columns or indexes of `result` differ from
    /// those in its mark.
    pub(crate) fn lacks_parts_of(&self, result: &Table) -> bool {
        self.job.job_type == job_type::MULTI_SCHEMA_CHANGE
            && (column_names(&self.table) != column_names(result)
                || index_names(&self.table) != index_names(result))
    }
}

/// The names of the non-hidden columns. The hidden column of an expression index outlives the index
/// by a few steps.
fn column_names(table: &Table) -> BTreeSet<&str> {
    let visible = table.columns.iter().filter(|column| !column.hidden);
    visible.map(|column| &*column.name).collect()
}

fn index_names(table: &Table) -> BTreeSet<&str> {
    table.indexes.iter().map(|index| &*index.name).collect()
}

impl SchemaHistory {
    /// Adds the early job that is embedded in a list of enforced indexes, if any.
    pub(super) fn insert_early_job(&mut self, object: &SchemaObject) -> Result<(), Error> {
        let Some(json) = job_in_effect(&object.json) else { return Ok(()) };
        let (job, objects) = Job::parse_with_objects(&json)?;
        let Some(table) = objects.iter().find(|object| object.kind() == ObjectKind::Table) else {
            return Ok(());
        };
        let jobs = self.early_jobs.entry(TableId(table.id)).or_default();
        let marked = EarlyJob {
            table: Arc::new(parse_table(&table.json, job.version)?),
            table_mark: job.version,
            has_partial_mark: false,
            job: Arc::new(job),
        };
        match jobs.iter_mut().find(|known| known.job.id == marked.job.id) {
            Some(known) => known.add_mark(marked),
            None => jobs.push(marked),
        }
        Ok(())
    }

    /// The job whose final schema version is `version`.
    pub(crate) fn job_of_version(&self, version: SchemaVersion) -> Option<Arc<Job>> {
        self.jobs_by_version.get(&version).cloned()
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

    /// Whether a job's result became visible to statements before its last step.
    pub(crate) fn took_effect_early(&self, job: &Job, table: TableId) -> bool {
        // DROP PARTITION always takes effect early, even if an older pump stored no mark for it.
        job.job_type == job_type::DROP_TABLE_PARTITION
            || self.early_job(table, job.version).is_some_and(|early| early.job.id == job.id)
    }

    /// The jobs on the table with this ID that [duplicate rows](Job::duplicates_keyless_rows).
    pub(crate) fn duplicating_jobs(&self, id: TableId) -> impl Iterator<Item = &Job> {
        self.duplicating_jobs.get(&id).into_iter().flatten().map(Arc::as_ref)
    }

    /// The partitions that were dropped, truncated or exchanged by the job that created this
    /// version of the table.
    pub(crate) fn partition_loss(&self, table: &Table) -> Option<PartitionLoss> {
        use job_type::{DROP_TABLE_PARTITION, EXCHANGE_TABLE_PARTITION, TRUNCATE_TABLE_PARTITION};
        let early = self.early_jobs.get(&table.id).into_iter().flatten().map(|early| &early.job);
        let job = early.chain(self.jobs.values()).find(|job| {
            job.version == table.version
                && matches!(
                    job.job_type,
                    DROP_TABLE_PARTITION | TRUNCATE_TABLE_PARTITION | EXCHANGE_TABLE_PARTITION
                )
                && job.remaining_tables().any(|id| id == table.id)
        })?;
        let before = self.table_before(table.id, job.version).map(|(_, before)| before);
        Some(PartitionLoss::new(Arc::clone(job), before.as_deref(), table))
    }
}

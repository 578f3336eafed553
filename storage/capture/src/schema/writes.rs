//! Collects what one transaction has written to TiDB's schema and to its table of DDL jobs.

use binlog_catalog::Error;
use binlog_catalog::meta::{self, JobStep, MetaKey, requires_reload};
use binlog_proto::store::SchemaObject;
use binlog_types::SchemaVersion;

use crate::change::Images;

/// The writes of one transaction to the schema. Empty for most transactions.
#[derive(Debug, Default)]
pub(crate) struct SchemaWrites {
    /// The schema version that the transaction makes visible, or 0 if there is none.
    pub(super) version: SchemaVersion,
    /// New and changed databases and tables.
    pub(super) written: Vec<SchemaObject>,
    /// Deleted databases and tables. A table that moves to another database is also in `written`.
    pub(super) removed: Vec<MetaKey>,
    /// Whether the schema must be reloaded, because the diff of `version` does not describe the
    /// change.
    pub(crate) requires_reload: bool,
    /// The job that this transaction advances by one step without ending it.
    pub(super) running_job: Option<i64>,
    /// The jobs that end or take effect with this transaction.
    pub(crate) ended_jobs: Vec<JobStep>,
    /// The jobs that end with this transaction, and have taken effect with an earlier one.
    pub(crate) cleaned_up_jobs: Vec<JobStep>,
}

impl SchemaWrites {
    pub(crate) fn is_empty(&self) -> bool {
        self.version.0 == 0
            && self.written.is_empty()
            && self.removed.is_empty()
            && self.ended_jobs.is_empty()
            && self.cleaned_up_jobs.is_empty()
    }

    /// Adds the change of a key that does not belong to a row.
    pub(crate) fn add_key(&mut self, key: &[u8], value: Option<Box<[u8]>>) -> Result<(), Error> {
        let Some(meta_key) = MetaKey::parse(key) else { return Ok(()) };
        match (meta_key, value) {
            (MetaKey::Database(_) | MetaKey::Table { .. }, None) => self.removed.push(meta_key),
            (MetaKey::Database(_), Some(json)) => {
                self.written.push(meta::database_object(&json, SchemaVersion(0))?)
            }
            (MetaKey::Table { database, .. }, Some(json)) => {
                self.written.extend(meta::table_object(key, database, &json, SchemaVersion(0))?);
            }
            (MetaKey::Diff(version), Some(json)) => {
                self.version = self.version.max(version);
                self.requires_reload |= requires_reload(&json);
            }
            (MetaKey::FinishedJob(_), Some(json)) => {
                let job = JobStep::parse(json.into())?;
                if job.local_mode {
                    self.ended_jobs.push(job);
                }
            }
            (MetaKey::Diff(_) | MetaKey::FinishedJob(_), None) => {}
        }
        Ok(())
    }

    /// Adds the change of a row of the job table.
    pub(crate) fn add_job_row(&mut self, images: Images) -> Result<(), Error> {
        let parse =
            |row: Option<Box<[u8]>>| row.map(|row| JobStep::of_row(&row.into())).transpose();
        let has_ended_or_cleans_up = |job: &JobStep| job.has_ended() || job.is_cleaning_up();
        let Some(job) = parse(images.new)? else { return Ok(()) };
        if !has_ended_or_cleans_up(&job) {
            self.running_job = Some(job.id);
            return Ok(());
        }
        match parse(images.old)?.filter(has_ended_or_cleans_up) {
            None => self.ended_jobs.push(job),
            Some(before) if before.is_cleaning_up() && job.has_ended() => {
                self.cleaned_up_jobs.push(job)
            }
            // TiDB may write the row again after the job has ended.
            Some(_) => {}
        }
        Ok(())
    }
}

//! Tracks which running DDL jobs have already been recorded, so that each job is recorded exactly
//! once.
//!
//! A job that is [cleaning up](JobStep::is_cleaning_up) was recorded when it took effect, which may
//! have been before a restart. However, earlier versions of the pump waited for the job to end, so
//! the record may be missing after an upgrade.

use std::collections::HashSet;

use binlog_catalog::meta::JobStep;
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_storage::Store;
use binlog_types::CommitTs;
use prost::Message as _;

use crate::error::Error;

#[derive(Debug)]
pub(crate) struct EarlyJobs {
    /// Where this capture began.
    after: CommitTs,
    /// The running jobs that this capture has recorded.
    pub(super) recorded: HashSet<i64>,
    /// The store that has the records up to `after`.
    pub(crate) store: Option<Store>,
}

impl EarlyJobs {
    pub(super) fn new(after: CommitTs) -> Self {
        EarlyJobs { after, recorded: HashSet::new(), store: None }
    }

    /// Whether a job that has finished its cleanup still needs a record. Call this once per job.
    pub(super) fn needs_record(&mut self, job: &JobStep) -> Result<bool, Error> {
        let first_position =
            self.store.as_ref().and_then(Store::captured_after).unwrap_or(self.after);
        // A job that started before the first captured position either took effect before that
        // position, or has been recorded since.
        if self.recorded.remove(&job.id) || job.start_ts() <= first_position.ts() {
            return Ok(false);
        }
        let Some(store) = &self.store else { return Ok(true) };
        let stored = store.schema_object(ObjectKind::Job as u8, job.id)?;
        let mut stored =
            stored.into_iter().filter_map(|entry| SchemaObject::decode(entry.value).ok());
        // Objects are stored before their records. So after a crash, the store may have objects
        // above `after` whose records are missing.
        Ok(!stored.any(|object| object.finished_ts <= self.after.raw()))
    }
}

//! Reads finished DDL jobs from TiDB's job history, and stores them with the objects that they
//! describe.

use std::time::Duration;

use binlog_catalog::meta::{self, Job, job_type};
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::{JobId, SchemaVersion, TableId, Ts};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use super::reader::{MAX_PARALLEL_READS, MetaReader, RawJob};
use super::version_tracker::database_of;
use super::{FollowError, SchemaFollower, SchemaStorage};

/// Jobs do not finish in id order, so after a schema change the follower rereads this many ids
/// below the highest one. Jobs with lower ids are read only on request.
const JOB_OVERLAP: i64 = 4096;
/// How often to reread the `JOB_OVERLAP` window while some versions are incomplete.
const OVERLAP_INTERVAL: Duration = Duration::from_secs(1);

impl<K: SchemaStorage> SchemaFollower<K> {
    /// Reads the jobs above the highest id read so far. Rereads the `JOB_OVERLAP` window if the
    /// version has changed or some versions are incomplete. Reads all jobs if the stored history is
    /// empty.
    pub(super) async fn read_jobs(
        &mut self,
        version: SchemaVersion,
        read_ts: Ts,
    ) -> Result<(), FollowError> {
        let highest_job = match self.highest_job {
            Some(highest_job) => highest_job,
            // No version is complete: the first poll has not run or was interrupted. Read all jobs.
            None if self.tracker.complete_through() == SchemaVersion(0) => 0,
            None => self.storage.highest_job()?,
        };
        let now = self.clock.monotonic();
        let is_due = now.saturating_sub(self.overlap_read_at) >= OVERLAP_INTERVAL;
        let rereads_overlap =
            version != self.overlap_version || (!self.tracker.all_complete() && is_due);
        let first_id = if rereads_overlap { highest_job - JOB_OVERLAP } else { highest_job + 1 };
        let mut first_id = first_id.max(0);
        let mut highest = highest_job;
        loop {
            let page = self.reader.jobs(first_id, read_ts).await?;
            let Some(last_id) = page.last().map(|job| job.id) else { break };
            let new_jobs = page.into_iter().filter(|job| !self.tracker.knows_job(job.id)).collect();
            self.save_jobs(new_jobs, read_ts).await?;
            highest = highest.max(last_id);
            first_id = last_id + 1;
        }
        if self.highest_job != Some(highest) {
            self.storage.save_highest_job(highest).await?;
            self.highest_job = Some(highest);
        }
        if rereads_overlap {
            self.overlap_version = version;
            self.overlap_read_at = now;
        }
        self.tracker.forget_jobs(highest - JOB_OVERLAP);
        Ok(())
    }

    /// Reads the requested jobs, even if they were read before, because the storage may have
    /// deleted them.
    pub(super) async fn read_requested_jobs(
        &mut self,
        job_ids: Vec<JobId>,
        read_ts: Ts,
    ) -> Result<(), FollowError> {
        for id in job_ids {
            let Some(job) = self.reader.job(id, read_ts).await? else { continue };
            self.save_jobs(vec![job], read_ts).await?;
            self.requests.remove(id);
        }
        Ok(())
    }

    /// Stores jobs and the objects in them.
    async fn save_jobs(&mut self, jobs: Vec<RawJob>, read_ts: Ts) -> Result<(), FollowError> {
        let reader = &self.reader;
        let parsed = stream::iter(jobs).map(|job| parse_job(reader, job, read_ts));
        let parsed_jobs: Vec<ParsedJob> = parsed.buffered(MAX_PARALLEL_READS).try_collect().await?;
        let objects = Vec::from_iter(parsed_jobs.iter().flat_map(|job| &job.objects).cloned());
        if !objects.is_empty() {
            self.storage.save(objects, self.tracker.complete_through()).await?;
        }
        // Update the tracker only after saving, so that the next poll rereads the jobs if saving
        // fails.
        for ParsedJob { id, job, objects } in parsed_jobs {
            match job {
                Some(job) => self.tracker.add_job(&job, &objects),
                None => self.tracker.add_unreadable_job(id),
            }
        }
        Ok(())
    }
}

struct ParsedJob {
    id: i64,
    /// `None`: the job cannot be decoded.
    job: Option<Job>,
    /// The objects that the job describes, and then the job itself.
    objects: Vec<SchemaObject>,
}

async fn parse_job(
    reader: &MetaReader,
    raw: RawJob,
    read_ts: Ts,
) -> Result<ParsedJob, FollowError> {
    let RawJob { id, json } = raw;
    match meta::objects_of_job(&json).and_then(|objects| Ok((Job::parse(&json)?, objects))) {
        Ok((job, mut objects)) => {
            complete_tables(reader, &job, &mut objects, read_ts).await?;
            Ok(ParsedJob { id, job: Some(job), objects })
        }
        // An unreadable job must not hold up the others.
        Err(error) => {
            tracing::warn!(job = id, %error, "cannot decode a DDL job; a drainer that needs it \
                reports the error");
            Ok(ParsedJob { id, job: None, objects: vec![meta::unreadable_job(id, &json)] })
        }
    }
}

/// Adds what a job does not say about its tables. A reader that starts after the job gets only the
/// tables, so it cannot derive this by itself.
async fn complete_tables(
    reader: &MetaReader,
    job: &Job,
    objects: &mut [SchemaObject],
    read_ts: Ts,
) -> Result<(), FollowError> {
    let Some((job_object, described)) = objects.split_last_mut() else { return Ok(()) };
    let mut tables = Vec::from_iter(described.iter_mut().filter(|o| o.kind() == ObjectKind::Table));
    // RENAME and DROP leave a table's `update_timestamp` alone, and the end of the job is no
    // substitute: it comes only after the last transaction that has used the old definition.
    if tables.iter().any(|table| table.finished_ts == job_object.finished_ts)
        && let Some(visible_at) = reader.visible_at(job.version).await?
    {
        for table in &mut tables {
            table.finished_ts = table.finished_ts.min(visible_at.raw());
        }
    }
    // These jobs name only one of their databases.
    if !tables.is_empty()
        && matches!(job.job_type, job_type::RENAME_TABLES | job_type::EXCHANGE_TABLE_PARTITION)
        && let Some(diff) = reader.diff(job.version, read_ts).await?.diff
    {
        for table in tables.into_iter().filter(|table| !table.dropped) {
            table.parent_id = database_of(&diff, TableId(table.id)).unwrap_or(table.parent_id);
        }
    }
    Ok(())
}

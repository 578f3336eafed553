//! Reads the schema history of a TiDB cluster from TiKV, and follows its changes.
//!
//! [`SchemaFollower`] polls TiKV through `reader`, and asks `version_tracker` which versions are
//! complete. `jobs` stores finished jobs, and `requests` holds those that readers ask for by ID.
//! `reload` reads the whole schema where jobs and diffs are not enough. `snapshot` and `collations`
//! use `reader` for one-off reads, without a follower.
//!
//! TiDB increments the *schema version* with every change. For each version, a *schema diff* lists
//! the IDs of the changed objects. The *job* of a finished DDL contains the full definition of the
//! resulting object, so the follower reads the jobs first. Some changes appear in no job, such as
//! the second table of a partition exchange. For these, the follower reads the table from TiKV, as
//! of that version.
//!
//! Tables that no job created, such as TiDB's system tables, come from a snapshot and are assigned
//! version 0. If a DDL creates a table while the snapshot is being read, the table is in TiKV
//! before its job is in the history. The follower recognizes such a table by its diff, and does not
//! add it to the snapshot.
//!
//! Each poll reads all data at one timestamp. A version is complete once its job has been read, or
//! once the follower knows that it has none (see [`version_tracker`]).

mod collations;
mod error;
mod jobs;
mod reader;
mod reload;
mod requests;
mod snapshot;
mod version_tracker;

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::meta::{self, JobStep, SchemaMarker};
use binlog_proto::store::SchemaObject;
use binlog_types::{ClockHandle, JobId, SchemaVersion, Ts};

pub use self::collations::compares_bytes;
pub use self::error::{FollowError, SchemaStorageError};
use self::reader::{MetaReader, TablePage, VersionDiff};
pub use self::requests::JobRequests;
pub use self::snapshot::SchemaSnapshot;
use self::version_tracker::{CreatedDatabase, IndexDrops, TableInDdl, VersionTracker, object_key};
use crate::{PdClient, TikvClient};

/// Stores the schema objects that a [`SchemaFollower`] reads.
pub trait SchemaStorage: Send + Sync {
    /// The version up to which the stored history is complete.
    fn complete_version(&self) -> SchemaVersion;

    /// The highest job ID that was passed to [`SchemaStorage::save_highest_job`], or 0 if there is
    /// none.
    ///
    /// # Errors
    /// When it cannot be read.
    fn highest_job(&self) -> Result<i64, SchemaStorageError>;

    /// Stores the highest job id that was read, so that the next start can skip older jobs.
    fn save_highest_job(
        &self,
        highest_job: i64,
    ) -> impl Future<Output = Result<(), SchemaStorageError>> + Send;

    /// Whether any version of this object is stored.
    ///
    /// # Errors
    /// When it cannot be read.
    fn has_object(&self, object: &SchemaObject) -> Result<bool, SchemaStorageError>;

    /// The newest version of each database and table, up to `through`. Tables may be
    /// [packed](binlog_catalog::packed).
    ///
    /// # Errors
    /// When they cannot be read.
    fn newest_objects(
        &self,
        through: SchemaVersion,
    ) -> Result<Vec<SchemaObject>, SchemaStorageError>;

    /// Stores objects. Afterwards the history is complete up to `complete_version`.
    fn save(
        &self,
        objects: Vec<SchemaObject>,
        complete_version: SchemaVersion,
    ) -> impl Future<Output = Result<(), SchemaStorageError>> + Send;
}

/// Reads new versions of the schema from TiKV into a [`SchemaStorage`].
#[derive(Debug)]
pub struct SchemaFollower<K> {
    storage: K,
    clock: ClockHandle,
    pd: PdClient,
    reader: MetaReader,
    requests: Arc<JobRequests>,
    tracker: VersionTracker,
    /// The highest job id that was read. None before the first poll.
    highest_job: Option<i64>,
    /// The schema version at which the `JOB_OVERLAP` window was last reread.
    overlap_version: SchemaVersion,
    /// When that window was last reread, on the monotonic clock.
    overlap_read_at: Duration,
    /// The timestamp of the last poll; zero before the first. Versions that this poll did not see
    /// are newer than it.
    last_poll_ts: Ts,
    complete_at: Ts,
    /// The history is needed only after this version and `start_ts`. See `starting_after`.
    start_version: SchemaVersion,
    start_ts: Ts,
    /// Whether the history has the objects that predate it.
    has_snapshot: bool,
    /// The versions that need a reload, because the follower does not understand their diffs.
    unknown_versions: BTreeSet<SchemaVersion>,
    /// Whether the stored history still has to be compared with the current schema.
    needs_reload: bool,
}

impl<K: SchemaStorage> SchemaFollower<K> {
    /// Creates a follower that continues the history in `storage`, and also reads the jobs in
    /// `requests`.
    pub fn new(pd: PdClient, storage: K, requests: Arc<JobRequests>, clock: ClockHandle) -> Self {
        let reader = MetaReader::new(TikvClient::new(pd.clone()));
        let tracker = VersionTracker::new(storage.complete_version());
        let has_history = storage.complete_version() > SchemaVersion(0);
        SchemaFollower {
            storage,
            clock,
            pd,
            reader,
            requests,
            tracker,
            highest_job: None,
            overlap_version: SchemaVersion(-1),
            overlap_read_at: Duration::ZERO,
            last_poll_ts: Ts::ZERO,
            complete_at: Ts::ZERO,
            start_version: SchemaVersion(0),
            start_ts: Ts::ZERO,
            has_snapshot: has_history,
            unknown_versions: BTreeSet::new(),
            needs_reload: has_history,
        }
    }

    /// Skips the intermediate DDL versions up to `version`, or up to the last job finished at `ts`
    /// if that is later. Use this if the earlier history is not needed. The follower still reads
    /// all jobs, because they contain the definitions of the objects.
    #[must_use]
    pub fn starting_after(mut self, version: SchemaVersion, ts: Ts) -> Self {
        self.start_version = version;
        self.start_ts = ts;
        self
    }

    /// Reads all new versions. Returns false if some of them are still incomplete.
    ///
    /// # Errors
    /// When PD, TiKV or the storage fails. The next poll tries again.
    pub async fn poll(&mut self) -> Result<bool, FollowError> {
        // Take the requests before fetching `read_ts`, so that the read sees their jobs.
        let requested_jobs = self.requests.take_due();
        let read_ts = self.pd.ts().await?;
        let is_complete = self.read_versions(requested_jobs, read_ts).await?;
        if is_complete {
            self.complete_at = read_ts;
        }
        Ok(is_complete)
    }

    /// The timestamp of the last poll after which the history had all versions; zero before that.
    pub fn complete_at(&self) -> Ts {
        self.complete_at
    }

    async fn read_versions(
        &mut self,
        requested_jobs: Vec<JobId>,
        read_ts: Ts,
    ) -> Result<bool, FollowError> {
        let Some(version) = self.reader.version(read_ts).await? else { return Ok(true) };
        self.read_jobs(version, read_ts).await?;
        self.read_requested_jobs(requested_jobs, read_ts).await?;
        if !self.has_snapshot {
            self.tracker.skip_versions_before(self.start_version, self.start_ts);
        }
        self.read_diffs(version, read_ts).await?;
        if !self.has_snapshot {
            self.read_snapshot(read_ts).await?;
            self.has_snapshot = true;
        }
        self.last_poll_ts = read_ts;
        if version <= self.tracker.complete_through() {
            self.reload_if_due(read_ts).await?;
            return Ok(true);
        }
        let through = self.tracker.find_complete_through(version, self.clock.monotonic());
        if through > self.tracker.complete_through() {
            let running = if self.tracker.has_steps_without_job(through) {
                self.reader.running_jobs(read_ts).await?
            } else {
                Vec::new()
            };
            let mut objects =
                self.read_tables_without_job(through, version, &running, read_ts).await?;
            objects.extend(self.mark_unfinished_jobs(through, &running).await?);
            objects.extend(self.read_databases(through, read_ts).await?);
            // A table has one list of enforced indexes for each version. The mark of a job in
            // effect includes that list, so the mark replaces the plain list.
            let marks = self.read_jobs_in_effect(through, &running, read_ts).await?;
            let marked: HashSet<_> =
                marks.iter().map(|mark| (mark.id, mark.schema_version)).collect();
            let lists = self.read_enforced_indexes(through, read_ts).await?.into_iter();
            objects.extend(
                lists.filter(|list| !marked.contains(&(list.id, list.schema_version))).chain(marks),
            );
            // Readers do not ask again for a complete version, so reloads come first.
            if self.needs_reload || !self.unknown_versions.is_empty() {
                let objects = std::mem::take(&mut objects);
                self.storage.save(objects, self.tracker.complete_through()).await?;
                self.reload_unknown_versions(through).await?;
                if through == version {
                    self.reload_if_due(read_ts).await?;
                }
            }
            self.storage.save(objects, through).await?;
            self.tracker.advance(through);
            tracing::info!(version = %through, "stored new schema versions");
        }
        Ok(through == version)
    }

    async fn read_diffs(&mut self, version: SchemaVersion, read_ts: Ts) -> Result<(), FollowError> {
        let unread = self.tracker.unread_diffs(version);
        for read in self.reader.diffs(unread, read_ts).await? {
            let VersionDiff { version: diff_version, diff, requires_reload } = read;
            if requires_reload {
                self.unknown_versions.insert(diff_version);
            }
            // TiDB raises the version in one transaction and writes the diff in the next, so the
            // newest diff may not exist yet.
            if diff.is_some() || requires_reload || diff_version < version {
                self.tracker.add_diff(diff_version, diff, self.last_poll_ts);
            } else {
                self.tracker.add_version_without_diff(diff_version);
            }
        }
        Ok(())
    }

    /// Stores the databases and tables that predate the history, and so appear in no job or diff.
    async fn read_snapshot(&self, read_ts: Ts) -> Result<(), FollowError> {
        let created = self.tracker.created_keys();
        for database in self.reader.databases(read_ts).await? {
            let mut objects = Vec::new();
            let id = database.id;
            self.add_if_new(&mut objects, database, &created)?;
            let mut start_key = None;
            loop {
                let TablePage { tables, next_key } =
                    self.reader.tables(id, start_key, read_ts).await?;
                for table in tables {
                    self.add_if_new(&mut objects, table, &created)?;
                }
                if !objects.is_empty() {
                    self.storage
                        .save(std::mem::take(&mut objects), self.tracker.complete_through())
                        .await?;
                }
                if next_key.is_none() {
                    break;
                }
                start_key = next_key;
            }
        }
        Ok(())
    }

    fn add_if_new(
        &self,
        objects: &mut Vec<SchemaObject>,
        object: SchemaObject,
        created: &HashSet<i64>,
    ) -> Result<(), FollowError> {
        if !created.contains(&object_key(&object)) && !self.storage.has_object(&object)? {
            objects.push(object);
        }
        Ok(())
    }

    /// Reads the tables that were changed by a version up to `through`, but are missing from that
    /// version's job.
    async fn read_tables_without_job(
        &self,
        through: SchemaVersion,
        version: SchemaVersion,
        running: &[JobStep],
        read_ts: Ts,
    ) -> Result<Vec<SchemaObject>, FollowError> {
        let mut objects = Vec::new();
        for change in self.tracker.tables_without_job(through, version, running) {
            // The table stays the same until the next version that changes it.
            let table_ts = change.next_change.unwrap_or(read_ts);
            let table =
                self.reader.table(change.database, change.table, change.version, table_ts).await?;
            let object = match table {
                // A DDL is running on the table. Rows are decoded with the previous version until
                // the DDL's job provides the final definition.
                Some(table) if !meta::has_no_running_ddl(&table.json) => {
                    tracing::debug!(
                        table = %change.table,
                        version = %change.version,
                        "skipped a table that a DDL is changing"
                    );
                    continue;
                }
                Some(table) => table,
                None if change.was_dropped() => change.drop_marker(),
                // The table is not visible at `table_ts`, perhaps because of TiKV's GC. Keep using
                // its previous definition.
                None => {
                    tracing::debug!(
                        table = %change.table,
                        version = %change.version,
                        "no table of that version"
                    );
                    continue;
                }
            };
            // The table's own timestamp may be that of an earlier DDL.
            let estimate = object.finished_ts.max(change.newer_than.raw());
            let finished_ts =
                self.reader.visible_at(change.version).await?.map_or(estimate, Ts::raw);
            objects.push(SchemaObject { finished_ts, ..object });
        }
        Ok(objects)
    }

    /// Returns a marker for each job whose last version is stored before the job itself, and for
    /// each partition reorganization that has made a step.
    async fn mark_unfinished_jobs(
        &self,
        through: SchemaVersion,
        running: &[JobStep],
    ) -> Result<Vec<SchemaObject>, FollowError> {
        let mut markers = Vec::new();
        for job in running {
            if job.is_reorganizing()
                && let Some(version) = self.tracker.first_step_of(job, through)
            {
                let visible_at = self.reader.visible_at(version).await?.unwrap_or(job.start_ts());
                let marker = SchemaMarker::Reorganization { job: job.id, table: job.table_id };
                markers.push(marker.into_object(version, visible_at));
            }
            let Some(version) = job.last_version().filter(|last| *last <= through) else {
                continue;
            };
            let Some(tables) = self.tracker.table_ids(version).filter(|ids| !ids.is_empty()) else {
                continue;
            };
            let visible_at = self.reader.visible_at(version).await?.unwrap_or(job.start_ts());
            // A long job can end with an id below the ones that polls read.
            self.requests.add(JobId(job.id));
            let marker = SchemaMarker::UnfinishedJob { job: job.id, tables };
            markers.push(marker.into_object(version, visible_at));
        }
        Ok(markers)
    }

    /// Reads the databases that versions up to `through` created, and whose jobs are still missing.
    async fn read_databases(
        &self,
        through: SchemaVersion,
        read_ts: Ts,
    ) -> Result<Vec<SchemaObject>, FollowError> {
        let mut databases = Vec::new();
        for CreatedDatabase { id, version, newer_than } in
            self.tracker.databases_without_job(through)
        {
            if let Some(database) = self.reader.database(id, version, read_ts).await? {
                databases.push(SchemaObject { finished_ts: newer_than.raw(), ..database });
            }
        }
        Ok(databases)
    }

    /// Returns a mark for each version up to `through` at which a job had already taken effect. The
    /// binlog of such a job comes later.
    async fn read_jobs_in_effect(
        &self,
        through: SchemaVersion,
        running: &[JobStep],
        read_ts: Ts,
    ) -> Result<Vec<SchemaObject>, FollowError> {
        let mut marks = Vec::new();
        for (diff, ended) in self.tracker.steps_of_early_jobs(through) {
            // The jobs on a table run in the order of their ids.
            let job = ended.or_else(|| running.iter().find(|job| job.table_id == diff.table_id.0));
            let Some(job) = job.filter(|job| job.was_in_effect_at(diff)) else { continue };
            let table = match job.last_table() {
                Some(table) => Some(table),
                None => self
                    .reader
                    .table(diff.schema_id, diff.table_id, diff.version, read_ts)
                    .await?
                    .map(|t| t.json),
            };
            let Some(table) = table else { continue };
            let mark = job.mark_in_effect(diff.version, &table);
            marks.push(mark.map_err(|cause| FollowError::InvalidObject {
                object: format!("DDL job {}", job.id),
                cause,
            })?);
        }
        Ok(marks)
    }

    /// Finds out which unique indexes TiDB still enforces during index drops. Reads the table's
    /// current state, which may be newer than the version. This is safe, because TiDB never cancels
    /// an index drop.
    async fn read_enforced_indexes(
        &self,
        through: SchemaVersion,
        read_ts: Ts,
    ) -> Result<Vec<SchemaObject>, FollowError> {
        let IndexDrops { finished_ddls: mut objects, running_ddls } =
            self.tracker.index_drops(through);
        for in_ddl in running_ddls {
            let TableInDdl { database, table, version, .. } = in_ddl;
            let Some(object) = self.reader.table(database, table, version, read_ts).await? else {
                continue;
            };
            let enforced_indexes = meta::enforced_indexes_object(&object).map_err(|cause| {
                FollowError::InvalidObject {
                    object: format!("table {table} of database {database}"),
                    cause,
                }
            })?;
            objects.push(in_ddl.object_of_version(enforced_indexes));
        }
        Ok(objects)
    }
}

/// How often to poll TiKV for new schema versions.
#[derive(Debug)]
pub struct PollInterval {
    /// The usual interval.
    pub idle: Duration,
    /// The interval while a version is incomplete, or while a reader waits for one.
    pub busy: Duration,
}

/// The intervals that all programs use.
pub const POLL_INTERVAL: PollInterval =
    PollInterval { idle: Duration::from_secs(1), busy: Duration::from_millis(100) };

//! Tracks up to which schema version the history is complete. Does no I/O. `diffs` finds the
//! objects that a schema diff names, `early_jobs` matches the steps of a DDL with their job, and
//! `tables_without_job` finds the changed tables that have to be read from TiKV.
//!
//! A DDL can take several versions: adding a column takes four. Its job names only the last one.
//! TiDB moves a finished job into the history a little later. So there are three reasons why a
//! version has no job:
//!
//! - It is an intermediate version of a DDL. The tracker knows this once a later job on the same
//!   table has finished. Rows written at an intermediate version are decoded with the version
//!   before.
//! - It is the last version of a job that TiDB has not moved into the history yet. The tracker
//!   waits for the job.
//! - It never gets a job. The tracker assumes this after [`JOB_TIMEOUT`].
//!
//! The newest version may even have no diff yet, because TiDB raises the version first. The tracker
//! waits for the diff, too.
//!
//! A pump that joins a cluster may face tens of thousands of versions, so every method makes at
//! most one pass over them.

mod diffs;
mod early_jobs;
mod tables_without_job;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Duration;

use binlog_catalog::meta::{
    Job, JobStep, SchemaDiff, enforced_indexes_object, job_type, may_drop_unique_index,
};
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::{SchemaVersion, TableId, Ts};

pub(super) use self::diffs::database_of;
use self::diffs::{created_by, is_intermediate, tables_of};

/// How long the tracker waits for the job of a version.
const JOB_TIMEOUT: Duration = Duration::from_secs(5);

/// Collects the jobs and diffs of versions, and decides which versions are complete.
#[derive(Debug)]
pub(super) struct VersionTracker {
    complete_through: SchemaVersion,
    versions: BTreeMap<SchemaVersion, OpenVersion>,
    seen_jobs: BTreeSet<i64>,
    /// The last version of a finished job on each table or database, by [`object_key`].
    last_finished: HashMap<i64, SchemaVersion>,
    all_complete: bool,
    /// The full history is needed only after this version. Up to it, only jobs and the diffs of
    /// partition exchanges are needed.
    needed_after: SchemaVersion,
    /// A job has changed objects that it does not contain. Only its diff leads to their reload.
    needs_all_diffs: bool,
    /// The tables that the first step of a RENAME has changed, by the id of its first table.
    first_steps_of_renames: HashMap<TableId, Vec<(i64, TableId, i64, TableId)>>,
}

/// What the tracker knows about a version that is not stored as complete yet.
#[derive(Debug, Default)]
struct OpenVersion {
    /// The version's diff. None: not read yet. Some(None): the version has none.
    diff: Option<Option<SchemaDiff>>,
    job: Option<JobVersion>,
    /// The table whose job was rolled back in this version. Its definition is the same as before
    /// the job.
    rolled_back_table: Option<i64>,
    /// A job exchanged a partition. The job contains only one of the two tables; the diff names
    /// both.
    is_exchange: bool,
    /// The job that ended with this version, if it is of a kind that can take effect earlier.
    early_job: Option<JobStep>,
    /// When the [`JOB_TIMEOUT`] of this version began, on the monotonic clock.
    first_seen: Option<Duration>,
    /// A lower bound for the time at which the version was created; zero if unknown.
    newer_than: Ts,
}

#[derive(Debug)]
struct JobVersion {
    tables: BTreeSet<i64>,
    /// The unique indexes that each table still has, by table id, if the job may have dropped some.
    enforced_indexes: HashMap<i64, SchemaObject>,
    /// The start of the transaction that made the version.
    started_at: Ts,
    /// The start of the job's first step. A job may show its result long before it ends, while it
    /// waits for a transaction.
    first_step_at: Ts,
}

impl OpenVersion {
    /// Whether a job on the table ended with this version.
    fn ends_job_on(&self, table: i64) -> bool {
        self.rolled_back_table == Some(table)
            || self.job.as_ref().is_some_and(|job| job.tables.contains(&table))
    }
}

/// A database that a version created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CreatedDatabase {
    pub(super) id: i64,
    pub(super) version: SchemaVersion,
    /// A lower bound for the time at which the version was created; zero if unknown.
    pub(super) newer_than: Ts,
}

/// The intermediate versions of DDLs that may drop unique indexes.
#[derive(Debug)]
pub(super) struct IndexDrops {
    /// For finished DDLs, the unique indexes that are left.
    pub(super) finished_ddls: Vec<SchemaObject>,
    /// For running DDLs, the tables whose unique indexes the caller has to read from TiKV.
    pub(super) running_ddls: Vec<TableInDdl>,
}

/// A table at an intermediate version of a running DDL that may drop unique indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TableInDdl {
    pub(super) database: i64,
    pub(super) table: TableId,
    pub(super) version: SchemaVersion,
    /// A lower bound for the time at which the version was created; zero if unknown.
    pub(super) newer_than: Ts,
}

impl TableInDdl {
    /// Labels `enforced_indexes` with this version and, if known, its timestamp.
    pub(super) fn object_of_version(&self, enforced_indexes: SchemaObject) -> SchemaObject {
        let finished_ts = if self.newer_than == Ts::ZERO {
            enforced_indexes.finished_ts
        } else {
            self.newer_than.raw()
        };
        SchemaObject { schema_version: self.version.0, finished_ts, ..enforced_indexes }
    }
}

/// Maps tables and databases into one key space: a table's id, or a database's negated id.
pub(super) fn object_key(object: &SchemaObject) -> i64 {
    if object.kind == ObjectKind::Database as i32 { -object.id } else { object.id }
}

impl VersionTracker {
    /// Creates a tracker for a history that is complete up to `complete`.
    pub(super) fn new(complete: SchemaVersion) -> Self {
        VersionTracker {
            complete_through: complete,
            versions: BTreeMap::new(),
            seen_jobs: BTreeSet::new(),
            last_finished: HashMap::new(),
            all_complete: true,
            needed_after: SchemaVersion(0),
            needs_all_diffs: false,
            first_steps_of_renames: HashMap::new(),
        }
    }

    /// Returns the version up to which everything is stored.
    pub(super) fn complete_through(&self) -> SchemaVersion {
        self.complete_through
    }

    /// Whether the last call of [`VersionTracker::find_complete_through`] found all versions
    /// complete.
    pub(super) fn all_complete(&self) -> bool {
        self.all_complete
    }

    /// Whether this job was added before.
    pub(super) fn knows_job(&self, id: i64) -> bool {
        self.seen_jobs.contains(&id)
    }

    /// Adds a job of the history and the objects in it.
    pub(super) fn add_job(&mut self, job: &Job, objects: &[SchemaObject]) {
        self.seen_jobs.insert(job.id);
        self.needs_all_diffs |= job.done
            && (job.job_type == job_type::FLASHBACK_CLUSTER || !job_type::is_known(job.job_type));
        if !job.effective {
            if job.version.0 > 0 {
                self.note_finished(job, []);
                if job.version > self.complete_through {
                    self.versions.entry(job.version).or_default().rolled_back_table =
                        Some(job.table_id);
                }
            }
            return;
        }
        let is_table = |o: &&SchemaObject| o.kind == ObjectKind::Table as i32;
        let mut tables: BTreeSet<i64> = objects.iter().filter(is_table).map(|o| o.id).collect();
        let started = objects.iter().map(|o| o.finished_ts).max().unwrap_or(0);
        self.note_finished(job, tables.iter().copied());
        if job.version > self.complete_through {
            let open = self.versions.entry(job.version).or_default();
            let mut enforced_indexes = HashMap::new();
            if let Some(earlier_job) = open.job.take() {
                tables.extend(earlier_job.tables);
                enforced_indexes.extend(earlier_job.enforced_indexes);
            }
            if may_drop_unique_index(job.job_type) {
                let existing_tables = objects.iter().filter(is_table).filter(|o| !o.dropped);
                enforced_indexes.extend(
                    existing_tables.filter_map(|o| Some((o.id, enforced_indexes_object(o).ok()?))),
                );
            }
            if matches!(
                job.job_type,
                job_type::DROP_TABLE_PARTITION
                    | job_type::TRUNCATE_TABLE_PARTITION
                    | job_type::MULTI_SCHEMA_CHANGE
            ) {
                open.early_job =
                    objects.last().and_then(|job| JobStep::parse(job.json.clone()).ok());
            }
            open.is_exchange |= job.job_type == job_type::EXCHANGE_TABLE_PARTITION;
            let first_step_at = Ts::new(job.ran_after().unwrap_or(started));
            open.job = Some(JobVersion {
                tables,
                enforced_indexes,
                started_at: Ts::new(started),
                first_step_at,
            });
        }
    }

    fn note_finished(&mut self, job: &Job, tables: impl IntoIterator<Item = i64>) {
        for key in tables.into_iter().chain([job.table_id, -job.schema_id]) {
            let last_version = self.last_finished.entry(key).or_insert(job.version);
            *last_version = job.version.max(*last_version);
        }
    }

    /// Records a job that cannot be parsed, so that it is not read again. Its version is treated as
    /// one without a job.
    pub(super) fn add_unreadable_job(&mut self, id: i64) {
        self.seen_jobs.insert(id);
    }

    /// Skips the intermediate versions up to `version`, or up to the last version whose job had
    /// finished at `ts`, whichever is higher. Call this after adding all jobs. Skips nothing if
    /// one of them requires a reload.
    pub(super) fn skip_versions_before(&mut self, version: SchemaVersion, ts: Ts) {
        if self.needs_all_diffs {
            return;
        }
        let is_done =
            |open: &OpenVersion| open.job.as_ref().is_some_and(|job| job.started_at <= ts);
        let last =
            self.versions.iter().rev().find(|(_, open)| is_done(open)).map(|(version, _)| *version);
        self.needed_after = last.map_or(version, |last| last.max(version));
    }

    /// Returns the versions up to `through` whose diff has to be read.
    pub(super) fn unread_diffs(&self, through: SchemaVersion) -> Vec<SchemaVersion> {
        // Always read the last diff. Otherwise the history would never be complete up to `through`.
        let needed_after = self.needed_after.0.min(through.0 - 1);
        let exchanges =
            self.versions.range(..=SchemaVersion(needed_after)).filter(|(_, v)| v.is_exchange);
        let exchanges =
            exchanges.filter(|(_, open)| open.diff.is_none()).map(|(version, _)| *version);
        let is_unread =
            |v: &SchemaVersion| self.versions.get(v).is_none_or(|open| open.diff.is_none());
        let first = self.complete_through.0.max(needed_after).max(0) + 1;
        exchanges.chain((first..=through.0).map(SchemaVersion).filter(is_unread)).collect()
    }

    /// Adds the diff of a version. None: the version has no diff. The version is newer than the
    /// timestamp `newer_than` (zero: not known).
    pub(super) fn add_diff(
        &mut self,
        version: SchemaVersion,
        mut diff: Option<SchemaDiff>,
        newer_than: Ts,
    ) {
        if let Some(diff) = &mut diff {
            self.join_steps_of_rename(diff);
        }
        let open = self.versions.entry(version).or_default();
        open.diff = Some(diff);
        open.newer_than = newer_than;
    }

    /// Adds a version that has no diff yet. It may never get one.
    pub(super) fn add_version_without_diff(&mut self, version: SchemaVersion) {
        self.versions.entry(version).or_default();
    }

    /// Returns the highest version, at most `version`, up to which the history is complete at
    /// `now`. Starts the timeout of each version that it sees for the first time.
    pub(super) fn find_complete_through(
        &mut self,
        version: SchemaVersion,
        now: Duration,
    ) -> SchemaVersion {
        let finished = &self.last_finished;
        let mut through = self.complete_through;
        let mut complete = true;
        // The timeouts of all versions run concurrently, so many versions without a job cause only
        // one delay.
        for (&open_version, open) in self.versions.range_mut(..=version) {
            let first_seen = *open.first_seen.get_or_insert(now);
            let is_settled = open.job.is_some()
                || open.rolled_back_table.is_some()
                || match &open.diff {
                    None => false,
                    Some(None) => true,
                    Some(Some(diff)) => is_intermediate(finished, open_version, diff),
                };
            complete &= is_settled || now.saturating_sub(first_seen) >= JOB_TIMEOUT;
            if complete {
                through = open_version;
            }
        }
        self.all_complete = through >= version;
        through
    }

    /// Returns the keys ([`object_key`]) of the tables and databases that the incomplete versions
    /// created. The snapshot must not contain these, because they did not exist before.
    pub(super) fn created_keys(&self) -> HashSet<i64> {
        self.versions
            .values()
            .filter_map(|open| open.diff.as_ref()?.as_ref())
            .flat_map(created_by)
            .collect()
    }

    /// Returns the databases that versions up to `through` created, and whose jobs did not arrive
    /// in time.
    pub(super) fn databases_without_job(&self, through: SchemaVersion) -> Vec<CreatedDatabase> {
        let mut created = Vec::new();
        // Skip databases that a later version changed, because TiKV no longer shows their initial
        // state.
        let mut changed = HashSet::new();
        for (&version, open) in self.versions.iter().rev() {
            let Some(Some(diff)) = &open.diff else { continue };
            let id = diff.schema_id;
            let is_unchanged = tables_of(diff).is_empty() && changed.insert(id);
            if is_unchanged
                && diff.action == job_type::CREATE_SCHEMA
                && open.job.is_none()
                && version <= through
            {
                created.push(CreatedDatabase { id, version, newer_than: open.newer_than });
            }
        }
        created
    }

    /// Finds the intermediate versions, up to `through`, of DDLs that may drop unique indexes.
    pub(super) fn index_drops(&self, through: SchemaVersion) -> IndexDrops {
        let mut finished_ddls = Vec::new();
        let mut running_ddls = Vec::new();
        // For each table, the unique indexes left after its next finished job; `None` if that job
        // drops no unique index. The loop runs from newest to oldest, so it has already seen that
        // job.
        let mut next_indexes: HashMap<i64, Option<&SchemaObject>> = HashMap::new();
        for (&version, open) in self.versions.iter().rev() {
            if let Some(Some(diff)) = &open.diff
                && version <= through
                && may_drop_unique_index(diff.action)
                && diff.table_id.0 != 0
                // The last version of a job is not an intermediate one.
                && !open.ends_job_on(diff.table_id.0)
            {
                let database = diff.schema_id;
                let table = diff.table_id;
                let table_in_ddl =
                    TableInDdl { database, table, version, newer_than: open.newer_than };
                match next_indexes.get(&table.0) {
                    Some(&Some(indexes)) => {
                        finished_ddls.push(table_in_ddl.object_of_version(indexes.clone()));
                    }
                    Some(None) => {}
                    None => running_ddls.push(table_in_ddl),
                }
            }
            if let Some(table) = open.rolled_back_table {
                next_indexes.insert(table, None);
            }
            if let Some(job) = &open.job {
                next_indexes.extend(
                    job.tables.iter().map(|table| (*table, job.enforced_indexes.get(table))),
                );
            }
        }
        finished_ddls.reverse();
        running_ddls.reverse();
        IndexDrops { finished_ddls, running_ddls }
    }

    /// Records that everything up to `version` is stored.
    pub(super) fn advance(&mut self, version: SchemaVersion) {
        self.complete_through = version;
        self.versions = self.versions.split_off(&SchemaVersion(version.0 + 1));
        self.last_finished.retain(|_, last| *last > version);
    }

    /// Forgets the jobs with ids below `below`. They are read again only on request, so the tracker
    /// need not recognise them.
    pub(super) fn forget_jobs(&mut self, below: i64) {
        self.seen_jobs = self.seen_jobs.split_off(&below);
    }
}

#[cfg(test)]
mod tests;

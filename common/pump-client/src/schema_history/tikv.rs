//! Reads the schema history from TiKV, for clusters that have only Go pumps.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::packed::pack;
use binlog_catalog::precedes_start;
use binlog_cluster::{
    JobRequests, POLL_INTERVAL, PdClient, SchemaFollower, SchemaStorage, SchemaStorageError,
};
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::{ClockHandle, JobId, SchemaVersion};
use futures::future::{BoxFuture, FutureExt as _};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::{Error, SchemaSource, SchemaStart};

/// Reads the schema history from TiKV. It starts with the first request, and then follows every
/// change.
#[derive(Debug)]
pub struct TikvSchema {
    pd: PdClient,
    clock: ClockHandle,
    follower_task: Mutex<Option<FollowerTask>>,
}

#[derive(Debug)]
struct FollowerTask {
    history: CachedHistory,
    requests: Arc<JobRequests>,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for FollowerTask {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The history that was read so far, without the parts that the reader already has or does not
/// need.
#[derive(Clone, Debug)]
struct CachedHistory(Arc<HistoryState>);

#[derive(Debug)]
struct HistoryState {
    start: SchemaStart,
    needed: Mutex<NeededObjects>,
    complete_version: watch::Sender<SchemaVersion>,
    /// The last error. Empty: the last poll succeeded.
    last_error: Mutex<String>,
}

#[derive(Debug)]
struct NeededObjects {
    /// The objects by (kind, id), and then by schema version.
    objects: BTreeMap<(i32, i64), BTreeMap<i64, SchemaObject>>,
    /// The newest version of each database and table, packed, by kind and id.
    known_objects: HashMap<(i32, i64), SchemaObject>,
    /// Jobs that the reader asks for by their ids.
    requested_jobs: HashSet<i64>,
    /// The reader has all versions up to this one. −1: none yet.
    delivered_through: SchemaVersion,
}

impl NeededObjects {
    fn insert(&mut self, object: SchemaObject, start: SchemaStart) {
        let is_before_start = |o: &SchemaObject| precedes_start(o, start.version, start.ts);
        let key = (object.kind, object.id);
        let version = object.schema_version;
        if object.kind == ObjectKind::Job as i32 {
            // A job that was rolled back has no version. Keep it only if the reader asks for it,
            // which it does when the DDL's binlog comes.
            let is_newer = version > self.delivered_through.0.max(0) && !is_before_start(&object);
            if !is_newer && !self.requested_jobs.contains(&object.id) {
                return;
            }
        } else {
            if object.kind != ObjectKind::EnforcedIndexes as i32
                && self.known_objects.get(&key).is_none_or(|known| known.schema_version < version)
            {
                self.known_objects.insert(key, pack(object.clone()));
            }
            if version <= self.delivered_through.0 {
                return;
            }
        }
        let versions = self.objects.entry(key).or_default();
        if is_before_start(&object) {
            if versions.range(version..).any(|(_, later)| is_before_start(later)) {
                return;
            }
            versions.retain(|earlier, _| *earlier > version);
        }
        versions.insert(version, object);
    }

    /// Drops all versions up to `version`, which the reader has.
    fn drop_through(&mut self, version: SchemaVersion) {
        self.delivered_through = version;
        self.objects.retain(|_, versions| {
            *versions = versions.split_off(&(version.0 + 1));
            !versions.is_empty()
        });
    }

    fn find_job(&self, job: JobId) -> Option<Vec<SchemaObject>> {
        let versions = self.objects.get(&(ObjectKind::Job as i32, job.0))?;
        Some(versions.values().cloned().collect())
    }
}

impl SchemaStorage for CachedHistory {
    fn complete_version(&self) -> SchemaVersion {
        *self.0.complete_version.borrow()
    }

    fn highest_job(&self) -> Result<i64, SchemaStorageError> {
        Ok(0)
    }

    async fn save_highest_job(&self, _: i64) -> Result<(), SchemaStorageError> {
        Ok(())
    }

    fn has_object(&self, object: &SchemaObject) -> Result<bool, SchemaStorageError> {
        Ok(self.0.needed.lock().known_objects.contains_key(&(object.kind, object.id)))
    }

    /// Lacks the objects that have a later version. A reload stores these again, and the reader
    /// finds them unchanged.
    fn newest_objects(
        &self,
        through: SchemaVersion,
    ) -> Result<Vec<SchemaObject>, SchemaStorageError> {
        let needed = self.0.needed.lock();
        let objects = needed.known_objects.values();
        Ok(objects.filter(|object| object.schema_version <= through.0).cloned().collect())
    }

    async fn save(
        &self,
        objects: Vec<SchemaObject>,
        complete: SchemaVersion,
    ) -> Result<(), SchemaStorageError> {
        {
            let mut needed = self.0.needed.lock();
            for object in objects {
                needed.insert(object, self.0.start);
            }
        }
        self.0.complete_version.send_if_modified(|known| {
            let has_advanced = complete > *known;
            *known = complete.max(*known);
            has_advanced
        });
        Ok(())
    }
}

impl TikvSchema {
    /// Reads from the cluster of this PD, once the first reader asks.
    pub fn new(pd: PdClient, clock: ClockHandle) -> Self {
        TikvSchema { pd, clock, follower_task: Mutex::new(None) }
    }

    /// Starts the task that reads the history for a reader that begins at `start`.
    fn spawn_follower(&self, start: SchemaStart) -> FollowerTask {
        let needed = NeededObjects {
            objects: BTreeMap::new(),
            known_objects: HashMap::new(),
            requested_jobs: HashSet::new(),
            delivered_through: SchemaVersion(-1),
        };
        let history = CachedHistory(Arc::new(HistoryState {
            start,
            needed: Mutex::new(needed),
            complete_version: watch::Sender::new(SchemaVersion(0)),
            last_error: Mutex::default(),
        }));
        let clock = self.clock.clone();
        let requests = Arc::new(JobRequests::new(clock.clone()));
        let follower =
            SchemaFollower::new(self.pd.clone(), history.clone(), Arc::clone(&requests), clock)
                .starting_after(start.version, start.ts.ts());
        FollowerTask {
            history: history.clone(),
            requests,
            task: tokio::spawn(follow(follower, history)),
        }
    }

    /// The history for a reader that has all versions up to `after`.
    fn history_after(&self, after: SchemaVersion, start: SchemaStart) -> CachedHistory {
        let mut task = self.follower_task.lock();
        let can_serve = |follower: &FollowerTask| {
            !follower.task.is_finished()
                && after >= follower.history.0.needed.lock().delivered_through
        };
        if !task.as_ref().is_some_and(can_serve) {
            // The first reader needs a new task, and so does one that needs versions that were
            // dropped already. A task that has panicked is replaced, too.
            *task = Some(self.spawn_follower(start));
        }
        let history = task.get_or_insert_with(|| self.spawn_follower(start)).history.clone();
        history.0.needed.lock().drop_through(after);
        history
    }
}

async fn follow(mut follower: SchemaFollower<CachedHistory>, history: CachedHistory) {
    loop {
        let is_caught_up = match follower.poll().await {
            Ok(is_caught_up) => {
                history.0.last_error.lock().clear();
                is_caught_up
            }
            Err(error) => {
                let error_text = error.to_string();
                let mut last_error = history.0.last_error.lock();
                if *last_error != error_text {
                    tracing::warn!(%error, "cannot read the schema history from TiKV; trying \
                        again");
                    *last_error = error_text;
                }
                true
            }
        };
        tokio::time::sleep(if is_caught_up { POLL_INTERVAL.idle } else { POLL_INTERVAL.busy })
            .await;
    }
}

impl SchemaSource for TikvSchema {
    fn versions(
        &self,
        after: SchemaVersion,
        needed_version: SchemaVersion,
        start: SchemaStart,
        max_wait: Duration,
    ) -> BoxFuture<'_, Result<(Vec<SchemaObject>, SchemaVersion), Error>> {
        let history = self.history_after(after, start);
        async move {
            let mut complete_version = history.0.complete_version.subscribe();
            // Version 0 is what TiDB had before its first DDL. It is complete only when the first
            // poll has stored a higher version.
            let wait_for_version =
                complete_version.wait_for(|known| *known >= needed_version && known.0 > 0);
            let Ok(Ok(known)) = tokio::time::timeout(max_wait, wait_for_version)
                .await
                .map(|r| r.map(|known| *known))
            else {
                let last_error = history.0.last_error.lock().clone();
                let known = *history.0.complete_version.borrow();
                let why = if last_error.is_empty() {
                    format!("only version {known} is reached so far")
                } else {
                    last_error
                };
                return Err(Error::SchemaFromTikv { why });
            };
            let mut objects: Vec<SchemaObject> = history
                .0
                .needed
                .lock()
                .objects
                .values()
                .flat_map(|versions| versions.values().cloned())
                .collect();
            objects.sort_by_key(|object| (object.schema_version, object.kind, object.id));
            Ok((objects, known))
        }
        .boxed()
    }

    fn job(
        &self,
        job: JobId,
        max_wait: Duration,
    ) -> BoxFuture<'_, Result<Option<Vec<SchemaObject>>, Error>> {
        let (history, requests) = {
            let mut task = self.follower_task.lock();
            let task = task.get_or_insert_with(|| self.spawn_follower(SchemaStart::default()));
            (task.history.clone(), Arc::clone(&task.requests))
        };
        async move {
            let find = || {
                let mut needed = history.0.needed.lock();
                let found = needed.find_job(job);
                if found.is_none() {
                    needed.requested_jobs.insert(job.0);
                } else {
                    needed.requested_jobs.remove(&job.0);
                }
                found
            };
            if let Some(found) = find() {
                return Ok(Some(found));
            }
            requests.add(job);
            let mut complete = history.0.complete_version.subscribe();
            let found = async {
                loop {
                    if let Some(found) = find() {
                        return found;
                    }
                    // A job may enter the history without a new version.
                    let _ = tokio::time::timeout(POLL_INTERVAL.busy, complete.changed()).await;
                }
            };
            Ok(tokio::time::timeout(max_wait, found).await.ok())
        }
        .boxed()
    }
}

#[cfg(test)]
mod tests {
    use binlog_types::CommitTs;

    use super::*;

    #[tokio::test]
    #[ignore = "needs a server: ./dev test --all"]
    async fn a_follower_that_has_died_is_replaced() {
        let cluster = binlog_testkit::FakeCluster::start().unwrap();
        let pd = PdClient::connect(&[cluster.url()], &Default::default()).await.unwrap();
        let schema = TikvSchema::new(pd, binlog_types::SystemClock::handle());
        let start = SchemaStart { version: SchemaVersion(0), ts: CommitTs::ZERO };
        let history = || schema.history_after(SchemaVersion(0), start).0;
        let first = history();
        assert!(Arc::ptr_eq(&first, &history()));

        let task = schema.follower_task.lock().as_ref().unwrap().task.abort_handle();
        task.abort();
        while !task.is_finished() {
            tokio::task::yield_now().await;
        }
        assert!(!Arc::ptr_eq(&first, &history()));
    }

    fn object(kind: ObjectKind, id: i64, version: i64) -> SchemaObject {
        let finished_ts = version as u64 * 10;
        SchemaObject {
            kind: kind as i32,
            id,
            schema_version: version,
            finished_ts,
            ..SchemaObject::default()
        }
    }

    fn needed(base: SchemaStart, objects: &[SchemaObject]) -> NeededObjects {
        let mut needed = NeededObjects {
            objects: BTreeMap::new(),
            known_objects: HashMap::new(),
            requested_jobs: HashSet::from([77]),
            delivered_through: SchemaVersion(-1),
        };
        objects.iter().cloned().for_each(|object| needed.insert(object, base));
        needed
    }

    fn ids_and_versions(needed: &NeededObjects) -> Vec<(i64, i64)> {
        let all = needed.objects.iter();
        all.flat_map(|((_, id), versions)| versions.keys().map(|version| (*id, *version))).collect()
    }

    #[test]
    fn only_needed_schema_objects_are_kept() {
        let table = ObjectKind::Table;
        let job = ObjectKind::Job;
        let objects: Vec<SchemaObject> =
            [(table, 1), (table, 3), (table, 5), (table, 9), (job, 3), (job, 9)]
                .into_iter()
                .map(|(kind, version)| {
                    object(kind, if kind == job { 50 + version } else { 10 }, version)
                })
                .chain([object(job, 66, 0), object(job, 77, 0), object(table, 11, 0)])
                .collect();
        let bases = [
            SchemaStart { version: SchemaVersion(6), ts: CommitTs::ZERO },
            SchemaStart { version: SchemaVersion(0), ts: CommitTs::new(60) },
        ];
        for base in bases {
            for objects in [objects.clone(), objects.iter().rev().cloned().collect()] {
                let mut needed = needed(base, &objects);
                // Before the start, only the last version of each table remains. Only later jobs
                // and the requested job remain.
                assert_eq!(
                    ids_and_versions(&needed),
                    [(10, 5), (10, 9), (11, 0), (59, 9), (77, 0)]
                );
                needed.drop_through(SchemaVersion(8));
                assert_eq!(ids_and_versions(&needed), [(10, 9), (59, 9)]);
                needed.drop_through(SchemaVersion(9));
                objects.iter().cloned().for_each(|object| needed.insert(object, base));
                assert_eq!(ids_and_versions(&needed), [(77, 0)], "nothing comes back");
                assert!(
                    needed.known_objects.contains_key(&(table as i32, 10)),
                    "it is not taken for one that no job made"
                );
            }
        }
    }
}

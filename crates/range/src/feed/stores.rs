//! Reads the stores of pumps that do not run from their directories. Writes nothing there.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use binlog_cli::ReadLock;
use binlog_cluster::NodeStatus;
use binlog_index::{IndexDirectory, Selection, SelectiveScan, possible_duplicates};
use binlog_proto::store::{ObjectKind, ScanResponse, SchemaObject};
use binlog_pull::{Error as PullError, Feed, FeedMember, SchemaSource, SchemaStart, unite_schemas};
use binlog_storage::Store;
use binlog_types::{
    ClusterId, CommitTs, Gap, GapReason, JobId, KnownPumps, NodeId, REGISTRATION_TS_KEY, Range,
    SchemaVersion, SourceGap, Ts, local_time,
};
use futures::future::BoxFuture;
use prost::Message as _;
use tokio::sync::mpsc;

use super::replicas::Replica;
use super::tikv;
use crate::error::Error;
use crate::holding::Holding;
use crate::missing_binlogs::{CompletenessCheck, MissingBinlogs, find_gap, find_purged, find_unread_pump};

/// About how many bytes to read from a store at once.
const BATCH_BYTES: usize = 1 << 20;
/// How many batches may wait for the stream.
const MAX_QUEUED_BATCHES: usize = 2;

/// The store of one pump, open for reading. While it is open, no pump can start on it.
#[derive(Clone, Debug)]
pub struct StoreDir {
    /// The directory of the store.
    pub path: PathBuf,
    /// The store.
    pub store: Store,
    _lock: Arc<ReadLock>,
}

impl StoreDir {
    /// Opens a store, or the store in a pump's data directory.
    ///
    /// If the store `is_abandoned`, its pump will never start again and learn the outcome of the last prewrites. So these become gaps, and
    /// the store ends at its last commit.
    ///
    /// # Errors
    /// [`Error::UnusableStore`] if a pump is running on it or it is no directory, and [`Error::StoreFailed`].
    pub fn open(dir: &Path, is_abandoned: bool) -> Result<Self, Error> {
        let inner = dir.join("binlog");
        let path = if inner.is_dir() { inner } else { dir.to_owned() };
        if !path.is_dir() {
            return Err(Error::UnusableStore { path, why: "it is not a directory".to_owned() });
        }
        let lock = ReadLock::take(&path).map_err(|_| Error::UnusableStore {
            path: path.clone(),
            why: "a pump is running on it: read its binlogs from the running pump (reparo -from pd://HOST:PORT, tools -from HOST:PORT), or stop it first".to_owned(),
        })?;
        let store_error = |source| Error::StoreFailed { path: path.clone(), source: Box::new(source) };
        let store = if is_abandoned { Store::open_abandoned(&path) } else { Store::open_read_only(&path) };
        let store = store.map_err(store_error)?;
        Ok(StoreDir { path, store, _lock: Arc::new(lock) })
    }

    fn name(&self) -> String {
        if self.store.node_id().as_str() == tikv::NODE_NAME {
            return "TiKV".to_owned();
        }
        format!("store {} of pump {}", self.path.display(), self.store.node_id())
    }

    fn index(&self) -> IndexDirectory {
        IndexDirectory::of_store(&self.path, self.store.uuid())
    }

    fn store_error(&self, source: binlog_storage::Error) -> Error {
        Error::StoreFailed { path: self.path.clone(), source: Box::new(source) }
    }

    /// If the store has captured records: all ranges of which it lacks records.
    fn replica_gaps(&self) -> Option<Vec<Gap>> {
        let store = &self.store;
        let before =
            Range { after: CommitTs::ZERO, through: store.captured_after()?.max(store.safe_point()) };
        let later = Range { after: store.watermark(), through: CommitTs::MAX };
        let outside = [before, later].map(|range| Gap { range, reason: GapReason::NotCaptured });
        Some(store.gaps().into_iter().chain(outside).collect())
    }

    /// Starts a thread that reads the records of `range` that `selection` needs. `None`: all.
    fn open_feed(&self, range: Range, selection: Option<Arc<Selection>>) -> Feed {
        let (sender, feed) = mpsc::channel(MAX_QUEUED_BATCHES);
        let dir = self.clone();
        tokio::task::spawn_blocking(move || {
            if let Err(error) = dir.send_records(range, selection, &sender) {
                // Sending fails if nobody reads any more, which does no harm.
                let _ = sender.blocking_send(Err(error));
            }
        });
        feed
    }

    fn send_records(
        &self,
        range: Range,
        selection: Option<Arc<Selection>>,
        out: &mpsc::Sender<Result<ScanResponse, PullError>>,
    ) -> Result<(), PullError> {
        let through = range.through.min(self.store.watermark());
        // Another replica may have the purged records.
        let kept_after = self.store.captured_after().map_or(CommitTs::ZERO, |_| self.store.safe_point());
        let (after, through) = (range.after.min(through).max(kept_after), through.max(kept_after));
        let stored = Range { after, through };
        let mut after = stored.after;
        let scan = SelectiveScan::new(&self.store, &self.index(), false, selection, stored);
        let mut scan = scan.map_err(|error| self.pull_error(after, &error))?;
        loop {
            let batch = scan.next_batch(BATCH_BYTES).map_err(|error| self.pull_error(after, &error))?;
            let is_last = batch.is_last;
            // A store may end before the range does. That is a gap, which the caller has accepted.
            after = if is_last { range.through } else { batch.complete_through };
            let response = ScanResponse {
                fragments: batch.fragments.into_iter().map(Into::into).collect(),
                complete_through: after.raw(),
                end: is_last,
                read_bytes: batch.read_bytes,
                skipped_bytes: batch.skipped_bytes,
                counts: batch.counts,
            };
            if out.blocking_send(Ok(response)).is_err() || is_last {
                return Ok(());
            }
        }
    }

    fn pull_error(&self, after: CommitTs, error: &binlog_storage::Error) -> PullError {
        let pump = self.store.node_id();
        match error {
            binlog_storage::Error::Purged { safe_point } => {
                PullError::Purged { pump, after, safe_point: *safe_point }
            }
            error => {
                let why = format!("{}: {error}", self.path.display());
                PullError::InvalidResponse { pump, after, why }
            }
        }
    }

    /// The schema history in the store, and the version up to which it is complete.
    fn schema_history(&self) -> Result<(Vec<SchemaObject>, SchemaVersion), Error> {
        let complete = self.store.schema_version();
        let entries = self.store.schema(SchemaVersion(-1)).map_err(|error| self.store_error(error))?;
        let objects = entries.into_iter().map(|entry| {
            SchemaObject::decode(entry.value).map_err(|error| Error::UnusableStore {
                path: self.path.clone(),
                why: format!("schema object {} of kind {}: {error}", entry.id, entry.kind),
            })
        });
        Ok((objects.collect::<Result<_, _>>()?, complete))
    }
}

/// The stores of several pumps of one cluster. There may be none.
#[derive(Debug, Default)]
pub(crate) struct Stores {
    dirs: Vec<StoreDir>,
    /// The TSO after which each pump received its first binlog. 0: not known.
    begins_after: Vec<CommitTs>,
    /// Pumps that one of the stores knows, but whose own store was not given: the store that knows the pump, the pump, and when it was last
    /// seen.
    pumps_without_store: Vec<(String, NodeId, Ts)>,
}

impl Stores {
    /// Opens directories, each as [`StoreDir::open`] does.
    ///
    /// # Errors
    /// When one of the directories is no store, is in use, or belongs to another cluster.
    pub(super) async fn open(dirs: &[PathBuf], is_abandoned: bool) -> Result<Self, Error> {
        let dirs = dirs.to_vec();
        let opened = tokio::task::spawn_blocking(move || Self::open_blocking(&dirs, is_abandoned)).await;
        opened.unwrap_or(Err(Error::ReaderPanicked { position: CommitTs::ZERO }))
    }

    fn open_blocking(paths: &[PathBuf], is_abandoned: bool) -> Result<Self, Error> {
        let mut dirs: Vec<StoreDir> = Vec::new();
        for path in paths {
            let dir = StoreDir::open(path, is_abandoned)?;
            if let Some(first) = dirs.first() {
                let (ours, theirs) = (dir.store.cluster_id(), first.store.cluster_id());
                if ours != theirs {
                    let why = format!(
                        "it belongs to cluster {ours}, but {} to cluster {theirs}",
                        first.path.display()
                    );
                    return Err(Error::UnusableStore { path: dir.path, why });
                }
            }
            if let Some(duplicate) = dirs.iter().find(|other| other.store.uuid() == dir.store.uuid()) {
                let why =
                    format!("it is the same store as {}: name only one of them", duplicate.path.display());
                return Err(Error::UnusableStore { path: dir.path, why });
            }
            dirs.push(dir);
        }
        let begins_after = dirs.iter().map(|dir| begins_after(&dir.store).map_err(|e| dir.store_error(e)));
        let begins_after = begins_after.collect::<Result<_, _>>()?;
        Ok(Stores { begins_after, pumps_without_store: pumps_without_store(&dirs)?, dirs })
    }

    /// The cluster. None: there are no stores.
    pub(super) fn cluster(&self) -> Option<ClusterId> {
        self.dirs.first().map(|dir| dir.store.cluster_id())
    }

    pub(super) fn names(&self) -> impl Iterator<Item = String> {
        self.dirs.iter().map(StoreDir::name)
    }

    /// Tells the user which stores end before the others, and which are corrupt.
    pub(super) fn notes(&self) -> Vec<String> {
        let newest = self.dirs.iter().map(|dir| dir.store.watermark()).max().unwrap_or_default();
        let shorter_stores = self.dirs.iter().filter(|dir| dir.store.watermark() < newest);
        let notes = shorter_stores.map(|dir| {
            let watermark = dir.store.watermark();
            format!(
                "note: {} is complete only through {watermark} ({})",
                dir.name(),
                local_time(watermark.ts())
            )
        });
        let corrupt_stores = self.dirs.iter().flat_map(|dir| {
            let damage = dir.store.corrupt_ranges().into_iter();
            damage.map(|corrupt| format!("note: {} is corrupt: {}", dir.name(), corrupt.problem))
        });
        notes.chain(corrupt_stores).collect()
    }

    /// What each store has.
    pub(super) fn holdings(&self) -> impl Iterator<Item = Holding> {
        self.dirs.iter().zip(&self.begins_after).map(|(dir, begins_after)| {
            let (safe_point, through) = (dir.store.safe_point(), dir.store.watermark());
            let range = Range { after: safe_point.max(*begins_after), through };
            Holding { name: dir.name(), range, gaps: dir.store.gaps() }
        })
    }

    /// The stores with captured records.
    pub(super) fn replicas(&self) -> impl Iterator<Item = Replica> {
        let captured =
            self.dirs.iter().zip(self.holdings()).filter(|(dir, _)| dir.store.captured_after().is_some());
        captured.map(|(dir, holding)| Replica {
            holding,
            safe_point: dir.store.safe_point(),
            is_running: false,
        })
    }

    /// The names of the stores' pumps.
    pub(super) fn node_ids(&self) -> impl Iterator<Item = NodeId> {
        self.dirs.iter().map(|dir| dir.store.node_id())
    }

    /// Returns the commit_ts up to which all stores are complete.
    pub(super) fn lowest_watermark(&self) -> CommitTs {
        self.dirs.iter().map(|dir| dir.store.watermark()).min().unwrap_or_default()
    }

    /// Finds the binlogs of `range` that are missing in the stores. `is_running` says which pumps are read over the network.
    pub(super) fn completeness(
        &self,
        range: Range,
        is_running: impl Fn(&NodeId) -> bool,
    ) -> CompletenessCheck {
        let mut after = range.after;
        let unread_pumps = self.pumps_without_store.iter().filter(|(_, pump, _)| !is_running(pump));
        let missing =
            unread_pumps.filter_map(|(known_by, pump, seen)| find_unread_pump(known_by, pump, *seen, range));
        let mut missing_binlogs: Vec<MissingBinlogs> = missing.collect();
        for dir in &self.dirs {
            let (holder, store) = (dir.name(), &dir.store);
            let (safe_point, watermark) = (store.safe_point(), store.watermark());
            if let Some(purged) = find_purged(&holder, range, safe_point) {
                after = after.max(safe_point);
                missing_binlogs.push(purged);
            }
            let gaps = store.gaps();
            missing_binlogs.extend(gaps.iter().filter_map(|gap| find_gap(&holder, range, safe_point, gap)));
            if watermark < range.through {
                let through = range.through;
                let error = Error::EndsAboveWatermark { holder: holder.clone(), watermark, through };
                let range = Range { after: watermark.max(range.after), through };
                let gap = SourceGap { holder, gap: Gap::new(range, "after the end of the store") };
                missing_binlogs.push(MissingBinlogs { gap, error });
            }
        }
        (Range { after, through: range.through }, missing_binlogs)
    }

    /// The TSOs after which the pumps received their first binlogs.
    pub(super) fn begins_after(&self) -> impl Iterator<Item = CommitTs> {
        self.begins_after.iter().copied()
    }

    /// Whether the store of this pump was given. A pump that lost its store starts again under its name with an empty one. Then the owner
    /// in the registry differs from the old store. Entries of the Go version of TiDB Binlog have no owner.
    pub(super) fn has_store_of(&self, pump: &NodeStatus) -> bool {
        let is_owner = |dir: &StoreDir| pump.owner().is_none_or(|uuid| uuid == dir.store.uuid().to_string());
        self.dirs.iter().any(|dir| dir.store.node_id() == pump.node_id && is_owner(dir))
    }

    /// The parts of `range` in which other pumps may have the same records.
    ///
    /// # Errors
    /// When the search panics.
    pub(super) async fn possible_duplicates(&self, range: Range) -> Result<Vec<Range>, Error> {
        let indexes: Vec<IndexDirectory> = self.dirs.iter().map(StoreDir::index).collect();
        let search = move || indexes.iter().flat_map(|index| possible_duplicates(index, range)).collect();
        let found = tokio::task::spawn_blocking(search).await;
        found.map_err(|_| Error::ReaderPanicked { position: range.after })
    }

    /// Starts a thread for each store that reads the records of `range` that `selection` needs. `None`: all.
    pub(super) fn open_feeds(&self, range: Range, selection: Option<&Arc<Selection>>) -> Vec<FeedMember> {
        let open = |dir: &StoreDir| FeedMember {
            id: dir.store.node_id(),
            feed: dir.open_feed(range, selection.cloned()),
            replica_gaps: dir.replica_gaps(),
        };
        self.dirs.iter().map(open).collect()
    }

    /// The schema history of all stores together.
    pub(super) fn schema_history(&self) -> Result<StoredSchema, Error> {
        let histories = self.dirs.iter().map(StoreDir::schema_history).collect::<Result<Vec<_>, _>>()?;
        let united = unite_schemas(histories)
            .map(|(objects, complete_version)| StoredSchema { objects, complete_version });
        united.map_err(|source| Error::ReadFailed { position: CommitTs::ZERO, source })
    }
}

/// A schema history from stores. It does not grow any more.
#[derive(Clone, Debug)]
pub(crate) struct StoredSchema {
    pub(super) objects: Vec<SchemaObject>,
    pub(super) complete_version: SchemaVersion,
}

impl SchemaSource for StoredSchema {
    fn versions(
        &self,
        after: SchemaVersion,
        needed_version: SchemaVersion,
        _: SchemaStart,
        _: Duration,
    ) -> BoxFuture<'_, Result<(Vec<SchemaObject>, SchemaVersion), PullError>> {
        let known = self.complete_version;
        let newer = self.objects.iter().filter(|object| object.schema_version > after.0);
        let history = match needed_version {
            needed if needed > known => Err(PullError::SchemaHistoryEnds { needed, known }),
            _ => Ok((newer.cloned().collect(), known)),
        };
        Box::pin(std::future::ready(history))
    }

    fn job(&self, job: JobId, _: Duration) -> BoxFuture<'_, Result<Option<Vec<SchemaObject>>, PullError>> {
        let is_job = |object: &&SchemaObject| object.kind == ObjectKind::Job as i32 && object.id == job.0;
        let objects: Vec<SchemaObject> = self.objects.iter().filter(is_job).cloned().collect();
        let answer =
            if objects.is_empty() { Err(PullError::DdlJobMissing { job }) } else { Ok(Some(objects)) };
        Box::pin(std::future::ready(answer))
    }
}

/// The TSO after which the pump of a store received its first binlog: the time when it was registered. If the pump registered again
/// and the store holds older records, returns the TSO just before its oldest record.
fn begins_after(store: &Store) -> Result<CommitTs, binlog_storage::Error> {
    if let Some(after) = store.captured_after() {
        return Ok(after);
    }
    let Some(registered) = store.get_meta(REGISTRATION_TS_KEY)? else { return Ok(CommitTs::ZERO) };
    let Ok(registered) = registered.as_ref().try_into().map(u64::from_be_bytes) else {
        return Ok(CommitTs::ZERO);
    };
    let registered = CommitTs::new(registered);
    let range = Range { after: store.safe_point(), through: registered.min(store.watermark()) };
    if range.is_empty() {
        return Ok(registered);
    }
    let first = store.scan(range)?.next_batch(1)?.into_iter().next();
    Ok(first.map_or(registered, |first| CommitTs::from(first.commit_ts.ts().prev()).min(registered)))
}

/// The pumps that one of the stores knows, but whose own store was not given.
fn pumps_without_store(dirs: &[StoreDir]) -> Result<Vec<(String, NodeId, Ts)>, Error> {
    let mut unread_pumps: Vec<(String, NodeId, Ts)> = Vec::new();
    for dir in dirs {
        let Some(bytes) = dir.store.get_meta(KnownPumps::STORE_KEY).map_err(|e| dir.store_error(e))? else {
            continue;
        };
        let known = KnownPumps::from_bytes(&bytes).ok_or_else(|| Error::UnusableStore {
            path: dir.path.clone(),
            why: "cannot read its list of the other pumps".to_owned(),
        })?;
        for (pump, seen) in known.iter() {
            if dirs.iter().any(|other| other.store.node_id() == *pump) {
                continue;
            }
            match unread_pumps.iter_mut().find(|(_, known, _)| known == pump) {
                Some((_, _, last)) => *last = seen.max(*last),
                None => unread_pumps.push((dir.name(), pump.clone(), seen)),
            }
        }
    }
    Ok(unread_pumps)
}

#[cfg(test)]
mod tests {
    use binlog_cluster::NodeState;
    use binlog_storage::Options;
    use binlog_types::SystemClock;

    use super::*;

    #[tokio::test]
    async fn a_pump_with_a_new_store_is_not_among_the_old_ones() {
        let dir = tempfile::tempdir().unwrap();
        let name = NodeId::new("pump-1").unwrap();
        let store =
            Store::open(dir.path(), Options::new(ClusterId(7), name.clone(), SystemClock::handle())).unwrap();
        let uuid = store.uuid().to_string();
        store.close().unwrap();
        let stores = Stores::open(&[dir.path().to_owned()], false).await.unwrap();
        let pump = NodeStatus::new(name, "h:1", NodeState::Online);
        assert!(stores.has_store_of(&pump) && stores.has_store_of(&pump.clone().owned_by(&uuid)));
        assert!(!stores.has_store_of(&pump.owned_by("another store")));
    }
}

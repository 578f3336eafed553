//! Reads the stores and archives of stopped pumps.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use binlog_archive::Archive;
use binlog_cluster::NodeStatus;
use binlog_index::Selection;
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_pump_client::{
    Error as PullError, FeedMember, HistoryPart, SchemaSource, SchemaStart, keep_oldest_snapshot,
    unite_schemas,
};
use binlog_types::{
    ClusterId, CommitTs, Gap, JobId, NodeId, Range, SchemaVersion, SourceGap, Ts, local_time,
};
use futures::future::BoxFuture;
use tempfile::TempDir;

use super::archive_ends::{OtherPumps, find_end, unexplained_gaps};
use super::replicas::Replica;
use super::store_dir::{OpenMode, StoreDir, find_archives};
use crate::error::Error;
use crate::holding::Holding;
use crate::missing_binlogs::{
    CompletenessCheck, MissingBinlogs, find_gap, find_purged, find_unread_pump, unread_pump,
};

/// The stores of several pumps of one cluster. There may be none.
#[derive(Debug, Default)]
pub(crate) struct Stores {
    pub(super) dirs: Vec<StoreDir>,
    /// Archives that are listed, but not opened yet.
    archives: Vec<Archive>,
    /// The temporary directory for the downloads from the archives. It is deleted on drop.
    _downloads: Option<TempDir>,
}

impl Stores {
    /// Opens each directory with [`StoreDir::open`]. Archives under URLs are only listed: see
    /// [`Stores::open_archives`].
    ///
    /// # Errors
    /// When one of the directories is not a store, is in use, or belongs to another cluster.
    pub(super) async fn open(
        paths: &[PathBuf],
        mode: OpenMode,
        after: CommitTs,
    ) -> Result<Self, Error> {
        let paths = paths.to_vec();
        run_blocking(move || {
            let mut stores = Stores::default();
            for path in &paths {
                match find_archives(path, after)? {
                    Some(archives) => stores.archives.extend(archives),
                    None => stores.add(StoreDir::open(path, mode)?)?,
                }
            }
            Ok(stores)
        })
        .await
    }

    /// Opens the listed archives, except the archives of running pumps: a running pump serves its
    /// archive itself.
    ///
    /// # Errors
    /// When an archive cannot be read, or belongs to another cluster.
    pub(super) async fn open_archives(
        mut self,
        others: OtherPumps,
        temp_dir: &Path,
    ) -> Result<Self, Error> {
        if self.archives.is_empty() {
            return Ok(self);
        }
        let downloads = binlog_fs::private_temp_dir(temp_dir, "binlog-").map_err(|error| {
            Error::InvalidSettings(format!(
                "cannot keep downloads in {}: {error}. Set -temp-dir",
                temp_dir.display()
            ))
        })?;
        run_blocking(move || {
            let mut archives_without_store = Vec::new();
            for archive in std::mem::take(&mut self.archives) {
                let is_its_store =
                    |dir: &StoreDir| !dir.is_archive() && dir.store().uuid() == archive.uuid();
                if let Some(index) = self.dirs.iter().position(is_its_store) {
                    self.dirs[index] =
                        self.dirs[index].clone().with_archive(archive, downloads.path())?;
                } else if !others.has_running_store(archive.uuid()) {
                    archives_without_store.push((self.dirs.len(), archive.is_final()));
                    self.add(StoreDir::of_archive(archive, downloads.path())?)?;
                }
            }
            for (index, is_final) in archives_without_store {
                self.dirs[index].end = find_end(&self.dirs[index], is_final, &self.dirs, &others);
            }
            Ok(Stores { _downloads: Some(downloads), ..self })
        })
        .await
    }

    fn add(&mut self, dir: StoreDir) -> Result<(), Error> {
        let ours = dir.store().cluster_id();
        let why = if let Some(first) =
            self.dirs.first().filter(|first| first.store().cluster_id() != ours)
        {
            let path = first.path.display();
            let theirs = first.store().cluster_id();
            format!("it belongs to cluster {ours}, but {path} to cluster {theirs}")
        } else if let Some(duplicate) =
            self.dirs.iter().find(|other| other.store().uuid() == dir.store().uuid())
        {
            format!("it is the same store as {}: name only one of them", duplicate.path.display())
        } else {
            self.dirs.push(dir);
            return Ok(());
        };
        Err(Error::UnusableStore { path: dir.path, why })
    }

    /// The cluster. None: there are no stores.
    pub(super) fn cluster(&self) -> Option<ClusterId> {
        self.dirs.first().map(|dir| dir.store().cluster_id())
    }

    pub(super) fn names(&self) -> impl Iterator<Item = String> {
        self.dirs.iter().map(StoreDir::name)
    }

    /// Returns notes for the user on stores that end before the others or are corrupt.
    pub(super) fn notes(&self) -> Vec<String> {
        let newest = self.dirs.iter().map(|dir| dir.store().watermark()).max().unwrap_or_default();
        let shorter_stores =
            self.dirs.iter().filter(|dir| dir.store().watermark() < newest && dir.end.is_none());
        let notes = shorter_stores.map(|dir| {
            let watermark = dir.store().watermark();
            format!(
                "note: {} is complete only through {watermark} ({})",
                dir.name(),
                local_time(watermark.ts())
            )
        });
        notes.chain(self.damage_notes()).collect()
    }

    /// Returns notes for the user on corrupt stores.
    pub(super) fn damage_notes(&self) -> impl Iterator<Item = String> {
        self.dirs.iter().flat_map(|dir| {
            let damage = dir.store().corrupt_ranges().into_iter();
            damage.map(|corrupt| format!("note: {} is corrupt: {}", dir.name(), corrupt.problem))
        })
    }

    /// Returns the range and the gaps of each store.
    pub(super) fn holdings(&self) -> impl Iterator<Item = Holding> {
        self.dirs.iter().map(|dir| {
            let holding = dir.holding();
            Holding {
                gaps: self.unexplained_gaps(holding.gaps, &dir.store().node_id(), dir.begins_after),
                ..holding
            }
        })
    }

    /// The stores with captured records.
    pub(super) fn replicas(&self) -> impl Iterator<Item = Replica> {
        let captured = self
            .dirs
            .iter()
            .zip(self.holdings())
            .filter(|(dir, _)| dir.store().captured_after().is_some());
        captured.map(|(dir, holding)| Replica {
            holding,
            begins_after: dir.begins_after,
            safe_point: dir.history.safe_point(),
            is_running: false,
            captured: dir.captured.clone(),
        })
    }

    /// The names of the stores' pumps.
    pub(super) fn node_ids(&self) -> impl Iterator<Item = NodeId> {
        self.dirs.iter().map(|dir| dir.store().node_id())
    }

    /// Returns the commit_ts up to which all stores are complete.
    pub(super) fn lowest_watermark(&self) -> CommitTs {
        self.holdings().map(|holding| holding.range.through).min().unwrap_or_default()
    }

    /// Finds the binlogs of `range` that are missing from the stores. `is_checked_by_caller`
    /// identifies the pumps that the caller checks itself, because they are running or are
    /// registered as offline.
    pub(super) fn completeness(
        &self,
        range: Range,
        is_checked_by_caller: impl Fn(&NodeId) -> bool,
    ) -> CompletenessCheck {
        let mut after = range.after;
        let mut missing_binlogs: Vec<MissingBinlogs> = Vec::new();
        for UnreadPump { id, known_by, last_seen, has_left } in pumps_without_store(&self.dirs) {
            if is_checked_by_caller(&id) {
                continue;
            }
            if has_left {
                missing_binlogs.extend(find_unread_pump(&known_by, &id, last_seen, range));
            } else {
                missing_binlogs.push(unread_pump(&known_by, &id, last_seen, range));
            }
        }
        for (dir, Holding { name: holder, gaps, .. }) in self.dirs.iter().zip(self.holdings()) {
            let safe_point = dir.history.safe_point();
            let watermark = dir.store().watermark();
            if let Some(purged) = find_purged(&holder, range, safe_point) {
                after = after.max(safe_point);
                missing_binlogs.push(purged);
            }
            missing_binlogs
                .extend(gaps.iter().filter_map(|gap| find_gap(&holder, range, safe_point, gap)));
            if watermark < range.through && dir.end.is_none() {
                let through = range.through;
                let error =
                    Error::EndsAboveWatermark { holder: holder.clone(), watermark, through };
                let range = Range { after: watermark.max(range.after), through };
                let gap = SourceGap { holder, gap: Gap::new(range, "after the end of the store") };
                missing_binlogs.push(MissingBinlogs { gap, error });
            }
        }
        CompletenessCheck { available: Range { after, through: range.through }, missing_binlogs }
    }

    /// The TSOs after which the pumps received their first binlogs.
    pub(super) fn begins_after(&self) -> impl Iterator<Item = CommitTs> {
        self.dirs.iter().map(|dir| dir.begins_after)
    }

    /// Whether the store of this pump was given.
    pub(super) fn has_store_of(&self, pump: &NodeStatus) -> bool {
        self.dirs.iter().any(|dir| dir.is_store_of(pump))
    }

    /// Returns the gaps of a pump, without the parts that the archives of its predecessors cover.
    pub(super) fn unexplained_gaps(
        &self,
        gaps: Vec<Gap>,
        pump: &NodeId,
        begins_after: CommitTs,
    ) -> Vec<Gap> {
        unexplained_gaps(gaps, pump, begins_after, &self.dirs)
    }

    /// Whether the newest store of this pump is an archive whose end is known.
    pub(super) fn has_ended_archive_of(&self, pump: &NodeId) -> bool {
        let of_pump = self.dirs.iter().filter(|dir| dir.store().node_id() == *pump);
        of_pump.max_by_key(|dir| dir.store().watermark()).is_some_and(|dir| dir.end.is_some())
    }

    /// The parts of `range` in which other pumps may have the same records.
    ///
    /// # Errors
    /// When the search panics.
    pub(super) async fn possible_duplicates(&self, range: Range) -> Result<Vec<Range>, Error> {
        let snapshots: Vec<_> = self.dirs.iter().map(|dir| dir.history.snapshot()).collect();
        // Cancels the search if this future is dropped.
        let caller = Arc::new(());
        let waiting = Arc::downgrade(&caller);
        let search = move || {
            let is_stopped = || waiting.strong_count() == 0;
            snapshots.iter().flat_map(|one| one.possible_duplicates(range, &is_stopped)).collect()
        };
        let found = tokio::task::spawn_blocking(search).await;
        found.map_err(|_| Error::ReaderPanicked { position: range.after })
    }

    /// Starts a thread for each store that reads the records of `range` that `selection` needs.
    /// Without a selection, the threads read all records. `is_read` chooses among the stores.
    pub(super) fn open_feeds(
        &self,
        range: Range,
        selection: Option<&Arc<Selection>>,
        is_read: impl Fn(usize) -> bool,
    ) -> Vec<FeedMember> {
        let open = |dir: &StoreDir| FeedMember {
            id: dir.store().node_id(),
            feed: dir.open_feed(range, selection.cloned()),
            replica_gaps: dir.replica_gaps(),
            captured: dir.captured.clone(),
        };
        let chosen = self.dirs.iter().enumerate().filter(|(position, _)| is_read(*position));
        chosen.map(|(_, dir)| open(dir)).collect()
    }

    /// The schema history of each store.
    pub(super) fn schema_histories(&self) -> Result<Vec<HistoryPart>, Error> {
        self.dirs.iter().map(StoreDir::schema_history).collect()
    }

    /// The schema history of all stores together.
    pub(super) fn schema_history(&self) -> Result<StoredSchema, Error> {
        let mut histories = self.schema_histories()?;
        if self.replicas().next().is_some() {
            keep_oldest_snapshot(&mut histories);
        }
        let united = unite_schemas(histories)
            .map(|(objects, complete_version)| StoredSchema { objects, complete_version });
        united.map_err(|source| Error::ReadFailed { position: CommitTs::ZERO, source })
    }
}

/// A fixed schema history that was read from stores.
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
        let history = if needed_version > known {
            Err(PullError::SchemaHistoryEnds { needed: needed_version, known })
        } else {
            Ok((newer.cloned().collect(), known))
        };
        Box::pin(std::future::ready(history))
    }

    fn job(
        &self,
        job: JobId,
        _: Duration,
    ) -> BoxFuture<'_, Result<Option<Vec<SchemaObject>>, PullError>> {
        let is_job =
            |object: &&SchemaObject| object.kind == ObjectKind::Job as i32 && object.id == job.0;
        let objects: Vec<SchemaObject> = self.objects.iter().filter(is_job).cloned().collect();
        let answer = if objects.is_empty() {
            Err(PullError::DdlJobMissing { job })
        } else {
            Ok(Some(objects))
        };
        Box::pin(std::future::ready(answer))
    }
}

async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    tokio::task::spawn_blocking(work)
        .await
        .unwrap_or(Err(Error::ReaderPanicked { position: CommitTs::ZERO }))
}

/// A pump that one of the stores lists as a peer, but whose own store was not given.
struct UnreadPump {
    id: NodeId,
    /// The name of a store that knows the pump.
    known_by: String,
    last_seen: Ts,
    /// Whether a store has refreshed its list of peers after `last_seen`, and found the pump
    /// offline or missing. Otherwise the pump may still run: a store refreshes that list only every
    /// five minutes.
    has_left: bool,
}

fn pumps_without_store(dirs: &[StoreDir]) -> Vec<UnreadPump> {
    let mut unread_pumps: Vec<UnreadPump> = Vec::new();
    for dir in dirs {
        for (id, last_seen) in dir.peers.iter() {
            if dirs.iter().any(|other| other.store().node_id() == *id) {
                continue;
            }
            let has_left = dir.peers_polled_at.ts() > last_seen;
            match unread_pumps.iter_mut().find(|known| known.id == *id) {
                Some(known) if (last_seen, has_left) > (known.last_seen, known.has_left) => {
                    known.last_seen = last_seen;
                    known.has_left = has_left;
                }
                Some(_) => {}
                None => {
                    unread_pumps.push(UnreadPump {
                        id: id.clone(),
                        known_by: dir.name(),
                        last_seen,
                        has_left,
                    });
                }
            }
        }
    }
    unread_pumps
}

#[cfg(test)]
mod tests {
    use binlog_cluster::NodeState;
    use binlog_storage::{Options, Store};
    use binlog_types::SystemClock;

    use super::*;

    #[tokio::test]
    async fn a_pump_with_a_new_store_is_not_among_the_old_ones() {
        let dir = tempfile::tempdir().unwrap();
        let name = NodeId::new("pump-1").unwrap();
        let store = Store::open(
            dir.path(),
            Options::new(ClusterId(7), name.clone(), SystemClock::handle()),
        )
        .unwrap();
        let uuid = store.uuid().to_string();
        store.close().unwrap();
        let stores = Stores::open(&[dir.path().to_owned()], OpenMode::Stopped, CommitTs::ZERO)
            .await
            .unwrap();
        let pump = NodeStatus::new(name, "h:1", NodeState::Online);
        assert!(stores.has_store_of(&pump) && stores.has_store_of(&pump.clone().owned_by(&uuid)));
        assert!(!stores.has_store_of(&pump.owned_by("another store")));
    }
}

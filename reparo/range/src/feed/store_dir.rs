//! Provides read-only access to the store of a stopped pump, its archive, or both.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use binlog_archive::{Archive, History, HistoryScan};
use binlog_cluster::NodeStatus;
use binlog_fs::ReadLock;
use binlog_index::{IndexDirectory, ScanBatch, Selection};
use binlog_object_store::BucketUrl;
use binlog_proto::store::{ScanResponse, SchemaObject};
use binlog_pump_client::{Error as PullError, Feed};
use binlog_storage::Store;
use binlog_types::{CommitTs, Gap, GapReason, KnownPumps, Range, SchemaVersion};
use prost::Message as _;
use tokio::sync::mpsc;

use super::tikv;
use crate::error::Error;
use crate::holding::Holding;

/// The approximate size of one read from a store.
const BATCH_BYTES: usize = 1 << 20;
/// The capacity of the channel to the stream, in batches.
const MAX_QUEUED_BATCHES: usize = 2;
/// How many times to retry a read while the bucket is unavailable. Each attempt takes several
/// seconds.
const MAX_RETRIES: u32 = 20;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The store of one pump, open for reading. While it is open, no pump can start on it.
#[derive(Clone, Debug)]
pub struct StoreDir {
    /// The directory of the store, or the URL of the archive.
    pub path: PathBuf,
    /// The store with its archive.
    pub history: History,
    /// The TSO after which the pump received its first binlog. 0: not known.
    pub(super) begins_after: CommitTs,
    /// The other pumps that this pump has seen in the registry, and when it last saw each.
    pub(super) peers: KnownPumps,
    pub(super) captured: binlog_catalog::CapturedTables,
    /// When the pump last refreshed the times in `peers`.
    pub(super) peers_polled_at: CommitTs,
    /// Set if the pump is known to have stopped permanently.
    pub(super) end: Option<ArchiveEnd>,
    /// Prevents a pump from starting on the store. `None` if only the archive is read.
    lock: Option<Arc<ReadLock>>,
}

/// What is known about the time after the last upload of a pump that has stopped permanently.
#[derive(Clone, Copy, Debug)]
pub(super) struct ArchiveEnd {
    /// The latest time at which the pump may have stopped. Binlogs between its watermark and this
    /// time are lost.
    pub(super) stopped_at: CommitTs,
    /// Up to this time, every binlog under the pump's name is in the archive or in one of its gaps.
    pub(super) explains_through: CommitTs,
    /// The highest watermark of the other pumps.
    pub(super) newest: CommitTs,
}

/// How to treat the unresolved prewrites in the store of a stopped pump.
#[derive(Clone, Copy, Debug)]
pub(super) enum OpenMode {
    /// The pump may start again and resolve the prewrites. The store ends at its watermark.
    Stopped,
    /// The pump will never start again. The prewrites become gaps, and the store ends at its last
    /// commit.
    Abandoned,
}

impl StoreDir {
    /// Opens a store, or the store in a pump's data directory.
    ///
    /// # Errors
    /// [`Error::UnusableStore`] if a pump is running on it or it is not a directory, and
    /// [`Error::StoreFailed`].
    pub(super) fn open(dir: &Path, mode: OpenMode) -> Result<Self, Error> {
        let inner = dir.join("binlog");
        let path = if inner.is_dir() { inner } else { dir.to_owned() };
        let unusable = |why: &str| Error::UnusableStore { path: path.clone(), why: why.to_owned() };
        if !path.is_dir() {
            return Err(unusable("it is not a directory"));
        }
        let lock = ReadLock::take(&path).map_err(|_| {
            unusable(
                "a pump is running on it: read its binlogs from the running pump (reparo -from \
                 pd://HOST:PORT, binlog-tools -from HOST:PORT), or stop it first",
            )
        })?;
        let store_error =
            |source| Error::StoreFailed { path: path.clone(), source: Box::new(source) };
        let store = match mode {
            OpenMode::Stopped => Store::open_read_only(&path),
            OpenMode::Abandoned => Store::open_abandoned(&path),
        };
        let store = store.map_err(store_error)?;
        let peers = store.get_meta(KnownPumps::STORE_KEY).map_err(store_error)?.unwrap_or_default();
        let peers = KnownPumps::from_bytes(&peers)
            .ok_or_else(|| unusable("cannot read its list of the other pumps"))?;
        let index = IndexDirectory::of_store(&path, store.uuid());
        Self::new(path, History::new(store, index), peers, Some(Arc::new(lock)))
    }

    /// Opens a data directory, or each archive under a URL.
    ///
    /// # Errors
    /// When a store or an archive cannot be read, or a pump is running on the store.
    pub fn open_all(path: &Path) -> Result<Vec<Self>, Error> {
        match find_archives(path, CommitTs::ZERO)? {
            None => Ok(vec![Self::open(path, OpenMode::Stopped)?]),
            Some(archives) => archives
                .into_iter()
                .map(|archive| Self::of_archive(archive, &std::env::temp_dir()))
                .collect(),
        }
    }

    pub(super) fn of_archive(archive: Archive, temp_dir: &Path) -> Result<Self, Error> {
        let path = archive.url().without_options().into();
        let peers = archive.peers();
        Self::new(path, archive.open(temp_dir)?, peers, None)
    }

    /// Attaches the store's archive, so that reads also find the archived records.
    pub(super) fn with_archive(self, archive: Archive, temp_dir: &Path) -> Result<Self, Error> {
        Self::new(self.path, archive.add_to(self.history, temp_dir), self.peers, self.lock)
    }

    fn new(
        path: PathBuf,
        history: History,
        peers: KnownPumps,
        lock: Option<Arc<ReadLock>>,
    ) -> Result<Self, Error> {
        let begins_after = history.begins_after().map_err(|error| match error {
            binlog_archive::Error::Store(source) => {
                Error::StoreFailed { path: path.clone(), source: Box::new(source) }
            }
            error => error.into(),
        })?;
        Ok(StoreDir {
            captured: history.captured_tables().map_err(|source| Error::StoreFailed {
                path: path.clone(),
                source: Box::new(source),
            })?,
            peers_polled_at: history.peers_polled_at(),
            path,
            history,
            begins_after,
            peers,
            end: None,
            lock,
        })
    }

    /// The store. If only the archive is read, it has no records.
    pub fn store(&self) -> &Store {
        self.history.store()
    }

    /// Whether only the archive is read.
    pub fn is_archive(&self) -> bool {
        self.lock.is_none()
    }

    /// Whether this is the store of a registered pump. A pump that lost its store restarts under
    /// the same name with an empty one, so the owner in the registry then differs from the old
    /// store's UUID. Entries written by the Go implementation have no owner.
    pub(super) fn is_store_of(&self, pump: &NodeStatus) -> bool {
        self.store().node_id() == pump.node_id
            && pump.owner().is_none_or(|uuid| uuid == self.store().uuid().to_string())
    }

    pub(super) fn name(&self) -> String {
        let pump = self.store().node_id();
        let kind = if self.is_archive() { "archive" } else { "store" };
        if pump.as_str() == tikv::NODE_NAME {
            return "TiKV".to_owned();
        }
        format!("{kind} {} of pump {pump}", self.path.display())
    }

    fn store_error(&self, source: binlog_storage::Error) -> Error {
        Error::StoreFailed { path: self.path.clone(), source: Box::new(source) }
    }

    /// Returns the range and the gaps of the store together with its archive.
    pub(super) fn holding(&self) -> Holding {
        let snapshot = self.history.snapshot();
        let watermark = self.store().watermark();
        let through = self.end.map_or(watermark, |end| end.newest);
        let lost = self.end.map(|end| Range { after: watermark, through: end.stopped_at });
        let lost = lost
            .filter(|lost| !lost.is_empty())
            .map(|lost| Gap::new(lost, "after the last upload of the pump"));
        let range = Range { after: snapshot.safe_point().max(self.begins_after), through };
        Holding {
            name: self.name(),
            range,
            gaps: snapshot.gaps().into_iter().chain(lost).collect(),
        }
    }

    /// Returns all ranges for which a replica's store has no records, or `None` if the pump is not
    /// in capture mode.
    pub(super) fn replica_gaps(&self) -> Option<Vec<Gap>> {
        let store = self.store();
        let snapshot = self.history.snapshot();
        let before = Range {
            after: CommitTs::ZERO,
            through: store.captured_after()?.max(snapshot.safe_point()),
        };
        let later = Range { after: store.watermark(), through: CommitTs::MAX };
        let outside = [before, later].map(|range| Gap { range, reason: GapReason::NotCaptured });
        Some(snapshot.gaps().into_iter().chain(outside).collect())
    }

    /// Starts a thread that reads the records of `range` that `selection` needs. Without a
    /// selection, it reads all records.
    pub(super) fn open_feed(&self, range: Range, selection: Option<Arc<Selection>>) -> Feed {
        let (sender, feed) = mpsc::channel(MAX_QUEUED_BATCHES);
        let dir = self.clone();
        tokio::task::spawn_blocking(move || {
            if let Err(error) = dir.send_records(range, selection, &sender) {
                // Sending fails if the receiver has been dropped, which is harmless.
                let _ = sender.blocking_send(Err(error));
            }
        });
        feed
    }

    fn send_records(
        &self,
        range: Range,
        selection: Option<Arc<Selection>>,
        out: &Sender,
    ) -> Result<(), PullError> {
        let snapshot = self.history.snapshot();
        let through = range.through.min(self.store().watermark());
        // A replica skips its purged records without an error, because another replica may have
        // them.
        let is_replica = self.store().captured_after().is_some();
        let kept_after = if is_replica { snapshot.safe_point() } else { CommitTs::ZERO };
        let mut after = range.after.min(through).max(kept_after);
        let through = through.max(kept_after);
        let mut scan = snapshot.scan(Range { after, through }, selection, false);
        loop {
            let batch =
                next_batch(&mut scan, out).map_err(|error| self.pull_error(after, error))?;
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

    fn pull_error(&self, after: CommitTs, error: binlog_archive::Error) -> PullError {
        let pump = self.store().node_id();
        let why = match error {
            binlog_archive::Error::Store(binlog_storage::Error::Purged { safe_point }) => {
                return PullError::Purged { pump, after, safe_point };
            }
            binlog_archive::Error::Store(error) => format!("{}: {error}", self.path.display()),
            error => error.to_string(),
        };
        PullError::InvalidResponse { pump, after, why }
    }

    /// The schema history in the store, and the version up to which it is complete.
    pub(super) fn schema_history(&self) -> Result<(Vec<SchemaObject>, SchemaVersion), Error> {
        let complete = self.store().schema_version();
        let ids =
            self.store().schema_ids(SchemaVersion(-1)).map_err(|error| self.store_error(error))?;
        let entries = ids.into_iter().filter_map(|id| self.store().schema_entry(id).transpose());
        let objects = entries.map(|entry| {
            let entry = entry.map_err(|error| self.store_error(error))?;
            SchemaObject::decode(entry.value).map(binlog_catalog::packed::pack).map_err(|error| {
                Error::UnusableStore {
                    path: self.path.clone(),
                    why: format!("schema object {} of kind {}: {error}", entry.id, entry.kind),
                }
            })
        });
        Ok((objects.collect::<Result<_, _>>()?, complete))
    }
}

type Sender = mpsc::Sender<Result<ScanResponse, PullError>>;

/// Reads the next batch. Retries transient errors of the bucket, unless the receiver of `out` is
/// gone.
fn next_batch(scan: &mut HistoryScan, out: &Sender) -> Result<ScanBatch, binlog_archive::Error> {
    for _ in 0..MAX_RETRIES {
        match scan.next_batch(BATCH_BYTES) {
            Err(error) if error.is_transient() && !out.is_closed() => {
                tracing::warn!("{error}; trying again")
            }
            result => return result,
        }
        std::thread::sleep(RETRY_PAUSE);
    }
    scan.next_batch(BATCH_BYTES)
}

/// Lists the archives under a URL, for ranges above `after`. `None`: the path is local.
pub(super) fn find_archives(path: &Path, after: CommitTs) -> Result<Option<Vec<Archive>>, Error> {
    let Some(text) = path.to_str().filter(|text| binlog_object_store::is_url(text)) else {
        return Ok(None);
    };
    let url: BucketUrl = text.parse().map_err(binlog_archive::Error::Bucket)?;
    let archives = Archive::find_all(&url, after)?;
    if archives.is_empty() {
        return Err(Error::InvalidSettings(format!(
            "{} has no archive of a pump",
            url.without_options()
        )));
    }
    Ok(Some(archives))
}

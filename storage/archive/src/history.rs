//! A pump's *history*: the records in its local store, together with the older ones in its archive
//! in object storage, which are read as one log. Not to be confused with the schema history.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::CapturedTables;
use binlog_index::IndexDirectory;
use binlog_object_store::Bucket;
use binlog_storage::Store;
use binlog_types::{CommitTs, REGISTRATION_TS_KEY, Range};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::cache::Cache;
use crate::catalog::Catalog;
use crate::{Error, names};

/// The key under which a store remembers the range of each archive that it has written to, by URL.
const ARCHIVED_RANGES_KEY: &str = "archived-ranges";
/// The key for the time at which the pump last refreshed its list of the other pumps.
const PEERS_POLLED_KEY: &str = "peers-polled-at";
/// How long the store keeps the schema history for an archive that it no longer writes to: a year.
const MAX_ARCHIVE_PAUSE: Duration = Duration::from_secs(365 * 24 * 3600);

/// All records of one pump. Cheap to clone.
#[derive(Clone, Debug)]
pub struct History {
    pub(crate) store: Store,
    pub(crate) index: IndexDirectory,
    pub(crate) archive: Option<Arc<SharedArchive>>,
}

#[derive(Debug)]
pub(crate) struct SharedArchive {
    pub(crate) cache: Cache,
    /// The latest catalog, or `None` if the bucket has not answered yet.
    pub(crate) catalog: Mutex<Option<Arc<Catalog>>>,
    /// The archive's range as the store had saved it at startup. It is the fallback while there is
    /// no catalog.
    pub(crate) remembered: Option<Range>,
}

/// The tables that a store's records cover.
///
/// # Errors
/// When the store cannot be read.
pub fn captured_tables_of(store: &Store) -> Result<CapturedTables, binlog_storage::Error> {
    if store.captured_after().is_none() {
        return Ok(CapturedTables::default());
    }
    let Some(bytes) = store.captured_tables()? else {
        return Ok(CapturedTables::default());
    };
    let position = "the list of the captured tables".to_owned();
    CapturedTables::from_bytes(&bytes)
        .map_err(|problem| binlog_storage::Error::Corrupt { position, problem })
}

impl History {
    /// The history of a store without an archive.
    pub fn new(store: Store, index: IndexDirectory) -> Self {
        History { store, index, archive: None }
    }

    /// Adds the store's archive under `prefix`. It can be read once an
    /// [`Archiver`](crate::Archiver) has connected. Temporary files go to `temp_dir`.
    #[must_use]
    pub fn with_archive(self, prefix: &Bucket, temp_dir: &Path) -> Self {
        let cache = Cache::new(
            prefix.folder(&names::folder(self.store.uuid())),
            self.store.origin(),
            temp_dir,
        );
        self.with_cache(cache, None)
    }

    pub(crate) fn with_cache(self, cache: Cache, catalog: Option<Arc<Catalog>>) -> Self {
        let remembered = self.remembered_ranges().remove(&cache.bucket.url().without_options());
        let archive = SharedArchive { cache, catalog: Mutex::new(catalog), remembered };
        History { archive: Some(Arc::new(archive)), ..self }
    }

    /// The store.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The tables that the history's records cover.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn captured_tables(&self) -> Result<CapturedTables, binlog_storage::Error> {
        match (captured_tables_of(&self.store)?, self.catalog()) {
            (stored, Some(catalog)) if stored.is_everything() => {
                Ok(catalog.manifest.captured_tables.clone())
            }
            (stored, _) => Ok(stored),
        }
    }

    /// The index of the store.
    pub fn index(&self) -> &IndexDirectory {
        &self.index
    }

    pub(crate) fn catalog(&self) -> Option<Arc<Catalog>> {
        self.archive.as_ref()?.catalog.lock().clone()
    }

    /// Records at or below this commit_ts are neither in the store nor in the archive.
    pub fn safe_point(&self) -> CommitTs {
        self.snapshot().safe_point()
    }

    /// The range of the archive. `None`: there is no archive, or the bucket has not answered yet.
    pub fn archived_range(&self) -> Option<Range> {
        Some(self.catalog()?.manifest.range)
    }

    /// The archive's range as last recorded in the store, or `None` if the store has never written
    /// to this archive.
    pub fn last_archived_range(&self) -> Option<Range> {
        self.remembered_ranges().remove(&self.archive_url()?)
    }

    /// The position from which archives need the schema history. Each upload copies the whole
    /// schema history from the store, so the store must keep it. Archives that are turned off count
    /// too, because they may be turned on again.
    pub fn schema_needed_after(&self) -> CommitTs {
        let url = self.archive_url();
        let limit = self.store.safe_point().ts().minus_millis(MAX_ARCHIVE_PAUSE.as_millis() as u64);
        let ranges = self.remembered_ranges().into_iter();
        let needed = ranges
            .filter(|(other, range)| Some(other) == url.as_ref() || range.through.ts() > limit);
        needed.map(|(_, range)| range.after).min().unwrap_or(CommitTs::MAX)
    }

    fn archive_url(&self) -> Option<String> {
        Some(self.archive.as_ref()?.cache.bucket.url().without_options())
    }

    fn remembered_ranges(&self) -> BTreeMap<String, Range> {
        self.read_meta(ARCHIVED_RANGES_KEY)
    }

    pub(crate) fn remember_range(&self, range: Range) -> Result<(), binlog_storage::Error> {
        let mut ranges = self.remembered_ranges();
        if let Some(url) = self.archive_url() {
            ranges.insert(url, range);
        }
        self.write_meta(ARCHIVED_RANGES_KEY, &ranges)
    }

    /// When the pump last refreshed its list of the other pumps. A peer that was last seen before
    /// this time had left the cluster by then.
    pub fn peers_polled_at(&self) -> CommitTs {
        let archived = self.catalog().map(|catalog| catalog.manifest.peers_polled_at);
        archived.unwrap_or_default().max(self.read_meta(PEERS_POLLED_KEY))
    }

    /// Saves the time of the last poll. Call this after the list of peers is stored.
    ///
    /// # Errors
    /// As [`Store::put_meta`].
    pub fn set_peers_polled_at(&self, time: CommitTs) -> Result<(), binlog_storage::Error> {
        self.write_meta(PEERS_POLLED_KEY, &time)
    }

    fn read_meta<T: DeserializeOwned + Default>(&self, key: &str) -> T {
        self.store
            .get_meta(key)
            .ok()
            .flatten()
            .and_then(|bytes| serde_json::from_slice(&bytes).ok())
            .unwrap_or_default()
    }

    fn write_meta(&self, key: &str, value: &impl Serialize) -> Result<(), binlog_storage::Error> {
        self.store
            .put_meta(key, &serde_json::to_vec(value).expect("the value has only texts as keys"))
    }

    /// The TSO after which the pump received its first binlog, or 0 if unknown.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn begins_after(&self) -> Result<CommitTs, Error> {
        let archived =
            self.catalog().map_or(CommitTs::ZERO, |catalog| catalog.manifest.begins_after);
        let known = [archived, store_begins_after(&self.store)?]
            .into_iter()
            .filter(|ts| *ts > CommitTs::ZERO);
        Ok(known.min().unwrap_or_default())
    }
}

/// The time when the pump was registered. If it registered again and the store has older records,
/// the TSO just before the oldest one.
fn store_begins_after(store: &Store) -> Result<CommitTs, binlog_storage::Error> {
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
    Ok(first
        .map_or(registered, |first| CommitTs::from(first.commit_ts.ts().prev()).min(registered)))
}

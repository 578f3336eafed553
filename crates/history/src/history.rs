//! A store together with its archive.

use std::path::Path;
use std::sync::Arc;

use binlog_bucket::Bucket;
use binlog_index::IndexDirectory;
use binlog_storage::Store;
use binlog_types::{CommitTs, REGISTRATION_TS_KEY, Range};
use parking_lot::Mutex;

use crate::cache::Cache;
use crate::catalog::Catalog;
use crate::{Error, Snapshot, names};

/// The key under which a store remembers the range of its archive, for times when the bucket does not answer.
const ARCHIVED_RANGE_KEY: &str = "archived-range";

/// All records of one pump. Cheap to clone.
#[derive(Clone, Debug)]
pub struct History {
    store: Store,
    pub(crate) index: IndexDirectory,
    pub(crate) archive: Option<Arc<SharedArchive>>,
}

#[derive(Debug)]
pub(crate) struct SharedArchive {
    pub(crate) cache: Cache,
    /// `None`: the bucket has not answered yet.
    pub(crate) catalog: Mutex<Option<Arc<Catalog>>>,
    /// What the store remembered at the start.
    pub(crate) remembered: Option<Range>,
}

impl History {
    /// The history of a store without an archive.
    pub fn new(store: Store, index: IndexDirectory) -> Self {
        History { store, index, archive: None }
    }

    /// Adds the store's archive under `prefix`. It can be read once an [`Archiver`](crate::Archiver) has connected. Temporary
    /// files go to `temp_dir`.
    #[must_use]
    pub fn with_archive(self, prefix: &Bucket, temp_dir: &Path) -> Self {
        let cache =
            Cache::new(prefix.folder(&names::folder(self.store.uuid())), self.store.origin(), temp_dir);
        self.with_cache(cache, None)
    }

    pub(crate) fn with_cache(self, cache: Cache, catalog: Option<Arc<Catalog>>) -> Self {
        let archive =
            SharedArchive { cache, catalog: Mutex::new(catalog), remembered: self.last_archived_range() };
        History { archive: Some(Arc::new(archive)), ..self }
    }

    /// The store.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The index of the store.
    pub fn index(&self) -> &IndexDirectory {
        &self.index
    }

    /// What the history has now.
    pub fn snapshot(&self) -> Snapshot {
        // Read the safe point first. GC moves it after the catalog has the records.
        let stored_after = self.store.safe_point();
        Snapshot { history: self.clone(), stored_after, catalog: self.catalog() }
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

    /// The range that the store has last archived, even if it has no archive now.
    pub fn last_archived_range(&self) -> Option<Range> {
        serde_json::from_slice(&self.store.get_meta(ARCHIVED_RANGE_KEY).ok()??).ok()
    }

    pub(crate) fn remember_range(&self, range: Range) -> Result<(), Error> {
        let bytes = serde_json::to_vec(&range).expect("a range is two numbers");
        Ok(self.store.put_meta(ARCHIVED_RANGE_KEY, &bytes)?)
    }

    /// The TSO after which the pump received its first binlog. 0: not known.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn begins_after(&self) -> Result<CommitTs, Error> {
        let archived = self.catalog().map_or(CommitTs::ZERO, |catalog| catalog.manifest.begins_after);
        let known =
            [archived, store_begins_after(&self.store)?].into_iter().filter(|ts| *ts > CommitTs::ZERO);
        Ok(known.min().unwrap_or_default())
    }
}

/// The time when the pump was registered. If it registered again and the store has older records, the TSO just before the
/// oldest one.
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
    Ok(first.map_or(registered, |first| CommitTs::from(first.commit_ts.ts().prev()).min(registered)))
}

//! Downloads segments, and caches the most recently used ones on the disk.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

use binlog_object_store::Bucket;
use binlog_storage::{ErrorKind, ImportedRecords, Origin};
use parking_lot::Mutex;
use tempfile::TempDir;

use crate::Error;
use crate::names::Name;
use crate::objects::Listed;

const SEGMENT_FILE: &str = "segment";
const MAX_BYTES: u64 = 512 << 20;
/// The maximum number of cached segments. Each is an open RocksDB database, which holds file
/// descriptors.
const MAX_SEGMENTS: usize = 8;

/// The objects of one archive on the local disk. The limits do not count the segments that scans
/// have open: each scan holds the one that it reads, and the next.
#[derive(Debug)]
pub(crate) struct Cache {
    pub(crate) bucket: Bucket,
    origin: Origin,
    /// Where the temporary directories are.
    parent: PathBuf,
    /// The segment that was used last is at the back.
    segments: Mutex<VecDeque<(Listed, ImportedRecords)>>,
}

impl Cache {
    pub(crate) fn new(bucket: Bucket, origin: Origin, parent: &Path) -> Self {
        Cache { bucket, origin, parent: parent.to_owned(), segments: Mutex::default() }
    }

    pub(crate) fn temporary_dir(&self) -> Result<TempDir, Error> {
        binlog_fs::private_temp_dir(&self.parent, "archive-").map_err(Error::file(&self.parent))
    }

    pub(crate) fn download(&self, name: Name, path: &Path) -> Result<(), Error> {
        let mut reader = BufReader::with_capacity(1 << 20, self.bucket.reader(&name.to_string())?);
        let copied = File::create(path).and_then(|mut file| io::copy(&mut reader, &mut file));
        copied.map(drop).map_err(Error::file(path))
    }

    pub(crate) fn has(&self, name: Name) -> bool {
        self.segments.lock().iter().any(|(cached, _)| cached.name == name)
    }

    /// Downloads a segment into a directory of its own.
    pub(crate) fn download_segment(&self, name: Name) -> Result<TempDir, Error> {
        let dir = self.temporary_dir()?;
        self.download(name, &dir.path().join(SEGMENT_FILE))?;
        Ok(dir)
    }

    /// Opens a segment with records. The caller may have downloaded it already.
    pub(crate) fn open_segment(
        &self,
        segment: Listed,
        downloaded: Option<TempDir>,
    ) -> Result<ImportedRecords, Error> {
        let records = match self.take(segment.name) {
            Some(records) => records,
            None => {
                let dir = downloaded.map_or_else(|| self.download_segment(segment.name), Ok)?;
                let file = dir.path().join(SEGMENT_FILE);
                ImportedRecords::open(dir, &file, self.origin.clone(), segment.name.range())
                    .map_err(|error| self.evict_if_damaged(segment.name, error))?
            }
        };
        // Closing a database takes time, so do it without the lock.
        let mut evicted = Vec::new();
        let mut segments = self.segments.lock();
        segments.push_back((segment, records.clone()));
        while segments.len() > MAX_SEGMENTS
            || segments.iter().map(|(cached, _)| cached.size).sum::<u64>() > MAX_BYTES
        {
            evicted.extend(segments.pop_front());
        }
        drop(segments);
        Ok(records)
    }

    fn take(&self, name: Name) -> Option<ImportedRecords> {
        let mut segments = self.segments.lock();
        let index = segments.iter().position(|(cached, _)| cached.name == name)?;
        segments.remove(index).map(|(_, records)| records)
    }

    /// If `error` indicates corruption, evicts the object from the cache, because an operator may
    /// repair it in the bucket. The returned error then names the object.
    pub(crate) fn evict_if_damaged(&self, name: Name, error: binlog_storage::Error) -> Error {
        if error.kind() != ErrorKind::Corrupted {
            return error.into();
        }
        self.take(name);
        let problem = match error {
            binlog_storage::Error::Corrupt { problem, .. } => problem,
            other => other.to_string(),
        };
        // The message of RocksDB ends with the path of our temporary file, which means nothing to
        // the user.
        let problem = problem.split(" in /").next().unwrap_or_default().trim().to_owned();
        Error::Damaged { url: self.bucket.url().join(&name.to_string()).without_options(), problem }
    }
}

//! Downloads the index files of an archive when a scan asks for them.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

use binlog_index::{FileId, IndexSource, Level};
use binlog_types::{Range, StoreUuid};
use parking_lot::Mutex;
use tempfile::TempDir;

use crate::Error;
use crate::catalog::Catalog;
use crate::history::SharedArchive;
use crate::names::{Kind, Name};

/// Each file costs one request, and this many files take about half of [`MAX_BYTES`].
const FILES_PER_WINDOW: usize = 48;
/// The disk budget of one scan.
const MAX_BYTES: u64 = 128 << 20;
const MAX_FILES: usize = 1000;

/// The index of an archive, for one scan.
#[derive(Debug)]
pub(crate) struct IndexFiles {
    store: StoreUuid,
    archive: Arc<SharedArchive>,
    catalog: Arc<Catalog>,
    downloads: Mutex<Downloads>,
    /// The error of the last download, if it was transient.
    outage: Mutex<Option<Error>>,
}

#[derive(Debug, Default)]
struct Downloads {
    dir: Option<TempDir>,
    /// The oldest is at the front.
    files: VecDeque<Download>,
}

#[derive(Debug)]
struct Download {
    path: PathBuf,
    bytes: u64,
}

impl IndexFiles {
    pub(crate) fn new(
        store: StoreUuid,
        archive: Arc<SharedArchive>,
        catalog: Arc<Catalog>,
    ) -> Self {
        IndexFiles {
            store,
            archive,
            catalog,
            downloads: Mutex::default(),
            outage: Mutex::default(),
        }
    }

    /// Returns the error that has made a file unavailable, and allows downloads again.
    pub(crate) fn check(&self) -> Result<(), Error> {
        self.outage.lock().take().map_or(Ok(()), Err)
    }

    fn download(&self, name: Name) -> Result<PathBuf, Error> {
        let Downloads { dir, files } = &mut *self.downloads.lock();
        let dir = match dir {
            Some(dir) => dir,
            None => dir.insert(self.archive.cache.temporary_dir()?),
        };
        let path = dir.path().join(name.to_string());
        if files.iter().any(|file| file.path == path) {
            return Ok(path);
        }
        while (files.len() >= MAX_FILES
            || files.iter().map(|file| file.bytes).sum::<u64>() > MAX_BYTES)
            && let Some(oldest) = files.pop_front()
        {
            std::fs::remove_file(&oldest.path).map_err(Error::file(&oldest.path))?;
        }
        self.archive.cache.download(name, &path)?;
        let bytes = path.metadata().map_err(Error::file(&path))?.len();
        files.push_back(Download { path: path.clone(), bytes });
        Ok(path)
    }
}

impl IndexSource for IndexFiles {
    fn store(&self) -> StoreUuid {
        self.store
    }

    fn ranges_in(&self, level: Level, range: Range) -> Vec<Range> {
        self.catalog.objects.ranges_in(Kind::of_index(level), range)
    }

    fn fetch(&self, file: FileId) -> Result<PathBuf, binlog_index::Error> {
        if self.outage.lock().is_some() {
            return Err(binlog_index::Error::Unavailable);
        }
        let name = Name::of_range(Kind::of_index(file.level), file.range);
        self.download(name).map_err(|error| {
            if error.is_transient() {
                *self.outage.lock() = Some(error);
                return binlog_index::Error::Unavailable;
            }
            binlog_index::Error::Damaged {
                path: name.to_string().into(),
                problem: error.to_string(),
            }
        })
    }

    fn files_per_window(&self) -> usize {
        FILES_PER_WINDOW
    }
}

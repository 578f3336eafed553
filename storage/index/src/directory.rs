//! The directory with the index files of a store. The name of each file says which range it covers:
//! `AFTER-THROUGH.index`. The summaries have the same names, in `hours/` and `days/`.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use binlog_fs::replace_file;
use binlog_types::{CommitTs, Range, StoreUuid};

use crate::error::Error;
use crate::file_list::{EXTENSION, FileList};
use crate::format::{self, FileCounts, IndexFile, Outline};
use crate::source::{self, FileId, IndexSource, Level};

pub(crate) const EVERYTHING: Range = Range { after: CommitTs::ZERO, through: CommitTs::MAX };

/// Even a cold network disk can open this many files well before a client times out.
const FILES_PER_WINDOW: usize = 2048;

/// The index files of a store. Clones share the cached file list.
#[derive(Clone, Debug)]
pub struct IndexDirectory {
    store: StoreUuid,
    /// The level that the methods read and write.
    level: Level,
    /// In the order of [`Level::ALL`].
    lists: Arc<[FileList; 3]>,
}

impl IndexDirectory {
    /// The index of the store in `store_path`. The index directory is next to the store:
    /// `DATA-DIR/index` for `DATA-DIR/binlog`. It need not exist.
    pub fn of_store(store_path: &Path, store: StoreUuid) -> Self {
        IndexDirectory::new(store_path.with_file_name("index"), store)
    }

    /// The index files of a store in any directory.
    pub fn new(path: PathBuf, store: StoreUuid) -> Self {
        let dirs = [path.clone(), path.join("hours"), path.join("days")];
        IndexDirectory { store, level: Level::Blocks, lists: Arc::new(dirs.map(FileList::new)) }
    }

    /// The directory of another level.
    #[must_use]
    pub fn at(&self, level: Level) -> IndexDirectory {
        IndexDirectory { level, ..self.clone() }
    }

    fn list(&self) -> &FileList {
        &self.lists[self.level as usize]
    }

    /// The ranges of the files, in order. Empty if the directory cannot be read.
    pub fn ranges(&self) -> Vec<Range> {
        self.files(EVERYTHING).unwrap_or_default()
    }

    /// The path of the file that covers `range`.
    pub fn path_of(&self, range: Range) -> PathBuf {
        self.path().join(format!(
            "{:020}-{:020}.{EXTENSION}",
            range.after.raw(),
            range.through.raw()
        ))
    }

    /// The directory that contains this level's files.
    pub(crate) fn path(&self) -> &Path {
        self.list().dir()
    }

    /// The total size of the files, in bytes.
    pub fn size(&self) -> u64 {
        self.lists
            .iter()
            .map(FileList::dir)
            .flat_map(fs::read_dir)
            .flatten()
            .flatten()
            .filter_map(|entry| entry.metadata().ok())
            .map(|metadata| metadata.len())
            .sum()
    }

    /// The ranges of the files that overlap `range`, in order.
    pub(crate) fn files(&self, range: Range) -> Result<Vec<Range>, Error> {
        self.list().overlapping(range).map_err(Error::file(self.path()))
    }

    pub(crate) fn open(&self, range: Range) -> Result<IndexFile, Error> {
        source::open(self, FileId { level: self.level, range })
    }

    /// Writes a file atomically: a crash never leaves a partial index file.
    pub(crate) fn write(
        &self,
        mut outline: Outline,
        counts: &FileCounts,
        filters: &[u8],
    ) -> Result<(), Error> {
        outline.store_uuid = self.store.0.to_vec();
        let range =
            Range { after: CommitTs::new(outline.after), through: CommitTs::new(outline.through) };
        let path = self.path_of(range);
        let bytes = format::encode(&outline, counts, filters)
            .map_err(|problem| Error::damaged(&path, problem))?;
        fs::create_dir_all(self.path()).map_err(Error::file(self.path()))?;
        self.list().change(|| {
            replace_file(&path, &bytes).map_err(Error::file(&path))?;
            self.list().insert(range);
            Ok(())
        })
    }

    /// Deletes the files for which `is_obsolete` is true.
    pub(crate) fn remove_files(&self, is_obsolete: impl Fn(Range) -> bool) -> Result<(), Error> {
        let mut obsolete = self.files(EVERYTHING)?;
        obsolete.retain(|range| is_obsolete(*range));
        if obsolete.is_empty() {
            return Ok(());
        }
        self.list().change(|| {
            self.list().remove(&obsolete);
            obsolete.iter().try_for_each(|range| remove(&self.path_of(*range)))
        })
    }

    /// Deletes temporary files left by a crashed indexer, and invalidates the cached file list.
    pub(crate) fn recover(&self) -> Result<(), Error> {
        self.list().forget();
        let Ok(entries) = fs::read_dir(self.path()) else { return Ok(()) };
        let mut unfinished = entries
            .flatten()
            .map(|entry| entry.path())
            .filter(|path| path.extension().is_some_and(|e| e == "tmp"));
        unfinished.try_for_each(|path| remove(&path))
    }
}

impl IndexSource for IndexDirectory {
    fn store(&self) -> StoreUuid {
        self.store
    }

    fn ranges_in(&self, level: Level, range: Range) -> Vec<Range> {
        self.at(level).files(range).unwrap_or_else(|error| {
            tracing::warn!(%error, "reading without the index");
            Vec::new()
        })
    }

    fn fetch(&self, file: FileId) -> Result<PathBuf, Error> {
        let directory = self.at(file.level);
        let path = directory.path_of(file.range);
        if !path.exists() {
            directory.list().remove(&[file.range]);
        }
        Ok(path)
    }

    fn files_per_window(&self) -> usize {
        FILES_PER_WINDOW
    }
}

/// Deletes a file if it still exists.
fn remove(path: &Path) -> Result<(), Error> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Error::file(path)(error)),
        _ => Ok(()),
    }
}

//! The directory with the index files of a store. The name of each file says which range it covers:
//! `AFTER-THROUGH.index`. The summaries have the same names, in the subdirectory `hours`.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use binlog_disk::replace_file;
use binlog_types::{CommitTs, Range, StoreUuid};

use crate::error::Error;
use crate::file_list::{EXTENSION, FileList, overlaps_any};
use crate::format::{self, FileCounts, IndexFile, Outline};

pub(crate) const EVERYTHING: Range = Range { after: CommitTs::ZERO, through: CommitTs::MAX };

const SUMMARIES: &str = "hours";

/// The index files of a store. Clones share one list of them.
#[derive(Clone, Debug)]
pub struct IndexDirectory {
    path: PathBuf,
    store: StoreUuid,
    list: Arc<FileList>,
    summary_list: Arc<FileList>,
}

/// A file, or a summary of several ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileId {
    pub(crate) range: Range,
    pub(crate) is_summary: bool,
}

impl FileId {
    pub(crate) fn file(range: Range) -> Self {
        FileId { range, is_summary: false }
    }

    pub(crate) fn summary(range: Range) -> Self {
        FileId { range, is_summary: true }
    }
}

impl IndexDirectory {
    /// The index of the store in `store_path`. The index directory is next to the store:
    /// `DATA-DIR/index` for `DATA-DIR/binlog`. It need not exist.
    pub fn of_store(store_path: &Path, store: StoreUuid) -> Self {
        IndexDirectory::new(store_path.with_file_name("index"), store)
    }

    /// The index files of a store in any directory.
    pub fn new(path: PathBuf, store: StoreUuid) -> Self {
        let list = Arc::new(FileList::new(path.clone()));
        let summary_list = Arc::new(FileList::new(path.join(SUMMARIES)));
        IndexDirectory { path, store, list, summary_list }
    }

    /// The directory of the summaries.
    pub(crate) fn summaries(&self) -> IndexDirectory {
        let list = Arc::clone(&self.summary_list);
        IndexDirectory { list, ..IndexDirectory::new(self.path.join(SUMMARIES), self.store) }
    }

    pub(crate) fn directory_of(&self, file: FileId) -> IndexDirectory {
        if file.is_summary { self.summaries() } else { self.clone() }
    }

    /// The fewest files that describe `range`, in order: summaries, and files where there is none.
    pub(crate) fn overview(&self, range: Range) -> Result<Vec<FileId>, Error> {
        let summaries = self.summaries().files(range)?;
        let files = self.files(range)?.into_iter().filter(|file| !overlaps_any(&summaries, *file));
        let mut overview: Vec<FileId> = files.map(FileId::file).collect();
        overview.extend(summaries.into_iter().map(FileId::summary));
        overview.sort_by_key(|file| file.range.after);
        Ok(overview)
    }

    /// The ranges of the files, in order. Empty if the directory cannot be read.
    pub fn ranges(&self) -> Vec<Range> {
        self.files(EVERYTHING).unwrap_or_default()
    }

    /// The path of the file that covers `range`.
    pub fn path_of(&self, range: Range) -> PathBuf {
        self.path.join(format!("{:020}-{:020}.{EXTENSION}", range.after.raw(), range.through.raw()))
    }

    pub(crate) fn store(&self) -> StoreUuid {
        self.store
    }

    /// Where the files are.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// The total size of the files, in bytes.
    pub fn size(&self) -> u64 {
        let dirs = [self.path.clone(), self.path.join(SUMMARIES)];
        dirs.iter()
            .flat_map(fs::read_dir)
            .flatten()
            .flatten()
            .filter_map(|entry| entry.metadata().ok())
            .map(|metadata| metadata.len())
            .sum()
    }

    /// The ranges of the files that overlap `range`, in order.
    pub(crate) fn files(&self, range: Range) -> Result<Vec<Range>, Error> {
        self.list.overlapping(range).map_err(Error::file(&self.path))
    }

    pub(crate) fn open(&self, range: Range) -> Result<IndexFile, Error> {
        let path = self.path_of(range);
        IndexFile::open(&path, self.store, range).inspect_err(|_| {
            if !path.exists() {
                self.list.remove(&[range]);
            }
        })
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
        fs::create_dir_all(&self.path).map_err(Error::file(&self.path))?;
        self.list.change(|| {
            replace_file(&path, &bytes).map_err(Error::file(&path))?;
            self.list.insert(range);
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
        self.list.change(|| {
            self.list.remove(&obsolete);
            obsolete.iter().try_for_each(|range| remove(&self.path_of(*range)))
        })
    }

    /// Deletes the temporary files of a killed indexer, and reads the list of files again.
    pub(crate) fn recover(&self) -> Result<(), Error> {
        self.list.forget();
        let Ok(entries) = fs::read_dir(&self.path) else { return Ok(()) };
        let mut unfinished = entries
            .flatten()
            .map(|entry| entry.path())
            .filter(|path| path.extension().is_some_and(|e| e == "tmp"));
        unfinished.try_for_each(|path| remove(&path))
    }
}

/// Deletes a file that may be gone already.
fn remove(path: &Path) -> Result<(), Error> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Error::file(path)(error)),
        _ => Ok(()),
    }
}

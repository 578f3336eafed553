//! The directory with the index files of a store. The name of each file says which range it covers:
//! `AFTER-THROUGH.index`.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use binlog_disk::replace_file;
use binlog_types::{CommitTs, Range, StoreUuid};

use crate::error::Error;
use crate::format::{self, FileCounts, IndexFile, Outline};

const EXTENSION: &str = "index";

/// The index files of a store.
#[derive(Clone, Debug)]
pub struct IndexDirectory {
    path: PathBuf,
    store: StoreUuid,
}

/// An index file's path, and the range in its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileName {
    pub(crate) range: Range,
    pub(crate) path: PathBuf,
}

impl IndexDirectory {
    /// The index of the store in `store_path`. The index directory is next to the store:
    /// `DATA-DIR/index` for `DATA-DIR/binlog`. It need not exist.
    pub fn of_store(store_path: &Path, store: StoreUuid) -> Self {
        IndexDirectory { path: store_path.with_file_name("index"), store }
    }

    /// The index files of a store in any directory.
    pub fn new(path: PathBuf, store: StoreUuid) -> Self {
        IndexDirectory { path, store }
    }

    /// The ranges of the files, in order. Empty if the directory cannot be read.
    pub fn ranges(&self) -> Vec<Range> {
        self.files().unwrap_or_default().into_iter().map(|file| file.range).collect()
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
        let Ok(entries) = fs::read_dir(&self.path) else { return 0 };
        entries
            .flatten()
            .filter_map(|entry| entry.metadata().ok())
            .map(|metadata| metadata.len())
            .sum()
    }

    /// Lists the files, in the order of their ranges.
    pub(crate) fn files(&self) -> Result<Vec<FileName>, Error> {
        let entries = match fs::read_dir(&self.path) {
            Ok(entries) => entries,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(Error::file(&self.path)(error)),
        };
        let mut files = Vec::new();
        for entry in entries {
            let path = entry.map_err(Error::file(&self.path))?.path();
            if let Some(range) = parse_name(&path) {
                files.push(FileName { range, path });
            }
        }
        files.sort_by_key(|file| (file.range.after, file.range.through));
        Ok(files)
    }

    pub(crate) fn open(&self, file: &FileName) -> Result<IndexFile, Error> {
        IndexFile::open(&file.path, self.store, file.range)
    }

    /// Writes a file atomically: a crash never leaves a partial index file.
    pub(crate) fn write(
        &self,
        mut outline: Outline,
        counts: &FileCounts,
        filters: &[u8],
    ) -> Result<(), Error> {
        outline.store_uuid = self.store.0.to_vec();
        let path = self.path_of(Range {
            after: CommitTs::new(outline.after),
            through: CommitTs::new(outline.through),
        });
        let bytes = format::encode(&outline, counts, filters)
            .map_err(|problem| Error::damaged(&path, problem))?;
        fs::create_dir_all(&self.path).map_err(Error::file(&self.path))?;
        replace_file(&path, &bytes).map_err(Error::file(&path))
    }

    /// Deletes the files for which `is_obsolete` is true, and temporary files left by a killed
    /// indexer.
    pub(crate) fn remove_files(&self, is_obsolete: impl Fn(Range) -> bool) -> Result<(), Error> {
        for file in self.files()?.iter().filter(|file| is_obsolete(file.range)) {
            remove(&file.path)?;
        }
        let Ok(entries) = fs::read_dir(&self.path) else { return Ok(()) };
        let unfinished = entries
            .flatten()
            .map(|entry| entry.path())
            .filter(|path| path.extension().is_some_and(|e| e == "tmp"));
        unfinished.into_iter().try_for_each(|path| remove(&path))
    }
}

/// Deletes a file that may be gone already.
pub(crate) fn remove(path: &Path) -> Result<(), Error> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Error::file(path)(error)),
        _ => Ok(()),
    }
}

fn parse_name(path: &Path) -> Option<Range> {
    let name = path.file_name()?.to_str()?.strip_suffix(EXTENSION)?.strip_suffix('.')?;
    let (after, through) = name.split_once('-')?;
    let ts = |text: &str| text.parse().ok().map(CommitTs::new);
    let range = Range { after: ts(after)?, through: ts(through)? };
    (!range.is_empty()).then_some(range)
}

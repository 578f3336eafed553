//! Where a scan finds index files: in the directory of a store, or in an archive.

use std::fmt::Debug;
use std::path::PathBuf;

use binlog_types::{Range, StoreUuid};

use crate::error::Error;
use crate::format::IndexFile;

/// The granularity of an index file. All levels have the same format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Files with key filters, whose blocks cover about 1 MiB of payload.
    Blocks,
    /// Summaries of hours, whose blocks are up to a minute long.
    Hours,
    /// Summaries of days, whose blocks are up to 15 minutes long.
    Days,
}

impl Level {
    /// From the finest to the coarsest.
    pub const ALL: [Level; 3] = [Level::Blocks, Level::Hours, Level::Days];

    pub(crate) fn finer(self) -> Option<Level> {
        match self {
            Level::Blocks => None,
            Level::Hours => Some(Level::Blocks),
            Level::Days => Some(Level::Hours),
        }
    }
}

/// Identifies an index file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileId {
    /// Its level.
    pub level: Level,
    /// The records that it describes.
    pub range: Range,
}

/// The index files of one store.
pub trait IndexSource: Debug + Send + Sync {
    /// The store that the files describe.
    fn store(&self) -> StoreUuid;

    /// The ranges of a level's files that overlap `range`, in order.
    fn ranges_in(&self, level: Level, range: Range) -> Vec<Range>;

    /// Returns the path of a file. It is valid at least until the next call.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if a later call may succeed.
    fn fetch(&self, file: FileId) -> Result<PathBuf, Error>;

    /// The number of files that a scan may fetch ahead before it must advance. It fetches each of
    /// them a second time as it advances.
    fn files_per_window(&self) -> usize;
}

pub(crate) fn open(source: &dyn IndexSource, file: FileId) -> Result<IndexFile, Error> {
    IndexFile::open(&source.fetch(file)?, source.store(), file.range)
}

/// The files of `level` in `range`, in order. Where that level has none, finer files fill in.
pub(crate) fn overview(source: &dyn IndexSource, level: Level, range: Range) -> Vec<FileId> {
    let finer_files = |hole: Range| match level.finer() {
        Some(finer) if !hole.is_empty() => overview(source, finer, hole),
        _ => Vec::new(),
    };
    let mut files = Vec::new();
    let mut after = range.after;
    for own in source.ranges_in(level, range) {
        let before = finer_files(Range { after, through: own.after });
        files.extend(before.into_iter().filter(|file| file.range.through <= own.after));
        files.push(FileId { level, range: own });
        after = after.max(own.through);
    }
    files.extend(finer_files(Range { after, ..range }));
    // A rebuilt file may have different bounds, and no record may be covered twice.
    files.dedup_by(|file, earlier| file.range.after < earlier.range.through);
    files
}

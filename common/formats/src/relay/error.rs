//! Why the files of a relay log cannot be used.

use std::io;
use std::path::{Path, PathBuf};

use binlog_types::CommitTs;

/// An error in the files of a relay log.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A file cannot be used.
    #[error("cannot {action} {} of the relay log: {source}", path.display())]
    File {
        /// What the program tried to do.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// Why it failed.
        source: io::Error,
    },
    /// The files cannot be listed or created.
    #[error(transparent)]
    Files(#[from] crate::files::Error),
    /// A record is corrupt, and is not merely a torn write at the end of the log.
    #[error("the relay log is damaged in {} at offset {offset}; it is complete only through \
             commit_ts {through}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// Where the corruption begins.
        offset: u64,
        /// The last commit_ts before the corruption.
        through: CommitTs,
    },
    /// A file is missing.
    #[error("file number {index} of the relay log is missing in {}; the log is complete only \
             through commit_ts {through}", dir.display())]
    MissingFile {
        /// The directory.
        dir: PathBuf,
        /// The file's number.
        index: u64,
        /// The last commit_ts before the file.
        through: CommitTs,
    },
    /// A record has a valid checksum, but is not a relay log message.
    #[error(
        "{} has a record at commit_ts {commit_ts} that does not belong in a relay log: {why}",
        path.display()
    )]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The record's commit_ts.
        commit_ts: CommitTs,
        /// What is wrong with it.
        why: String,
    },
}

impl Error {
    /// Returns a closure for `map_err` that wraps an I/O error in [`Error::File`].
    pub fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Error::File { action, path: path.to_owned(), source }
    }
}

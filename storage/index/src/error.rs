//! The error type of the crate.

use std::path::{Path, PathBuf};

/// Why the index cannot be built or read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file or directory of the index cannot be read or written.
    #[error("{}: {source}", .path.display())]
    File {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// A file is corrupt.
    #[error("{}: {problem}", .path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        problem: String,
    },
    /// The bucket that holds the file is not responding.
    #[error("the archive does not answer")]
    Unavailable,
    /// The store cannot be read.
    #[error(transparent)]
    Store(#[from] binlog_storage::Error),
    /// The schema history of the store cannot be read.
    #[error("the schema history: {0}")]
    Schema(#[from] binlog_catalog::Error),
}

impl Error {
    /// Adds the path to a file system error.
    pub(crate) fn file(path: &Path) -> impl FnOnce(std::io::Error) -> Error + '_ {
        move |source| Error::File { path: path.to_owned(), source }
    }

    pub(crate) fn damaged(path: &Path, problem: impl Into<String>) -> Self {
        Error::Damaged { path: path.to_owned(), problem: problem.into() }
    }
}

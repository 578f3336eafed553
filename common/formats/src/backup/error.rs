//! Why a backup cannot be read.

use std::path::PathBuf;

use binlog_object_store::Location;

/// Why a backup cannot be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The backup is incomplete, or one of its files is malformed.
    #[error("{path}: {why}")]
    Invalid {
        /// The file or directory.
        path: PathBuf,
        /// What is wrong.
        why: String,
    },
    /// A file or directory cannot be read.
    #[error("cannot read {path}")]
    Read {
        /// The file or directory.
        path: PathBuf,
        /// The I/O, decompression or parse error.
        #[source]
        source: std::io::Error,
    },
    /// The URL of the backup is invalid.
    #[error(transparent)]
    Url(#[from] binlog_object_store::Error),
}

impl Error {
    pub(crate) fn invalid(location: &Location, why: impl Into<String>) -> Self {
        Error::Invalid { path: location.path().to_owned(), why: why.into() }
    }

    /// Returns a closure for `map_err` that wraps an I/O error in [`Error::Read`].
    pub(crate) fn reading(location: &Location) -> impl Fn(std::io::Error) -> Self {
        move |source| Error::Read { path: location.path().to_owned(), source }
    }
}

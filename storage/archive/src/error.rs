//! Errors of an archive.

use std::io;
use std::path::Path;

/// Why an archive cannot be read or written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The store failed.
    #[error(transparent)]
    Store(#[from] binlog_storage::Error),
    /// The bucket failed.
    #[error(transparent)]
    Bucket(#[from] binlog_object_store::Error),
    /// The pump has not read its archive since it started.
    #[error("these binlogs are in the archive, which the pump has not reached yet; see its log")]
    NotConnected,
    /// An object is corrupt.
    #[error(
        "{url} is damaged: {problem}. If there is no intact copy, move it out of the archive; its \
         range then is a gap"
    )]
    Damaged {
        /// The object.
        url: String,
        /// What is wrong.
        problem: String,
    },
    /// The folder has no usable manifest.
    #[error("cannot use the archive {url}: {problem}")]
    Unusable {
        /// The folder or the object.
        url: String,
        /// What is wrong.
        problem: String,
    },
    /// An operation on a temporary file failed.
    #[error("cannot keep a part of the archive in {path}: {message}")]
    File {
        /// The file or directory.
        path: String,
        /// The operating system's error message.
        message: String,
    },
}

impl Error {
    /// Whether the same call may succeed later.
    pub fn is_transient(&self) -> bool {
        matches!(self, Error::NotConnected)
            || matches!(self, Error::Bucket(error) if error.is_transient())
    }

    /// Whether an object is damaged or has disappeared.
    pub fn is_damage(&self) -> bool {
        use binlog_object_store::Error::{NotFound, Unreadable};
        matches!(self, Error::Damaged { .. } | Error::Bucket(NotFound { .. } | Unreadable { .. }))
    }

    /// Returns a closure for `map_err` that makes an [`Error::File`]. If the I/O error wraps an
    /// error of the bucket, the closure returns that one.
    pub(crate) fn file(path: &Path) -> impl Fn(io::Error) -> Self {
        move |error| match error.downcast() {
            Ok(error) => Error::Bucket(error),
            Err(error) => {
                Error::File { path: path.display().to_string(), message: error.to_string() }
            }
        }
    }

    pub(crate) fn unusable(
        bucket: &binlog_object_store::Bucket,
        name: &str,
        problem: impl ToString,
    ) -> Self {
        Error::Unusable {
            url: bucket.url().join(name).without_options(),
            problem: problem.to_string(),
        }
    }
}

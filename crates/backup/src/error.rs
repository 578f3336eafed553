//! The errors of this crate.

use std::path::PathBuf;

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
}

//! The error type of this crate. Only the I/O of temporary files can fail.

use std::path::PathBuf;

/// A temporary file cannot be written or read.
#[derive(Debug, thiserror::Error)]
#[error("cannot use temporary files in {directory}")]
pub struct Error {
    /// The directory of the files.
    pub directory: PathBuf,
    /// The I/O error.
    pub source: std::io::Error,
}

//! The only way in which collecting changes fails.

use std::path::PathBuf;

/// A temporary file cannot be written or read.
#[derive(Debug, thiserror::Error)]
#[error("cannot use temporary files in {directory}")]
pub struct Error {
    /// The directory of the files.
    pub directory: PathBuf,
    /// Why.
    pub source: std::io::Error,
}

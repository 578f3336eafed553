//! The errors of the Parquet writer.

use std::io;
use std::path::PathBuf;

use binlog_types::{CommitTs, Range};

/// Why the files cannot be written. `place` is the directory or the URL.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the messages explain the fields")]
pub enum Error {
    #[error(
        "{place}: Parquet files cannot be encrypted with key-file, because other programs could \
         not read them. Let the store encrypt them (sse)"
    )]
    KeyFile { place: String },
    #[error(
        "{place} has the folder {folder}, and no state of reparo in _reparo. Choose a new or empty \
         -out"
    )]
    NotEmpty { place: String, folder: String },
    #[error("another reparo is writing {place}. Wait until it ends, or choose another -out")]
    InUse { place: String },
    #[error(
        "{place} already has the changes of {written}, so this run would duplicate rows. To add \
         later changes, start with -after-tso {end}. For other tables, filters or limits, choose \
         another -out"
    )]
    Overlap { place: String, written: Range, end: CommitTs },
    #[error(
        "{place} has the files of reparo {command}. Their rows mean something else: choose another \
         -out"
    )]
    OtherCommand { place: String, command: &'static str },
    #[error(
        "cannot understand {path}: {why}. Without this file, reparo cannot add rows: choose \
         another -out"
    )]
    UnreadableState { path: String, why: String },
    #[error("cannot {action} {path}")]
    Io { action: &'static str, path: String, source: io::Error },
    #[error(
        "cannot use temporary files in {directory}. Free space there, or use another -temp-dir"
    )]
    TemporaryFile { directory: PathBuf, source: io::Error },
    #[error(transparent)]
    Bucket(#[from] binlog_object_store::Error),
}

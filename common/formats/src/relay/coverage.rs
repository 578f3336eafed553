//! Reads and writes the file `relay.checkpoint`, which records for which checkpoints the relay log
//! is complete.
//!
//! The records alone cannot show this. If the drainer has continued with the relay log turned off,
//! the log looks like the log of an idle cluster.

use std::path::Path;
use std::{fs, io};

use binlog_fs::replace_file;
use binlog_types::{ClusterId, CommitTs};
use serde::{Deserialize, Serialize};

use super::error::Error;

/// The contents of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// The drainer's upstream cluster.
    pub cluster: ClusterId,
    /// Whether the upstream ignores collations.
    pub compares_bytes: bool,
    /// The number of the log's first file. Earlier files are obsolete.
    pub first_file: u64,
    /// The log has all events after this position.
    pub after: CommitTs,
    /// The highest checkpoint that the writer of the log may have saved.
    pub through: CommitTs,
    /// The downstream may contain changes up to this position that were applied before the log
    /// began.
    pub needed_through: CommitTs,
    /// Whether the checkpoint at `through` is consistent.
    pub is_consistent: bool,
    /// The commit_ts of the last record that was written, or 0 if unknown. The files must contain
    /// that record unless it was purged. This check distinguishes a truncated copy from the log of
    /// an idle cluster.
    #[serde(default)]
    pub last_record: CommitTs,
}

impl Coverage {
    /// The Go implementation ignores files whose names end with `checkpoint`.
    pub const FILE_NAME: &str = "relay.checkpoint";

    /// Whether a drainer has begun to apply events after a clean stop, without writing to this log.
    /// The arguments come from the downstream checkpoint.
    pub fn was_bypassed(self, commit_ts: CommitTs, is_consistent: bool) -> bool {
        self.is_consistent && !is_consistent && commit_ts == self.through
    }

    /// Reads the file from `dir`. Returns `None` if it does not exist, as in a log written by the
    /// Go drainer.
    ///
    /// # Errors
    /// When the file is corrupt, or cannot be read.
    pub fn load(dir: &Path) -> Result<Option<Self>, Error> {
        let path = dir.join(Self::FILE_NAME);
        let parse = |bytes: Vec<u8>| {
            binlog_fs::checksum::verify(&bytes).map_err(io::Error::other)?;
            Ok(serde_json::from_slice(&bytes)?)
        };
        match fs::read(&path).and_then(parse) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            result => result.map(Some).map_err(Error::file("read", &path)),
        }
    }

    /// Replaces the file.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn save(&self, dir: &Path) -> Result<(), Error> {
        let path = dir.join(Self::FILE_NAME);
        let text = serde_json::to_string_pretty(self).map_err(io::Error::from);
        text.and_then(|text| {
            replace_file(&path, binlog_fs::checksum::add_to_json(&text).as_bytes())
        })
        .map_err(Error::file("write", &path))
    }
}

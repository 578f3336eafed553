//! Reads and writes the file `relay.checkpoint`, which says for which checkpoints the relay log is complete.
//!
//! The records cannot tell: a log whose drainer has continued without it looks like the log of an idle cluster.

use std::path::Path;
use std::{fs, io};

use binlog_disk::replace_file;
use binlog_sink::Checkpoint;
use binlog_types::{ClusterId, CommitTs};
use serde::{Deserialize, Serialize};

use super::error::RelayError;

/// The Go version ignores files whose names end with `checkpoint`.
pub(super) const FILE_NAME: &str = "relay.checkpoint";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Coverage {
    pub(super) cluster: ClusterId,
    /// See `Cluster::compares_bytes`.
    pub(super) compares_bytes: bool,
    /// The number of the log's first file. Earlier files are obsolete.
    pub(super) first_file: u64,
    /// The log has all events after this position.
    pub(super) after: CommitTs,
    /// The highest checkpoint that the writer of the log may have saved.
    pub(super) through: CommitTs,
    /// The destination may have changes up to here that were applied before the log began.
    pub(super) needed_through: CommitTs,
    /// Whether the checkpoint at `through` is consistent.
    pub(super) is_consistent: bool,
}

impl Coverage {
    /// Whether a drainer has begun to apply events after a clean stop, without writing to this log.
    pub(super) fn was_bypassed(self, checkpoint: Checkpoint) -> bool {
        self.is_consistent && !checkpoint.consistent && checkpoint.commit_ts == self.through
    }

    /// `None`: there is no file. The Go version writes none.
    pub(super) fn load(dir: &Path) -> Result<Option<Self>, RelayError> {
        let path = dir.join(FILE_NAME);
        let parse = |bytes: Vec<u8>| {
            binlog_disk::checksum::verify(&bytes).map_err(io::Error::other)?;
            Ok(serde_json::from_slice(&bytes)?)
        };
        match fs::read(&path).and_then(parse) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            result => result.map(Some).map_err(RelayError::file("read", &path)),
        }
    }

    pub(super) fn save(&self, dir: &Path) -> Result<(), RelayError> {
        let path = dir.join(FILE_NAME);
        let text = serde_json::to_string_pretty(self).map_err(io::Error::from);
        text.and_then(|text| replace_file(&path, binlog_disk::checksum::add_to_json(&text).as_bytes()))
            .map_err(RelayError::file("write", &path))
    }
}

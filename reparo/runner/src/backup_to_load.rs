//! The full backup used by a restore or a DDL undo.

use std::path::PathBuf;

/// A full backup to load.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupToLoad {
    /// Its directory or metadata file.
    pub path: PathBuf,
    /// The user asserts that the backup is already loaded downstream.
    pub is_loaded: bool,
    /// The time zone of its TIMESTAMPs, if its files do not record it. Empty if not given.
    pub time_zone: String,
}

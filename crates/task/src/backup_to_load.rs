//! The full backup of a restore, or of the undo of a DDL.

use std::path::PathBuf;

/// A full backup to load.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupToLoad {
    /// Its directory or metadata file.
    pub path: PathBuf,
    /// The user states that the backup is already loaded into the destination.
    pub is_loaded: bool,
    /// The time zone of its TIMESTAMPs, if its files do not name it. Empty: not given.
    pub time_zone: String,
}

//! The metadata of a full backup.

use std::path::PathBuf;

use binlog_types::{ClusterId, CommitTs};

/// The physical times that a real TSO can have: the years 2010 to 2100, in milliseconds since 1970.
/// A MySQL binlog offset, read as a TSO, falls far below this range.
const PLAUSIBLE_MILLIS: std::ops::Range<u64> = 1_262_304_000_000..4_102_444_800_000;

/// A database and a table.
pub type TableName = (String, String);

/// The metadata of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    /// The backup has every commit at or below this TSO.
    pub tso: CommitTs,
    /// The cluster that was backed up. `None` if the metadata does not record it.
    pub cluster: Option<ClusterId>,
    /// Describes the backup to the user.
    pub description: String,
    /// How the backup can be loaded.
    pub kind: BackupKind,
}

/// How a backup can be loaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupKind {
    /// A directory of Dumpling, mydumper or `reparo backup`.
    /// [`BackupFiles`](crate::backup::BackupFiles) reads it.
    Directory(PathBuf),
    /// A single-file dump, which must be loaded with a client such as `mysql`.
    OneFile,
    /// A backup by BR. Only BR can restore it.
    Br {
        /// Its tables. Empty if unknown.
        tables: Vec<TableName>,
        /// Whether it only has the changes since an earlier backup.
        is_incremental: bool,
    },
}

/// Converts `raw` to a TSO. Fails if the value is implausible, for example a MySQL binlog offset.
pub(crate) fn checked_tso(raw: u64, name: &str) -> Result<CommitTs, String> {
    let tso = CommitTs::new(raw);
    if PLAUSIBLE_MILLIS.contains(&tso.ts().physical()) {
        return Ok(tso);
    }
    Err(format!("{name} {raw} is not a TSO of TiDB. Is it a position in a MySQL binlog?"))
}

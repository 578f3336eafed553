//! What a drainer reports while it makes its first copy.

use binlog_types::CommitTs;
use serde::Serialize;

/// The progress of a first copy.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct FirstCopyProgress {
    /// The moment that it copies. `None`: not chosen yet.
    pub snapshot: Option<CommitTs>,
    /// The rows that are in the destination.
    pub rows: u64,
    /// TiDB's estimate of all rows.
    pub expected_rows: u64,
}

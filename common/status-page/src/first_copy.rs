//! What a drainer reports during its initial load (the *first copy*).

use binlog_types::CommitTs;
use serde::Serialize;

/// The progress of an initial load.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct FirstCopyProgress {
    /// The snapshot timestamp, or `None` if it has not been chosen yet.
    pub snapshot: Option<CommitTs>,
    /// The number of rows loaded downstream so far.
    pub rows: u64,
    /// TiDB's estimate of the total row count.
    pub expected_rows: u64,
}

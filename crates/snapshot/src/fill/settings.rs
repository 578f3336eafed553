//! What a fill reads, where it writes, and how fast.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use binlog_database::{Destination, MySqlDestination};
use binlog_types::CommitTs;

use crate::pace::Pace;

/// The settings of a fill.
#[derive(Clone, Debug)]
pub struct Fill {
    /// Names the progress table. All runs of a fill have the same id, and no other fill has it.
    pub id: CommitTs,
    /// A TiDB server.
    pub source: MySqlDestination,
    /// The moment to read. The caller holds TiKV's GC.
    pub snapshot: CommitTs,
    /// The database that has the empty tables.
    pub destination: Destination,
    /// The schema in the destination for the progress table.
    pub own_schema: String,
    /// Connections that write in parallel.
    pub writers: usize,
    /// Whether somebody else writes to the destination meanwhile. If so, the fill leaves a SQLite
    /// file unlocked for half of the time, and counts large tables in steps.
    pub shares_destination: bool,
    /// Leave out the columns that a table of the destination lacks.
    pub skip_missing_columns: bool,
    /// How fast to read.
    pub pace: Pace,
    /// The most bytes of values that all runs together may write.
    pub max_bytes: Option<u64>,
    /// Counts the rows that are committed, in this run and in earlier ones.
    pub rows: Arc<AtomicU64>,
}

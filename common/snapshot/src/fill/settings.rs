//! What a fill reads, where it writes, and how fast.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use binlog_sql_client::{Destination, MySqlDestination};
use binlog_types::CommitTs;

use crate::throttle::Pace;

/// The settings of a fill.
#[derive(Clone, Debug)]
pub struct Fill {
    /// Names the progress table. All runs of a fill have the same id, and no other fill has it.
    pub id: CommitTs,
    /// A TiDB server.
    pub source: MySqlDestination,
    /// The snapshot timestamp. The caller must hold back TiKV's GC.
    pub snapshot: CommitTs,
    /// The database that has the empty tables.
    pub destination: Destination,
    /// The downstream schema for the progress table.
    pub own_schema: String,
    /// Connections that write in parallel.
    pub writers: usize,
    /// Whether the downstream has concurrent writers. If so, the fill leaves a SQLite file unlocked
    /// half of the time, and counts large tables in batches.
    pub shares_destination: bool,
    /// Omit the columns that do not exist in the downstream table.
    pub skip_missing_columns: bool,
    /// The read throttle.
    pub pace: Pace,
    /// The maximum number of value bytes that all runs together may write.
    pub max_bytes: Option<u64>,
    /// Counts the rows that are committed, in this run and in earlier ones.
    pub rows: Arc<AtomicU64>,
}

//! A batch of decoded events.

use binlog_catalog::{Event, Remarks};
use binlog_types::{CommitTs, SchemaVersion, TableId};

use crate::pump::budget::Permit;

/// Events in order, and the position up to which they are complete. Their memory stays reserved in
/// the stream's budget until the batch is dropped, so drop it only after they are applied.
#[derive(Debug, Default)]
pub struct EventBatch {
    /// The events that the filter selected.
    pub events: Vec<Event>,
    /// Every event at or below this commit_ts is in this batch or an earlier one, or was filtered
    /// out. The last events of a batch can lie above it, because more events with their commit_ts
    /// follow, or because the stream has returned a DDL ahead of its record.
    pub complete_through: CommitTs,
    /// The version of the last DDL at or below `complete_through`.
    pub schema_version: SchemaVersion,
    /// How many transactions and DDLs were filtered out or had no effect.
    pub skipped_count: u64,
    /// Tables that a later RECOVER or FLASHBACK brings back. A table is listed before the event
    /// that drops it. Empty if the stream has fetched no new schema since the last batch.
    pub recovered_later: Vec<TableId>,
    /// The tables that these records flag as suspect, and the values of sequences.
    pub remarks: Remarks,
    /// Whether this is the last batch.
    pub is_last: bool,
    /// Whether the stream has returned events above `complete_through`. A downstream that has
    /// applied them is in a state that never existed upstream.
    pub has_events_above: bool,
    /// An estimate of the memory that the events take.
    pub(crate) memory_bytes: usize,
    /// The memory reserved for the records of the events.
    pub(crate) payload_permits: Vec<Permit>,
    /// The memory reserved for the events themselves.
    pub(crate) event_permit: Permit,
}

impl EventBatch {
    /// An estimate of the memory that the events take.
    pub fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }
}

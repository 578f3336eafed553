//! Out-of-band information (*remarks*) that the interpreter reports in addition to events.

use binlog_types::{CommitTs, Doubt, DoubtCause, JobId};

use crate::TableRef;

/// The suspect tables and sequence values that the interpreter has collected.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Remarks {
    /// The suspect tables, which may be inconsistent with the upstream.
    pub doubts: Vec<Doubt>,
    /// The values that sequences have reached, in the order of the stream.
    pub sequences: Vec<SequenceValue>,
    /// The tables whose TTL deletes rows without a binlog. Each is reported once per stream.
    pub tables_with_ttl: Vec<TableRef>,
    /// The suspect-table flags that matter only for a replica that keeps applying upstream DDLs.
    #[doc(hidden)]
    pub replica_doubts: Vec<Doubt>,
    /// The returned DDLs that were already running at the stream's start. A backup or a restore
    /// that ends at that position may already include their result.
    #[doc(hidden)]
    pub jobs_across_start: Vec<JobId>,
}

/// The highest value of a sequence that TiDB may have allocated.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct SequenceValue {
    /// The sequence.
    pub sequence: TableRef,
    /// The value.
    pub value: i64,
    /// When TiDB reserved it.
    pub commit_ts: CommitTs,
}

impl Remarks {
    /// Adds the remarks of later records.
    pub fn append(&mut self, mut later: Remarks) {
        self.doubts.append(&mut later.doubts);
        self.sequences.append(&mut later.sequences);
        self.tables_with_ttl.append(&mut later.tables_with_ttl);
        self.replica_doubts.append(&mut later.replica_doubts);
        self.jobs_across_start.append(&mut later.jobs_across_start);
    }

    /// Removes the suspect-table flags and sequence values that come from records after `position`.
    pub fn truncate(&mut self, position: CommitTs) {
        self.doubts.retain(|doubt| doubt.since <= position);
        self.replica_doubts.retain(|doubt| doubt.since <= position);
        self.sequences.retain(|value| value.commit_ts <= position);
    }
}

/// Creates a flag that marks `table` as suspect from `since` onward.
pub fn doubt_about(
    table: &TableRef,
    since: CommitTs,
    cause: DoubtCause,
    reason: impl Into<String>,
) -> Doubt {
    Doubt::new((&table.schema, &table.table.name), since, cause, reason)
}

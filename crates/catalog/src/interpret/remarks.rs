//! Remarks: information from the stream that is not an event.

use binlog_types::{CommitTs, Doubt, DoubtCause, JobId};

use crate::TableRef;

/// The doubts and sequence values that the interpreter has collected.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Remarks {
    /// The tables that may differ from the source.
    pub doubts: Vec<Doubt>,
    /// The values that sequences have reached, in the order of the stream.
    pub sequences: Vec<SequenceValue>,
    /// The tables whose TTL deletes rows without a binlog. A stream names each one once.
    pub tables_with_ttl: Vec<TableRef>,
    /// The doubts that matter only in a database that keeps following the source's DDLs.
    #[doc(hidden)]
    pub replica_doubts: Vec<Doubt>,
    /// The returned DDLs that were already running at the stream's start. A backup or a restore
    /// that ends there may have their result.
    #[doc(hidden)]
    pub jobs_across_start: Vec<JobId>,
}

/// The last value of a sequence that TiDB may have handed out.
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

    /// Removes the remarks of the records above `position`.
    pub fn truncate(&mut self, position: CommitTs) {
        self.doubts.retain(|doubt| doubt.since <= position);
        self.replica_doubts.retain(|doubt| doubt.since <= position);
        self.sequences.retain(|value| value.commit_ts <= position);
    }
}

/// Makes a doubt about a table.
pub fn doubt_about(
    table: &TableRef,
    since: CommitTs,
    cause: DoubtCause,
    reason: impl Into<String>,
) -> Doubt {
    Doubt::new((&table.schema, &table.table.name), since, cause, reason)
}

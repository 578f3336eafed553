//! Records when tables and their partitions were last written, for [`super::partition_writes`].

use std::collections::{HashMap, HashSet};

use binlog_types::{CommitTs, TableId};

#[derive(Debug, Default)]
pub(super) struct PartitionWrites(pub(super) HashMap<TableId, TableWrites>);

#[derive(Debug, Default)]
pub(super) struct TableWrites {
    /// The commit_ts of the last write to the table.
    pub(super) last: CommitTs,
    /// Whether that write was known to fall into a reorganization, and has already been checked.
    pub(super) is_last_checked: bool,
    /// The commit_ts of the last insert or update in each partition, keyed by partition ID.
    pub(super) last_by_partition: HashMap<i64, CommitTs>,
    /// The partitioning values of the rows that went into the replacements of lost partitions
    /// during the last job.
    pub(super) new_rows: HashSet<Option<i128>>,
}

impl PartitionWrites {
    pub(super) fn note_write(&mut self, table: TableId, commit_ts: CommitTs) {
        self.0.entry(table).or_default().last = commit_ts;
    }
}

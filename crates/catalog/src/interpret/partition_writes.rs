//! Handles binlogs that mislead while a DDL changes partitions.
//!
//! - A statement outside of a transaction gets the schema version that its TiDB has at its first change. It may have read
//!   the row from a partition of the version before. See `GetPrewriteValue` in
//!   <https://github.com/pingcap/tidb/blob/v6.5.0/sessionctx/binloginfo/binloginfo.go>.
//! - While TiDB reorganises partitions, it writes each row twice, and its binlog has both. Only a key hides that.
//!   TiDB 6.7 even doubles some of these rows in its own table, by copies that a capture leaves out.

use std::collections::{HashMap, HashSet};

use binlog_types::{CommitTs, JobId, TableId};

use crate::row::LostPartitions;
use crate::{ChangeKind, Ddl, SchemaChange};

#[derive(Debug, Default)]
pub(super) struct PartitionWrites {
    /// The tables that have lost partitions, until the job has ended.
    pub(super) emptied: HashMap<TableId, Emptied>,
    /// When each table last got rows.
    pub(super) last_writes: HashMap<TableId, CommitTs>,
}

#[derive(Debug)]
pub(super) struct Emptied {
    pub(super) job: JobId,
    pub(super) partitions: LostPartitions,
    /// The partitioning values of the rows that were written in place of the lost ones. No other row can be there.
    pub(super) new_rows: HashSet<Option<i128>>,
}

impl PartitionWrites {
    pub(super) fn note_write(&mut self, table: TableId, commit_ts: CommitTs) {
        self.last_writes.insert(table, commit_ts);
    }

    /// Call this if rows pass that [`Interpreter::drop_changes_of_lost_rows`] does not see.
    pub(super) fn forget_new_rows(&mut self) {
        self.emptied.clear();
    }

    pub(super) fn follow(&mut self, ddl: &Ddl) {
        for change in &ddl.changes {
            if let SchemaChange::DropPartitions { before, after } = change
                && let Some(partitions) = LostPartitions::new(&before.table, &after.table)
            {
                self.emptied.insert(
                    after.table.id,
                    Emptied { job: ddl.job_id, partitions, new_rows: HashSet::new() },
                );
            } else if let SchemaChange::DropTable(table) | SchemaChange::TruncateTable { before: table, .. } =
                change
            {
                self.last_writes.remove(&table.table.id);
            }
        }
    }
}

impl Emptied {
    pub(super) fn remains_of(&mut self, change: ChangeKind) -> Option<ChangeKind> {
        let is_lost =
            |row| self.partitions.has(row) && !self.new_rows.contains(&self.partitions.value_of(row));
        let change = match change {
            ChangeKind::Delete(ref row) if is_lost(row) => return None,
            ChangeKind::Update { ref before, ref after } if is_lost(before) => {
                (!self.partitions.has(after)).then(|| ChangeKind::Insert(after.clone()))?
            }
            change => change,
        };
        if let ChangeKind::Insert(row) | ChangeKind::Update { after: row, .. } = &change
            && self.partitions.has(row)
        {
            self.new_rows.insert(self.partitions.value_of(row));
        }
        Some(change)
    }
}

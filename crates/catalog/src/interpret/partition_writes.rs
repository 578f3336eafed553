//! Handles binlogs that mislead while a DDL changes partitions.
//!
//! - A statement outside of a transaction gets the schema version that its TiDB has at its first change. It may have read
//!   the row from a partition of the version before. See `GetPrewriteValue` in
//!   <https://github.com/pingcap/tidb/blob/v6.5.0/sessionctx/binloginfo/binloginfo.go>.
//! - While TiDB reorganises partitions, it writes each row twice, and its binlog has both. Only a key hides that.
//!   TiDB 6.7 even doubles some of these rows in its own table, by copies that a capture leaves out.

use std::collections::{HashMap, HashSet};

use binlog_types::{CommitTs, DoubtCause, JobId, TableId};

use super::Interpreter;
use super::remarks::doubt_about;
use crate::meta::{Job, job_type};
use crate::row::LostPartitions;
use crate::{ChangeKind, Ddl, RowChange, SchemaChange, TableRef};

#[derive(Debug, Default)]
pub(super) struct PartitionWrites {
    /// The tables that have lost partitions, until the job has ended.
    emptied: HashMap<TableId, Emptied>,
    /// When each table last got rows.
    last_writes: HashMap<TableId, CommitTs>,
}

#[derive(Debug)]
struct Emptied {
    job: JobId,
    partitions: LostPartitions,
    /// The partitioning values of the rows that were written in place of the lost ones. No other row can be there.
    new_rows: HashSet<Option<i128>>,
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
    fn remains_of(&mut self, change: ChangeKind) -> Option<ChangeKind> {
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

impl Interpreter {
    /// Removes the updates and deletes of rows that went with their partition. An update would bring such a row back.
    pub(super) fn drop_changes_of_lost_rows(&mut self, commit_ts: CommitTs, changes: &mut Vec<RowChange>) {
        let (history, emptied) = (&self.history, &mut self.partition_writes.emptied);
        // A job ends only after the statements of earlier versions.
        emptied.retain(|_, table| {
            history.job(table.job).and_then(Result::ok).is_none_or(|job| commit_ts.raw() <= job.finished_ts)
        });
        if emptied.is_empty() {
            return;
        }
        let remains = |change: RowChange| match emptied.get_mut(&change.table.table.id) {
            Some(table) => table.remains_of(change.kind).map(|kind| RowChange { table: change.table, kind }),
            None => Some(change),
        };
        *changes = std::mem::take(changes).into_iter().filter_map(remains).collect();
    }

    /// Doubts a keyless table that may have got rows while `job` reorganised its partitions.
    pub(super) fn doubt_doubled_rows(&mut self, job: &Job, ddl: &Ddl) {
        use job_type::{ALTER_TABLE_PARTITIONING, REMOVE_PARTITIONING, REORGANIZE_PARTITION};
        // A capture ends the job with its record.
        let is_binlog = ddl.commit_ts.raw() < job.finished_ts;
        let changes_method = matches!(job.job_type, ALTER_TABLE_PARTITIONING | REMOVE_PARTITIONING);
        if job.job_type != REORGANIZE_PARTITION && !(is_binlog && changes_method) {
            return;
        }
        let last_write = self.partition_writes.last_writes.get(&TableId(job.table_id)).copied();
        let is_keyless = |table: &&TableRef| table.table.row_key().is_none();
        if last_write.max(self.early.after).is_some_and(|at| at.raw() > job.start_ts)
            && let Some(table) = ddl.changes.iter().flat_map(SchemaChange::tables).rfind(is_keyless)
            && self.selection.includes(table)
        {
            let reason =
                "TiDB may have doubled the rows that were written while it reorganised the partitions";
            self.doubt(doubt_about(table, ddl.commit_ts, DoubtCause::DdlUnderWrites, reason));
        }
    }
}

//! Leaves out the changes of rows that a partition has lost, and doubts the rows that a reorganization may have doubled.

use binlog_types::{CommitTs, DoubtCause, TableId};

use crate::interpret::Interpreter;
use crate::interpret::remarks::doubt_about;
use crate::meta::{Job, job_type};
use crate::{Ddl, RowChange, SchemaChange, TableRef};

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

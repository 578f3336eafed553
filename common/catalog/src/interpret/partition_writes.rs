//! Handles rows that are written concurrently with a partition DDL. A binlog does not identify a
//! row's partition, so it must be computed from the row's values.
//!
//! While such a job runs, some transactions see the old partitions and others the new ones, and a
//! binlog's schema version does not show which. See `GetPrewriteValue` in
//! <https://github.com/pingcap/tidb/blob/v6.5.0/sessionctx/binloginfo/binloginfo.go>:
//!
//! - A transaction's binlog carries the schema version at its start, but the transaction uses the
//!   definition of each table that is current when it first accesses that table:
//!   <https://docs.pingcap.com/tidb/v7.5/metadata-lock>.
//! - An autocommit statement's binlog carries the version at its first change, but the statement
//!   may have been planned with the previous version.
//!
//! A partition is *lost* if the job drops, truncates or exchanges it. A row that maps to a lost
//! partition and commits during the job makes its table suspect, unless the row was certainly
//! deleted with the partition. Later rows are safe, because the job waits for all transactions that
//! see the old partitions.

use binlog_types::{CommitTs, DoubtCause, JobId, TableId};

use super::Interpreter;
use super::remarks::doubt_about;
use crate::meta::{Job, job_type, partition_ids};
use crate::row::{PartitionLoss, Partitioning, Plan};
use crate::{ChangeKind, Ddl, Row, SchemaChange, TableRef};

const UNKNOWN_PARTITION: &str = "a transaction committed during a DDL on partitions, and its \
    binlog does not name its partition";

const DUPLICATED_ROWS: &str = "it has no key, and TiDB may have duplicated the rows that were \
    written while it reorganized the partitions";

fn new_image(change: &ChangeKind) -> Option<&Row> {
    match change {
        ChangeKind::Insert(row) | ChangeKind::Update { after: row, .. } => Some(row),
        ChangeKind::Delete(_) => None,
    }
}

fn old_image(change: &ChangeKind) -> Option<&Row> {
    match change {
        ChangeKind::Delete(row) | ChangeKind::Update { before: row, .. } => Some(row),
        ChangeKind::Insert(_) => None,
    }
}

impl Interpreter {
    /// Removes the images of a change that were deleted with their partition, and returns `None` if
    /// none remains. Also records the write, and flags the table as suspect if the row's partition
    /// is uncertain.
    pub(super) fn discard_lost_rows(
        &mut self,
        table: &TableRef,
        plan: &Plan,
        commit_ts: CommitTs,
        change: ChangeKind,
    ) -> Option<ChangeKind> {
        if !table.table.partitioned {
            return Some(change);
        }
        if let Some(partitioning) = &plan.partitioning
            && let Some(row) = new_image(&change)
            && let Some(id) = partitioning.partition_of(row)
        {
            let writes = self.partition_writes.0.entry(table.table.id).or_default();
            writes.last_by_partition.insert(id, commit_ts);
        }
        let Some(loss) = plan.loss.as_ref().filter(|loss| self.is_running(&loss.job, commit_ts))
        else {
            return Some(change);
        };
        let is_exchange = loss.job.job_type == job_type::EXCHANGE_TABLE_PARTITION;
        if loss.before.is_none() || is_exchange {
            let mut images = old_image(&change).into_iter().chain(new_image(&change));
            if loss.before.is_none() || images.any(|row| loss.covers(row)) {
                self.add_partition_doubts(table, &loss.job, commit_ts);
            }
            return Some(change);
        }
        self.change_during_loss(table, plan, loss, commit_ts, change)
    }

    /// Whether a job, which has already taken effect, was still running at `commit_ts`.
    fn is_running(&self, job: &Job, commit_ts: CommitTs) -> bool {
        match self.history.job(JobId(job.id)) {
            // Only in capture mode can a transaction share its commit_ts with the job's end, and
            // there the pump has already omitted its lost rows.
            Some(Ok(ended)) => commit_ts.raw() < ended.finished_ts,
            _ => self.early.moved.contains(&JobId(job.id)),
        }
    }

    /// Removes the lost images from a change that commits during a DROP or TRUNCATE PARTITION. An
    /// update that loses one image becomes an insert or a delete.
    fn change_during_loss(
        &mut self,
        table: &TableRef,
        plan: &Plan,
        loss: &PartitionLoss,
        commit_ts: CommitTs,
        change: ChangeKind,
    ) -> Option<ChangeKind> {
        let value_of = |row: &Row| loss.before.as_ref().and_then(|before| before.value_of(row));
        let has_new_partition = |row: &Row| {
            plan.partitioning.as_ref().is_some_and(|now| now.partition_of(row).is_some())
        };
        let new_rows = &mut self.partition_writes.0.entry(table.table.id).or_default().new_rows;
        // If the before image was not written since the job took effect, it exists only in a lost
        // partition, so the writer must have seen the old partitions.
        let changes_lost_row = old_image(&change)
            .is_some_and(|row| loss.covers(row) && !new_rows.contains(&value_of(row)));
        // A consumer that started during the job has not seen all rows written since the job began.
        let has_missed_writes =
            self.early.after.is_some_and(|after| after.raw() > loss.job.run_start_ts);
        let may_be_new_row = has_missed_writes
            && changes_lost_row
            && old_image(&change).is_some_and(has_new_partition);
        let mut writes_lost_row = false;
        if let Some(row) = new_image(&change).filter(|row| loss.covers(row)) {
            writes_lost_row = changes_lost_row || !has_new_partition(row);
            if !writes_lost_row {
                // The row may be in an old or a new partition. Guess by the binlog's schema
                // version, which is right for most writers.
                writes_lost_row = plan.precedes_loss;
                if !writes_lost_row {
                    new_rows.insert(value_of(row));
                }
                self.add_partition_doubts(table, &loss.job, commit_ts);
            }
        }
        if may_be_new_row {
            self.add_partition_doubts(table, &loss.job, commit_ts);
        }
        match (change, changes_lost_row, writes_lost_row) {
            (change, false, false) => Some(change),
            (ChangeKind::Update { after, .. }, true, false) => Some(ChangeKind::Insert(after)),
            (ChangeKind::Update { before, .. }, false, true) => Some(ChangeKind::Delete(before)),
            _ => None,
        }
    }

    /// Flags a partitioned table as suspect. If `job` is an exchange, also flags the other table.
    fn add_partition_doubts(&mut self, table: &TableRef, job: &Job, commit_ts: CommitTs) {
        let others = self.history.derived(JobId(job.id)).iter();
        let others: Vec<TableRef> =
            others.filter_map(|id| self.state.as_ref()?.table(*id)).collect();
        for table in others.iter().chain([table]) {
            if self.selection.includes(table) {
                self.add_doubt(doubt_about(
                    table,
                    commit_ts,
                    DoubtCause::DdlUnderWrites,
                    UNKNOWN_PARTITION,
                ));
            }
        }
    }

    /// Flags the tables that concurrent writes may have made inconsistent during `job`. Call this
    /// for each DDL that the interpreter returns.
    pub(super) fn check_writes_during(&mut self, job: &Job, ddl: &Ddl) {
        // Distinguish TiDB's binlogs from captured records: a captured job ends exactly at its
        // record, whereas a binlog precedes the job's end. A moved job may not have ended yet.
        let is_binlog =
            ddl.commit_ts.raw() < job.finished_ts || self.early.moved.contains(&JobId(job.id));
        self.check_writes_before_reorganization(job, ddl.commit_ts);
        for change in &ddl.changes {
            match change {
                SchemaChange::DropPartitions { before, after } => {
                    if is_binlog && self.may_have_written_new_partitions(job, before, after) {
                        self.add_partition_doubts(after, job, ddl.commit_ts);
                    }
                    if let Some(writes) = self.partition_writes.0.get_mut(&after.table.id) {
                        writes.last_by_partition.clear();
                        writes.new_rows.clear();
                    }
                }
                SchemaChange::DropTable(table)
                | SchemaChange::TruncateTable { before: table, .. } => {
                    self.partition_writes.0.remove(&table.table.id);
                }
                _ => {}
            }
        }
    }

    /// Whether a row that precedes the DDL in the stream may have gone into the new partitions. The
    /// DDL would then delete the row downstream, although it still exists upstream.
    fn may_have_written_new_partitions(
        &self,
        job: &Job,
        before: &TableRef,
        after: &TableRef,
    ) -> bool {
        let writes = self.partition_writes.0.get(&after.table.id);
        // A consumer has not seen the writes before its start, so they may be in any partition.
        let is_during_job = |last_write: Option<CommitTs>| {
            last_write.max(self.early.after).is_some_and(|at| at.raw() > job.run_start_ts)
        };
        if !is_during_job(writes.map(|writes| writes.last))
            || !self.history.took_effect_early(job, after.table.id)
        {
            return false;
        }
        let Some(partitioning) = Partitioning::new(&before.table, &after.table) else {
            return true;
        };
        let kept = partition_ids(&after.table.json);
        partition_ids(&before.table.json).iter().any(|id| {
            is_during_job(writes.and_then(|writes| writes.last_by_partition.get(id).copied()))
                && !kept.contains(id)
                && (job.job_type == job_type::TRUNCATE_TABLE_PARTITION
                    || partitioning.is_absorbed_by(*id, &kept))
        })
    }

    /// Flags a keyless table that may have been written while `job` was reorganizing its
    /// partitions. Call this at the job's record, also if the job was rolled back.
    pub(super) fn check_writes_before_reorganization(&mut self, job: &Job, commit_ts: CommitTs) {
        let old = TableId(job.table_id);
        let writes = self.partition_writes.0.get(&old);
        let last_write = writes.map(|writes| writes.last);
        if job.duplicates_keyless_rows()
            && !writes.is_some_and(|writes| writes.is_last_checked)
            && last_write.max(self.early.after).is_some_and(|at| at.raw() > job.start_ts)
            && let Some(state) = &self.state
            && let Some(table) = state.table(job.successor_of(old).unwrap_or(old))
            && self.selection.includes(&table)
        {
            self.flag_if_keyless(&table, commit_ts);
        }
    }

    /// Flags a keyless table if a write under the ID `id` falls into a reorganization whose job or
    /// marker is in the history. Checking at the job's record is not enough, because a consumer may
    /// start after that record or stop before it, and transactions write to both sets of partitions
    /// until the job ends.
    pub(super) fn check_write_during_reorganization(
        &mut self,
        id: TableId,
        table: &TableRef,
        commit_ts: CommitTs,
    ) {
        let is_running = |job: &Job| (job.run_start_ts..job.finished_ts).contains(&commit_ts.raw());
        let is_during_job = self.history.duplicating_jobs(id).any(is_running)
            || self.history.has_unfinished_reorganization(id, commit_ts);
        self.partition_writes.0.entry(id).or_default().is_last_checked = is_during_job;
        if is_during_job {
            self.flag_if_keyless(table, commit_ts);
        }
    }

    fn flag_if_keyless(&mut self, table: &TableRef, commit_ts: CommitTs) {
        if table.table.row_key().is_none() {
            let cause = DoubtCause::DdlUnderWrites;
            self.add_doubt(doubt_about(table, commit_ts, cause, DUPLICATED_ROWS));
        }
    }
}

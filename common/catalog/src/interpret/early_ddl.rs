//! Moves a DDL earlier in the stream, to just before the first row that was written after the DDL
//! took effect.
//!
//! DROP PARTITION and a multi-clause ALTER take effect several steps before their job ends, but
//! TiDB sends their binlog only with the last step. Rows written in between already have the new
//! columns, or fall into the range of the dropped partition. The [`Interpreter`] therefore emits
//! the whole DDL before the first such row, and emits nothing for the DDL's own record.

use std::sync::Arc;

use binlog_types::{CommitTs, DoubtCause, JobId, SchemaVersion, StartTs, TableId};

use super::remarks::doubt_about;
use super::{Interpreter, Start};
use crate::ddl::with_exact_strings;
use crate::history::EarlyJob;
use crate::meta::{Job, job_type};
use crate::{Ddl, Error, SchemaChange, TableRef, comment_tidb_clauses};

impl Interpreter {
    /// Enables moving DDLs to the position at which they took effect. The stream begins after
    /// `after`.
    ///
    /// A moved DDL arrives as [`Interpreted::EarlyIndexDrop`](super::Interpreted::EarlyIndexDrop),
    /// with its job's ID, and with [`Ddl::early_index_drop`] false. Do not save a checkpoint while
    /// [`Interpreter::is_inside_ddl`] is true: after a restart, the DDL would be returned again.
    pub fn move_ddls_early(&mut self, after: CommitTs) {
        self.early.after = Some(after);
    }

    /// Sets the next commit_ts at which the consumer stops or skips a record. No DDL is moved
    /// across this point, because the user may want to exclude that DDL.
    pub fn set_next_stop(&mut self, stop: Option<CommitTs>) {
        self.early.next_stop = stop;
    }

    /// Sets the jobs that an earlier run had begun to apply after the stream's start. They are
    /// moved regardless of stops, because the downstream may already reflect them.
    #[doc(hidden)]
    pub fn set_begun_jobs(&mut self, jobs: Vec<JobId>) {
        self.early.begun = jobs;
    }

    /// Whether a DDL was returned early, and its own record comes after `position`.
    pub fn is_inside_ddl(&self, position: CommitTs) -> bool {
        let has_ended =
            |id: &JobId| self.ended_job(*id).is_some_and(|job| job.finished_ts <= position.raw());
        !self.early.moved.iter().all(has_ended)
    }

    fn ended_job(&self, id: JobId) -> Option<Arc<Job>> {
        self.history.job(id)?.ok()
    }

    /// The job that rows of `table` reflect under `version`, if it may still be moved.
    fn undecided_job(&self, table: TableId, version: SchemaVersion) -> Option<&EarlyJob> {
        let early = self.history.early_job(table, version)?;
        (!self.early.decided.contains(&JobId(early.job.id))).then_some(early)
    }

    /// Returns the DDL to apply before rows of `tables` that were written under `version`, if any.
    pub(super) fn ddl_before_rows(
        &mut self,
        start_ts: StartTs,
        commit_ts: CommitTs,
        version: SchemaVersion,
        tables: impl Iterator<Item = TableId> + Clone,
    ) -> Result<Option<Ddl>, Error> {
        self.given_up_tables
            .retain(|id| !self.state.as_ref().is_some_and(|state| state.knows(*id)));
        let given_up = self.given_up_tables.clone();
        let tables = tables.filter(|id| !given_up.contains(id));
        for id in tables.clone() {
            if let Some(create) = self.add_new_table(start_ts, commit_ts, version, id)? {
                return Ok(Some(create));
            }
        }
        if self.early.after.is_some() && self.history.has_early_jobs() {
            let mut remaining = tables.clone();
            while let Some(id) = remaining.next() {
                let Some(early) = self.undecided_job(id, version).cloned() else { continue };
                let Some(table) = self.current_table(commit_ts, id, version)? else { continue };
                if self.selection.includes(&table)
                    && self.decide_to_move(&early.job, &table, commit_ts)
                {
                    // Sinks require ascending (commit_ts, start_ts) pairs, so leave room for the
                    // jobs of the remaining tables, and for an early index drop.
                    let later = remaining.filter_map(|id| self.undecided_job(id, version)).count();
                    let start_ts = StartTs::new(start_ts.raw().saturating_sub(2 + later as u64));
                    let ddl = self.move_ddl(&early, table, start_ts, commit_ts);
                    self.check_writes_during(&early.job, &ddl);
                    self.check_marks(&early.job, &ddl.changes, commit_ts);
                    return Ok(Some(ddl));
                }
            }
        }
        self.index_drop_before_rows(start_ts, commit_ts, version, tables)
    }

    /// Decides whether to emit a job before the row at `commit_ts`. A job cannot be moved if its
    /// record may lie before the stream's start or beyond the next stop, in which case the table
    /// becomes suspect once the job is applied. A job that an earlier run has begun is always
    /// moved.
    fn decide_to_move(&mut self, job: &Job, table: &TableRef, commit_ts: CommitTs) -> bool {
        let id = JobId(job.id);
        let after = self.early.after.unwrap_or_default().raw();
        self.early.decided.insert(id);
        // The exact commit_ts of the job's record is unknown. It lies between the job's last change
        // of the table and the job's end.
        let (last_change_ts, finished_ts) = match self.ended_job(id) {
            Some(ended) => (ended.last_change_ts, ended.finished_ts),
            None => (u64::MAX, u64::MAX),
        };
        if finished_ts <= after.max(commit_ts.raw()) {
            return false;
        }
        // A checkpoint may fall into that interval. Its schema version then shows whether the
        // record has already passed, unless another DDL has overtaken this one.
        let last_version = self.ended_job(id).map_or(job.version, |ended| ended.version);
        let is_ahead = after < last_change_ts
            || matches!(self.start, Start::Version(version) if version < last_version);
        let ends_before_stop = self.early.next_stop.is_none_or(|stop| stop.raw() >= finished_ts);
        let moves = self.early.begun.contains(&id) || (is_ahead && ends_before_stop);
        if !moves {
            let reason = "rows that were written during a DDL were applied before it";
            let mut doubt = doubt_about(table, commit_ts, DoubtCause::DdlUnderWrites, reason);
            doubt.after_job = Some(id);
            self.remarks.doubts.push(doubt);
        }
        moves
    }

    fn move_ddl(
        &mut self,
        early: &EarlyJob,
        table: TableRef,
        start_ts: StartTs,
        commit_ts: CommitTs,
    ) -> Ddl {
        let job = &early.job;
        let id = table.table.id;
        // A stream that starts at a timestamp may have the job's result in its schema already.
        let mut before = table.clone();
        if table.table.version >= job.version
            && let Some((_, older)) = self.history.table_before(id, job.version)
        {
            before.table = older;
        }
        let after = TableRef { table: Arc::clone(&early.table), ..table };
        if let Some(state) = &mut self.state {
            state.replace_table(Arc::clone(&after.table));
        }
        let change = match job.job_type {
            job_type::MULTI_SCHEMA_CHANGE => SchemaChange::AlterTable { before, after },
            _ => SchemaChange::DropPartitions { before, after },
        };
        self.moved_ddl(job, vec![change], start_ts, commit_ts)
    }

    /// Flags the table of a moved ALTER as suspect if an older pump's mark reflects only some of
    /// its clauses. An earlier run, another drainer or this consumer may have applied only those
    /// clauses.
    pub(super) fn check_marks(&mut self, job: &Job, changes: &[SchemaChange], commit_ts: CommitTs) {
        let [SchemaChange::AlterTable { after, .. }] = changes else { return };
        let Some(early) = self.history.early_job(after.table.id, job.version) else { return };
        let is_partial = early.has_partial_mark || early.lacks_parts_of(&after.table);
        if is_partial && self.early.partly_marked.insert(JobId(job.id)) {
            let reason = "a pump before 0.3.0 has recorded only half of a running ALTER";
            self.add_doubt(doubt_about(after, commit_ts, DoubtCause::DdlUnderWrites, reason));
            // Comparing rows does not detect a missed DROP INDEX. Only a table copy repairs the
            // definition.
            let doubt = doubt_about(after, commit_ts, DoubtCause::Definition, reason);
            self.remarks.replica_doubts.push(doubt);
        }
    }

    /// Builds the event for a job that is emitted early, with these timestamps.
    pub(super) fn moved_ddl(
        &mut self,
        job: &Job,
        changes: Vec<SchemaChange>,
        start_ts: StartTs,
        commit_ts: CommitTs,
    ) -> Ddl {
        self.ddl_applied = true;
        self.early.moved.insert(JobId(job.id));
        self.remark_on_ddl(job, &changes, commit_ts);
        Ddl {
            start_ts,
            commit_ts,
            job_id: JobId(job.id),
            job_type: job.job_type,
            schema: job.schema_name.clone(),
            schema_version: job.version,
            query: comment_tidb_clauses(&with_exact_strings(&job.query, &changes)),
            user_query: job.query.clone(),
            zone: job.zone.clone(),
            changes,
            early_index_drop: false,
        }
    }

    /// Notes that a job's own record has arrived. Returns whether the DDL was already returned
    /// early.
    pub(super) fn note_job_record(&mut self, job: &Job) -> bool {
        let is_early = |id| {
            self.history.early_job(id, job.version).is_some_and(|early| early.job.id == job.id)
        };
        if job.remaining_tables().any(is_early) {
            self.early.decided.insert(JobId(job.id));
        }
        self.early.moved.remove(&JobId(job.id))
    }
}

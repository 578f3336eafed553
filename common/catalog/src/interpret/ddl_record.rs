//! Interprets a DDL record: looks up its job, decides whether it has an effect, and builds its
//! event.

use binlog_proto::PrewriteBody;
use binlog_types::{CommitTs, Doubt, DoubtCause, JobId, SchemaVersion, StartTs};

use super::{Interpreted, Interpreter, Start, UnknownDdlPolicy, ddl, session_names};
use crate::ddl_text::is_setval;
use crate::meta::{Job, job_type};
use crate::{Ddl, Error, Event};

/// The schema state in the early binlog of a DROP COLUMN, which TiDB writes before the job is done.
pub(super) const DELETE_ONLY: i32 = 1;

/// How many schema versions to keep behind the current one. A row's schema version may lag by up to
/// this many.
pub(super) const KEPT_OLD_VERSIONS: i64 = 1024;
/// The minimum number of DDLs between two GC passes over old schema versions. A pass visits all
/// tables, so the interval grows with their number.
pub(super) const FORGET_EVERY_DDLS: usize = 256;

impl Interpreter {
    pub(super) fn interpret_ddl(
        &mut self,
        start_ts: StartTs,
        commit_ts: CommitTs,
        body: &PrewriteBody,
    ) -> Result<Interpreted, Error> {
        let query =
            String::from_utf8_lossy(body.ddl_query.as_deref().unwrap_or_default()).into_owned();
        if is_setval(&query) {
            if self.history.complete_version() < SchemaVersion(1) && self.state.is_none() {
                return Ok(Interpreted::NeedVersion(SchemaVersion(1)));
            }
            self.prepare_state(SchemaVersion(0));
            self.read_setval(&query, commit_ts);
            return Ok(Interpreted::no_effect("SETVAL of a sequence"));
        }
        let id = JobId(body.ddl_job_id);
        let job = match self.history.job(id) {
            Some(Ok(job)) => job,
            Some(Err(reason)) => {
                let reason = reason.to_owned();
                return self.handle_unreadable_job(commit_ts, id, &query, &reason);
            }
            None if self.omitted.has_job(id.0) => {
                return Ok(Interpreted::no_effect("a table that is not selected"));
            }
            None => return Ok(Interpreted::NeedJob(id)),
        };
        if body.ddl_schema_state == DELETE_ONLY {
            return Ok(Interpreted::no_effect(format!("job {id} is not done yet")));
        }
        // Check this first: FLASHBACK CLUSTER creates no schema version, so its `effective` is
        // false.
        if job.job_type == job_type::FLASHBACK_CLUSTER && job.done {
            return Err(Error::Schema(format!(
                "record with commit_ts {commit_ts}: FLASHBACK CLUSTER (job {id}) has restored old \
                 rows without a binlog; copy the data to the downstream again and start after \
                 this record"
            )));
        }
        if job.job_type == job_type::REFRESH_META && job.done {
            self.add_refresh_doubt(&job, commit_ts);
        }
        if !job.effective {
            if job.duplicates_keyless_rows() {
                // Fetching the job may have discarded the state.
                self.prepare_state(SchemaVersion(0));
            }
            self.check_writes_before_reorganization(&job, commit_ts);
            return Ok(Interpreted::no_effect(format!(
                "job {id} was rolled back or cancelled, or changed no schema"
            )));
        }
        if job.is_internal() {
            return Ok(Interpreted::no_effect(format!(
                "job {id} is on a table that TiDB uses internally"
            )));
        }
        if self.history.complete_version() < job.version {
            return Ok(Interpreted::NeedVersion(job.version));
        }
        // The last step of a multi-clause ALTER creates no schema version, so the stream may have
        // passed the job's version before the job's record arrives.
        let may_be_overtaken =
            job.job_type == job_type::MULTI_SCHEMA_CHANGE && commit_ts.raw() <= job.finished_ts;
        if let Start::Version(version) = self.start
            && job.version <= version
            && !may_be_overtaken
        {
            return Ok(Interpreted::no_effect(format!(
                "job {id} made schema version {}, and the start at version {version} includes it",
                job.version
            )));
        }
        if self.repeatable_jobs.contains(&id) {
            return Ok(Interpreted::no_effect(format!("job {id} was applied at an earlier step")));
        }
        self.prepare_state(SchemaVersion(job.version.0 - 1));
        self.apply_reloads(SchemaVersion(job.version.0 - 1), commit_ts);
        if let Some(ddl) = self.index_drop_before_ddl(start_ts, commit_ts, job.remaining_tables()) {
            return Ok(Interpreted::EarlyIndexDrop(ddl));
        }
        let state = self.state.as_mut().ok_or_else(|| Error::Schema("no schema state".into()))?;
        let unknown = !job_type::is_known(job.job_type);
        if unknown && self.unknown_ddl == UnknownDdlPolicy::Stop {
            return Err(unknown_ddl_error(commit_ts, &job, &query));
        }
        let mut changes =
            ddl::apply(state, &self.history, &job, |table| self.selection.includes(table))
                .map_err(|why| {
                    Error::Schema(format!("record with commit_ts {commit_ts}: {why}"))
                })?;
        self.ddl_applied = true;
        self.doubts_before_ddl = self.remarks.doubts.len();
        if job_type::has_two_positions(job.job_type) {
            self.repeatable_jobs.insert(id);
        }
        self.forget_old_versions();
        let was_returned_early = self.note_job_record(&job);
        if was_returned_early {
            self.check_marks(&job, &changes, commit_ts);
            return Ok(Interpreted::no_effect(format!(
                "job {id} was applied before the first row that needed it"
            )));
        }
        self.add_import_doubts(&job, &query, commit_ts);
        if unknown {
            let applied = self.unknown_ddl == UnknownDdlPolicy::Store;
            tracing::warn!(%commit_ts, job = %id, kind = job.job_type, query, applied, "a DDL of \
                an unknown kind; its tables are flagged");
            if applied {
                let reason =
                    "a DDL of an unknown kind has changed it, and may have changed its rows";
                self.add_doubts_for_job(&job, commit_ts, DoubtCause::Definition, reason);
            } else {
                let reason = "a DDL of an unknown kind was skipped";
                self.add_doubts_for_job(&job, commit_ts, DoubtCause::Skip, reason);
                changes.clear();
            }
        }
        self.apply_reloads(job.version, commit_ts);
        let mut ddl = Ddl {
            start_ts,
            commit_ts,
            job_id: id,
            job_type: job.job_type,
            schema: job.schema_name.clone(),
            schema_version: job.version,
            query,
            user_query: job.query.clone(),
            zone: job.zone.clone(),
            changes,
            early_index_drop: false,
        };
        if let Some(state) = &self.state {
            session_names::make_session_independent(&mut ddl, state);
        }
        self.remark_on_ddl(&job, &ddl.changes, commit_ts);
        self.check_writes_during(&job, &ddl);
        Ok(Interpreted::Event(Event::Ddl(ddl)))
    }

    /// Periodically deletes old schema versions, so that memory usage does not grow with the number
    /// of DDLs.
    fn forget_old_versions(&mut self) {
        self.ddls_since_forget += 1;
        if self.ddls_since_forget < FORGET_EVERY_DDLS.max(self.history.table_count() / 16) {
            return;
        }
        self.ddls_since_forget = 0;
        let Some(state) = &mut self.state else { return };
        let below = SchemaVersion(state.version.0 - KEPT_OLD_VERSIONS);
        self.history.forget(below);
        let keep = |id| !state.is_removed(id);
        self.plans.retain(keep);
        self.selection.retain(keep);
        state.forget_removed(below, &self.history);
    }

    /// Applies the policy for unknown DDLs to a job that cannot be parsed.
    fn handle_unreadable_job(
        &mut self,
        commit_ts: CommitTs,
        job: JobId,
        query: &str,
        reason: &str,
    ) -> Result<Interpreted, Error> {
        if self.unknown_ddl == UnknownDdlPolicy::Skip {
            tracing::warn!(%commit_ts, %job, query, reason, "skipped a DDL whose job cannot be \
                read; the downstream is missing its change");
            self.add_doubt(Doubt::about_all(
                commit_ts,
                DoubtCause::Skip,
                "a DDL that cannot be read was skipped",
            ));
            return Ok(Interpreted::no_effect(format!("job {job} cannot be read: {reason}")));
        }
        let query = query.to_owned();
        let reason = reason.to_owned();
        Err(Error::UnreadableJob { commit_ts, job, query, reason })
    }
}

fn unknown_ddl_error(commit_ts: CommitTs, job: &Job, query: &str) -> Error {
    Error::UnknownDdl { commit_ts, job: JobId(job.id), kind: job.job_type, query: query.to_owned() }
}

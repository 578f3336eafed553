//! Decodes records (committed transactions and DDLs) into events: row changes and schema changes.
//!
//! Rows are encoded with the schema version that their writer saw. The interpreter decodes them with that version, then
//! maps them to the table's definition at the current stream position.
//!
//! The interpreter does no I/O. If it lacks a schema object, it says so, and the caller fetches the object.

mod ahead;
mod ddl;
mod early_ddl;
mod early_index_drop;
mod large;
mod mutation;
mod notices;
mod omitted;
mod partial_history;
mod partition_writes;
mod payload;
mod plans;
mod recent_writes;
mod remarks;
mod rows;
mod session_names;
mod state;
mod table_selection;

use std::collections::HashSet;

use binlog_proto::PrewriteBody;
use binlog_proto::store::SchemaObject;
use binlog_types::{CommitTs, Doubt, DoubtCause, JobId, SchemaVersion, StartTs, TableId};

use crate::ddl_text::is_setval;
use crate::meta::{Job, Notice, job_type};
use crate::{Chunk, Ddl, Error, Event, SchemaHistory, TableRef, Transaction};
use ahead::DecodedAhead;
use plans::Plans;
use recent_writes::PartitionWrites;
use state::{RemovedTable, State};
use table_selection::TableSelection;

pub use large::{InterpretedLarge, LargeTransaction};
pub use omitted::Omitted;
pub use payload::PayloadReader;
pub use remarks::{Remarks, SequenceValue, doubt_about};

/// The schema from which an interpreter starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// The schema after all DDLs up to this version. Checkpoints store it as `schema-version`.
    Version(SchemaVersion),
    /// The schema at this commit_ts, estimated from the objects' `finished_ts`.
    At(CommitTs),
}

/// How to treat a DDL of a kind that this program does not know. Such DDLs come from a newer TiDB.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UnknownDdlPolicy {
    /// Track the new schema, and return the changes that the DDL job describes, to be applied.
    #[default]
    Store,
    /// Track the new schema, but return no changes, so that nothing is applied.
    Skip,
    /// Return an error.
    Stop,
}

impl std::str::FromStr for UnknownDdlPolicy {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "store" => Ok(UnknownDdlPolicy::Store),
            "skip" => Ok(UnknownDdlPolicy::Skip),
            "stop" => Ok(UnknownDdlPolicy::Stop),
            other => Err(format!("{other:?} is not one of store, skip, stop")),
        }
    }
}

/// Why a record produces no event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SkipReason {
    /// It is a fake binlog: its start_ts equals its commit_ts.
    Fake,
    /// It changes nothing, for example because its DDL was cancelled. The text says why.
    NoEffect(String),
}

/// The result of [`Interpreter::interpret`].
#[derive(Debug)]
pub enum Interpreted {
    /// Apply this event.
    Event(Event),
    /// Apply this DDL, then interpret the same record again. See [`Ddl::early_index_drop`] and
    /// [`Interpreter::move_ddls_early`].
    EarlyIndexDrop(Ddl),
    /// There is nothing to apply.
    Skipped(SkipReason),
    /// Add the schema history up to this version with [`Interpreter::add_schema_objects`], then interpret the
    /// same record again.
    NeedVersion(SchemaVersion),
    /// Add this DDL job to the schema history, then interpret the same record again.
    NeedJob(JobId),
}

impl Interpreted {
    fn no_effect(why: impl Into<String>) -> Self {
        Interpreted::Skipped(SkipReason::NoEffect(why.into()))
    }
}

/// The schema state in the early binlog of a DROP COLUMN, which TiDB writes before the job is done.
const DELETE_ONLY: i32 = 1;

/// How many schema versions to keep behind the current one. A row's schema version may lag by up to this many.
const HISTORY_BEHIND: i64 = 1024;
/// Delete old schema versions after this many DDLs. That visits all tables, so it happens less often if there are many.
const FORGET_EVERY: usize = 256;

/// Interprets the records of a stream, and tracks the schema at its position.
#[derive(Debug)]
pub struct Interpreter {
    start: Start,
    history: SchemaHistory,
    /// The schema at the stream's position. `None` until a record needs it.
    state: Option<State>,
    plans: Plans,
    ahead: DecodedAhead,
    /// Whether a DDL from the stream has been applied to `state`. If so, `state` cannot be rebuilt from the history.
    ddl_applied: bool,
    /// The applied jobs that a replica of another version may deliver again.
    repeatable_jobs: HashSet<JobId>,
    /// A lower bound for the schema version at the stream's start, inferred from the records up to the first DDL.
    min_start_version: SchemaVersion,
    skipped_rows: u64,
    unknown_ddl: UnknownDdlPolicy,
    selection: TableSelection,
    /// DDLs since old schema versions were last deleted.
    ddls_since_forget: usize,
    early: EarlyDdls,
    partition_writes: PartitionWrites,
    remarks: Remarks,
    /// How many of its doubts came before the last DDL.
    doubts_before_ddl: usize,
    omitted: Omitted,
}

impl Interpreter {
    /// An interpreter with an empty schema history. It asks for the objects that it needs.
    pub fn new(start: Start) -> Self {
        let (history, plans) = (SchemaHistory::default(), Plans::default());
        Interpreter {
            start,
            history,
            state: None,
            plans,
            ddl_applied: false,
            repeatable_jobs: HashSet::new(),
            min_start_version: SchemaVersion(0),
            skipped_rows: 0,
            unknown_ddl: UnknownDdlPolicy::default(),
            selection: TableSelection::default(),
            ddls_since_forget: 0,
            early: EarlyDdls::default(),
            partition_writes: PartitionWrites::default(),
            remarks: Remarks::default(),
            doubts_before_ddl: 0,
            omitted: Omitted::default(),
            ahead: DecodedAhead::default(),
        }
    }

    /// Decodes only rows of tables for which `wants(database, table)` is true. The filter also applies to early index
    /// drops, but not to other DDLs.
    pub fn set_table_filter(&mut self, wants: impl Fn(&str, &str) -> bool + Send + Sync + 'static) {
        self.selection = TableSelection::new(Box::new(wants));
    }

    /// Sets how to treat DDLs of unknown kinds.
    pub fn set_unknown_ddl(&mut self, policy: UnknownDdlPolicy) {
        self.unknown_ddl = policy;
    }

    /// Sets whether deleted rows have the values of their virtual columns. TiDB writes these for no other change. Call this
    /// before the first record.
    pub fn set_virtual_values(&mut self, is_wanted: bool) {
        self.plans.has_virtual_values = is_wanted;
    }

    /// Adds objects to the schema history. The history is then complete up to version `complete`.
    ///
    /// # Errors
    /// As [`SchemaHistory::insert`].
    pub fn add_schema_objects(
        &mut self,
        objects: Vec<SchemaObject>,
        complete: SchemaVersion,
    ) -> Result<(), Error> {
        for object in objects {
            self.history.insert(object)?;
        }
        self.history.complete_to(complete);
        // With `Start::At`, the initial schema may arrive in several calls. Discard the state, so that it is rebuilt
        // from all objects.
        if !self.ddl_applied && matches!(self.start, Start::At(_)) {
            self.state = None;
        }
        Ok(())
    }

    /// Interprets the next record. Call this in the order of commit_ts.
    ///
    /// # Errors
    /// When the record cannot be decoded, or the schema history lacks one of its tables. The state is
    /// unchanged then.
    pub fn interpret(
        &mut self,
        start_ts: StartTs,
        commit_ts: CommitTs,
        body: &PrewriteBody,
    ) -> Result<Interpreted, Error> {
        if start_ts.raw() == commit_ts.raw() {
            return Ok(Interpreted::Skipped(SkipReason::Fake));
        }
        if let Start::Version(version) = self.start
            && self.history.complete_version() < version
        {
            return Ok(Interpreted::NeedVersion(version));
        }
        if body.ddl_job_id > 0 {
            return self.interpret_ddl(start_ts, commit_ts, body);
        }
        let undecodable = |source| Error::Undecodable { commit_ts, source };
        let schema_version = SchemaVersion(body.schema_version().map_err(undecodable)?);
        if self.history.complete_version() < schema_version {
            return Ok(Interpreted::NeedVersion(schema_version));
        }
        self.prepare_state(schema_version);
        let value = body.prewrite_value.as_ref().map(|value| self.ahead.take(value));
        let (value, decoded) = value.transpose().map_err(undecodable)?.unwrap_or_default();
        if value.mutations.is_empty()
            && let Some(notice) = Notice::of(body)
        {
            self.read_notice(notice, commit_ts);
            return Ok(Interpreted::no_effect("a notice of the capture"));
        }
        let tables = value.mutations.iter().map(|mutation| TableId(mutation.table_id));
        if let Some(ddl) = self.ddl_before_rows(start_ts, commit_ts, schema_version, tables)? {
            return Ok(Interpreted::EarlyIndexDrop(ddl));
        }
        let changes = self.row_changes(commit_ts, &value, decoded)?;
        Ok(Interpreted::Event(Event::Transaction(Transaction {
            start_ts,
            commit_ts,
            schema_version,
            chunk: Chunk::WHOLE,
            changes,
        })))
    }

    fn interpret_ddl(
        &mut self,
        start_ts: StartTs,
        commit_ts: CommitTs,
        body: &PrewriteBody,
    ) -> Result<Interpreted, Error> {
        let query = String::from_utf8_lossy(body.ddl_query.as_deref().unwrap_or_default()).into_owned();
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
        // Check this first: FLASHBACK CLUSTER creates no schema version, so its `effective` is false.
        if job.job_type == job_type::FLASHBACK_CLUSTER && job.done {
            return Err(Error::Schema(format!(
                "record with commit_ts {commit_ts}: FLASHBACK CLUSTER (job {id}) has restored old rows without a binlog; \
                 copy the data to the destination again and start after this record"
            )));
        }
        if job.job_type == job_type::REFRESH_META && job.done {
            self.read_refresh(&job, commit_ts);
        }
        if !job.effective {
            return Ok(Interpreted::no_effect(format!(
                "job {id} was rolled back or cancelled, or changed no schema"
            )));
        }
        if job.is_internal() {
            return Ok(Interpreted::no_effect(format!("job {id} is on a table that TiDB uses internally")));
        }
        if self.history.complete_version() < job.version {
            return Ok(Interpreted::NeedVersion(job.version));
        }
        // The last step of an ALTER with several parts makes no version, so a later version can come before its record.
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
        if let Some(ddl) = self.index_drop_before_ddl(start_ts, commit_ts, job.remaining_tables()) {
            return Ok(Interpreted::EarlyIndexDrop(ddl));
        }
        let state = self.state.as_mut().ok_or_else(|| Error::Schema("no schema state".into()))?;
        let unknown = !job_type::is_known(job.job_type);
        if unknown && self.unknown_ddl == UnknownDdlPolicy::Stop {
            return Err(unknown_ddl_error(commit_ts, &job, &query));
        }
        let mut changes = ddl::apply(state, &self.history, &job, |table| self.selection.includes(table))
            .map_err(|why| Error::Schema(format!("record with commit_ts {commit_ts}: {why}")))?;
        self.ddl_applied = true;
        self.doubts_before_ddl = self.remarks.doubts.len();
        self.repeatable_jobs.extend(job_type::has_two_positions(job.job_type).then_some(id));
        self.forget_old_versions();
        if self.has_moved(&job) {
            return Ok(Interpreted::no_effect(format!(
                "job {id} was applied before the first row that needed it"
            )));
        }
        self.doubt_imports(&job, &query, commit_ts);
        if unknown {
            let applied = self.unknown_ddl == UnknownDdlPolicy::Store;
            tracing::warn!(%commit_ts, job = %id, kind = job.job_type, query, applied, "a DDL of an unknown kind; compare the changed table in source and destination");
            if !applied {
                self.doubt_tables_of(
                    &job,
                    commit_ts,
                    DoubtCause::Skip,
                    "a DDL of an unknown kind was skipped",
                );
                changes.clear();
            }
        }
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
            session_names::complete_text(&mut ddl, state);
        }
        self.check_writes_during(&job, &ddl);
        Ok(Interpreted::Event(Event::Ddl(ddl)))
    }

    /// Deletes old schema versions from time to time, so that memory does not grow with the number of DDLs.
    fn forget_old_versions(&mut self) {
        self.ddls_since_forget += 1;
        if self.ddls_since_forget < FORGET_EVERY.max(self.history.table_count() / 16) {
            return;
        }
        self.ddls_since_forget = 0;
        let Some(state) = &self.state else { return };
        self.history.forget(SchemaVersion(state.version.0 - HISTORY_BEHIND));
        let keep = |id| state.removed(id) != Some(RemovedTable::Dropped);
        self.plans.retain(keep);
        self.selection.retain(keep);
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
            tracing::warn!(%commit_ts, %job, query, reason, "skipped a DDL whose job cannot be read; the destination lacks its change");
            self.doubt(Doubt::about_all(
                commit_ts,
                DoubtCause::Skip,
                "a DDL that cannot be read was skipped",
            ));
            return Ok(Interpreted::no_effect(format!("job {job} cannot be read: {reason}")));
        }
        let (query, reason) = (query.to_owned(), reason.to_owned());
        Err(Error::UnreadableJob { commit_ts, job, query, reason })
    }

    /// Builds the schema state, unless it exists.
    ///
    /// With [`Start::At`], `finished_ts` gives only an estimate of the schema version at the start. Records give a firm
    /// lower bound: before the stream's first DDL, any `record_version` must already have existed at the start.
    fn prepare_state(&mut self, record_version: SchemaVersion) {
        self.min_start_version = self.min_start_version.max(record_version);
        match self.start {
            Start::Version(version) if self.state.is_none() => {
                self.state = Some(State::at_version(&self.history, version));
            }
            Start::At(ts)
                if !self.ddl_applied
                    && self.state.as_ref().is_none_or(|state| state.version < self.min_start_version) =>
            {
                self.state = Some(State::at_ts(&self.history, ts, self.min_start_version));
            }
            Start::Version(_) | Start::At(_) => {}
        }
    }

    /// The schema version of the last applied DDL. Checkpoints store it.
    pub fn schema_version(&self) -> SchemaVersion {
        match (&self.state, self.start) {
            (Some(state), _) => state.version,
            (None, Start::Version(version)) => version,
            (None, Start::At(_)) => SchemaVersion(0),
        }
    }

    /// All user tables, views and sequences at the stream's position, sorted by database and name.
    pub fn tables(&self) -> Vec<TableRef> {
        self.state.as_ref().map(State::user_tables).unwrap_or_default()
    }

    /// The schema history.
    pub fn history(&self) -> &SchemaHistory {
        &self.history
    }

    /// Number of rows skipped because their table was dropped or truncated before they were committed. The
    /// original drainer skips such rows, too.
    pub fn skipped_rows(&self) -> u64 {
        self.skipped_rows
    }
}

fn unknown_ddl_error(commit_ts: CommitTs, job: &Job, query: &str) -> Error {
    Error::UnknownDdl { commit_ts, job: JobId(job.id), kind: job.job_type, query: query.to_owned() }
}

#[cfg(test)]
mod early_ddl_tests;
#[cfg(test)]
mod early_index_drop_tests;
#[cfg(test)]
mod large_tests;
#[cfg(test)]
mod remarks_tests;

/// What the interpreter knows of the jobs that take effect early.
#[derive(Debug, Default)]
struct EarlyDdls {
    /// The stream begins after this commit_ts. `None`: every DDL stays at its record.
    pub(super) after: Option<CommitTs>,
    /// The next commit_ts at which the reader ends or skips a record.
    next_stop: Option<CommitTs>,
    /// The jobs that need no further decision.
    decided: HashSet<JobId>,
    /// The jobs that were returned, and whose records are still to come.
    pub(super) moved: HashSet<JobId>,
}

#[cfg(test)]
mod tests;

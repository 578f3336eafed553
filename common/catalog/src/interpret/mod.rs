//! Decodes records (committed transactions and DDLs) into events: row changes and schema changes.
//!
//! Because TiDB's DDL is online, a row is encoded with the schema version that its writer saw,
//! which need not be the version in effect when it commits. The interpreter decodes each row with
//! the writer's version, and then maps it to the table's definition at the current stream position.
//!
//! The interpreter is a state machine that fetches nothing itself. If it is missing a schema
//! object, it returns a request for it, and the caller adds the object and retries the record.
//!
//! Each record takes one of two paths:
//!
//! - Transactions go to `rows`, which calls `mutation` with a decoding plan from `plans`. `speculative`
//!   does the same work on other threads. `large` and `payload` decode a transaction from a file.
//! - DDLs go to `ddl_record`. `ddl` applies the job to the schema in `state`, and `session_names`
//!   makes the DDL's text independent of its session.
//!
//! `early_ddl`, `early_index_drop`, `lost_values`, `mirrored_writes`, `new_tables` and
//! `partition_writes` handle rows that are written concurrently with a DDL. `reloads` applies the
//! schema changes that have no DDL. `notices` collects the [`Remarks`], such as suspect tables.

mod ddl;
mod ddl_record;
mod early_ddl;
mod early_index_drop;
mod large;
mod lost_values;
mod mirrored_writes;
mod mutation;
mod new_tables;
mod notices;
mod omitted;
mod partial_history;
mod partition_writes;
mod payload;
mod plans;
mod recent_writes;
mod reloads;
mod remarks;
mod rows;
mod session_names;
mod speculative;
mod state;
mod table_selection;
mod undecodable;

use std::collections::{BTreeSet, HashSet};

use binlog_proto::PrewriteBody;
use binlog_proto::store::SchemaObject;
use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs, TableId};

use crate::meta::Notice;
use crate::{Chunk, Ddl, Error, Event, SchemaHistory, TableRef, Transaction};
use plans::Plans;
use recent_writes::PartitionWrites;
use speculative::DecodedAhead;
use state::State;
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
    /// It changes nothing, for example because its DDL was canceled. The string gives the reason.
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
    /// Add the schema history up to this version with [`Interpreter::add_schema_objects`], then
    /// interpret the same record again.
    NeedVersion(SchemaVersion),
    /// Add this DDL job to the schema history, then interpret the same record again.
    NeedJob(JobId),
}

impl Interpreted {
    fn no_effect(why: impl Into<String>) -> Self {
        Interpreted::Skipped(SkipReason::NoEffect(why.into()))
    }
}

/// Interprets the records of a stream, and tracks the schema at its position.
#[derive(Debug)]
pub struct Interpreter {
    start: Start,
    history: SchemaHistory,
    /// The schema at the stream's position. `None` until a record needs it.
    state: Option<State>,
    plans: Plans,
    ahead: DecodedAhead,
    /// Whether a DDL from the stream has been applied to `state`. If so, `state` cannot be rebuilt
    /// from the history.
    ddl_applied: bool,
    /// The applied jobs that may arrive again, because pumps of different releases capture them at
    /// different steps.
    repeatable_jobs: HashSet<JobId>,
    /// A lower bound for the schema version at the stream's start, inferred from the records up to
    /// the first DDL.
    min_start_version: SchemaVersion,
    /// The reloads up to this version are applied to `state`.
    reloaded_through: SchemaVersion,
    skipped_rows: u64,
    unknown_ddl: UnknownDdlPolicy,
    selection: TableSelection,
    puts_undo_marks_first: bool,
    /// DDLs since old schema versions were last deleted.
    ddls_since_forget: usize,
    early: EarlyDdls,
    partition_writes: PartitionWrites,
    remarks: Remarks,
    /// The number of entries in `remarks.doubts` that were added before the last DDL.
    doubts_before_ddl: usize,
    /// The schema version at which the tables were last searched for TTLs.
    ttls_checked_at: Option<SchemaVersion>,
    remarked_ttls: HashSet<TableId>,
    omitted: Omitted,
    passes_undecodable_rows: bool,
    /// The tables whose definitions the caller has stopped waiting for.
    given_up_tables: BTreeSet<TableId>,
}

impl Interpreter {
    /// Creates an interpreter with an empty schema history. It requests schema objects on demand.
    pub fn new(start: Start) -> Self {
        let history = SchemaHistory::default();
        let plans = Plans::default();
        Interpreter {
            start,
            history,
            state: None,
            plans,
            ddl_applied: false,
            repeatable_jobs: HashSet::new(),
            min_start_version: SchemaVersion(0),
            reloaded_through: SchemaVersion(0),
            skipped_rows: 0,
            unknown_ddl: UnknownDdlPolicy::default(),
            selection: TableSelection::default(),
            puts_undo_marks_first: false,
            ddls_since_forget: 0,
            early: EarlyDdls::default(),
            partition_writes: PartitionWrites::default(),
            remarks: Remarks::default(),
            doubts_before_ddl: 0,
            ttls_checked_at: None,
            remarked_ttls: HashSet::new(),
            omitted: Omitted::default(),
            passes_undecodable_rows: false,
            given_up_tables: BTreeSet::new(),
            ahead: DecodedAhead::default(),
        }
    }

    /// Decodes only rows of tables for which `wants(database, table)` is true. The filter also
    /// applies to early index drops, but not to other DDLs.
    pub fn set_table_filter(&mut self, wants: impl Fn(&str, &str) -> bool + Send + Sync + 'static) {
        self.selection = TableSelection::new(Box::new(wants));
    }

    /// Sets how to treat DDLs of unknown kinds.
    pub fn set_unknown_ddl(&mut self, policy: UnknownDdlPolicy) {
        self.unknown_ddl = policy;
    }

    /// Sets whether deleted rows include the values of virtual columns. TiDB writes these values
    /// only for deletes. Call this before the first record.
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
        // With `Start::At`, the initial schema may arrive in several calls. Discard the state, so
        // that it is rebuilt from all objects.
        if !self.ddl_applied && matches!(self.start, Start::At(_)) {
            self.state = None;
        }
        Ok(())
    }

    /// Interprets the next record. Records must be passed in commit_ts order.
    ///
    /// # Errors
    /// When the record cannot be decoded, or one of its tables is missing from the schema history.
    /// The state is then unchanged.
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
        self.apply_reloads(schema_version, commit_ts);
        let value = body.prewrite_value.as_ref().map(|value| self.ahead.take(value));
        let (value, decoded) = value.transpose().map_err(undecodable)?.unwrap_or_default();
        if value.mutations.is_empty()
            && let Some(notice) = Notice::of(body)
        {
            self.read_notice(notice, commit_ts);
            return Ok(Interpreted::no_effect("a notice of the capture"));
        }
        let tables = value.mutations.iter().map(|mutation| TableId(mutation.table_id));
        if let Some(job) = tables.clone().find_map(|table| self.missing_job(table)) {
            return Ok(Interpreted::NeedJob(job));
        }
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

    /// Builds the schema state, unless it exists.
    ///
    /// With [`Start::At`], `finished_ts` gives only an estimate of the schema version at the start.
    /// Records give a firm lower bound: before the stream's first DDL, any `record_version` must
    /// already have existed at the start.
    fn prepare_state(&mut self, record_version: SchemaVersion) {
        self.min_start_version = self.min_start_version.max(record_version);
        match self.start {
            Start::Version(version) if self.state.is_none() => {
                self.state = Some(State::at_version(&self.history, version));
            }
            Start::At(ts)
                if !self.ddl_applied
                    && self
                        .state
                        .as_ref()
                        .is_none_or(|state| state.version < self.min_start_version) =>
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

    /// The number of rows skipped because their table was dropped or truncated before they were
    /// committed. The Go drainer also skips such rows.
    pub fn skipped_rows(&self) -> u64 {
        self.skipped_rows
    }
}

/// The interpreter's state for jobs that take effect before their last step.
#[derive(Debug, Default)]
struct EarlyDdls {
    /// The stream begins after this commit_ts. `None` if moving DDLs is disabled.
    pub(super) after: Option<CommitTs>,
    /// The next commit_ts at which the reader stops or skips a record.
    next_stop: Option<CommitTs>,
    /// Whether the consumer is skipping the current record.
    is_skipping: bool,
    /// The jobs that an earlier run has begun to apply after the stream's start.
    begun: Vec<JobId>,
    /// The jobs for which the decision whether to move them has been made.
    decided: HashSet<JobId>,
    /// The jobs that were returned early, and whose own records are still to come.
    pub(super) moved: HashSet<JobId>,
    /// The jobs whose tables were flagged as suspect, because a pump's mark reflects only some of
    /// their clauses.
    partly_marked: HashSet<JobId>,
}

#[cfg(test)]
mod ddl_record_tests;
#[cfg(test)]
mod early_ddl_tests;
#[cfg(test)]
mod early_index_drop_tests;
#[cfg(test)]
mod large_tests;
#[cfg(test)]
mod reload_tests;
#[cfg(test)]
mod remarks_tests;
#[cfg(test)]
mod reorganization_tests;
#[cfg(test)]
mod tests;

//! What can happen: a message arrives, a timer fires, or a process starts.

use binlog_server::internals::{OutcomeQuery, OutcomeReply};
use binlog_sink::internals::Statements;
use binlog_storage::{Commit, Unresolved, Write};
use binlog_types::{CommitTs, StartTs};

/// Pumps and drainers have numbers.
#[derive(Debug)]
pub(crate) enum Event {
    Tidb(TidbEvent),
    Pump(usize, PumpEvent),
    TikvGc,
    /// TiKV and the pumps that capture each do something.
    CaptureStep,
    Drainer(usize, DrainerEvent),
    StartReparo,
    /// Reparo's turn to read from this pump.
    ReparoPulls(usize),
    /// The turn of a reader of sharing pumps.
    ReaderPulls {
        reader: usize,
        pump: usize,
    },
}

#[derive(Debug)]
pub(crate) enum TidbEvent {
    Begin,
    /// The primary key gets its lock in TiKV.
    Lock(StartTs),
    TakeCommitTs(StartTs),
    /// The commit of the primary key reaches TiKV.
    Commit(StartTs),
    Answered(Call),
    TimedOut(Call),
}

/// A call of `WriteBinlog`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Call {
    pub(crate) start_ts: StartTs,
    /// Counts the calls of the transaction.
    pub(crate) number: usize,
}

#[derive(Debug)]
pub(crate) enum PumpEvent {
    Start,
    Binlog(Call, Write),
    Synced,
    Flushed,
    /// The request for a timestamp reaches PD. Has the number of the request, so that only the
    /// newest one counts.
    FetchTs(u64),
    OfferTs(CommitTs),
    CheckUnresolved,
    /// A query reaches TiKV. Has the pump's watermark from the time when it asked.
    TikvAsked(Query, CommitTs),
    TikvAnswered(Query, OutcomeReply),
    /// Looks for a transaction in the other pumps. Has the seconds that the pump has waited for
    /// them.
    AskOtherPumps(Query, Commit, u32),
}

/// A question about the outcome of a prewrite.
#[derive(Clone, Debug)]
pub(crate) struct Query {
    pub(crate) prewrite: Unresolved,
    pub(crate) kind: OutcomeQuery,
    /// The call that has reported a rollback, and waits for this query. `None`: the resolver asks.
    pub(crate) report: Option<Call>,
}

#[derive(Debug)]
pub(crate) enum DrainerEvent {
    Start,
    /// The drainer's turn to read from this pump.
    Pull(usize),
    /// The destination runs the job with this number.
    Execute(u64, Statements),
    Finished(u64),
    SaveCheckpoint,
}

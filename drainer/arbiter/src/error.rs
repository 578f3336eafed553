//! The errors that prevent an arbiter from starting, or that stop it.

use std::io;

use binlog_kafka::ReadError;
use binlog_sink::MapperError;
use binlog_types::{CommitTs, Range};

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Setting(#[from] binlog_kafka::Error),
    #[error("cannot {action}: {source}")]
    System { action: String, source: io::Error },
    #[error("cannot create the metrics: {0}")]
    Metrics(#[from] prometheus::Error),
    #[error("cannot open the downstream: {0}")]
    DestinationUnavailable(binlog_sink::Error),
    #[error("another arbiter applies the topic {topic} to this downstream; stop one of them")]
    Locked { topic: String },
    #[error("cannot read the topic {topic}: {source}")]
    Topic { topic: String, source: ReadError },
    #[error(
        "the topic has a gap: Kafka has deleted messages that may have had a commit_ts in {0}. \
         Copy the tables from the upstream again, or continue without these messages: -up.accept-gap \
         {after}-{through}", after = .0.after, through = .0.through
    )]
    Gap(Range),
    #[error(
        "the message at offset {offset} is no binlog: {why}. If something other than a drainer has \
         written it, add -up.skip-offset {offset}"
    )]
    Undecodable { offset: i64, why: String },
    #[error("cannot apply the messages after commit_ts {after}: {source}")]
    ApplyFailed { after: CommitTs, source: binlog_sink::Error },
    #[error("{0}. Repair the downstream, or skip the message with -up.skip-commit-ts")]
    Mapping(#[from] MapperError),
    #[error(
        "table {table} has the unique key {key} in the downstream, but not in the upstream at \
         commit_ts {commit_ts}, so a row could replace others. If the upstream is dropping the key, \
         set -down.extra-unique-keys relax. If you have added it, set keep"
    )]
    ExtraUniqueKey { table: String, key: String, commit_ts: CommitTs },
    #[error("the arbiter's {0} task has crashed, which is a defect; start the arbiter again")]
    TaskCrashed(&'static str),
}

impl Error {
    /// Returns a closure that wraps an I/O error in [`Error::System`].
    pub(crate) fn system(action: impl Into<String>) -> impl FnOnce(io::Error) -> Error {
        move |source| Error::System { action: action.into(), source }
    }

    /// The exit code of the process: 1 if it cannot reach or use something, 2 if it cannot apply a
    /// message.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Error::Setting(_)
            | Error::System { .. }
            | Error::Metrics(_)
            | Error::DestinationUnavailable(_)
            | Error::Locked { .. }
            | Error::Topic { .. } => 1,
            Error::Gap(_)
            | Error::Undecodable { .. }
            | Error::ApplyFailed { .. }
            | Error::Mapping(_)
            | Error::ExtraUniqueKey { .. }
            | Error::TaskCrashed(_) => 2,
        }
    }
}

//! Errors that prevent a drainer from starting, or that terminate it.

use std::path::PathBuf;

use binlog_filter::RouteError;
use binlog_types::{CommitTs, utc};
use binlog_upstream::Failure;

use crate::relay::error::RelayError;

/// An error that stops the drainer, or keeps it from starting.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An invalid setting.
    #[error("{0}")]
    Config(String),
    /// A file or directory cannot be used.
    #[error("cannot {action} {}: {source}", path.display())]
    File {
        /// What the drainer tried to do.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// Why it failed.
        source: std::io::Error,
    },
    /// The data directory cannot be locked.
    #[error(transparent)]
    DataDir(#[from] binlog_fs::DirLockError),
    /// The drainer cannot listen on its address.
    #[error("cannot listen on {addr}: {source}")]
    Listen {
        /// The address.
        addr: String,
        /// Why it failed.
        source: std::io::Error,
    },
    /// PD, etcd or the embedded cluster is unreachable at startup.
    #[error("cannot {action}: {source}")]
    ClusterUnavailable {
        /// What the drainer tried to do.
        action: &'static str,
        /// Why it failed.
        source: binlog_cluster::Error,
    },
    /// The name lease expired while the registry was unreachable, and another process has taken
    /// this drainer's name.
    #[error(
        "another process has taken this drainer's name, and may write to the same downstream: {0}"
    )]
    NameTaken(binlog_cluster::Error),
    /// The downstream cannot be opened.
    #[error("cannot open the downstream: {0}")]
    DestinationUnavailable(binlog_sink::Error),
    /// The registry has a position for this drainer, but the downstream has no checkpoint.
    #[error(
        "the downstream has no checkpoint, but this drainer has replicated up to commit_ts \
         {position}. A start at the present would skip binlogs. Check that this is the right \
         destination. Then set -initial-commit-ts to the commit_ts up to which it has the data. To \
         start at the present on purpose, first run `binlogctl update-drainer -node-id ID -state \
         offline`"
    )]
    CheckpointLost {
        /// The position in the registry.
        position: CommitTs,
    },
    /// Replica maintenance failed: the initial load failed, or the drainer cannot prepare for table
    /// copies.
    #[error("{why}")]
    Upkeep {
        /// What has happened, and what to do.
        why: String,
        /// Whether a later start may succeed without operator intervention.
        is_transient: bool,
    },
    /// The downstream failed while a finished copy was replacing its table, or while a repair was
    /// committing.
    #[error(
        "the swap of a copy may be half done, or the commit of a repair. Start the drainer again, \
         and it finishes the swap"
    )]
    SwapUnfinished,
    /// The drainer writes the MySQL binlog, and a table is suspect from this point on: it may be
    /// inconsistent with the upstream.
    #[error("MySQL's binlog stops before a table in doubt: {0}. To continue, start with \
             -accept-doubts-through {since}, and give the clients a new snapshot of the table",
            since = .0.since)]
    InDoubt(binlog_types::Doubt),
    /// The downstream rejected a change.
    #[error("cannot apply the binlogs after commit_ts {after}: {source}{}", advice(source))]
    ApplyFailed {
        /// Everything at or below this position is applied.
        after: CommitTs,
        /// Why it failed.
        source: binlog_sink::Error,
    },
    /// The stream of events from the pumps ended with an error.
    #[error(transparent)]
    StreamFailed(#[from] binlog_pump_client::Error),
    /// The relay log cannot be used.
    #[error(transparent)]
    Relay(#[from] RelayError),
    /// PD was unreachable at startup, and the relay log has brought the downstream to a consistent
    /// state.
    #[error(
        "the upstream cluster is gone. The downstream is consistent: it equals the upstream at \
         commit_ts {commit_ts} ({})",
        utc(commit_ts.ts())
    )]
    Recovered {
        /// The downstream contains exactly the events up to this commit_ts.
        commit_ts: CommitTs,
    },
    /// PD was unreachable at startup, and recovery from the relay log failed.
    #[error("the upstream cluster is gone, and the downstream may be inconsistent: {0}")]
    NotRecovered(Box<Error>),
    /// A bug: the metrics could not be created.
    #[error("cannot create the metrics: {0}")]
    Metrics(#[from] prometheus::Error),
    /// The TLS files cannot be used.
    #[error(transparent)]
    Tls(#[from] binlog_cli::tls::TlsError),
    /// A bug: a task panicked.
    #[error("the drainer's {0} task has crashed, which is a defect; start the drainer again")]
    TaskPanicked(&'static str),
}

impl Error {
    /// The exit code of the process: 1 for an invalid configuration or a failed start, 2 for a
    /// later failure, 3 for [`Error::Recovered`].
    pub fn exit_code(&self) -> u8 {
        match self {
            Error::Config(_)
            | Error::File { .. }
            | Error::DataDir(_)
            | Error::Tls(_)
            | Error::ClusterUnavailable { .. }
            | Error::DestinationUnavailable(_)
            | Error::CheckpointLost { .. }
            | Error::NotRecovered(_)
            | Error::Upkeep { .. }
            | Error::Metrics(_) => 1,
            Error::Listen { .. }
            | Error::NameTaken(_)
            | Error::ApplyFailed { .. }
            | Error::StreamFailed(_)
            | Error::Relay(_)
            | Error::SwapUnfinished
            | Error::InDoubt(_)
            | Error::TaskPanicked(_) => 2,
            Error::Recovered { .. } => 3,
        }
    }

    pub(crate) fn cluster(action: &'static str) -> impl FnOnce(binlog_cluster::Error) -> Error {
        move |source| Error::ClusterUnavailable { action, source }
    }

    pub(crate) fn file(
        action: &'static str,
        path: &std::path::Path,
    ) -> impl FnOnce(std::io::Error) -> Error {
        let path = path.to_owned();
        move |source| Error::File { action, path, source }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Error::Upkeep {
            is_transient: matches!(failure, Failure::Transient(_)),
            why: failure.to_string(),
        }
    }
}

impl From<RouteError> for Error {
    fn from(error: RouteError) -> Self {
        Error::Config(error.to_string())
    }
}

fn advice(error: &binlog_sink::Error) -> &'static str {
    if error.refused_at().is_none() {
        return "";
    }
    if error.exceeds_table_limit() {
        return ". The table exceeds a limit of the downstream. Give it a definition that fits \
                there and skip a refused DDL (binlogctl skip), or add the table to ignore-table";
    }
    ". With -source and -repair, the drainer quarantines a table whose change is rejected and \
     recopies it, unless event rules, sync-ddl, sync-mode or -repairs-per-day 0 forbid that copy"
}

pub(crate) fn refuse<T>(text: impl Into<String>) -> Result<T, Error> {
    Err(Error::Config(text.into()))
}

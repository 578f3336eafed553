//! Errors in writing the relay log, or in recovering the downstream from it.

use std::io;
use std::path::{Path, PathBuf};

use binlog_formats::relay::Error as LogError;
use binlog_types::{ClusterId, CommitTs, Range};

/// An error of the relay log.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RelayError {
    /// The files of the log cannot be used.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The files cannot be listed or created.
    #[error(transparent)]
    Files(#[from] binlog_formats::files::Error),
    /// The directory has files that may not be a relay log. The drainer must not delete them.
    #[error("log-dir {} has binlog files that may be no relay log ({why}); move them away, or set \
             another log-dir", dir.display())]
    ForeignFiles {
        /// The directory.
        dir: PathBuf,
        /// What is wrong with them.
        why: String,
    },
    /// The log has been applied, but quarantined tables are missing earlier changes.
    #[error("these tables are set aside, and are missing changes: {}. The other tables have all \
             changes up to commit_ts {through}", tables.join(", "))]
    TablesQuarantined {
        /// As `DATABASE.TABLE`.
        tables: Vec<String>,
        /// The end of the log.
        through: CommitTs,
    },
    /// The directory contains the relay log of another upstream cluster.
    #[error("the relay log in {} belongs to cluster {found}, not to cluster {expected}; delete it \
             if you no longer need it, or set another log-dir", dir.display())]
    OtherCluster {
        /// The directory.
        dir: PathBuf,
        /// The cluster of the log.
        found: ClusterId,
        /// The drainer's upstream cluster.
        expected: ClusterId,
    },
    /// The directory has no files.
    #[error("log-dir {} has no relay log", dir.display())]
    NoLog {
        /// The directory.
        dir: PathBuf,
    },
    /// The checkpoint was moved by something that did not use this log.
    #[error(
        "the checkpoint is {checkpoint}, but the relay log covers only {covered}. The checkpoint \
         was set back, or a drainer ran without this relay log"
    )]
    NotCovered {
        /// The downstream's checkpoint.
        checkpoint: CommitTs,
        /// The log has all events of this range.
        covered: Range,
    },
    /// The log was started too recently.
    #[error(
        "the relay log ends at commit_ts {end}, but a drainer that was killed before this log \
         began may have applied changes up to {needed}"
    )]
    /// It ends before changes that the downstream may already contain.
    EndsEarly {
        /// The end of the log.
        end: CommitTs,
        /// The downstream has no changes above this commit_ts.
        needed: CommitTs,
    },
    /// A drainer without this log has modified the downstream since the log ended.
    #[error(
        "the relay log ends with a clean stop at {checkpoint}, but a drainer without this log has \
         run since, and was killed. Only the upstream can repair the downstream"
    )]
    Bypassed {
        /// The downstream's checkpoint.
        checkpoint: CommitTs,
    },
    /// The downstream has no checkpoint from which to apply the log.
    #[error("{0}")]
    NoCheckpoint(String),
    /// An event does not fit into a record.
    #[error(
        "the transaction at commit_ts {commit_ts} is too large for a record of the relay log; set \
         worker-count above 1, so that the drainer divides it"
    )]
    TooLarge {
        /// The transaction's commit_ts.
        commit_ts: CommitTs,
    },
    /// A record written by a Go drainer does not match the downstream's schema.
    #[error("{0}. Repair the downstream, or add the commit_ts to ignore-txn-commit-ts")]
    Mapping(#[from] binlog_sink::MapperError),
}

impl RelayError {
    /// Returns a closure that adds the action and the path to an I/O error.
    pub(super) fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| LogError::file(action, path)(source).into()
    }
}

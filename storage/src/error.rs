//! Errors of the store.

use std::path::PathBuf;
use std::sync::Arc;

use binlog_types::{ClusterId, CommitTs, SchemaVersion, StartTs};

/// An error of the store. [`Error::kind`] says what a caller can do about it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The store was closed.
    #[error("the store is closed")]
    Closed,
    /// A durable write has failed. The store rejects all writes until it is reopened.
    #[error(
        "the store refuses writes, because a durable write failed: {reason}. Remove the cause. \
         Unless that was a full disk, also restart the pump"
    )]
    Poisoned {
        /// The first failure.
        reason: Arc<str>,
    },
    /// The store is open read-only.
    #[error("the store is open for reading only")]
    ReadOnly,
    /// The store is in capture mode, so it accepts no binlogs.
    #[error(
        "the store contains changes that were captured from TiKV, and takes no binlogs from TiDB"
    )]
    Captured,
    /// The caller passed an invalid write.
    #[error("invalid request: {problem}")]
    Invalid {
        /// What is invalid.
        problem: String,
    },
    /// A write contradicts an earlier one: the same transaction has a different payload, commit_ts
    /// or outcome.
    #[error("transaction {start_ts}: {problem}")]
    Conflict {
        /// The start_ts of the transaction.
        start_ts: StartTs,
        /// How the writes differ.
        problem: String,
    },
    /// A commit arrived too late: readers were already told that the stream is complete up to
    /// `watermark`. The store records a gap, except for
    /// [`Write::CommitUnlessLate`](crate::Write::CommitUnlessLate).
    #[error(
        "the commit of transaction {start_ts} at {commit_ts} arrived too late: the stream is \
         already complete up to {watermark}. The commit becomes a gap. Check that all timestamps \
         come from one oracle"
    )]
    LateCommit {
        /// The start_ts of the transaction.
        start_ts: StartTs,
        /// The commit_ts of the transaction.
        commit_ts: CommitTs,
        /// The watermark when the commit arrived.
        watermark: CommitTs,
    },
    /// The store tracks too many transactions, because an unresolved prewrite holds the watermark
    /// back. The store refuses prewrites, but accepts commits and rollbacks.
    #[error(
        "the store refuses prewrites, because {transactions} transactions wait for the outcome of \
         transaction {oldest}, whose prewrite arrived {} s ago; check that the pump reaches TiKV",
         age.as_secs()
    )]
    WatermarkStuck {
        /// The start_ts of the oldest unresolved prewrite.
        oldest: StartTs,
        /// How long ago that prewrite arrived.
        age: std::time::Duration,
        /// The number of tracked transactions.
        transactions: usize,
    },
    /// The store tracks too many gaps: commits that arrived too late or without their prewrites. It
    /// refuses prewrites until GC has deleted these gaps.
    #[error(
        "the store refuses prewrites, because {gaps} commits arrived too late or without their \
         prewrites: that is the limit until GC deletes them. Check that all timestamps come from \
         one oracle"
    )]
    TooManyGaps {
        /// The number of gaps.
        gaps: usize,
    },
    /// Too many commits are above the oracle's last known timestamp. The store refuses prewrites.
    #[error(
        "the store refuses prewrites, because {commits} commits are above {oracle_ts}, the last \
         known timestamp of the oracle. Check the connection to PD, and whether a client makes up \
         timestamps"
    )]
    TooFarAhead {
        /// The number of commits above `oracle_ts`.
        commits: usize,
        /// The oracle's last known timestamp.
        oracle_ts: CommitTs,
    },
    /// The schema object is already stored with different content.
    #[error(
        "schema object kind {kind} id {id} version {version} is already stored with other content"
    )]
    SchemaConflict {
        /// The kind of object.
        kind: u8,
        /// The id of the object.
        id: i64,
        /// The version that is already stored.
        version: SchemaVersion,
    },
    /// Stored data is corrupt.
    #[error("corrupt data at {position}: {problem}")]
    Corrupt {
        /// The column family and the key, and the file if it is known.
        position: String,
        /// What is wrong with the bytes.
        problem: String,
    },
    /// A durable WAL entry is lost. The store has modified nothing, and can still be opened
    /// read-only.
    #[error(
        "the write-ahead log is corrupt: {message}. Binlogs above {readable_through} may be lost; \
         reparo can read the earlier ones from this directory. Replace the data directory with a \
         copy; or move it away, and start with an empty one"
    )]
    CorruptWal {
        /// The file and the offset.
        message: String,
        /// The watermark that the store has when it is opened read-only.
        readable_through: CommitTs,
    },
    /// GC has deleted a part of the requested range.
    #[error("binlogs at or below {safe_point} are purged")]
    Purged {
        /// All records at or below this commit_ts are purged.
        safe_point: CommitTs,
    },
    /// The store in the directory belongs to another cluster.
    #[error(
        "the store belongs to cluster {stored}, not to cluster {given}: set another data directory"
    )]
    WrongCluster {
        /// The cluster of the store.
        stored: ClusterId,
        /// The cluster that the caller expects.
        given: ClusterId,
    },
    /// A later version of this software wrote the store or the entry.
    #[error(
        "{position} has format {found}, this version reads up to {supported}: use the newer version"
    )]
    NewerFormat {
        /// The column family and the key of the entry.
        position: String,
        /// The format of the entry.
        found: u32,
        /// The newest format that this version can read.
        supported: u32,
    },
    /// Another process has the store open.
    #[error("{dir} is in use by another process")]
    Locked {
        /// The directory.
        dir: PathBuf,
    },
    /// There is no store in the directory.
    #[error("{dir} contains no binlog store")]
    NotAStore {
        /// The directory.
        dir: PathBuf,
    },
    /// The disk is full.
    #[error("no space left on the disk, so the store cannot {action}: {message}")]
    NoSpace {
        /// The operation that failed.
        action: &'static str,
        /// The operating system's error message.
        message: String,
    },
    /// The disk or RocksDB failed.
    #[error("the store cannot {action}: {message}")]
    Internal {
        /// The operation that failed.
        action: &'static str,
        /// The error message from RocksDB or the operating system.
        message: String,
    },
}

/// What a caller can do about an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// The store is closed. Open it again.
    Closed,
    /// The store refuses writes now. Reads still work.
    Unavailable,
    /// The request is invalid. Retrying does not help.
    Invalid,
    /// Stored data is corrupt, or binlogs contradict each other.
    Corrupted,
    /// The disk is full.
    NoSpace,
    /// GC has deleted the data.
    Purged,
    /// Another failure. See the message.
    Internal,
}

impl Error {
    /// What a caller can do about the error.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Error::Closed => ErrorKind::Closed,
            Error::Poisoned { .. }
            | Error::Locked { .. }
            | Error::WatermarkStuck { .. }
            | Error::TooManyGaps { .. }
            | Error::TooFarAhead { .. } => ErrorKind::Unavailable,
            Error::ReadOnly
            | Error::Captured
            | Error::Invalid { .. }
            | Error::WrongCluster { .. }
            | Error::NewerFormat { .. }
            | Error::NotAStore { .. } => ErrorKind::Invalid,
            Error::Conflict { .. }
            | Error::LateCommit { .. }
            | Error::SchemaConflict { .. }
            | Error::Corrupt { .. }
            | Error::CorruptWal { .. } => ErrorKind::Corrupted,
            Error::Purged { .. } => ErrorKind::Purged,
            Error::NoSpace { .. } => ErrorKind::NoSpace,
            Error::Internal { .. } => ErrorKind::Internal,
        }
    }

    pub(crate) fn invalid(problem: impl Into<String>) -> Self {
        Error::Invalid { problem: problem.into() }
    }
}

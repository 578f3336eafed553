//! Errors that prevent a pump from starting, or that terminate it.

use std::path::PathBuf;

use binlog_types::{ClusterId, CommitTs, NodeId};

/// A fatal error. Each message includes its cause, so there is no separate `source`. Per-request
/// errors are gRPC statuses; see `grpc::status`.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An invalid setting.
    #[error("{0}")]
    Config(String),
    /// A file of the data directory cannot be used.
    #[error("cannot {action} {path:?}: {cause}")]
    File {
        /// What failed, such as `read`.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// Why it failed.
        cause: std::io::Error,
    },
    /// The data directory cannot be locked.
    #[error(transparent)]
    DataDirLock(#[from] binlog_fs::DirLockError),
    /// Another pump used this name before, and drainers may still need binlogs that only that pump
    /// has.
    #[error(
        "another pump used the name {node} before, and drainers may still need its binlogs: \
         {unread}. Start that pump again and take it offline (binlogctl -cmd offline-pump -node-id \
         {node}); it stops once every drainer has read everything. Then start this one. If those \
         binlogs are lost, start this one with -accept-loss={through}, which records the gap"
    )]
    UnreadBinlogs {
        /// The name.
        node: NodeId,
        /// The binlogs that would be lost.
        unread: String,
        /// The highest commit_ts that the other pump is known to have.
        through: CommitTs,
    },
    /// The store belongs to another cluster.
    #[error(
        "the store in {dir:?} belongs to cluster {stored}, but this cluster is {configured}: \
         correct data-dir, or the cluster's address (pd-urls or cluster-dir)"
    )]
    WrongCluster {
        /// The data directory.
        dir: PathBuf,
        /// The cluster id recorded in the store.
        stored: ClusterId,
        /// The id of the configured cluster.
        configured: ClusterId,
    },
    /// Binlog mode and capture mode would be mixed in one store or one cluster.
    #[error(
        "binlogs of TiDB and the capture from TiKV cannot be mixed, because every change would be \
         stored twice; {0}"
    )]
    MixedSources(String),
    /// Capture cannot start for the first time.
    #[error("cannot capture from TiKV: {0}")]
    Capture(binlog_capture::Error),
    /// The archive's bucket rejects the pump.
    #[error("archive: {0}")]
    Archive(binlog_archive::Error),
    /// The pump cannot listen on its address.
    #[error("cannot listen on {addr}: {cause}")]
    Listen {
        /// The address.
        addr: String,
        /// Why it failed.
        cause: std::io::Error,
    },
    /// A call to PD, etcd, TiKV or the embedded cluster failed.
    #[error("{action}: {cause}")]
    Cluster {
        /// The start of the message, such as `cannot list the pumps`.
        action: &'static str,
        /// Why it failed.
        cause: binlog_cluster::Error,
    },
    /// The store reported an error.
    #[error("cannot {action}: {cause}")]
    Store {
        /// What failed, such as `open the store`.
        action: &'static str,
        /// Why it failed.
        cause: binlog_storage::Error,
    },
    /// An operating system call failed, such as spawning a thread.
    #[error("cannot {action}: {cause}")]
    System {
        /// What failed, such as `start a service thread`.
        action: &'static str,
        /// Why it failed.
        cause: std::io::Error,
    },
    /// The TLS files cannot be used.
    #[error(transparent)]
    Tls(#[from] binlog_cli::tls::TlsError),
    /// A bug: a long-running task panicked, or returned before the shutdown.
    #[error("the pump's {0} task has crashed, which is a defect; start the pump again")]
    TaskCrashed(&'static str),
    /// A signal stopped the pump during startup.
    #[error("a signal stopped the pump before it was online")]
    Interrupted,
}

impl Error {
    /// Whether the pump failed to listen, to fetch its first timestamp or to register. For these
    /// errors, the Go implementation exits with 2 instead of 1.
    pub fn is_start_failure(&self) -> bool {
        matches!(
            self,
            Error::Listen { .. }
                | Error::TaskCrashed(_)
                | Error::Cluster { action: REGISTER_ACTION | FIRST_TSO_ACTION, .. }
        )
    }

    /// For `map_err`: wraps the error of a cluster call.
    pub(crate) fn cluster(action: &'static str) -> impl FnOnce(binlog_cluster::Error) -> Self {
        move |cause| Error::Cluster { action, cause }
    }

    /// For `map_err`: wraps a store error.
    pub(crate) fn store(action: &'static str) -> impl FnOnce(binlog_storage::Error) -> Self {
        move |cause| Error::Store { action, cause }
    }

    /// For `map_err`: wraps a file error.
    pub(crate) fn file(
        action: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(std::io::Error) -> Self {
        let path = path.into();
        move |cause| Error::File { action, path, cause }
    }

    /// For `map_err`: wraps an operating system error.
    pub(crate) fn system(action: &'static str) -> impl FnOnce(std::io::Error) -> Self {
        move |cause| Error::System { action, cause }
    }
}

/// The action of [`Error::Cluster`] when the pump cannot fetch its first timestamp. The wording
/// matches the Go implementation.
pub(crate) const FIRST_TSO_ACTION: &str = "fail to get tso from pd";
/// The action of [`Error::Cluster`] when the pump cannot register. The wording matches the Go
/// implementation.
pub(crate) const REGISTER_ACTION: &str = "fail to register node to etcd";

/// Formats an error with its chain of causes. By itself, a transport error only says "transport
/// error".
pub(crate) fn with_causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(inner) = cause {
        text.push_str(": ");
        text.push_str(&inner.to_string());
        cause = inner.source();
    }
    text
}

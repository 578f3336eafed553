//! Errors of PD, TiKV, etcd and the embedded cluster.

use std::error::Error as _;
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use binlog_types::{ClusterId, NodeId, StartTs};
use tonic::Status;

/// An error of PD, TiKV, etcd or an embedded cluster.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An invalid PD URL.
    #[error(
        "unusable address {url:?}: {why}; write host:port, http://host:port or https://host:port"
    )]
    BadUrl {
        /// The URL as the user wrote it.
        url: String,
        /// What is wrong.
        why: String,
    },
    /// TLS settings that cannot be used.
    #[error("TLS: {why} ({path}); check ssl-ca, ssl-cert and ssl-key")]
    Tls {
        /// The file.
        path: String,
        /// What is wrong.
        why: String,
    },
    /// No PD member reported a leader.
    #[error(
        "no PD leader found at {urls}: {last_error}{}",
        tls_advice(.urls, .last_error).unwrap_or("; check pd-urls and that PD is up")
    )]
    NoPdLeader {
        /// The members that were tried.
        urls: String,
        /// The last failure.
        last_error: String,
    },
    /// The URLs lead to different clusters.
    #[error("{endpoint} belongs to cluster {actual}, not to cluster {expected}; check pd-urls")]
    WrongCluster {
        /// The endpoint that belongs to another cluster.
        endpoint: String,
        /// The cluster of the other endpoints.
        expected: ClusterId,
        /// The cluster of this endpoint.
        actual: ClusterId,
    },
    /// A gRPC call failed repeatedly.
    #[error("{call} at {endpoint} failed{}: {}", tried_for(.waited), status_text(.status))]
    CallFailed {
        /// The call.
        call: &'static str,
        /// The last endpoint that was tried.
        endpoint: String,
        /// How long the call was retried.
        waited: Duration,
        /// The last failure.
        status: Box<Status>,
    },
    /// PD refused a request.
    #[error("{call}: PD at {endpoint} answers: {message}")]
    PdRefused {
        /// The call.
        call: &'static str,
        /// The last endpoint that was tried.
        endpoint: String,
        /// PD's error message.
        message: String,
    },
    /// PD or the oracle sent an invalid response.
    #[error("{call}: {endpoint} sent an invalid answer: {why}")]
    InvalidAnswer {
        /// The call.
        call: &'static str,
        /// The endpoint.
        endpoint: String,
        /// What is wrong with it.
        why: String,
    },
    /// No region served the request in time.
    #[error("{call}: no region served key {key} for {waited:?}: {last_error}")]
    RegionUnavailable {
        /// The call.
        call: &'static str,
        /// The key, in hex.
        key: String,
        /// How long the call was retried.
        waited: Duration,
        /// The last region error.
        last_error: String,
    },
    /// A transaction kept a key locked for too long.
    #[error("key {key} is locked by transaction {start_ts} (since at least {waited:?}); try again")]
    KeyLocked {
        /// The key, in hex.
        key: String,
        /// The transaction.
        start_ts: StartTs,
        /// How long the call was retried.
        waited: Duration,
    },
    /// TiKV returned a key error.
    #[error("{call} failed for key {key}: {why}")]
    KeyRefused {
        /// The call.
        call: &'static str,
        /// The key, in hex.
        key: String,
        /// TiKV's error message.
        why: String,
    },
    /// An etcd operation failed repeatedly, at all endpoints.
    #[error(
        "etcd at {endpoint}: {operation} failed{}: {why}{}",
        tried_for(.waited),
        tls_advice(.endpoint, .why).unwrap_or_default()
    )]
    EtcdFailed {
        /// The operation.
        operation: &'static str,
        /// The last endpoint that was tried.
        endpoint: String,
        /// How long the operation was retried.
        waited: Duration,
        /// The last failure.
        why: String,
    },
    /// An entry of the registry, or a file of an embedded cluster, is unreadable.
    #[error("{key} has invalid content: {why}; correct it")]
    InvalidEntry {
        /// The etcd key or file.
        key: String,
        /// What is wrong.
        why: String,
    },
    /// Every attempt to update an entry conflicted with a concurrent update.
    #[error("other processes changed {key} at every attempt; try again")]
    EntryContended {
        /// The etcd key.
        key: String,
    },
    /// Another process uses the same name.
    #[error(
        "node id {node} is taken by a process at {host}: stop that one, or set another node-id"
    )]
    NameInUse {
        /// The name.
        node: NodeId,
        /// The address of the other process.
        host: String,
    },
    /// A file of an embedded cluster cannot be used.
    #[error("{}: {problem}: {cause}", path.display())]
    FileFailed {
        /// The file.
        path: PathBuf,
        /// What the program could not do.
        problem: &'static str,
        /// The system's error.
        cause: Arc<io::Error>,
    },
    /// The directory contains no embedded cluster.
    #[error(
        "{} is not a cluster directory yet; start a pump with this cluster-dir first",
        path.display()
    )]
    NoCluster {
        /// The directory.
        path: PathBuf,
    },
    /// No pump of the embedded cluster runs the oracle yet.
    #[error("no pump of the cluster in {} gives out timestamps; start one", path.display())]
    NoOracle {
        /// The cluster's directory.
        path: PathBuf,
    },
    /// The task that executes the calls has ended, because its runtime was shut down.
    #[error("the {0} was shut down")]
    ClientStopped(&'static str),
}

impl Error {
    /// Whether the same call may succeed later, without a configuration change.
    pub fn is_retryable(&self) -> bool {
        match self {
            Error::NoPdLeader { .. }
            | Error::CallFailed { .. }
            | Error::PdRefused { .. }
            | Error::RegionUnavailable { .. }
            | Error::KeyLocked { .. }
            | Error::EtcdFailed { .. }
            | Error::EntryContended { .. }
            | Error::NameInUse { .. }
            | Error::NoOracle { .. } => true,
            Error::BadUrl { .. }
            | Error::Tls { .. }
            | Error::WrongCluster { .. }
            | Error::InvalidAnswer { .. }
            | Error::KeyRefused { .. }
            | Error::InvalidEntry { .. }
            | Error::FileFailed { .. }
            | Error::NoCluster { .. }
            | Error::ClientStopped(_) => false,
        }
    }

    /// For `map_err`: wraps the JSON error of an entry. `key` is the entry's etcd key or file.
    pub(crate) fn invalid_entry(key: impl Display) -> impl FnOnce(serde_json::Error) -> Error {
        move |error| Error::InvalidEntry { key: key.to_string(), why: error.to_string() }
    }

    pub(crate) fn file(path: &Path, problem: &'static str) -> impl FnOnce(io::Error) -> Error {
        let path = path.to_owned();
        move |cause| Error::FileFailed { path, problem, cause: Arc::new(cause) }
    }
}

/// Returns advice if the server at `url` has accepted a connection without TLS, and then broken it
/// off. Which `failure` the client sees depends on how far it has come by then.
fn tls_advice(url: &str, failure: &str) -> Option<&'static str> {
    const BROKEN_OFF: [&str; 5] =
        ["broken pipe", "connection reset", "connection closed", "h2 protocol", "transport error"];
    let failure = failure.to_ascii_lowercase();
    let is_broken_off = BROKEN_OFF.iter().any(|text| failure.contains(text));
    (url.starts_with("http://") && is_broken_off).then_some(
        "; the server broke the connection off, as it does if it speaks TLS. In that case, give \
         -ssl-ca, -ssl-cert and -ssl-key",
    )
}

fn tried_for(waited: &Duration) -> String {
    if waited.is_zero() { String::new() } else { format!(" for {waited:.1?}") }
}

/// Formats a failed call as its message and root cause. [`Status`] itself would print the causes in
/// `Debug` format.
pub(crate) fn status_text(status: &Status) -> String {
    let message =
        if status.message().is_empty() { status.code().description() } else { status.message() };
    let mut root_cause = status.source();
    while let Some(cause) = root_cause.and_then(|cause| cause.source()) {
        root_cause = Some(cause);
    }
    root_cause.map_or_else(|| message.to_owned(), |cause| format!("{message}: {cause}"))
}

/// Formats a key in hex.
pub(crate) fn hex(key: &[u8]) -> String {
    use std::fmt::Write as _;
    key.iter().fold(String::with_capacity(key.len() * 2), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_that_breaks_without_tls_hints_at_it() {
        let hints = |urls: &str, why: &str| {
            let error = Error::NoPdLeader { urls: urls.to_owned(), last_error: why.to_owned() };
            error.to_string().contains("it speaks TLS")
        };
        assert!(hints("http://a:1", "transport error: broken pipe"));
        assert!(!hints("https://a:1", "transport error: broken pipe"));
        assert!(!hints("http://a:1", "tcp connect error: Connection refused"));
    }

    #[test]
    fn people_can_read_why_a_call_failed() {
        let refused = io::Error::new(io::ErrorKind::ConnectionRefused, "connection refused");
        let mut status = Status::unavailable("tcp connect error");
        status.set_source(Arc::new(refused));
        let error = |waited| Error::CallFailed {
            call: "GetMembers",
            endpoint: "http://a:1".to_owned(),
            waited,
            status: Box::new(status.clone()),
        };
        let reason = "tcp connect error: connection refused";
        assert_eq!(
            error(Duration::ZERO).to_string(),
            format!("GetMembers at http://a:1 failed: {reason}")
        );
        let waited = error(Duration::from_millis(9580)).to_string();
        assert_eq!(waited, format!("GetMembers at http://a:1 failed for 9.6s: {reason}"));
    }
}

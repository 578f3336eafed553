//! The errors of this crate.

use binlog_types::StartTs;

/// The error with which the workload stops.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// No pump in the registry is online.
    #[error("the registry has no online pump; start one first")]
    NoPump,
    /// The registry or the timestamp oracle failed.
    #[error("cannot reach the registry or the oracle")]
    Cluster(#[from] binlog_cluster::Error),
    /// A pump cannot be reached.
    #[error("cannot connect to pump {address}")]
    ConnectFailed {
        /// `host:port`.
        address: String,
        /// Why the connection failed.
        #[source]
        source: tonic::transport::Error,
    },
    /// A pump refused a gRPC call, or did not respond in time.
    #[error("{call} failed on pump {address}: {message}")]
    CallFailed {
        /// `host:port`.
        address: String,
        /// The name of the gRPC method.
        call: &'static str,
        /// The pump's error message.
        message: String,
    },
    /// A pump has a transaction's prewrite, but refused its commit or rollback. The pump's
    /// watermark now waits for the outcome of this transaction.
    #[error(
        "pump {address} has the prewrite of transaction {start_ts}, but refused its commit or \
         rollback: {message}"
    )]
    OutcomeRefused {
        /// The transaction's start_ts.
        start_ts: StartTs,
        /// `host:port`.
        address: String,
        /// The pump's error message.
        message: String,
    },
    /// The catalog cannot read a schema object of the workload.
    #[error("the catalog cannot read a schema object of the workload")]
    Catalog(#[from] binlog_catalog::Error),
    /// The caller called a method too early or too late, or with invalid arguments.
    #[error("{0}")]
    InvalidCall(String),
    /// A session's task panicked.
    #[error("a session panicked: {0}")]
    SessionPanicked(String),
}

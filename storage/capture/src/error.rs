//! The errors of this crate.

use std::io;
use std::path::PathBuf;

use binlog_types::{ClusterId, CommitTs, RecordId};

/// Why the change feed cannot be read any further.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// TiKV sent a commit at or below a resolved timestamp that it had already announced.
    #[error(
        "region {region}: TiKV sent a change with {transaction} after it had promised that all \
         changes up to {resolved} were sent. The captured records may be incomplete: copy the data \
         again from a new full backup"
    )]
    LateCommit {
        /// The region's id.
        region: u64,
        /// The change's transaction.
        transaction: RecordId,
        /// The region's resolved timestamp.
        resolved: CommitTs,
    },
    /// Two different prewrites of a key arrived in an unknown order. A new capture succeeds, because
    /// it reads the committed value.
    #[error(
        "the transaction with {transaction} wrote a row twice while TiKV was scanning its region, \
         so its final value is unknown. A pump retries by itself; run any other command again"
    )]
    AmbiguousWrites {
        /// The transaction.
        transaction: RecordId,
    },
    /// TiKV sent something that this version does not know. It may be a change, so do not skip it.
    #[error(
        "region {region}: TiKV sent a change of an unknown kind (type {kind}, operation \
         {operation}): use a newer pump"
    )]
    UnknownChange {
        /// The region's id.
        region: u64,
        /// TiKV's number for the type of the row.
        kind: i32,
        /// TiKV's number for the operation.
        operation: i32,
    },
    /// The TiKV store belongs to a different cluster than PD.
    #[error(
        "store {store} belongs to the cluster {found}, not to {expected}: check the addresses in \
         -pd-urls"
    )]
    WrongCluster {
        /// The store's id.
        store: u64,
        /// The cluster to which the store belongs.
        found: ClusterId,
        /// The cluster that was requested.
        expected: ClusterId,
    },
    /// The store refuses this client.
    #[error(
        "store {store} only serves clients of TiCDC version {required_version} or later: use a \
         newer pump"
    )]
    Incompatible {
        /// The store's id.
        store: u64,
        /// The version that the store asks for.
        required_version: String,
    },
    /// The cluster has no store to capture from.
    #[error(
        "PD knows no TiKV store: check that the address is that of your cluster's PD, and that \
         TiKV is running"
    )]
    NoTikv,
    /// A store is too old.
    #[error("the store at {address} is TiKV {version}, but the capture needs version 6.5 or later")]
    OldTikv {
        /// The store's address.
        address: String,
        /// Its version.
        version: String,
    },
    /// A call to PD or TiKV failed.
    #[error(transparent)]
    Cluster(#[from] binlog_cluster::Error),
    /// The schema at the start cannot be read.
    #[error("cannot read the schema from TiKV: {0}")]
    Snapshot(binlog_cluster::FollowError),
    /// A row, a table or a DDL job cannot be decoded.
    #[error(
        "cannot decode {what} at commit_ts {commit_ts}: {cause}. A newer version of this program \
         may understand it"
    )]
    Undecodable {
        /// What was decoded.
        what: String,
        /// When it was written.
        commit_ts: CommitTs,
        /// What is wrong.
        cause: Box<binlog_catalog::Error>,
    },
    /// The store refused the records.
    #[error("cannot store the captured records: {0}")]
    Store(#[from] binlog_storage::Error),
    /// A temporary file cannot be written or read.
    #[error("cannot keep changes in a temporary file in {}: {source}", directory.display())]
    TemporaryFile {
        /// The directory.
        directory: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
}

impl Error {
    /// For `map_err`: wraps an error of the catalog. `what` is called only if there is an error.
    pub(crate) fn undecodable(
        what: impl FnOnce() -> String,
        commit_ts: CommitTs,
    ) -> impl FnOnce(binlog_catalog::Error) -> Self {
        move |cause| Error::Undecodable { what: what(), commit_ts, cause: Box::new(cause) }
    }
}

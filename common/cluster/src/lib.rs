//! Clients for PD, TiKV and etcd, the registry of pumps and drainers, and the embedded cluster,
//! which replaces PD on a single machine.
//!
//! Nodes register in PD's etcd with the same keys and JSON format as the Go implementation, because
//! TiDB and the Go components read these entries. The entries do not expire, so each running node
//! also holds a separate lease on its name.
//!
//! This crate is internal: its items may change in any release.
//!
//! - [`PdClient`]: the cluster ID, timestamps, regions and service safe points;
//! - [`TikvClient`]: TiDB's schema, and the outcome of transactions;
//! - [`SchemaFollower`]: follows TiDB's schema history in TiKV;
//! - [`Registry`]: the nodes, in etcd under `/tidb-binlog/v1/` or in a directory;
//! - [`RunningNode`]: the node that this process runs;
//! - [`Oracle`]: timestamps from PD or from an [`EmbeddedCluster`].
//!
//! Clients retry a call if a leader changes, a region moves or an endpoint is down. After a
//! timeout, the call fails with an [`Error`] that names the endpoint.

mod attempts;
mod embedded;
mod endpoint;
mod error;
mod node;
mod oracle;
mod pd;
mod registry;
mod running_node;
mod schema;
mod tidb_server;
mod tikv;
mod tls;

pub use embedded::{EmbeddedCluster, OracleLock};
pub use error::Error;
pub use node::{Action, NodeKind, NodeState, NodeStatus, UnknownState, capture_service};
pub use oracle::Oracle;
pub use pd::PdClient;
pub use registry::{
    Hold, Import, ImportTask, ImportWatch, LeaseHolder, Listing, NameLease, RESCUE_SERVICE,
    Registry,
};
pub use running_node::RunningNode;
pub use schema::{
    FollowError, JobRequests, POLL_INTERVAL, PollInterval, SchemaFollower, SchemaSnapshot,
    SchemaStorage, SchemaStorageError, compares_bytes,
};
pub use tidb_server::{BinlogStatus, TidbServer};
pub use tikv::{
    CheckTxnStatus, KeyValue, LockPage, ROLLBACK_AFTER, SecondaryLocks, TikvClient, TxnStatus,
    expiry_time,
};
pub use tls::grpc_client_tls;

//! The members of a stream: the pumps whose records it merges.

use std::time::Duration;

use binlog_types::{CommitTs, NodeId};

/// A running pump.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its id in the registry.
    pub id: NodeId,
    /// Its `host:port`.
    pub host: String,
    /// Whether it captures from TiKV. Such pumps are replicas: each has all changes of the tables
    /// that it selects. Any other pump has only a part of the transactions.
    pub is_replica: bool,
}

/// The status of one member of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// The pump.
    pub id: NodeId,
    /// Its address.
    pub host: String,
    /// Whether the pump captures from TiKV, so that another one with its tables can replace it.
    pub is_replica: bool,
    /// Every record at or below this commit_ts was received.
    pub complete_through: CommitTs,
    /// What the receiving task is doing, or its last error.
    pub activity: String,
    /// A description of the tables that are waiting for this pump, if pumps capture only some
    /// tables.
    pub waiting_tables: Option<String>,
    /// Whether the pump is connected.
    pub is_connected: bool,
    /// How long the pump has been disconnected; `None` while it is connected.
    pub unreachable_for: Option<Duration>,
}

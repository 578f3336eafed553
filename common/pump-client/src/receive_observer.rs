//! Reports each received record, for metrics.

use std::fmt::Debug;

use binlog_proto::store::ScanResponse;
use binlog_types::{CommitTs, NodeId};

/// Callbacks for the records and responses that a stream receives from a pump.
pub trait ReceiveObserver: Debug + Send + Sync {
    /// Notes that a record with `bytes` bytes of payload was received.
    fn record_received(&self, pump: &NodeId, commit_ts: CommitTs, bytes: usize);

    /// Notes that a response was received. Its `fragments` are already removed. The pump sends each
    /// count only once, so an observer can add them up.
    fn response_received(&self, _response: &ScanResponse) {}
}

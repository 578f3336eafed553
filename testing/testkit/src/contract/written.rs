//! What the check of the contract has written to a pump.

use binlog_proto::binlog::Binlog;

/// A transaction that was written to the pump.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Written {
    pub(super) commit_ts: u64,
    pub(super) start_ts: u64,
    /// The payload that a scan must return.
    pub(super) body: Vec<u8>,
    /// The binlog that `PullBinlogs` must return, without the `prewrite_key`.
    pub(super) joined: Binlog,
}

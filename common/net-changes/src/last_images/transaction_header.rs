//! The header of the transactions in which collected rows are submitted to the sink.

use binlog_catalog::{Chunk, RowChange, Transaction};
use binlog_types::{CommitTs, SchemaVersion, StartTs};

/// A transaction without its changes.
#[derive(Clone, Copy, Debug)]
pub(super) struct TransactionHeader {
    pub start_ts: StartTs,
    pub commit_ts: CommitTs,
    pub schema_version: SchemaVersion,
    pub chunk: Chunk,
}

impl TransactionHeader {
    pub(super) fn of(transaction: &Transaction) -> Self {
        let Transaction { start_ts, commit_ts, schema_version, chunk, .. } = *transaction;
        TransactionHeader { start_ts, commit_ts, schema_version, chunk }
    }

    pub(super) fn with_changes(self, changes: Vec<RowChange>) -> Transaction {
        let TransactionHeader { start_ts, commit_ts, schema_version, chunk } = self;
        Transaction { start_ts, commit_ts, schema_version, chunk, changes }
    }
}

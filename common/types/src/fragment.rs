//! Fragments of records, as the store returns them.

use bytes::Bytes;

use crate::{CommitTs, SchemaVersion, StartTs};

/// A record, or a part of a large one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fragment {
    /// The start_ts of the transaction.
    pub start_ts: StartTs,
    /// The commit_ts of the transaction.
    pub commit_ts: CommitTs,
    /// The schema version under which the rows were written.
    pub schema_version: SchemaVersion,
    /// Whether the transaction belongs to a DDL job.
    pub ddl: bool,
    /// Whether this is a fake binlog: a heartbeat with start_ts = commit_ts and no payload.
    pub fake: bool,
    /// The zero-based index of this fragment within its record.
    pub sequence: u32,
    /// Whether this is the last fragment of the record.
    pub last: bool,
    /// The extra bytes of the commit; empty in all fragments but the first.
    pub extra: Bytes,
    /// A part of the prewrite's payload.
    pub payload: Bytes,
}

impl Fragment {
    /// The approximate memory footprint of the fragment, in bytes.
    pub fn size(&self) -> usize {
        64 + self.extra.len() + self.payload.len()
    }
}

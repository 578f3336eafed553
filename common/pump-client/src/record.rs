//! Records as a stream returns them, each with its whole payload.

use std::collections::BTreeMap;

use binlog_proto::PrewriteBody;
use binlog_types::{CommitTs, RecordId, SchemaVersion, StartTs};
use bytes::Bytes;

use crate::pump::budget::Permit;
use crate::pump::spool::{LargePayload, Payload};

/// One transaction or DDL of the stream.
#[derive(Clone, Debug)]
pub struct Record {
    /// When the transaction began.
    pub start_ts: StartTs,
    /// When it committed. Several transactions can share a commit_ts.
    pub commit_ts: CommitTs,
    /// The schema version under which its rows were written; 0 for DDL.
    pub schema_version: SchemaVersion,
    /// The data that only the commit binlog has, from its field `prewrite_key`.
    /// `binlog_proto::encode_extra` describes the format.
    pub extra: Bytes,
    /// The encoded prewrite: fields 5 to 8 of `binlog.Binlog`. Empty if the payload is in a file.
    pub payload: Bytes,
}

impl Record {
    /// The record's identity, which also determines its order in the stream.
    pub fn id(&self) -> RecordId {
        RecordId { commit_ts: self.commit_ts, start_ts: self.start_ts }
    }

    /// The payload decoded one level deep, without copying it.
    ///
    /// # Errors
    /// When the payload is not a prewrite.
    pub fn body(&self) -> Result<PrewriteBody, prost::DecodeError> {
        prost::Message::decode(self.payload.clone())
    }

    /// Whether this is a fake binlog: it has no changes, and only shows that time has advanced. Its
    /// start_ts equals its commit_ts.
    pub fn is_fake(&self) -> bool {
        self.start_ts.ts() == self.commit_ts.ts()
    }

    /// The bytes of the memory budget that the record needs.
    pub(crate) fn memory_bytes(&self) -> usize {
        RECORD_OVERHEAD + self.extra.len() + self.payload.len()
    }
}

/// A record needs this many bytes of the memory budget in addition to its payload.
pub(crate) const RECORD_OVERHEAD: usize = 128;

/// A record, and the memory that is reserved for it.
#[derive(Debug)]
pub struct BudgetedRecord {
    pub(crate) record: Record,
    pub(crate) permit: Permit,
    /// The file with the payload of a large transaction. None: the payload is in the record.
    pub(crate) spool_file: Option<LargePayload>,
}

impl BudgetedRecord {
    pub(crate) fn new(record: Record, permit: Permit) -> Self {
        BudgetedRecord { record, permit, spool_file: None }
    }

    /// The length of the payload, in memory or in a file.
    pub(crate) fn payload_len(&self) -> usize {
        self.payload().len() as usize
    }

    pub(crate) fn payload(&self) -> Payload<'_> {
        self.spool_file.as_ref().map_or(Payload::Memory(&self.record.payload), Payload::Large)
    }
}

/// Records in order of (commit_ts, start_ts).
///
/// Every record at or below `complete_through` is in this batch or an earlier one. The last records
/// of a batch can have a higher commit_ts. Then the next batch continues with records of the same
/// commit_ts.
///
/// The memory of the records stays reserved until the batch is dropped, so keep it until you no
/// longer use them.
#[derive(Debug, Default)]
pub struct RecordBatch {
    /// The records, without fake binlogs.
    pub records: Vec<Record>,
    /// Every record at or below this commit_ts has been returned. It never decreases, and advances
    /// even if nothing commits.
    pub complete_through: CommitTs,
    /// Whether this is the last batch.
    pub is_last: bool,
    /// Whether the records come from pumps that capture.
    pub(crate) is_captured: bool,
    /// The reserved memory of each record, in the same order.
    pub(crate) permits: Vec<Permit>,
    /// The files with the payloads of large transactions, by the index of their record.
    pub(crate) spool_files: BTreeMap<usize, LargePayload>,
}

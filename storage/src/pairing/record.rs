//! Describes prewrites and finished records in memory.

use binlog_types::{CommitTs, RecordId, SchemaVersion, StartTs};
use bytes::Bytes;

use crate::format::location::{MarkerLocation, PrewriteLocation};

/// Describes a stored prewrite. The payload itself is usually only on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrewriteInfo {
    pub schema_version: SchemaVersion,
    pub ddl: bool,
    /// Whether the prewrite includes the transaction's primary key in two-phase commit, which is
    /// needed to query its outcome in TiKV.
    pub has_key: bool,
    pub location: PrewriteLocation,
    pub payload_len: u64,
    /// The CRC-32 of the first fragment of the payload.
    pub checksum: u32,
    /// The payload, if it is in a *bundle* (stored together with other small prewrites) and the
    /// cache has room. Otherwise the store reads it back.
    pub cached_payload: Option<Bytes>,
}

impl PrewriteInfo {
    pub(super) fn has_same_content(&self, other: &PrewriteInfo) -> bool {
        let content = |info: &PrewriteInfo| {
            (
                info.schema_version,
                info.ddl,
                info.location.fragments(),
                info.payload_len,
                info.checksum,
            )
        };
        content(self) == content(other)
    }
}

/// The extra bytes of a commit, if they are short. Longer ones are read back from disk.
pub(crate) type ShortExtra = Option<Bytes>;

/// The maximum length of extra bytes kept in memory. TiDB puts the primary key (about 20 bytes) in
/// them.
const MAX_SHORT_EXTRA: usize = 128;

/// Returns the extra bytes of a commit if they are short enough to stay in memory.
pub(crate) fn short_extra(extra: &Bytes) -> ShortExtra {
    (extra.len() <= MAX_SHORT_EXTRA).then(|| extra.clone())
}

/// What kind of record a commit leads to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordKind {
    /// A transaction with a prewrite and a commit.
    Transaction(PrewriteInfo),
    /// A commit without its prewrite. Readers learn that a record is missing there.
    MissingPrewrite,
    /// A heartbeat that tells readers how far the pump has advanced.
    Fake,
}

/// A committed transaction, to be written into the column family `log`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FinishedRecord {
    pub commit_ts: CommitTs,
    pub start_ts: StartTs,
    pub extra: ShortExtra,
    /// Where the commit marker, which holds the commit_ts, is stored.
    pub marker_location: MarkerLocation,
    pub kind: RecordKind,
}

impl FinishedRecord {
    pub fn id(&self) -> RecordId {
        RecordId { commit_ts: self.commit_ts, start_ts: self.start_ts }
    }
}

//! Encodes the entries of the column family `meta`, which describe the store itself. The store
//! reads the [`Stamp`] first, to see whether this version can read the other entries.

use binlog_types::{CommitTs, Range, StoreUuid};

use super::FormatError;
use super::reader::Reader;

/// The format of the directory. The store refuses later formats, and converts earlier ones when it
/// is opened for writing.
///
/// 1. All prewrites are in `pending`, uncompressed. RocksDB compresses the write-ahead log.
/// 2. Small prewrites are in `bundle`, many in one entry. The store compresses all prewrites
///    itself.
/// 3. Commits are in `bundle`, too.
/// 4. A record in `pending` or `log` may have a compressed payload.
pub(crate) const FORMAT: u32 = 4;

/// The format of a store with these required features. Captured records use nothing from format 4,
/// so their store stays readable by versions that know only format 3.
pub(crate) fn format_for(required_features: u64) -> u32 {
    if required_features & CAPTURED == 0 { FORMAT } else { 3 }
}

/// Required feature: the records are captured from TiKV, not built from binlogs. Earlier versions
/// must not open such a store: after a crash, their readers would silently skip missing records.
pub(crate) const CAPTURED: u64 = 1;

/// Required feature: only some tables are captured, see [`CAPTURED_TABLES`]. Earlier versions would
/// report the other tables as unchanged.
pub(crate) const SOME_TABLES: u64 = 2;

/// The required features that the caller sets, with their bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// Other pumps may hold other rows of the same transactions. Earlier versions would mistake one
    /// part for the whole transaction, and do not support excluded tables.
    SharedCluster = 4,
    /// The set of captured tables changes above the stored watermark. An earlier pump would capture
    /// the new set immediately, in a range where readers expect the old one.
    PendingChange = 8,
}

/// The required features that this version knows.
pub(crate) const KNOWN_FEATURES: u64 =
    CAPTURED | SOME_TABLES | Feature::SharedCluster as u64 | Feature::PendingChange as u64;

pub(crate) const STAMP: &[u8] = b"stamp";
pub(crate) const INCARNATION: &[u8] = b"incarnation";
/// The version of the program that last opened the store for writing.
pub(crate) const WRITTEN_BY: &[u8] = b"written-by";
pub(crate) const NODE_ID: &[u8] = b"node-id";
pub(crate) const WATERMARK: &[u8] = b"watermark";
pub(crate) const SAFE_POINT: &[u8] = b"safe-point";
pub(crate) const PURGED_UNREAD: &[u8] = b"unread";
pub(crate) const OF_OTHER_PUMP: &[u8] = b"elsewhere";
/// The commit_ts up to which the records come from binlogs. Only in stores with the feature
/// [`CAPTURED`].
pub(crate) const CAPTURED_AFTER: &[u8] = b"captured-after";
pub(crate) const CAPTURED_TABLES: &[u8] = b"captured-tables";
pub(crate) const NOT_CAPTURED: &[u8] = b"not-captured";
pub(crate) const SCHEMA_COMPLETE: &[u8] = b"schema-complete";

/// The key of a caller-defined value.
pub(crate) fn user_key(name: &str) -> Vec<u8> {
    [b"user/", name.as_bytes()].concat()
}

/// Identifies the store and its format. Written when the store is created, and again when its
/// format is converted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    /// The format of the directory, see [`FORMAT`].
    pub(crate) format: u32,
    /// Bit mask of features that a reader may ignore.
    pub(crate) ignorable_features: u64,
    /// Bit mask of features that a reader must support.
    pub(crate) required_features: u64,
    pub(crate) uuid: StoreUuid,
    pub(crate) cluster_id: u64,
}

impl Stamp {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.extend_from_slice(&self.format.to_be_bytes());
        out.extend_from_slice(&self.ignorable_features.to_be_bytes());
        out.extend_from_slice(&self.required_features.to_be_bytes());
        out.extend_from_slice(&self.uuid.0);
        out.extend_from_slice(&self.cluster_id.to_be_bytes());
        out
    }

    /// Decodes a stamp. Refuses later formats and unknown required features.
    pub(crate) fn decode(body: &[u8]) -> Result<Self, FormatError> {
        let mut r = Reader(body);
        let format = r.u32()?;
        if format > FORMAT {
            return Err(FormatError::Newer { found: format, supported: FORMAT });
        }
        let ignorable_features = r.u64()?;
        let required_features = r.u64()?;
        if required_features & !KNOWN_FEATURES != 0 {
            return Err(FormatError::Newer { found: FORMAT + 1, supported: FORMAT });
        }
        let mut uuid = StoreUuid::default();
        uuid.0.copy_from_slice(r.bytes(16)?);
        let cluster_id = r.u64()?;
        r.end()?;
        Ok(Stamp { format, ignorable_features, required_features, uuid, cluster_id })
    }
}

pub(crate) fn encode_number(value: u64) -> [u8; 8] {
    value.to_be_bytes()
}

pub(crate) fn encode_ranges(ranges: &[Range]) -> Vec<u8> {
    let bounds = ranges.iter().flat_map(|range| [range.after, range.through]);
    bounds.flat_map(|ts| encode_number(ts.raw())).collect()
}

pub(crate) fn decode_ranges(body: &[u8]) -> Result<Vec<Range>, FormatError> {
    let mut r = Reader(body);
    let mut ranges = Vec::new();
    while !r.0.is_empty() {
        ranges.push(Range { after: CommitTs::new(r.u64()?), through: CommitTs::new(r.u64()?) });
    }
    Ok(ranges)
}

pub(crate) fn encode_signed(value: i64) -> [u8; 8] {
    value.to_be_bytes()
}

pub(crate) fn decode_number(body: &[u8]) -> Result<u64, FormatError> {
    let mut r = Reader(body);
    let value = r.u64()?;
    r.end()?;
    Ok(value)
}

pub(crate) fn decode_signed(body: &[u8]) -> Result<i64, FormatError> {
    let mut r = Reader(body);
    let value = r.i64()?;
    r.end()?;
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamps_come_back_and_later_ones_are_refused() {
        let stamp = Stamp {
            format: 1,
            ignorable_features: 6,
            required_features: 0,
            uuid: StoreUuid([7; 16]),
            cluster_id: 9,
        };
        assert_eq!(Stamp::decode(&stamp.encode()), Ok(stamp));
        let newer = Stamp { format: FORMAT + 1, ..stamp };
        let refused = FormatError::Newer { found: FORMAT + 1, supported: FORMAT };
        assert_eq!(Stamp::decode(&newer.encode()), Err(refused));
        let captured = Stamp { required_features: CAPTURED, ..stamp };
        assert_eq!(Stamp::decode(&captured.encode()), Ok(captured));
        let unknown = Stamp { required_features: KNOWN_FEATURES + 1, ..stamp };
        assert!(matches!(Stamp::decode(&unknown.encode()), Err(FormatError::Newer { .. })));
        // Without the first byte, the format reads as 256.
        let shifted = FormatError::Newer { found: 256, supported: FORMAT };
        assert_eq!(Stamp::decode(&stamp.encode()[1..]), Err(shifted));
    }

    #[test]
    fn numbers_come_back() {
        assert_eq!(decode_number(&encode_number(u64::MAX)), Ok(u64::MAX));
        assert_eq!(decode_signed(&encode_signed(-5)), Ok(-5));
        assert_eq!(decode_number(&[1]), Err(FormatError::Corrupt("it ends too early")));
        let range =
            |after, through| Range { after: CommitTs::new(after), through: CommitTs::new(through) };
        for list in [vec![], vec![range(1, 2), range(7, u64::MAX)]] {
            assert_eq!(decode_ranges(&encode_ranges(&list)), Ok(list));
        }
        assert_eq!(decode_ranges(&[0; 15]), Err(FormatError::Corrupt("it ends too early")));
    }
}

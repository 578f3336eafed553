//! Encodes the values of the column family `commit`: outcomes of transactions that are not in a
//! `bundle`.
//!
//! ```text
//! 0  format u8 = 1
//! 1  kind u8           0 commit, 1 fake binlog, 2 late commit, 4 lost outcome
//! 2  extension u16     bytes before `extra`, to skip
//! 4  check u32         CRC-32 of bytes 0..4 and 8..
//! 8  commit_ts u64
//! 16 extension ‖ extra
//! ```
//!
//! A lost outcome means that it can no longer be determined whether the transaction committed. Its
//! marker stores the range of possible commit timestamps: the end in `commit_ts`, and the start in
//! `extra`, as u64.

use binlog_types::{CommitTs, Range};
use bytes::Bytes;
use static_assertions::const_assert_eq;

use super::reader::Reader;
use super::{FormatError, checksum};

const FORMAT: u8 = 1;
const HEADER_LEN: usize = 16;
const_assert_eq!(HEADER_LEN, 1 + 1 + 2 + 4 + 8);

/// What a marker says about its transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum MarkerKind {
    Commit = 0,
    Fake = 1,
    Late = 2,
    Lost = 4,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Marker {
    pub(crate) commit_ts: CommitTs,
    pub(crate) kind: MarkerKind,
    pub(crate) extra: Bytes,
}

impl Marker {
    /// The range in which a transaction with a lost outcome may have committed.
    pub(crate) fn lost_range(&self) -> Result<Range, FormatError> {
        let mut r = Reader(&self.extra);
        let after = CommitTs::new(r.u64()?);
        r.end()?;
        Ok(Range { after, through: self.commit_ts })
    }
}

/// Encodes the marker of a lost outcome into `out`, which is cleared first.
pub(crate) fn encode_lost(range: Range, out: &mut Vec<u8>) {
    encode(range.through, MarkerKind::Lost, &range.after.raw().to_be_bytes(), out);
}

/// Encodes a marker into `out`, which is cleared first.
pub(crate) fn encode(commit_ts: CommitTs, kind: MarkerKind, extra: &[u8], out: &mut Vec<u8>) {
    out.clear();
    out.push(FORMAT);
    out.push(kind as u8);
    out.extend_from_slice(&[0; 2]);
    out.extend_from_slice(&[0; 4]);
    out.extend_from_slice(&commit_ts.raw().to_be_bytes());
    out.extend_from_slice(extra);
    let checksum = checksum(&out[..4], &out[8..]);
    out[4..8].copy_from_slice(&checksum.to_be_bytes());
}

/// Decodes a marker and verifies its checksum.
pub(crate) fn decode(value: &[u8]) -> Result<Marker, FormatError> {
    let mut r = Reader(value);
    let format = r.u8()?;
    if format > FORMAT {
        return Err(FormatError::Newer { found: u32::from(format), supported: u32::from(FORMAT) });
    }
    let kind = r.u8()?;
    let extension = usize::from(r.u16()?);
    let stored_checksum = r.u32()?;
    let commit_ts = CommitTs::new(r.u64()?);
    r.bytes(extension)?;
    if checksum(&value[..4], &value[8..]) != stored_checksum {
        return Err(FormatError::Corrupt("the marker's checksum does not match"));
    }
    let kinds = [MarkerKind::Commit, MarkerKind::Fake, MarkerKind::Late, MarkerKind::Lost];
    let kind = kinds
        .into_iter()
        .find(|known| *known as u8 == kind)
        .ok_or(FormatError::Corrupt("the marker has an unknown kind"))?;
    Ok(Marker { commit_ts, kind, extra: Bytes::copy_from_slice(r.0) })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn markers_come_back_and_flipped_bits_are_noticed(
            raw in any::<u64>(), kind in any::<proptest::sample::Index>(),
            extra in proptest::collection::vec(any::<u8>(), 0..40),
            at in any::<proptest::sample::Index>(), bit in 0..8,
        ) {
            let kinds = [MarkerKind::Commit, MarkerKind::Fake, MarkerKind::Late, MarkerKind::Lost];
            let kind = *kind.get(&kinds);
            let mut bytes = Vec::new();
            encode(CommitTs::new(raw), kind, &extra, &mut bytes);
            let marker = Marker { commit_ts: CommitTs::new(raw), kind, extra: extra.into() };
            prop_assert_eq!(decode(&bytes).unwrap(), marker);
            let at = at.index(bytes.len());
            bytes[at] ^= 1_u8 << bit;
            match decode(&bytes).unwrap_err() {
                FormatError::Newer { .. } => prop_assert!(bytes[0] > FORMAT),
                FormatError::Corrupt(_) => prop_assert!(bytes[0] <= FORMAT),
            }
            prop_assert!(matches!(decode(&bytes[..at]), Err(FormatError::Corrupt(_))));
        }
    }

    #[test]
    fn the_range_of_a_lost_outcome_comes_back() {
        let range = Range { after: CommitTs::new(5), through: CommitTs::new(9) };
        let mut bytes = Vec::new();
        encode_lost(range, &mut bytes);
        let marker = decode(&bytes).unwrap();
        assert_eq!((marker.kind, marker.lost_range()), (MarkerKind::Lost, Ok(range)));
        let without_start = Marker { extra: Bytes::new(), ..marker };
        assert_eq!(without_start.lost_range(), Err(FormatError::Corrupt("it ends too early")));
    }
}

//! Encodes the envelope of a value in `pending`, and of the body of a [`bundle`](super::bundle): a
//! checksum and optional compression.
//!
//! RocksDB's WAL compression is off, because the store compresses prewrites before it writes them.
//! A bundle is compressed as a whole. In `pending`, the [`record`] has a compressed payload, and the
//! envelope only adds the checksum. Up to store format 3, the envelope compressed that record.
//!
//! ```text
//! 0  format u8 = 2     1 is an uncompressed `record`, which earlier versions wrote
//! 1  codec u8          0 uncompressed, 1 zstd
//! 2  extension u16     bytes before the body, to skip
//! 4  check u32         CRC-32 of bytes 0..4 and 8..
//! 8  length u32        of the uncompressed body
//! 12 extension ‖ body
//! ```

use std::borrow::Cow;

use static_assertions::const_assert_eq;

use super::reader::Reader;
use super::{FormatError, checksum, compression, record};

const FORMAT: u8 = 2;
const HEADER_LEN: usize = 12;
const_assert_eq!(HEADER_LEN, 1 + 1 + 2 + 4 + 4);
const UNCOMPRESSED: u8 = 0;
const ZSTD: u8 = 1;

/// Appends `raw` in an envelope, compressed if that saves space.
pub(crate) fn append_compressed(raw: &[u8], out: &mut Vec<u8>) {
    append(raw, out, |out| compression::compress(raw, out));
}

/// Returns `raw` in an envelope, uncompressed.
pub(crate) fn wrap(raw: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(HEADER_LEN + raw.len());
    append(raw, &mut out, |_| false);
    out
}

/// `compress` either appends the compressed body, or returns `false`.
fn append(raw: &[u8], out: &mut Vec<u8>, compress: impl FnOnce(&mut Vec<u8>) -> bool) {
    let start = out.len();
    out.extend_from_slice(&[FORMAT, ZSTD, 0, 0, 0, 0, 0, 0]);
    let length = u32::try_from(raw.len()).expect("values are much shorter than 4 GiB");
    out.extend_from_slice(&length.to_be_bytes());
    if !compress(out) {
        out[start + 1] = UNCOMPRESSED;
        out.extend_from_slice(raw);
    }
    let value = &mut out[start..];
    let checksum = checksum(&value[..4], &value[8..]);
    value[4..8].copy_from_slice(&checksum.to_be_bytes());
}

/// Returns `raw` in an envelope, compressed if that saves space.
#[cfg(test)]
pub(crate) fn pack(raw: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    append_compressed(raw, &mut out);
    out
}

/// Returns the record in a value of `pending`. Early versions of the store wrote the record
/// uncompressed.
pub(crate) fn unpack_pending(value: &[u8]) -> Result<Cow<'_, [u8]>, FormatError> {
    if value.first().is_some_and(|format| *format <= record::FORMAT) {
        return Ok(Cow::Borrowed(value));
    }
    unpack(value)
}

/// Verifies and decompresses a value.
pub(crate) fn unpack(value: &[u8]) -> Result<Cow<'_, [u8]>, FormatError> {
    let mut r = Reader(value);
    let format = r.u8()?;
    if format > FORMAT {
        return Err(FormatError::Newer { found: u32::from(format), supported: u32::from(FORMAT) });
    }
    if format < FORMAT {
        return Err(FormatError::Corrupt("it is not compressed"));
    }
    let codec = r.u8()?;
    let extension = usize::from(r.u16()?);
    let stored_checksum = r.u32()?;
    let length = usize::try_from(r.u32()?).map_err(|_| FormatError::Corrupt("it is too long"))?;
    if checksum(&value[..4], &value[8..]) != stored_checksum {
        return Err(FormatError::Corrupt("the checksum of the compressed data does not match"));
    }
    r.bytes(extension)?;
    let body = match codec {
        UNCOMPRESSED => Cow::Borrowed(r.0),
        ZSTD => Cow::Owned(compression::decompress(r.0, length)?),
        codec => {
            return Err(FormatError::Newer { found: u32::from(codec), supported: u32::from(ZSTD) });
        }
    };
    if body.len() == length {
        Ok(body)
    } else {
        Err(FormatError::Corrupt("its length is not the one in its header"))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn bytes_come_back_and_damage_is_noticed(
            raw in proptest::collection::vec(any::<u8>(), 0..400), times in 1..5_usize,
            at in any::<proptest::sample::Index>(), bit in 0..8,
        ) {
            let raw = raw.repeat(times);
            let wrapped = wrap(&raw);
            prop_assert_eq!(&*unpack(&wrapped).unwrap(), &raw[..]);
            let packed = pack(&raw);
            prop_assert!(packed.len() <= HEADER_LEN + raw.len());
            let unpacked = unpack(&packed).unwrap().into_owned();
            prop_assert_eq!(unpacked, raw);
            let at = at.index(packed.len());
            prop_assert!(matches!(unpack(&packed[..at]), Err(FormatError::Corrupt(_))));
            let mut bytes = packed;
            bytes[at] ^= 1_u8 << bit;
            match unpack(&bytes).unwrap_err() {
                FormatError::Newer { .. } => prop_assert!(bytes[0] > FORMAT),
                FormatError::Corrupt(_) => prop_assert!(bytes[0] <= FORMAT),
            }
        }

        #[test]
        fn arbitrary_bytes_do_no_harm(bytes in proptest::collection::vec(any::<u8>(), 0..100)) {
            let _ = unpack(&bytes);
        }
    }

    #[test]
    fn a_wrong_length_is_refused() {
        let mut bytes = pack(&[7; 500]);
        for length in [499_u32, 501, u32::MAX] {
            bytes[8..12].copy_from_slice(&length.to_be_bytes());
            let checksum = checksum(&bytes[..4], &bytes[8..]);
            bytes[4..8].copy_from_slice(&checksum.to_be_bytes());
            assert!(matches!(unpack(&bytes), Err(FormatError::Corrupt(_))), "{length}");
        }
    }

    #[test]
    fn plain_records_are_read_and_newer_formats_are_refused() {
        assert_eq!(unpack_pending(&[1, 2, 3]).unwrap().as_ref(), &[1, 2, 3]);
        let packed = pack(b"abc");
        assert_eq!(unpack_pending(&packed).unwrap().as_ref(), b"abc");
        assert_eq!(unpack_pending(&[]), Err(FormatError::Corrupt("it ends too early")));
        assert_eq!(unpack(&[1, 2, 3]), Err(FormatError::Corrupt("it is not compressed")));
        assert_eq!(unpack(&[3, 2, 3]), Err(FormatError::Newer { found: 3, supported: 2 }));
    }
}

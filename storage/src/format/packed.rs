//! Compresses the values in `pending`, and the body of a [`bundle`](super::bundle).
//!
//! RocksDB's compression of the write-ahead log is off. Instead, the store compresses each value
//! once, before writing it. The small prewrites of a batch are compressed together.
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
use std::cell::RefCell;

use static_assertions::const_assert_eq;
use zstd::zstd_safe::{self, CCtx, CParameter, DCtx};

use super::reader::Reader;
use super::record;
use super::{FormatError, checksum};

const FORMAT: u8 = 2;
const HEADER_LEN: usize = 12;
const_assert_eq!(HEADER_LEN, 1 + 1 + 2 + 4 + 4);
const UNCOMPRESSED: u8 = 0;
const ZSTD: u8 = 1;
/// zstd's fastest regular level. On rows it compresses nearly as well as the default level, in half
/// the time.
const ZSTD_LEVEL: i32 = 1;
/// The longest uncompressed body that a reader accepts. Everything that the store writes is
/// shorter, even the longest key with the largest fragment.
const MAX_BODY_LEN: usize = 256 << 20;

thread_local! {
    /// A new context takes longer than a small bundle.
    static DECOMPRESSOR: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
}

/// Compresses values. Reuses the zstd context and the output buffer.
pub(crate) struct Compressor {
    context: CCtx<'static>,
    out: Vec<u8>,
}

impl std::fmt::Debug for Compressor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Compressor").field("room", &self.out.capacity()).finish_non_exhaustive()
    }
}

impl Default for Compressor {
    fn default() -> Self {
        let mut context = CCtx::create();
        // This fails only if zstd does not know the level. Then zstd uses its default level.
        let _ = context.set_parameter(CParameter::CompressionLevel(ZSTD_LEVEL));
        Compressor { context, out: Vec::new() }
    }
}

impl Compressor {
    /// Encodes `raw` as a value.
    pub(crate) fn pack(&mut self, raw: &[u8]) -> &[u8] {
        let mut out = std::mem::take(&mut self.out);
        out.clear();
        self.append_packed(raw, &mut out);
        self.out = out;
        &self.out
    }

    /// Encodes `raw` as a value, at the end of `out`.
    pub(crate) fn append_packed(&mut self, raw: &[u8], out: &mut Vec<u8>) {
        let start = out.len();
        out.extend_from_slice(&[FORMAT, ZSTD, 0, 0, 0, 0, 0, 0]);
        let length = u32::try_from(raw.len()).expect("values are much shorter than 4 GiB");
        out.extend_from_slice(&length.to_be_bytes());
        let codec = compress(&mut self.context, raw, out);
        let value = &mut out[start..];
        value[1] = codec;
        let checksum = checksum(&value[..4], &value[8..]);
        value[4..8].copy_from_slice(&checksum.to_be_bytes());
    }
}

/// Appends `raw`, compressed if that is shorter. Returns the codec.
fn compress(context: &mut CCtx<'static>, raw: &[u8], out: &mut Vec<u8>) -> u8 {
    let start = out.len();
    out.reserve(zstd_safe::compress_bound(raw.len()));
    // With a cursor, zstd writes into the vector's spare capacity, which need not be zeroed first.
    let mut end = std::io::Cursor::new(&mut *out);
    end.set_position(start as u64);
    match context.compress2(&mut end, raw) {
        Ok(length) if length < raw.len() => ZSTD,
        _ => {
            out.truncate(start);
            out.extend_from_slice(raw);
            UNCOMPRESSED
        }
    }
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
        ZSTD if length <= MAX_BODY_LEN => {
            // Check the header's length against the zstd frame's before allocating the buffer.
            let frame_size = zstd_safe::get_frame_content_size(r.0);
            if !matches!(frame_size, Ok(Some(size)) if size == length as u64) {
                return Err(FormatError::Corrupt("its length is not the one in its header"));
            }
            let mut out = Vec::with_capacity(length);
            DECOMPRESSOR
                .with_borrow_mut(|context| context.decompress(&mut out, r.0))
                .map_err(|_| FormatError::Corrupt("it cannot be decompressed"))?;
            Cow::Owned(out)
        }
        ZSTD => return Err(FormatError::Corrupt("it is too long when decompressed")),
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
            let mut compressor = Compressor::default();
            let packed = compressor.pack(&raw).to_vec();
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
        let mut bytes = Compressor::default().pack(&[7; 500]).to_vec();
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
        let packed = Compressor::default().pack(b"abc").to_vec();
        assert_eq!(unpack_pending(&packed).unwrap().as_ref(), b"abc");
        assert_eq!(unpack_pending(&[]), Err(FormatError::Corrupt("it ends too early")));
        assert_eq!(unpack(&[1, 2, 3]), Err(FormatError::Corrupt("it is not compressed")));
        assert_eq!(unpack(&[3, 2, 3]), Err(FormatError::Newer { found: 3, supported: 2 }));
    }
}

//! Encodes a fragment of a transaction: the value in the column families `pending` and `log`.
//!
//! The first fragment has an attachment: in `pending` the transaction's primary key, in `log` the
//! extra bytes of the commit.
//!
//! ```text
//! 0  format u8 = 1
//! 1  codec u8             how the payload is encoded: 0 as the client sent it, 1 zstd
//! 2  flags u16            1 DDL, 2 fake binlog, 4 last fragment of the transaction
//! 4  extension u16        bytes between this header and the attachment, to skip
//! 6  reserved u16 = 0
//! 8  header check u32     CRC-32 of bytes 0..8, 12..32, the extension and the attachment
//! 12 payload check u32    CRC-32 of the uncompressed payload
//! 16 schema version i64
//! 24 sequence u32         number of this fragment, from 0
//! 28 attachment u32       length of the attachment
//! 32 extension ‖ attachment ‖ payload
//! ```
//!
//! With codec 1, the payload is one zstd frame, and the extension starts with its uncompressed
//! length, a u32.
//!
//! The payload's checksum is computed once, when the prewrite arrives, and verified by every reader.

use std::borrow::Cow;

use binlog_types::{CommitTs, Fragment, SchemaVersion, StartTs};
use bytes::Bytes;
use static_assertions::const_assert_eq;

use super::reader::Reader;
use super::{FormatError, checksum, compression};

pub(crate) const FORMAT: u8 = 1;
pub(crate) const HEADER_LEN: usize = 32;
const CODEC_PLAIN: u8 = 0;
const CODEC_ZSTD: u8 = 1;
const FLAG_DDL: u16 = 1;
const FLAG_FAKE: u16 = 2;
const FLAG_LAST: u16 = 4;
const KNOWN_FLAGS: u16 = FLAG_DDL | FLAG_FAKE | FLAG_LAST;
const_assert_eq!(HEADER_LEN, 1 + 1 + 2 + 2 + 2 + 4 + 4 + 8 + 4 + 4);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) ddl: bool,
    pub(crate) fake: bool,
    pub(crate) last: bool,
    pub(crate) schema_version: SchemaVersion,
    pub(crate) sequence: u32,
    /// CRC-32 of the payload, from [`payload_checksum`].
    pub(crate) payload_checksum: u32,
}

impl Header {
    /// The header that describes a fragment.
    pub(crate) fn of(fragment: &Fragment) -> Self {
        let Fragment { ddl, fake, last, schema_version, sequence, .. } = *fragment;
        Header {
            ddl,
            fake,
            last,
            schema_version,
            sequence,
            payload_checksum: payload_checksum(&fragment.payload),
        }
    }

    /// Builds the fragment that this header describes.
    pub(crate) fn fragment(
        self,
        commit_ts: CommitTs,
        start_ts: StartTs,
        extra: Bytes,
        payload: Bytes,
    ) -> Fragment {
        let Header { ddl, fake, last, schema_version, sequence, .. } = self;
        Fragment { start_ts, commit_ts, schema_version, ddl, fake, sequence, last, extra, payload }
    }
}

/// A payload as it is stored: possibly compressed, and not verified yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredPayload<'a> {
    bytes: &'a [u8],
    /// Set if `bytes` is a zstd frame.
    uncompressed_len: Option<u32>,
}

impl<'a> StoredPayload<'a> {
    pub(crate) fn plain(bytes: &'a [u8]) -> Self {
        StoredPayload { bytes, uncompressed_len: None }
    }

    pub(crate) fn is_compressed(self) -> bool {
        self.uncompressed_len.is_some()
    }

    /// The uncompressed length.
    pub(crate) fn len(self) -> usize {
        self.uncompressed_len.map_or(self.bytes.len(), |length| length as usize)
    }

    /// Decompresses the payload if necessary, and verifies its checksum.
    pub(crate) fn decode(self, header: &Header) -> Result<Cow<'a, [u8]>, FormatError> {
        let payload = if self.is_compressed() {
            Cow::Owned(compression::decompress(self.bytes, self.len())?)
        } else {
            Cow::Borrowed(self.bytes)
        };
        if payload_checksum(&payload) != header.payload_checksum {
            return Err(FormatError::Corrupt("the payload's checksum does not match"));
        }
        Ok(payload)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DecodedFragment {
    pub(crate) header: Header,
    pub(crate) attachment: Bytes,
    pub(crate) payload: Bytes,
}

pub(crate) fn payload_checksum(payload: &[u8]) -> u32 {
    crc32fast::hash(payload)
}

/// The header of a fake binlog, which has no payload.
pub(crate) fn fake_header() -> Header {
    Header {
        ddl: false,
        fake: true,
        last: true,
        schema_version: SchemaVersion(0),
        sequence: 0,
        payload_checksum: payload_checksum(&[]),
    }
}

/// Encodes a value into `out`, which is cleared first.
pub(crate) fn encode(header: &Header, attachment: &[u8], payload: &[u8], out: &mut Vec<u8>) {
    encode_stored(header, attachment, StoredPayload::plain(payload), out);
}

/// Encodes a value, and compresses its payload if that saves space.
pub(crate) fn encode_compressed(header: &Header, attachment: &[u8], payload: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    let stored = if compression::compress(payload, &mut frame) {
        let length = u32::try_from(payload.len()).expect("longer payloads are not compressed");
        StoredPayload { bytes: &frame, uncompressed_len: Some(length) }
    } else {
        StoredPayload::plain(payload)
    };
    let mut out = Vec::new();
    encode_stored(header, attachment, stored, &mut out);
    out
}

/// Like [`encode`], but keeps the codec of a payload from [`split`].
pub(crate) fn encode_stored(
    header: &Header,
    attachment: &[u8],
    payload: StoredPayload<'_>,
    out: &mut Vec<u8>,
) {
    let mut flags = 0;
    for (set, flag) in [(header.ddl, FLAG_DDL), (header.fake, FLAG_FAKE), (header.last, FLAG_LAST)]
    {
        if set {
            flags |= flag;
        }
    }
    let attachment_len =
        u32::try_from(attachment.len()).expect("the store refuses attachments this long");
    let length = payload.uncompressed_len.map(u32::to_be_bytes);
    let extension: &[u8] = length.as_ref().map_or(&[], |bytes| bytes);
    out.clear();
    out.reserve(HEADER_LEN + extension.len() + attachment.len() + payload.bytes.len());
    out.push(FORMAT);
    out.push(if payload.is_compressed() { CODEC_ZSTD } else { CODEC_PLAIN });
    out.extend_from_slice(&flags.to_be_bytes());
    out.extend_from_slice(&(extension.len() as u16).to_be_bytes());
    out.extend_from_slice(&[0; 2 + 4]);
    out.extend_from_slice(&header.payload_checksum.to_be_bytes());
    out.extend_from_slice(&header.schema_version.0.to_be_bytes());
    out.extend_from_slice(&header.sequence.to_be_bytes());
    out.extend_from_slice(&attachment_len.to_be_bytes());
    out.extend_from_slice(extension);
    out.extend_from_slice(attachment);
    let checksum = checksum(&out[..8], &out[12..]);
    out[8..12].copy_from_slice(&checksum.to_be_bytes());
    out.extend_from_slice(payload.bytes);
}

/// Verifies both checksums, and returns an owned copy of the decoded value.
pub(crate) fn decode(value: &[u8]) -> Result<DecodedFragment, FormatError> {
    let (header, attachment, payload) = split(value)?;
    Ok(DecodedFragment {
        header,
        attachment: Bytes::copy_from_slice(attachment),
        payload: payload.decode(&header)?.into_owned().into(),
    })
}

/// Like [`split`], but also verifies the payload's checksum.
pub(crate) fn verify(value: &[u8]) -> Result<(Header, &[u8], StoredPayload<'_>), FormatError> {
    let (header, attachment, payload) = split(value)?;
    payload.decode(&header)?;
    Ok((header, attachment, payload))
}

/// Splits a value into header, attachment and payload, and verifies only the header's checksum.
pub(crate) fn split(value: &[u8]) -> Result<(Header, &[u8], StoredPayload<'_>), FormatError> {
    let mut r = Reader(value);
    let format = r.u8()?;
    if format > FORMAT {
        return Err(FormatError::Newer { found: u32::from(format), supported: u32::from(FORMAT) });
    }
    if format == 0 {
        return Err(FormatError::Corrupt("it has format 0"));
    }
    let codec = r.u8()?;
    let flags = r.u16()?;
    let extension = usize::from(r.u16()?);
    let _reserved = r.u16()?;
    let stored_checksum = r.u32()?;
    let payload_checksum = r.u32()?;
    let schema_version = SchemaVersion(r.i64()?);
    let sequence = r.u32()?;
    let attachment_len = usize::try_from(r.u32()?)
        .map_err(|_| FormatError::Corrupt("its attachment is too long"))?;
    let mut extension = Reader(r.bytes(extension)?);
    let attachment = r.bytes(attachment_len)?;
    let payload = r.0;
    let payload_start = value.len() - payload.len();
    if checksum(&value[..8], &value[12..payload_start]) != stored_checksum {
        return Err(FormatError::Corrupt("the header's checksum does not match"));
    }
    let uncompressed_len = match codec {
        CODEC_PLAIN => None,
        CODEC_ZSTD => Some(extension.u32()?),
        _ => {
            let supported = u32::from(CODEC_ZSTD);
            return Err(FormatError::Newer { found: u32::from(codec), supported });
        }
    };
    if flags & !KNOWN_FLAGS != 0 {
        return Err(FormatError::Corrupt("it has unknown flags"));
    }
    let header = Header {
        ddl: flags & FLAG_DDL != 0,
        fake: flags & FLAG_FAKE != 0,
        last: flags & FLAG_LAST != 0,
        schema_version,
        sequence,
        payload_checksum,
    };
    Ok((header, attachment, StoredPayload { bytes: payload, uncompressed_len }))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn record() -> impl Strategy<Value = DecodedFragment> {
        let bytes = || proptest::collection::vec(any::<u8>(), 0..64).prop_map(Bytes::from);
        (any::<[bool; 3]>(), any::<i64>(), any::<u32>(), bytes(), bytes()).prop_map(
            |([ddl, fake, last], version, sequence, attachment, payload)| DecodedFragment {
                header: Header {
                    ddl,
                    fake,
                    last,
                    schema_version: SchemaVersion(version),
                    sequence,
                    payload_checksum: payload_checksum(&payload),
                },
                attachment,
                payload,
            },
        )
    }

    fn encoded(record: &DecodedFragment) -> Vec<u8> {
        let mut out = vec![1, 2, 3];
        encode(&record.header, &record.attachment, &record.payload, &mut out);
        out
    }

    proptest! {
        #[test]
        fn records_come_back(record in record()) {
            prop_assert_eq!(decode(&encoded(&record)).unwrap(), record);
        }

        #[test]
        fn any_flipped_bit_is_noticed(
            record in record(), at in any::<proptest::sample::Index>(), bit in 0..8,
        ) {
            let mut bytes = encoded(&record);
            let at = at.index(bytes.len());
            bytes[at] ^= 1_u8 << bit;
            match decode(&bytes).unwrap_err() {
                FormatError::Newer { .. } => prop_assert!(bytes[0] > FORMAT),
                FormatError::Corrupt(_) => prop_assert!(bytes[0] <= FORMAT),
            }
        }

        /// A zstd frame has a few unused bits, so a flip may also go unnoticed without any effect.
        #[test]
        fn a_compressed_payload_is_never_decoded_wrongly(
            mut record in record(), at in any::<proptest::sample::Index>(), bit in 0..8,
        ) {
            record.payload = [&record.payload[..], b"rows"].concat().repeat(50).into();
            record.header.payload_checksum = payload_checksum(&record.payload);
            let mut bytes = encode_compressed(&record.header, &record.attachment, &record.payload);
            let (_, _, stored) = split(&bytes).unwrap();
            prop_assert!(stored.is_compressed() && stored.len() == record.payload.len());
            prop_assert_eq!(&decode(&bytes).unwrap(), &record);
            let at = at.index(bytes.len());
            prop_assert!(matches!(decode(&bytes[..at]), Err(FormatError::Corrupt(_))));
            bytes[at] ^= 1_u8 << bit;
            prop_assert!(decode(&bytes).ok().is_none_or(|decoded| decoded == record));
        }

        #[test]
        fn any_cut_is_noticed(record in record(), at in any::<proptest::sample::Index>()) {
            let bytes = encoded(&record);
            let truncated = &bytes[..at.index(bytes.len())];
            prop_assert!(matches!(decode(truncated), Err(FormatError::Corrupt(_))));
        }

        #[test]
        fn arbitrary_bytes_do_no_harm(bytes in proptest::collection::vec(any::<u8>(), 0..100)) {
            let _ = decode(&bytes);
        }
    }

    fn sample() -> DecodedFragment {
        let payload = Bytes::from_static(b"payload");
        let header = Header {
            ddl: true,
            fake: false,
            last: true,
            schema_version: SchemaVersion(53),
            sequence: 0,
            payload_checksum: payload_checksum(&payload),
        };
        DecodedFragment { header, attachment: Bytes::from_static(b"key"), payload }
    }

    /// Every later version must read these bytes of format 1.
    #[test]
    fn format_1_is_pinned() {
        let hex: String = encoded(&sample()).iter().map(|b| format!("{b:02x}")).collect();
        assert_eq!(
            hex,
            "01000005000000006710274b422c6a15000000000000003500000000000000036b65797061796c6f6164"
        );
    }

    #[test]
    fn an_incompressible_payload_stays_plain() {
        let DecodedFragment { header, attachment, payload } = sample();
        assert_eq!(encode_compressed(&header, &attachment, &payload), encoded(&sample()));
    }

    #[test]
    fn a_newer_format_is_refused() {
        let mut bytes = encoded(&sample());
        bytes[0] = 2;
        assert_eq!(decode(&bytes), Err(FormatError::Newer { found: 2, supported: 1 }));
    }

    #[test]
    fn an_extension_is_skipped() {
        let plain = encoded(&sample());
        let mut bytes = plain[..HEADER_LEN].to_vec();
        bytes[4..6].copy_from_slice(&3_u16.to_be_bytes());
        bytes.extend_from_slice(b"new");
        bytes.extend_from_slice(b"key");
        let checksum = checksum(&bytes[..8], &bytes[12..]);
        bytes[8..12].copy_from_slice(&checksum.to_be_bytes());
        bytes.extend_from_slice(b"payload");
        assert_eq!(decode(&bytes).unwrap(), sample());
    }
}

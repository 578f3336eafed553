//! Encodes a fragment of a transaction: the value in the column families `pending` and `log`.
//!
//! The first fragment has an attachment: in `pending` the transaction's primary key, in `log` the
//! extra bytes of the commit.
//!
//! ```text
//! 0  format u8 = 1
//! 1  codec u8 = 0         how the payload is encoded: 0 as the client sent it
//! 2  flags u16            1 DDL, 2 fake binlog, 4 last fragment of the transaction
//! 4  extension u16        bytes between this header and the attachment, to skip
//! 6  reserved u16 = 0
//! 8  header check u32     CRC-32 of bytes 0..8, 12..32, the extension and the attachment
//! 12 payload check u32    CRC-32 of the payload
//! 16 schema version i64
//! 24 sequence u32         number of this fragment, from 0
//! 28 attachment u32       length of the attachment
//! 32 extension ‖ attachment ‖ payload
//! ```
//!
//! The payload has a checksum of its own. The store computes it once, when the prewrite arrives,
//! and copies it into the record in `log`.

use binlog_types::{CommitTs, Fragment, SchemaVersion, StartTs};
use bytes::Bytes;
use static_assertions::const_assert_eq;

use super::reader::Reader;
use super::{FormatError, checksum};

pub(crate) const FORMAT: u8 = 1;
pub(crate) const HEADER_LEN: usize = 32;
const CODEC_PLAIN: u8 = 0;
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
    encode_head(header, attachment, out);
    out.extend_from_slice(payload);
}

/// Encodes the part of a value before the payload into `out`, which is cleared first.
pub(crate) fn encode_head(header: &Header, attachment: &[u8], out: &mut Vec<u8>) {
    let mut flags = 0;
    for (set, flag) in [(header.ddl, FLAG_DDL), (header.fake, FLAG_FAKE), (header.last, FLAG_LAST)]
    {
        if set {
            flags |= flag;
        }
    }
    let attachment_len =
        u32::try_from(attachment.len()).expect("the store refuses attachments this long");
    out.clear();
    out.push(FORMAT);
    out.push(CODEC_PLAIN);
    out.extend_from_slice(&flags.to_be_bytes());
    out.extend_from_slice(&[0; 4]);
    out.extend_from_slice(&[0; 4]);
    out.extend_from_slice(&header.payload_checksum.to_be_bytes());
    out.extend_from_slice(&header.schema_version.0.to_be_bytes());
    out.extend_from_slice(&header.sequence.to_be_bytes());
    out.extend_from_slice(&attachment_len.to_be_bytes());
    out.extend_from_slice(attachment);
    let checksum = checksum(&out[..8], &out[12..]);
    out[8..12].copy_from_slice(&checksum.to_be_bytes());
}

/// Verifies both checksums, and returns an owned copy of the decoded value.
pub(crate) fn decode(value: &[u8]) -> Result<DecodedFragment, FormatError> {
    let (header, attachment, payload) = verify(value)?;
    Ok(DecodedFragment {
        header,
        attachment: Bytes::copy_from_slice(attachment),
        payload: Bytes::copy_from_slice(payload),
    })
}

/// Splits a value into header, attachment and payload, and verifies both checksums.
pub(crate) fn verify(value: &[u8]) -> Result<(Header, &[u8], &[u8]), FormatError> {
    let (header, attachment, payload) = split(value)?;
    if payload_checksum(payload) != header.payload_checksum {
        return Err(FormatError::Corrupt("the payload's checksum does not match"));
    }
    Ok((header, attachment, payload))
}

/// Splits a value into header, attachment and payload, and verifies only the header's checksum.
pub(crate) fn split(value: &[u8]) -> Result<(Header, &[u8], &[u8]), FormatError> {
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
    r.bytes(extension)?;
    let attachment = r.bytes(attachment_len)?;
    let payload = r.0;
    let payload_start = value.len() - payload.len();
    if checksum(&value[..8], &value[12..payload_start]) != stored_checksum {
        return Err(FormatError::Corrupt("the header's checksum does not match"));
    }
    if codec != CODEC_PLAIN {
        return Err(FormatError::Newer {
            found: u32::from(codec),
            supported: u32::from(CODEC_PLAIN),
        });
    }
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
    Ok((header, attachment, payload))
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

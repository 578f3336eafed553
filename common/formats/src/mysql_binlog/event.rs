//! Encodes and parses single events, in the layout of MySQL 8.0.

use binlog_types::CommitTs;
use bytes::{Buf as _, BufMut as _};

use super::gtid::{Gtid, Uuid};

/// The server version that clients see. They choose their SQL dialect by it, so it must not name
/// TiDB.
pub const SERVER_VERSION: &str = "8.0.40-drainer";
const VERSION_NUMBER: u32 = 80_040;
/// The first four bytes of every binlog file.
pub const MAGIC: [u8; 4] = *b"\xfebin";
/// The size of an event's header.
pub const HEADER_LEN: usize = 19;
/// The size of the CRC-32 that ends an event.
pub const CHECKSUM_LEN: usize = 4;
/// The size limit of an event, which is the highest `max_allowed_packet` that a replica can have.
pub(super) const MAX_EVENT_LEN: usize = 1 << 30;
const COMMIT_TS_COMMENT: &str = " /* commit_ts ";

/// The types of events.
#[expect(missing_docs, reason = "they have MySQL's names")]
pub mod kind {
    pub const QUERY: u8 = 2;
    pub const ROTATE: u8 = 4;
    pub const FORMAT_DESCRIPTION: u8 = 15;
    pub const XID: u8 = 16;
    pub const TABLE_MAP: u8 = 19;
    pub const HEARTBEAT: u8 = 27;
    pub const WRITE_ROWS: u8 = 30;
    pub const UPDATE_ROWS: u8 = 31;
    pub const DELETE_ROWS: u8 = 32;
    pub const GTID: u8 = 33;
    pub const PREVIOUS_GTIDS: u8 = 35;
}

/// Appends a length-encoded integer.
pub fn put_length(out: &mut Vec<u8>, length: usize) {
    let (prefix, width) = match length {
        ..=250 => return out.push(length as u8),
        251..=0xffff => (0xfc, 2),
        0x1_0000..=0xff_ffff => (0xfd, 3),
        _ => (0xfe, 8),
    };
    out.push(prefix);
    out.put_uint_le(length as u64, width);
}

/// Appends a length-encoded string: the length, then the bytes.
pub fn put_counted(out: &mut Vec<u8>, bytes: &[u8]) {
    put_length(out, bytes.len());
    out.extend_from_slice(bytes);
}

/// The header that all events share.
#[derive(Clone, Copy, Debug, Default)]
pub struct Header {
    /// The event's Unix timestamp.
    pub seconds: u32,
    /// One of [`kind`].
    pub kind: u8,
    /// The id of the server that wrote the event.
    pub server_id: u32,
    /// The size of the whole event.
    pub len: u32,
    /// The file offset after the event, truncated to 32 bits (MySQL's `log_pos`). It is 0 for an
    /// artificial event, which is in no file.
    pub end: u32,
    /// MySQL's `LOG_EVENT_*` flags.
    pub flags: u16,
}

impl Header {
    pub(super) fn parse(bytes: &[u8; HEADER_LEN]) -> Self {
        let mut bytes = &bytes[..];
        Header {
            seconds: bytes.get_u32_le(),
            kind: bytes.get_u8(),
            server_id: bytes.get_u32_le(),
            len: bytes.get_u32_le(),
            end: bytes.get_u32_le(),
            flags: bytes.get_u16_le(),
        }
    }

    /// Appends an event with this header and `body`. Ignores `self.len`, and writes the real size.
    pub fn put(self, out: &mut Vec<u8>, body: &[u8], has_checksum: bool) {
        let start = out.len();
        out.put_u32_le(self.seconds);
        out.push(self.kind);
        out.put_u32_le(self.server_id);
        out.put_u32_le((HEADER_LEN + body.len() + usize::from(has_checksum) * CHECKSUM_LEN) as u32);
        out.put_u32_le(self.end);
        out.put_u16_le(self.flags);
        out.extend_from_slice(body);
        if has_checksum {
            out.put_u32_le(crc32fast::hash(&out[start..]));
        }
    }

    /// Like [`Self::put`], for an event that begins at `offset` in a file. Computes `end`, and adds
    /// a checksum.
    pub(super) fn put_at(self, out: &mut Vec<u8>, offset: u64, body: &[u8]) {
        let end = offset + (HEADER_LEN + body.len() + CHECKSUM_LEN) as u64;
        Header { end: end as u32, ..self }.put(out, body, true);
    }
}

/// An event whose checksum has been verified.
#[derive(Clone, Copy, Debug)]
pub struct Event<'a> {
    /// The parsed header.
    pub header: Header,
    /// The whole event: header, body and checksum.
    pub bytes: &'a [u8],
}

impl Event<'_> {
    /// The bytes between the header and the checksum.
    pub fn body(&self) -> &[u8] {
        &self.bytes[HEADER_LEN..self.bytes.len() - CHECKSUM_LEN]
    }

    /// The GTID, if the event begins a group.
    pub fn gtid(&self) -> Option<Gtid> {
        if self.header.kind != kind::GTID {
            return None;
        }
        // The first byte holds flags.
        let mut body = self.body().get(1..)?;
        Some(Gtid {
            uuid: Uuid::from_u128(body.try_get_u128().ok()?),
            number: body.try_get_u64_le().ok()?,
        })
    }

    /// The commit_ts, if the event ends a group.
    pub fn commit_ts(&self) -> Option<CommitTs> {
        let number = match self.header.kind {
            kind::XID => self.body().try_get_u64_le().ok(),
            kind::QUERY => {
                let text = String::from_utf8_lossy(self.body().strip_suffix(b" */")?);
                let (_, digits) = text.rsplit_once(COMMIT_TS_COMMENT)?;
                digits.parse().ok()
            }
            _ => None,
        };
        number.map(CommitTs::new)
    }
}

/// The body of the FORMAT_DESCRIPTION event, which is the first event of every file.
pub fn format_description() -> Vec<u8> {
    /// The length of the fixed part of each type of event.
    const POST_HEADER_LENGTHS: [u8; 41] = [
        0, 13, 0, 8, 0, 0, 0, 0, 4, 0, 4, 0, 0, 0, 98, 0, 4, 26, 8, 0, 0, 0, 8, 8, 8, 2, 0, 0, 0,
        10, 10, 10, 42, 42, 0, 18, 52, 0, 10, 40, 0,
    ];
    const CRC32: u8 = 1;
    const BINLOG_VERSION: &[u8] = &[4, 0];
    const NO_CREATION_TIME: &[u8] = &[0; 4];
    let version = format!("{SERVER_VERSION:\0<50}");
    [
        BINLOG_VERSION,
        version.as_bytes(),
        NO_CREATION_TIME,
        &[HEADER_LEN as u8],
        &POST_HEADER_LENGTHS,
        &[CRC32],
    ]
    .concat()
}

/// The body of a ROTATE event, which tells a reader to continue at `offset` in `file`.
pub fn rotate(file: &str, offset: u64) -> Vec<u8> {
    [&offset.to_le_bytes(), file.as_bytes()].concat()
}

/// How a group logs its changes. The number is the flags byte of its GTID event.
#[derive(Clone, Copy, Debug)]
pub(super) enum GroupFormat {
    Rows = 0,
    Statement = 1,
}

/// The place of a group in the order that a replica with several workers must keep.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogicalTime {
    /// The replica begins the group once it has committed all groups up to this number.
    pub(super) last_committed: u64,
    /// The number of the group in its file, from 1.
    pub(super) sequence_number: u64,
}

/// Appends the body of a GTID event.
pub(super) fn put_gtid(
    out: &mut Vec<u8>,
    gtid: Gtid,
    time: LogicalTime,
    commit_ts: CommitTs,
    format: GroupFormat,
) {
    const LOGICAL_CLOCK: u8 = 2;
    const UNKNOWN_LENGTH: u8 = 0;
    out.push(format as u8);
    out.put_u128(gtid.uuid.as_u128());
    out.put_u64_le(gtid.number);
    out.push(LOGICAL_CLOCK);
    out.put_u64_le(time.last_committed);
    out.put_u64_le(time.sequence_number);
    // The commit time in microseconds.
    out.put_uint_le(commit_ts.ts().physical() * 1000, 7);
    out.push(UNKNOWN_LENGTH);
    out.put_u32_le(VERSION_NUMBER);
}

/// The statement of a QUERY event.
#[derive(Clone, Copy, Debug, Default)]
pub struct Query<'a> {
    /// The default database. Clients use it for their replication filters.
    pub database: &'a str,
    /// The statement. Each table name in it must include the database.
    pub sql: &'a str,
    /// The session's time zone. `None` means UTC.
    pub time_zone: Option<&'a str>,
}

impl Query<'_> {
    /// The flag that keeps mysqlbinlog from printing USE.
    pub(super) const SUPPRESS_USE: u16 = 8;

    /// Appends the body of a QUERY event. Pass `group_commit_ts` if the event ends its group. The
    /// commit_ts then follows the statement as a comment.
    pub(super) fn put(&self, out: &mut Vec<u8>, group_commit_ts: Option<CommitTs>) {
        // Status variables, which give a replica the same session settings as our SQL sink. Each is
        // a one-byte code followed by the value.
        const NO_FOREIGN_KEY_CHECKS: &[u8] = &[0, 0, 0, 0, 4];
        const ZERO_IDS_AND_INVALID_DATES: &[u8] = &[1, 0, 0, 8, 2, 0, 0, 0, 0];
        const UTF8MB4: &[u8] = &[4, 46, 0, 46, 0, 46, 0];
        const EXPLICIT_TIMESTAMP_DEFAULTS: &[u8] = &[16, 1];
        const TIME_ZONE_CODE: u8 = 5;
        let zone = self.time_zone.unwrap_or("+00:00").as_bytes();
        let settings = [
            NO_FOREIGN_KEY_CHECKS,
            ZERO_IDS_AND_INVALID_DATES,
            UTF8MB4,
            &[TIME_ZONE_CODE, zone.len() as u8],
            zone,
            EXPLICIT_TIMESTAMP_DEFAULTS,
        ];
        out.put_u32_le(0); // Thread id.
        out.put_u32_le(0); // Execution time.
        out.push(self.database.len() as u8);
        out.put_u16_le(0); // Error code.
        out.put_u16_le(settings.iter().map(|setting| setting.len() as u16).sum());
        for setting in settings {
            out.extend_from_slice(setting);
        }
        out.extend_from_slice(self.database.as_bytes());
        out.push(0);
        out.extend_from_slice(self.sql.as_bytes());
        if let Some(commit_ts) = group_commit_ts {
            out.extend(format!("{COMMIT_TS_COMMENT}{commit_ts} */").bytes());
        }
    }
}

//! Reads the value log of a Go pump: the types and timestamps of its binlogs, without their rows.
//!
//! `value/*.vlog` contain records. All numbers are little-endian:
//!
//! ```text
//! magic 0x823a56e8 u32 | length u64 | crc32c u32 | payload: a Binlog message
//! ```
//!
//! A finished file ends with `max ts i64 | magic 0x123ab922 u32`. A payload starts with the type
//! and the timestamps, so the rows do not have to be read.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use binlog_proto::binlog::BinlogType;

use crate::error::Error;

const MAGIC: u32 = 0x823a_56e8;
const HEADER_BYTES: u64 = 16;
const FOOTER_MAGIC: u32 = 0x123a_b922;
const FOOTER_BYTES: u64 = 12;
/// How much of a payload is read. The type and the timestamps take at most 33 bytes.
const PAYLOAD_START_BYTES: u64 = 64;

/// A file of the value log.
#[derive(Debug)]
pub(super) struct ValueLogFile {
    number: u32,
    path: PathBuf,
    size: u64,
}

impl ValueLogFile {
    /// The files in a data directory, oldest first.
    pub(super) fn list(data_dir: &Path) -> Result<Vec<Self>, Error> {
        let dir = &data_dir.join("value");
        let entries = match fs::read_dir(dir) {
            Ok(entries) => entries,
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(e) => return Err(Error::file("list", dir)(e)),
        };
        let mut files = Vec::new();
        for entry in entries {
            let path = entry.map_err(Error::file("list", dir))?.path();
            let number = path
                .file_name()
                .and_then(|name| name.to_str()?.strip_suffix(".vlog")?.parse().ok());
            if let Some(number) = number {
                let size = path.metadata().map_err(Error::file("read", &path))?.len();
                files.push(ValueLogFile { number, path, size });
            }
        }
        files.sort_by_key(|file| file.number);
        Ok(files)
    }

    /// The highest timestamp in a finished file. None: the file is not finished.
    fn max_ts(&self) -> io::Result<Option<i64>> {
        let Some(offset) = self.size.checked_sub(FOOTER_BYTES) else { return Ok(None) };
        let mut file = File::open(&self.path)?;
        file.seek(SeekFrom::Start(offset))?;
        let mut footer = [0; FOOTER_BYTES as usize];
        file.read_exact(&mut footer)?;
        let [t0, t1, t2, t3, t4, t5, t6, t7, magic @ ..] = footer;
        let max_ts = i64::from_le_bytes([t0, t1, t2, t3, t4, t5, t6, t7]);
        Ok((u32::from_le_bytes(magic) == FOOTER_MAGIC).then_some(max_ts))
    }
}

/// Positions that decide which records [`read`] looks at.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadPositions {
    /// Every drainer has read all records at or below this commit_ts.
    pub(super) read_by_all: i64,
    /// All prewrites that precede the record with this commit_ts in the log count as resolved.
    pub(super) resolved_at: i64,
}

/// What the files contain.
#[derive(Debug, Default)]
pub(super) struct LogSummary {
    /// How many transactions are above [`ReadPositions::read_by_all`].
    pub(super) unread: u64,
    /// The lowest commit_ts of these transactions.
    pub(super) first_unread: i64,
    /// The start_ts of prewrites without an outcome.
    pub(super) unresolved: BTreeSet<i64>,
    /// The highest commit_ts of a transaction. May be inexact if it comes from a file that was
    /// skipped.
    pub(super) last_transaction: i64,
    /// The highest commit_ts of any binlog, including fake binlogs.
    pub(super) newest: i64,
}

/// Reads the files. Skips finished ones whose records are all below both positions.
pub(super) fn read(files: &[ValueLogFile], positions: ReadPositions) -> Result<LogSummary, Error> {
    let mut reader = LogReader { positions, summary: LogSummary::default() };
    for (index, file) in files.iter().enumerate() {
        let read_error = || Error::file("read", &file.path);
        // Only a finished file has a footer. The end of the newest file may just look like one.
        let max_ts =
            if index + 1 < files.len() { file.max_ts().map_err(read_error())? } else { None };
        if let Some(max_ts) =
            max_ts.filter(|ts| *ts < positions.read_by_all.min(positions.resolved_at))
        {
            reader.summary.last_transaction = reader.summary.last_transaction.max(max_ts);
            continue;
        }
        File::open(&file.path)
            .and_then(|opened| reader.read(opened, file.size))
            .map_err(read_error())?;
    }
    Ok(reader.summary)
}

struct LogReader {
    positions: ReadPositions,
    summary: LogSummary,
}

impl LogReader {
    fn read(&mut self, file: File, size: u64) -> io::Result<()> {
        let mut file = BufReader::with_capacity(256 << 10, file);
        let mut offset = 0;
        // The most recent record. It counts as complete once a valid header follows it.
        let mut unverified: Option<Record> = None;
        loop {
            let header =
                if offset + HEADER_BYTES <= size { Some(Header::read(&mut file)?) } else { None };
            let record_header = header
                .as_ref()
                .filter(|header| header.magic == MAGIC && header.end(offset) <= size);
            if let Some(&header) = record_header {
                if let Some(previous) = unverified.take() {
                    self.summarize(&previous);
                }
                let mut payload_start = Vec::new();
                file.by_ref()
                    .take(header.length.min(PAYLOAD_START_BYTES))
                    .read_to_end(&mut payload_start)?;
                unverified = Some(Record { offset, header, payload_start });
                // `seek_relative` keeps the buffer if the target lies within it.
                let rest = header.length.saturating_sub(PAYLOAD_START_BYTES);
                file.seek_relative(i64::try_from(rest).map_err(io::Error::other)?)?;
                offset = header.end(offset);
                continue;
            }
            // This is the end of the file, the footer, or a torn record. After a torn record,
            // search for the next magic number, as the Go implementation does.
            if let Some(record) = unverified.take() {
                if record.is_complete(&mut file)? {
                    self.summarize(&record);
                } else {
                    offset = record.offset + 1;
                }
                file.seek(SeekFrom::Start(offset))?;
            } else if header.is_some() {
                offset += 1;
                file.seek_relative(1 - HEADER_BYTES as i64)?;
            } else {
                return Ok(());
            }
        }
    }

    /// Adds a record to the summary.
    fn summarize(&mut self, record: &Record) {
        let BinlogHead { tp, start_ts, commit_ts } = type_and_timestamps(&record.payload_start);
        let LogReader { positions, summary } = self;
        if tp == BinlogType::Prewrite as i64 {
            if start_ts != 0 {
                summary.unresolved.insert(start_ts);
            }
            return;
        }
        summary.unresolved.remove(&start_ts);
        if commit_ts == positions.resolved_at && commit_ts != 0 {
            summary.unresolved.clear();
        }
        summary.newest = summary.newest.max(commit_ts);
        if tp == BinlogType::Rollback as i64 || commit_ts == start_ts {
            return;
        }
        summary.last_transaction = summary.last_transaction.max(commit_ts);
        if commit_ts > positions.read_by_all {
            summary.first_unread =
                if summary.unread == 0 { commit_ts } else { summary.first_unread.min(commit_ts) };
            summary.unread += 1;
        }
    }
}

/// The header of a record.
#[derive(Clone, Copy, Debug)]
struct Header {
    magic: u32,
    length: u64,
    checksum: u32,
}

impl Header {
    fn read(file: &mut impl Read) -> io::Result<Self> {
        let mut bytes = [0; HEADER_BYTES as usize];
        file.read_exact(&mut bytes)?;
        let [m0, m1, m2, m3, l0, l1, l2, l3, l4, l5, l6, l7, c0, c1, c2, c3] = bytes;
        Ok(Header {
            magic: u32::from_le_bytes([m0, m1, m2, m3]),
            length: u64::from_le_bytes([l0, l1, l2, l3, l4, l5, l6, l7]),
            checksum: u32::from_le_bytes([c0, c1, c2, c3]),
        })
    }

    /// The offset after the record that starts at `offset`.
    fn end(self, offset: u64) -> u64 {
        offset.saturating_add(HEADER_BYTES).saturating_add(self.length)
    }
}

/// A record as its header describes it. If a crash truncated the record, later records start before
/// its declared end.
#[derive(Debug)]
struct Record {
    offset: u64,
    header: Header,
    payload_start: Vec<u8>,
}

impl Record {
    /// Seeks to the payload, reads it, and verifies its checksum.
    fn is_complete(&self, file: &mut (impl Read + Seek)) -> io::Result<bool> {
        file.seek(SeekFrom::Start(self.offset + HEADER_BYTES))?;
        let mut checksum = !0_u32;
        let mut remaining = self.header.length;
        let mut buffer = vec![0; 64 << 10];
        while remaining > 0 {
            let count = file.read(&mut buffer[..remaining.min(64 << 10) as usize])?;
            if count == 0 {
                return Ok(false);
            }
            checksum = crc32c(checksum, &buffer[..count]);
            remaining -= count as u64;
        }
        Ok(!checksum == self.header.checksum)
    }
}

/// CRC-32C, bit by bit. That is fast enough, because only a few records of each file are checked.
fn crc32c(mut checksum: u32, bytes: &[u8]) -> u32 {
    for byte in bytes {
        checksum ^= u32::from(*byte);
        for _ in 0..8 {
            checksum = (checksum >> 1) ^ (0x82f6_3b78 & (checksum & 1).wrapping_neg());
        }
    }
    checksum
}

/// The first fields of a `Binlog` message.
struct BinlogHead {
    tp: i64,
    start_ts: i64,
    commit_ts: i64,
}

/// Decodes the type, start_ts and commit_ts of a binlog: fields 1 to 3 of the message, which are
/// always present and come first.
fn type_and_timestamps(mut payload: &[u8]) -> BinlogHead {
    let mut values = [0_i64; 3];
    for (tag, value) in [0x08, 0x10, 0x18].into_iter().zip(&mut values) {
        match payload.split_first() {
            Some((byte, rest)) if *byte == tag => payload = rest,
            _ => continue,
        }
        match prost::encoding::decode_varint(&mut payload) {
            Ok(number) => *value = number as i64,
            Err(_) => break,
        }
    }
    let [tp, start_ts, commit_ts] = values;
    BinlogHead { tp, start_ts, commit_ts }
}

#[cfg(test)]
pub(super) mod tests {
    use binlog_proto::binlog::Binlog;
    use prost::Message;

    use super::*;

    pub(crate) fn record(tp: BinlogType, start_ts: i64, commit_ts: i64) -> Vec<u8> {
        let value = (tp == BinlogType::Prewrite).then(|| vec![7_u8; 3000].into());
        let binlog = Binlog {
            tp: tp as i32,
            start_ts,
            commit_ts,
            prewrite_value: value,
            ..Binlog::default()
        };
        let payload = binlog.encode_to_vec();
        let mut out = MAGIC.to_le_bytes().to_vec();
        out.extend((payload.len() as u64).to_le_bytes());
        out.extend((!crc32c(!0, &payload)).to_le_bytes());
        out.extend(payload);
        out
    }

    /// The part of a record that a crash leaves.
    pub(crate) fn torn() -> Vec<u8> {
        record(BinlogType::Prewrite, 999, 0)[..200].to_vec()
    }

    /// Writes a finished file, and one that ends in a torn record.
    pub(crate) fn write(data_dir: &Path, records: &[Vec<u8>]) {
        let dir = data_dir.join("value");
        fs::create_dir_all(&dir).unwrap();
        let (first, second) = records.split_at(records.len() / 2);
        let ts = |record: &Vec<u8>| type_and_timestamps(&record[HEADER_BYTES as usize..]);
        let max_ts = first.iter().map(ts).map(|head| head.start_ts.max(head.commit_ts)).max();
        let footer =
            [max_ts.unwrap_or(0).to_le_bytes().to_vec(), FOOTER_MAGIC.to_le_bytes().to_vec()]
                .concat();
        fs::write(dir.join("000000.vlog"), [first.concat(), footer].concat()).unwrap();
        fs::write(dir.join("000001.vlog"), [second.concat(), torn()].concat()).unwrap();
    }

    #[test]
    fn the_checksum_is_the_originals() {
        assert_eq!(!crc32c(!0, b"123456789"), 0xe306_9283);
    }

    #[test]
    fn finished_files_that_everybody_has_read_are_not_read_again() {
        use BinlogType::{Commit, Prewrite};
        let dir = tempfile::tempdir().unwrap();
        write(
            dir.path(),
            &[
                record(Prewrite, 3, 0),
                record(Commit, 3, 10),
                record(Prewrite, 15, 0),
                record(Commit, 15, 20),
            ],
        );
        let first = dir.path().join("value/000000.vlog");
        let footer = fs::read(&first)
            .unwrap()
            .split_off(fs::read(&first).unwrap().len() - FOOTER_BYTES as usize);
        let files = ValueLogFile::list(dir.path()).unwrap();
        fs::write(&first, [vec![0; files[0].size as usize - footer.len()], footer].concat())
            .unwrap();
        let summary = |read, resolved_at| read_all(&files, read, resolved_at);
        fn read_all(files: &[ValueLogFile], read: i64, resolved_at: i64) -> (u64, i64, i64) {
            let summary =
                super::read(files, ReadPositions { read_by_all: read, resolved_at }).unwrap();
            (summary.unread, summary.last_transaction, summary.newest)
        }
        assert_eq!(summary(11, 20), (1, 20, 20));
        assert_eq!(summary(20, 20), (0, 20, 20));
    }
}

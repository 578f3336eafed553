//! Finds the offset at which a writer resumes in a binlog file, and truncates what a crash has left
//! behind.

use std::cmp::Ordering;
use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, Read, Seek as _, SeekFrom};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use binlog_types::CommitTs;
use prost::encoding::decode_varint;

use crate::files::CorruptRecord;
use crate::files::record::{CHECKSUM_LEN, HEADER_LEN, MAGIC, MAX_PAYLOAD, ReadError, RecordReader};

/// The type and the commit_ts are the first fields of a payload, and take at most this many bytes.
const FIRST_FIELDS_LEN: u64 = 13;

/// The highest commit_ts in the files, and how many records have it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LastRecords {
    pub(crate) commit_ts: CommitTs,
    pub(crate) count: u32,
}

impl LastRecords {
    /// Returns true if the files already contain the next record of a replayed stream. Call this
    /// exactly once for each record, because it counts down the records that share the last
    /// commit_ts.
    pub(crate) fn skip_if_written(&mut self, commit_ts: CommitTs) -> bool {
        if commit_ts == self.commit_ts && self.count > 0 {
            self.count -= 1;
            return true;
        }
        commit_ts < self.commit_ts
    }

    pub(crate) fn add(&mut self, other: LastRecords) {
        match other.commit_ts.cmp(&self.commit_ts) {
            Ordering::Greater => *self = other,
            Ordering::Equal => self.count += other.count,
            Ordering::Less => {}
        }
    }
}

pub(crate) enum Record {
    Intact {
        commit_ts: CommitTs,
        len: u64,
    },
    /// The record is damaged or incomplete. Its commit_ts may still be readable.
    Damaged(Option<CommitTs>),
}

/// Finds the last records of a file that is no longer written.
pub(crate) fn last_records(path: &Path) -> io::Result<LastRecords> {
    Ok(scan(&File::open(path)?, None)?.last)
}

/// Cuts off what a crash has damaged, and finds the last records before it.
pub(crate) fn repair(path: &Path, checkpoint: Option<CommitTs>) -> io::Result<LastRecords> {
    let file = OpenOptions::new().read(true).write(true).open(path)?;
    let ScannedFile { last, cut_at } = scan(&file, checkpoint)?;
    if cut_at == Some(0) && !may_be_binlog_file(&file)? {
        return Err(io::Error::other(
            "it has the name of a binlog file, but other contents; move it away",
        ));
    }
    crate::append_file::repair_end(&file, path, cut_at)?;
    Ok(last)
}

/// Whether the file starts with the magic number. A crash may have left zeros in place of some of
/// its bytes.
fn may_be_binlog_file(file: &File) -> io::Result<bool> {
    let mut start = [0; size_of_val(&MAGIC)];
    file.read_at(&mut start, 0)?;
    Ok(start.iter().zip(MAGIC.to_le_bytes()).all(|(found, expected)| [0, expected].contains(found)))
}

struct ScannedFile {
    last: LastRecords,
    /// The offset of the first damage after the checkpoint.
    cut_at: Option<u64>,
}

/// Checks the records of a file, and finds where to truncate it.
///
/// Everything up to the checkpoint was synced, and nobody will write it again. So damage there must
/// stay, for readers to report. Without a checkpoint, only damage after the last intact record is
/// truncated.
fn scan(file: &File, checkpoint: Option<CommitTs>) -> io::Result<ScannedFile> {
    let file_len = file.metadata()?.len();
    let mut reader = BufReader::with_capacity(1 << 20, file);
    let mut last = LastRecords::default();
    let mut offset = 0;
    let mut cut_at = None;
    while offset < file_len {
        match check_record(&mut reader, file_len - offset)? {
            Record::Intact { commit_ts, .. }
                if cut_at.is_some() && checkpoint.is_some_and(|ts| commit_ts > ts) =>
            {
                break;
            }
            Record::Intact { commit_ts, len } => {
                last.add(LastRecords { commit_ts, count: 1 });
                offset += len;
                cut_at = None;
            }
            Record::Damaged(commit_ts) => {
                let was_synced = commit_ts
                    .zip(checkpoint)
                    .is_some_and(|(commit_ts, checkpoint)| commit_ts <= checkpoint);
                if cut_at.is_none() && !was_synced {
                    cut_at = Some(offset);
                }
                offset = next_record(file, offset + 1)?.unwrap_or(file_len);
                reader.seek(SeekFrom::Start(offset))?;
            }
        }
    }
    Ok(ScannedFile { last, cut_at })
}

/// Verifies and consumes the next record. `available` is the number of bytes left in the file.
/// Needs little memory, whatever the record's size.
pub(crate) fn check_record(reader: &mut impl Read, available: u64) -> io::Result<Record> {
    let overhead = (HEADER_LEN + CHECKSUM_LEN) as u64;
    if available < overhead {
        return Ok(Record::Damaged(None));
    }
    let magic = u32::from_le_bytes(read_array(reader)?);
    let length = u64::from_le_bytes(read_array(reader)?);
    let mut payload = crc32c::Crc32cReader::new(reader.take(length));
    let mut first_fields = Vec::new();
    payload.by_ref().take(FIRST_FIELDS_LEN).read_to_end(&mut first_fields)?;
    let commit_ts = parse_commit_ts(&first_fields);
    // Zeros after the magic number look like an empty record with the right checksum.
    if magic != MAGIC || length == 0 || length > available - overhead {
        return Ok(Record::Damaged(commit_ts));
    }
    io::copy(&mut payload, &mut io::sink())?;
    let difference = payload.crc32c() ^ u32::from_le_bytes(read_array(reader)?);
    if difference != 0 {
        // A wrong commit_ts could make a synced record look like a torn write. So try to correct a
        // flipped bit in it.
        let corrected = correct_bit(&first_fields, length, difference);
        return Ok(Record::Damaged(corrected.map_or(commit_ts, |fields| parse_commit_ts(&fields))));
    }
    let commit_ts =
        commit_ts.ok_or_else(|| io::Error::other("it has a record that no drainer has written"))?;
    Ok(Record::Intact { commit_ts, len: length + overhead })
}

fn parse_commit_ts(first_fields: &[u8]) -> Option<CommitTs> {
    // The key of the type, the type, and the key of the commit_ts.
    let [0x08, _, 0x10, rest @ ..] = first_fields else { return None };
    // A power failure can leave zeros in the middle of the number, which make it end early.
    let is_whole = rest.iter().find(|byte| **byte < 0x80).is_some_and(|last| *last != 0);
    if !is_whole {
        return None;
    }
    decode_varint(&mut &*rest).ok().map(CommitTs::new)
}

/// Returns `first` with one bit corrected, if that bit explains the checksum mismatch. `first` is
/// the start of a payload of `length` bytes. `difference` is the XOR of the computed and the stored
/// checksum.
fn correct_bit(first: &[u8], length: u64, difference: u32) -> Option<Vec<u8>> {
    let checksum = crc32c::crc32c(first);
    let rest_len = length as usize - first.len();
    (0..8 * first.len()).find_map(|bit| {
        let mut corrected = first.to_vec();
        corrected[bit / 8] ^= 1 << (bit % 8);
        // The effect of a bit on the checksum depends only on how many bytes follow.
        let effect = crc32c::crc32c_combine(checksum ^ crc32c::crc32c(&corrected), 0, rest_len);
        (effect == difference).then_some(corrected)
    })
}

/// Whether the bytes from `offset` to the end of the file are a record that a crash has
/// interrupted: its end is missing, or has only zeros.
pub(crate) fn is_interrupted(mut file: &File, offset: u64) -> io::Result<bool> {
    let mut header = [0; HEADER_LEN];
    file.read_at(&mut header, offset)?;
    // `MAX_PAYLOAD` is the writer's placeholder for an unfinished record. Decide here, because
    // reading such a record would copy it to a temporary file.
    if header[..] == [&MAGIC.to_le_bytes()[..], &MAX_PAYLOAD.to_le_bytes()].concat() {
        return Ok(true);
    }
    let mut end = [0; CHECKSUM_LEN];
    file.read_at(&mut end, file.metadata()?.len().saturating_sub(CHECKSUM_LEN as u64).max(offset))?;
    file.seek(SeekFrom::Start(offset))?;
    match RecordReader::new(file, std::env::temp_dir()).read() {
        Err(ReadError::Io(error)) => Err(error),
        Err(ReadError::Corrupt(CorruptRecord::Torn { .. })) => Ok(true),
        _ => Ok(end == [0; CHECKSUM_LEN]),
    }
}

fn read_array<const N: usize>(reader: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    reader.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// The offset of the first intact record at or after `from`.
pub(crate) fn next_record(mut file: &File, from: u64) -> io::Result<Option<u64>> {
    file.seek(SeekFrom::Start(from))?;
    match RecordReader::new(file, std::env::temp_dir()).find_next() {
        Ok(found) => Ok(found.map(|offset| from + offset)),
        Err(ReadError::Io(error)) => Err(error),
        Err(ReadError::Corrupt(_)) => Ok(None),
    }
}

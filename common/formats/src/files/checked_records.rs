//! Reads the records of one uncompressed file in bounded memory.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Take};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use binlog_types::CommitTs;

use crate::files::record::{CHECKSUM_LEN, HEADER_LEN};
use crate::files::tail::{Record, check_record, is_interrupted, next_record};

/// What [`CheckedRecords::advance`] has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckedRecord {
    /// A record with a valid checksum.
    Intact {
        /// The record's commit_ts.
        commit_ts: CommitTs,
        /// The offset after the record.
        end: u64,
    },
    /// Corrupt or incomplete records, up to the next intact one or to the end of the file.
    Damaged {
        /// Where the corruption begins.
        offset: u64,
        /// Whether this is a torn write: a crash interrupted the last record, and nothing follows
        /// it.
        is_interrupted: bool,
    },
}

/// A reader with its own offset, so that several readers can share one file handle.
#[derive(Debug)]
struct SharedFile {
    file: Arc<File>,
    offset: u64,
}

impl Read for SharedFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len = self.file.read_at(buffer, self.offset)?;
        self.offset += len as u64;
        Ok(len)
    }
}

impl Seek for SharedFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let offset = match to {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::Current(distance) => self.offset.checked_add_signed(distance),
            SeekFrom::End(distance) => self.file.metadata()?.len().checked_add_signed(distance),
        };
        self.offset = offset.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.offset)
    }
}

/// Reads each record twice, first to verify it and then as a stream, so a record can be larger than
/// memory.
#[derive(Debug)]
pub struct CheckedRecords {
    /// The file reader, limited to the unread rest of the current payload.
    payload: Take<BufReader<SharedFile>>,
    payload_end: u64,
    next_offset: u64,
    file_len: u64,
}

impl CheckedRecords {
    /// Opens a file. A record must begin at `offset`.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn open(path: &Path, offset: u64) -> io::Result<Self> {
        Self::of_file(Arc::new(File::open(path)?), offset)
    }

    /// Like [`CheckedRecords::open`], for a file handle that is shared with other readers.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn of_file(file: Arc<File>, offset: u64) -> io::Result<Self> {
        let file_len = file.metadata()?.len();
        let payload = BufReader::with_capacity(1 << 20, SharedFile { file, offset: 0 }).take(0);
        Ok(CheckedRecords { payload, payload_end: 0, next_offset: offset, file_len })
    }

    /// Verifies the next record, or returns `None` at the end of the file.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn advance(&mut self) -> io::Result<Option<CheckedRecord>> {
        let offset = self.next_offset;
        if offset >= self.file_len {
            return Ok(None);
        }
        let skipped = offset - (self.payload_end - self.payload.limit());
        self.payload.set_limit(0);
        let reader = self.payload.get_mut();
        reader.seek_relative(skipped as i64)?;
        Ok(Some(match check_record(reader, self.file_len - offset)? {
            Record::Intact { commit_ts, len } => {
                reader.seek_relative(HEADER_LEN as i64 - len as i64)?;
                self.next_offset = offset + len;
                self.payload_end = self.next_offset - CHECKSUM_LEN as u64;
                self.payload.set_limit(len - (HEADER_LEN + CHECKSUM_LEN) as u64);
                CheckedRecord::Intact { commit_ts, end: self.next_offset }
            }
            Record::Damaged(_) => {
                self.next_offset =
                    next_record(&reader.get_ref().file, offset + 1)?.unwrap_or(self.file_len);
                let is_interrupted = self.next_offset == self.file_len
                    && is_interrupted(&reader.get_ref().file, offset)?;
                self.payload_end = reader.seek(SeekFrom::Start(self.next_offset))?;
                CheckedRecord::Damaged { offset, is_interrupted }
            }
        }))
    }

    /// The unread rest of the payload of the last intact record.
    pub fn payload(&mut self) -> &mut impl BufRead {
        &mut self.payload
    }
}

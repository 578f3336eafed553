//! Reads the records of all binlog files, in order.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::vec::IntoIter;

use binlog_bucket::Location;
use binlog_proto::pb_binlog;
use binlog_types::{CommitTs, Range};
use prost::Message as _;

use crate::byte_stream::{ByteStream, open};
use crate::record::{RawRecord, ReadError, RecordReader};
use crate::{CorruptRecord, Error};

/// How many records to remember, to detect duplicates. A restarted drainer repeats the records of a few
/// seconds.
const MAX_REMEMBERED: usize = 1 << 18;

/// Where the files end, if they end before the requested range does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlyEnd {
    /// The last file.
    pub path: PathBuf,
    /// The offset of an incomplete record at the end; `None` if the last record is complete.
    pub incomplete_record_offset: Option<u64>,
    /// The commit_ts of the last record.
    pub last_commit_ts: CommitTs,
}

/// Reads the records of a range, in the order of commit_ts.
///
/// A drainer that was killed leaves an incomplete record. After a restart, it repeats the records since its
/// last saved position. These duplicates are skipped and counted.
///
/// An incomplete record at the end of the last file is not an error, because the drainer may still be writing it. In
/// any other file, an incomplete record is reported as corrupt.
pub struct Records {
    files: IntoIter<Location>,
    current: Option<(PathBuf, RecordReader<ByteStream>)>,
    /// The last file that is not empty.
    last_file: Option<PathBuf>,
    range: Range,
    highest_commit_ts: CommitTs,
    /// The last records, in order.
    seen: VecDeque<Seen>,
    duplicates: u64,
    early_end: Option<EarlyEnd>,
    ended: bool,
}

struct Seen {
    commit_ts: CommitTs,
    checksum: u32,
    has_details: bool,
}

impl Records {
    pub(crate) fn new(files: Vec<Location>, range: Range, last_file: Option<PathBuf>) -> Self {
        Records {
            files: files.into_iter(),
            current: None,
            last_file,
            range,
            highest_commit_ts: CommitTs::ZERO,
            seen: VecDeque::new(),
            duplicates: 0,
            early_end: None,
            ended: false,
        }
    }

    /// Number of skipped duplicates.
    pub fn duplicates(&self) -> u64 {
        self.duplicates
    }

    /// Where the files end, if they end before the requested range does.
    pub fn early_end(&self) -> Option<&EarlyEnd> {
        self.early_end.as_ref()
    }

    /// The highest commit_ts so far, including records before the range.
    pub fn highest_commit_ts(&self) -> CommitTs {
        self.highest_commit_ts
    }

    /// Reads the next record, and returns it with its file; `None` at the end.
    ///
    /// # Errors
    /// After [`Error::Corrupt`], call [`Records::skip_corrupt`] to continue. After other errors, reading
    /// cannot continue.
    #[expect(
        clippy::should_implement_trait,
        reason = "callers must stop at an error, or skip the corrupt record"
    )]
    pub fn next(&mut self) -> Result<Option<(PathBuf, RawRecord, pb_binlog::Binlog)>, Error> {
        while !self.ended {
            let Some((path, reader)) = &mut self.current else {
                self.open_next()?;
                continue;
            };
            let record = match reader.read() {
                Ok(Some(record)) => record,
                Ok(None) => {
                    tracing::info!(file = %path.display(), "finished reading a binlog file");
                    self.close_file(None);
                    continue;
                }
                Err(ReadError::Corrupt(CorruptRecord::Torn { .. }))
                    if self.last_file.as_ref() == Some(path) && !reader.has_later_record() =>
                {
                    let offset = reader.offset();
                    tracing::warn!(file = %path.display(), offset, "the last record is incomplete; the drainer may still be writing it");
                    self.close_file(Some(offset));
                    self.ended = true;
                    continue;
                }
                Err(failure) => {
                    return Err(read_error(path, reader.offset(), self.highest_commit_ts, failure));
                }
            };
            let path = path.clone();
            let binlog = decode(&path, &record)?;
            let commit_ts = commit_ts(&binlog);
            if self.is_duplicate(&path, &record, &binlog)? || commit_ts <= self.range.after {
                continue;
            }
            if commit_ts > self.range.through {
                self.early_end = None;
                self.ended = true;
                break;
            }
            return Ok(Some((path, record, binlog)));
        }
        Ok(None)
    }

    /// Skips a corrupt record: continues with the next good one, which may be in the next file. Returns the
    /// number of skipped bytes, or 0 if the rest of the file cannot be decompressed.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn skip_corrupt(&mut self) -> Result<u64, Error> {
        let Some((path, reader)) = &mut self.current else { return Ok(0) };
        let from = reader.offset();
        match reader.find_next() {
            Ok(Some(to)) => Ok(to - from),
            Ok(None) => {
                let to = reader.offset();
                self.close_file(None);
                Ok(to - from)
            }
            Err(ReadError::Corrupt(_)) => {
                // The rest of the file cannot be decompressed.
                self.close_file(None);
                Ok(0)
            }
            Err(failure) => Err(read_error(path, from, self.highest_commit_ts, failure)),
        }
    }

    fn open_next(&mut self) -> Result<(), Error> {
        match self.files.next() {
            Some(file) => {
                let path = file.path().to_owned();
                let bytes =
                    open(&file).map_err(|e| read_error(&path, 0, self.highest_commit_ts, e.into()))?;
                self.current = Some((path, RecordReader::new(bytes)));
            }
            None => self.ended = true,
        }
        Ok(())
    }

    fn close_file(&mut self, incomplete_record_offset: Option<u64>) {
        if let Some((path, _)) = self.current.take() {
            self.early_end =
                Some(EarlyEnd { path, incomplete_record_offset, last_commit_ts: self.highest_commit_ts });
        }
    }

    /// Whether the record is a duplicate. If not, remembers it.
    fn is_duplicate(
        &mut self,
        path: &Path,
        record: &RawRecord,
        binlog: &pb_binlog::Binlog,
    ) -> Result<bool, Error> {
        let (commit_ts, checksum, has_details) =
            (commit_ts(binlog), crc32c::crc32c(&record.payload), binlog.has_details());
        let from = self.seen.partition_point(|seen| seen.commit_ts < commit_ts);
        let mut same_commit_ts = self.seen.range(from..).take_while(|seen| seen.commit_ts == commit_ts);
        // The Go version may repeat what our drainer has written, with other bytes. Ours never repeats a record.
        if !has_details && same_commit_ts.any(|seen| seen.checksum == checksum || seen.has_details) {
            self.duplicates += 1;
            return Ok(true);
        }
        if commit_ts < self.highest_commit_ts {
            let oldest = self.seen.front().map_or(CommitTs::ZERO, |seen| seen.commit_ts);
            if self.seen.len() == MAX_REMEMBERED && commit_ts < oldest {
                // The record is older than all remembered ones: the drainer restarted from an old savepoint
                // and repeats records that are no longer remembered.
                self.duplicates += 1;
                return Ok(true);
            }
            let (path, last) = (path.to_owned(), self.highest_commit_ts);
            return Err(Error::OutOfOrder { path, offset: record.offset, commit_ts, last });
        }
        self.highest_commit_ts = commit_ts;
        if self.seen.len() == MAX_REMEMBERED {
            self.seen.pop_front();
        }
        self.seen.push_back(Seen { commit_ts, checksum, has_details });
        Ok(false)
    }
}

fn commit_ts(binlog: &pb_binlog::Binlog) -> CommitTs {
    CommitTs::new(binlog.commit_ts as u64)
}

fn decode(path: &Path, record: &RawRecord) -> Result<pb_binlog::Binlog, Error> {
    pb_binlog::Binlog::decode(record.payload.clone()).map_err(|e| Error::Unreadable {
        path: path.to_owned(),
        offset: record.offset,
        commit_ts: CommitTs::ZERO,
        what: e.to_string(),
    })
}

pub(crate) fn commit_ts_of(path: &Path, record: &RawRecord) -> Result<CommitTs, Error> {
    decode(path, record).map(|binlog| commit_ts(&binlog))
}

pub(crate) fn read_error(path: &Path, offset: u64, last: CommitTs, failure: ReadError) -> Error {
    let path = path.to_owned();
    match failure {
        ReadError::Io(source) => Error::Io { path, source },
        ReadError::Corrupt(corruption) => Error::Corrupt { path, offset, corruption, last },
    }
}

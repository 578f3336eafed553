//! Reads the records of all binlog files, in order.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::vec::IntoIter;

use binlog_catalog::Chunk;
use binlog_object_store::Location;
use binlog_types::{CommitTs, Range, StartTs};

use crate::files::byte_stream::{ByteStream, open};
use crate::files::part::{Definitions, Part, Rows};
use crate::files::record::{RawRecord, ReadError, RecordReader};
use crate::files::splitter::Splitter;
use crate::files::{CorruptRecord, Error};

/// How many records to remember, to detect duplicates. A restarted drainer repeats the records of a
/// few seconds.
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

/// Reads the records of a range, in commit_ts order.
///
/// A drainer that was killed leaves an incomplete record. After a restart, it repeats the records
/// since its last saved position. These duplicates are skipped and counted.
///
/// An incomplete record at the end of the last file is not an error, because the drainer may still
/// be writing it. In any other file, an incomplete record is reported as corrupt.
///
/// A large record is returned in parts, and only after its checksum has been verified. This
/// requires a temporary file, but little memory.
pub struct Records {
    files: IntoIter<Location>,
    current: Option<(PathBuf, RecordReader<ByteStream>)>,
    definitions: Definitions,
    rows: Rows,
    /// The record whose parts are being read.
    record: Option<CurrentRecord>,
    continued: Option<ContinuedTransaction>,
    /// The commit_ts of the last part, if more with this commit_ts must follow.
    unfinished: Option<CommitTs>,
    spool_dir: PathBuf,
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

struct CurrentRecord {
    offset: u64,
    start_ts: StartTs,
    parts: Splitter,
}

/// A transaction that continues in the next part.
#[derive(Clone, Copy)]
struct ContinuedTransaction {
    identity: (CommitTs, StartTs),
    rows_read: u64,
}

struct Seen {
    commit_ts: CommitTs,
    checksum: u32,
    has_details: bool,
}

impl Records {
    pub(crate) fn new(
        files: Vec<Location>,
        range: Range,
        last_file: Option<PathBuf>,
        spool_dir: PathBuf,
    ) -> Self {
        Records {
            files: files.into_iter(),
            current: None,
            definitions: Definitions::new(),
            rows: Rows::Decode,
            record: None,
            continued: None,
            unfinished: None,
            spool_dir,
            last_file,
            range,
            highest_commit_ts: CommitTs::ZERO,
            seen: VecDeque::new(),
            duplicates: 0,
            early_end: None,
            ended: false,
        }
    }

    /// Returns the records without their rows, for a fast pass that needs only the timestamps, DDLs
    /// or suspect flags. The checksums still cover the rows.
    #[must_use]
    pub fn without_rows(self) -> Self {
        Records { rows: Rows::Skip, ..self }
    }

    /// Number of skipped duplicates.
    pub fn duplicates(&self) -> u64 {
        self.duplicates
    }

    /// Where the files end, if they end before the requested range does.
    pub fn early_end(&self) -> Option<&EarlyEnd> {
        self.early_end.as_ref()
    }

    /// The last commit_ts for which all records have been read, including those before the range.
    pub fn complete_through(&self) -> CommitTs {
        self.unfinished.map_or(self.highest_commit_ts, |commit_ts| commit_ts.ts().prev().into())
    }

    /// Whether the last record read was written by our drainer rather than the Go drainer.
    pub fn last_has_details(&self) -> bool {
        self.seen.back().is_some_and(|seen| seen.has_details)
    }

    /// Reads the next record, or the next part of a large one; `None` at the end.
    ///
    /// # Errors
    /// After [`Error::Corrupt`], call [`Records::skip_corrupt`] to continue. After other errors,
    /// reading cannot continue.
    #[expect(
        clippy::should_implement_trait,
        reason = "callers must stop at an error, or skip the corrupt record"
    )]
    pub fn next(&mut self) -> Result<Option<Part>, Error> {
        // The records before the range are decoded, too. They may define the tables of later rows.
        while let Some(mut part) = self.next_part()? {
            let identity = (part.commit_ts(), part.start_ts);
            let continued = self.continued.filter(|txn| txn.identity == identity);
            let before = continued.map_or(0, |txn| txn.rows_read);
            part.chunk = Chunk { before, through: part.chunk.through.map(|rows| before + rows) };
            self.continued =
                part.chunk.through.map(|rows_read| ContinuedTransaction { identity, rows_read });
            self.unfinished =
                (self.continued.is_some() || part.shares_commit_ts).then_some(part.commit_ts());
            if part.commit_ts() > self.range.through {
                self.early_end = None;
                self.record = None;
                self.ended = true;
            } else if part.commit_ts() > self.range.after {
                return Ok(Some(part));
            }
        }
        Ok(None)
    }

    /// Like [`Records::next`], but skips corrupt records. For a first pass over a range that is
    /// read again later.
    ///
    /// # Errors
    /// When reading cannot continue.
    pub fn next_intact(&mut self) -> Result<Option<Part>, Error> {
        loop {
            match self.next() {
                Err(Error::Corrupt { .. }) => self.skip_corrupt()?,
                other => return other,
            };
        }
    }

    fn next_part(&mut self) -> Result<Option<Part>, Error> {
        if let (Some((path, _)), Some(record)) = (&self.current, &mut self.record)
            && let Some(part) = Part::read(
                path,
                record.offset,
                &mut record.parts,
                &mut self.definitions,
                self.rows,
            )?
        {
            return Ok(Some(Part { start_ts: record.start_ts, ..part }));
        }
        self.record = None;
        while !self.ended {
            let Some((path, reader)) = &mut self.current else {
                self.open_next()?;
                continue;
            };
            let RawRecord { offset, checksum, payload } = match reader.read() {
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
                    tracing::warn!(file = %path.display(), offset, "the last record is incomplete; \
                        the drainer may still be writing it");
                    self.close_file(Some(offset));
                    self.ended = true;
                    continue;
                }
                Err(failure) => {
                    return Err(read_error(path, reader.offset(), self.highest_commit_ts, failure));
                }
            };
            let mut parts = Splitter::new(payload);
            let Some(mut part) =
                Part::read(path, offset, &mut parts, &mut self.definitions, self.rows)?
            else {
                continue;
            };
            if self.skip_if_duplicate(&part, checksum)? {
                continue;
            }
            if part.start_ts == StartTs::ZERO {
                let earlier = self
                    .seen
                    .iter()
                    .rev()
                    .skip(1)
                    .take_while(|seen| seen.commit_ts == part.commit_ts());
                part.start_ts = StartTs::new(earlier.count() as u64);
            }
            self.record = Some(CurrentRecord { offset, start_ts: part.start_ts, parts });
            return Ok(Some(part));
        }
        Ok(None)
    }

    /// Skips a corrupt record: continues with the next good one, which may be in the next file.
    /// Returns the number of skipped bytes, or 0 if the rest of the file cannot be decompressed.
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
                let bytes = open(&file)
                    .map_err(|e| read_error(&path, 0, self.highest_commit_ts, e.into()))?;
                self.current = Some((path, RecordReader::new(bytes, self.spool_dir.clone())));
                self.definitions.clear();
            }
            None => self.ended = true,
        }
        Ok(())
    }

    fn close_file(&mut self, incomplete_record_offset: Option<u64>) {
        if let Some((path, _)) = self.current.take() {
            self.early_end = Some(EarlyEnd {
                path,
                incomplete_record_offset,
                last_commit_ts: self.highest_commit_ts,
            });
        }
    }

    /// Returns true if the record is a duplicate, and counts it. Otherwise remembers the record.
    fn skip_if_duplicate(&mut self, part: &Part, checksum: u32) -> Result<bool, Error> {
        let commit_ts = part.commit_ts();
        let has_details = part.binlog.has_details();
        let from = self.seen.partition_point(|seen| seen.commit_ts < commit_ts);
        let mut same_commit_ts =
            self.seen.range(from..).take_while(|seen| seen.commit_ts == commit_ts);
        // The Go version may repeat what our drainer has written, with a different checksum. Our
        // drainer never repeats a record.
        if !has_details && same_commit_ts.any(|seen| seen.checksum == checksum || seen.has_details)
        {
            self.duplicates += 1;
            return Ok(true);
        }
        if commit_ts < self.highest_commit_ts {
            let oldest = self.seen.front().map_or(CommitTs::ZERO, |seen| seen.commit_ts);
            if self.seen.len() == MAX_REMEMBERED && commit_ts < oldest {
                // The record is older than all remembered ones: the drainer restarted from an old
                // savepoint and repeats records that are no longer remembered.
                self.duplicates += 1;
                return Ok(true);
            }
            let path = part.path.clone();
            let last = self.highest_commit_ts;
            return Err(Error::OutOfOrder { path, offset: part.offset, commit_ts, last });
        }
        self.highest_commit_ts = commit_ts;
        if self.seen.len() == MAX_REMEMBERED {
            self.seen.pop_front();
        }
        self.seen.push_back(Seen { commit_ts, checksum, has_details });
        Ok(false)
    }
}

pub(crate) fn read_error(path: &Path, offset: u64, last: CommitTs, failure: ReadError) -> Error {
    let path = path.to_owned();
    match failure {
        ReadError::Io(source) => Error::Io { path, source },
        ReadError::Corrupt(corruption) => Error::Corrupt { path, offset, corruption, last },
    }
}

//! A relay log with open handles to its oldest files, so that a running drainer can continue to
//! write and delete files.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use binlog_types::{ClusterId, CommitTs, Range};
use jiff::tz::TimeZone;
use prost::Message as _;

use super::coverage::Coverage;
use super::error::Error;
use super::reader::{Bookmark, LogFile, Reader};
use crate::files::FileInfo;
use crate::files::framing::{CheckedRecord, CheckedRecords, list_files};
use crate::messages::message::Binlog;

/// How often opening is tried. It can race with a running drainer that deletes a file or completes
/// a record.
const ATTEMPTS: u32 = 3;
/// A drainer deletes its oldest files first. An open handle keeps such a file readable.
const MAX_OPEN_FILES: usize = 256;
/// How much of a record is read to detect its format.
const PEEKED_BYTES: u64 = 64 << 20;

/// A read-only view of a relay log as of the time it was opened.
#[derive(Clone, Debug)]
pub struct OpenLog {
    dir: PathBuf,
    files: Vec<LogFile>,
    /// The last commit_ts of which the files have all events.
    last_complete: CommitTs,
    range: Range,
    cluster: Option<ClusterId>,
}

impl OpenLog {
    /// Whether the directory has a relay log, and not the binlog files of a drainer. Both have the
    /// same file names.
    pub fn is_in(dir: &Path) -> bool {
        if dir.join(Coverage::FILE_NAME).is_file() {
            return true;
        }
        let files = list_files(dir).unwrap_or_default();
        files.iter().find_map(first_payload).is_some_and(|payload| is_message(&payload))
    }

    /// Lists the files, and finds the range that they cover.
    ///
    /// # Errors
    /// When a file cannot be read, or the first or the last one is corrupt.
    pub fn open(dir: &Path) -> Result<Self, Error> {
        let mut result = Self::open_once(dir);
        for _ in 1..ATTEMPTS {
            result = result.or_else(|_| Self::open_once(dir));
        }
        result
    }

    fn open_once(dir: &Path) -> Result<Self, Error> {
        // The drainer writes events first, and then the coverage that includes them. Loading the
        // coverage first ensures that the files have everything it claims.
        let coverage = Coverage::load(dir)?;
        let first_file = coverage.map_or(0, |coverage| coverage.first_file);
        let mut files = Vec::new();
        for info in list_files(dir)?.into_iter().filter(|info| info.name.index >= first_file) {
            let opened = (files.len() < MAX_OPEN_FILES).then(|| File::open(&info.path));
            let handle = opened.transpose().map_err(Error::file("open", &info.path))?;
            files.push(LogFile { info, handle: handle.map(Arc::new) });
        }
        if let Some(coverage) = coverage
            && files.first().is_none_or(|file| file.info.name.index != first_file)
        {
            return Err(Error::MissingFile {
                dir: dir.to_owned(),
                index: first_file,
                through: coverage.after,
            });
        }
        let mut log = OpenLog {
            dir: dir.to_owned(),
            files,
            last_complete: CommitTs::ZERO,
            range: Range::default(),
            cluster: None,
        };
        let end = log.find_end()?;
        log.last_complete = end.commit_ts;
        // If the Go implementation has written to the log since, the coverage is out of date.
        match coverage {
            Some(coverage) if end.is_ours => {
                let lacks_tail = coverage.last_record > end.commit_ts.max(coverage.after);
                let through =
                    if lacks_tail { end.commit_ts } else { coverage.through.max(end.commit_ts) };
                log.range = Range { after: coverage.after.min(through), through };
                log.cluster = Some(coverage.cluster);
            }
            _ => log.range = Range { after: log.before_first_record()?, through: end.commit_ts },
        }
        Ok(log)
    }

    /// Finds the last commit_ts whose events are all in the log. Reads the newest file first.
    fn find_end(&self) -> Result<End, Error> {
        for file in self.files.iter().rev() {
            let mut reader = self.reader_from(
                file.info.name.index,
                Range { after: CommitTs::ZERO, through: CommitTs::MAX },
                TimeZone::UTC,
            );
            let mut is_ours = true;
            while let Some(message) = reader.next_message()? {
                is_ours &= message.has_details();
            }
            let commit_ts = reader.complete().commit_ts;
            if commit_ts > CommitTs::ZERO {
                return Ok(End { commit_ts, is_ours });
            }
        }
        Ok(End { commit_ts: CommitTs::ZERO, is_ours: true })
    }

    fn before_first_record(&self) -> Result<CommitTs, Error> {
        let first = self.reader(CommitTs::ZERO, TimeZone::UTC).next_message()?;
        Ok(CommitTs::new(first.map_or(0, |message| (message.commit_ts as u64).saturating_sub(1))))
    }

    /// The directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The range for which the log has every event that its drainer received.
    pub fn range(&self) -> Range {
        self.range
    }

    /// The drainer's upstream cluster. `None` if the log was written by the Go drainer, which does
    /// not record it.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.cluster
    }

    /// Reads the complete commits above `after`. `zone` is the time zone of the Go drainer's host.
    pub fn reader(&self, after: CommitTs, zone: TimeZone) -> Reader {
        let first_file = self.files.first().map_or(0, |file| file.info.name.index);
        let mut reader =
            self.reader_from(first_file, Range { after, through: self.last_complete }, zone);
        if self.cluster.is_some() {
            reader.skip_earlier_files();
        }
        reader
    }

    fn reader_from(&self, file: u64, range: Range, zone: TimeZone) -> Reader {
        let from = Bookmark { commit_ts: range.after, file, offset: 0 };
        Reader::of_files(&self.dir, self.files.clone(), from, range.through, zone)
    }
}

/// The end of a log.
struct End {
    commit_ts: CommitTs,
    /// Whether our drainer has written the last file.
    is_ours: bool,
}

/// Reads the payload of a file's first record. Returns `None` if there is no intact first record.
fn first_payload(file: &FileInfo) -> Option<Vec<u8>> {
    // A relay log is never compressed or encrypted.
    if file.name.text.contains('.') {
        return None;
    }
    let mut records = CheckedRecords::open(&file.path, 0).ok()?;
    let CheckedRecord::Intact { .. } = records.advance().ok()?? else { return None };
    let mut payload = Vec::new();
    records.payload().take(PEEKED_BYTES).read_to_end(&mut payload).ok()?;
    Some(payload)
}

/// Whether a record is a message of a relay log. The relay log and the binlog files number their
/// fields alike, but nest them differently.
fn is_message(payload: &[u8]) -> bool {
    let Ok(message) = Binlog::decode(payload) else { return false };
    let has_ddl = message.ddl_data.is_some_and(|ddl| ddl.ddl_query.is_some());
    let has_rows = message
        .dml_data
        .is_some_and(|rows| rows.tables.iter().any(|table| !table.mutations.is_empty()));
    has_ddl || has_rows
}

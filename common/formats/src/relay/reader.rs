//! Reads the relay log sequentially, in bounded memory.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::vec::IntoIter;

use binlog_types::CommitTs;
use jiff::tz::TimeZone;
use prost::Message as _;

use super::error::Error;
use crate::files::FileInfo;
use crate::files::framing::{CheckedRecord, CheckedRecords, list_files};
use crate::messages::message::Binlog;
use crate::messages::{Decoded, Decoder, read_message};

/// [`Reader::next_events`] returns when it has read this many bytes.
const BATCH_BYTES: usize = 1 << 20;

/// A boundary between two records. All events up to `commit_ts` lie before the boundary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bookmark {
    /// The last commit_ts before the boundary.
    pub commit_ts: CommitTs,
    /// The number of the file.
    pub file: u64,
    /// The offset in the file.
    pub offset: u64,
}

/// A file of the log.
#[derive(Clone, Debug)]
pub(super) struct LogFile {
    pub(super) info: FileInfo,
    /// The open file, or `None` if the reader should open it on demand.
    pub(super) handle: Option<Arc<File>>,
}

/// Reads the messages after a bookmark. Skips the duplicates that the Go drainer writes after a
/// restart.
#[derive(Debug)]
pub struct Reader {
    dir: PathBuf,
    files: IntoIter<LogFile>,
    next_file: u64,
    file: Option<(PathBuf, CheckedRecords)>,
    /// The end of the record that is being read.
    record_end: Option<Bookmark>,
    /// Whether the last message says that the next record has the same commit_ts.
    is_continued: bool,
    /// The end of the last commit_ts that is read completely.
    complete: Bookmark,
    through: CommitTs,
    /// A deferred error. It is dropped if the next intact record shows that no needed event was
    /// lost.
    damage: Option<Error>,
    decoder: Decoder,
}

impl Reader {
    /// Reads from `from` up to and including the commit_ts `through`, which the log must have. Pass
    /// `CommitTs::MAX` to read the whole rest of the log.
    ///
    /// # Errors
    /// When the directory cannot be read.
    pub fn open(
        dir: &Path,
        from: Bookmark,
        through: CommitTs,
        zone: TimeZone,
    ) -> Result<Self, Error> {
        let files = list_files(dir)?.into_iter().map(|info| LogFile { info, handle: None });
        Ok(Self::of_files(dir, files.collect(), from, through, zone))
    }

    pub(super) fn of_files(
        dir: &Path,
        mut files: Vec<LogFile>,
        from: Bookmark,
        through: CommitTs,
        zone: TimeZone,
    ) -> Self {
        files.retain(|file| file.info.name.index >= from.file);
        Reader {
            dir: dir.to_owned(),
            files: files.into_iter(),
            next_file: from.file,
            file: None,
            record_end: None,
            is_continued: false,
            complete: from,
            through,
            damage: None,
            decoder: Decoder::new(zone),
        }
    }

    /// Skips the files that end at or below the bookmark. A long retention may keep thousands of
    /// them.
    ///
    /// Call this before reading, and only for a log of our drainer. The binary search needs sorted
    /// files, but the Go drainer repeats earlier events after a restart.
    pub fn skip_earlier_files(&mut self) {
        let begins_earlier = |file: &LogFile| {
            first_commit_ts(&file.info.path).is_some_and(|first| first <= self.complete.commit_ts)
        };
        let earlier = self.files.as_slice().partition_point(begins_earlier);
        // Keep the last file that begins earlier, because it may also have later events.
        if let Some(skipped) = earlier.checked_sub(2).and_then(|last| self.files.nth(last)) {
            self.next_file = skipped.info.name.index + 1;
        }
    }

    /// The boundary after the last commit_ts that has been read completely.
    pub fn complete(&self) -> Bookmark {
        self.complete
    }

    /// Returns the next events, or an empty list at the end.
    ///
    /// # Errors
    /// When a file is corrupt or missing.
    pub fn next_events(&mut self) -> Result<Vec<Decoded>, Error> {
        let mut events = Vec::new();
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(message) = self.next_message()?
        {
            bytes += message.encoded_len();
            events.push(self.decode(message)?);
        }
        Ok(events)
    }

    /// Returns the event of the message that [`Reader::next_message`] has just returned.
    ///
    /// # Errors
    /// When the message is invalid.
    pub fn decode(&mut self, message: Binlog) -> Result<Decoded, Error> {
        let decoded = self.decoder.event(message);
        decoded.map_err(|why| self.unreadable(why))
    }

    /// Returns the next message, or `None` at the end.
    ///
    /// # Errors
    /// As [`Reader::next_events`].
    pub fn next_message(&mut self) -> Result<Option<Binlog>, Error> {
        loop {
            if let (Some(end), Some((_, records))) = (self.record_end, &mut self.file) {
                match read_message(records.payload()) {
                    Ok(Some(message)) => {
                        self.is_continued = message.is_continued;
                        return Ok(Some(message));
                    }
                    Ok(None) if self.is_continued => {}
                    Ok(None) => self.complete = end,
                    Err(error) => return Err(self.unreadable(error.to_string())),
                }
            }
            self.record_end =
                if self.complete.commit_ts < self.through { self.next_record()? } else { None };
            if self.record_end.is_none() {
                if self.through < CommitTs::MAX && self.complete.commit_ts < self.through {
                    let path = self.dir.clone();
                    let offset = self.complete.offset;
                    let through = self.complete.commit_ts;
                    return Err(Error::Damaged { path, offset, through });
                }
                return Ok(None);
            }
        }
    }

    /// Moves to the next record with new events, and returns its end.
    fn next_record(&mut self) -> Result<Option<Bookmark>, Error> {
        loop {
            let Some((path, records)) = &mut self.file else {
                if !self.open_next_file()? {
                    return self.damage.take().map_or(Ok(None), Err);
                }
                continue;
            };
            match records.advance().map_err(Error::file("read", path))? {
                Some(CheckedRecord::Intact { commit_ts, end })
                    if commit_ts <= self.complete.commit_ts =>
                {
                    // All unread events come after this record, so earlier damage has lost none of
                    // them.
                    self.damage = None;
                    self.complete.offset = end;
                }
                Some(CheckedRecord::Intact { commit_ts, end }) => {
                    let end = Bookmark { commit_ts, file: self.complete.file, offset: end };
                    return self.damage.take().map_or(Ok(Some(end)), Err);
                }
                // A crash has torn the last write of the log. Events reach the sink only after they
                // are written, so these were never applied.
                Some(CheckedRecord::Damaged { is_interrupted: true, .. })
                    if self.files.len() == 0 => {}
                Some(CheckedRecord::Damaged { offset, .. }) => {
                    let path = path.clone();
                    let through = self.complete.commit_ts;
                    self.damage.get_or_insert(Error::Damaged { path, offset, through });
                }
                None => self.file = None,
            }
        }
    }

    /// Opens the next file. Returns false if there is none.
    fn open_next_file(&mut self) -> Result<bool, Error> {
        let Some(LogFile { info, handle }) = self.files.next() else { return Ok(false) };
        let FileInfo { path, name, .. } = info;
        if name.index != self.next_file {
            let dir = self.dir.clone();
            let index = self.next_file;
            let through = self.complete.commit_ts;
            self.damage.get_or_insert(Error::MissingFile { dir, index, through });
        }
        self.next_file = name.index + 1;
        // The records of one commit_ts are always in one file.
        if name.index != self.complete.file {
            self.complete.file = name.index;
            self.complete.offset = 0;
        }
        let records = match handle {
            Some(handle) => CheckedRecords::of_file(handle, self.complete.offset),
            None => CheckedRecords::open(&path, self.complete.offset),
        };
        let records = records.map_err(Error::file("read", &path))?;
        self.file = Some((path, records));
        Ok(true)
    }

    fn unreadable(&self, why: String) -> Error {
        let path = self.file.as_ref().map_or(&self.dir, |(path, _)| path).clone();
        Error::Unreadable {
            path,
            commit_ts: self.record_end.unwrap_or(self.complete).commit_ts,
            why,
        }
    }
}

/// The commit_ts of a file's first record, or `None` if the file does not begin with an intact
/// record.
pub fn first_commit_ts(path: &Path) -> Option<CommitTs> {
    match CheckedRecords::open(path, 0).ok()?.advance().ok()?? {
        CheckedRecord::Intact { commit_ts, .. } => Some(commit_ts),
        CheckedRecord::Damaged { .. } => None,
    }
}

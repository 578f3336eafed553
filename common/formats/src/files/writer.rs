//! Writes events to the binlog files of a directory.
//!
//! **Invariant:** the files contain each event exactly once. After a crash, the caller appends the
//! events after its checkpoint again, and the writer skips the events that the files already
//! contain.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{io, mem};

use binlog_catalog::Event;
use binlog_types::{ClockHandle, ClusterId, CommitTs, Doubt, StartTs};
use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::append_file::delete_if_old;
use crate::files::ddl_query::ddl_query;
use crate::files::directory::list_files;
use crate::files::encode::{Encoder, NextRecord};
use crate::files::record::MAX_PAYLOAD;
use crate::files::record_file::RecordFile;
use crate::files::tail::{self, LastRecords};
use crate::files::{Error, FileInfo, FileName};

/// How many row changes are encoded at once.
const CHANGES_AT_ONCE: usize = 1024;

/// The settings of a [`Writer`].
#[derive(Clone, Debug)]
pub struct WriterOptions {
    /// The directory. It must exist, and the caller must exclude other writers.
    pub dir: PathBuf,
    /// A file is rotated when it reaches this size. A record is never split across files.
    pub max_file_bytes: u64,
    /// The time zone of TIMESTAMP values and of the times in file names.
    pub zone: TimeZone,
    /// The clock for file names and for the age of files.
    pub clock: ClockHandle,
}

/// The only writer of a directory. After an error, open a new one.
#[derive(Debug)]
pub struct Writer {
    options: WriterOptions,
    encoder: Encoder,
    file: RecordFile,
    path: PathBuf,
    index: u64,
    unfinished: Option<Unfinished>,
    /// The last records that were in the files at the start. A replay up to them is skipped.
    existing: LastRecords,
    payload: Vec<u8>,
}

/// A record that may get more rows.
#[derive(Debug)]
struct Unfinished {
    commit_ts: CommitTs,
    start_ts: StartTs,
    bytes: u64,
    /// The size of the rows, without table definitions. Unlike `bytes`, it is the same in a replay,
    /// so it decides where a large transaction is split.
    row_bytes: u64,
    /// The files already have this record.
    is_skipped: bool,
}

impl Writer {
    /// Opens the last file in the directory for appending. `checkpoint` is the position of the last
    /// [`Writer::sync`].
    ///
    /// # Errors
    /// When the directory cannot be read or written.
    pub fn open(options: WriterOptions, checkpoint: Option<CommitTs>) -> Result<Self, Error> {
        let files = list_files(&options.dir)?;
        let is_uncompressed = |file: &&FileInfo| !file.name.text.contains('.');
        let mut newest = files.iter().rev().take_while(is_uncompressed);
        let mut existing = LastRecords::default();
        if let Some(FileInfo { path, .. }) = newest.next() {
            existing = tail::repair(path, checkpoint).map_err(Error::writing(path))?;
        }
        // A new file may still be empty, and the records of one commit_ts can be in several files.
        for FileInfo { path, .. } in newest {
            if existing.count > 0
                && checkpoint.is_some_and(|checkpoint| checkpoint >= existing.commit_ts)
            {
                break;
            }
            let earlier = tail::last_records(path).map_err(Error::writing(path))?;
            if earlier.commit_ts < existing.commit_ts {
                break;
            }
            existing.add(earlier);
        }
        let (index, path) = match files.last() {
            Some(last) if is_uncompressed(&last) => (last.name.index, last.path.clone()),
            last => new_path(&options, last.map_or(0, |last| last.name.index + 1)),
        };
        let file = open_file(&options.dir, &path)?;
        let encoder = Encoder::new(options.zone.clone());
        Ok(Writer {
            options,
            encoder,
            file,
            path,
            index,
            unfinished: None,
            existing,
            payload: Vec::new(),
        })
    }

    /// Records the upstream cluster ID in all subsequent records.
    pub fn set_cluster(&mut self, cluster: ClusterId) {
        self.encoder.cluster = cluster;
    }

    /// The commit_ts of the last record that the files had when they were opened.
    pub fn last_existing(&self) -> Option<CommitTs> {
        Some(self.existing.commit_ts).filter(|commit_ts| *commit_ts > CommitTs::ZERO)
    }

    /// Appends the next event of the stream. The chunks of a transaction become one record.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn append(&mut self, event: &Event) -> Result<(), Error> {
        match event {
            Event::Ddl(ddl) if ddl.early_index_drop && !ddl.changes.is_empty() => {
                self.encoder.add_early_index_drop(ddl);
                Ok(())
            }
            Event::Ddl(ddl) => {
                let Some(query) = ddl_query(ddl) else { return Ok(()) };
                self.finish_record_before(ddl.commit_ts, NextRecord::OtherEvent)?;
                self.encoder.put_ddl(ddl, query, &mut self.payload);
                self.add_payload(ddl.commit_ts, ddl.start_ts)?;
                self.finish_record_and_rotate()
            }
            Event::Transaction(transaction) => {
                let commit_ts = transaction.commit_ts;
                let start_ts = transaction.start_ts;
                let is_same = |record: &&Unfinished| {
                    (record.commit_ts, record.start_ts) == (commit_ts, start_ts)
                };
                for changes in transaction.changes.chunks(CHANGES_AT_ONCE) {
                    let written =
                        self.unfinished.as_ref().filter(is_same).map(|record| record.row_bytes);
                    // Protobuf limits the size of a record. A larger transaction continues in the
                    // next one.
                    let is_full = written.is_some_and(|bytes| bytes >= MAX_PAYLOAD / 4 * 3);
                    if is_full || written.is_none() {
                        let next = if is_full {
                            NextRecord::SameTransaction
                        } else {
                            NextRecord::OtherEvent
                        };
                        self.finish_record_before(commit_ts, next)?;
                        self.encoder.put_transaction_start(
                            transaction,
                            self.index,
                            &mut self.payload,
                        );
                    }
                    let row_bytes = self.encoder.put_changes(changes, &mut self.payload);
                    let record = self.add_payload(commit_ts, start_ts)?;
                    record.row_bytes += row_bytes;
                }
                Ok(())
            }
        }
    }

    /// Appends a record without rows that flags a table as suspect. No later event may have this
    /// commit_ts.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn append_doubt(&mut self, commit_ts: CommitTs, doubt: &Doubt) -> Result<(), Error> {
        self.finish_record_before(commit_ts, NextRecord::OtherEvent)?;
        self.encoder.put_doubt(commit_ts, doubt, &mut self.payload);
        self.add_payload(commit_ts, StartTs::new(commit_ts.raw())).map(drop)
    }

    /// Makes the events up to `complete_through` durable. No further event may have a commit_ts at
    /// or below it.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn sync(&mut self, complete_through: CommitTs) -> Result<(), Error> {
        if self.unfinished.as_ref().is_some_and(|record| record.commit_ts <= complete_through) {
            self.finish_record_and_rotate()?;
        }
        self.file.sync().map_err(Error::writing(&self.path))
    }

    /// Deletes the oldest files whose last write was at least `retention` ago. Keeps the current
    /// file, and those numbered `keep_from` or higher.
    ///
    /// # Errors
    /// When a file cannot be deleted.
    pub fn delete_old_files(&self, retention: Duration, keep_from: u64) -> Result<(), Error> {
        let keep_from = keep_from.min(self.index);
        for file in
            list_files(&self.options.dir)?.iter().take_while(|file| file.name.index < keep_from)
        {
            if !delete_if_old(&file.path, &self.options.clock, retention)
                .map_err(Error::writing(&file.path))?
            {
                break;
            }
        }
        Ok(())
    }

    /// Closes the file. Removes the record that [`Writer::sync`] has not completed, if there is
    /// one.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn close(self) -> Result<(), Error> {
        self.file.close().map_err(Error::writing(&self.path))
    }

    /// Moves `payload` to the unfinished record. Begins a record if there is none.
    fn add_payload(
        &mut self,
        commit_ts: CommitTs,
        start_ts: StartTs,
    ) -> Result<&mut Unfinished, Error> {
        let existing = &mut self.existing;
        let record = self.unfinished.get_or_insert_with(|| Unfinished {
            commit_ts,
            start_ts,
            bytes: 0,
            row_bytes: 0,
            is_skipped: existing.skip_if_written(commit_ts),
        });
        record.bytes += self.payload.len() as u64;
        if record.bytes > MAX_PAYLOAD {
            return Err(Error::TooLarge { commit_ts });
        }
        if !record.is_skipped {
            self.file.add(&self.payload).map_err(Error::writing(&self.path))?;
        }
        self.payload.clear();
        Ok(record)
    }

    /// Finishes the current record before one with `commit_ts` begins. Records with the same
    /// commit_ts stay in one file, so a missing file never hides a part of a commit_ts.
    fn finish_record_before(&mut self, commit_ts: CommitTs, next: NextRecord) -> Result<(), Error> {
        let Some(record) = self.unfinished.as_ref().filter(|record| record.commit_ts == commit_ts)
        else {
            return self.finish_record_and_rotate();
        };
        Encoder::put_continuation(next, &mut self.payload);
        self.add_payload(commit_ts, record.start_ts)?;
        self.finish_record().map(drop)
    }

    /// Finishes the current record. Begins the next file if this one is full.
    fn finish_record_and_rotate(&mut self) -> Result<(), Error> {
        if self.finish_record()? && self.file.len() >= self.options.max_file_bytes {
            self.next_file()?;
        }
        Ok(())
    }

    /// Finishes the current record. Returns false if there is none, or if it was skipped.
    fn finish_record(&mut self) -> Result<bool, Error> {
        let Some(record) = self.unfinished.take() else { return Ok(false) };
        if record.is_skipped {
            self.encoder.forget_tables();
        } else {
            self.file.finish().map_err(Error::writing(&self.path))?;
        }
        Ok(!record.is_skipped)
    }

    /// Syncs the current file, and begins the next one. No record may be unfinished. Returns the
    /// number and the path of the synced file.
    pub(crate) fn next_file(&mut self) -> Result<(u64, PathBuf), Error> {
        self.file.sync().map_err(Error::writing(&self.path))?;
        let (index, path) = new_path(&self.options, self.index + 1);
        self.file = open_file(&self.options.dir, &path)?;
        let synced_index = mem::replace(&mut self.index, index);
        let synced_path = mem::replace(&mut self.path, path);
        Ok((synced_index, synced_path))
    }

    /// The number of the current file.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// The current file.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// The size of the current file, with the payload of the unfinished record.
    pub(crate) fn file_bytes(&self) -> u64 {
        let unfinished = self.unfinished.as_ref().filter(|record| !record.is_skipped);
        self.file.len() + unfinished.map_or(0, |record| record.bytes)
    }
}

/// Returns `index`, and the path of a new file with this number.
pub fn new_path(options: &WriterOptions, index: u64) -> (u64, PathBuf) {
    let now = Timestamp::from_millisecond(options.clock.unix_millis() as i64).unwrap_or_default();
    (index, options.dir.join(FileName::new(index, options.zone.to_datetime(now)).text))
}

/// Opens or creates a file, and makes its directory entry durable.
pub fn open_file(dir: &Path, path: &Path) -> Result<RecordFile, Error> {
    let open = || -> io::Result<RecordFile> {
        let file = RecordFile::open(path)?;
        binlog_fs::sync_dir(dir)?;
        Ok(file)
    };
    open().map_err(Error::writing(path))
}

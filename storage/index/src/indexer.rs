//! Builds the index of a store in the background, one file at a time, trailing the watermark.
//!
//! The indexer has no persistent state other than the files themselves: it finds the first
//! unindexed records, decodes them as a consumer would, and writes the next file atomically. The
//! same mechanism therefore resumes after a crash, indexes an existing store, and replaces files
//! that were deleted or found to be corrupt.

use binlog_storage::Store;
use binlog_types::{CommitTs, Range, Ts};

use crate::builder::{FileBuilder, SCHEMA_CHANGE_WINDOW};
use crate::decoder::{Decoded, Decoder};
use crate::directory::{EVERYTHING, IndexDirectory};
use crate::error::Error;
use crate::records::{RecordReader, StoredRecord};
use crate::source::Level;
use crate::summaries::summarize_next;

/// A file is closed after this many blocks, or on the hour.
const FILE_BLOCKS: usize = 64;
const FILE_MILLIS: u64 = 3_600_000;
/// A summary has about as many blocks as a file, so it would save nothing for fewer files.
const MIN_SUMMARIZED_FILES: usize = 8;

/// What the indexer has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The indexer has written a file, and can continue.
    FileWritten,
    /// The indexer has read all records that are old enough to index.
    UpToDate,
    /// The indexer waits until the pump knows the schema of the next record.
    NeedsSchema,
    /// The indexer was stopped. Do not use it any more.
    Stopped,
}

/// Builds the index of a store.
///
/// It stays two minutes behind the watermark. By then, the store knows all schema changes that
/// affect the records.
#[derive(Debug)]
pub struct Indexer {
    store: Store,
    directory: IndexDirectory,
    unfinished: Option<UnfinishedFile>,
    last_undecodable: Option<CommitTs>,
    /// The files in an older format version, in order.
    outdated: Vec<Range>,
}

/// A file whose content is still in memory.
#[derive(Debug)]
struct UnfinishedFile {
    /// The start of the next existing file, if this file fills a hole in the index. Otherwise
    /// `CommitTs::MAX`.
    limit: CommitTs,
    builder: FileBuilder,
    records: RecordReader,
    decoder: Decoder,
}

/// The file that was just written. If the next file follows directly, it reuses the reader and the
/// decoder.
struct PreviousFile {
    through: CommitTs,
    records: RecordReader,
    decoder: Decoder,
}

impl Indexer {
    /// Creates an indexer. Deletes files that cover records above the watermark. Such files may
    /// come from another copy of the store.
    ///
    /// # Errors
    /// When the files cannot be listed or deleted.
    pub fn new(store: Store, directory: IndexDirectory) -> Result<Self, Error> {
        let watermark = store.watermark();
        for files in Level::ALL.map(|level| directory.at(level)) {
            files.recover()?;
            files.remove_files(|range| range.through > watermark)?;
        }
        // Outdated files are replaced from the newest back, so the remaining outdated files come
        // first.
        let mut outdated = directory.ranges();
        let is_outdated =
            |range: &Range| directory.open(*range).is_ok_and(|file| file.is_outdated());
        outdated.truncate(outdated.partition_point(is_outdated));
        outdated.shrink_to_fit();
        Ok(Indexer { store, directory, unfinished: None, last_undecodable: None, outdated })
    }

    /// The commit_ts up to which records are old enough to index.
    fn indexable_through(&self) -> CommitTs {
        let millis = self.store.watermark().ts().physical();
        CommitTs::from(Ts::compose(
            millis.saturating_sub(SCHEMA_CHANGE_WINDOW.as_millis() as u64),
            0,
        ))
    }

    /// Reads new records until a file is written or the indexer has caught up. Also deletes the
    /// files of purged records. If there are no new records, rebuilds one file that has an older
    /// format.
    ///
    /// # Errors
    /// When the store or the index cannot be read or written. The indexer then restarts the
    /// unfinished file.
    pub fn advance(&mut self, is_stopped: &dyn Fn() -> bool) -> Result<Progress, Error> {
        let progress = self.read_new_records(is_stopped)?;
        if progress == Progress::UpToDate
            && let Some(range) = self.outdated.pop()
            && range.after >= self.store.safe_point()
            && self.directory.path_of(range).exists()
        {
            let rebuilt = self.rebuild(range, is_stopped);
            if !matches!(rebuilt, Ok(Progress::FileWritten)) {
                // After a restart, the indexer resumes with this file.
                self.outdated.clear();
            }
            return rebuilt;
        }
        Ok(progress)
    }

    /// Rebuilds the file for `range`. Scans use the old file until the new one atomically replaces
    /// it.
    fn rebuild(&self, range: Range, is_stopped: &dyn Fn() -> bool) -> Result<Progress, Error> {
        let mut file = self.empty_file(range.after, range.through);
        file.decoder.load_schema()?;
        while let Some(record) = file.records.next(range.through)? {
            match file.add_record(record, is_stopped)? {
                Decoded::NeedsSchema => return Ok(Progress::NeedsSchema),
                Decoded::Stopped => return Ok(Progress::Stopped),
                Decoded::Done | Decoded::Undecodable(_) => {}
            }
        }
        let (outline, counts, filters) = file.builder.finish(range.through);
        self.directory.write(outline, &counts, &filters)?;
        Ok(Progress::FileWritten)
    }

    fn read_new_records(&mut self, is_stopped: &dyn Fn() -> bool) -> Result<Progress, Error> {
        let mut file = match self.unfinished.take() {
            Some(file) => file,
            None => match self.begin_file(None)? {
                Some(file) => file,
                None => return Ok(Progress::UpToDate),
            },
        };
        let newest = self.indexable_through().min(file.limit);
        file.decoder.load_schema()?;
        let progress = loop {
            if is_stopped() {
                break Progress::Stopped;
            }
            let Some(record) = file.records.next(newest)? else {
                let position = file.records.position();
                if file.is_due(position) || position >= file.limit {
                    self.unfinished = self.write_file(file, position)?;
                    return Ok(Progress::FileWritten);
                }
                break Progress::UpToDate;
            };
            if file.must_end_before(&record) {
                let through = CommitTs::from(record.id.commit_ts.ts().prev());
                file.records.put_back(record);
                self.unfinished = self.write_file(file, through)?;
                return Ok(Progress::FileWritten);
            }
            let commit_ts = record.id.commit_ts;
            match file.add_record(record, is_stopped)? {
                Decoded::NeedsSchema => break Progress::NeedsSchema,
                Decoded::Stopped => break Progress::Stopped,
                Decoded::Undecodable(_) => self.last_undecodable = Some(commit_ts),
                Decoded::Done => {}
            }
        };
        self.unfinished = Some(file);
        Ok(progress)
    }

    /// The approximate read position, or `None` if no file is in progress.
    pub fn position(&self) -> Option<CommitTs> {
        self.unfinished.as_ref().map(|file| file.records.progress())
    }

    /// The commit_ts of the last record that this indexer could not decode.
    pub fn last_undecodable(&self) -> Option<CommitTs> {
        self.last_undecodable
    }

    /// Writes the unfinished file, before the pump stops. Does nothing if the file is empty, or if
    /// unread records may share the commit_ts of its last record.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn finish(mut self) -> Result<(), Error> {
        let Some(file) = self.unfinished.take() else { return Ok(()) };
        let through = file.records.position();
        match file.builder.last_commit_ts() {
            Some(last) if last <= through => self.write_file(file, through).map(drop),
            _ => Ok(()),
        }
    }

    /// Writes a file, and begins the next.
    fn write_file(
        &self,
        file: UnfinishedFile,
        through: CommitTs,
    ) -> Result<Option<UnfinishedFile>, Error> {
        let UnfinishedFile { builder, records, decoder, .. } = file;
        let (outline, counts, filters) = builder.finish(through);
        self.directory.write(outline, &counts, &filters)?;
        if let Err(error) = summarize_next(&self.directory, MIN_SUMMARIZED_FILES) {
            tracing::warn!(%error, "cannot write a summary of the index; searches read its files");
        }
        self.begin_file(Some(PreviousFile { through, records, decoder }))
    }

    /// Finds the first unindexed records, and begins a file for them. Returns `None` if all records
    /// that are old enough are indexed.
    fn begin_file(&self, previous: Option<PreviousFile>) -> Result<Option<UnfinishedFile>, Error> {
        let safe_point = self.store.safe_point();
        for files in Level::ALL.map(|level| self.directory.at(level)) {
            files.remove_files(|range| range.through <= safe_point)?;
        }
        let mut after = safe_point;
        let mut limit = CommitTs::MAX;
        for file in self.directory.files(EVERYTHING)? {
            if file.after > after {
                limit = file.after;
                break;
            }
            after = after.max(file.through);
        }
        if after >= self.indexable_through() {
            return Ok(None);
        }

        if let Some(PreviousFile { through, records, decoder }) = previous
            && through == after
        {
            let builder = FileBuilder::new(after);
            return Ok(Some(UnfinishedFile { limit, builder, records, decoder }));
        }
        Ok(Some(self.empty_file(after, limit)))
    }

    fn empty_file(&self, after: CommitTs, limit: CommitTs) -> UnfinishedFile {
        let records =
            RecordReader::new(self.store.clone(), self.directory.path().to_owned(), after);
        let decoder = Decoder::new(self.store.clone(), after);
        UnfinishedFile { limit, builder: FileBuilder::new(after), records, decoder }
    }
}

impl UnfinishedFile {
    /// Whether the file must end before it is full, because `position` is in a later hour than its
    /// first record.
    fn is_due(&self, position: CommitTs) -> bool {
        let hour = |ts: CommitTs| ts.ts().physical() / FILE_MILLIS;
        self.builder.first_commit_ts().is_some_and(|first| hour(first) != hour(position))
    }

    fn must_end_before(&self, record: &StoredRecord) -> bool {
        let commit_ts = record.id.commit_ts;
        let is_full = self.builder.block_count() >= FILE_BLOCKS
            && self.builder.begins_block(commit_ts, record.is_ddl);
        let is_new_ts = self.builder.last_commit_ts().is_some_and(|last| last < commit_ts);
        is_new_ts && (is_full || self.is_due(commit_ts))
    }

    /// Adds a record to the file. Puts the record back if its schema is not known yet.
    fn add_record(
        &mut self,
        record: StoredRecord,
        is_stopped: &dyn Fn() -> bool,
    ) -> Result<Decoded, Error> {
        let id = record.id;
        if record.is_ddl {
            self.builder.begin_record(&record);
            self.builder.finish_record(id);
            return Ok(Decoded::Done);
        }
        let skipped_before = self.decoder.skipped_rows();
        let mut has_begun = false;
        let builder = &mut self.builder;
        let decoded = self.decoder.decode(&record, is_stopped, &mut |transaction, history| {
            if !has_begun {
                builder.begin_record(&record);
                has_begun = true;
            }
            builder.add_changes(transaction, history);
        })?;
        match &decoded {
            Decoded::NeedsSchema => {
                self.records.put_back(record);
                return Ok(decoded);
            }
            Decoded::Stopped => return Ok(decoded),
            Decoded::Done | Decoded::Undecodable(_) => {}
        }
        if !has_begun {
            self.builder.begin_record(&record);
        }
        if let Decoded::Undecodable(reason) = &decoded {
            tracing::debug!(commit_ts = %id.commit_ts, reason, "the index does not describe a \
                record that cannot be decoded; every scan reads it");
        }
        // Rows of a dropped table were not indexed, but a reader whose schema still has the table
        // may need them.
        if matches!(decoded, Decoded::Undecodable(_))
            || self.decoder.skipped_rows() > skipped_before
        {
            self.builder.mark_always_read();
        }
        self.builder.finish_record(id);
        Ok(decoded)
    }
}

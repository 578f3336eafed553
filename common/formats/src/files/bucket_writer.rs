//! Writes events to binlog files in a bucket.
//!
//! A [`Writer`] fills a local file. When the file is large or old enough, it is closed and
//! uploaded, and never changes again. A file is closed only at a commit_ts boundary, so the last
//! object alone determines where to resume after a crash.

use std::fs;
use std::time::Duration;

use binlog_catalog::Event;
use binlog_object_store::{Bucket, BucketUrl};
use binlog_types::{ClockHandle, ClusterId, CommitTs, Doubt};

use crate::files::uploader::{OldObjects, Uploader};
use crate::files::{Error, Writer, WriterOptions, upload_dir};

/// The backpressure limit: how many closed files may wait for their upload.
const MAX_WAITING_FILES: usize = 4;
/// How long a writer that stops waits for the last uploads.
const LAST_UPLOADS_TIMEOUT: Duration = Duration::from_secs(12);
/// How long a writer that stops waits for the release of its lock.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

/// Where and when a [`BucketWriter`] uploads.
#[derive(Clone, Debug)]
pub struct UploadOptions {
    /// The bucket and the prefix.
    pub url: BucketUrl,
    /// Identifies the writer in the lock on the prefix. It must be stable across restarts.
    pub owner: String,
    /// A file is uploaded when it reaches this size. A transaction is never split across files.
    pub object_bytes: u64,
    /// A file is uploaded when its first record was written this long ago.
    pub object_age: Duration,
}

/// The only writer of a prefix. After an error, open a new one.
#[derive(Debug)]
pub struct BucketWriter {
    writer: Writer,
    uploader: Uploader,
    options: UploadOptions,
    clock: ClockHandle,
    /// The first record of the current file, or `None` while the file is empty.
    first_record: Option<FirstRecord>,
    /// The commit_ts of the last event.
    last_commit_ts: CommitTs,
    /// How many files this writer has closed.
    closed_files: u64,
}

#[derive(Clone, Copy, Debug)]
struct FirstRecord {
    commit_ts: CommitTs,
    /// A reading of the monotonic clock.
    written_at: Duration,
}

impl BucketWriter {
    /// Locks the prefix, and resumes after its last object. Nothing else may use `spool.dir`.
    /// `spool.max_file_bytes` is ignored.
    ///
    /// # Errors
    /// When another writer has the lock, or the bucket or the directory cannot be read or written.
    pub fn open(spool: WriterOptions, options: UploadOptions) -> Result<Self, Error> {
        let bucket = Bucket::open(&options.url)?;
        let lock = bucket.lock(&options.owner)?;
        let copies = upload_dir::prepare(&spool.dir, &bucket)?;
        let clock = spool.clock.clone();
        let sizes = || {
            copies
                .iter()
                .map(|path| fs::metadata(path).map(|file| file.len()).ok())
                .collect::<Vec<_>>()
        };
        let sizes_before = sizes();
        // Objects are complete, so the writer needs no checkpoint to tell what a crash has damaged.
        let mut writer = Writer::open(WriterOptions { max_file_bytes: u64::MAX, ..spool }, None)?;
        let was_truncated = sizes() != sizes_before;
        if was_truncated && let Some(last) = copies.last() {
            let name = last.file_name().unwrap_or_default().to_string_lossy();
            return Err(Error::IncompleteObject { url: options.url.join(&name).without_options() });
        }
        if copies.iter().any(|path| path == writer.path()) {
            writer.next_file()?;
        }
        for path in &copies {
            fs::remove_file(path).map_err(Error::writing(path))?;
        }
        let uploader = Uploader::start(bucket, lock);
        let last_commit_ts = CommitTs::ZERO;
        Ok(BucketWriter {
            writer,
            uploader,
            options,
            clock,
            first_record: None,
            last_commit_ts,
            closed_files: 0,
        })
    }

    /// The commit_ts of the last record that the bucket had when it was opened.
    pub fn last_existing(&self) -> Option<CommitTs> {
        self.writer.last_existing()
    }

    /// As [`Writer::set_cluster`].
    pub fn set_cluster(&mut self, cluster: ClusterId) {
        self.writer.set_cluster(cluster);
    }

    /// Whether the caller should append more events. Returns false as backpressure while uploads
    /// are far behind.
    pub fn has_room(&self) -> bool {
        self.uploader.waiting() < MAX_WAITING_FILES
    }

    /// As [`Writer::append`].
    ///
    /// # Errors
    /// When the local file cannot be written.
    pub fn append(&mut self, event: &Event) -> Result<(), Error> {
        self.append_with(event.commit_ts(), |writer| writer.append(event))
    }

    /// Appends a record without rows that flags a table as suspect. No later event may have this
    /// commit_ts.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn append_doubt(&mut self, commit_ts: CommitTs, doubt: &Doubt) -> Result<(), Error> {
        self.append_with(commit_ts, |writer| writer.append_doubt(commit_ts, doubt))
    }

    fn append_with(
        &mut self,
        commit_ts: CommitTs,
        write: impl FnOnce(&mut Writer) -> Result<(), Error>,
    ) -> Result<(), Error> {
        if commit_ts > self.last_commit_ts && self.is_due() {
            self.close_file()?;
        }
        self.last_commit_ts = commit_ts;
        write(&mut self.writer)?;
        if self.first_record.is_none() && self.writer.file_bytes() > 0 {
            self.first_record = Some(FirstRecord { commit_ts, written_at: self.clock.monotonic() });
        }
        Ok(())
    }

    /// Declares that no further event has a commit_ts at or below `complete_through`. Returns the
    /// count that [`BucketWriter::uploaded`] must reach until all these events are in the bucket.
    ///
    /// Call this regularly, because it also closes a file that has reached its maximum age.
    ///
    /// # Errors
    /// When the local file cannot be written, or an upload has failed permanently.
    pub fn complete(&mut self, complete_through: CommitTs) -> Result<u64, Error> {
        self.uploader.check()?;
        if self.last_commit_ts <= complete_through && self.is_due() {
            self.close_file()?;
        }
        let needs_current_file =
            self.first_record.is_some_and(|first| first.commit_ts <= complete_through);
        Ok(self.closed_files + u64::from(needs_current_file))
    }

    /// How many files this writer has uploaded.
    pub fn uploaded(&self) -> u64 {
        self.closed_files - self.uploader.waiting() as u64
    }

    /// Uploads the events up to `complete_through` now, unless the current file also has later
    /// ones. Waits a few seconds for the uploads, but does not wait out an outage.
    ///
    /// # Errors
    /// When the local file cannot be written.
    pub fn flush(&mut self, complete_through: CommitTs) -> Result<(), Error> {
        if self.last_commit_ts <= complete_through {
            self.close_file()?;
        }
        self.uploader.wait_for_uploads(LAST_UPLOADS_TIMEOUT);
        Ok(())
    }

    /// Starts deleting the oldest objects that are at least `retention` old. Keeps the newest
    /// object, and those numbered `keep_from` or higher.
    pub fn delete_old_files(&self, retention: Duration, keep_from: u64) {
        let limit = Duration::from_millis(self.clock.unix_millis()).saturating_sub(retention);
        self.uploader.delete(OldObjects { through_millis: limit.as_millis() as u64, keep_from });
    }

    /// The number of the first file that is not in the bucket yet.
    pub fn index(&self) -> u64 {
        self.writer.index().saturating_sub(self.uploader.waiting() as u64)
    }

    /// Stops uploading, and releases the lock.
    ///
    /// # Errors
    /// When the local file cannot be written.
    pub fn close(self) -> Result<(), Error> {
        if self.uploader.waiting() > 0 || self.first_record.is_some() {
            tracing::warn!(
                "stopping before all binlogs are uploaded; the next start continues from the \
                 checkpoint"
            );
        }
        self.uploader.stop(RELEASE_TIMEOUT);
        self.writer.close()
    }

    /// Whether the current file is large or old enough for its upload.
    fn is_due(&self) -> bool {
        self.first_record.is_some_and(|first| {
            self.writer.file_bytes() >= self.options.object_bytes
                || self.clock.monotonic().saturating_sub(first.written_at)
                    >= self.options.object_age
        })
    }

    /// Passes the current file to the uploader, unless it is empty. Its last commit_ts must be
    /// complete.
    fn close_file(&mut self) -> Result<(), Error> {
        let Some(first) = self.first_record.take() else { return Ok(()) };
        self.writer.sync(self.last_commit_ts)?;
        let (index, path) = self.writer.next_file()?;
        self.uploader.upload(upload_dir::close_file(&path, index, first.commit_ts)?);
        self.closed_files += 1;
        Ok(())
    }
}

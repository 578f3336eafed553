//! Writes events to binlog files, and the checkpoint to a savepoint file.

use std::path::PathBuf;
use std::time::Duration;

use binlog_catalog::Event;
use binlog_formats::files::{UploadOptions, WriterOptions};
use binlog_types::{ClusterId, CommitTs, SchemaVersion, SystemClock};
use jiff::tz::TimeZone;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::checkpoint::FileCheckpoint;
use crate::file_ages::{self, FileAges};
use crate::file_doubts::FileDoubts;
use crate::file_writer::FileWriter;
use crate::mysql_binlog::{self, BinlogWriter};
use crate::{Checkpoint, Doubts, Error};

/// The size at which the next file begins, as in the Go version.
const MAX_FILE_BYTES: u64 = 512 << 20;
const RETENTION_CHECK_INTERVAL: Duration = Duration::from_secs(3600);
const NO_CHECKPOINT: Checkpoint =
    Checkpoint { commit_ts: CommitTs::ZERO, schema_version: SchemaVersion(0), consistent: false };

/// A directory of binlog files.
#[derive(Clone, Debug)]
pub struct FileDestination {
    /// The directory. It must exist, and the caller must ensure that there is no other writer.
    pub dir: PathBuf,
    /// If set, the files are moved to a bucket. `dir` then holds only the files that have not been
    /// uploaded yet, and need not exist.
    pub upload: Option<UploadOptions>,
    /// The upstream cluster ID, which is written into each record. 0: none.
    pub cluster: ClusterId,
    /// The file for the checkpoint.
    pub savepoint: PathBuf,
    /// How long a file is kept after its last write. `None`: forever.
    pub retention: Option<Duration>,
}

/// A sink that writes files. It syncs once for each checkpoint, and only then are its events
/// durable.
#[derive(Debug)]
pub(crate) struct FileSink {
    /// None after an error, because the file may end with half a record.
    writer: Option<FileWriter>,
    destination: FileDestination,
    pub(crate) checkpoint: Option<Checkpoint>,
    pub(crate) last_ticket: u64,
    check_retention_at: Instant,
    /// None without a retention.
    ages: Option<FileAges>,
    pub(crate) doubts: FileDoubts,
    /// The commit_ts of the last submitted event.
    last_written: CommitTs,
}

impl FileSink {
    pub(crate) async fn open(
        destination: FileDestination,
        mysql: Option<mysql_binlog::Options>,
    ) -> Result<Self, Error> {
        let open = move || {
            let savepoint = FileCheckpoint::new(&destination.savepoint);
            let saved = savepoint.load()?;
            let dir = destination.dir.clone();
            let zone = TimeZone::system();
            let clock = SystemClock::handle();
            let options = WriterOptions { dir, max_file_bytes: MAX_FILE_BYTES, zone, clock };
            // A savepoint with commit_ts 0 loads as `None`. Unlike a missing savepoint, it proves
            // that no record was synced.
            let at_zero = destination.savepoint.exists().then_some(CommitTs::ZERO);
            let saved_through = saved.map(|checkpoint| checkpoint.commit_ts).or(at_zero);
            let (checkpoint, writer) = match mysql {
                Some(mut mysql) => {
                    if let Some(saved) = saved {
                        mysql.identity.start = saved.commit_ts;
                    }
                    let writer = BinlogWriter::open(options, mysql).map_err(Error::MySqlBinlog)?;
                    (Some(writer.checkpoint()), FileWriter::MySql(Box::new(writer)))
                }
                None => {
                    let mut writer =
                        FileWriter::open(options, destination.upload.clone(), saved_through)?;
                    writer.set_cluster(destination.cluster);
                    let checkpoint =
                        saved.or_else(|| writer.last_existing().map(checkpoint_without_savepoint));
                    (checkpoint, writer)
                }
            };
            // Without a savepoint, the next start could not tell damage from writes that were never
            // synced.
            if saved_through.is_none() && destination.upload.is_none() {
                savepoint.save(&checkpoint.unwrap_or(NO_CHECKPOINT))?;
            }
            let check_retention_at = Instant::now();
            let ages_path = destination.savepoint.with_file_name(file_ages::FILE_NAME);
            let ages = destination
                .retention
                .map(|retention| FileAges::open(ages_path, retention, writer.index()));
            let doubts = FileDoubts::after(checkpoint.unwrap_or(NO_CHECKPOINT).commit_ts)
                .with_existing(writer.last_existing());
            Ok(FileSink {
                writer: Some(writer),
                destination,
                checkpoint,
                last_ticket: 0,
                check_retention_at,
                ages,
                doubts,
                last_written: CommitTs::ZERO,
            })
        };
        spawn_blocking(open).await.unwrap_or(Err(Error::FileWriterFailed))
    }

    pub(crate) fn has_room(&self) -> bool {
        self.writer.as_ref().is_none_or(FileWriter::has_room)
    }

    /// Whether clients tail the files. They must learn of each new position at once, even if it has
    /// no events.
    pub(crate) fn is_mysql_binlog(&self) -> bool {
        matches!(self.writer, Some(FileWriter::MySql(_)))
    }

    pub(crate) async fn add_break(&mut self, since: CommitTs, what: String) -> Result<(), Error> {
        let add = move |writer: &mut FileWriter| match writer {
            FileWriter::MySql(writer) => writer.add_break(since, what).map_err(Error::MySqlBinlog),
            _ => Ok(()),
        };
        self.with_writer(add).await
    }

    /// Takes the suspect flags that come with no record, for the next [`FileSink::submit`].
    pub(crate) fn collect_doubts(&mut self, doubts: &Doubts) {
        for (doubt, through) in doubts.take_periods() {
            self.doubts.add_period(doubt, through);
        }
        self.doubts.add_listed(doubts.list());
    }

    pub(crate) async fn submit(
        &mut self,
        events: Vec<Event>,
        complete_through: CommitTs,
    ) -> Result<u64, Error> {
        events.iter().for_each(|event| self.doubts.repeat_before(event.commit_ts()));
        let mut doubts =
            self.doubts.take_due(self.last_written, complete_through).into_iter().peekable();
        self.last_written = events.last().map_or(self.last_written, Event::commit_ts);
        let write = move |writer: &mut FileWriter| {
            for event in events {
                while let Some(due) = doubts.next_if(|due| due.commit_ts < event.commit_ts()) {
                    writer.append_doubt(due.commit_ts, &due.doubt)?;
                }
                let appended = writer.append(&event);
                if appended.as_ref().is_err_and(Error::is_refused_by_binlog) {
                    // The clients still get all that came before.
                    writer.publish(complete_through.min(event.commit_ts().ts().prev().into()))?;
                }
                appended?;
            }
            for due in doubts {
                writer.append_doubt(due.commit_ts, &due.doubt)?;
            }
            writer.publish(complete_through)
        };
        self.with_writer(write).await?;
        self.last_ticket += 1;
        Ok(self.last_ticket)
    }

    pub(crate) async fn save_checkpoint(&mut self, checkpoint: Checkpoint) -> Result<(), Error> {
        let savepoint = FileCheckpoint::new(&self.destination.savepoint);
        let is_check_due = Instant::now() >= self.check_retention_at;
        let retention = if is_check_due { self.destination.retention } else { None };
        if retention.is_some() {
            self.check_retention_at = Instant::now() + RETENTION_CHECK_INTERVAL;
        }
        let mut ages = self.ages.take();
        let save = move |writer: &mut FileWriter| {
            let durable = writer.sync(checkpoint)?;
            if let Some(checkpoint) = &durable {
                savepoint.save(checkpoint)?;
            }
            if let Some(ages) = &mut ages {
                ages.advance(Instant::now(), writer.index());
                if let Some(retention) = retention
                    && let Err(error) = writer.delete_old_files(retention, ages.keep_from())
                {
                    tracing::warn!(
                        %error,
                        "cannot delete old binlog files; trying again in an hour"
                    );
                }
            }
            Ok((durable, ages))
        };
        let (durable, ages) = self.with_writer(save).await?;
        self.checkpoint = durable.or(self.checkpoint);
        self.ages = ages;
        Ok(())
    }

    pub(crate) async fn close(self) -> Result<(), Error> {
        let writer = self.writer.ok_or(Error::FileWriterFailed)?;
        spawn_blocking(move || writer.close()).await.unwrap_or(Err(Error::FileWriterFailed))
    }

    /// Runs `work` on a blocking thread. Drops the writer if `work` fails.
    async fn with_writer<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut FileWriter) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let mut writer = self.writer.take().ok_or(Error::FileWriterFailed)?;
        let worked = spawn_blocking(move || work(&mut writer).map(|result| (writer, result))).await;
        let (writer, result) = worked.unwrap_or(Err(Error::FileWriterFailed))?;
        self.writer = Some(writer);
        Ok(result)
    }
}

/// Returns a checkpoint just before the last record in the files. A later one would leave a gap
/// that no reader could notice.
fn checkpoint_without_savepoint(last_record: CommitTs) -> Checkpoint {
    tracing::warn!(
        %last_record,
        "the savepoint is missing; continuing after the last record of the binlog files"
    );
    Checkpoint { commit_ts: last_record.ts().prev().into(), ..NO_CHECKPOINT }
}

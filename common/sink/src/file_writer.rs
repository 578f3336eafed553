//! Writes binlog files to a directory or a bucket, and reports which checkpoint is durable there.

use std::collections::VecDeque;
use std::time::Duration;

use binlog_catalog::Event;
use binlog_formats::files::{BucketWriter, UploadOptions, Writer, WriterOptions};
use binlog_types::{ClusterId, CommitTs, Doubt};

use crate::mysql_binlog::BinlogWriter;
use crate::{Checkpoint, Error};

#[derive(Debug)]
pub(crate) enum FileWriter {
    Directory(Box<Writer>),
    MySql(Box<BinlogWriter>),
    Bucket {
        writer: Box<BucketWriter>,
        /// Checkpoints, each with the number of uploads that it waits for. Only the newest one for
        /// each number is kept.
        waiting: VecDeque<(u64, Checkpoint)>,
    },
}

impl FileWriter {
    pub(crate) fn open(
        options: WriterOptions,
        upload: Option<UploadOptions>,
        checkpoint: Option<CommitTs>,
    ) -> Result<Self, Error> {
        Ok(match upload {
            None => FileWriter::Directory(Box::new(Writer::open(options, checkpoint)?)),
            Some(upload) => {
                let writer = Box::new(BucketWriter::open(options, upload)?);
                FileWriter::Bucket { writer, waiting: VecDeque::new() }
            }
        })
    }

    pub(crate) fn set_cluster(&mut self, cluster: ClusterId) {
        match self {
            FileWriter::MySql(_) => {}
            FileWriter::Directory(writer) => writer.set_cluster(cluster),
            FileWriter::Bucket { writer, .. } => writer.set_cluster(cluster),
        }
    }

    pub(crate) fn last_existing(&self) -> Option<CommitTs> {
        match self {
            FileWriter::MySql(_) => None,
            FileWriter::Directory(writer) => writer.last_existing(),
            FileWriter::Bucket { writer, .. } => writer.last_existing(),
        }
    }

    pub(crate) fn has_room(&self) -> bool {
        match self {
            FileWriter::Directory(_) | FileWriter::MySql(_) => true,
            FileWriter::Bucket { writer, .. } => writer.has_room(),
        }
    }

    pub(crate) fn append(&mut self, event: &Event) -> Result<(), Error> {
        match self {
            FileWriter::MySql(writer) => writer.append(event),
            FileWriter::Directory(writer) => Ok(writer.append(event)?),
            FileWriter::Bucket { writer, .. } => Ok(writer.append(event)?),
        }
    }

    pub(crate) fn append_doubt(&mut self, commit_ts: CommitTs, doubt: &Doubt) -> Result<(), Error> {
        match self {
            // It cannot carry a suspect flag, and halts instead.
            FileWriter::MySql(_) => Ok(()),
            FileWriter::Directory(writer) => Ok(writer.append_doubt(commit_ts, doubt)?),
            FileWriter::Bucket { writer, .. } => Ok(writer.append_doubt(commit_ts, doubt)?),
        }
    }

    /// Shows the appended events to the clients of MySQL's binlog. Other files have no clients.
    pub(crate) fn publish(&mut self, complete_through: CommitTs) -> Result<(), Error> {
        let FileWriter::MySql(writer) = self else { return Ok(()) };
        writer.publish(complete_through).map_err(Error::MySqlBinlog)
    }

    /// Starts making the events up to `checkpoint` durable, and returns the newest checkpoint that
    /// has become durable. Uploads lag, so for a bucket the result may be an earlier checkpoint, or
    /// `None`.
    pub(crate) fn sync(&mut self, checkpoint: Checkpoint) -> Result<Option<Checkpoint>, Error> {
        match self {
            FileWriter::MySql(writer) => {
                writer.save(checkpoint).map_err(Error::MySqlBinlog)?;
                Ok(Some(checkpoint))
            }
            FileWriter::Directory(writer) => {
                writer.sync(checkpoint.commit_ts)?;
                Ok(Some(checkpoint))
            }
            FileWriter::Bucket { writer, waiting } => {
                // Only the last checkpoint before a stop is consistent.
                if checkpoint.consistent {
                    writer.flush(checkpoint.commit_ts)?;
                }
                let needed = writer.complete(checkpoint.commit_ts)?;
                waiting.pop_back_if(|(uploads, _)| *uploads == needed);
                waiting.push_back((needed, checkpoint));
                let uploaded = writer.uploaded();
                let durable = waiting.partition_point(|(uploads, _)| *uploads <= uploaded);
                Ok(waiting.drain(..durable).next_back().map(|(_, checkpoint)| checkpoint))
            }
        }
    }

    /// The number of the first incomplete file. All files before it are durable.
    pub(crate) fn index(&self) -> u64 {
        match self {
            FileWriter::MySql(writer) => writer.files.end().position.file,
            FileWriter::Directory(writer) => writer.index(),
            FileWriter::Bucket { writer, .. } => writer.index(),
        }
    }

    pub(crate) fn delete_old_files(
        &self,
        retention: Duration,
        keep_from: u64,
    ) -> Result<(), Error> {
        match self {
            FileWriter::MySql(writer) => {
                writer.files.delete_old_files(retention, keep_from).map_err(Error::MySqlBinlog)?
            }
            FileWriter::Directory(writer) => writer.delete_old_files(retention, keep_from)?,
            FileWriter::Bucket { writer, .. } => writer.delete_old_files(retention, keep_from),
        }
        Ok(())
    }

    pub(crate) fn close(self) -> Result<(), Error> {
        match self {
            FileWriter::MySql(writer) => writer.files.close().map_err(Error::MySqlBinlog),
            FileWriter::Directory(writer) => Ok(writer.close()?),
            FileWriter::Bucket { writer, .. } => Ok(writer.close()?),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::{
        ChangeKind, Chunk, ColumnType, RowChange, TableBuilder, TableRef, Transaction, Value,
    };
    use binlog_testkit::S3Server;
    use binlog_types::{SchemaVersion, StartTs, SystemClock, TableId};
    use jiff::tz::TimeZone;

    use super::*;

    fn insert(commit_ts: u64) -> Event {
        let table =
            TableBuilder::new(TableId(1), "t", SchemaVersion(1)).column("id", ColumnType::bigint());
        let table = TableRef { schema: "d".into(), table: Arc::new(table.build()) };
        Event::Transaction(Transaction {
            start_ts: StartTs::ZERO,
            commit_ts: CommitTs::new(commit_ts),
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes: vec![RowChange { table, kind: ChangeKind::Insert(vec![Some(Value::Int(1))]) }],
        })
    }

    #[test]
    fn a_checkpoint_is_durable_only_after_its_upload() {
        let store = S3Server::start();
        let spool = tempfile::tempdir().unwrap();
        let dir = spool.path().to_owned();
        let zone = TimeZone::UTC;
        let clock = SystemClock::handle();
        let options = WriterOptions { dir, max_file_bytes: u64::MAX, zone, clock };
        let url = store.url("files").parse().unwrap();
        let owner = "the test".to_owned();
        let upload =
            UploadOptions { url, owner, object_bytes: u64::MAX, object_age: Duration::MAX };
        let mut writer = FileWriter::open(options, Some(upload), None).unwrap();
        let at = |ts, consistent| Checkpoint {
            commit_ts: CommitTs::new(ts),
            schema_version: SchemaVersion(1),
            consistent,
        };
        assert_eq!(
            writer.sync(at(1, false)).unwrap(),
            Some(at(1, false)),
            "there is nothing to upload"
        );
        writer.append(&insert(3)).unwrap();
        assert_eq!(writer.sync(at(2, false)).unwrap(), Some(at(2, false)));
        assert_eq!(writer.sync(at(3, false)).unwrap(), None);
        assert_eq!(writer.sync(at(4, true)).unwrap(), Some(at(4, true)), "a stop uploads the rest");
        writer.close().unwrap();
        assert_eq!(
            std::fs::read_dir(store.dir().join("files")).unwrap().count(),
            1,
            "one object, and no lock"
        );
    }
}

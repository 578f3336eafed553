//! Writes events to a Kafka topic, and the checkpoint to a savepoint file or to a database.

use std::collections::VecDeque;
use std::path::PathBuf;

use binlog_catalog::Event;
use binlog_formats::messages::Packer;
use binlog_kafka::{Producer, ProducerSettings};
use binlog_types::CommitTs;
use jiff::tz::TimeZone;
use tokio::task::spawn_blocking;

use crate::checkpoint::{FileCheckpoint, TsMap};
use crate::mysql::session::sink_connection::Connection;
use crate::mysql::tables::checkpoint::CheckpointTable;
use crate::{Checkpoint, Error, SinkOptions};

/// A Kafka topic.
#[derive(Clone, Debug)]
pub struct TopicDestination {
    /// Brokers and topic.
    pub producer: ProducerSettings,
    /// The file for the checkpoint, unless [`SinkOptions::checkpoint_destination`] names a server.
    pub savepoint: PathBuf,
}

#[derive(Debug)]
pub(crate) struct TopicSink {
    /// `None` while the packer runs on a blocking thread, or after it has panicked there.
    packer: Option<Packer>,
    producer: Producer,
    /// For each unfinished ticket, how many messages must be acknowledged.
    tickets: VecDeque<u64>,
    finished_tickets: u64,
    store: CheckpointStore,
    pub(crate) checkpoint: Option<Checkpoint>,
}

#[derive(Debug)]
enum CheckpointStore {
    File(FileCheckpoint),
    Table(Box<(CheckpointTable, Connection)>),
}

impl TopicSink {
    pub(crate) async fn open(
        destination: TopicDestination,
        options: &SinkOptions,
    ) -> Result<Self, Error> {
        let (store, checkpoint) = match &options.checkpoint_destination {
            Some(server) => {
                let mut table = CheckpointTable::new(options);
                let mut connection = Connection::new(server);
                table.create_tables(&mut connection).await?;
                let (checkpoint, _) = table.load(&mut connection).await?;
                (CheckpointStore::Table(Box::new((table, connection))), checkpoint)
            }
            None => {
                let file = FileCheckpoint::new(&destination.savepoint);
                (CheckpointStore::File(file.clone()), blocking(move || file.load()).await??)
            }
        };
        let producer = Producer::connect(destination.producer).await?;
        let packer = Some(Packer::new(TimeZone::system(), producer.max_message_bytes()));
        Ok(TopicSink {
            packer,
            producer,
            tickets: VecDeque::new(),
            finished_tickets: 0,
            store,
            checkpoint,
        })
    }

    pub(crate) fn has_room(&self) -> bool {
        self.producer.has_room()
    }

    pub(crate) fn unacknowledged_messages(&self) -> usize {
        (self.producer.sent() - self.producer.acknowledged()) as usize
    }

    pub(crate) fn holds_events(&self) -> bool {
        self.packer.as_ref().is_some_and(Packer::has_open_message)
    }

    pub(crate) async fn submit(
        &mut self,
        events: Vec<Event>,
        complete_through: CommitTs,
    ) -> Result<u64, Error> {
        let mut packer = self.packer.take().ok_or(Error::Stopped)?;
        let pack = move || {
            for event in events {
                packer.add(&event);
            }
            packer
        };
        let packer = self.packer.insert(blocking(pack).await?);
        for message in packer.take_finished(complete_through) {
            self.producer.send(message.commit_ts, message.bytes);
        }
        self.tickets.push_back(self.producer.sent());
        Ok(self.finished_tickets + self.tickets.len() as u64)
    }

    pub(crate) async fn wait_for_progress(&mut self) -> Result<u64, Error> {
        self.producer.wait_for(self.tickets.front().copied().unwrap_or(0)).await?;
        while self.tickets.pop_front_if(|needed| *needed <= self.producer.acknowledged()).is_some()
        {
            self.finished_tickets += 1;
        }
        Ok(self.finished_tickets)
    }

    pub(crate) async fn save_checkpoint(&mut self, checkpoint: Checkpoint) -> Result<(), Error> {
        if !self.packer.as_mut().ok_or(Error::Stopped)?.can_resume_after(checkpoint.commit_ts) {
            return Ok(());
        }
        match &mut self.store {
            CheckpointStore::File(file) => {
                let file = file.clone();
                blocking(move || file.save(&checkpoint)).await??;
            }
            CheckpointStore::Table(store) => {
                let (table, connection) = &mut **store;
                table.save(connection, &checkpoint, &TsMap::default(), CommitTs::ZERO).await?;
            }
        }
        self.checkpoint = Some(checkpoint);
        Ok(())
    }

    pub(crate) async fn close(self) -> Result<(), Error> {
        let TopicSink { producer, store, .. } = self;
        if let CheckpointStore::Table(store) = store {
            store.0.close().await;
        }
        // Dropping the producer blocks until librdkafka's threads have ended.
        blocking(move || drop(producer)).await
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    spawn_blocking(work).await.map_err(|_| Error::Stopped)
}

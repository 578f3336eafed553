//! The interface of the crate: a sink for any kind of destination.

use binlog_catalog::{Ddl, Event};
use binlog_types::{CommitTs, RecordId, TableId};

use crate::ddl::dialect::DbKind;
use crate::files::{FileDestination, FileSink};
use crate::mysql::sink::MySqlSink;
use crate::sqlite::actor::SqliteActor;
use crate::sqlite::sink::SqliteSink;
use crate::topic::{TopicDestination, TopicSink};
use crate::{Checkpoint, DdlScope, Destination, Error, SinkOptions, position};

/// Applies events to one destination.
#[derive(Debug)]
pub struct Sink {
    backend: Backend,
}

#[derive(Debug)]
enum Backend {
    MySql(Box<MySqlSink>),
    Sqlite(Box<SqliteActor>),
    Files(Box<FileSink>),
    Topic(Box<TopicSink>),
}

/// A sequence number that identifies the events of one [`Sink::submit`] call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(pub(crate) u64);

impl Sink {
    /// Connects to the destination. If the sink keeps a checkpoint, creates the tables for it.
    ///
    /// # Errors
    /// If the destination cannot be opened, or its checkpoint cannot be read.
    pub async fn open(destination: &Destination, options: SinkOptions) -> Result<Self, Error> {
        let backend = match destination {
            Destination::MySql(server) => {
                Backend::MySql(Box::new(Box::pin(MySqlSink::open(server, options)).await?))
            }
            Destination::Sqlite(path) => {
                let sink = Box::pin(SqliteSink::open(path, options)).await?;
                Backend::Sqlite(Box::new(SqliteActor::spawn(sink)))
            }
        };
        Ok(Sink { backend })
    }

    /// Opens a sink that writes binlog files. Its events are durable only after [`Sink::save_checkpoint`].
    ///
    /// # Errors
    /// If the directory cannot be written, or the savepoint cannot be read.
    pub async fn open_files(destination: FileDestination) -> Result<Self, Error> {
        Ok(Sink { backend: Backend::Files(Box::new(FileSink::open(destination).await?)) })
    }

    /// Opens a sink that writes to Kafka. Of the options, it uses only those for the checkpoint.
    ///
    /// # Errors
    /// If the topic cannot be reached, or the checkpoint cannot be read.
    pub async fn open_topic(destination: TopicDestination, options: &SinkOptions) -> Result<Self, Error> {
        let sink = Box::pin(TopicSink::open(destination, options)).await?;
        Ok(Sink { backend: Backend::Topic(Box::new(sink)) })
    }

    /// Returns the last saved checkpoint. `None`: nothing was saved yet, or the sink keeps no checkpoint.
    ///
    /// # Errors
    /// Never. A later version may read the checkpoint from the destination.
    pub async fn checkpoint(&self) -> Result<Option<Checkpoint>, Error> {
        Ok(match &self.backend {
            Backend::MySql(sink) => sink.checkpoint(),
            Backend::Sqlite(sink) => sink.checkpoint(),
            Backend::Files(sink) => sink.checkpoint,
            Backend::Topic(sink) => sink.checkpoint,
        })
    }

    /// Returns the last keyless-table change that an earlier run applied beyond the checkpoint, as its record and its
    /// number within that record. A caller that submits net changes must itself skip the changes up to this one.
    pub fn applied_keyless(&self) -> (RecordId, u64) {
        let progress = match &self.backend {
            Backend::MySql(sink) => sink.earlier_progress(),
            Backend::Sqlite(sink) => sink.earlier_progress(),
            Backend::Files(_) | Backend::Topic(_) => position::RowProgress::default(),
        };
        let position::RecordId { commit_ts, start_ts } = progress.record;
        (RecordId { commit_ts, start_ts }, progress.applied_changes)
    }

    /// Announces dropped tables that a later event will recover. With
    /// [`RecycleBin::Tables`](crate::RecycleBin::Tables), the sink keeps these tables in the recycle bin.
    pub fn expect_recovery(&mut self, tables: Vec<TableId>) {
        match &mut self.backend {
            Backend::MySql(sink) => sink.expect_recovery(tables),
            Backend::Sqlite(sink) => sink.expect_recovery(tables),
            Backend::Files(_) | Backend::Topic(_) => {}
        }
    }

    /// Makes the sink read the definitions of the destination's tables again. Call this after somebody else has
    /// changed them, and when all submitted events are durable.
    pub fn reread_tables(&mut self) {
        match &mut self.backend {
            Backend::MySql(sink) => sink.reread_tables(),
            // There is nothing to read, because these always have the source's tables.
            Backend::Sqlite(_) | Backend::Files(_) | Backend::Topic(_) => {}
        }
    }

    /// Returns the tables that a DDL changes or reads. Submit all earlier rows of these tables before the DDL. See
    /// [`SinkOptions::late_rows`].
    pub fn ddl_scope(&self, ddl: &Ddl) -> DdlScope {
        DdlScope::of(ddl, self.destination_kind())
    }

    /// Whether the destination itself keeps dropped tables, so that a later DDL can recover them. Only TiDB does.
    pub fn keeps_dropped_tables(&self) -> bool {
        self.destination_kind() == DbKind::TiDb
    }

    fn destination_kind(&self) -> DbKind {
        match &self.backend {
            Backend::MySql(sink) => sink.destination_kind(),
            Backend::Sqlite(_) => DbKind::Sqlite,
            // Files and messages have TiDB's own DDL.
            Backend::Files(_) | Backend::Topic(_) => DbKind::TiDb,
        }
    }

    /// Whether the caller should submit more events now. This is advisory: the sink accepts further events, but they
    /// only queue up in memory.
    pub fn has_room(&self) -> bool {
        match &self.backend {
            Backend::MySql(sink) => sink.has_room(),
            Backend::Sqlite(sink) => sink.has_room(),
            Backend::Files(sink) => sink.has_room(),
            Backend::Topic(sink) => sink.has_room(),
        }
    }

    /// Returns how many jobs wait or run, for metrics.
    pub fn unfinished_jobs(&self) -> usize {
        match &self.backend {
            Backend::MySql(sink) => sink.unfinished_jobs(),
            Backend::Sqlite(sink) => sink.waiting_requests(),
            Backend::Files(_) => 0,
            Backend::Topic(sink) => sink.unacknowledged_messages(),
        }
    }

    /// Starts to apply events in the background. Submit them in the order of the stream. After a crash, submit all
    /// events after the checkpoint again: the sink skips or repeats what is already applied, so that each event takes
    /// effect exactly once.
    ///
    /// The sink retries after deadlocks and lost connections. After an error, open a new sink and continue from its
    /// checkpoint.
    ///
    /// # Errors
    /// If the sink cannot plan the statements of an event. Errors from running the statements are returned by
    /// [`Sink::wait_for_progress`].
    pub async fn submit(&mut self, events: Vec<Event>) -> Result<Ticket, Error> {
        self.submit_through(events, CommitTs::MAX).await
    }

    /// Like [`Sink::submit`], but more events may follow with a commit_ts above `complete_through`. A sink for Kafka
    /// holds the rows of such a commit_ts back until it has all, and the ticket does not cover them.
    ///
    /// # Errors
    /// As [`Sink::submit`].
    pub async fn submit_through(
        &mut self,
        events: Vec<Event>,
        complete_through: CommitTs,
    ) -> Result<Ticket, Error> {
        match &mut self.backend {
            Backend::MySql(sink) => sink.submit(events).await,
            Backend::Sqlite(sink) => sink.submit(events).await,
            Backend::Files(sink) => sink.submit(events).await,
            Backend::Topic(sink) => sink.submit(events, complete_through).await,
        }
        .map(Ticket)
    }

    /// Whether the sink holds events back. Only a call of [`Sink::submit_through`] releases them, even one without events.
    pub fn holds_events(&self) -> bool {
        matches!(&self.backend, Backend::Topic(sink) if sink.holds_events())
    }

    /// Waits until more events are durable. Returns the last ticket up to which all are durable. Cancel safe.
    ///
    /// # Errors
    /// If a statement fails. The sink then applies nothing more.
    pub async fn wait_for_progress(&mut self) -> Result<Ticket, Error> {
        match &mut self.backend {
            Backend::MySql(sink) => sink.wait_for_progress().await,
            Backend::Sqlite(sink) => sink.wait_for_progress().await,
            Backend::Files(sink) => Ok(sink.last_ticket),
            Backend::Topic(sink) => sink.wait_for_progress().await,
        }
        .map(Ticket)
    }

    /// Applies events in order, and waits until they are durable.
    ///
    /// # Errors
    /// As [`Sink::submit`] and [`Sink::wait_for_progress`].
    pub async fn apply(&mut self, events: Vec<Event>) -> Result<(), Error> {
        let ticket = self.submit(events).await?;
        while self.wait_for_progress().await? < ticket {}
        Ok(())
    }

    /// Saves the checkpoint, if the sink keeps one. First wait until all events up to the checkpoint are durable
    /// ([`Sink::wait_for_progress`]).
    ///
    /// A sink that writes to a bucket saves it only in a later call, when the events are uploaded. One for Kafka
    /// may leave a checkpoint out. [`Sink::checkpoint`] tells what is saved.
    ///
    /// # Errors
    /// If the destination cannot be written.
    pub async fn save_checkpoint(&mut self, checkpoint: Checkpoint) -> Result<(), Error> {
        match &mut self.backend {
            Backend::MySql(sink) => Box::pin(sink.save_checkpoint(checkpoint)).await,
            Backend::Sqlite(sink) => sink.save_checkpoint(checkpoint).await,
            Backend::Files(sink) => sink.save_checkpoint(checkpoint).await,
            Backend::Topic(sink) => Box::pin(sink.save_checkpoint(checkpoint)).await,
        }
    }

    /// Closes the connections.
    ///
    /// # Errors
    /// If a SQLite file cannot be closed. No durable event is lost.
    pub async fn close(self) -> Result<(), Error> {
        match self.backend {
            Backend::MySql(sink) => {
                Box::pin(sink.close()).await;
                Ok(())
            }
            Backend::Sqlite(sink) => sink.close().await,
            Backend::Files(sink) => sink.close().await,
            Backend::Topic(sink) => Box::pin(sink.close()).await,
        }
    }
}

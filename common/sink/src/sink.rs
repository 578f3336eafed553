//! The crate's main interface: a sink for any type of downstream.

mod stream_doubts;

use std::collections::VecDeque;
use std::sync::Arc;

use binlog_catalog::{Ddl, Event, SequenceValue};
use binlog_sql_client::writer::Writer;
use binlog_sql_client::{DbKind, Destination};
use binlog_types::{CommitTs, Doubt, JobId, RecordId, TableId};

use crate::doubts::{Doubts, Place};
use crate::files::{FileDestination, FileSink};
use crate::mysql::sink::MySqlSink;
use crate::mysql::tables;
use crate::sqlite::actor::SqliteActor;
use crate::sqlite::sink::SqliteSink;
use crate::topic::{TopicDestination, TopicSink};
use crate::{Checkpoint, DdlScope, Error, SinkOptions, position};

/// The file that stores the suspect flags, beside the savepoint.
const DOUBTS_FILE: &str = "doubts.json";

/// Applies events to one downstream.
#[derive(Debug)]
pub struct Sink {
    backend: Backend,
    doubts: Doubts,
    /// The submitted DDLs that the suspect flags have not followed yet, because they are not
    /// durable.
    unfinished_ddls: VecDeque<(Ticket, Ddl)>,
    /// The latest value of each sequence, until a checkpoint writes it to the destination.
    sequences: Vec<SequenceValue>,
    /// The suspect flags for rows that the next events lack, because they cannot be decoded.
    undecodable: Vec<Doubt>,
    /// See [`Sink::distrust_row_progress`].
    miscounted: Option<RecordId>,
    /// See [`Sink::begun_jobs`].
    begun_jobs: Vec<JobId>,
    /// Whether the sink continues no interrupted run. A backup, a copy or a restore may then have
    /// left the destination in the middle of a DDL.
    starts_afresh: bool,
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
    /// Connects to the downstream. If the sink keeps a checkpoint, creates the tables for it.
    ///
    /// # Errors
    /// If the downstream cannot be opened, or its checkpoint cannot be read.
    pub async fn open(destination: &Destination, options: SinkOptions) -> Result<Self, Error> {
        let place = options.keep_checkpoint.then(|| {
            Place::beside(
                destination,
                &options.checkpoint_schema,
                &options.checkpoint_table,
                options.cluster_id,
            )
        });
        let doubts = Doubts::new(&options, tables::used_with_each_change(&options));
        let (begun_jobs, backend) = match destination {
            Destination::MySql(server) => {
                let sink = MySqlSink::open(server, options, doubts.clone()).await?;
                (sink.begun_jobs(), Backend::MySql(Box::new(sink)))
            }
            Destination::Sqlite(path) => {
                let sink = SqliteSink::open(path, options, doubts.clone()).await?;
                (sink.begun_jobs().to_vec(), Backend::Sqlite(Box::new(SqliteActor::spawn(sink))))
            }
        };
        let sink = Sink::new(backend, doubts, place).await?;
        let starts_afresh = sink.checkpoint().await?.is_none_or(|saved| saved.consistent);
        Ok(Sink { begun_jobs, starts_afresh, ..sink })
    }

    /// Loads the suspect flags. The backend must already be open: until it has taken over, an
    /// earlier sink may still change them.
    async fn new(backend: Backend, doubts: Doubts, place: Option<Place>) -> Result<Self, Error> {
        if let Some(place) = place {
            doubts.open(place).await?;
        }
        Ok(Sink {
            backend,
            doubts,
            unfinished_ddls: VecDeque::new(),
            sequences: Vec::new(),
            undecodable: Vec::new(),
            miscounted: None,
            begun_jobs: Vec::new(),
            starts_afresh: false,
        })
    }

    /// The suspect tables, which may be inconsistent with the upstream. The sink saves them with
    /// each checkpoint.
    pub fn doubts(&self) -> &Doubts {
        &self.doubts
    }

    /// The sink's exclusive write permission. `None`: the downstream is not a server, or has no
    /// checkpoint.
    pub fn writer(&self) -> Option<Arc<Writer>> {
        let Backend::MySql(sink) = &self.backend else { return None };
        sink.saved_state.as_ref().map(|state| Arc::clone(&state.writer))
    }

    /// Opens a sink that writes binlog files. Its events are durable only after
    /// [`Sink::save_checkpoint`].
    ///
    /// # Errors
    /// If the directory cannot be written, or the savepoint cannot be read.
    pub async fn open_files(destination: FileDestination) -> Result<Self, Error> {
        Sink::open_files_as(destination, None).await
    }

    /// Like [`Sink::open_files`]. With `mysql`, the files are a MySQL binlog, which requires
    /// [`Sink::submit_through`].
    ///
    /// # Errors
    /// As [`Sink::open_files`].
    pub async fn open_files_as(
        destination: FileDestination,
        mysql: Option<crate::mysql_binlog::Options>,
    ) -> Result<Self, Error> {
        let place = Place::File(destination.savepoint.with_file_name(DOUBTS_FILE));
        let sink = FileSink::open(destination, mysql).await?;
        let mut opened =
            Sink::new(Backend::Files(Box::new(sink)), Doubts::default(), Some(place)).await?;
        if let Backend::Files(sink) = &mut opened.backend {
            sink.doubts.skip_saved(&opened.doubts.list());
        }
        Ok(opened)
    }

    /// Opens a sink that writes to Kafka. It uses only the options for the checkpoint.
    ///
    /// # Errors
    /// If the topic cannot be reached, or the checkpoint cannot be read.
    pub async fn open_topic(
        destination: TopicDestination,
        options: &SinkOptions,
    ) -> Result<Self, Error> {
        let place = Place::File(destination.savepoint.with_file_name(DOUBTS_FILE));
        let sink = TopicSink::open(destination, options).await?;
        Sink::new(Backend::Topic(Box::new(sink)), Doubts::default(), Some(place)).await
    }

    /// Returns the last saved checkpoint. `None`: nothing was saved yet, or the sink keeps no
    /// checkpoint.
    ///
    /// # Errors
    /// Never. A later version may read the checkpoint from the downstream.
    pub async fn checkpoint(&self) -> Result<Option<Checkpoint>, Error> {
        Ok(match &self.backend {
            Backend::MySql(sink) => sink.checkpoint(),
            Backend::Sqlite(sink) => sink.checkpoint(),
            Backend::Files(sink) => sink.checkpoint,
            Backend::Topic(sink) => sink.checkpoint,
        })
    }

    /// Returns the last keyless-table change that an earlier run applied beyond the checkpoint, as
    /// its record and its number within that record. A caller that submits net changes must itself
    /// skip the changes up to this one.
    pub fn applied_keyless(&self) -> (RecordId, u64) {
        let progress = match &self.backend {
            Backend::MySql(sink) => sink.earlier_progress(),
            Backend::Sqlite(sink) => sink.earlier_progress(),
            Backend::Files(_) | Backend::Topic(_) => position::RowProgress::default(),
        };
        (progress.record, progress.applied_changes)
    }

    /// The DDL jobs that earlier runs started after the checkpoint. Jobs that took effect early
    /// must again be submitted before their rows. The sink applies each job once, regardless of its
    /// position.
    pub fn begun_jobs(&self) -> &[JobId] {
        &self.begun_jobs
    }

    /// The subset of [`Sink::begun_jobs`] that has definitely been applied downstream. The others
    /// may have been rejected, so the user must still be able to skip them.
    pub fn finished_jobs(&self) -> Vec<JobId> {
        match &self.backend {
            Backend::MySql(sink) => sink.finished_jobs(),
            // SQLite saves a job in the transaction of its DDL.
            _ => self.begun_jobs.clone(),
        }
    }

    /// The transaction that an earlier run applied only partially.
    pub fn partly_applied(&self) -> Option<RecordId> {
        let (record, rows) = self.applied_keyless();
        (1..position::RowProgress::ALL_CHANGES).contains(&rows).then_some(record)
    }

    /// The position below which an earlier run may have left partially applied changes. From here
    /// on, applying transactions atomically produces only states that existed upstream.
    pub fn consistent_from(&self) -> CommitTs {
        match &self.backend {
            Backend::MySql(sink) => sink.saved_state.as_ref().map(|state| state.consistent_from()),
            _ => self.partly_applied().map(|record| record.commit_ts),
        }
        .unwrap_or_default()
    }

    /// Notifies the sink that the filter has changed, so the transactions that an earlier run
    /// committed atomically after the checkpoint may be missing some tables. On a server, their
    /// rows are then applied again.
    ///
    /// # Errors
    /// If the downstream cannot be written.
    pub async fn repeat_after_checkpoint(&mut self) -> Result<(), Error> {
        let Backend::MySql(sink) = &mut self.backend else { return Ok(()) };
        sink.forget_exact_progress().await
    }

    /// Notifies the sink that the row progress of [`Sink::partly_applied`] was counted under a
    /// different filter. The tables that resume from this count are flagged as suspect.
    pub fn distrust_row_progress(&mut self) {
        self.miscounted = self.partly_applied();
    }

    /// Announces dropped tables that a later event will recover. With
    /// [`RecycleBin::Tables`](crate::RecycleBin::Tables), the sink keeps these tables in the
    /// recycle bin.
    pub fn expect_recovery(&mut self, tables: Vec<TableId>) {
        match &mut self.backend {
            Backend::MySql(sink) => sink.expect_recovery(tables),
            Backend::Sqlite(sink) => sink.expect_recovery(tables),
            Backend::Files(_) | Backend::Topic(_) => {}
        }
    }

    /// Makes the sink reload the downstream table definitions. Call this after they have been
    /// changed externally, once all submitted events are durable.
    pub fn reread_tables(&mut self) {
        match &mut self.backend {
            Backend::MySql(sink) => sink.reread_tables(),
            // These destinations always have the source's table definitions.
            Backend::Sqlite(_) | Backend::Files(_) | Backend::Topic(_) => {}
        }
    }

    /// Returns the tables that a DDL changes or reads. Submit all earlier rows of these tables
    /// before the DDL. See [`SinkOptions::late_rows`].
    pub fn ddl_scope(&self, ddl: &Ddl) -> DdlScope {
        DdlScope::of(ddl, self.destination_kind())
    }

    /// Whether the downstream itself keeps dropped tables, so that a later DDL can recover them.
    /// Only TiDB does.
    pub fn keeps_dropped_tables(&self) -> bool {
        self.destination_kind() == DbKind::TiDb
    }

    fn destination_kind(&self) -> DbKind {
        match &self.backend {
            Backend::MySql(sink) => sink.dialect().kind,
            Backend::Sqlite(_) => DbKind::Sqlite,
            // Files and messages have TiDB's own DDL.
            Backend::Files(_) | Backend::Topic(_) => DbKind::TiDb,
        }
    }

    /// The backpressure signal: whether the caller should submit more events now. This is advisory.
    /// The sink accepts further events, but they only queue up in memory.
    pub fn has_room(&self) -> bool {
        match &self.backend {
            Backend::MySql(sink) => sink.has_room(),
            Backend::Sqlite(sink) => sink.has_room(),
            Backend::Files(sink) => sink.has_room(),
            Backend::Topic(sink) => sink.has_room(),
        }
    }

    /// Returns the number of queued and running jobs, for metrics.
    pub fn unfinished_jobs(&self) -> usize {
        match &self.backend {
            Backend::MySql(sink) => sink.unfinished_jobs(),
            Backend::Sqlite(sink) => sink.waiting_requests(),
            Backend::Files(_) => 0,
            Backend::Topic(sink) => sink.unacknowledged_messages(),
        }
    }

    /// Starts applying events in the background. Submit them in stream order. After a crash,
    /// resubmit all events after the checkpoint: the sink skips or idempotently reapplies those
    /// that were already applied, so that each event takes effect exactly once.
    ///
    /// The sink retries after deadlocks and lost connections. After an error, open a new sink and
    /// resume from its checkpoint.
    ///
    /// # Errors
    /// If the sink cannot plan the statements of an event. Errors from running the statements are
    /// returned by [`Sink::wait_for_progress`].
    pub async fn submit(&mut self, events: Vec<Event>) -> Result<Ticket, Error> {
        self.submit_through(events, CommitTs::MAX).await
    }

    /// Like [`Sink::submit`], but only the commits up to `complete_through` are known to be
    /// complete. A Kafka sink buffers the rows of a later commit_ts until it has them all. The
    /// ticket does not cover buffered rows. A sink that applies transactions atomically does the
    /// same.
    ///
    /// # Errors
    /// As [`Sink::submit`].
    pub async fn submit_through(
        &mut self,
        mut events: Vec<Event>,
        complete_through: CommitTs,
    ) -> Result<Ticket, Error> {
        self.doubts.free_outdated_names(&mut events, &self.begun_jobs);
        let as_ddl =
            |event: &Event| if let Event::Ddl(ddl) = event { Some(ddl.clone()) } else { None };
        let ddls: Vec<Ddl> = events.iter().filter_map(as_ddl).collect();
        for ddl in &ddls {
            self.add_doubts_of(ddl);
        }
        if self.miscounted.is_some() {
            self.doubt_miscounted_tables(&events).await?;
        }
        let undecodable = std::mem::take(&mut self.undecodable);
        // Around a DDL, the name may belong to another table. In that case only the suspect flag
        // triggers the repair.
        if ddls.is_empty() && self.unfinished_ddls.is_empty() {
            for doubt in undecodable {
                self.doubts.quarantine_for_missing_rows(doubt).await?;
            }
        }
        let ticket = match &mut self.backend {
            Backend::MySql(sink) => sink.submit(events, complete_through).await,
            Backend::Sqlite(sink) => sink.submit(events).await,
            Backend::Files(sink) => {
                sink.collect_doubts(&self.doubts);
                sink.submit(events, complete_through).await
            }
            Backend::Topic(sink) => sink.submit(events, complete_through).await,
        }
        .map(Ticket)?;
        self.unfinished_ddls.extend(ddls.into_iter().map(|ddl| (ticket, ddl)));
        Ok(ticket)
    }

    /// Whether the sink is buffering events. Only a call to [`Sink::submit_through`] releases them,
    /// even if that call has no events.
    pub fn holds_events(&self) -> bool {
        match &self.backend {
            Backend::MySql(sink) => sink.holds_events(),
            Backend::Sqlite(_) => false,
            Backend::Files(sink) => sink.is_mysql_binlog(),
            Backend::Topic(sink) => sink.holds_events(),
        }
    }

    /// Records that `what` is missing from the stream as of `since`. The MySQL binlog then switches
    /// to a new server UUID.
    ///
    /// # Errors
    /// If the files cannot be written.
    pub async fn add_break(&mut self, since: CommitTs, what: String) -> Result<(), Error> {
        match &mut self.backend {
            Backend::Files(sink) => sink.add_break(since, what).await,
            _ => Ok(()),
        }
    }

    /// Waits until more events are durable. Returns the last ticket up to which all are durable.
    /// Cancel safe.
    ///
    /// # Errors
    /// If a statement fails. The sink then applies nothing more.
    pub async fn wait_for_progress(&mut self) -> Result<Ticket, Error> {
        let done = match &mut self.backend {
            Backend::MySql(sink) => sink.wait_for_progress().await,
            Backend::Sqlite(sink) => sink.wait_for_progress().await,
            Backend::Files(sink) => Ok(sink.last_ticket),
            Backend::Topic(sink) => sink.wait_for_progress().await,
        }
        .map(Ticket)?;
        while let Some((_, ddl)) = self.unfinished_ddls.pop_front_if(|(ticket, _)| *ticket <= done)
        {
            self.doubts.follow(&ddl);
            if self.unfinished_ddls.is_empty() {
                self.doubts.clear_pending_names();
            }
        }
        Ok(done)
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

    /// Saves the checkpoint, if the sink keeps one. First wait until all events up to the
    /// checkpoint are durable ([`Sink::wait_for_progress`]).
    ///
    /// A bucket sink saves the checkpoint in a later call, once the events are uploaded. A Kafka
    /// sink may skip a checkpoint. [`Sink::checkpoint`] returns the saved one. It is never marked
    /// as consistent while a table is quarantined.
    ///
    /// # Errors
    /// If the downstream cannot be written.
    pub async fn save_checkpoint(&mut self, mut checkpoint: Checkpoint) -> Result<(), Error> {
        checkpoint.consistent &= !self.doubts.has_quarantined_tables();
        self.doubts.save().await?;
        let due_sequences: Vec<_> = self
            .sequences
            .extract_if(.., |value| value.commit_ts <= checkpoint.commit_ts)
            .collect();
        for value in due_sequences {
            if let Backend::MySql(sink) = &mut self.backend {
                sink.raise_sequence(&value).await?;
            }
        }
        match &mut self.backend {
            Backend::MySql(sink) => sink.save_checkpoint(checkpoint).await,
            Backend::Sqlite(sink) => sink.save_checkpoint(checkpoint).await,
            Backend::Files(sink) => {
                // The position also moves without events, and no later run writes these suspect
                // flags.
                if !sink.is_mysql_binlog() {
                    sink.collect_doubts(&self.doubts);
                    sink.submit(Vec::new(), checkpoint.commit_ts).await?;
                }
                sink.save_checkpoint(checkpoint).await
            }
            Backend::Topic(sink) => sink.save_checkpoint(checkpoint).await,
        }
    }

    /// Closes the connections.
    ///
    /// # Errors
    /// If a SQLite file cannot be closed. No durable event is lost.
    pub async fn close(self) -> Result<(), Error> {
        match self.backend {
            Backend::MySql(sink) => {
                // Boxed, because each nested `close(self)` holds two copies of its part of the sink.
                Box::pin(sink.close()).await;
                Ok(())
            }
            Backend::Sqlite(sink) => sink.close().await,
            Backend::Files(sink) => sink.close().await,
            Backend::Topic(sink) => sink.close().await,
        }
    }
}

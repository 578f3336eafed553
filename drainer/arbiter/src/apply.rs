//! Passes events to the sink, which applies them downstream, and saves the checkpoint.

use std::mem;
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::{Ddl, Event, Transaction};
use binlog_sink::{Checkpoint, Sink, SinkQueue, TableMapper};
use binlog_sql_client::Destination;
use binlog_types::{CommitTs, SchemaVersion, StartTs};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::bookmark::{Bookmark, BookmarkTable};
use crate::config::ExtraUniqueKeys;
use crate::error::Error;
use crate::metrics::{Metrics, Tally};
use crate::reader::{Batch, Received};
use crate::settings::Settings;
use crate::unique_keys::{ExtraKey, UniqueKeys, relaxing_ddl};

/// The shortest time between two checkpoints, except at a DDL.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);
/// The most batches in the sink. This limits the memory.
const MAX_SUBMISSIONS: usize = 4;

pub(crate) struct Applier<'a> {
    settings: &'a Settings,
    metrics: Arc<Metrics>,
    queue: SinkQueue<Option<Bookmark>, Tally>,
    mapper: TableMapper,
    bookmarks: BookmarkTable,
    unique_keys: UniqueKeys,
    /// The transactions that are not submitted yet.
    waiting: Vec<Event>,
    /// The bookmark after the last complete message since the previous submission.
    waiting_end: Option<Bookmark>,
    /// The bookmark that the queue last reported as durable.
    reported: Option<Bookmark>,
    /// All transactions up to this commit_ts are durable.
    position: CommitTs,
    /// The bookmark for `position`, until it is saved.
    unsaved: Option<Bookmark>,
    saved_at: Instant,
    has_checkpoint: bool,
    /// A run that has crashed may have applied messages that this one has not reached yet.
    unsure: bool,
    has_run_ddl: bool,
    is_mid_transaction: bool,
}

impl<'a> Applier<'a> {
    pub(crate) fn new(
        settings: &'a Settings,
        metrics: Arc<Metrics>,
        sink: Sink,
        mapper: TableMapper,
        bookmarks: BookmarkTable,
        checkpoint: Option<Checkpoint>,
    ) -> Self {
        Applier {
            settings,
            metrics,
            queue: SinkQueue::new(sink, None),
            mapper,
            bookmarks,
            unique_keys: UniqueKeys::default(),
            waiting: Vec::new(),
            waiting_end: None,
            reported: None,
            position: checkpoint
                .map_or(settings.initial_commit_ts, |checkpoint| checkpoint.commit_ts),
            unsaved: None,
            saved_at: Instant::now(),
            has_checkpoint: checkpoint.is_some(),
            unsure: checkpoint.is_some_and(|checkpoint| !checkpoint.consistent),
            has_run_ddl: false,
            is_mid_transaction: false,
        }
    }

    /// Applies batches until the reader ends, or until `stop` is cancelled and the current
    /// transaction is complete. Then saves the checkpoint.
    pub(crate) async fn run(
        mut self,
        mut batches: mpsc::Receiver<Batch>,
        stop: &CancellationToken,
    ) -> Result<(), Error> {
        if self.has_checkpoint {
            self.save_checkpoint(false).await?;
        }
        loop {
            self.metrics.set_queue_sizes(batches.len(), self.queue.sink.unfinished_jobs());
            let has_room = self.queue.unfinished() == 0
                || self.queue.unfinished() < MAX_SUBMISSIONS && self.queue.sink.has_room();
            let is_busy = self.queue.unfinished() > 0;
            let checkpoint_due = self.saved_at + CHECKPOINT_INTERVAL;
            tokio::select! {
                biased;
                () = stop.cancelled(), if !self.is_mid_transaction => break,
                () = tokio::time::sleep_until(checkpoint_due), if self.unsaved.is_some() => {
                    self.save_checkpoint(false).await?;
                }
                finished = self.queue.wait_for_progress(), if is_busy => self.advance(finished)?,
                batch = batches.recv(), if has_room => match batch {
                    Some(batch) => self.add_batch(batch).await?,
                    None => break,
                },
            }
        }
        drop(batches);
        self.finish_all().await?;
        if self.has_checkpoint {
            let consistent = !self.is_mid_transaction && !self.unsure;
            self.save_checkpoint(consistent).await?;
            tracing::info!(checkpoint = %self.position, consistent, "saved the last checkpoint");
        }
        self.mapper.close().await;
        self.bookmarks.close().await;
        self.queue
            .sink
            .close()
            .await
            .map_err(|source| Error::ApplyFailed { after: self.position, source })
    }

    async fn add_batch(&mut self, batch: Batch) -> Result<(), Error> {
        // Save a checkpoint before the first change. A restart then begins at the same position,
        // even if `initial-commit-ts` has changed.
        if !self.has_checkpoint && !batch.events.is_empty() {
            self.save_checkpoint(false).await?;
        }
        for Received { event, offset, number, end } in batch.events {
            match event {
                Event::Transaction(txn) => {
                    self.check_unique_keys(&txn).await?;
                    let txn = self.mapper.map_transaction(txn).await?;
                    self.waiting.push(Event::Transaction(Transaction {
                        start_ts: StartTs::new(number),
                        ..txn
                    }));
                }
                Event::Ddl(ddl) => self.apply_ddl(ddl, offset).await?,
            }
            self.waiting_end = end.or(self.waiting_end);
            self.is_mid_transaction = end.is_none();
        }
        self.waiting_end = batch.end.or(self.waiting_end);
        self.unsure &= !batch.has_caught_up;
        self.submit().await
    }

    async fn apply_ddl(&mut self, ddl: Ddl, offset: i64) -> Result<(), Error> {
        let commit_ts = ddl.commit_ts;
        self.finish_all().await?;
        // With this bookmark, a restart applies no row from before the DDL again.
        self.unsaved = None;
        self.bookmarks
            .save(Bookmark { commit_ts, offset })
            .await
            .map_err(|source| self.apply_error(source))?;
        tracing::info!(
            %commit_ts,
            database = ddl.schema,
            statement = %binlog_sql_client::shorten_sql(&ddl.query),
            "applying a DDL"
        );
        let unsure = self.unsure && !self.has_run_ddl;
        self.has_run_ddl = true;
        self.mapper.apply_ddl(&mut self.queue.sink, ddl, unsure).await?;
        self.unique_keys.invalidate();
        self.position = commit_ts;
        self.metrics.count_ddl(commit_ts);
        Ok(())
    }

    /// Applies `-down.extra-unique-keys` to each unique key that a table of `txn` has only in the
    /// destination.
    async fn check_unique_keys(&mut self, txn: &Transaction) -> Result<(), Error> {
        let policy = self.settings.extra_unique_keys;
        let commit_ts = txn.commit_ts;
        let of_one_table = txn.changes.chunk_by(|a, b| Arc::ptr_eq(&a.table.table, &b.table.table));
        for source in of_one_table.filter_map(|changes| Some(&changes.first()?.table)) {
            if self.unique_keys.is_checked(source) {
                continue;
            }
            let destination = self.mapper.describe(source, commit_ts).await?;
            for ExtraKey { index, was_listed } in self.unique_keys.check(source, &destination) {
                let table = format!("{}.{}", source.schema, source.table.name);
                let key = index.name.clone();
                // A SQLite file gets its keys only from the source, so no operator added this one.
                let is_file = matches!(self.settings.destination, Destination::Sqlite(_));
                if is_file || was_listed || policy == ExtraUniqueKeys::Relax {
                    tracing::warn!(
                        table, key, %commit_ts,
                        "the upstream does not enforce this unique key; the downstream stops \
                         enforcing it, too"
                    );
                    // The table may become keyless, so its earlier rows must not be applied again.
                    self.finish_all().await?;
                    self.save_checkpoint(false).await?;
                    let ddl = relaxing_ddl(source, &index, commit_ts);
                    self.mapper.relax_key(&mut self.queue.sink, source, ddl).await?;
                } else if policy != ExtraUniqueKeys::Keep {
                    return Err(Error::ExtraUniqueKey { table, key, commit_ts });
                }
            }
        }
        Ok(())
    }

    async fn submit(&mut self) -> Result<(), Error> {
        let events = mem::take(&mut self.waiting);
        let end = self.waiting_end.take();
        let tally = Tally::of(&events);
        let submitted = self.queue.submit(events, end, tally).await;
        self.advance(submitted.map(|()| Vec::new()))
    }

    /// Waits until all transactions so far are durable.
    async fn finish_all(&mut self) -> Result<(), Error> {
        self.submit().await?;
        let finished = self.queue.wait_until(0).await;
        self.advance(finished)
    }

    /// Advances the position to the queue's, and counts the `finished` submissions in the metrics.
    fn advance(&mut self, finished: Result<Vec<Tally>, binlog_sink::Error>) -> Result<(), Error> {
        let durable = self.queue.durable();
        // A DDL may have moved the position further since the last report.
        if let Some(end) = durable
            && durable != self.reported
        {
            self.reported = durable;
            self.position = end.commit_ts;
            self.unsaved = Some(end);
        }
        for tally in finished.map_err(|source| self.apply_error(source))? {
            self.metrics.count(&tally);
        }
        Ok(())
    }

    async fn save_checkpoint(&mut self, consistent: bool) -> Result<(), Error> {
        if let Some(bookmark) = self.unsaved.take() {
            self.bookmarks.save(bookmark).await.map_err(|source| self.apply_error(source))?;
        }
        let checkpoint =
            Checkpoint { commit_ts: self.position, schema_version: SchemaVersion(0), consistent };
        self.queue
            .sink
            .save_checkpoint(checkpoint)
            .await
            .map_err(|source| self.apply_error(source))?;
        self.saved_at = Instant::now();
        self.has_checkpoint = true;
        self.metrics.set_checkpoint(self.position);
        Ok(())
    }

    fn apply_error(&self, source: binlog_sink::Error) -> Error {
        Error::ApplyFailed { after: self.position, source }
    }
}

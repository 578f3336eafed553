//! Decodes the merged binlogs of all pumps into events (transactions and DDLs). Fetches the schema
//! as needed, and applies the filter.
//!
//! [`EventStream::next`] alternates between `records`, which decodes until a part of the schema is
//! missing, and `missing_schema`, which fetches that part.

mod missing_schema;
mod missing_table;
mod records;

use std::sync::Arc;

use binlog_catalog::{Event, Interpreter, Start, TableFilter};
use binlog_types::{CommitTs, SchemaVersion};

use crate::decode::batch_in_progress::{BatchInProgress, NextAction};
use crate::decode::filter_event::filter_event;
use crate::decode::text_sieve::TextSieve;
use crate::pump::budget::ByteBudget;
use crate::{
    Error, EventBatch, EventFilter, FeedMember, Member, MergedStream, SchemaFetcher, SchemaStart,
    SkippedCommits, StreamOptions, StreamStatus,
};

/// Reads the events of all pumps in order: a [`MergedStream`] with a [`SchemaFetcher`], an
/// [`Interpreter`] and a filter. Drainer, reparo and tools read binlogs through it.
#[derive(Debug)]
pub struct EventStream {
    stream: MergedStream,
    schema: SchemaFetcher,
    interpreter: Interpreter,
    filter: EventFilter,
    sieve: Option<TextSieve>,
    status: StreamStatus,
    /// The schema history is fetched up to this version. −1: nothing yet.
    fetched_version: SchemaVersion,
    /// The schema history has grown since the last batch.
    schema_grown: bool,
    decoding: Option<BatchInProgress>,
    skipped_commits: SkippedCommits,
    /// See [`StreamOptions::trims_after`].
    trims_after: CommitTs,
    /// The highest commit_ts that the stream has begun to decode.
    highest_commit_ts: CommitTs,
    /// The schema version before the first record at `highest_commit_ts`.
    schema_before_highest: SchemaVersion,
    /// The memory budget for decoded events.
    event_budget: Arc<ByteBudget>,
    /// A decoded batch that waits for memory from `event_budget`.
    decoded_batch: Option<EventBatch>,
    /// The end of the stream, if it has one.
    through: Option<CommitTs>,
    /// The position before the first DDL that was returned ahead of its record. It is cleared when
    /// the stream has passed the records of all such DDLs.
    before_early_ddl: Option<RestartPoint>,
}

/// A position at which a reader can restart, and the schema version there.
#[derive(Clone, Copy, Debug)]
struct RestartPoint {
    position: CommitTs,
    schema_version: SchemaVersion,
}

impl EventStream {
    /// Starts reading and decoding. Call this inside a Tokio runtime.
    pub fn open(
        options: StreamOptions,
        members: Vec<Member>,
        start: Start,
        filter: TableFilter,
    ) -> Self {
        let table_filter = filter.clone();
        let has_undo_marks = filter.has_undo_marks();
        let event_filter = EventFilter::new(move |event| match event {
            // The table filter below has already skipped the rows of other tables.
            Event::Transaction(txn) => (!txn.changes.is_empty()).then_some(Event::Transaction(txn)),
            Event::Ddl(_) => filter_event(event, &filter),
        });
        let event_filter =
            event_filter.with_table_filter(move |schema, table| table_filter.allows(schema, table));
        let mut stream = Self::open_with(options, members, start, event_filter);
        if has_undo_marks {
            stream.interpreter.put_undo_marks_first();
        }
        stream
    }

    /// Like [`EventStream::open`], with a custom filter.
    pub fn open_with(
        options: StreamOptions,
        members: Vec<Member>,
        start: Start,
        mut filter: EventFilter,
    ) -> Self {
        let schema = SchemaFetcher::new(options.cluster, members.clone())
            .with_options(
                options.connect.clone(),
                SchemaStart::of(start),
                options.schema_source.clone(),
            )
            .with_only_tables(options.only_schema_of.clone())
            .with_stored_histories(options.stored_histories.clone());
        let mut interpreter = Interpreter::new(start);
        interpreter.move_ddls_early(options.after);
        interpreter.set_begun_jobs(options.begun_jobs.clone());
        interpreter.set_unknown_ddl(options.unknown_ddl);
        interpreter.set_virtual_values(options.virtual_values);
        if options.passes_undecodable_rows {
            interpreter.pass_undecodable_rows();
        }
        if let Some(wants_table) = filter.wants_table.take() {
            interpreter.set_table_filter(wants_table);
        }
        let skipped_commits = options.skipped_commits.clone();
        let highest_commit_ts = options.after;
        let through = options.through;
        let trims_after = options.trims_after;
        let event_budget = ByteBudget::new(options.memory_budget / 4 * 3);
        let options = StreamOptions { memory_budget: options.memory_budget / 4, ..options };
        let stream = MergedStream::with_spool(options, members);
        EventStream {
            status: stream.status(),
            stream,
            schema,
            interpreter,
            filter,
            sieve: None,
            fetched_version: SchemaVersion(-1),
            schema_grown: false,
            decoding: None,
            skipped_commits,
            trims_after,
            highest_commit_ts,
            schema_before_highest: SchemaVersion(0),
            event_budget,
            decoded_batch: None,
            through,
            before_early_ddl: None,
        }
    }

    /// Allows the stream to skip transactions for whose raw bytes `has_text` returns false. Call
    /// this before the first batch.
    pub fn skip_transactions_without(
        &mut self,
        has_text: impl Fn(&[u8]) -> bool + Send + Sync + 'static,
    ) {
        self.sieve = Some(TextSieve(Box::new(has_text)));
    }

    /// Changes the pumps to read from, like [`MergedStream::set_members`].
    pub fn set_members(&mut self, members: Vec<Member>) {
        self.schema.set_members(members.clone());
        self.stream.set_members(members);
    }

    /// Adds sources that are not running pumps, like [`MergedStream::add_feeds`].
    pub fn add_feeds(&mut self, feeds: Vec<FeedMember>) {
        self.stream.add_feeds(feeds);
    }

    /// Returns the next batch of events. Cancel safe. Do not call this after the last batch.
    ///
    /// # Errors
    /// Returns only errors that end the stream. The stream retries temporary errors itself.
    pub async fn next(&mut self) -> Result<EventBatch, Error> {
        loop {
            if let Some(decoded_batch) = &mut self.decoded_batch {
                let permit = &mut decoded_batch.event_permit;
                let bytes = decoded_batch.memory_bytes;
                if !self.event_budget.try_reserve(permit, bytes) {
                    *self.status.other_wait.lock() =
                        "the downstream, which has not applied the events in memory yet".to_owned();
                    self.event_budget.reserve(permit, bytes).await;
                    self.status.other_wait.lock().clear();
                }
                return Ok(self.decoded_batch.take().unwrap_or_default());
            }
            if self.decoding.is_none() {
                let mut batch = self.stream.next().await?;
                if let Some(sieve) = &self.sieve {
                    sieve.apply(&mut batch, self.fetched_version);
                }
                self.interpreter.decode_ahead(batch.records.iter().map(|record| &record.payload));
                self.decoding = Some(BatchInProgress::new(batch));
            }
            let action = match self.decode_records() {
                Ok(action) => action,
                Err(error) => {
                    self.wait_for_table(error).await?;
                    continue;
                }
            };
            match action {
                NextAction::FetchSchema(schema_wait) => self.fetch_schema(schema_wait).await?,
                NextAction::Yield => tokio::task::yield_now().await,
                NextAction::ReturnEvents => self.decoded_batch = self.take_decoded_events(),
                NextAction::FinishBatch => self.decoded_batch = self.finish_batch(),
            }
        }
    }

    /// The status of the stream, which others can read while the stream is in use.
    pub fn status(&self) -> StreamStatus {
        self.status.clone()
    }

    /// Returns the events that are decoded so far. The rest of the batch follows.
    fn take_decoded_events(&mut self) -> Option<EventBatch> {
        let decoding = self.decoding.as_mut()?;
        let mut batch = std::mem::take(&mut decoding.decoded);
        batch.complete_through = decoding.complete_through();
        self.add_schema_state(&mut batch);
        Some(batch)
    }

    /// Ends the current batch of records, and returns its remaining events.
    fn finish_batch(&mut self) -> Option<EventBatch> {
        let decoding = self.decoding.take()?;
        self.status.other_wait.lock().clear();
        if !decoding.batch.is_captured {
            self.interpreter.remark_on_ttls();
        }
        let mut batch = decoding.decoded;
        batch.complete_through = decoding.batch.complete_through;
        batch.is_last = decoding.batch.is_last;
        self.add_schema_state(&mut batch);
        Some(batch)
    }

    /// Adds the state of the schema at `complete_through`.
    fn add_schema_state(&mut self, batch: &mut EventBatch) {
        batch.has_events_above = self.highest_commit_ts > batch.complete_through;
        // A reader that restarts at `complete_through` gets the DDLs above it again, so it must
        // start with the schema before them.
        batch.schema_version = if batch.has_events_above {
            self.schema_before_highest
        } else {
            self.interpreter.schema_version()
        };
        // Hold the position back until the record of an early DDL has passed. A reader that
        // restarted in between would get the DDL again, at another position.
        if let Some(RestartPoint { position, schema_version }) = self.before_early_ddl {
            if batch.is_last
                || (!self.interpreter.is_inside_ddl(batch.complete_through)
                    && !batch.has_events_above)
            {
                self.before_early_ddl = None;
            } else if batch.complete_through > position {
                batch.complete_through = position;
                batch.schema_version = schema_version;
                batch.has_events_above = true;
            }
        }
        batch.remarks.append(self.interpreter.take_remarks());
        if std::mem::take(&mut self.schema_grown) {
            batch.recovered_later =
                self.interpreter.history().recovered_tables().map(|(table, _)| table).collect();
        }
    }
}

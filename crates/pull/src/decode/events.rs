//! Decodes the merged binlogs of all pumps into events (transactions and DDLs). Fetches the schema as needed, and applies the filter.

use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::{
    Ddl, Event, Interpreted, InterpretedLarge, Interpreter, PayloadReader as _, Start, TableFilter,
};
use binlog_disk::Spool;
use binlog_types::{CommitTs, SchemaVersion};
use tokio::time::Instant;

use crate::decode::batch_in_progress::{
    BatchInProgress, LargeInProgress, MissingSchema, NextAction, SchemaWait, memory_of,
};
use crate::decode::filter_event::filter_event;
use crate::decode::skipping::{
    SKIPPED_JOB_TIMEOUT, SKIPPED_VERSION_TIMEOUT, doubts_of_skip, interpret_record, skipped_tables,
    unreadable_skip, without_effect,
};
use crate::pump::budget::ByteBudget;
use crate::schema_history::fetcher::pause_before_retry;
use crate::{
    Error, EventBatch, EventFilter, FeedMember, Member, MergedStream, SchemaFetcher, SchemaStart,
    SkippedCommits, StreamOptions, StreamStatus,
};

/// How long the pumps may take to answer one request for the schema.
const SCHEMA_ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// How often to log what the stream waits for.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// Reads the events of all pumps in order: a [`MergedStream`] with a [`SchemaFetcher`], an [`Interpreter`] and a filter. Drainer, reparo
/// and tools read binlogs through it.
#[derive(Debug)]
pub struct EventStream {
    stream: MergedStream,
    schema: SchemaFetcher,
    interpreter: Interpreter,
    filter: EventFilter,
    status: StreamStatus,
    /// The schema history is fetched up to this version. −1: nothing yet.
    fetched_version: SchemaVersion,
    /// The schema history has grown since the last batch.
    schema_grown: bool,
    decoding: Option<BatchInProgress>,
    skipped_commits: SkippedCommits,
    /// The highest commit_ts that the stream has begun to decode.
    highest_commit_ts: CommitTs,
    /// The schema version before the first record with that commit_ts.
    schema_before_highest: SchemaVersion,
    /// The memory budget for decoded events.
    event_budget: Arc<ByteBudget>,
    /// A decoded batch that waits for memory from `event_budget`.
    decoded_batch: Option<EventBatch>,
    /// The end of the stream, if it has one.
    through: Option<CommitTs>,
    /// While a DDL has come before its record: the position before the first such DDL, and the schema version there.
    before_early_ddl: Option<(CommitTs, SchemaVersion)>,
}

impl EventStream {
    /// Starts reading and decoding. Call this inside a Tokio runtime.
    pub fn open(options: StreamOptions, members: Vec<Member>, start: Start, filter: TableFilter) -> Self {
        let table_filter = filter.clone();
        let event_filter = EventFilter::new(move |event| match event {
            // The table filter below has already skipped the rows of other tables.
            Event::Transaction(txn) => (!txn.changes.is_empty()).then_some(Event::Transaction(txn)),
            Event::Ddl(_) => filter_event(event, &filter),
        });
        let event_filter =
            event_filter.with_table_filter(move |schema, table| table_filter.allows(schema, table));
        Self::open_with(options, members, start, event_filter)
    }

    /// Like [`EventStream::open`], with a filter of your own.
    pub fn open_with(
        options: StreamOptions,
        members: Vec<Member>,
        start: Start,
        mut filter: EventFilter,
    ) -> Self {
        let schema = SchemaFetcher::new(options.cluster, members.clone())
            .with_options(options.connect.clone(), SchemaStart::of(start), options.schema_source.clone())
            .with_only_tables(options.only_schema_of.clone())
            .with_stored_histories(options.stored_histories.clone());
        let mut interpreter = Interpreter::new(start);
        interpreter.move_ddls_early(options.after);
        interpreter.set_unknown_ddl(options.unknown_ddl);
        interpreter.set_virtual_values(options.virtual_values);
        if let Some(wants_table) = filter.wants_table.take() {
            interpreter.set_table_filter(wants_table);
        }
        let (skipped_commits, highest_commit_ts) = (options.skipped_commits.clone(), options.after);
        let through = options.through;
        let event_budget = ByteBudget::new(options.memory_budget / 4 * 3);
        let options = StreamOptions { memory_budget: options.memory_budget / 4, ..options };
        let stream = MergedStream::with_spool(options, members);
        EventStream {
            status: stream.status(),
            stream,
            schema,
            interpreter,
            filter,
            fetched_version: SchemaVersion(-1),
            schema_grown: false,
            decoding: None,
            skipped_commits,
            highest_commit_ts,
            schema_before_highest: SchemaVersion(0),
            event_budget,
            decoded_batch: None,
            through,
            before_early_ddl: None,
        }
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
                let (permit, bytes) = (&mut decoded_batch.event_permit, decoded_batch.memory_bytes);
                if !self.event_budget.try_reserve(permit, bytes) {
                    *self.status.other_wait.lock() =
                        "the destination, which has not applied the events in memory yet".to_owned();
                    self.event_budget.reserve(permit, bytes).await;
                    self.status.other_wait.lock().clear();
                }
                return Ok(self.decoded_batch.take().unwrap_or_default());
            }
            if self.decoding.is_none() {
                let batch = self.stream.next().await?;
                self.interpreter.decode_ahead(batch.records.iter().map(|record| &record.payload));
                self.decoding = Some(BatchInProgress::new(batch));
            }
            match self.decode_records()? {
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

    /// Decodes records until the batch is done, or until something else must happen first.
    fn decode_records(&mut self) -> Result<NextAction, Error> {
        let Some(decoding) = &mut self.decoding else { return Ok(NextAction::FinishBatch) };
        while let Some(record) = decoding.batch.records.get(decoding.next_index) {
            let commit_ts = record.commit_ts;
            if commit_ts > self.highest_commit_ts {
                self.highest_commit_ts = commit_ts;
                self.schema_before_highest = self.interpreter.schema_version();
            }
            self.interpreter.set_next_stop(
                self.skipped_commits.next_above(commit_ts).into_iter().chain(self.through).min(),
            );
            if decoding.batch.spool_files.contains_key(&decoding.next_index) {
                return self.decode_large();
            }
            let skip = self.skipped_commits.contains(commit_ts);
            let record_is_ddl = skip && record.body().is_ok_and(|body| body.ddl_job_id > 0);
            let doubts = &mut decoding.decoded.remarks.doubts;
            let missing_schema =
                match interpret_record(&mut self.interpreter, record, skip.then_some(doubts))? {
                    Interpreted::EarlyIndexDrop(ddl) => {
                        self.add_early_ddl(ddl);
                        return Ok(NextAction::Yield);
                    }
                    Interpreted::Event(event) => {
                        if skip {
                            decoding
                                .decoded
                                .remarks
                                .doubts
                                .extend(doubts_of_skip(&mut self.interpreter, &event));
                        }
                        let event = (self.filter.filter_event)(event);
                        match if skip { event.and_then(without_effect) } else { event } {
                            Some(event) => {
                                decoding.decoded.memory_bytes += memory_of(&event);
                                decoding.decoded.events.push(event);
                            }
                            None => decoding.decoded.skipped_count += 1,
                        }
                        None
                    }
                    Interpreted::Skipped(reason) => {
                        tracing::debug!(%commit_ts, ?reason, "skipped");
                        decoding.decoded.skipped_count += 1;
                        None
                    }
                    Interpreted::NeedVersion(version)
                        if skip
                            && decoding
                                .wait_for_schema(MissingSchema::Version(version), commit_ts)
                                .since
                                .elapsed()
                                >= SKIPPED_VERSION_TIMEOUT
                            && !record_is_ddl =>
                    {
                        decoding
                            .decoded
                            .remarks
                            .doubts
                            .push(unreadable_skip(commit_ts, "its schema is missing"));
                        decoding.decoded.skipped_count += 1;
                        None
                    }
                    Interpreted::NeedVersion(version) => Some(MissingSchema::Version(version)),
                    // A skipped DDL still changes the schema, so its job is needed. Only if the job does not come in time, go on without it.
                    Interpreted::NeedJob(job)
                        if skip
                            && decoding
                                .wait_for_schema(MissingSchema::Job(job), commit_ts)
                                .since
                                .elapsed()
                                >= SKIPPED_JOB_TIMEOUT =>
                    {
                        decoding
                            .decoded
                            .remarks
                            .doubts
                            .push(unreadable_skip(commit_ts, "its DDL job is missing"));
                        decoding.decoded.skipped_count += 1;
                        None
                    }
                    Interpreted::NeedJob(job) => Some(MissingSchema::Job(job)),
                };
            match missing_schema {
                Some(missing) => {
                    return Ok(NextAction::FetchSchema(decoding.wait_for_schema(missing, commit_ts)));
                }
                None => decoding.finish_record(),
            }
        }
        Ok(NextAction::FinishBatch)
    }

    /// Decodes the next chunk of a large transaction.
    fn decode_large(&mut self) -> Result<NextAction, Error> {
        let Some(decoding) = &mut self.decoding else { return Ok(NextAction::Yield) };
        let index = decoding.next_index;
        let (Some(record), Some(spool_file)) =
            (decoding.batch.records.get_mut(index), decoding.batch.spool_files.get(&index))
        else {
            return Ok(NextAction::Yield);
        };
        let (start_ts, commit_ts) = (record.start_ts, record.commit_ts);
        let interpret_error = |source| Error::InvalidRecord { commit_ts, source: Box::new(source) };
        let begin_large = |interpreter: &mut Interpreter| {
            let payload = Arc::<Spool>::clone(spool_file);
            interpreter.begin_large(start_ts, commit_ts, payload).map_err(interpret_error)
        };
        let Some(large) = &mut decoding.large else {
            let skip = self.skipped_commits.contains(commit_ts);
            let begun = match begin_large(&mut self.interpreter) {
                Err(error) if skip => {
                    decoding.decoded.remarks.doubts.push(unreadable_skip(commit_ts, &error.to_string()));
                    decoding.skip_record();
                    return Ok(NextAction::Yield);
                }
                begun => begun?,
            };
            match begun {
                InterpretedLarge::Rows(large) if skip => {
                    let tables = self.interpreter.tables_of(&large);
                    decoding.decoded.remarks.doubts.extend(skipped_tables(
                        &mut self.interpreter,
                        tables.iter(),
                        commit_ts,
                    ));
                    decoding.skip_record();
                }
                InterpretedLarge::NeedVersion(version) => {
                    let missing = MissingSchema::Version(version);
                    return Ok(NextAction::FetchSchema(decoding.wait_for_schema(missing, commit_ts)));
                }
                InterpretedLarge::EarlyIndexDrop(ddl) => {
                    self.add_early_ddl(ddl);
                    return Ok(NextAction::Yield);
                }
                InterpretedLarge::NoRows => {
                    let mut payload = vec![0; spool_file.len() as usize];
                    spool_file.read_at(0, &mut payload).map_err(Error::spool_failed)?;
                    record.payload = payload.into();
                    decoding.batch.spool_files.remove(&index);
                }
                InterpretedLarge::Rows(large) if self.filter.excludes_transaction.is_some() => {
                    decoding.large = Some(LargeInProgress::Filtering(large));
                }
                InterpretedLarge::Rows(large) => decoding.large = Some(LargeInProgress::Returning(large)),
            }
            // Return the events before this transaction first.
            return Ok(decoding.return_or_yield());
        };
        match large {
            LargeInProgress::Filtering(txn) => match self
                .interpreter
                .next_chunk(txn)
                .map_err(interpret_error)?
            {
                Some((chunk, _)) => {
                    if self.filter.excludes_transaction.as_mut().is_some_and(|excludes| excludes(&chunk)) {
                        decoding.skip_record();
                    }
                }
                None => match begin_large(&mut self.interpreter)? {
                    InterpretedLarge::Rows(large) => decoding.large = Some(LargeInProgress::Returning(large)),
                    InterpretedLarge::EarlyIndexDrop(ddl) => {
                        decoding.large = None;
                        self.add_early_ddl(ddl);
                    }
                    InterpretedLarge::NeedVersion(_) | InterpretedLarge::NoRows => decoding.large = None,
                },
            },
            LargeInProgress::Returning(txn) => {
                match self.interpreter.next_chunk(txn).map_err(interpret_error)? {
                    Some((chunk, bytes)) => {
                        let is_last_chunk = chunk.chunk.through.is_none();
                        if let Some(event) = (self.filter.filter_event)(Event::Transaction(chunk)) {
                            decoding.decoded.memory_bytes += bytes + memory_of(&event);
                            decoding.decoded.events.push(event);
                        }
                        if is_last_chunk {
                            decoding.finish_record();
                        }
                        return Ok(decoding.return_or_yield());
                    }
                    // The transaction has no rows.
                    None => decoding.finish_record(),
                }
            }
        }
        Ok(NextAction::Yield)
    }

    /// Adds a DDL that comes before the current record.
    fn add_early_ddl(&mut self, ddl: Ddl) {
        let Some(BatchInProgress { decoded, .. }) = &mut self.decoding else { return };
        let skip = !ddl.early_index_drop && self.skipped_commits.contains(ddl.commit_ts);
        if !ddl.early_index_drop {
            self.before_early_ddl
                .get_or_insert((ddl.commit_ts.ts().prev().into(), self.schema_before_highest));
        }
        let event = Event::Ddl(ddl);
        if skip {
            decoded.remarks.doubts.extend(doubts_of_skip(&mut self.interpreter, &event));
        }
        let event = (self.filter.filter_event)(event);
        decoded.events.extend(if skip { event.and_then(without_effect) } else { event });
    }

    /// Returns the events that are decoded so far. The rest of the batch follows.
    fn take_decoded_events(&mut self) -> Option<EventBatch> {
        let decoding = self.decoding.as_mut()?;
        let mut batch = std::mem::take(&mut decoding.decoded);
        batch.complete_through = decoding.complete_through();
        self.add_schema_state(&mut batch);
        Some(batch)
    }

    /// Returns the rest of the batch.
    fn finish_batch(&mut self) -> Option<EventBatch> {
        let decoding = self.decoding.take()?;
        let mut batch = decoding.decoded;
        batch.complete_through = decoding.batch.complete_through;
        batch.is_last = decoding.batch.is_last;
        self.add_schema_state(&mut batch);
        Some(batch)
    }

    /// Adds the state of the schema at `complete_through`.
    fn add_schema_state(&mut self, batch: &mut EventBatch) {
        batch.has_events_above = self.highest_commit_ts > batch.complete_through;
        // A reader that restarts at `complete_through` gets the DDLs above it again, so it must start with the schema before them.
        batch.schema_version = match batch.has_events_above {
            true => self.schema_before_highest,
            false => self.interpreter.schema_version(),
        };
        // A reader that restarted between an early DDL and its record would get the DDL again, at another place.
        if let Some((before, schema_version)) = self.before_early_ddl {
            if batch.is_last
                || !self.interpreter.is_inside_ddl(batch.complete_through) && !batch.has_events_above
            {
                self.before_early_ddl = None;
            } else if batch.complete_through > before {
                (batch.complete_through, batch.schema_version, batch.has_events_above) =
                    (before, schema_version, true);
            }
        }
        batch.remarks.append(self.interpreter.take_remarks());
        if std::mem::take(&mut self.schema_grown) {
            batch.recovered_later =
                self.interpreter.history().recovered_tables().map(|(table, _)| table).collect();
        }
    }

    /// Asks once for a missing part of the schema. The next attempt to decode the record shows whether that was enough.
    async fn fetch_schema(&mut self, schema_wait: SchemaWait) -> Result<(), Error> {
        let answer = match schema_wait.missing {
            MissingSchema::Version(version) => self
                .schema
                .versions(self.fetched_version, version, SCHEMA_ANSWER_TIMEOUT)
                .await
                .map(|(objects, complete)| (objects, complete, complete >= version)),
            MissingSchema::Job(job) => self.schema.job(job, SCHEMA_ANSWER_TIMEOUT).await.map(|objects| {
                let found = objects.is_some();
                (objects.unwrap_or_default(), self.fetched_version, found)
            }),
        };
        let found = match answer {
            Ok((objects, complete, found)) => {
                self.interpreter
                    .add_schema_objects(objects, complete.max(SchemaVersion(0)))
                    .map_err(|source| Error::InvalidSchemaHistory { source: Box::new(source) })?;
                if let Some(omitted) = self.schema.omitted.take() {
                    self.interpreter.set_omitted(omitted);
                }
                self.fetched_version = self.fetched_version.max(complete);
                self.schema_grown = true;
                found
            }
            Err(error) if error.is_retryable() => {
                tracing::debug!(%error, "no pump has the needed schema yet");
                false
            }
            Err(error @ (Error::SchemaHistoryEnds { .. } | Error::DdlJobMissing { .. })) => {
                return Err(Error::RecordWithoutSchema {
                    commit_ts: schema_wait.commit_ts,
                    source: Box::new(error),
                });
            }
            Err(error) => return Err(error),
        };
        if let Some(decoding) = &mut self.decoding
            && let Some(schema_wait) = &mut decoding.schema_wait
        {
            schema_wait.pumps_asked = true;
        }
        if found && !schema_wait.pumps_asked {
            self.status.other_wait.lock().clear();
            return Ok(());
        }
        self.report_and_pause(schema_wait).await
    }

    async fn report_and_pause(&mut self, mut schema_wait: SchemaWait) -> Result<(), Error> {
        let waited = schema_wait.since.elapsed();
        let missing_schema = match schema_wait.missing {
            MissingSchema::Version(version) => format!("schema version {version}"),
            MissingSchema::Job(job) => format!("DDL job {job}"),
        };
        let wait_reason = format!(
            "{missing_schema}, which the record at commit_ts {} needs and no pump has yet",
            schema_wait.commit_ts
        );
        if schema_wait.last_logged.elapsed() >= LOG_INTERVAL {
            tracing::warn!(waited_s = waited.as_secs(), commit_ts = %schema_wait.commit_ts, missing_schema, "waiting for the schema of the next record: no pump has it yet");
            schema_wait.last_logged = Instant::now();
            schema_wait.pumps_asked = true;
            if let Some(decoding) = &mut self.decoding {
                decoding.schema_wait = Some(schema_wait);
            }
        }
        *self.status.other_wait.lock() = wait_reason;
        pause_before_retry().await;
        Ok(())
    }
}

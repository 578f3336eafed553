//! Applies restored events to a database and persists the progress there, so that the restore can
//! resume after a crash.

use std::time::Duration;

use binlog_catalog::{Event, Transaction};
use binlog_error::Error;
use binlog_formats::files::has_definition;
use binlog_pump_client::EventBatch;
use binlog_range::{CheckedRange, RangeFeed};
use binlog_sink::{Checkpoint, Doubts, TableMapper, with_ttl_off};
use binlog_types::{CommitTs, SchemaVersion, SourceGap, TableId, local_time};
use tokio::time::Instant;

use super::net_writer::NetWriter;
use super::range_start::RangeStart;
use super::settings::RestoreSettings;
use super::sink_queue::{self, SinkQueue};
use super::state::{RestoreState, ResumePoint};
use super::table::{RestoreRow, RestoreTable, Stage};

/// Save the checkpoint this often, and before and after each DDL.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct DatabaseWriter {
    queue: SinkQueue,
    /// Reduces the changes to one write per row. `None` if changes are applied one by one, for
    /// example with `-replay`.
    net_writer: Option<NetWriter>,
    restore_table: RestoreTable,
    resume_point: ResumePoint,
    /// Maps rows to the destination's tables. Only set if events may lack table definitions.
    table_mapper: Option<TableMapper>,
    reads_files: bool,
    /// An interrupted run may have executed the next DDL already.
    next_ddl_may_have_run: bool,
    schema_version: SchemaVersion,
    saved_at: Instant,
}

impl DatabaseWriter {
    /// Starts or resumes the restore of `range`.
    pub(crate) async fn open(
        settings: &RestoreSettings,
        mut state: RestoreState,
        mut resume_point: ResumePoint,
        range: &CheckedRange,
    ) -> Result<Self, Error> {
        let mut sink = resume_point.start(&mut state, settings, range).await?;
        if let RangeFeed::Files(files) = &range.feed {
            let find = async {
                sink.expect_recovery(files.recovered_tables(range.range).await?);
                Ok::<_, Error>(())
            };
            state.restore_table.keep_lock_during(find).await?;
        }
        let table_mapper = if settings.range.source.may_lack_definitions() {
            let mapper = TableMapper::open(&state.destination, settings.old_collations).await?;
            Some(mapper.with_doubts(sink.doubts().clone()))
        } else {
            None
        };
        let start = range.range.after;
        if resume_point.is_resumed && start > range.requested_range.after {
            tracing::info!(
                "resuming an interrupted restore: everything up to {start} ({}) is already \
                 restored (-restart starts over)",
                local_time(start.ts())
            );
        } else if resume_point.is_resumed {
            tracing::info!(
                "resuming an interrupted restore, which had not completed any part of the range"
            );
        }
        let net_writer = settings
            .writes_net_changes()
            .then(|| NetWriter::new(settings.row_memory(), start, sink.applied_keyless()));
        Ok(DatabaseWriter {
            queue: SinkQueue::new(sink, start),
            net_writer,
            restore_table: state.restore_table,
            table_mapper,
            reads_files: matches!(range.feed, RangeFeed::Files(_)),
            next_ddl_may_have_run: resume_point.is_resumed,
            schema_version: resume_point.schema_version,
            saved_at: Instant::now(),
            resume_point,
        })
    }

    pub(crate) fn doubts(&self) -> Doubts {
        self.queue.sink.doubts().clone()
    }

    pub(crate) async fn save_gaps(&mut self, gaps: &[SourceGap]) -> Result<(), Error> {
        let mut changed = false;
        for gap in gaps {
            changed |= self.resume_point.add_gap(&gap.to_string());
        }
        if changed { self.restore_table.write_row(&self.resume_point.row).await } else { Ok(()) }
    }

    /// Saves the commit_ts of the first event. `-until-next-ddl` needs it: if the restore resumes,
    /// it must know whether this event is already restored.
    pub(crate) async fn save_first_event(&mut self, commit_ts: CommitTs) -> Result<(), Error> {
        self.resume_point.row.first_event = Some(commit_ts);
        self.restore_table.write_row(&self.resume_point.row).await
    }

    /// Keeps the rows of tables that the range drops and recovers later.
    pub(crate) fn keep_rows_of_recovered_tables(&mut self, tables: Vec<TableId>) {
        if let Some(net_writer) = &mut self.net_writer {
            net_writer.keep_rows_of_recovered_tables(&tables);
        }
        self.queue.sink.expect_recovery(tables);
    }

    /// Adopts the rows that were collected while the destination was checked. Call this before
    /// [`DatabaseWriter::apply`].
    pub(crate) fn add_range_start(&mut self, range_start: RangeStart) {
        self.keep_rows_of_recovered_tables(range_start.recovered_later);
        self.queue.sink.add_remarks(range_start.remarks);
        self.schema_version = self.schema_version.max(range_start.schema_version);
        if let Some(net_writer) = &mut self.net_writer {
            net_writer.add_range_start(range_start.images);
        }
    }

    /// Applies a batch in the background. Once it is durable, everything at or below `through` is
    /// restored.
    pub(crate) async fn apply(
        &mut self,
        mut batch: EventBatch,
        through: CommitTs,
    ) -> Result<(), Error> {
        self.schema_version = self.schema_version.max(batch.schema_version);
        self.queue.sink.add_remarks(std::mem::take(&mut batch.remarks));
        let events = std::mem::take(&mut batch.events);
        if self.reads_files {
            events.iter().for_each(|event| self.warn_of_ttl(event));
        }
        let has_ddl = events.iter().any(|event| matches!(event, Event::Ddl(_)));
        if self.table_mapper.is_some() {
            self.apply_file_events(events, batch, through).await?;
        } else if let Some(net_writer) = &mut self.net_writer {
            self.restore_table
                .keep_lock_during(net_writer.apply(&mut self.queue, events, batch, through))
                .await?;
        } else {
            sink_queue::submit(&mut self.queue, events, batch, through).await?;
        }
        if has_ddl || self.saved_at.elapsed() >= SAVE_INTERVAL {
            sink_queue::update_progress(&mut self.queue).await?;
            self.save_checkpoint(self.queue.durable(), Stage::Started).await?;
        }
        Ok(())
    }

    pub(crate) fn is_writing(&self) -> bool {
        self.queue.unfinished() > 0
    }

    pub(crate) async fn wait_for_progress(&mut self) -> Result<(), Error> {
        self.queue.wait_for_progress().await.map(drop).map_err(Error::sink(self.queue.durable()))
    }

    /// Writes all rows that are collected. `position` is the end of the range.
    pub(crate) async fn write_collected_rows(&mut self, position: CommitTs) -> Result<(), Error> {
        match &mut self.net_writer {
            Some(net_writer) => {
                self.restore_table
                    .keep_lock_during(net_writer.write_all(&mut self.queue, position))
                    .await
            }
            None => Ok(()),
        }
    }

    /// Returns the position up to which everything is restored. `None` without a `NetWriter`: then
    /// every batch goes straight to the sink, and will be durable shortly.
    pub(crate) fn restored_through(&self) -> Option<CommitTs> {
        self.net_writer.as_ref().map(|_| self.queue.durable())
    }

    /// Applies events of binlog files. Rows without a definition are mapped to the destination's
    /// tables, and a DDL without schema changes is executed as text.
    async fn apply_file_events(
        &mut self,
        events: Vec<Event>,
        batch: EventBatch,
        through: CommitTs,
    ) -> Result<(), Error> {
        let mut rows = Vec::new();
        for event in events {
            match event {
                Event::Transaction(txn) if !txn.changes.iter().all(has_definition) => {
                    let Some(mapper) = &mut self.table_mapper else { continue };
                    let start_ts = txn.start_ts;
                    let mapped = mapper.map_transaction(txn).await?;
                    rows.push(Event::Transaction(Transaction { start_ts, ..mapped }));
                }
                Event::Transaction(_) => rows.push(event),
                Event::Ddl(ref ddl) if !ddl.changes.is_empty() => {
                    // The mapper may need the new table for the next row.
                    let before = ddl.commit_ts.ts().prev().into();
                    rows.push(event);
                    sink_queue::submit(
                        &mut self.queue,
                        std::mem::take(&mut rows),
                        EventBatch::default(),
                        before,
                    )
                    .await?;
                    sink_queue::finish_batches(&mut self.queue).await?;
                    if let Some(mapper) = &mut self.table_mapper {
                        mapper.forget_tables();
                    }
                }
                Event::Ddl(ddl) => {
                    // Save the checkpoint right before and after the DDL. Then a crash leaves at
                    // most this statement in doubt.
                    let before = ddl.commit_ts.ts().prev().into();
                    sink_queue::submit(
                        &mut self.queue,
                        std::mem::take(&mut rows),
                        EventBatch::default(),
                        before,
                    )
                    .await?;
                    sink_queue::finish_batches(&mut self.queue).await?;
                    self.save_checkpoint(before, Stage::Started).await?;
                    if let Some(mapper) = &mut self.table_mapper {
                        mapper.run_ddl(&ddl, self.next_ddl_may_have_run).await?;
                        self.queue.sink.reread_tables();
                    }
                    self.queue.pass(ddl.commit_ts);
                    self.save_checkpoint(ddl.commit_ts, Stage::Started).await?;
                }
            }
            self.next_ddl_may_have_run = false;
        }
        sink_queue::submit(&mut self.queue, rows, batch, through).await
    }

    /// Files do not say whether their pumps captured.
    fn warn_of_ttl(&self, event: &Event) {
        let Event::Ddl(ddl) = event else { return };
        if with_ttl_off(&ddl.query) == ddl.query {
            return;
        }
        let text = format!(
            "a table has a TTL, whose deletes the files do not include unless the pumps ran with \
             -capture: {}",
            binlog_sql_client::shorten_sql(&ddl.query)
        );
        tracing::warn!("{text}");
        self.queue.sink.doubts().add_omission(text);
    }

    /// Saves the checkpoint. Only the checkpoint of a finished restore is marked as consistent.
    async fn save_checkpoint(&mut self, commit_ts: CommitTs, stage: Stage) -> Result<(), Error> {
        self.saved_at = Instant::now();
        let consistent = stage == Stage::Finished;
        let checkpoint = Checkpoint { commit_ts, schema_version: self.schema_version, consistent };
        self.restore_table.keep_lock().await?;
        self.queue.sink.save_checkpoint(checkpoint).await.map_err(Error::sink(commit_ts))
    }

    /// Ends a complete restore. `position` is the end of the range.
    pub(crate) async fn finish(mut self, position: CommitTs) -> Result<(), Error> {
        sink_queue::finish_batches(&mut self.queue).await?;
        self.save_checkpoint(position, Stage::Finished).await?;
        self.queue.sink.close().await.map_err(|source| Error::Sink { position, source })?;
        if let Some(mapper) = self.table_mapper {
            mapper.close().await;
        }
        let row = RestoreRow { stage: Stage::Finished, through: position, ..self.resume_point.row };
        self.restore_table.finish(&row).await
    }

    /// Closes the writer after an error. Restored data stays, and running the same command again
    /// resumes the restore.
    pub(crate) async fn abandon(self) {
        if let Err(error) = self.queue.sink.close().await {
            tracing::warn!(%error, "closing the downstream failed as well");
        }
        self.restore_table.close().await;
    }
}

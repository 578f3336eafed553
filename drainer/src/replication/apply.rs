//! The apply stage: submits events to the sink, which writes them downstream, and saves the
//! checkpoint.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::Event;
use binlog_formats::messages::Decoded;
use binlog_pump_client::EventBatch;
use binlog_replica_sync::{PauseOutcome, PauseQueue, PauseRequest};
use binlog_sink::{Checkpoint, Sink, SinkQueue};
use binlog_types::{CommitTs, Doubt, DoubtCause, SchemaVersion};
use prometheus::HistogramTimer;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use crate::Error;
use crate::context::Context;
use crate::relay::{self, Blocking, Ready};
use crate::replication::halt_on_suspect;
use crate::replication::imports::ImportCursor;
use crate::settings::destination::Output;

/// The shortest time between two checkpoints, except after a DDL.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of batches in one submission. The sink combines their changes.
const MAX_SUBMITTED_BATCHES: usize = 16;
/// No more batches are added once a submission has this many row changes. Small submissions are
/// faster: the sink applies one while it prepares the next.
const MAX_SUBMITTED_ROWS: usize = 20_000;
/// No more batches are added once a submission uses `memory_budget / BUDGET_DIVISOR` bytes.
const BUDGET_DIVISOR: usize = 8;
/// The maximum number of in-flight submissions while events are read back from the relay log. These
/// are not covered by the memory budget.
const MAX_SUBMISSIONS_FROM_LOG: usize = 3;

/// Events that the sink has received and not applied yet.
struct SubmittedEvents {
    has_ddl: bool,
    /// Keeps the events' memory reserved until they are durable.
    _batches: Vec<EventBatch>,
    /// Measures the time until the events are durable.
    timer: Option<HistogramTimer>,
}

pub(crate) struct Applier {
    context: Arc<Context>,
    queue: SinkQueue<Checkpoint, SubmittedEvents>,
    relay: Option<Blocking<relay::Writer>>,
    /// The checkpoint as last saved downstream.
    saved: Checkpoint,
    saved_at: Instant,
    /// Whether the last events that the sink received end within a transaction.
    is_mid_transaction: bool,
    /// Whether a pause timed out waiting for the oldest submission, such as a long DDL.
    has_slow_submission: bool,
    /// Receives the position from which a new drainer starts.
    start_position: mpsc::Receiver<CommitTs>,
    /// The reasons of the suspect flags that this run has raised for missing binlogs. Each is
    /// raised only once.
    reported_gaps: HashSet<String>,
    imports: ImportCursor,
}

impl Applier {
    /// Continues from `checkpoint`, or from the position that `start_position` delivers.
    pub(crate) fn new(
        context: Arc<Context>,
        sink: Sink,
        relay: Option<Blocking<relay::Writer>>,
        checkpoint: Option<Checkpoint>,
        start_position: mpsc::Receiver<CommitTs>,
    ) -> Self {
        let saved = Checkpoint { consistent: false, ..checkpoint.unwrap_or_default() };
        Applier {
            context,
            queue: SinkQueue::new(sink, saved),
            relay,
            saved,
            saved_at: Instant::now(),
            is_mid_transaction: false,
            has_slow_submission: false,
            start_position,
            reported_gaps: HashSet::new(),
            imports: ImportCursor::resuming_at(saved.commit_ts),
        }
    }

    /// Runs until there are no more batches, then saves the checkpoint. After a stop request, keeps
    /// submitting batches for up to `stop_timeout`. The next start fetches any remaining ones
    /// again.
    pub(crate) async fn run(
        mut self,
        mut batches: mpsc::Receiver<EventBatch>,
        pauses: mpsc::Receiver<PauseRequest>,
        stop_timeout: Duration,
    ) -> Result<(), Error> {
        // The downstream is about to change, so the checkpoint must not claim to be consistent
        // after a crash.
        let saved = self.queue.sink.checkpoint().await.map_err(Error::DestinationUnavailable)?;
        if saved.is_some_and(|checkpoint| checkpoint.consistent) {
            self.save_checkpoint().await?;
        }
        let mut pauses = PauseQueue::new(pauses);
        let mut stop_deadline: Option<Instant> = None;
        loop {
            let is_unsaved = self.queue.durable() != self.saved;
            // The sink is blocked on its uploads, for example during an object storage outage.
            let is_stalled = self.queue.unfinished() == 0 && !self.can_submit();
            self.context.set_destination_busy(is_stalled || self.queue.unfinished() > 0);
            let after = self.queue.durable().commit_ts;
            self.context.metrics.set_queue_sizes(
                batches.len(),
                self.queue.sink.unfinished_jobs(),
                self.context.settings.workers,
            );
            let checkpoint_at = self.saved_at + CHECKPOINT_INTERVAL;
            let has_caught_up = batches.is_empty() && self.queue.unfinished() == 0;
            tokio::select! {
                biased;
                // Save the first position before applying anything. Otherwise, after a failure, the
                // next start would begin at a later position and skip events.
                Some(start) = self.start_position.recv() => {
                    self.queue.pass(Checkpoint { commit_ts: start, ..Checkpoint::default() });
                    self.save_checkpoint().await?;
                }
                () = tokio::time::sleep_until(checkpoint_at), if is_unsaved || is_stalled => {
                    self.save_checkpoint().await?;
                }
                () = self.context.stop.cancelled(), if is_stalled => break,
                () = pauses.wait_until_due(has_caught_up), if self.can_pause() => {
                    let paused_at = Instant::now();
                    self.pause(&mut pauses).await?;
                    let has_delayed = !batches.is_empty();
                    pauses.resume(if has_delayed { paused_at.elapsed() } else { Duration::ZERO });
                }
                finished = self.queue.wait_for_progress(), if self.queue.unfinished() > 0 => {
                    let finished = finished.map_err(|source| Error::ApplyFailed { after, source })?;
                    self.finish_events(finished).await?;
                }
                received = batches.recv(), if self.can_submit() => {
                    let Some(first_batch) = received else { break };
                    if self.context.stop.is_cancelled() {
                        let deadline = *stop_deadline.get_or_insert(Instant::now() + stop_timeout);
                        if Instant::now() >= deadline {
                            break;
                        }
                    }
                    let max_bytes = self.context.settings.memory_budget / BUDGET_DIVISOR;
                    let ready = take_ready_batches(first_batch, &mut batches, max_bytes);
                    if !Box::pin(self.imports.wait(&self.context, &ready)).await {
                        break;
                    }
                    self.submit(ready).await?;
                }
            }
        }
        drop(batches);
        if let Some(relay) = &mut self.relay {
            relay.run(relay::Writer::remove_held_events).await?;
        }
        self.wait_for_sink(0).await?;
        if self.queue.durable().commit_ts > CommitTs::ZERO {
            let consistent = !self.is_mid_transaction
                && !self.queue.sink.doubts().has_quarantined_tables()
                && !self.is_behind_an_earlier_run();
            self.write_checkpoint(Checkpoint { consistent, ..self.queue.durable() }).await?;
        }
        let after = self.queue.durable().commit_ts;
        self.queue.sink.close().await.map_err(|source| Error::ApplyFailed { after, source })
    }

    /// Whether an earlier run may have applied changes beyond the current position.
    fn is_behind_an_earlier_run(&self) -> bool {
        let sink = &self.queue.sink;
        let (progress, _) = sink.applied_keyless();
        self.queue.durable().commit_ts < sink.consistent_from().max(progress.commit_ts)
    }

    fn can_pause(&self) -> bool {
        !self.is_mid_transaction && !self.has_slow_submission && !self.context.stop.is_cancelled()
    }

    /// Grants a pause of replication, unless a slow or locked table would hold up the other tables.
    async fn pause(&mut self, pauses: &mut PauseQueue) -> Result<(), Error> {
        while self.queue.unfinished() > 0 {
            let after = self.queue.durable().commit_ts;
            let Ok(finished) = timeout(pauses.patience(), self.queue.wait_for_progress()).await
            else {
                self.has_slow_submission = true;
                pauses.postpone();
                return Ok(());
            };
            let finished = finished.map_err(|source| Error::ApplyFailed { after, source })?;
            self.finish_events(finished).await?;
        }
        if self.queue.durable() != self.saved {
            self.save_checkpoint().await?;
        }
        match pauses.grant(self.queue.durable().commit_ts, self.queue.sink.writer()).await {
            PauseOutcome::Untouched => {}
            PauseOutcome::Swapped => self.queue.sink.reread_tables(),
            PauseOutcome::Unknown => return Err(Error::SwapUnfinished),
        }
        Ok(())
    }

    fn can_submit(&self) -> bool {
        // A sink for TiDB sometimes has no room until a checkpoint covers its last event. No
        // checkpoint can lie within a transaction, so the remaining chunks must be submitted
        // anyway.
        let is_database = matches!(self.context.settings.destination, Output::Database(_));
        self.queue.sink.has_room()
            || (is_database && self.is_mid_transaction && self.queue.unfinished() == 0)
    }

    /// Submits the events of several batches together. Their memory stays reserved until they are
    /// durable.
    async fn submit(&mut self, mut batches: Vec<EventBatch>) -> Result<(), Error> {
        self.context.set_destination_busy(true);
        let mut events = Vec::new();
        let mut doubts = self.imports.advance(&self.context, &batches, self.queue.sink.doubts())?;
        for batch in &mut batches {
            events.append(&mut batch.events);
            doubts.extend_from_slice(&batch.remarks.doubts);
            let mut remarks = std::mem::take(&mut batch.remarks);
            let settings = &self.context.settings;
            if matches!(settings.destination, Output::Database(_)) && settings.event_filter.sync_ddl
            {
                remarks.doubts.append(&mut remarks.replica_doubts);
            }
            self.queue.sink.add_remarks(self.context.settings.routes.apply_to_remarks(remarks)?);
            self.context.metrics.skipped_events.inc_by(batch.skipped_count);
        }
        let has_upkeep =
            self.context.settings.source.is_some() && self.context.settings.binlog.is_none();
        for event in &events {
            if has_upkeep && let Event::Ddl(ddl) = event {
                self.context.tables.follow(ddl)?;
            }
        }
        self.context.settings.routes.apply(&mut events)?;
        if matches!(self.context.settings.destination, Output::Files(_)) {
            // A gap's suspect flag must be written to the files before the events that follow the
            // gap.
            self.doubt_missing_binlogs(self.saved.commit_ts);
        }
        let Some(last_batch) = batches.last() else { return Ok(()) };
        let complete_through = last_batch.complete_through;
        let schema_version = last_batch.schema_version;
        self.is_mid_transaction = last_batch.has_events_above;
        if let Some(doubt) = self.doubt_to_stop_at(doubts, &events).await? {
            events.retain(|event| event.commit_ts() < doubt.since);
            // Clients learn of this position, but it never becomes the checkpoint.
            let last = events.last().map_or(CommitTs::ZERO, Event::commit_ts);
            self.submit_events(events, last.min(complete_through), SchemaVersion(0), batches)
                .await?;
            return Err(Error::InDoubt(doubt));
        }
        // The relay log drops a skipped DDL, so the sink never sees it. Make the sink reread the
        // tables, because the operator may have run the DDL by hand.
        let is_skipped_ddl =
            |event: &Event| matches!(event, Event::Ddl(ddl) if ddl.changes.is_empty());
        if self.relay.is_some() && events.iter().any(is_skipped_ddl) {
            self.wait_for_sink(0).await?;
            self.queue.sink.reread_tables();
        }
        if let Some(relay) = &mut self.relay {
            events = match relay.run(move |log| log.write(events, complete_through)).await? {
                Ready::Events(events) => events,
                Ready::InLog(reader) => {
                    self.submit_from_log(Blocking::from(*reader)).await?;
                    Vec::new()
                }
            };
        }
        self.submit_events(events, complete_through, schema_version, batches).await
    }

    /// Returns the first suspect flag before which the MySQL binlog must halt. Other downstream
    /// types never halt for a suspect table.
    async fn doubt_to_stop_at(
        &mut self,
        mut doubts: Vec<Doubt>,
        events: &[Event],
    ) -> Result<Option<Doubt>, Error> {
        let context = Arc::clone(&self.context);
        let Some(settings) = &context.settings.binlog else {
            return Ok(None);
        };
        let after = self.saved.commit_ts;
        doubts.extend(self.doubt_missing_binlogs(after));
        let numbering = self.context.binlog_tail.borrow().numbering;
        let checked =
            halt_on_suspect::check(&mut self.queue.sink, doubts, events, settings, numbering).await;
        checked.map_err(|source| Error::ApplyFailed { after, source })
    }

    /// Submits the events that the relay log has held back, such as the events of a large
    /// transaction. Does not move the position.
    async fn submit_from_log(&mut self, mut reader: Blocking<relay::Reader>) -> Result<(), Error> {
        loop {
            let events = reader.run(|reader| Ok(reader.next_events()?)).await?;
            if events.is_empty() {
                return Ok(());
            }
            self.wait_for_sink(MAX_SUBMISSIONS_FROM_LOG - 1).await?;
            let events = events.into_iter().map(Decoded::into_event).collect();
            self.submit_events(events, CommitTs::ZERO, SchemaVersion(0), Vec::new()).await?;
        }
    }

    async fn submit_events(
        &mut self,
        events: Vec<Event>,
        complete_through: CommitTs,
        schema_version: SchemaVersion,
        batches: Vec<EventBatch>,
    ) -> Result<(), Error> {
        let last_ddl = events.iter().rfind(|event| matches!(event, Event::Ddl(_)));
        if let Some(ddl) = last_ddl {
            *self.context.last_ddl.lock() = ddl.commit_ts();
        }
        let has_ddl = last_ddl.is_some();
        let timer = (!events.is_empty()).then(|| self.context.metrics.apply_duration.start_timer());
        self.context.metrics.count_events(&events);
        let after = self.queue.durable().commit_ts;
        let through = Checkpoint { commit_ts: complete_through, schema_version, consistent: false };
        let kept = SubmittedEvents { has_ddl, _batches: batches, timer };
        let submitted = self.queue.submit_through(events, complete_through, through, kept).await;
        if self.queue.unfinished() == 0 {
            self.context.set_applied_through(self.queue.durable().commit_ts);
        }
        submitted.map_err(|source| Error::ApplyFailed { after, source })
    }

    /// Waits until at most `max_unfinished` submissions are not durable.
    async fn wait_for_sink(&mut self, max_unfinished: usize) -> Result<(), Error> {
        while self.queue.unfinished() > max_unfinished {
            let after = self.queue.durable().commit_ts;
            let finished = self.queue.wait_for_progress().await;
            let finished = finished.map_err(|source| Error::ApplyFailed { after, source })?;
            self.finish_events(finished).await?;
        }
        Ok(())
    }

    /// Records that events are durable, and saves the checkpoint if it is due.
    async fn finish_events(&mut self, finished: Vec<SubmittedEvents>) -> Result<(), Error> {
        let mut has_ddl = false;
        for events in finished {
            self.has_slow_submission = false;
            has_ddl |= events.has_ddl;
            if let Some(timer) = events.timer {
                timer.observe_duration();
                self.context.note_applied();
            }
            self.context.set_applied_through(self.queue.durable().commit_ts);
        }
        // The sink sometimes drains completely before it accepts more work. Use that idle time to
        // save the checkpoint.
        let sink_is_idle = self.queue.unfinished() == 0 && !self.queue.sink.has_room();
        let is_due = self.saved_at.elapsed() >= CHECKPOINT_INTERVAL;
        if has_ddl || (self.queue.durable() != self.saved && (is_due || sink_is_idle)) {
            self.save_checkpoint().await?;
        }
        Ok(())
    }

    /// Flags all tables as suspect if the drainer skips missing binlogs above `saved` with an
    /// operator's approval. Returns these flags.
    fn doubt_missing_binlogs(&mut self, saved: CommitTs) -> Vec<Doubt> {
        let state = &self.context.reader_state;
        let gaps = state.accepted_gaps().into_iter().filter(|gap| gap.gap.range.through > saved);
        let gaps = gaps.map(|gap| {
            let range = gap.gap.range;
            (range.after, range.through, format!("an operator has accepted the gap {gap}"))
        });
        let stores = state.lost_stores(saved).into_iter().map(|(pump, range)| {
            let reason = format!("an operator has accepted that pump {pump} has lost its store");
            (range.after, range.through, reason)
        });
        let writes_files = matches!(self.context.settings.destination, Output::Files(_));
        let mut doubts = Vec::new();
        for (since, through, reason) in gaps.chain(stores) {
            let doubt = Doubt::about_all(since, DoubtCause::Gap, reason);
            if self.reported_gaps.insert(doubt.reason.clone()) {
                self.queue.sink.doubts().add(doubt.clone());
                if writes_files {
                    self.queue.sink.doubts().add_period(doubt.clone(), through);
                }
            }
            doubts.push(doubt);
        }
        doubts
    }

    /// Saves the durable position. It is not marked as consistent, because more changes follow.
    async fn save_checkpoint(&mut self) -> Result<(), Error> {
        self.write_checkpoint(Checkpoint { consistent: false, ..self.queue.durable() }).await
    }

    async fn write_checkpoint(&mut self, mut checkpoint: Checkpoint) -> Result<(), Error> {
        self.context.set_destination_busy(true);
        let after = self.saved.commit_ts;
        self.doubt_missing_binlogs(after);
        if let Some(relay) = &mut self.relay {
            checkpoint = relay.run(move |log| log.prepare_checkpoint(after, checkpoint)).await?;
        }
        self.queue
            .sink
            .save_checkpoint(checkpoint)
            .await
            .map_err(|source| Error::ApplyFailed { after, source })?;
        self.saved_at = Instant::now();
        // With a bucket, the checkpoint stays behind until the events are uploaded.
        let saved = self
            .queue
            .sink
            .checkpoint()
            .await
            .map_err(|source| Error::ApplyFailed { after, source })?;
        if let Some(saved) = saved {
            self.saved = Checkpoint { consistent: false, ..saved };
            self.context.set_checkpoint(saved.commit_ts);
        }
        Ok(())
    }
}

/// Takes `first_batch` and the batches that are ready after it, up to about `max_bytes` bytes.
fn take_ready_batches(
    first_batch: EventBatch,
    batches: &mut mpsc::Receiver<EventBatch>,
    max_bytes: usize,
) -> Vec<EventBatch> {
    let count_rows = |batch: &EventBatch| -> usize {
        batch
            .events
            .iter()
            .map(|event| if let Event::Transaction(t) = event { t.changes.len() } else { 1 })
            .sum()
    };
    let mut row_count = count_rows(&first_batch);
    let mut bytes = first_batch.memory_bytes();
    let mut ready_batches = vec![first_batch];
    while ready_batches.len() < MAX_SUBMITTED_BATCHES
        && row_count < MAX_SUBMITTED_ROWS
        && bytes < max_bytes
        && let Ok(next) = batches.try_recv()
    {
        row_count += count_rows(&next);
        bytes += next.memory_bytes();
        ready_batches.push(next);
    }
    ready_batches
}

//! The writer thread. Only this thread builds batches and advances the watermark, up to which
//! readers see records.
//!
//! After each batch, the writer copies the records that the watermark can now cover into the column
//! family `log`, and then shows readers the new watermark. Another thread, the flusher, writes
//! files. If the flusher is two files behind, the writer waits for it.
//!
//! After a stall, the watermark can cover gigabytes at once. The writer copies such a backlog in
//! small steps. Small writes are committed during a step, and large prewrites between two steps.
//! The copy gives way to the flusher, and the writes go on meanwhile.
//!
//! The writer stores the watermark with the next batch. So after a crash, the store may start with
//! a lower watermark than readers saw. That is safe:
//!
//! - Recovery finds every record that readers saw.
//! - The watermark passes these records again once the recovered prewrites have an outcome.
//! - No new commit can arrive at or below the watermark that readers saw, because the oracle gives
//!   out each commit_ts only after the prewrite is acknowledged.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use binlog_types::{CommitTs, Fragment};

use crate::format::keys::commit_key;
use crate::pairing::record::{FinishedRecord, RecordKind};
use crate::rocks::{Cf, Db, Durability};
use crate::shared::Shared;
use crate::write::acks::{PendingAck, Results, WRITER_PANICKED};
use crate::write::backlog_pause::BacklogPause;
use crate::write::bundles;
use crate::write::committer::{BatchEntry, Committer};
use crate::write::flusher::{self, Cycle, Flusher};
use crate::write::log_writer::{LogWriteStats, LogWriter};
use crate::write::pace::{Arrivals, Pace};
use crate::write::queue::{GroupCommitWait, WriterCommand};
use crate::write::round::Round;
use crate::{Error, Prewrite, Write};

/// Even in an idle store, watermark updates slowly fill the write-ahead log. Once they add up to
/// `prewrite_flush_bytes` divided by this number, the writer flushes everything, so that RocksDB
/// can delete the old log. By default, this happens after 5 MiB, or about 70,000 updates.
const WATERMARK_FLUSH_DIVISOR: usize = 32;

/// How often an idle writer with a backlog looks whether the flusher is done.
const FLUSHER_POLL_INTERVAL: Duration = Duration::from_millis(2);

pub(crate) struct Writer {
    shared: Arc<Shared>,
    db: Arc<Db>,
    committer: Committer,
    log_writer: LogWriter,
    flusher: Flusher,
    /// When the flusher last began a cycle.
    last_flush_at: Duration,
    group_wait: GroupCommitWait,
    /// Set if the last step has left a backlog.
    backlog_pause: Option<BacklogPause>,
    /// How much of the present backlog is copied.
    copied_backlog_bytes: usize,
    /// Whether a backlog of more than a file has ended since the last cycle. Its prewrites take
    /// space until their deletions are flushed, and an idle store would not flush for hours.
    has_backlog_to_free: bool,
    pace: Pace,
}

impl Writer {
    pub(crate) fn new(
        shared: Arc<Shared>,
        db: Arc<Db>,
        log_writer: LogWriter,
        flusher: Flusher,
    ) -> Self {
        let committer = Committer::new(Arc::clone(&shared), Arc::clone(&db));
        let last_flush_at = shared.clock.monotonic();
        let group_wait = GroupCommitWait::default();
        let backlog_pause = None;
        Writer {
            shared,
            db,
            committer,
            log_writer,
            flusher,
            last_flush_at,
            group_wait,
            backlog_pause,
            copied_backlog_bytes: 0,
            has_backlog_to_free: false,
            pace: Pace::default(),
        }
    }

    /// Runs until the queue is closed. If the thread panics, for example in a callback, this
    /// poisons the store and refuses all further commands.
    pub(crate) fn run(self) {
        let shared = Arc::clone(&self.shared);
        if catch_unwind(AssertUnwindSafe(|| self.execute_commands())).is_ok() {
            return;
        }
        let error = shared
            .health
            .poison(&Error::Internal { action: "write", message: WRITER_PANICKED.to_owned() });
        loop {
            let commands = shared.queue.take(&mut GroupCommitWait::default());
            if commands.is_empty() {
                return;
            }
            for command in commands {
                // Dropping the other commands delivers an error to their callers.
                if let WriterCommand::Flush(reply) | WriterCommand::Captured { reply, .. } = command
                {
                    let _ = reply.send(Err(error.clone()));
                }
            }
        }
    }

    /// Executes commands until the queue is closed and empty, then flushes everything.
    fn execute_commands(mut self) {
        let mut round = Round::default();
        loop {
            // Deferred commands arrived before the commands in the queue.
            let mut commands = self.committer.take_deferred();
            if commands.is_empty() {
                commands = self.shared.queue.take(&mut self.group_wait);
            }
            if commands.is_empty() {
                break;
            }
            for command in commands {
                self.execute(command, &mut round);
            }
            self.write_held(&mut round);
            let has_stored = self.store_batch(round.take_batch());
            self.poison_on_error(Self::advance);
            if has_stored {
                self.poison_on_error(Self::flush_if_due);
            }
        }
        if let Err(error) = self.flush_all() {
            tracing::warn!(error = %error, "the store closes before all binlogs are in files; the \
                next start recovers them from the write-ahead log");
        }
    }

    fn execute(&mut self, command: WriterCommand, round: &mut Round) {
        match command {
            WriterCommand::Writes(group) => {
                for (ack, write) in group {
                    if self.committer.is_large(&write) || round.holds_transaction_of(&write) {
                        round.hold(ack, write);
                    } else {
                        self.add_to_batch(round, ack, write);
                    }
                }
            }
            WriterCommand::Captured { fragments, complete_through, reply } => {
                let result = self.write_captured(&fragments, complete_through);
                let _ = reply.send(result.map_err(|error| self.shared.health.poison(&error)));
            }
            // The writer advances the watermark after the round, even if there is no batch.
            WriterCommand::Advance => {}
            WriterCommand::ForgetGaps(safe_point) => {
                self.commit_batch(round.take_batch());
                self.poison_on_error(|writer| writer.forget_gaps(safe_point));
            }
            WriterCommand::Flush(reply) => {
                self.write_held(round);
                self.commit_batch(round.take_batch());
                self.advance_between_commands();
                if self.backlog_pause.is_some() && self.shared.health.check().is_ok() {
                    // After a flush, the caller expects to see the whole backlog.
                    self.committer.defer(WriterCommand::Flush(reply));
                } else {
                    // Sending fails if the caller no longer waits, which does no harm.
                    let _ = reply.send(self.flush_all());
                }
            }
        }
    }

    /// Adds a small write to the batch, and commits the batch if it is full.
    fn add_to_batch(&mut self, round: &mut Round, ack: PendingAck, write: Write) {
        if round.add_to_batch(ack, write) >= self.shared.tuning.batch_bytes {
            self.commit_batch(round.take_batch());
        }
    }

    /// Stores the large prewrites of a round, after the small writes that do not depend on them.
    fn write_held(&mut self, round: &mut Round) {
        for (ack, write) in round.take_held() {
            let is_large = self.committer.is_large(&write);
            match write {
                Write::Prewrite(prewrite) if is_large => {
                    self.commit_batch(round.take_batch());
                    self.write_large(ack, prewrite);
                }
                write => self.add_to_batch(round, ack, write),
            }
        }
    }

    /// Stores a large prewrite one fragment at a time.
    fn write_large(&mut self, ack: PendingAck, prewrite: Prewrite) {
        let written = self.committer.write_fragments(&prewrite);
        let passed_bytes = std::mem::take(&mut self.committer.passed_bytes);
        if let Some(pause) = &mut self.backlog_pause {
            pause.written_bytes += prewrite.payload.len() + passed_bytes;
        }
        match written {
            Ok(prepared) => {
                let entry = BatchEntry::PartlyWritten { ack, prewrite, prepared };
                self.commit_batch(&mut vec![entry]);
            }
            Err(error) => {
                // Free the payload before the caller gives its memory to another request.
                drop(prewrite);
                let mut results = Results::default();
                results.push(ack, Err(error));
                results.deliver(&self.shared.counters);
            }
        }
    }

    /// Commits a batch while further commands wait, and advances the watermark.
    fn commit_batch(&mut self, entries: &mut Vec<BatchEntry>) {
        if self.store_batch(entries) {
            self.advance_between_commands();
            self.poison_on_error(Self::flush_if_due);
        }
    }

    /// Syncs and acknowledges a batch. Returns false if it is empty, or has failed.
    fn store_batch(&mut self, entries: &mut Vec<BatchEntry>) -> bool {
        let has_stored = !entries.is_empty() && self.committer.commit_batch(entries).is_ok();
        self.group_wait.last_sync_duration = self.committer.last_sync_duration;
        has_stored
    }

    /// Copies only the first step of a backlog. The rest waits for the commands that the writer has
    /// already taken from the queue.
    fn advance_between_commands(&mut self) {
        if self.backlog_pause.is_none() {
            self.poison_on_error(|writer| writer.advance_one_step().map(drop));
        }
    }

    /// Runs `step`, and poisons the store if it fails. Does nothing if the store is poisoned
    /// already.
    fn poison_on_error(&mut self, step: impl FnOnce(&mut Self) -> Result<(), Error>) {
        if self.shared.health.check().is_ok()
            && let Err(error) = step(self)
        {
            self.shared.health.poison(&error);
        }
    }

    /// Advances the watermark as far as possible, but returns after a step if a write is deferred.
    /// All writes so far must be synced.
    pub(crate) fn advance(&mut self) -> Result<(), Error> {
        while self.commit_beside_flush()?
            && self.advance_one_step()?
            && !self.committer.has_deferred_writes()
        {}
        Ok(())
    }

    /// Holds a backlog back while it has a [`FlushWait`]. Returns false if a write is deferred.
    fn commit_beside_flush(&mut self) -> Result<bool, Error> {
        let file_bytes = self.shared.tuning.log_file_bytes;
        let is_log_full = self.log_writer.log_bytes >= file_bytes;
        while let Some(pause) = &mut self.backlog_pause
            && self.flusher.has_running_cycle()
            && let gives_way = self.pace.has_writers()
            && !self.log_writer.is_behind_writes()
            && let Some(wait) = pause.flush_wait(file_bytes, is_log_full, gives_way)
        {
            if self.committer.has_deferred_writes() {
                return Ok(false);
            }
            self.shared.queue.wait_for_write(FLUSHER_POLL_INTERVAL);
            let bytes = self.committer.commit_small_writes(None)?;
            self.pace.note_writes(bytes);
            pause.count_writes(wait, bytes);
        }
        Ok(true)
    }

    /// Copies one step of records into `log`, and shows them to readers. Returns false
    /// if the watermark cannot move.
    fn advance_one_step(&mut self) -> Result<bool, Error> {
        let pause = self.backlog_pause.take().unwrap_or_default();
        let step_bytes = pause.next_step_bytes(self.shared.tuning.log_file_bytes);
        let mut pairing = self.shared.pairing.lock();
        let Some(advance) = pairing.advance(step_bytes as u64) else { return Ok(false) };
        self.backlog_pause = pairing.has_backlog().then(BacklogPause::default);
        drop(pairing);

        let has_no_records = advance.records.is_empty();
        let mut records = Vec::with_capacity(advance.records.len());
        for record in advance.records {
            // A commit without a prewrite does not always mean lost data. The flusher deletes a
            // prewrite before its commit marker. So after a restart, there can be a marker
            // whose record is in `log`.
            if record.kind == RecordKind::MissingPrewrite
                && self.log_writer.skip_if_in_log(&record)?
            {
                self.shared.pairing.lock().found_in_log(record.id());
            } else {
                records.push(record);
            }
        }
        let stats = self.copy_beside_writes(&records)?;
        self.shared.counters.settled_records.add(stats.records);
        self.shared.counters.missing_prewrites.add(stats.missing_prewrites);
        self.shared.counters.settled_bytes.add(stats.bytes);
        self.shared.counters.read_back_records.add(stats.read_back_records);
        self.count_backlog_step(stats.bytes);
        self.shared.publish_watermark(advance.watermark);
        if has_no_records {
            // The next batch may come much later. Store the watermark now, for programs that
            // open the directory for reading.
            self.committer.store_watermark(Durability::Logged)?;
        }
        self.flush_if_due()?;
        Ok(true)
    }

    fn count_backlog_step(&mut self, bytes: usize) {
        if self.backlog_pause.is_some() {
            self.copied_backlog_bytes += bytes;
        } else if std::mem::take(&mut self.copied_backlog_bytes) > self.shared.tuning.log_file_bytes
        {
            self.has_backlog_to_free = true;
        }
    }

    /// Writes records into `log`, and commits the small writes that arrive meanwhile.
    fn copy_beside_writes(&mut self, records: &[FinishedRecord]) -> Result<LogWriteStats, Error> {
        let Writer { shared, committer, log_writer, backlog_pause, pace, .. } = self;
        let mut slice_begun = Instant::now();
        log_writer.write_records(records, &mut || {
            let Some(pause) = backlog_pause else { return committer.commit_small_writes(None) };
            let bytes = pace.turn_of_writes(slice_begun.elapsed(), |timeout| {
                shared.queue.wait_for_write(timeout);
                let committed_bytes = committer.commit_small_writes(None)?;
                Ok(Arrivals {
                    committed_bytes,
                    has_deferred_writes: committer.has_deferred_writes(),
                })
            })?;
            pause.written_bytes += bytes;
            slice_begun = Instant::now();
            Ok(bytes)
        })
    }

    /// Writes captured records into `log`, and advances the watermark to `complete_through`.
    fn write_captured(
        &mut self,
        fragments: &[Fragment],
        complete_through: CommitTs,
    ) -> Result<(), Error> {
        self.shared.health.check()?;
        let stats = self.log_writer.write_captured(fragments)?;
        self.shared.counters.settled_records.add(stats.records);
        self.shared.counters.settled_bytes.add(stats.bytes);
        self.shared.counters.payload_bytes.add(stats.bytes);
        self.shared.publish_watermark(complete_through);
        self.flush_if_due()
    }

    /// Starts a flush cycle if one is due. Waits if the flusher is two files behind.
    fn flush_if_due(&mut self) -> Result<(), Error> {
        let tuning = &self.shared.tuning;
        let has_bytes_for = |files: usize| {
            self.log_writer.log_bytes >= files * tuning.log_file_bytes
                || self.committer.prewrite_bytes >= files * tuning.prewrite_flush_bytes
        };
        let many_watermarks =
            self.committer.watermark_bytes >= tuning.prewrite_flush_bytes / WATERMARK_FLUSH_DIVISOR;
        let is_captured = self.shared.is_captured();
        let now = self.shared.clock.monotonic();
        let is_overdue =
            is_captured && now.saturating_sub(self.last_flush_at) >= tuning.captured_flush_interval;
        if !many_watermarks && !has_bytes_for(1) && !is_overdue && !self.has_backlog_to_free {
            return Ok(());
        }
        if self.flusher.has_running_cycle() {
            if !has_bytes_for(2) {
                return Ok(());
            }
            self.shared.counters.flush_waits.add(1);
            self.flusher.wait_until_idle();
            self.shared.health.check()?;
        }
        let deletions = self.log_writer.take_deletions();
        // Each flush of `log` begins a new write-ahead log. A captured store writes little to that
        // log, so flush the other column families right away. RocksDB can then delete the old log.
        let flush_others = std::mem::take(&mut self.has_backlog_to_free)
            || is_captured
            || many_watermarks
            || 2 * self.committer.prewrite_bytes >= tuning.prewrite_flush_bytes;
        if flush_others {
            self.committer.prewrite_bytes = 0;
            self.committer.watermark_bytes = 0;
        }
        self.shared.pairing.lock().forget_flushed();
        // Store the watermark before the flusher deletes prewrites. Otherwise a commit that a
        // client repeats after a crash would look like a commit without a prewrite.
        self.committer.store_watermark(Durability::Logged)?;
        self.last_flush_at = now;
        let captured_through = is_captured.then(|| self.shared.watermark());
        let has_backlog = self.backlog_pause.is_some();
        self.flusher.start_cycle(Cycle { deletions, flush_others, captured_through, has_backlog });
        Ok(())
    }

    /// Flushes everything to files, and stores the watermark.
    fn flush_all(&mut self) -> Result<(), Error> {
        self.flusher.wait_until_idle();
        self.shared.health.check()?;
        let captured_through = self.shared.is_captured().then(|| self.shared.watermark());
        let deletions = self.log_writer.take_deletions();
        let cycle = Cycle { deletions, flush_others: true, captured_through, has_backlog: false };
        self.committer.prewrite_bytes = 0;
        self.shared.pairing.lock().forget_flushed();
        self.committer
            .store_watermark(Durability::Synced)
            .and_then(|()| flusher::run_cycle(&self.shared, &self.db, &cycle))
            .map_err(|error| self.shared.health.poison(&error))
    }

    /// Deletes the markers and prewrites of the gaps at or below `safe_point`.
    fn forget_gaps(&mut self, safe_point: CommitTs) -> Result<(), Error> {
        let forgotten = self.shared.pairing.lock().take_gaps_through(safe_point);
        if forgotten.is_empty() {
            return Ok(());
        }
        let mut batch = self.db.batch(64 * forgotten.len());
        for gap in forgotten {
            bundles::delete_prewrite(
                &mut self.shared.bundles.lock(),
                gap.start_ts,
                gap.location,
                &mut batch,
            );
            batch.delete(Cf::Commit, &commit_key(gap.start_ts));
        }
        self.db.write(batch, Durability::Logged)
    }
}

//! Stores batches of writes: checks them, syncs them, and acknowledges them.
//!
//! The store writes large prewrites one fragment at a time, and later copies large records into the
//! column family `log` one fragment at a time. Between two fragments, it commits small writes
//! ([`Committer::commit_small_writes`]).
//!
//! A large prewrite is acknowledged after its last fragment is synced. If the process dies before
//! that, recovery deletes the fragments. Until then, other writes of the same transaction wait, but
//! the watermark may advance: TiDB fetches the commit_ts only after the acknowledgement, so the
//! commit_ts will be above the watermark.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use binlog_types::{CommitTs, StartTs};

use crate::failpoint::FailPoint;
use crate::format::{checked, meta};
use crate::observer::BatchReport;
use crate::rocks::{Batch, Cf, Db, Durability};
use crate::shared::Shared;
use crate::write::acks::{PendingAck, Results, WriteGroup};
use crate::write::batch_builder::{BatchBuilder, Buffers, BuiltBatch};
use crate::write::queue::WriterCommand;
use crate::{Error, Prewrite, Write};

pub(crate) enum BatchEntry {
    Write(PendingAck, Write),
    /// A large prewrite whose first fragments are already written.
    PartlyWritten {
        ack: PendingAck,
        prewrite: Prewrite,
        written_fragments: u32,
    },
}

pub(crate) struct Committer {
    shared: Arc<Shared>,
    db: Arc<Db>,
    buffers: Buffers,
    /// Bytes written to `bundle` and `pending` since the last flush of these column families.
    pub(crate) prewrite_bytes: usize,
    /// Bytes of standalone watermark writes since the last flush of all column families.
    pub(crate) watermark_bytes: usize,
    /// The size of all writes that have passed between the fragments of large prewrites.
    pub(crate) passed_bytes: usize,
    pub(crate) last_sync_duration: Duration,
    /// The watermark in `meta`.
    stored_watermark: CommitTs,
    /// Commands that arrived during a large write or a copy into `log`, and wait for its end.
    deferred: VecDeque<WriterCommand>,
}

impl Committer {
    pub(crate) fn new(shared: Arc<Shared>, db: Arc<Db>) -> Self {
        Committer {
            shared,
            db,
            buffers: Buffers::default(),
            prewrite_bytes: 0,
            watermark_bytes: 0,
            passed_bytes: 0,
            last_sync_duration: Duration::ZERO,
            stored_watermark: CommitTs::ZERO,
            deferred: VecDeque::new(),
        }
    }

    /// Takes the deferred commands.
    pub(crate) fn take_deferred(&mut self) -> VecDeque<WriterCommand> {
        std::mem::take(&mut self.deferred)
    }

    /// Keeps a command for the next [`Committer::take_deferred`].
    pub(crate) fn defer(&mut self, command: WriterCommand) {
        // The writer advances after any command, and each write searches the deferred ones.
        if self.deferred.is_empty() || !matches!(command, WriterCommand::Advance) {
            self.deferred.push_back(command);
        }
    }

    /// Whether a client waits for a deferred write.
    pub(crate) fn has_deferred_writes(&self) -> bool {
        self.deferred.iter().any(|command| matches!(command, WriterCommand::Writes(_)))
    }

    /// Whether a prewrite is written one fragment at a time.
    pub(crate) fn is_large(&self, prewrite: &Prewrite) -> bool {
        let tuning = &self.shared.tuning;
        prewrite.payload.len() > (tuning.batch_bytes / 2).max(tuning.fragment_bytes)
    }

    /// Stores and syncs one batch, and delivers the results to the callers. An error poisons the
    /// store.
    pub(crate) fn commit_batch(&mut self, entries: &mut Vec<BatchEntry>) -> Result<(), Error> {
        let mut results = Results::default();
        let result = match self.shared.health.check() {
            Ok(()) => self
                .write_batch(entries, &mut results)
                .map_err(|error| self.shared.health.poison(&error)),
            Err(error) => {
                for entry in entries.drain(..) {
                    let (BatchEntry::Write(ack, _) | BatchEntry::PartlyWritten { ack, .. }) = entry;
                    results.push(ack, Err(error.clone()));
                }
                Err(error)
            }
        };
        if let Err(error) = &result {
            results.replace_successes(error);
        }
        self.shared.pairing.lock().mark_acknowledged();
        results.deliver(&self.shared.counters);
        result
    }

    /// Writes all fragments of a large prewrite except the last one. Returns the number of written
    /// fragments.
    pub(crate) fn write_fragments(&mut self, prewrite: &Prewrite) -> Result<u32, Error> {
        self.shared.health.check()?;
        let db = Arc::clone(&self.db);
        let shared = Arc::clone(&self.shared);
        let fragments = {
            let builder = BatchBuilder::new(&shared, &db, &mut self.buffers, 0);
            if builder.knows(prewrite.start_ts) {
                // A repeated prewrite is rare. Let `commit_batch` compare it with the earlier one.
                return Ok(0);
            }
            builder.check_large(prewrite)?
        };
        let write_fragment = |committer: &mut Self, fragment| {
            let mut builder = BatchBuilder::new(&shared, &db, &mut committer.buffers, 64 << 10);
            builder.put_fragment(prewrite, builder.fragment_of(prewrite, fragment));
            let BuiltBatch { batch, prewrite_bytes, .. } = builder.finish();
            committer.prewrite_bytes += prewrite_bytes;
            // The sync of the last fragment covers all fragments, so do not sync here.
            db.write(batch, Durability::Logged)?;
            shared.failpoints().hit(FailPoint::AfterFragment)?;
            committer.commit_small_writes(Some(prewrite.start_ts))
        };
        for fragment in 0..fragments.saturating_sub(1) {
            self.passed_bytes +=
                write_fragment(self, fragment).map_err(|error| shared.health.poison(&error))?;
        }
        Ok(fragments.saturating_sub(1))
    }

    /// Commits the small writes that have arrived while the writer handles a large one. Defers
    /// other commands, large prewrites, and writes of the transaction `current`, whose fragments
    /// are being written. Returns the size of the committed writes.
    ///
    /// If a batch fails, the callers of the remaining batches still get their results.
    pub(crate) fn commit_small_writes(&mut self, current: Option<StartTs>) -> Result<usize, Error> {
        let mut entries = Vec::new();
        let mut all_bytes = 0;
        let mut bytes = 0;
        let mut result = Ok(());
        for command in self.shared.queue.take_now() {
            let WriterCommand::Writes(group) = command else {
                self.defer(command);
                continue;
            };
            for (ack, write) in group {
                if Some(start_ts_of(&write)) == current || self.must_wait(&write) {
                    if let Some(group) = WriteGroup::of_one(ack, write) {
                        self.deferred.push_back(WriterCommand::Writes(group));
                    }
                    continue;
                }
                bytes += write_size(&write);
                entries.push(BatchEntry::Write(ack, write));
                if bytes >= self.shared.tuning.batch_bytes {
                    result = result.and(self.commit_batch(&mut entries));
                    all_bytes += std::mem::take(&mut bytes);
                }
            }
        }
        if !entries.is_empty() {
            result = result.and(self.commit_batch(&mut entries));
        }
        result.map(|()| all_bytes + bytes)
    }

    /// Whether a write is large, or comes after a deferred write of the same transaction.
    fn must_wait(&self, write: &Write) -> bool {
        let is_large = matches!(write, Write::Prewrite(prewrite) if self.is_large(prewrite));
        let same_transaction = |command: &WriterCommand| match command {
            WriterCommand::Writes(earlier) => {
                earlier.writes().any(|earlier| start_ts_of(earlier) == start_ts_of(write))
            }
            _ => false,
        };
        is_large || self.deferred.iter().any(same_transaction)
    }

    fn write_batch(
        &mut self,
        entries: &mut Vec<BatchEntry>,
        results: &mut Results,
    ) -> Result<(), Error> {
        let db = Arc::clone(&self.db);
        let mut builder = BatchBuilder::new(&self.shared, &db, &mut self.buffers, 64 << 10);
        for entry in entries.drain(..) {
            match entry {
                BatchEntry::Write(ack, write) => results.push(ack, builder.add_write(write)),
                BatchEntry::PartlyWritten { ack, prewrite, written_fragments } => {
                    results.push(ack, builder.add_prewrite(prewrite, written_fragments));
                }
            }
        }
        let BuiltBatch {
            mut batch,
            max_commit_ts,
            has_commits_ahead,
            prewrite_bytes,
            duplicates,
            must_sync,
        } = builder.finish();
        if has_commits_ahead {
            // Call this before the sync, so that the pump fetches the next timestamp during the
            // sync.
            self.shared.ahead_callbacks.call_all(max_commit_ts);
        }
        self.shared.counters.duplicate_writes.add(duplicates);
        self.prewrite_bytes += prewrite_bytes;
        if !batch.is_empty() || must_sync {
            self.put_watermark(&mut batch);
            self.shared.failpoints().hit(FailPoint::BeforeBatch)?;
            self.shared.counters.batches.add(1);
            self.shared.counters.batch_bytes.add(batch.bytes());
            let bytes = batch.bytes();
            let start = self.shared.clock.monotonic();
            db.write(
                batch,
                if self.shared.sync { Durability::Synced } else { Durability::Logged },
            )?;
            let duration = self.shared.clock.monotonic().saturating_sub(start);
            self.last_sync_duration = duration;
            self.shared.tuning.observer.report(BatchReport { bytes, duration });
            self.shared.failpoints().hit(FailPoint::AfterBatch)?;
            self.shared.publish_max_commit_ts(max_commit_ts);
        }
        Ok(())
    }

    fn put_watermark(&mut self, batch: &mut Batch<'_>) {
        let watermark = self.shared.watermark();
        // The flusher stores the watermark of captured records, after they are in a file.
        if watermark > self.stored_watermark && !self.shared.is_captured() {
            batch.put(
                Cf::Meta,
                meta::WATERMARK,
                &checked::encode(&meta::encode_number(watermark.raw())),
            );
            self.stored_watermark = watermark;
        }
    }

    /// Writes the watermark without waiting for the next batch.
    pub(crate) fn store_watermark(&mut self, durability: Durability) -> Result<(), Error> {
        let db = Arc::clone(&self.db);
        let mut batch = db.batch(64);
        self.put_watermark(&mut batch);
        self.watermark_bytes += batch.bytes();
        db.write(batch, durability)
    }
}

fn start_ts_of(write: &Write) -> StartTs {
    match write {
        Write::Prewrite(prewrite) => prewrite.start_ts,
        Write::Commit(commit) | Write::CommitUnlessLate(commit) => commit.start_ts,
        Write::Rollback(start_ts) | Write::OutcomeLost { start_ts, .. } => *start_ts,
        Write::Fake(ts) => StartTs::from(ts.ts()),
        Write::Probe => StartTs::ZERO,
    }
}

/// The approximate number of bytes that a write adds to a batch.
pub(crate) fn write_size(write: &Write) -> usize {
    64 + match write {
        Write::Prewrite(prewrite) => prewrite.payload.len() + prewrite.key.len(),
        Write::Commit(commit) | Write::CommitUnlessLate(commit) => commit.extra.len(),
        Write::Rollback(_) | Write::OutcomeLost { .. } | Write::Fake(_) | Write::Probe => 0,
    }
}

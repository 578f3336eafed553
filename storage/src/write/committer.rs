//! Stores batches of writes: checks them, syncs them, and acknowledges them.
//!
//! The store writes large prewrites one fragment at a time, and later copies large records into the
//! column family `log` one fragment at a time. Between two fragments, and while the packer compresses
//! one, it commits small writes ([`Committer::commit_small_writes`]).
//!
//! A large prewrite is acknowledged after its last fragment is synced. If the process dies before
//! that, recovery deletes the fragments. Until then, other writes of the same transaction wait, but
//! the watermark may advance: TiDB fetches the commit_ts only after the acknowledgement, so the
//! commit_ts will be above the watermark.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::mpsc::TryRecvError;
use std::time::Duration;

use binlog_types::{CommitTs, StartTs};

use crate::failpoint::FailPoint;
use crate::format::keys::PendingKey;
use crate::format::{checked, meta};
use crate::observer::BatchReport;
use crate::rocks::{Batch, Cf, Db, Durability};
use crate::shared::Shared;
use crate::write::acks::{PendingAck, Results, WriteGroup};
use crate::write::batch_builder::{BatchBuilder, Buffers, BuiltBatch};
use crate::write::fragments::{self, PackedFragments, PreparedFragments};
use crate::write::queue::WriterCommand;
use crate::{Error, Prewrite, Write};

/// How soon an idle writer notices a panic of the packer. A finished fragment wakes it at once.
const PACKER_POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) enum BatchEntry {
    Write(PendingAck, Write),
    /// A large prewrite whose first fragments are already written.
    PartlyWritten {
        ack: PendingAck,
        prewrite: Prewrite,
        prepared: PreparedFragments,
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

    /// Whether this is a prewrite that is written one fragment at a time.
    pub(crate) fn is_large(&self, write: &Write) -> bool {
        let tuning = &self.shared.tuning;
        let limit = (tuning.batch_bytes / 2).max(tuning.fragment_bytes);
        matches!(write, Write::Prewrite(prewrite) if prewrite.payload.len() > limit)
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

    /// Writes all fragments of a large prewrite except the last one, which goes into its batch.
    pub(crate) fn write_fragments(
        &mut self,
        prewrite: &Prewrite,
    ) -> Result<PreparedFragments, Error> {
        self.shared.health.check()?;
        let shared = Arc::clone(&self.shared);
        let count = {
            let builder = BatchBuilder::new(&shared, &self.db, &mut self.buffers, 0);
            if builder.knows(prewrite.start_ts) {
                // A repeated prewrite is rare. Let `commit_batch` compare it with the earlier one.
                return Ok(PreparedFragments::default());
            }
            builder.check_large(prewrite)?
        };
        std::thread::scope(|scope| {
            let packed = fragments::start_packer(scope, &shared, prewrite, count)?;
            self.write_packed(prewrite.start_ts, &packed, count - 1)
                .map_err(|error| shared.health.poison(&error))
        })
    }

    /// Writes the fragments before `last`, and waits for the value of `last`.
    fn write_packed(
        &mut self,
        start_ts: StartTs,
        packed: &PackedFragments,
        last: u32,
    ) -> Result<PreparedFragments, Error> {
        for fragment in 0..last {
            let value = self.commit_until_packed(start_ts, packed)?;
            let mut batch = self.db.batch(value.len() + 64);
            batch.put(Cf::Pending, &PendingKey { start_ts, fragment }.encode(), &value);
            self.prewrite_bytes += value.len();
            // The sync of the last fragment covers all fragments, so do not sync here.
            self.db.write(batch, Durability::Logged)?;
            self.shared.failpoints().hit(FailPoint::AfterFragment)?;
            self.passed_bytes += self.commit_small_writes(Some(start_ts))?;
        }
        let last_value = Some(self.commit_until_packed(start_ts, packed)?);
        Ok(PreparedFragments { written: last, last_value })
    }

    /// Commits small writes until the packer has the next fragment, and returns its value.
    fn commit_until_packed(
        &mut self,
        start_ts: StartTs,
        packed: &PackedFragments,
    ) -> Result<Vec<u8>, Error> {
        loop {
            match packed.try_recv() {
                Ok(value) => return value,
                Err(TryRecvError::Empty) => self.shared.queue.wait_for_write(PACKER_POLL_INTERVAL),
                Err(TryRecvError::Disconnected) => {
                    let message = "the packer thread panicked".to_owned();
                    return Err(Error::Internal { action: "write", message });
                }
            }
            self.passed_bytes += self.commit_small_writes(Some(start_ts))?;
        }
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
        let same_transaction = |command: &WriterCommand| match command {
            WriterCommand::Writes(earlier) => {
                earlier.writes().any(|earlier| start_ts_of(earlier) == start_ts_of(write))
            }
            _ => false,
        };
        self.is_large(write) || self.deferred.iter().any(same_transaction)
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
                BatchEntry::PartlyWritten { ack, prewrite, prepared } => {
                    results.push(ack, builder.add_prewrite(prewrite, &prepared));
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

pub(super) fn start_ts_of(write: &Write) -> StartTs {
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

//! The writer thread: groups writes into batches, and commits them.
//!
//! A large prewrite may take seconds, so the packer writes its fragments while other writes overtake
//! it. It joins a batch with its last fragment. Until then, later writes of the same transaction are
//! held, but the watermark may advance: TiDB fetches the commit_ts only after the acknowledgement,
//! so the commit_ts will be above the watermark.

use std::collections::HashMap;
use std::mem::take;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::SyncSender;

use binlog_types::{CommitTs, StartTs};

use crate::format::keys::commit_key;
use crate::rocks::{Cf, Db, Durability};
use crate::shared::Shared;
use crate::write::acks::{PendingWrite, WRITER_PANICKED};
use crate::write::batch_builder::check_transaction_limit;
use crate::write::bundles;
use crate::write::committer::Committer;
use crate::write::fragments::{Fragments, SizeClass};
use crate::write::pipeline::Pipeline;
use crate::write::queue::{GroupCommitWait, WriterCommand};
use crate::write::worker::{Wait, Worker};
use crate::{Error, Write};

pub(crate) struct Writer {
    shared: Arc<Shared>,
    db: Arc<Db>,
    committer: Committer,
    pipeline: Pipeline,
    packer: Worker<PendingWrite>,
    group_wait: GroupCommitWait,
    batch: Vec<PendingWrite>,
    batch_bytes: usize,
    /// For each transaction whose prewrite is with the packer, its later writes.
    held: HashMap<StartTs, Vec<PendingWrite>>,
    /// The callers of `Store::flush`, each with the watermark that it waits for.
    flush_requests: Vec<(CommitTs, SyncSender<Result<(), Error>>)>,
}

impl Writer {
    /// Starts the workers, and copies the recovered records that a crash has removed from `log`. A
    /// backlog above the stored watermark waits for the first timestamp of the oracle.
    pub(crate) fn recover(shared: &Arc<Shared>, db: &Arc<Db>) -> Result<Self, Error> {
        let mut committer = Committer::new(Arc::clone(shared), Arc::clone(db));
        let mut pipeline = Pipeline::start(shared, db)?;
        pipeline.catch_up(&mut committer)?;
        let packer_db = Arc::clone(db);
        let packer = Worker::start("packer", shared, move |shared, job: &mut PendingWrite| {
            if let Write::Prewrite(prewrite) = &job.write {
                let fragments = Fragments::of(prewrite, &shared.tuning)?;
                job.packed = Some(fragments.pack_and_write(&packer_db, shared.failpoints())?);
            }
            Ok(())
        })?;
        Ok(Writer {
            shared: Arc::clone(shared),
            db: Arc::clone(db),
            committer,
            pipeline,
            packer,
            group_wait: GroupCommitWait::default(),
            batch: Vec::new(),
            batch_bytes: 0,
            held: HashMap::new(),
            flush_requests: Vec::new(),
        })
    }

    /// Runs until the queue is closed. If the thread panics, for example in a callback, this
    /// poisons the store and refuses all further commands.
    pub(crate) fn run(mut self) {
        if catch_unwind(AssertUnwindSafe(|| self.execute_commands())).is_ok() {
            return;
        }
        let shared = Arc::clone(&self.shared);
        let panicked = Error::Internal { action: "write", message: WRITER_PANICKED.to_owned() };
        let error = shared.health.poison(&panicked);
        // Dropping a write delivers an error to its caller.
        drop(self);
        loop {
            let commands = shared.queue.take(&mut GroupCommitWait::default());
            if commands.is_empty() {
                return;
            }
            for command in commands {
                if let WriterCommand::Flush(reply) | WriterCommand::Captured { reply, .. } = command
                {
                    let _ = reply.send(Err(error.clone()));
                }
            }
        }
    }

    /// Executes commands until the queue is closed and empty, then flushes everything.
    fn execute_commands(&mut self) {
        while let commands = self.shared.queue.take(&mut self.group_wait)
            && !commands.is_empty()
        {
            commands.into_iter().for_each(|command| self.execute(command));
            self.commit_batch();
            if !self.packer.is_idle()
                && (self.pipeline.accepts_large_prewrites() || self.shared.health.check().is_err())
            {
                self.collect_large_prewrites(Wait::No);
                self.commit_batch();
            }
            self.answer_flush_requests();
        }
        self.collect_large_prewrites(Wait::Yes);
        self.commit_batch();
        let flushed = self.poison_on_error(|writer| {
            writer.pipeline.catch_up(&mut writer.committer)?;
            writer.pipeline.flush_all(&mut writer.committer)
        });
        for (_, reply) in take(&mut self.flush_requests) {
            let _ = reply.send(flushed.clone());
        }
        if let Err(error) = flushed {
            tracing::warn!(%error, "the store closes before all binlogs are in SST files; the next \
                start recovers them from the write-ahead log");
        }
    }

    /// Sending a reply fails if the caller no longer waits, which does no harm.
    fn execute(&mut self, command: WriterCommand) {
        match command {
            WriterCommand::Writes(group) => group.for_each(|write| self.accept(write)),
            WriterCommand::Captured { fragments, complete_through, reply } => {
                let _ =
                    reply.send(self.poison_on_error(|Writer { pipeline, committer, .. }| {
                        pipeline.write_captured(committer, &fragments, complete_through)
                    }));
            }
            // The pipeline advances after each round of commands, even without a batch.
            WriterCommand::Advance => {}
            WriterCommand::ForgetGaps(safe_point) => {
                self.commit_batch();
                let _ = self.poison_on_error(|writer| writer.forget_gaps(safe_point));
            }
            WriterCommand::Flush(reply) => {
                self.collect_large_prewrites(Wait::Yes);
                self.commit_batch();
                self.flush_requests.push((self.shared.pairing.lock().target(), reply));
                self.answer_flush_requests();
            }
        }
    }

    /// Adds a write to the batch, gives it to the packer, or holds it behind its large prewrite.
    fn accept(&mut self, write: PendingWrite) {
        let start_ts = start_ts_of(&write.write);
        if let Some(held) = self.held.get_mut(&start_ts) {
            return held.push(write);
        }
        if self.is_large(&write.write) {
            // The batch may have earlier writes of this transaction, such as a rollback.
            self.commit_batch();
            let pairing = self.shared.pairing.lock();
            // The batch builder compares a duplicate with the original, and refuses excess writes.
            if !pairing.knows(start_ts) && check_transaction_limit(&self.shared, &pairing).is_ok() {
                self.held.insert(start_ts, Vec::new());
                return self.packer.submit(write);
            }
        }
        self.add_to_batch(write);
    }

    fn is_large(&self, write: &Write) -> bool {
        let Write::Prewrite(prewrite) = write else { return false };
        let fragments = Fragments::of(prewrite, &self.shared.tuning);
        fragments.is_ok_and(|fragments| fragments.size_class == SizeClass::Large)
    }

    /// Takes the prewrites that the packer has finished, and releases the writes behind them.
    fn collect_large_prewrites(&mut self, wait: Wait) {
        // If the packer has failed, the store is poisoned, and the batch delivers that error.
        while let Some((prewrite, _)) = self.packer.collect(wait) {
            let held = self.held.remove(&start_ts_of(&prewrite.write));
            self.add_to_batch(prewrite);
            held.into_iter().flatten().for_each(|write| self.accept(write));
        }
    }

    /// Commits the batch once it is full.
    fn add_to_batch(&mut self, write: PendingWrite) {
        let bytes = write_size(&write.write);
        self.pipeline.count_write(bytes, self.is_large(&write.write));
        self.batch_bytes += bytes;
        self.batch.push(write);
        if self.batch_bytes >= self.shared.tuning.batch_bytes {
            self.commit_batch();
        }
    }

    /// Syncs and acknowledges the batch, if there is one, and advances the pipeline.
    fn commit_batch(&mut self) {
        if !self.batch.is_empty() {
            self.committer.commit_batch(&mut self.batch);
            self.group_wait.last_sync_duration = self.committer.last_sync_duration;
            self.batch_bytes = 0;
        }
        let _ = self.poison_on_error(|writer| writer.pipeline.advance(&mut writer.committer));
    }

    /// Flushes everything for the callers whose records have all been copied.
    fn answer_flush_requests(&mut self) {
        for (watermark, reply) in take(&mut self.flush_requests) {
            if self.shared.watermark() < watermark && self.shared.health.check().is_ok() {
                self.flush_requests.push((watermark, reply));
            } else {
                let flush = |writer: &mut Self| writer.pipeline.flush_all(&mut writer.committer);
                let _ = reply.send(self.poison_on_error(flush));
            }
        }
    }

    /// Runs `step`, and poisons the store if it fails. In a poisoned store, fails without running it.
    fn poison_on_error(
        &mut self,
        step: impl FnOnce(&mut Self) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.shared.health.check()?;
        step(self).map_err(|error| self.shared.health.poison(&error))
    }

    /// Deletes the markers and prewrites of the gaps at or below `safe_point`.
    fn forget_gaps(&mut self, safe_point: CommitTs) -> Result<(), Error> {
        let forgotten = self.shared.pairing.lock().take_gaps_through(safe_point);
        let mut batch = self.db.batch(64 * forgotten.len());
        for gap in forgotten {
            let bundles = &mut self.shared.bundles.lock();
            bundles::delete_prewrite(bundles, gap.start_ts, gap.location, &mut batch);
            batch.delete(Cf::Commit, &commit_key(gap.start_ts));
        }
        self.db.write(batch, Durability::Logged)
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

/// The approximate size of a write before compression.
fn write_size(write: &Write) -> usize {
    64 + match write {
        Write::Prewrite(prewrite) => prewrite.payload.len() + prewrite.key.len(),
        Write::Commit(commit) | Write::CommitUnlessLate(commit) => commit.extra.len(),
        Write::Rollback(_) | Write::OutcomeLost { .. } | Write::Fake(_) | Write::Probe => 0,
    }
}

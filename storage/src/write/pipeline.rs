//! Moves committed records from the WAL to SST files: gives the copier its steps, and the flusher
//! its cycles. This code runs on the writer thread, between two batches.
//!
//! After a stall, the watermark may have gigabytes to cover. The copier takes such a *backlog* one
//! step at a time, while the writer keeps committing. Three rules bound the work in progress:
//!
//! - A step covers at least 1.5 times the writes since the previous one, so a backlog shrinks at any
//!   write rate. After a file's worth of writes during one step, further large prewrites wait for
//!   its end. All writes wait only if the smaller ones alone reach that limit.
//! - While clients are writing, the copier pauses after each step of a backlog. The flusher and all
//!   consumers follow the copier, and together need five times its CPU. A lower priority for them is
//!   not enough: once no core is idle, each of a commit's thread wakeups waits in a run queue.
//! - No step begins while the flusher is two files behind.
//!
//! The writer stores the watermark with the next batch. So after a crash, the store may start with
//! a lower watermark than readers saw. That is safe:
//!
//! - Recovery finds every record that readers saw.
//! - The watermark passes these records again once the recovered prewrites have an outcome.
//! - No new commit can arrive at or below the watermark that readers saw, because the oracle issues
//!   each commit_ts only after the prewrite is acknowledged.

use std::mem::take;
use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;

use binlog_types::{CommitTs, Fragment};

use crate::Error;
use crate::format::keys::LogKey;
use crate::pairing::record::{FinishedRecord, RecordKind};
use crate::rocks::{Cf, Db, Durability};
use crate::shared::Shared;
use crate::write::committer::Committer;
use crate::write::copier::{self, Copier, DeleteAfterFlush, Step};
use crate::write::flusher::{self, Cycle};
use crate::write::worker::{Wait, Worker};

/// How much an ordinary step may copy. Anything beyond that is a backlog.
const STEP_BYTES: usize = 2 << 20;
/// How much a step of a backlog copies, unless the write rate requires more.
const BACKLOG_STEP_BYTES: usize = 256 << 10;

/// Even in an idle store, watermark updates slowly fill the WAL. Once they add up to
/// `prewrite_flush_bytes` divided by this number, everything is flushed, so that RocksDB can delete
/// the old WAL. By default, this happens after 5 MiB, or about 70,000 updates.
const WATERMARK_FLUSH_DIVISOR: usize = 32;

/// The pause after a step of a backlog, given the number of `writes` during the previous step and
/// its pause.
///
/// Under a light load, it limits the copy to 64 MB/s, because flushes compete with commits for the
/// disk. From about 2000 writes per second and core, each pause collects enough writes to lengthen
/// the next one, until the copy is down to 8 MB/s per core.
fn backlog_pause(writes: usize, cores: NonZero<usize>) -> Option<Duration> {
    let for_cpu = Duration::from_micros((500 * writes.min(64) / cores) as u64);
    (writes > 0).then(|| for_cpu.max(Duration::from_millis(4)))
}

pub(super) struct Pipeline {
    shared: Arc<Shared>,
    db: Arc<Db>,
    copier: Worker<Step>,
    flusher: Worker<Cycle>,
    cores: NonZero<usize>,
    /// The number of writes that were committed since the last step began.
    committed_writes: usize,
    /// Their size.
    committed_bytes: usize,
    /// The part of `committed_bytes` that came from large prewrites.
    large_bytes: usize,
    /// The size of the records that were copied since the last cycle began.
    log_bytes: usize,
    /// The prewrites and markers of these records.
    deletions: Vec<DeleteAfterFlush>,
    last_cycle_at: Duration,
    /// Whether the last step has left a backlog.
    has_backlog: bool,
    /// How much of the current backlog is copied.
    copied_backlog_bytes: usize,
    /// Whether a backlog of more than a file has ended since the last cycle. Its prewrites take
    /// space until their deletions are flushed, and an idle store would not flush for hours.
    has_backlog_to_free: bool,
}

impl Pipeline {
    pub(super) fn start(shared: &Arc<Shared>, db: &Arc<Db>) -> Result<Self, Error> {
        let mut copier = Copier::new(Arc::clone(db));
        let flusher_db = Arc::clone(db);
        Ok(Pipeline {
            copier: Worker::start("copier", shared, move |shared, step| {
                copier.run_step(shared, step)
            })?,
            flusher: Worker::start("flusher", shared, move |shared, cycle| {
                flusher::run_cycle(shared, &flusher_db, cycle)
            })?,
            shared: Arc::clone(shared),
            db: Arc::clone(db),
            cores: std::thread::available_parallelism().unwrap_or(NonZero::<usize>::MIN),
            committed_writes: 0,
            committed_bytes: 0,
            large_bytes: 0,
            log_bytes: 0,
            deletions: Vec::new(),
            last_cycle_at: shared.clock.monotonic(),
            has_backlog: false,
            copied_backlog_bytes: 0,
            has_backlog_to_free: false,
        })
    }

    pub(super) fn count_write(&mut self, bytes: usize, is_large: bool) {
        self.committed_writes += 1;
        self.committed_bytes += bytes;
        self.large_bytes += if is_large { bytes } else { 0 };
    }

    /// If not, a worker is running, and wakes the writer when it is done.
    pub(super) fn accepts_large_prewrites(&self) -> bool {
        self.committed_bytes < self.shared.tuning.log_file_bytes.max(1)
    }

    /// Starts the next step and the next cycle, if they are due. All writes so far must be synced.
    pub(super) fn advance(&mut self, committer: &mut Committer) -> Result<(), Error> {
        self.shared.pairing.lock().update_target();
        let tuning = &self.shared.tuning;
        let file_bytes = tuning.log_file_bytes;
        let is_outrun = self.committed_bytes - self.large_bytes >= file_bytes
            || committer.prewrite_bytes >= 2 * tuning.prewrite_flush_bytes;
        let wait = if is_outrun { Wait::Yes } else { Wait::No };
        self.collect_step(wait)?;
        if self.copier.is_idle() {
            self.flush_if_due(committer, wait)?;
            if self.log_bytes < 2 * file_bytes {
                self.start_step(committer)?;
            }
        }
        Ok(())
    }

    /// Advances the watermark as far as possible, and waits until it is there.
    pub(super) fn catch_up(&mut self, committer: &mut Committer) -> Result<(), Error> {
        loop {
            self.collect_step(Wait::Yes)?;
            self.flush_if_due(committer, Wait::Yes)?;
            self.start_step(committer)?;
            if self.copier.is_idle() {
                return Ok(());
            }
        }
    }

    /// Writes captured records into `log`, and advances the watermark to `complete_through`. No
    /// commit waits for a captured store, so this does not need the copier.
    pub(super) fn write_captured(
        &mut self,
        committer: &mut Committer,
        fragments: &[Fragment],
        complete_through: CommitTs,
    ) -> Result<(), Error> {
        self.shared.health.check()?;
        let bytes = copier::write_captured(&self.shared, &self.db, fragments)?;
        self.log_bytes += bytes;
        self.shared.counters.payload_bytes.add(bytes);
        self.shared.publish_watermark(complete_through);
        self.flush_if_due(committer, Wait::Yes)
    }

    /// Flushes everything that has been copied, and stores the watermark.
    pub(super) fn flush_all(&mut self, committer: &mut Committer) -> Result<(), Error> {
        self.collect_step(Wait::Yes)?;
        self.collect_cycle(Wait::Yes)?;
        self.shared.health.check()?;
        committer.store_watermark(Durability::Synced)?;
        self.start_cycle(committer, Cycle { flush_others: true, ..Cycle::default() });
        self.collect_cycle(Wait::Yes)
    }

    /// The copier must be idle. It stays idle if the watermark has no records to pass.
    fn start_step(&mut self, committer: &mut Committer) -> Result<(), Error> {
        let shared = Arc::clone(&self.shared);
        let committed_bytes = take(&mut self.committed_bytes);
        let pause = backlog_pause(take(&mut self.committed_writes), self.cores);
        self.large_bytes = 0;
        let base_bytes = if self.has_backlog { BACKLOG_STEP_BYTES } else { STEP_BYTES };
        let step_bytes = base_bytes.min(shared.tuning.log_file_bytes).max(committed_bytes * 3 / 2);
        loop {
            let mut pairing = shared.pairing.lock();
            let Some(mut advance) = pairing.advance(step_bytes as u64) else { return Ok(()) };
            self.has_backlog = pairing.has_backlog();
            drop(pairing);
            self.skip_copied(&mut advance.records)?;
            let watermark = advance.watermark;
            if !advance.records.is_empty() {
                let deletions = Vec::with_capacity(advance.records.len());
                let records = advance.records;
                let pause = pause.filter(|_| self.has_backlog);
                self.copier.submit(Step { records, watermark, pause, bytes: 0, deletions });
                return Ok(());
            }
            shared.publish_watermark(watermark);
            // The next batch may come much later. Store the watermark now, for programs that open
            // the directory read-only.
            committer.store_watermark(Durability::Logged)?;
        }
    }

    /// Removes the commits without a prewrite whose record is already in `log`. They exist after a
    /// restart, because the flusher deletes a prewrite before its marker.
    fn skip_copied(&mut self, records: &mut Vec<FinishedRecord>) -> Result<(), Error> {
        let lacks_prewrite = |record: &FinishedRecord| record.kind == RecordKind::MissingPrewrite;
        if !records.iter().any(lacks_prewrite) {
            return Ok(());
        }
        for record in take(records) {
            let key = LogKey::first_fragment_of(record.id()).encode();
            if lacks_prewrite(&record) && self.db.contains(Cf::Log, &key)? {
                self.shared.pairing.lock().found_in_log(record.id());
                self.deletions.push(DeleteAfterFlush::of(&record));
            } else {
                records.push(record);
            }
        }
        Ok(())
    }

    fn collect_step(&mut self, wait: Wait) -> Result<(), Error> {
        let Some((step, result)) = self.copier.collect(wait) else { return Ok(()) };
        result?;
        self.log_bytes += step.bytes;
        self.deletions.extend(step.deletions);
        if self.has_backlog {
            self.copied_backlog_bytes += step.bytes;
        } else if take(&mut self.copied_backlog_bytes) > self.shared.tuning.log_file_bytes {
            self.has_backlog_to_free = true;
        }
        Ok(())
    }

    fn collect_cycle(&mut self, wait: Wait) -> Result<(), Error> {
        self.flusher.collect(wait).map_or(Ok(()), |(_, result)| result)
    }

    /// Starts a cycle if one is due. `wait` applies only if the flusher is two files behind.
    fn flush_if_due(&mut self, committer: &mut Committer, wait: Wait) -> Result<(), Error> {
        let shared = Arc::clone(&self.shared);
        let tuning = &shared.tuning;
        let full_files = (self.log_bytes / tuning.log_file_bytes.max(1))
            .max(committer.prewrite_bytes / tuning.prewrite_flush_bytes.max(1));
        let many_watermarks =
            committer.watermark_bytes >= tuning.prewrite_flush_bytes / WATERMARK_FLUSH_DIVISOR;
        let is_overdue = shared.is_captured()
            && shared.clock.monotonic().saturating_sub(self.last_cycle_at)
                >= tuning.captured_flush_interval;
        if full_files == 0 && !many_watermarks && !is_overdue && !self.has_backlog_to_free {
            return Ok(());
        }
        self.collect_cycle(Wait::No)?;
        if !self.flusher.is_idle() {
            if full_files < 2 || wait == Wait::No {
                return Ok(());
            }
            shared.counters.flush_waits.add(1);
            self.collect_cycle(Wait::Yes)?;
        }
        // Each flush of `log` begins a new WAL file. A captured store writes little to it, so flush
        // the other column families right away. RocksDB can then delete the old file.
        let flush_others = self.has_backlog_to_free
            || shared.is_captured()
            || many_watermarks
            || 2 * committer.prewrite_bytes >= tuning.prewrite_flush_bytes;
        // Store the watermark before the flusher deletes prewrites. Otherwise a commit that a
        // client repeats after a crash would look like a commit without a prewrite.
        committer.store_watermark(Durability::Logged)?;
        let has_backlog = self.has_backlog;
        self.start_cycle(committer, Cycle { flush_others, has_backlog, ..Cycle::default() });
        Ok(())
    }

    /// The flusher and the copier must both be idle. Otherwise the pairing state could forget
    /// transactions whose records are not in `log` yet.
    fn start_cycle(&mut self, committer: &mut Committer, cycle: Cycle) {
        if cycle.flush_others {
            committer.prewrite_bytes = 0;
            committer.watermark_bytes = 0;
            self.has_backlog_to_free = false;
        }
        self.log_bytes = 0;
        self.last_cycle_at = self.shared.clock.monotonic();
        self.shared.pairing.lock().forget_flushed();
        let captured_through = self.shared.is_captured().then(|| self.shared.watermark());
        self.flusher.submit(Cycle {
            deletions: take(&mut self.deletions),
            captured_through,
            ..cycle
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The copy rate in MB/s that the pauses settle at, if a step takes a millisecond.
    fn copy_rate(writes_per_second: u32, cores: usize) -> u128 {
        let step = Duration::from_millis(1);
        let next = |pause: Duration| {
            let writes = ((step + pause) * writes_per_second).as_secs_f64().ceil() as usize;
            backlog_pause(writes, NonZero::new(cores).unwrap()).unwrap_or_default()
        };
        let pause = (0..100).fold(Duration::ZERO, |pause, _| next(pause));
        BACKLOG_STEP_BYTES as u128 / (step + pause).as_micros()
    }

    #[test]
    fn a_backlog_is_copied_more_slowly_the_busier_the_cores_are() {
        let rates = |cores| [0, 200, 3000, 10_000, 1_000_000].map(|load| copy_rate(load, cores));
        assert_eq!(rates(2), [262, 52, 52, 15, 15]);
        assert_eq!(rates(4), [262, 52, 52, 29, 29]);
        assert_eq!(rates(16), [262, 52, 52, 52, 52]);
    }
}

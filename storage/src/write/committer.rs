//! Group commit: validates a batch of writes, syncs it, and acknowledges the writes.

use std::sync::Arc;
use std::time::Duration;

use binlog_types::CommitTs;

use crate::Error;
use crate::failpoint::FailPoint;
use crate::format::{checked, meta};
use crate::observer::BatchReport;
use crate::rocks::{Batch, Cf, Db, Durability};
use crate::shared::Shared;
use crate::write::acks::{PendingWrite, Results};
use crate::write::batch_builder::{BatchBuilder, Buffers, BuiltBatch};

pub(super) struct Committer {
    shared: Arc<Shared>,
    db: Arc<Db>,
    buffers: Buffers,
    /// Bytes written to `bundle` and `pending` since the last flush of these column families.
    pub(super) prewrite_bytes: usize,
    /// Bytes of standalone watermark writes since the last flush of all column families.
    pub(super) watermark_bytes: usize,
    pub(super) last_sync_duration: Duration,
    /// The watermark in `meta`.
    stored_watermark: CommitTs,
}

impl Committer {
    pub(super) fn new(shared: Arc<Shared>, db: Arc<Db>) -> Self {
        Committer {
            shared,
            db,
            buffers: Buffers::default(),
            prewrite_bytes: 0,
            watermark_bytes: 0,
            last_sync_duration: Duration::ZERO,
            stored_watermark: CommitTs::ZERO,
        }
    }

    /// Stores and syncs one batch, and delivers the results to the callers. An error poisons the
    /// store.
    pub(super) fn commit_batch(&mut self, writes: &mut Vec<PendingWrite>) {
        let mut results = Results::default();
        match self.shared.health.check() {
            Ok(()) => {
                if let Err(error) = self.write_batch(writes, &mut results) {
                    results.replace_successes(&self.shared.health.poison(&error));
                }
            }
            Err(error) => {
                writes.drain(..).for_each(|write| results.push(write.ack, Err(error.clone())));
            }
        }
        self.shared.pairing.lock().mark_acknowledged();
        results.deliver(&self.shared.counters);
    }

    fn write_batch(
        &mut self,
        writes: &mut Vec<PendingWrite>,
        results: &mut Results,
    ) -> Result<(), Error> {
        let db = Arc::clone(&self.db);
        let mut builder = BatchBuilder::new(&self.shared, &db, &mut self.buffers, 64 << 10);
        for PendingWrite { ack, write, packed } in writes.drain(..) {
            results.push(ack, builder.add_write(write, packed));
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
            // The batch has commits above the oracle's last known timestamp. Report them before the
            // sync, so that the pump fetches the next timestamp during the sync.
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
        // In capture mode, the flusher stores the watermark once the records are in an SST file.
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
    pub(super) fn store_watermark(&mut self, durability: Durability) -> Result<(), Error> {
        let db = Arc::clone(&self.db);
        let mut batch = db.batch(64);
        self.put_watermark(&mut batch);
        self.watermark_bytes += batch.bytes();
        db.write(batch, durability)
    }
}

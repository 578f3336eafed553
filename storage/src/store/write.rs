//! Writes binlogs, and advances the watermark, up to which records are visible to readers.

use std::sync::Arc;
use std::sync::mpsc::sync_channel;

use binlog_types::{CommitTs, StartTs};

use super::Store;
use crate::Error;
use crate::callbacks::{OnWatermark, WatermarkGuard};
use crate::record::{Unresolved, Write, WriteCallback, WriteResult};
use crate::write::acks::WriteGroup;
use crate::write::queue::WriterCommand;

impl Store {
    /// Queues writes in this order. `callback` gets the result of each, with its token, once the
    /// write is durable or has failed.
    ///
    /// Writes are idempotent. A write that contradicts earlier ones fails with [`Error::Conflict`]
    /// or [`Error::LateCommit`]. Such a failure does not affect the other writes.
    ///
    /// This call does not wait for the disk, but it compresses payloads of 8 KiB to 4 MiB, which
    /// takes a few milliseconds per MiB.
    pub fn submit(&self, writes: Vec<(u64, Write)>, callback: &Arc<dyn WriteCallback>) {
        if writes.is_empty() {
            return;
        }
        let group = WriteGroup::new(Arc::clone(callback), writes, &self.shared().tuning);
        if self.shared().recovered_records.is_some() {
            return group.refuse(&Error::ReadOnly);
        }
        if self.shared().is_captured() {
            return group.refuse(&Error::Captured);
        }
        if let Err(WriterCommand::Writes(group)) =
            self.shared().queue.push(WriterCommand::Writes(group))
        {
            group.refuse(&Error::Closed);
        }
    }

    /// Writes one binlog and waits until it is durable. For tests and tools.
    ///
    /// # Errors
    /// As [`Store::submit`].
    pub fn write(&self, write: Write) -> WriteResult {
        struct SendResult(std::sync::mpsc::SyncSender<WriteResult>);
        impl WriteCallback for SendResult {
            fn completed(&self, results: Vec<(u64, WriteResult)>) {
                for (_, result) in results {
                    // This never blocks, because the channel has room for the only result.
                    let _ = self.0.send(result);
                }
            }
        }
        let (sender, receiver) = sync_channel(1);
        let callback: Arc<dyn WriteCallback> = Arc::new(SendResult(sender));
        self.submit(vec![(0, write)], &callback);
        drop(callback);
        receiver.recv().unwrap_or(Err(Error::Closed))
    }

    /// Offers a timestamp to which the watermark can advance. Fetch it from the cluster's oracle
    /// *before* this call.
    ///
    /// The watermark advances to `ts` once every prewrite that was acknowledged before this call
    /// has an outcome. All other transactions commit above `ts`. The watermark never passes the
    /// last offered timestamp.
    pub fn offer_ts(&self, ts: CommitTs) {
        // A read-only store never advances its watermark. In a captured store, the capture supplies
        // the watermark.
        let has_binlogs = self.shared().recovered_records.is_none() && !self.shared().is_captured();
        if has_binlogs && ts <= CommitTs::MAX {
            self.shared().pairing.lock().offer(ts);
            let _ = self.shared().queue.push(WriterCommand::Advance);
        }
    }

    /// Calls `callback` when commits arrive above the last [offered](Store::offer_ts) timestamp,
    /// until the guard is dropped. The watermark can pass these commits only after a later
    /// timestamp is offered. `callback` must not block.
    pub fn on_commit_ahead(&self, callback: OnWatermark) -> WatermarkGuard {
        self.shared().ahead_callbacks.add(callback)
    }

    /// Records that a client has reported a rollback. Returns the prewrite; `None` if the
    /// transaction has no unresolved prewrite. The prewrite stays until the caller has confirmed
    /// the rollback and writes [`Write::Rollback`].
    pub fn report_rollback(&self, start_ts: StartTs) -> Option<Unresolved> {
        self.shared().pairing.lock().report_rollback(start_ts, self.shared().clock.monotonic())
    }

    /// Flushes all memtables to SST files. The store also flushes automatically, so call this only
    /// in tests, or before copying the directory.
    ///
    /// # Errors
    /// [`Error::Poisoned`] if a durable write fails, [`Error::ReadOnly`], [`Error::Closed`].
    pub fn flush(&self) -> Result<(), Error> {
        self.shared().writable_db()?;
        let (sender, receiver) = sync_channel(1);
        self.shared().queue.push(WriterCommand::Flush(sender)).map_err(|_| Error::Closed)?;
        // If there is no reply, the writer thread has exited.
        receiver.recv().unwrap_or_else(|_| self.shared().health.check().and(Err(Error::Closed)))
    }
}

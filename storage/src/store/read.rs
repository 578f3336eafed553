//! Reads records, prewrites without an outcome, and gaps.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use binlog_types::{CommitTs, Gap, Range, StartTs, Ts};
use bytes::Bytes;

use super::Store;
use crate::Error;
use crate::callbacks::{OnWatermark, WatermarkGuard};
use crate::read::gaps::Gaps;
use crate::read::scan::Scan;
use crate::read::verify::VerifyReport;
use crate::read::{lookup, verify};
use crate::record::{CorruptRange, LookupResult, Unresolved};

impl Store {
    /// The commit_ts up to which all records can be read. No record at or below it can still
    /// arrive.
    pub fn watermark(&self) -> CommitTs {
        self.shared().watermark()
    }

    /// Calls `callback` whenever the watermark rises, until the guard is dropped. `callback` must
    /// not block.
    pub fn on_watermark(&self, callback: OnWatermark) -> WatermarkGuard {
        self.shared().watermark_callbacks.add(callback)
    }

    /// Waits until the watermark is at or above `ts`, so that all records up to `ts` can be read.
    ///
    /// The future works with any executor, and is cancel safe. It has no timeout: the watermark
    /// advances only if the caller [offers](Store::offer_ts) timestamps and resolves prewrites.
    ///
    /// # Errors
    /// If the watermark is below `ts` and can no longer advance: [`Error::ReadOnly`],
    /// [`Error::Poisoned`] or [`Error::Closed`]. Poisoning or closing the store ends a wait that is
    /// in progress.
    ///
    /// # Examples
    /// ```
    /// # use binlog_storage::{Error, Options, Store};
    /// # use binlog_types::{ClusterId, CommitTs, NodeId, SystemClock};
    /// use futures::executor::block_on;
    ///
    /// # let dir = tempfile::tempdir()?;
    /// # let options = Options::new(ClusterId(1), NodeId::new("pump-1")?, SystemClock::handle());
    /// # let store = Store::open(dir.path(), options)?;
    /// store.offer_ts(CommitTs::new(110));
    /// block_on(store.watermark_reaches(CommitTs::new(110)))?;
    ///
    /// store.close()?;
    /// assert_eq!(block_on(store.watermark_reaches(CommitTs::new(120))), Err(Error::Closed));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub async fn watermark_reaches(&self, ts: CommitTs) -> Result<(), Error> {
        let mut guards = Vec::new();
        poll_fn(|context| {
            // Register before checking, so that a change in between still wakes the task. Each poll
            // registers again, because the waker may have changed.
            let (on_advance, on_stop) = (context.waker().clone(), context.waker().clone());
            guards.clear();
            guards.push(self.on_watermark(Box::new(move |watermark: CommitTs| {
                if watermark >= ts {
                    on_advance.wake_by_ref();
                }
            })));
            let stop_callbacks = &self.shared().health.stop_callbacks;
            guards.push(stop_callbacks.add(Box::new(move |_: CommitTs| on_stop.wake_by_ref())));

            // Read the watermark last: closing executes the queued writes, which may advance it.
            let stopped = self.shared().writable_db().err();
            if self.watermark() >= ts {
                return Poll::Ready(Ok(()));
            }
            stopped.map_or(Poll::Pending, |error| Poll::Ready(Err(error)))
        })
        .await
    }

    /// Reads the records of a range, up to the current watermark. [`Scan::through`] says where the
    /// scan ends.
    ///
    /// # Errors
    /// [`Error::Purged`] if GC has deleted the start of the range, [`Error::Closed`].
    ///
    /// # Examples
    /// ```
    /// # use binlog_storage::{Options, Store};
    /// # use binlog_types::{ClusterId, CommitTs, NodeId, Range, SystemClock};
    /// # let dir = tempfile::tempdir()?;
    /// # let options = Options::new(ClusterId(1), NodeId::new("pump-1")?, SystemClock::handle());
    /// # let store = Store::open(dir.path(), options)?;
    /// let mut scan = store.scan(Range { after: store.safe_point(), through: CommitTs::MAX })?;
    /// loop {
    ///     let fragments = scan.next_batch(1 << 20)?;
    ///     if fragments.is_empty() {
    ///         break;
    ///     }
    ///     for fragment in fragments {
    ///         println!("{}: {} bytes", fragment.commit_ts, fragment.payload.len());
    ///     }
    /// }
    /// // The next scan resumes after this position.
    /// assert_eq!(scan.complete_through(), scan.through());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn scan(&self, range: Range) -> Result<Scan, Error> {
        Scan::new(Arc::clone(&self.inner.shared), range)
    }

    /// The commit_ts up to which records are purged, or may be purged at any time.
    pub fn safe_point(&self) -> CommitTs {
        self.shared().safe_point()
    }

    /// The largest commit_ts that is durable; at least the watermark. Its record may not be
    /// readable yet.
    pub fn max_commit_ts(&self) -> CommitTs {
        self.shared().max_commit_ts()
    }

    /// The first `limit` unresolved prewrites, in order of arrival.
    pub fn unresolved(&self, limit: usize) -> Vec<Unresolved> {
        self.shared().pairing.lock().unresolved(limit, self.shared().clock.monotonic())
    }

    /// The number of unresolved prewrites.
    pub fn unresolved_count(&self) -> usize {
        self.shared().pairing.lock().unresolved_count()
    }

    /// The smallest start_ts of all prewrites that may still become a record, including prewrites
    /// with a lost outcome.
    pub fn oldest_unresolved(&self) -> Option<StartTs> {
        self.shared().pairing.lock().oldest_unresolved()
    }

    /// Reads the primary key of an unresolved prewrite; `None` if the prewrite has been resolved in
    /// the meantime. The store does not keep the keys in memory, because they can be long and are
    /// rarely needed.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Internal`], [`Error::Closed`].
    pub fn primary_key(&self, start_ts: StartTs) -> Result<Option<Bytes>, Error> {
        lookup::primary_key(self.shared(), start_ts)
    }

    /// Finds what the store holds under a timestamp: the records with this commit_ts, the prewrite
    /// with this start_ts, or a commit without a prewrite.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Internal`], [`Error::Closed`].
    pub fn lookup(&self, ts: Ts) -> Result<Vec<LookupResult>, Error> {
        lookup::lookup(&self.inner.shared, ts)
    }

    /// All gaps, in order: ranges in which records may be missing. Gaps at or below the safe point
    /// are forgotten, except the gaps that GC itself caused.
    pub fn gaps(&self) -> Vec<Gap> {
        Gaps::new(self.shared(), Range { after: CommitTs::ZERO, through: CommitTs::MAX }).collect()
    }

    /// The first gap that overlaps `range`, and for which `is_known` returns `false`.
    pub fn first_gap(&self, range: Range, is_known: impl Fn(&Gap) -> bool) -> Option<Gap> {
        Gaps::new(self.shared(), range).find(|gap| !is_known(gap))
    }

    /// The corrupt ranges that were found when this store was opened for reading only. All records
    /// up to the watermark are readable, but corrupt data may have lowered the watermark.
    pub fn corrupt_ranges(&self) -> Vec<CorruptRange> {
        self.shared()
            .recovered_records
            .as_ref()
            .map_or_else(Vec::new, |recovered_records| recovered_records.corrupt_ranges.clone())
    }

    /// Reads the whole store, verifies all checksums, and reports the corrupt ranges.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if a key is corrupt, [`Error::Closed`].
    pub fn verify(&self) -> Result<VerifyReport, Error> {
        verify::verify(self.shared(), self.gaps())
    }
}

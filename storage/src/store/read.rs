//! Reads records, prewrites without an outcome, and gaps.

use std::sync::Arc;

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

    /// Reads the records of a range, up to the current watermark. [`Scan::through`] says where the
    /// scan ends.
    ///
    /// # Errors
    /// [`Error::Purged`] if GC has deleted the start of the range, [`Error::Closed`].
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

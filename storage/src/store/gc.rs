//! Deletes old records, and records which ranges are missing (gaps).

use binlog_types::{CommitTs, Range};

use super::Store;
use crate::format::keys::LogKey;
use crate::rocks::Cf;
use crate::{Error, gc};

impl Store {
    /// Deletes the records at or below `target`, but none above the watermark. Returns the safe
    /// point, up to which records are deleted. The safe point never moves back, and is durable
    /// before the first record is deleted.
    ///
    /// # Errors
    /// [`Error::Poisoned`] if the safe point cannot be stored, [`Error::Internal`],
    /// [`Error::ReadOnly`], [`Error::Closed`].
    pub fn gc(&self, target: CommitTs) -> Result<CommitTs, Error> {
        gc::gc(self.shared(), target, None)
    }

    /// Like [`Store::gc`], for use when a drainer has read only up to `read_through`. The store
    /// records the deleted range above `read_through` as a permanent gap.
    ///
    /// # Errors
    /// As [`Store::gc`].
    pub fn gc_recording_gap(
        &self,
        target: CommitTs,
        read_through: CommitTs,
    ) -> Result<CommitTs, Error> {
        gc::gc(self.shared(), target, Some(read_through))
    }

    /// The size of the `log` files that have records at or below `through`. The result estimates
    /// how much a GC up to `through` would delete, but also counts newer records in the same files.
    ///
    /// # Errors
    /// [`Error::Internal`], [`Error::Closed`].
    pub fn expired_file_bytes(&self, through: CommitTs) -> Result<u64, Error> {
        self.shared().db()?.file_bytes(Cf::Log, &LogKey::first_above(through))
    }

    /// Records a gap: another pump received the binlogs of `range` while it used this pump's name.
    ///
    /// # Errors
    /// [`Error::Poisoned`] if the write fails, [`Error::ReadOnly`], [`Error::Closed`].
    pub fn record_gap_of_other_pump(&self, range: Range) -> Result<(), Error> {
        gc::record_gap_of_other_pump(self.shared(), range)
    }
}

//! Stores records that the pump captures from TiKV (capture mode), instead of binlogs that TiDB
//! sends.
//!
//! Captured records are complete and in order, and the capture reports the commit_ts up to which it
//! has delivered all of them. They are therefore written directly to the column family `log`,
//! bypassing the WAL, and become visible as soon as the watermark has passed them.
//!
//! # Crashes
//!
//! A crash loses the records that were only in a memtable, and the pump captures them again. A
//! record depends only on the data in TiKV, so the second capture yields the same records that
//! readers have already seen.
//!
//! There are two watermarks:
//!
//! - Readers see the in-memory watermark.
//! - The stored watermark advances once the records are flushed (`write/flusher.rs`). After a
//!   restart, the store resumes from there.
//!
//! After a crash, a reader may therefore be ahead of the store. It receives new records once the
//! capture has passed its position.
//!
//! **Invariant:** a captured store has every record at or below its stored watermark, or reports a
//! gap.
//!
//! **Invariant:** readers see no record above the watermark. [`CaptureWriter::begin`] deletes such
//! records.
//!
//! **Invariant:** TiKV retains the MVCC versions above the stored watermark, or the pump records a
//! gap. The pump ensures this with a service safe point.
//!
//! # The switch
//!
//! A new store is in binlog mode, and can be switched to capture mode only while it is empty.
//! Earlier versions refuse to open a store in capture mode.

use binlog_types::{CommitTs, Fragment, Range, RecordId, StartTs};

use crate::format::keys::LogKey;
use crate::format::{checked, meta};
use crate::rocks::{Cf, Db, Durability, ReadPattern};
use crate::shared::Shared;
use crate::{Error, Store, gc};

/// The size of a batch of deletions.
const BATCH_BYTES: usize = 1 << 20;

/// Checks that the store is new, so that [`Store::switch_to_capture`] loses nothing.
pub(crate) fn check_switch(shared: &Shared) -> Result<(), Error> {
    if shared.is_captured() {
        return Err(Error::Captured);
    }
    let has_prewrites = shared.pairing.lock().unresolved_count() > 0;
    if has_prewrites || shared.watermark().max(shared.max_commit_ts()) > CommitTs::ZERO {
        return Err(Error::invalid("a store of binlogs cannot take captured records".to_owned()));
    }
    Ok(())
}

/// Durably marks the store as captured from `after` on. The writer thread must have exited.
pub(crate) fn switch(shared: &Shared, db: &Db, after: CommitTs) -> Result<(), Error> {
    let mut batch = db.batch(1 << 10);
    let after = checked::encode(&meta::encode_number(after.raw()));
    batch.put(Cf::Meta, meta::CAPTURED_AFTER, &after);
    batch.put(Cf::Meta, meta::WATERMARK, &after);
    let written = shared.identity.write_with_features(db, batch, |bits| bits | meta::CAPTURED);
    written.map_err(|error| shared.health.poison(&error))
}

/// Deletes the records above `watermark`. The next flush of `log` makes this durable, together with
/// the records that replace them.
fn delete_records_above(db: &Db, watermark: CommitTs) -> Result<(), Error> {
    let mut cursor =
        db.cursor(Cf::Log, &LogKey::first_above(watermark), None, ReadPattern::Everything);
    let mut batch = db.batch(0);
    while let Some((key, _)) = cursor.entry()? {
        batch.delete(Cf::Log, key);
        if batch.bytes() >= BATCH_BYTES {
            db.write(std::mem::replace(&mut batch, db.batch(0)), Durability::Memory)?;
        }
        cursor.advance();
    }
    db.write(batch, Durability::Memory)
}

/// The last fragment that was written.
#[derive(Clone, Copy, Debug)]
struct LastFragment {
    record: RecordId,
    sequence: u32,
    is_last: bool,
    /// The length of the payload in each fragment of the record but the last.
    fragment_len: usize,
}

/// Writes the records of one capture. [`Store::capture_after`] creates it.
#[derive(Debug)]
pub struct CaptureWriter {
    store: Store,
    complete_through: CommitTs,
    /// The last fragment written above `complete_through`, if any.
    last: Option<LastFragment>,
}

impl CaptureWriter {
    pub(crate) fn begin(store: Store, after: CommitTs) -> Result<Self, Error> {
        let shared = store.shared();
        let db = shared.writable_db()?;
        let watermark = shared.watermark();
        if !shared.is_captured() || after < watermark || after > CommitTs::MAX {
            return Err(Error::invalid(format!(
                "the capture cannot begin at {after}: the store is complete up to {watermark}, and \
                 captured after {:?}",
                shared.identity.captured_after
            )));
        }
        delete_records_above(&db, watermark).map_err(|error| shared.health.poison(&error))?;
        if after > watermark {
            gc::record_uncaptured(shared, Range { after: watermark, through: after })?;
            store.write_captured(Vec::new(), after)?;
        }
        Ok(CaptureWriter { store, complete_through: after, last: None })
    }

    /// All records at or below this commit_ts are written.
    pub fn complete_through(&self) -> CommitTs {
        self.complete_through
    }

    /// Writes the next records, in order of (commit_ts, start_ts). Then advances the watermark to
    /// `complete_through`. No later call may add a record at or below that commit_ts.
    ///
    /// A large record may continue in the next call. All its fragments except the last must have
    /// payloads of the same length.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the order is wrong; then nothing is written. [`Error::Poisoned`] if a
    /// write fails, now or earlier, [`Error::Closed`].
    pub fn write(
        &mut self,
        fragments: Vec<Fragment>,
        complete_through: CommitTs,
    ) -> Result<(), Error> {
        let mut last = self.last;
        for fragment in &fragments {
            last = Some(self.check_fragment(fragment, last)?);
        }
        let is_complete =
            |last: &LastFragment| last.is_last || complete_through < last.record.commit_ts;
        if complete_through < self.complete_through
            || complete_through > CommitTs::MAX
            || !last.as_ref().is_none_or(is_complete)
        {
            return Err(Error::invalid(format!(
                "captured records cannot be complete up to {complete_through}: they were complete \
                 up to {}, and the last one is {last:?}",
                self.complete_through
            )));
        }
        self.store.write_captured(fragments, complete_through)?;
        self.complete_through = complete_through;
        self.last = last.filter(|last| last.record.commit_ts > complete_through);
        Ok(())
    }

    /// Checks that a fragment may follow `last`.
    fn check_fragment(
        &self,
        fragment: &Fragment,
        last: Option<LastFragment>,
    ) -> Result<LastFragment, Error> {
        let Fragment { commit_ts, start_ts, sequence, last: is_last, .. } = *fragment;
        let record = RecordId { commit_ts, start_ts };
        let has_valid_ts = start_ts > StartTs::ZERO
            && start_ts.ts() < commit_ts.ts()
            && commit_ts <= CommitTs::MAX;
        let payload_len = fragment.payload.len();
        let (follows, fragment_len) = match last {
            Some(last) if !last.is_last => {
                let is_next = record == last.record && sequence == last.sequence + 1;
                (is_next && (is_last || payload_len == last.fragment_len), last.fragment_len)
            }
            last => {
                let is_above = last.is_none_or(|last| record > last.record);
                (is_above && commit_ts > self.complete_through && sequence == 0, payload_len)
            }
        };
        if !follows || !has_valid_ts || fragment.fake {
            return Err(Error::invalid(format!(
                "a captured record is out of order: fragment {sequence} of {record} follows \
                 {last:?}, and the records up to {} are complete",
                self.complete_through
            )));
        }
        Ok(LastFragment { record, sequence, is_last, fragment_len })
    }
}

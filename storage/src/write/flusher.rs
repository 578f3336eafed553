//! The flusher's job: flushes memtables, and deletes the prewrites and commits that this makes
//! obsolete.
//!
//! The flusher works in cycles. Each cycle has these steps:
//!
//! 1. Flush the column family `log`. The records that the copier has put there before the cycle are
//!    now durable.
//! 2. Delete the prewrites and markers of exactly these records: first large prewrites, then
//!    entries of bundles, then markers in `commit`. So no marker is deleted before its prewrite.
//!    This order matters after a crash. A prewrite without a marker would look unresolved. A marker
//!    without a prewrite is harmless, because the writer finds the record in `log`.
//! 3. Flush the other column families, so that RocksDB can delete old write-ahead logs. The flusher
//!    skips this step while their memtables are small: the next cycle deletes most of their
//!    entries, which then never reach a file.
//!
//! **Invariant:** each acknowledged commit is in a flushed `log` file, or its prewrite and its
//! marker are in the write-ahead log or in flushed files of `bundle`, `pending` and `commit`.
//!
//! Captured records have neither prewrites nor markers: after a crash, the pump captures them
//! again. For them, step 1 also stores the watermark, which maintains a second invariant.
//!
//! **Invariant:** in a captured store, all records up to the stored watermark are in flushed `log`
//! files.
//!
//! The deletions need no sync. If a power failure loses them, recovery writes the same records
//! under the same keys again. Any failure poisons the store.

use binlog_types::CommitTs;

use crate::Error;
use crate::failpoint::FailPoint;
use crate::format::keys::commit_key;
use crate::format::location::{MarkerLocation, PrewriteLocation};
use crate::format::{checked, meta};
use crate::rocks::{Batch, Cf, Db, Durability};
use crate::shared::Shared;
use crate::write::bundles::{self, ObsoleteEntries};
use crate::write::copier::DeleteAfterFlush;

/// RocksDB writes one batch at a time, so commits wait for each batch of deletions. This size holds
/// about 400 deletions.
const DELETION_BATCH_BYTES: usize = 4 << 10;

/// What to do in one cycle.
#[derive(Debug, Default)]
pub(super) struct Cycle {
    /// The prewrites and markers to delete after `log` is flushed.
    pub(super) deletions: Vec<DeleteAfterFlush>,
    /// Whether to flush the other column families, too.
    pub(super) flush_others: bool,
    /// The watermark to store after `log` is flushed, if the store has captured records.
    pub(super) captured_through: Option<CommitTs>,
    /// Whether the copier is copying a backlog.
    pub(super) has_backlog: bool,
}

pub(super) fn run_cycle(shared: &Shared, db: &Db, cycle: &Cycle) -> Result<(), Error> {
    let Cycle { deletions, flush_others, captured_through, has_backlog } = cycle;
    let failpoints = shared.failpoints();
    failpoints.hit(FailPoint::BeforeLogFlush)?;
    db.flush(Cf::Log)?;
    failpoints.hit(FailPoint::AfterLogFlush)?;
    if let Some(watermark) = captured_through {
        let mut batch = db.batch(64);
        batch.put(
            Cf::Meta,
            meta::WATERMARK,
            &checked::encode(&meta::encode_number(watermark.raw())),
        );
        // Sync, because once this watermark is reported, TiKV may delete the versions needed to
        // capture these records again.
        db.write(batch, Durability::Synced)?;
        shared.set_stored_watermark(*watermark);
    }
    delete_prewrites_and_markers(shared, db, deletions)?;
    // During a backlog, each new SST file contains both new entries and tombstones for the oldest
    // ones. It therefore overlaps all other files, and a compaction would rewrite the backlog just
    // before it is deleted.
    db.postpone_compactions(&[Cf::Bundle, Cf::Pending], *has_backlog)?;
    if *flush_others {
        failpoints.hit(FailPoint::BeforeOtherFlushes)?;
        db.hold_write_ahead_logs();
        for cf in [Cf::Bundle, Cf::Pending, Cf::Commit, Cf::Meta, Cf::MetaCopy, Cf::Schema] {
            db.flush(cf)?;
        }
        db.hold_backlog();
        failpoints.hit(FailPoint::AfterOtherFlushes)?;
    }
    shared.counters.log_flushes.add(1);
    shared.counters.covered_records.add(deletions.len());
    Ok(())
}

/// Step 2 of a cycle.
fn delete_prewrites_and_markers(
    shared: &Shared,
    db: &Db,
    deletions: &[DeleteAfterFlush],
) -> Result<(), Error> {
    let mut obsolete = ObsoleteEntries::default();
    delete_in_batches(shared, db, DELETION_BATCH_BYTES, deletions, |one, batch| {
        if let PrewriteLocation::Fragments(fragments) = one.location {
            bundles::delete_fragments(one.start_ts, fragments, batch);
        }
        obsolete.add_prewrite(one.start_ts, one.location);
        obsolete.add_commit(one.start_ts, one.marker_location);
    })?;
    shared.failpoints().hit(FailPoint::BeforeBundleDeletions)?;
    // Bundles are deleted in id order, so a commit that overtook its prewrite would be deleted
    // first. In that case, use a single atomic batch.
    let has_early_commit = deletions.iter().any(|one| {
        matches!((one.marker_location, one.location),
            (MarkerLocation::Bundle(commit), PrewriteLocation::Bundle(prewrite)) if commit < prewrite)
    });
    let batch_bytes = if has_early_commit { usize::MAX } else { DELETION_BATCH_BYTES };
    delete_in_batches(shared, db, batch_bytes, obsolete.by_bundle(), |(id, entries), batch| {
        shared.bundles.lock().mark_obsolete(id, entries, batch);
    })?;
    shared.failpoints().hit(FailPoint::BeforeMarkerDeletions)?;
    let own = deletions.iter().filter(|one| one.marker_location == MarkerLocation::OwnKey);
    delete_in_batches(shared, db, DELETION_BATCH_BYTES, own, |one, batch| {
        batch.delete(Cf::Commit, &commit_key(one.start_ts));
    })
}

fn delete_in_batches<T>(
    shared: &Shared,
    db: &Db,
    batch_bytes: usize,
    entries: impl IntoIterator<Item = T>,
    mut delete: impl FnMut(T, &mut Batch<'_>),
) -> Result<(), Error> {
    let mut batch = db.batch(DELETION_BATCH_BYTES);
    for entry in entries {
        delete(entry, &mut batch);
        if batch.bytes() >= batch_bytes {
            db.write(
                std::mem::replace(&mut batch, db.batch(DELETION_BATCH_BYTES)),
                Durability::Logged,
            )?;
            shared.failpoints().hit(FailPoint::BetweenDeletions)?;
        }
    }
    db.write(batch, Durability::Logged)
}

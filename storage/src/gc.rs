//! Garbage collection of expired records.
//!
//! GC first persists the safe point, the commit_ts up to which it deletes. From then on, reads at
//! or below the safe point fail, so no reader sees a partially deleted range. GC then deletes whole
//! SST files of the column family `log`, except those that also hold newer records. When such a
//! file reaches the age [`crate::Tuning::rewrite_after`], GC compacts it to drop the expired
//! records. GC also compacts away the tombstones of prewrites and commits.
//!
//! [`crate::Store::gc_schema`] deletes old schema objects, since only the caller knows which of
//! them are still needed. Unresolved prewrites are never deleted, however old they are.

use std::time::Duration;

use binlog_types::{CommitTs, Range};

use crate::Error;
use crate::failpoint::FailPoint;
use crate::format::keys::LogKey;
use crate::format::{checked, meta};
use crate::rocks::{Cf, Durability};
use crate::shared::Shared;
use crate::stored_gaps::{self, StoredGaps};
use crate::write::queue::WriterCommand;

/// Raises the safe point to `target`, but not above the watermark, and returns the resulting safe
/// point. If `read_through` is set, drainers have read only that far, and the deleted range above
/// it is recorded as a gap.
pub(crate) fn gc(
    shared: &Shared,
    target: CommitTs,
    read_through: Option<CommitTs>,
) -> Result<CommitTs, Error> {
    let safe_point = delete_records(shared, target, read_through)?;
    // Tombstones accumulate even while a hold retains all records. Compacting them may take
    // minutes, so it runs without the GC lock. Skip it during a backlog, when it would rewrite
    // prewrites that are about to be deleted.
    if !shared.pairing.lock().has_backlog() {
        shared.writable_db()?.drop_tombstones(&[Cf::Bundle, Cf::Pending, Cf::Commit])?;
    }
    Ok(safe_point)
}

fn delete_records(
    shared: &Shared,
    target: CommitTs,
    read_through: Option<CommitTs>,
) -> Result<CommitTs, Error> {
    let _one_at_a_time = shared.gc_lock.lock();
    let db = shared.writable_db()?;
    let old_safe_point = shared.safe_point();
    let safe_point = target.min(shared.watermark());
    if safe_point <= old_safe_point {
        delete_files(shared, old_safe_point)?;
        return Ok(old_safe_point);
    }
    let mut gaps = shared.stored_gaps.lock().purged_unread.clone();
    if let Some(read_through) = read_through {
        stored_gaps::add(
            &mut gaps,
            Range { after: read_through.max(old_safe_point), through: safe_point },
        );
    }
    let store_safe_point = || {
        let mut batch = db.batch(64);
        batch.put(Cf::Meta, meta::PURGED_UNREAD, &checked::encode(&meta::encode_ranges(&gaps)));
        batch.put(
            Cf::Meta,
            meta::SAFE_POINT,
            &checked::encode(&meta::encode_number(safe_point.raw())),
        );
        db.write(batch, Durability::Synced)
    };
    store_safe_point().map_err(|error| shared.health.poison(&error))?;
    shared.set_safe_point(safe_point);
    shared.stored_gaps.lock().purged_unread = gaps;
    shared.failpoints().hit(FailPoint::AfterSafePoint)?;
    // Sending fails if the store is being closed. Then recovery deletes these gaps at the next
    // start.
    let _ = shared.queue.push(WriterCommand::ForgetGaps(safe_point));
    delete_files(shared, safe_point)?;
    tracing::info!(%safe_point, "GC deletes the binlogs at or below the safe point");
    Ok(safe_point)
}

fn delete_files(shared: &Shared, safe_point: CommitTs) -> Result<(), Error> {
    let last_deleted = LogKey {
        commit_ts: safe_point,
        start_ts: binlog_types::StartTs::new(u64::MAX),
        fragment: u32::MAX,
    }
    .encode();
    let files = shared.writable_db()?.expired_files(Cf::Log, &last_deleted)?;
    // After a hold, this may be terabytes, so allow the store to close between files.
    for file in &files {
        shared.writable_db()?.delete_file(Cf::Log, file)?;
    }
    let db = shared.writable_db()?;
    db.delete_files_through(Cf::Log, &last_deleted, |key| is_overdue(shared, key))
}

/// Whether a purged record has waited long enough for the rest of its file to expire.
fn is_overdue(shared: &Shared, key: &[u8]) -> bool {
    let Some(commit_ts) = LogKey::commit_ts_of(key) else { return false };
    let millis = shared.watermark().ts().physical().saturating_sub(commit_ts.ts().physical());
    shared.tuning.rewrite_after.is_some_and(|limit| Duration::from_millis(millis) >= limit)
}

/// Durably records `range` as a gap, because another pump received its binlogs under this pump's
/// name.
pub(crate) fn record_gap_of_other_pump(shared: &Shared, range: Range) -> Result<(), Error> {
    record_gap(shared, meta::OF_OTHER_PUMP, |gaps| &mut gaps.of_other_pump, range)
}

/// Durably records `range` as a gap, because it could not be captured.
pub(crate) fn record_uncaptured(shared: &Shared, range: Range) -> Result<(), Error> {
    record_gap(shared, meta::NOT_CAPTURED, |gaps| &mut gaps.not_captured, range)
}

fn record_gap(
    shared: &Shared,
    key: &[u8],
    list: fn(&mut StoredGaps) -> &mut Vec<Range>,
    range: Range,
) -> Result<(), Error> {
    let _one_at_a_time = shared.gc_lock.lock();
    let db = shared.writable_db()?;
    let mut ranges = list(&mut shared.stored_gaps.lock()).clone();
    stored_gaps::add(&mut ranges, range);
    let mut batch = db.batch(64);
    batch.put(Cf::Meta, key, &checked::encode(&meta::encode_ranges(&ranges)));
    db.write(batch, Durability::Synced).map_err(|error| shared.health.poison(&error))?;
    *list(&mut shared.stored_gaps.lock()) = ranges;
    Ok(())
}

#[cfg(test)]
mod tests {
    use binlog_types::{ClusterId, NodeId, SystemClock};

    use super::*;
    use crate::{Options, Store};

    #[test]
    fn a_store_that_closes_cancels_the_compaction_of_its_gc() {
        let dir = tempfile::tempdir().unwrap();
        let options = Options::new(ClusterId(1), NodeId::new("p").unwrap(), SystemClock::handle());
        let store = Store::open(dir.path(), options).unwrap();
        let db = store.shared().writable_db().unwrap();
        let flush_tombstone = |cf| {
            let mut batch = db.batch(0);
            batch.delete(cf, b"key");
            db.write(batch, Durability::Memory).and_then(|()| db.flush(cf))
        };
        flush_tombstone(Cf::Commit).unwrap();

        let closing = std::thread::spawn(move || store.close());
        while flush_tombstone(Cf::Schema).is_ok() && !closing.is_finished() {
            std::thread::sleep(Duration::from_millis(20));
        }
        db.drop_tombstones(&[Cf::Commit]).unwrap();
        assert_ne!(db.file_bounds(Cf::Commit).unwrap().count(), 0, "the compaction has run");
        drop(db);
        closing.join().unwrap().unwrap();
    }
}

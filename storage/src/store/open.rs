//! Opens a store, read-write or read-only.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use binlog_types::{ClockHandle, CommitTs, Range, SchemaVersion, SystemClock, Ts};
use parking_lot::Mutex;

use super::{SharedStore, Store};
use crate::format::meta;
use crate::identity::{StoreIdentity, read_meta, read_ts};
use crate::pairing::Pairing;
use crate::read::recovered_records::RecoveredRecords;
use crate::recovery;
use crate::recovery::salvage::{self, UnreadableKind};
use crate::rocks::{Db, DbSettings, Durability};
use crate::shared::Shared;
use crate::stored_gaps::StoredGaps;
use crate::write::writer::Writer;
use crate::{Error, Options, Tuning};

pub(super) fn db_settings(tuning: &Tuning, safe_point: &Arc<AtomicU64>) -> DbSettings {
    DbSettings {
        log_file_bytes: tuning.log_file_bytes,
        memtable_bytes: tuning.prewrite_flush_bytes.max(2 * tuning.log_file_bytes),
        block_cache_bytes: tuning.block_cache_bytes,
        safe_point: Arc::clone(safe_point),
    }
}

fn stored_schema_version(db: &Db) -> Result<SchemaVersion, Error> {
    Ok(SchemaVersion(read_meta(db, meta::SCHEMA_COMPLETE, meta::decode_signed)?.unwrap_or(0)))
}

/// Creates the directory durably, if there is none.
fn create_dir(dir: &Path) -> io::Result<()> {
    if dir.is_dir() {
        return Ok(());
    }
    fs::create_dir_all(dir)?;
    binlog_fs::sync_dir(&dir.join(".."))
}

/// Diagnoses why RocksDB cannot open a database for writing.
fn explain_open_error(error: Error, dir: &Path, settings: &DbSettings) -> Error {
    if !matches!(error, Error::Internal { .. } | Error::Corrupt { .. }) {
        return error;
    }
    let Ok((db, damage)) = Db::open_read_only(dir, settings) else {
        return error;
    };
    // A later format may have more column families, in which case RocksDB can only open the
    // database read-only.
    if let Err(newer @ Error::NewerFormat { .. }) = StoreIdentity::read(&db, dir) {
        return newer;
    }
    drop(db);
    let Some(message) = damage.lost_writes else { return error };
    let Ok(store) = Store::open_read_only(dir) else { return error };
    Error::CorruptWal { message, readable_through: store.watermark() }
}

/// What a read-only store does with prewrites that have no outcome.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IfUnresolved {
    HoldWatermark,
    ReportGap,
}

impl Store {
    /// Opens the store in `dir` for writing, and runs crash recovery. Creates the store if it does
    /// not exist.
    ///
    /// # Errors
    /// [`Error::Locked`] if another process has the store open, [`Error::WrongCluster`],
    /// [`Error::NewerFormat`], [`Error::Corrupt`], [`Error::CorruptWal`], [`Error::NoSpace`],
    /// [`Error::Internal`].
    pub fn open(dir: &Path, options: Options) -> Result<Self, Error> {
        create_dir(dir).map_err(|error| Error::Internal {
            action: "create its directory",
            message: format!("{}: {error}", dir.display()),
        })?;
        let safe_point = Arc::new(AtomicU64::new(0));
        let settings = db_settings(&options.tuning, &safe_point);
        let db = Arc::new(
            Db::open(dir, &settings).map_err(|error| explain_open_error(error, dir, &settings))?,
        );
        let identity = StoreIdentity::open(&db, dir, &options)?;
        let stored_safe_point = read_ts(&db, meta::SAFE_POINT)?;
        safe_point.store(stored_safe_point.raw(), Ordering::Release);
        let mut batch = db.batch(1 << 10);
        let watermark = read_ts(&db, meta::WATERMARK)?.max(stored_safe_point);
        let (pairing, bundles) = recovery::recover(
            &db,
            Pairing::new(watermark, options.oracle_ts, options.tuning.payload_cache_bytes),
            stored_safe_point,
            options.clock.monotonic(),
            &mut batch,
            &mut salvage::fail_on_unreadable,
        )?;
        if !batch.is_empty() {
            db.write(batch, Durability::Logged)?;
        }
        let schema_version = stored_schema_version(&db)?;
        let stored_gaps = StoredGaps::load(&db)?;
        tracing::info!(
            dir = %dir.display(), uuid = %identity.uuid, incarnation = identity.incarnation,
            watermark = %pairing.watermark(), safe_point = %stored_safe_point,
            unresolved = pairing.unresolved_count(), recovered = pairing.waiting_commits(),
            "the store is open"
        );
        let Options { clock, sync, mut tuning, retention, .. } = options;
        tuning.rewrite_after = Some(tuning.rewrite_after(retention));
        let shared = Arc::new(Shared::new(
            Arc::clone(&db),
            identity,
            tuning,
            sync,
            clock,
            pairing,
            bundles,
            safe_point,
            schema_version,
            stored_gaps,
            None,
        ));
        let writer = Writer::recover(&shared, &db)?;
        let writer_thread = std::thread::Builder::new()
            .name("binlog-writer".to_owned())
            .spawn(move || writer.run())
            .map_err(|error| Error::Internal {
                action: "start its writer thread",
                message: error.to_string(),
            })?;
        Ok(Store {
            inner: Arc::new(SharedStore { shared, writer_thread: Mutex::new(Some(writer_thread)) }),
        })
    }

    /// Opens the store in `dir` without writing to it, for tools that read the directory of a
    /// stopped or killed pump. Records that were not flushed yet are readable, too.
    ///
    /// If prewrites, commits or the write-ahead log are corrupt, the store can be read up to the
    /// first record that may be missing. See [`Store::corrupt_ranges`].
    ///
    /// If the pump is running, the store shows a snapshot from the time of this call. Later reads
    /// may fail, because the pump deletes files.
    ///
    /// # Errors
    /// [`Error::NotAStore`], [`Error::NewerFormat`], [`Error::Corrupt`], [`Error::Internal`].
    pub fn open_read_only(dir: &Path) -> Result<Self, Error> {
        Self::open_for_reading(dir, IfUnresolved::HoldWatermark)
    }

    /// Like [`Store::open_read_only`], for a pump that will never start again. Prewrites without an
    /// outcome do not hold back later records, so the store can be read up to its last commit. Each
    /// of these prewrites is a gap, because it may have committed.
    ///
    /// # Errors
    /// As [`Store::open_read_only`].
    pub fn open_abandoned(dir: &Path) -> Result<Self, Error> {
        Self::open_for_reading(dir, IfUnresolved::ReportGap)
    }

    fn open_for_reading(dir: &Path, if_unresolved: IfUnresolved) -> Result<Self, Error> {
        let tuning = Tuning::default();
        let safe_point = Arc::new(AtomicU64::new(0));
        let settings = db_settings(&tuning, &safe_point);
        let (db, damage) = Db::open_read_only(dir, &settings)?;
        let db = Arc::new(db);
        let identity = StoreIdentity::read(&db, dir)?;
        let stored_safe_point = read_ts(&db, meta::SAFE_POINT)?;
        safe_point.store(stored_safe_point.raw(), Ordering::Release);
        let clock: ClockHandle = SystemClock::handle();
        let stored_watermark = read_ts(&db, meta::WATERMARK)?;
        // Recovery adds deletes to this batch, which is never written.
        let mut batch = db.batch(64);
        let mut unreadable = Vec::new();
        // There is no oracle to ask, so use the current time as its last timestamp. If the clock of
        // this machine is behind, the newest commits stay above the watermark.
        let now = CommitTs::from(Ts::compose(clock.unix_millis() + 1, 0));
        let (mut pairing, bundles) = recovery::recover(
            &db,
            Pairing::new(stored_watermark.max(stored_safe_point), now, 0),
            stored_safe_point,
            clock.monotonic(),
            &mut batch,
            &mut |found| {
                unreadable.push(found);
                Ok(())
            },
        )?;
        drop(batch);
        if if_unresolved == IfUnresolved::ReportGap {
            let newest = pairing.newest_candidate();
            for prewrite in pairing.unresolved(usize::MAX, clock.monotonic()) {
                pairing.lose_outcome(prewrite.start_ts, newest);
            }
        }
        let mut recovered_records = RecoveredRecords::build(&db, &mut pairing)?;
        if !unreadable.is_empty() {
            unreadable.retain(|found| {
                found.kind != UnreadableKind::Prewrite || pairing.is_unresolved(found.start_ts)
            });
            let files_through = salvage::complete_in_files(&db, stored_safe_point)?;
            let (readable_through, corrupt_ranges) = salvage::readable_through(
                unreadable,
                files_through,
                stored_watermark,
                pairing.watermark(),
            );
            recovered_records.forget_through(files_through);
            pairing.lower_watermark(readable_through);
            recovered_records.corrupt_ranges = corrupt_ranges;
        }
        if damage.was_flushed_later {
            // The stored watermark may cover commits that are lost.
            pairing.lower_watermark(salvage::complete_in_files(&db, stored_safe_point)?);
        }
        let mut stored_gaps = StoredGaps::load(&db)?;
        if damage.lost_writes.is_some() {
            let through =
                salvage::before_first_record(&db, &recovered_records, pairing.watermark())?;
            let gap = Range { after: stored_safe_point, through };
            if !gap.is_empty() {
                stored_gaps.may_be_purged = Some(gap);
            }
        }
        recovered_records
            .corrupt_ranges
            .extend(salvage::corrupt_ranges_of(damage, pairing.watermark()));
        let schema_version = stored_schema_version(&db)?;
        let shared = Shared::new(
            db,
            identity,
            tuning,
            true,
            clock,
            pairing,
            bundles,
            safe_point,
            schema_version,
            stored_gaps,
            Some(recovered_records),
        );
        let shared_store =
            SharedStore { shared: Arc::new(shared), writer_thread: Mutex::new(None) };
        Ok(Store { inner: Arc::new(shared_store) })
    }
}

//! Reclaims the space of deleted entries. Keys increase with time, so SST files do not overlap, and
//! RocksDB on its own only performs trivial moves to the last level.

use std::sync::atomic::Ordering;

use binlog_fs::FREEING_STEP_BYTES;
use rocksdb::properties::{LIVE_SST_FILES_SIZE, num_files_at_level};
use rocksdb::{BottommostLevelCompaction, CompactOptions, LiveFile};

use super::error::db_error;
use super::held_files::{ExpiredFile, path_of};
use super::{Cf, Db};
use crate::Error;

/// Compactions are postponed only up to this many L0 files, because a lookup may read a block from
/// each of them.
const MAX_POSTPONED_FILES: u64 = 16;
/// Below this total size, the SST files of prewrites are not held. Holding them requires listing
/// the files of all column families, which is slow in a large store.
const MIN_BACKLOG_BYTES: u64 = 4 * FREEING_STEP_BYTES;

impl Db {
    /// Pauses or resumes automatic compactions of `families`, which must be the same in every call.
    /// They resume regardless once L0 has too many files.
    pub(crate) fn postpone_compactions(&self, families: &[Cf], wanted: bool) -> Result<(), Error> {
        let error = db_error("postpone or resume compactions", &self.dir);
        let mut postpones = wanted;
        for &cf in families {
            let files = self.db.property_int_value_cf(self.family(cf), num_files_at_level(0));
            postpones &= files.map_err(&error)?.unwrap_or(0) < MAX_POSTPONED_FILES;
        }
        // RocksDB writes a new OPTIONS file for every option change.
        if self.postpones_compactions.swap(postpones, Ordering::Relaxed) == postpones {
            return Ok(());
        }
        let option = [("disable_auto_compactions", if postpones { "true" } else { "false" })];
        families
            .iter()
            .try_for_each(|&cf| self.db.set_options_cf(self.family(cf), &option).map_err(&error))
    }

    /// Cancels running compactions, and rejects all later compactions and flushes. Reads still
    /// work.
    pub(crate) fn cancel_compactions(&self) {
        self.db.cancel_all_background_work(false);
    }

    /// Deletes the files whose keys are all at or below `last_key`. The compaction filter must
    /// remove these keys, too. A file that also has later keys is rewritten if its first key
    /// `is_overdue`.
    pub(crate) fn delete_files_through(
        &self,
        cf: Cf,
        last_key: &[u8],
        is_overdue: impl Fn(&[u8]) -> bool,
    ) -> Result<(), Error> {
        let family = self.family(cf);
        // List the files first. Otherwise both steps would miss a file that leaves level 0 between
        // them.
        let files = self.files_of(&[cf])?;
        let dropped = self.db.delete_file_in_range_cf(family, &[][..], last_key);
        dropped.map_err(db_error("delete old files", &self.dir))?;
        for file in files {
            let path = path_of(&self.dir, &file);
            let Some((start, end)) = file.start_key.zip(file.end_key) else { continue };
            let needs_compaction = if end.as_slice() <= last_key {
                // `delete_file_in_range_cf` skips level-0 files, which can linger for a long time.
                // The compaction filter drops all their keys, so RocksDB writes no new file.
                file.level == 0
            } else {
                start.as_slice() <= last_key && is_overdue(&start)
            };
            if needs_compaction {
                self.held_files.hold([path]);
                self.db.compact_range_cf(family, Some(start), Some(end));
            }
        }
        Ok(())
    }

    /// The files below level 0 whose keys are all at or below `last_key`, in order.
    pub(crate) fn expired_files(&self, cf: Cf, last_key: &[u8]) -> Result<Vec<ExpiredFile>, Error> {
        Ok(ExpiredFile::among(self.files_of(&[cf])?, &self.dir, &[], last_key))
    }

    /// Deletes a file, and frees its space incrementally.
    pub(crate) fn delete_file(&self, cf: Cf, file: &ExpiredFile) -> Result<(), Error> {
        let deleted = self.held_files.delete(&self.db, self.family(cf), file);
        deleted.map_err(db_error("delete an old file", &self.dir))
    }

    /// Holds the SST files of prewrites open, so that their space is freed incrementally when the
    /// compaction after a backlog deletes them.
    pub(crate) fn hold_backlog(&self) {
        const FAMILIES: [Cf; 2] = [Cf::Bundle, Cf::Pending];
        let size = |cf| self.db.property_int_value_cf(self.family(cf), LIVE_SST_FILES_SIZE).ok()?;
        if FAMILIES.into_iter().filter_map(size).sum::<u64>() >= MIN_BACKLOG_BYTES {
            let files = self.files_of(&FAMILIES).unwrap_or_default();
            self.held_files.hold_for_long(files.iter().map(|file| path_of(&self.dir, file)));
        }
    }

    /// Compacts the `families` whose files have many tombstones.
    pub(crate) fn drop_tombstones(&self, families: &[Cf]) -> Result<(), Error> {
        self.hold_backlog();
        let files = self.files_of(families)?;
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        for &cf in families {
            let own =
                Vec::from_iter(files.iter().filter(|file| file.column_family_name == cf.name()));
            let entries: u64 = own.iter().map(|file| file.num_entries).sum();
            let tombstones: u64 = own.iter().map(|file| file.num_deletions).sum();
            // While the watermark is stuck, most entries are live, and a compaction would reclaim
            // little. RocksDB reports no entries for a file whose properties it has not loaded.
            if !own.is_empty() && 3 * tombstones >= entries {
                let start = own.iter().filter_map(|file| file.start_key.as_ref()).min();
                let end = own.iter().filter_map(|file| file.end_key.as_ref()).max();
                self.db.compact_range_cf_opt(self.family(cf), start, end, &options);
            }
        }
        Ok(())
    }

    fn files_of(&self, families: &[Cf]) -> Result<Vec<LiveFile>, Error> {
        let mut files = self.db.live_files().map_err(db_error("list its files", &self.dir))?;
        files.retain(|file| families.iter().any(|cf| file.column_family_name == cf.name()));
        Ok(files)
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;
    use crate::rocks::{DbSettings, Durability};

    #[test]
    fn compactions_wait_until_level_0_has_many_files() {
        let dir = tempfile::tempdir().unwrap();
        let db = Db::open(dir.path(), &DbSettings::small()).unwrap();
        let file_count = || db.file_bounds(Cf::Bundle).unwrap().count() as u64 / 2;
        for files in 1..=MAX_POSTPONED_FILES {
            db.postpone_compactions(&[Cf::Bundle], true).unwrap();
            let mut batch = db.batch(0);
            batch.put(Cf::Bundle, b"first", b"value");
            batch.put(Cf::Bundle, b"last", b"value");
            db.write(batch, Durability::Memory).unwrap();
            db.flush(Cf::Bundle).unwrap();
            assert_eq!(file_count(), files);
        }
        db.postpone_compactions(&[Cf::Bundle], true).unwrap();
        let begun = Instant::now();
        while file_count() > 1 {
            assert!(begun.elapsed() < Duration::from_secs(60), "no compaction");
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

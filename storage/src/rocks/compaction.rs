//! Frees the space of deleted entries. The keys of a store rise with time, so its files do not
//! overlap, and RocksDB by itself only moves them to the last level.

use rocksdb::{BottommostLevelCompaction, CompactOptions, LiveFile};

use super::error::db_error;
use super::{Cf, Db};
use crate::Error;

impl Db {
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
        let mut files = self.live_files()?;
        files.retain(|file| file.column_family_name == cf.name());
        self.drop_files_through(cf, last_key)?;
        for file in files {
            let Some((start, end)) = file.start_key.zip(file.end_key) else { continue };
            let needs_compaction = if end.as_slice() <= last_key {
                // `delete_file_in_range_cf` skips level-0 files, which can linger for a long time.
                // The compaction filter drops all their keys, so RocksDB writes no new file.
                file.level == 0
            } else {
                start.as_slice() <= last_key && is_overdue(&start)
            };
            if needs_compaction {
                self.db.compact_range_cf(family, Some(start), Some(end));
            }
        }
        Ok(())
    }

    /// The last keys of the files whose keys are all at or below `last_key`, in order.
    pub(crate) fn ends_of_files_through(
        &self,
        cf: Cf,
        last_key: &[u8],
    ) -> Result<Vec<Vec<u8>>, Error> {
        let own =
            self.live_files()?.into_iter().filter(|file| file.column_family_name == cf.name());
        let mut ends = Vec::from_iter(own.filter_map(|file| file.end_key));
        ends.retain(|end| end.as_slice() <= last_key);
        ends.sort_unstable();
        Ok(ends)
    }

    /// Deletes the files below level 0 whose keys are all at or below `last_key`.
    pub(crate) fn drop_files_through(&self, cf: Cf, last_key: &[u8]) -> Result<(), Error> {
        let dropped = self.db.delete_file_in_range_cf(self.family(cf), &[][..], last_key);
        dropped.map_err(db_error("delete old files", &self.dir))
    }

    /// Compacts the `families` whose files have many tombstones.
    pub(crate) fn drop_tombstones(&self, families: &[Cf]) -> Result<(), Error> {
        let files = self.live_files()?;
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        for &cf in families {
            let own =
                Vec::from_iter(files.iter().filter(|file| file.column_family_name == cf.name()));
            let entries: u64 = own.iter().map(|file| file.num_entries).sum();
            let tombstones: u64 = own.iter().map(|file| file.num_deletions).sum();
            // Behind a stuck watermark, most entries are alive, and a rewrite would free little.
            // RocksDB reports no entries for a file whose properties it has not read.
            if !own.is_empty() && 3 * tombstones >= entries {
                let start = own.iter().filter_map(|file| file.start_key.as_ref()).min();
                let end = own.iter().filter_map(|file| file.end_key.as_ref()).max();
                self.db.compact_range_cf_opt(self.family(cf), start, end, &options);
            }
        }
        Ok(())
    }

    fn live_files(&self) -> Result<Vec<LiveFile>, Error> {
        self.db.live_files().map_err(db_error("list its files", &self.dir))
    }
}

//! Wraps RocksDB for the store. Only this folder uses the `rocksdb` crate.

mod cursor;
mod error;
mod log_files;
mod metrics;
mod settings;
mod sorted_file;

use std::path::{Path, PathBuf};

use rocksdb::{ColumnFamily, DB, DBRecoveryMode, FlushOptions, Options, WriteBatch, WriteOptions};
use tempfile::TempDir;

use crate::Error;
pub(crate) use cursor::{Cursor, OwnedEntry, ReadPattern};
use error::db_error;
pub(crate) use settings::DbSettings;
pub(crate) use sorted_file::write_sorted_file;

/// A column family. The module `format` describes the entries of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Cf {
    Bundle,
    Pending,
    Commit,
    Log,
    Schema,
    Meta,
}

impl Cf {
    pub(crate) const ALL: [Cf; 6] = [Cf::Bundle, Cf::Pending, Cf::Commit, Cf::Log, Cf::Schema, Cf::Meta];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Cf::Bundle => "bundle",
            Cf::Pending => "pending",
            Cf::Commit => "commit",
            Cf::Log => "log",
            Cf::Schema => "schema",
            Cf::Meta => "meta",
        }
    }
}

/// Which failures a write survives once the call has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Durability {
    /// The write survives a power failure, because it is synced to the disk.
    Synced,
    /// The write survives the end of the process, because it is in the write-ahead log.
    Logged,
    /// The write is only in a memtable, so it is lost when the process ends.
    Memory,
}

pub(crate) struct Db {
    db: DB,
    options: Options,
    dir: PathBuf,
}

impl std::fmt::Debug for Db {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Db").field("dir", &self.dir).finish_non_exhaustive()
    }
}

impl Db {
    /// Opens the database in `dir`. Creates it if there is none.
    pub(crate) fn open(dir: &Path, settings: &DbSettings) -> Result<Self, Error> {
        log_files::check(dir)?.iter().try_for_each(log_files::TornEnd::cut_off)?;
        let options = settings.db_options();
        let families = Cf::ALL.map(|cf| (cf.name(), settings.family_options(cf)));
        let db = DB::open_cf_with_opts(&options, dir, families).map_err(db_error("open its files", dir))?;
        Ok(Db { db, options, dir: dir.to_owned() })
    }

    /// Opens the database in `dir` only for reading. If a sorted file cannot be opened, only the reads that need it fail.
    pub(crate) fn open_read_only(dir: &Path, settings: &DbSettings) -> Result<Self, Error> {
        if !dir.join("CURRENT").is_file() {
            return Err(Error::NotAStore { dir: dir.to_owned() });
        }
        let mut options = settings.db_options();
        if !log_files::check(dir)?.is_empty() {
            // A reader cannot cut off a torn end, so RocksDB has to stop there.
            options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
        }
        match Self::open_for_reading(dir, settings, options.clone()) {
            Err(Error::Corrupt { problem, .. }) if problem.contains(".sst") => {
                options.set_paranoid_checks(false);
                Self::open_for_reading(dir, settings, options)
            }
            opened => opened,
        }
    }

    /// Like [`Db::open_read_only`], but skips the corrupt parts of the write-ahead log. Also returns the directory with the
    /// copy of that log.
    pub(crate) fn open_corrupt(dir: &Path, settings: &DbSettings) -> Result<(Self, TempDir), Error> {
        log_files::check_manifest(dir)?;
        let copy = tempfile::tempdir().map_err(log_files::file_error(&std::env::temp_dir()))?;
        log_files::copy_without_damage(dir, copy.path())?;
        let mut options = settings.db_options();
        options.set_wal_dir(copy.path());
        options.set_wal_recovery_mode(DBRecoveryMode::SkipAnyCorruptedRecord);
        Ok((Self::open_for_reading(dir, settings, options)?, copy))
    }

    fn open_for_reading(dir: &Path, settings: &DbSettings, mut options: Options) -> Result<Self, Error> {
        options.create_if_missing(false);
        options.create_missing_column_families(false);
        let existing = DB::list_cf(&options, dir).map_err(db_error("open its files for reading", dir))?;
        let families = Cf::ALL
            .into_iter()
            // Old stores have no column family `bundle`, and a read-only database cannot create it.
            .filter(|cf| *cf != Cf::Bundle || existing.iter().any(|name| name == cf.name()))
            .map(|cf| (cf.name(), settings.family_options(cf)));
        let db = DB::open_cf_with_opts_for_read_only(&options, dir, families, false)
            .map_err(db_error("open its files for reading", dir))?;
        Ok(Db { db, options, dir: dir.to_owned() })
    }

    fn family(&self, cf: Cf) -> &ColumnFamily {
        self.db.cf_handle(cf.name()).expect("every column family exists since the database was opened")
    }

    /// Whether a column family exists. An old store that is open only for reading may lack one.
    pub(crate) fn has_family(&self, cf: Cf) -> bool {
        self.db.cf_handle(cf.name()).is_some()
    }

    pub(crate) fn batch(&self, capacity: usize) -> Batch<'_> {
        // A missing column family is never written to, so any handle can serve as a placeholder.
        let families =
            Cf::ALL.map(|cf| self.db.cf_handle(cf.name()).unwrap_or_else(|| self.family(Cf::Meta)));
        Batch { inner: WriteBatch::with_capacity_bytes(capacity), families }
    }

    /// Writes a batch atomically.
    pub(crate) fn write(&self, mut batch: Batch<'_>, durability: Durability) -> Result<(), Error> {
        if batch.is_empty() && durability != Durability::Synced {
            return Ok(());
        }
        if durability == Durability::Synced {
            batch.inner.put_log_data(log_files::SYNC_MARK);
        }
        let mut options = WriteOptions::default();
        options.set_sync(durability == Durability::Synced);
        options.disable_wal(durability == Durability::Memory);
        self.db.write_opt(batch.inner, &options).map_err(db_error("write", &self.dir))
    }

    pub(crate) fn get<'db>(
        &'db self,
        cf: Cf,
        key: &[u8],
    ) -> Result<Option<impl AsRef<[u8]> + use<'db>>, Error> {
        self.db.get_pinned_cf(self.family(cf), key).map_err(db_error("read a value", &self.dir))
    }

    pub(crate) fn contains(&self, cf: Cf, key: &[u8]) -> Result<bool, Error> {
        Ok(self.get(cf, key)?.is_some())
    }

    /// Returns a cursor over the keys from `lower` (inclusive) to `upper` (exclusive).
    pub(crate) fn cursor(
        &self,
        cf: Cf,
        lower: &[u8],
        upper: Option<&[u8]>,
        pattern: ReadPattern,
    ) -> Cursor<'_> {
        Cursor::open(&self.db, self.family(cf), &self.dir, lower, upper, pattern)
    }

    pub(crate) fn last_entry(&self, cf: Cf) -> Result<Option<OwnedEntry>, Error> {
        let mut iterator = self.db.raw_iterator_cf(self.family(cf));
        iterator.seek_to_last();
        iterator.status().map_err(db_error("read its files", &self.dir))?;
        Ok(iterator.item().map(|(key, value)| (key.to_vec(), value.to_vec())))
    }

    /// Writes the memtables of a column family to a file. Returns once that is durable.
    pub(crate) fn flush(&self, cf: Cf) -> Result<(), Error> {
        let mut options = FlushOptions::default();
        options.set_wait(true);
        self.db.flush_cf_opt(self.family(cf), &options).map_err(db_error("flush", &self.dir))
    }

    /// Deletes the files whose keys are all at or below `last_key`. The compaction filter must remove these
    /// keys, too.
    pub(crate) fn delete_files_through(&self, cf: Cf, last_key: &[u8]) -> Result<(), Error> {
        let family = self.family(cf);
        self.db
            .delete_file_in_range_cf(family, &[][..], last_key)
            .map_err(db_error("delete old files", &self.dir))?;
        // `delete_file_in_range_cf` skips level-0 files, which can linger for a long time. So compact each
        // expired one individually. The compaction filter drops all its keys, so RocksDB writes no new file.
        let files = self.db.live_files().map_err(db_error("list its files", &self.dir))?;
        let level_0_files = files.into_iter().filter(|f| f.level == 0 && f.column_family_name == cf.name());
        for (start, end) in level_0_files.filter_map(|file| file.start_key.zip(file.end_key)) {
            if end.as_slice() <= last_key {
                self.db.compact_range_cf(family, Some(start), Some(end));
            }
        }
        Ok(())
    }

    /// The size of all files that have keys below `upper`.
    pub(crate) fn file_bytes(&self, cf: Cf, upper: &[u8]) -> Result<u64, Error> {
        let files = self.db.live_files().map_err(db_error("list its files", &self.dir))?;
        let below = files.iter().filter(|file| {
            file.column_family_name == cf.name()
                && file.start_key.as_deref().is_some_and(|start| start < upper)
        });
        Ok(below.map(|file| file.size as u64).sum())
    }

    /// The name of the file that has `key`, for error messages.
    pub(crate) fn file_of(&self, cf: Cf, key: &[u8]) -> Option<String> {
        let files = self.db.live_files().ok()?;
        let file = files.into_iter().find(|file| {
            file.column_family_name == cf.name()
                && file.start_key.as_deref().is_some_and(|start| start <= key)
                && file.end_key.as_deref().is_some_and(|end| key <= end)
        });
        file.map(|file| file.name)
    }
}

/// Changes that RocksDB applies atomically.
pub(crate) struct Batch<'db> {
    inner: WriteBatch,
    families: [&'db ColumnFamily; Cf::ALL.len()],
}

impl Batch<'_> {
    pub(crate) fn put(&mut self, cf: Cf, key: &[u8], value: &[u8]) {
        self.inner.put_cf(&self.families[cf as usize], key, value);
    }

    pub(crate) fn delete(&mut self, cf: Cf, key: &[u8]) {
        self.inner.delete_cf(&self.families[cf as usize], key);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.inner.is_empty()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.inner.size_in_bytes()
    }
}

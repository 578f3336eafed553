//! Wraps RocksDB for the store. Only this module uses the `rocksdb` crate.
//!
//! [`Db`] opens the database with the options in `settings`, or through `read_only`. Before RocksDB
//! reads any file, `log_files` and `log_entry` check the WAL and the MANIFEST, and `trailer` checks
//! the SST files. `flaw` repairs the corruption that they find, while `lock` keeps other writers
//! out. `cursor` iterates over entries, and `sst_file` exports and ingests standalone SST files.
//! `held_files` frees the space of deleted files incrementally. `copy_db` is a second, independent
//! database.

mod column_family;
mod compaction;
mod compaction_speed;
pub(crate) mod copy_db;
mod cursor;
mod error;
mod flaw;
#[cfg(test)]
mod fuzz;
mod held_files;
mod lock;
mod log_entry;
mod log_files;
mod metrics;
mod read_only;
mod settings;
mod sst_file;
mod trailer;

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use rocksdb::{ColumnFamily, DB, FlushOptions, Options, WriteBatch, WriteOptions};
use tempfile::TempDir;

use crate::Error;
use error::db_error;
use flaw::Flaw;
use held_files::HeldFiles;
use lock::WriterLock;

pub(crate) use column_family::Cf;
pub(crate) use cursor::{Cursor, OwnedEntry, ReadPattern};
pub(crate) use read_only::DamageReport;
pub(crate) use settings::DbSettings;
pub(crate) use sst_file::write_sst_file;

/// Which failures a write survives once the call has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Durability {
    /// The write survives a power failure, because the WAL is synced.
    Synced,
    /// The write survives a process crash, because it is in the WAL.
    Logged,
    /// The write is only in a memtable, so a process crash loses it.
    Memory,
}

pub(crate) struct Db {
    db: DB,
    options: Options,
    dir: PathBuf,
    /// Whether reads of `meta` go to its copy, because `meta` is damaged. Only a read-only database
    /// sets this.
    reads_meta_copy: bool,
    /// See [`Db::postpone_compactions`].
    postpones_compactions: AtomicBool,
    held_files: HeldFiles,
    /// The directory that a read-only database reads in place of `dir`. This field is declared
    /// after `db`, so that the directory outlives the database.
    _repaired_copy: Option<TempDir>,
    /// The lock of a writable database. This field is declared after `db`, so that the lock
    /// outlives the database.
    _lock: Option<WriterLock>,
}

impl std::fmt::Debug for Db {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Db").field("dir", &self.dir).finish_non_exhaustive()
    }
}

impl Db {
    /// Opens the database in `dir`. Creates it if there is none.
    pub(crate) fn open(dir: &Path, settings: &DbSettings) -> Result<Self, Error> {
        let lock = WriterLock::take(dir)?;
        let rocksdb_lock = lock.exclude_earlier_releases(dir)?;
        let mut flaws = find_flaws(dir)?;
        if flaws.iter().any(Flaw::is_damaged_trailer) {
            // A power failure can leave a damaged SST file that the MANIFEST does not list yet.
            // That is harmless, because RocksDB deletes the file without reading it.
            let (db, _) = Db::open_read_only(dir, settings)?;
            let files = db.db.live_files().map_err(db_error("list its files", dir))?;
            let is_live = |path: &Path| {
                files.iter().any(|file| path.ends_with(file.name.trim_start_matches('/')))
            };
            flaws.retain(|flaw| !flaw.is_damaged_trailer() || is_live(&flaw.path));
        }
        flaw::repair_in_place(dir, &flaws)?;
        drop(rocksdb_lock);
        let options = settings.db_options();
        let families = Cf::ALL.map(|cf| (cf.name(), settings.family_options(cf)));
        let db = DB::open_cf_with_opts(&options, dir, families)
            .map_err(db_error("open its files", dir))?;
        Ok(Db {
            db,
            options,
            dir: dir.to_owned(),
            reads_meta_copy: false,
            postpones_compactions: AtomicBool::new(false),
            held_files: HeldFiles::default(),
            _repaired_copy: None,
            _lock: Some(lock),
        })
    }

    /// Whether the next [`Db::open`] and the recovery can write their files, if the disk has this
    /// much free space.
    pub(crate) fn has_room_to_recover(&self, free_bytes: u64) -> bool {
        let Ok(logs) = log_files::write_ahead_logs(&self.dir) else { return false };
        let wal_bytes: u64 =
            logs.iter().filter_map(|log| log.metadata().ok()).map(|log| log.len()).sum();
        // Recovery writes each logged prewrite twice: to an SST file, and as a record. The
        // temporary file tests that the disk has a free inode.
        free_bytes > 2 * wal_bytes && tempfile::tempfile_in(&self.dir).is_ok()
    }

    fn family(&self, cf: Cf) -> &ColumnFamily {
        let cf = if cf == Cf::Meta && self.reads_meta_copy { Cf::MetaCopy } else { cf };
        self.db
            .cf_handle(cf.name())
            .expect("every column family exists since the database was opened")
    }

    /// Whether a column family exists. An old store that is opened read-only may be missing one.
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

    /// Flushes the memtables of a column family, and waits until the SST file is durable.
    pub(crate) fn flush(&self, cf: Cf) -> Result<(), Error> {
        let mut options = FlushOptions::default();
        options.set_wait(true);
        self.db.flush_cf_opt(self.family(cf), &options).map_err(db_error("flush", &self.dir))
    }

    /// Holds the WAL files open, so that their space is freed incrementally when a flush makes them
    /// obsolete.
    pub(crate) fn hold_write_ahead_logs(&self) {
        self.held_files.hold(log_files::write_ahead_logs(&self.dir).unwrap_or_default());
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

    /// The first and the last key of each file, in no order. The keys come from the MANIFEST, so
    /// they are known even for a damaged file.
    pub(crate) fn file_bounds(&self, cf: Cf) -> Result<impl Iterator<Item = Vec<u8>>, Error> {
        let mut files = self.db.live_files().map_err(db_error("list its files", &self.dir))?;
        files.retain(|file| file.column_family_name == cf.name());
        Ok(files.into_iter().flat_map(|file| [file.start_key, file.end_key]).flatten())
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

/// Returns the corruption that RocksDB would overlook, or on which it would fail, hang or crash.
fn find_flaws(dir: &Path) -> Result<Vec<Flaw>, Error> {
    let mut flaws = log_files::find_flaws(dir)?;
    flaws.extend(trailer::find_flaws(&log_files::list(dir, |name| name.ends_with(".sst"))?));
    Ok(flaws)
}

/// Changes that RocksDB applies atomically.
pub(crate) struct Batch<'db> {
    inner: WriteBatch,
    families: [&'db ColumnFamily; Cf::ALL.len()],
}

impl Batch<'_> {
    pub(crate) fn put(&mut self, cf: Cf, key: &[u8], value: &[u8]) {
        self.inner.put_cf(&self.families[cf as usize], key, value);
        if cf == Cf::Meta {
            self.put(Cf::MetaCopy, key, value);
        }
    }

    pub(crate) fn delete(&mut self, cf: Cf, key: &[u8]) {
        debug_assert!(cf != Cf::Meta, "the copy of meta would keep the entry");
        self.inner.delete_cf(&self.families[cf as usize], key);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.inner.is_empty()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.inner.size_in_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The write-ahead log is also empty just after a flush.
    #[test]
    fn an_empty_write_ahead_log_does_not_make_a_full_disk_enough() {
        let dir = tempfile::tempdir().unwrap();
        let db = Db::open(dir.path(), &DbSettings::small()).unwrap();
        assert!(!db.has_room_to_recover(0) && db.has_room_to_recover(1));
    }

    #[test]
    fn a_flush_waits_for_the_disk_after_each_mebibyte() {
        let dir = tempfile::tempdir().unwrap();
        let _db = Db::open(dir.path(), &DbSettings::small()).unwrap();
        let files = log_files::list(dir.path(), |name| name.starts_with("OPTIONS-")).unwrap();
        let options = std::fs::read_to_string(&files[0]).unwrap();
        for option in ["strict_bytes_per_sync=true", "bytes_per_sync=1048576"] {
            assert!(options.lines().any(|line| line.trim() == option), "{option}");
        }
    }

    #[test]
    fn a_second_writer_mends_no_file_of_the_first() {
        let dir = tempfile::tempdir().unwrap();
        let db = Db::open(dir.path(), &DbSettings::small()).unwrap();
        let mut batch = db.batch(0);
        batch.put(Cf::Pending, b"key", b"value");
        db.write(batch, Durability::Synced).unwrap();
        let log = log_files::write_ahead_logs(dir.path()).unwrap().pop().unwrap();
        let mut bytes = std::fs::read(&log).unwrap();
        bytes[20] ^= 1;
        std::fs::write(&log, &bytes).unwrap();
        assert!(!find_flaws(dir.path()).unwrap().is_empty());

        let second = Db::open(dir.path(), &DbSettings::small());
        assert!(matches!(second, Err(Error::Locked { .. })), "{second:?}");
        assert_eq!(std::fs::read(&log).unwrap(), bytes);
    }
}

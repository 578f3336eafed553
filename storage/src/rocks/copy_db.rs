//! A separate RocksDB database for saved copies of the data that DDLs have removed. Its failures do
//! not affect the store.
//!
//! ```text
//! headers   (empty key)                            the owner's position
//! headers   commit_ts u64 ‖ job i64                a copy's header
//! pages     commit_ts u64 ‖ job i64 ‖ page u64     one of its pages
//! ```
//!
//! Numbers are big-endian, and values are [`checked`]. A header is updated with every page, so
//! headers have their own column family, which keeps the SST files of pages from overlapping much.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use binlog_types::{CommitTs, JobId};
use rocksdb::{
    BlockBasedOptions, ColumnFamily, CompactionDecision, DB, DBCompressionType, Direction,
    IteratorMode, LiveFile, LogLevel, Options, WriteBatch,
};

use super::error::db_error;
use super::held_files::{ExpiredFile, HeldFiles, path_of};
use crate::Error;
use crate::format::checked;

const HEADERS: &str = "headers";
const PAGES: &str = "pages";
const POSITION_KEY: &[u8] = b"";
/// The store's flushes share a thread with the flushes of this database, so this database's flushes
/// must be short.
const MEMTABLE_BYTES: usize = 8 << 20;

/// Identifies a saved copy by its DDL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CopyId {
    /// The commit_ts of the DDL's record.
    pub commit_ts: CommitTs,
    /// The DDL's job.
    pub job: JobId,
}

impl CopyId {
    fn key(self) -> Vec<u8> {
        [self.commit_ts.raw().to_be_bytes(), self.job.0.to_be_bytes()].concat()
    }

    fn page_key(self, page: u64) -> Vec<u8> {
        [&self.key()[..], &page.to_be_bytes()].concat()
    }
}

/// Stores headers and pages as opaque bytes. A crash preserves a prefix of the writes.
#[derive(Debug)]
pub struct CopyDb {
    db: DB,
    dir: PathBuf,
    /// The compaction filter removes the copies at or below this commit_ts.
    safe_point: Arc<AtomicU64>,
    held_files: HeldFiles,
}

#[allow(clippy::missing_errors_doc, reason = "all fail with the disk, or on damaged files")]
impl CopyDb {
    /// Opens the database in `dir`. Creates it if there is none.
    pub fn open(dir: &Path) -> Result<Self, Error> {
        let safe_point = Arc::default();
        let mut options = db_options();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let families = [HEADERS, PAGES].map(|name| (name, family_options(&safe_point)));
        let db = DB::open_cf_with_opts(&options, dir, families);
        Ok(CopyDb {
            db: db.map_err(db_error("open its copies", dir))?,
            dir: dir.into(),
            safe_point,
            held_files: HeldFiles::default(),
        })
    }

    /// Opens the database without modifying `dir`.
    pub fn open_read_only(dir: &Path) -> Result<Self, Error> {
        let db = DB::open_cf_for_read_only(&db_options(), dir, [HEADERS, PAGES], false);
        let db = db.map_err(db_error("open its copies", dir))?;
        Ok(CopyDb {
            db,
            dir: dir.into(),
            safe_point: Arc::default(),
            held_files: HeldFiles::default(),
        })
    }

    /// All headers, oldest first.
    pub fn headers(&self) -> Result<Vec<Vec<u8>>, Error> {
        let after_position = IteratorMode::From(&[0], Direction::Forward);
        let entries = self.db.iterator_cf(self.family(HEADERS), after_position);
        entries.map(|entry| self.check(&entry.map_err(self.failure())?.1)).collect()
    }

    /// Reads a page.
    pub fn page(&self, id: CopyId, page: u64) -> Result<Option<Vec<u8>>, Error> {
        self.get(PAGES, &id.page_key(page))
    }

    /// The position last stored by [`CopyDb::set_position`], or 0.
    pub fn position(&self) -> Result<CommitTs, Error> {
        let bytes = self.get(HEADERS, POSITION_KEY)?.unwrap_or_default();
        Ok(CommitTs::new(bytes.try_into().map_or(0, u64::from_be_bytes)))
    }

    /// Stores how far the owner has scanned for DDLs.
    pub fn set_position(&self, position: CommitTs) -> Result<(), Error> {
        let value = checked::encode(&position.raw().to_be_bytes());
        self.db.put_cf(self.family(HEADERS), POSITION_KEY, value).map_err(self.failure())
    }

    /// Writes a page and the header that counts it, atomically.
    pub fn put_page(
        &self,
        id: CopyId,
        header: &[u8],
        number: u64,
        page: &[u8],
    ) -> Result<(), Error> {
        let mut batch = self.batch_with(id, header);
        batch.put_cf(self.family(PAGES), id.page_key(number), checked::encode(page));
        self.db.write(batch).map_err(self.failure())
    }

    /// Writes a header, and makes all writes so far durable.
    pub fn put_header(&self, id: CopyId, header: &[u8]) -> Result<(), Error> {
        self.write_synced(self.batch_with(id, header))
    }

    /// Deletes all pages of a copy and replaces its header, atomically.
    pub fn delete_pages(&self, id: CopyId, header: &[u8]) -> Result<(), Error> {
        let mut batch = self.batch_with(id, header);
        batch.delete_range_cf(self.family(PAGES), id.page_key(0), id.page_key(u64::MAX));
        self.write_synced(batch)
    }

    /// After [`CopyDb::delete_pages`], removes the pages and the older headers from all files.
    pub fn erase(&self, id: CopyId) -> Result<(), Error> {
        self.compact(&id.key(), &id.page_key(u64::MAX))
    }

    /// Removes the copies at or below `safe_point` from all files.
    pub fn expire(&self, safe_point: CommitTs) -> Result<(), Error> {
        self.safe_point.fetch_max(safe_point.raw(), Ordering::Release);
        let last = CopyId { commit_ts: safe_point, job: JobId(i64::MAX) };
        self.compact(&[0], &last.page_key(u64::MAX))
    }

    fn compact(&self, first: &[u8], last: &[u8]) -> Result<(), Error> {
        // Delete whole files first, because that needs no free space.
        for file in ExpiredFile::among(self.files_of_pages()?, &self.dir, first, last) {
            self.held_files.delete(&self.db, self.family(PAGES), &file).map_err(self.failure())?;
        }
        let mut rewritten = self.files_of_pages()?;
        rewritten.retain(|file| {
            file.start_key.as_deref() <= Some(last) && file.end_key.as_deref() >= Some(first)
        });
        self.held_files.hold(rewritten.iter().map(|file| path_of(&self.dir, file)));
        for family in [PAGES, HEADERS].map(|name| self.family(name)) {
            // Once both are flushed, RocksDB deletes the write-ahead log.
            self.db.flush_cf(family).map_err(self.failure())?;
            self.db.compact_range_cf(family, Some(first), Some(last));
        }
        // A manual compaction returns no error, but if it failed, all later writes fail.
        self.write_synced(WriteBatch::default())
    }

    fn files_of_pages(&self) -> Result<Vec<LiveFile>, Error> {
        let mut files = self.db.live_files().map_err(self.failure())?;
        files.retain(|file| file.column_family_name == PAGES);
        Ok(files)
    }

    fn family(&self, name: &str) -> &ColumnFamily {
        self.db.cf_handle(name).expect("both column families exist since the database was opened")
    }

    fn batch_with(&self, id: CopyId, header: &[u8]) -> WriteBatch {
        let mut batch = WriteBatch::default();
        batch.put_cf(self.family(HEADERS), id.key(), checked::encode(header));
        batch
    }

    fn write_synced(&self, batch: WriteBatch) -> Result<(), Error> {
        self.db.write(batch).and_then(|()| self.db.flush_wal(true)).map_err(self.failure())
    }

    fn get(&self, family: &str, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let value = self.db.get_pinned_cf(self.family(family), key).map_err(self.failure())?;
        value.map(|value| self.check(&value)).transpose()
    }

    fn check(&self, value: &[u8]) -> Result<Vec<u8>, Error> {
        let body = checked::decode(value).map(<[u8]>::to_vec);
        body.map_err(|error| error.with_position(|| self.dir.display().to_string()))
    }

    fn failure(&self) -> impl Fn(rocksdb::Error) -> Error {
        db_error("read or write its copies", &self.dir)
    }
}

fn db_options() -> Options {
    let mut options = Options::default();
    // Otherwise a few unflushed headers would pin the WAL of all pages.
    options.set_max_total_wal_size(4 * MEMTABLE_BYTES as u64);
    // The store's fsyncs must not wait for the writeback of a whole file.
    options.set_bytes_per_sync(1 << 20);
    options.set_wal_bytes_per_sync(1 << 20);
    options.set_max_open_files(64);
    options.set_keep_log_file_num(2);
    options.set_log_level(LogLevel::Warn);
    options.set_stats_dump_period_sec(0);
    options
}

fn family_options(safe_point: &Arc<AtomicU64>) -> Options {
    let mut options = Options::default();
    options.set_write_buffer_size(MEMTABLE_BYTES);
    // Pages are compressed already, and each is read once.
    options.set_compression_type(DBCompressionType::None);
    let mut table = BlockBasedOptions::default();
    table.disable_cache();
    table.set_format_version(6);
    options.set_block_based_table_factory(&table);
    options.set_periodic_compaction_seconds(0);
    options.set_ttl(0);
    let safe_point = Arc::clone(safe_point);
    options.set_compaction_filter("copy-safe-point", move |_level, key: &[u8], _value: &[u8]| {
        match key.first_chunk().copied().map(u64::from_be_bytes) {
            Some(ts) if ts <= safe_point.load(Ordering::Acquire) => CompactionDecision::Remove,
            _ => CompactionDecision::Keep,
        }
    });
    options
}

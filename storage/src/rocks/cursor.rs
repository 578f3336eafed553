//! Reads the entries of a column family in order.

use std::path::{Path, PathBuf};

use rocksdb::{ColumnFamily, DB, DBRawIterator, ReadOptions};

use super::error::db_error;
use crate::Error;

/// A key and its value.
pub(crate) type Entry<'a> = (&'a [u8], &'a [u8]);

pub(crate) type OwnedEntry = (Vec<u8>, Vec<u8>);

/// How the caller will use a cursor. The pattern determines caching and read-ahead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadPattern {
    /// The cursor reads a few entries, which other readers may need again.
    FewEntries,
    /// The cursor reads about a megabyte, and another cursor continues after it. RocksDB chooses
    /// the read-ahead, which grows while the cursor reads. A fixed read-ahead would read too much
    /// from every file of level 0.
    OneMegabyte,
    /// The cursor reads the whole column family.
    Everything,
}

/// The read-ahead for [`ReadPattern::Everything`].
const READ_AHEAD_BYTES: usize = 2 << 20;

/// Points to an entry of a column family, or to its end.
pub(crate) struct Cursor<'db> {
    iterator: DBRawIterator<'db>,
    dir: PathBuf,
}

impl<'db> Cursor<'db> {
    pub(super) fn open(
        db: &'db DB,
        family: &ColumnFamily,
        dir: &Path,
        lower: &[u8],
        upper: Option<&[u8]>,
        pattern: ReadPattern,
    ) -> Self {
        let mut options = ReadOptions::default();
        if let Some(upper) = upper {
            options.set_iterate_upper_bound(upper);
        }
        // A long read must not evict blocks that other readers need again.
        options.fill_cache(pattern == ReadPattern::FewEntries);
        if pattern == ReadPattern::Everything {
            options.set_readahead_size(READ_AHEAD_BYTES);
        }
        let mut iterator = db.raw_iterator_cf_opt(family, options);
        iterator.seek(lower);
        Cursor { iterator, dir: dir.to_owned() }
    }

    /// The current entry; `None` after the last one.
    pub(crate) fn entry(&self) -> Result<Option<Entry<'_>>, Error> {
        match self.iterator.item() {
            Some(entry) => Ok(Some(entry)),
            None => self.iterator.status().map(|()| None).map_err(db_error("iterate", &self.dir)),
        }
    }

    pub(crate) fn advance(&mut self) {
        self.iterator.next();
    }

    /// Moves to the first entry at or above `key`.
    pub(crate) fn seek(&mut self, key: &[u8]) {
        self.iterator.seek(key);
    }
}

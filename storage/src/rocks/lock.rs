//! Locks a database against a second writer, before RocksDB takes its own lock.
//!
//! The store repairs files before it opens them. The last write of a running store can look like a
//! torn write, which a second writer would truncate.

use std::fs::{File, OpenOptions};
use std::io;
use std::path::Path;

use binlog_fs::FileLock;
use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;

use super::error::file_error;
use crate::Error;

const OUR_FILE: &str = ".writer.lock";
/// RocksDB locks this file with `fcntl`.
const ROCKSDB_FILE: &str = "LOCK";

/// An exclusive lock on the files of a database.
#[derive(Debug)]
pub(super) struct WriterLock {
    _lock: FileLock,
}

impl WriterLock {
    pub(super) fn take(dir: &Path) -> Result<Self, Error> {
        let path = dir.join(OUR_FILE);
        match FileLock::take(&path) {
            Ok(Some(lock)) => Ok(WriterLock { _lock: lock }),
            Ok(None) => Err(Error::Locked { dir: dir.to_owned() }),
            Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                Err(Error::NoSpace { action: "lock its directory", message: error.to_string() })
            }
            Err(error) => Err(file_error(&path)(error)),
        }
    }

    /// Takes RocksDB's own lock, because earlier releases take no other. Returns the locked file,
    /// or `None` if there is no database yet.
    ///
    /// Drop the file before RocksDB opens the database. Closing a file releases all `fcntl` locks
    /// of this process on that file, including RocksDB's.
    pub(super) fn exclude_earlier_releases(&self, dir: &Path) -> Result<Option<File>, Error> {
        let path = dir.join(ROCKSDB_FILE);
        let file = match OpenOptions::new().write(true).open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(file_error(&path))?,
        };
        match fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Some(file)),
            Err(Errno::AGAIN | Errno::ACCESS) => Err(Error::Locked { dir: dir.to_owned() }),
            Err(error) => Err(file_error(&path)(error.into())),
        }
    }
}

//! Converts RocksDB errors to store errors. Some can be distinguished only by their messages.

use std::io;
use std::path::Path;

use rocksdb::ErrorKind;

use crate::Error;

/// Returns a function that converts errors of the database in `dir`. `action` is what the store
/// tried to do.
pub(super) fn db_error(action: &'static str, dir: &Path) -> impl Fn(rocksdb::Error) -> Error {
    move |error| {
        let kind = error.kind();
        let message = error.into_string();
        if message.contains("No space left on device") || message.contains("NoSpace") {
            return Error::NoSpace { action, message };
        }
        if message.contains("While lock file") || message.contains("lock hold by current process") {
            return Error::Locked { dir: dir.to_owned() };
        }
        // A read-only database replaces an SST file with a damaged trailer by an empty file in a
        // temporary directory. Report the original file.
        if let Some((_, file)) = message.split_once(" and file system 0 sstable: ") {
            let file = dir.join(Path::new(file).file_name().unwrap_or_default());
            let problem = format!("the end of {} is damaged or missing", file.display());
            return Error::Corrupt { position: dir.display().to_string(), problem };
        }
        match kind {
            ErrorKind::Corruption => {
                Error::Corrupt { position: dir.display().to_string(), problem: message }
            }
            ErrorKind::NotFound
            | ErrorKind::NotSupported
            | ErrorKind::InvalidArgument
            | ErrorKind::IOError
            | ErrorKind::MergeInProgress
            | ErrorKind::Incomplete
            | ErrorKind::ShutdownInProgress
            | ErrorKind::TimedOut
            | ErrorKind::Aborted
            | ErrorKind::Busy
            | ErrorKind::Expired
            | ErrorKind::TryAgain
            | ErrorKind::CompactionTooLarge
            | ErrorKind::ColumnFamilyDropped
            | ErrorKind::Unknown => Error::Internal { action, message },
        }
    }
}

/// Returns a function that converts I/O errors on a file that the store reads or repairs itself.
pub(super) fn file_error(path: &Path) -> impl Fn(io::Error) -> Error {
    move |error| Error::Internal {
        action: "check its files",
        message: format!("{}: {error}", path.display()),
    }
}

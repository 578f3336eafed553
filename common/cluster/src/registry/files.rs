//! Reads and writes JSON files, and locks files.

use std::path::Path;
use std::time::Duration;
use std::{fs, io, thread};

use binlog_fs::{FileLock, replace_shared_file};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::Error;

const LOCK_INTERVAL: Duration = Duration::from_millis(20);
const MAX_LOCK_ATTEMPTS: u32 = 250;

pub(crate) fn create_dir(dir: &Path) -> Result<(), Error> {
    fs::create_dir_all(dir).map_err(Error::file(dir, "cannot make the directory"))
}

/// Locks the directory for changes, until the returned lock is dropped. Gives up after five
/// seconds, because the lock holder may be suspended.
pub(crate) fn lock_dir(dir: &Path) -> Result<FileLock, Error> {
    let path = dir.join("lock");
    wait_for_lock(&path, MAX_LOCK_ATTEMPTS).map_err(Error::file(&path, "cannot lock"))
}

fn wait_for_lock(path: &Path, attempts: u32) -> io::Result<FileLock> {
    for _ in 0..attempts {
        if let Some(lock) = FileLock::take(path)? {
            return Ok(lock);
        }
        thread::sleep(LOCK_INTERVAL);
    }
    Err(io::Error::new(
        io::ErrorKind::TimedOut,
        "another process has locked it for five seconds; check whether that process is suspended",
    ))
}

/// Reads a file. `None` if it does not exist.
pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, Error> {
    match fs::read(path) {
        Ok(bytes) => {
            serde_json::from_slice(&bytes).map(Some).map_err(Error::invalid_entry(path.display()))
        }
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(Error::file(path, "cannot read")(e)),
    }
}

/// Replaces a file atomically and durably. The caller must hold the lock from [`lock_dir`].
pub(crate) fn write_json<T: Serialize>(path: &Path, value: &T) -> Result<(), Error> {
    let bytes = serde_json::to_vec(value).map_err(Error::invalid_entry(path.display()))?;
    replace_shared_file(path, &bytes).map_err(Error::file(path, "cannot write"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suspended_process_does_not_block_others_for_ever() {
        let dir = tempfile::tempdir().unwrap();
        let lock = lock_dir(dir.path()).unwrap();
        let other = dir.path().join("lock");
        assert_eq!(wait_for_lock(&other, 2).unwrap_err().kind(), io::ErrorKind::TimedOut);
        drop(lock);
        wait_for_lock(&other, 2).unwrap();
    }
}

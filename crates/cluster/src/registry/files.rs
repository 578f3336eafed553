//! Reads and writes JSON files, and locks files.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::Path;
use std::thread;
use std::time::Duration;

use rustix::fs::{FlockOperation, flock};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::Error;

const LOCK_INTERVAL: Duration = Duration::from_millis(20);
const MAX_LOCK_ATTEMPTS: u32 = 250;

pub(crate) fn create_dir(dir: &Path) -> Result<(), Error> {
    fs::create_dir_all(dir).map_err(Error::file(dir, "cannot make the directory"))
}

/// Locks the directory for changes, until the returned file is dropped. Gives up after five seconds, because the lock
/// holder may be suspended.
pub(crate) fn lock_dir(dir: &Path) -> Result<File, Error> {
    let path = dir.join("lock");
    let file = OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .open(&path)
        .map_err(Error::file(&path, "cannot open"))?;
    wait_for_lock(&file, MAX_LOCK_ATTEMPTS).map_err(Error::file(&path, "cannot lock"))?;
    Ok(file)
}

fn wait_for_lock(file: &File, attempts: u32) -> io::Result<()> {
    for _ in 0..attempts {
        if try_lock(file)? {
            return Ok(());
        }
        thread::sleep(LOCK_INTERVAL);
    }
    Err(io::Error::new(
        io::ErrorKind::TimedOut,
        "another process has locked it for five seconds; check whether that process is suspended",
    ))
}

/// Locks a file. Returns false if another process has locked it. Closing the file releases the lock.
pub(crate) fn try_lock(file: &File) -> io::Result<bool> {
    match flock(file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(true),
        Err(rustix::io::Errno::WOULDBLOCK) => Ok(false),
        Err(errno) => Err(errno.into()),
    }
}

/// Reads a file. `None` if it does not exist.
pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, Error> {
    match fs::read(path) {
        Ok(bytes) => serde_json::from_slice(&bytes).map(Some).map_err(Error::invalid_entry(path.display())),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(Error::file(path, "cannot read")(e)),
    }
}

/// Replaces a file atomically and durably. The caller must hold the lock from [`lock_dir`].
pub(crate) fn write_json<T: Serialize>(path: &Path, value: &T) -> Result<(), Error> {
    let bytes = serde_json::to_vec(value).map_err(Error::invalid_entry(path.display()))?;
    let temporary_path = path.with_added_extension("tmp");
    let write = || -> io::Result<()> {
        let mut file = File::create(&temporary_path)?;
        file.write_all(&bytes)?;
        file.sync_all()?;
        fs::rename(&temporary_path, path)?;
        // Sync the directory to make the rename durable.
        path.parent().map_or(Ok(()), |dir| File::open(dir)?.sync_all())
    };
    write().map_err(Error::file(path, "cannot write"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suspended_process_does_not_block_others_for_ever() {
        let dir = tempfile::tempdir().unwrap();
        let lock = lock_dir(dir.path()).unwrap();
        let other = File::open(dir.path().join("lock")).unwrap();
        assert_eq!(wait_for_lock(&other, 2).unwrap_err().kind(), io::ErrorKind::TimedOut);
        drop(lock);
        wait_for_lock(&other, 2).unwrap();
    }
}

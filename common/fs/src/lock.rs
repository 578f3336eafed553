//! Locks a file against other processes, with `flock`:
//! <https://man7.org/linux/man-pages/man2/flock.2.html>.

use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::path::Path;

/// A lock on a file or a directory. It is released on drop, or when the process exits.
///
/// The constructors do not block. They return `None` if somebody else holds the lock.
#[derive(Debug)]
pub struct FileLock(File);

impl FileLock {
    /// Locks the file at `path` exclusively. Creates a missing file, and never truncates an
    /// existing one.
    pub fn take(path: &Path) -> io::Result<Option<Self>> {
        Self::exclusive(
            OpenOptions::new().create(true).truncate(false).read(true).write(true).open(path)?,
        )
    }

    /// Takes an exclusive lock on an open file or directory.
    pub fn exclusive(file: File) -> io::Result<Option<Self>> {
        Self::of_attempt(file.try_lock(), file)
    }

    /// Takes a shared lock on an open file or directory.
    pub fn shared(file: File) -> io::Result<Option<Self>> {
        Self::of_attempt(file.try_lock_shared(), file)
    }

    fn of_attempt(attempt: Result<(), TryLockError>, file: File) -> io::Result<Option<Self>> {
        match attempt {
            Ok(()) => Ok(Some(FileLock(file))),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    /// The locked file.
    pub fn file(&self) -> &File {
        &self.0
    }
}

impl Drop for FileLock {
    fn drop(&mut self) {
        // Closing the file is not enough: a child process that is just starting has it open, too.
        let _ = self.0.unlock();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_ends_although_a_copy_of_the_file_is_open() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lock");
        let lock = FileLock::take(&path).unwrap().unwrap();
        let _in_child = lock.file().try_clone().unwrap();
        assert!(FileLock::take(&path).unwrap().is_none());
        drop(lock);
        assert!(FileLock::take(&path).unwrap().is_some());
    }
}

//! Locks the data directory of a pump or a drainer.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use crate::durable::create_dir;
use crate::lock::FileLock;

/// An exclusive lock on a data directory. Released on drop, or when the process exits.
#[derive(Debug)]
pub struct DirLock {
    _lock: FileLock,
}

/// Why a directory cannot be locked.
#[derive(Debug, thiserror::Error)]
pub enum DirLockError {
    /// Another process has locked the directory.
    #[error("{0:?}: file already locked by another process: stop it, or set another data-dir")]
    InUse(PathBuf),
    /// The directory or its lock file cannot be created or locked.
    #[error("cannot {action} {path:?}: {cause}")]
    File {
        /// What failed: `create`, `open` or `lock`.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        cause: io::Error,
    },
}

impl DirLock {
    /// Creates the directory with mode 0700 if it does not exist, and locks its file `.lock`.
    pub fn take(dir: &Path) -> Result<Self, DirLockError> {
        let file_error = |action, path: &Path| {
            let path = path.to_owned();
            move |cause| DirLockError::File { action, path, cause }
        };
        create_dir(dir).map_err(file_error("create", dir))?;
        let path = dir.join(".lock");
        let mut options = OpenOptions::new();
        options.create(true).truncate(false).write(true).mode(0o600);
        let file = options.open(&path).map_err(file_error("open", &path))?;
        let lock = FileLock::exclusive(file).map_err(file_error("lock", &path))?;
        lock.map(|lock| DirLock { _lock: lock }).ok_or_else(|| DirLockError::InUse(dir.to_owned()))
    }
}

/// A shared lock on a data directory. It allows other readers and keeps writers out. Taking it does
/// not modify the directory.
#[derive(Debug)]
pub struct ReadLock {
    _lock: Option<FileLock>,
}

impl ReadLock {
    /// Locks a data directory. `dir` is either the data directory or its `binlog` subdirectory.
    /// Does nothing if there is no `.lock` file.
    ///
    /// # Errors
    /// [`DirLockError::InUse`] if another process holds the exclusive lock.
    pub fn take(dir: &Path) -> Result<Self, DirLockError> {
        let is_binlog_dir = dir.file_name().is_some_and(|name| name == "binlog");
        let parent = if is_binlog_dir { dir.parent() } else { None };
        for dir in [Some(dir), parent].into_iter().flatten() {
            let Ok(file) = File::open(dir.join(".lock")) else { continue };
            match FileLock::shared(file) {
                Ok(None) => return Err(DirLockError::InUse(dir.to_owned())),
                Ok(lock) => return Ok(ReadLock { _lock: lock }),
                // The file system does not support locks, so no pump can hold one.
                Err(_) => {}
            }
        }
        Ok(ReadLock { _lock: None })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_directory_has_one_owner() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("deep/data");
        let first = DirLock::take(&path).unwrap();
        assert!(matches!(DirLock::take(&path), Err(DirLockError::InUse(_))));
        drop(first);
        DirLock::take(&path).unwrap();
        fs::write(dir.path().join("file"), "").unwrap();
        assert!(matches!(DirLock::take(&dir.path().join("file")), Err(DirLockError::File { .. })));
    }

    #[test]
    fn who_reads_keeps_writers_out_and_changes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("data");
        let inner = dir.path().join("data/binlog");
        fs::create_dir_all(&inner).unwrap();
        ReadLock::take(&path).unwrap();
        assert_eq!(fs::read_dir(&path).unwrap().count(), 1, "no lock file is made");
        let writer = DirLock::take(&path).unwrap();
        for dir in [&path, &inner] {
            assert!(matches!(ReadLock::take(dir), Err(DirLockError::InUse(_))), "{dir:?}");
        }
        drop(writer);
        let _one = ReadLock::take(&path).unwrap();
        let _two = ReadLock::take(&inner).unwrap();
        assert!(matches!(DirLock::take(&path), Err(DirLockError::InUse(_))));
    }
}

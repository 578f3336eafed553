//! Locks data directories, and replaces files in them safely.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

/// An exclusive lock on a data directory. Released on drop, or when the process exits.
#[derive(Debug)]
pub struct DirLock {
    file: File,
}

impl Drop for DirLock {
    fn drop(&mut self) {
        // Closing the file is not enough: a child process that is just starting has it open, too.
        let _ = self.file.unlock();
    }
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
        match file.try_lock() {
            Ok(()) => Ok(DirLock { file }),
            Err(TryLockError::WouldBlock) => Err(DirLockError::InUse(dir.to_owned())),
            Err(TryLockError::Error(cause)) => Err(file_error("lock", &path)(cause)),
        }
    }
}

/// A shared lock on a data directory. It allows other readers and keeps writers out. Taking it does not modify the
/// directory.
#[derive(Debug)]
pub struct ReadLock {
    file: Option<File>,
}

impl Drop for ReadLock {
    fn drop(&mut self) {
        // See `DirLock`.
        let _ = self.file.as_ref().map(File::unlock);
    }
}

impl ReadLock {
    /// Locks a data directory. `dir` is either the data directory or its `binlog` subdirectory. Does nothing if there
    /// is no `.lock` file.
    ///
    /// # Errors
    /// [`DirLockError::InUse`] if another process holds the exclusive lock.
    pub fn take(dir: &Path) -> Result<Self, DirLockError> {
        let parent = dir.parent().filter(|_| dir.file_name().is_some_and(|name| name == "binlog"));
        for dir in [Some(dir), parent].into_iter().flatten() {
            let Ok(file) = File::open(dir.join(".lock")) else { continue };
            match file.try_lock_shared() {
                Ok(()) => return Ok(ReadLock { file: Some(file) }),
                Err(TryLockError::WouldBlock) => return Err(DirLockError::InUse(dir.to_owned())),
                // The file system does not support locks, so no pump can hold one.
                Err(TryLockError::Error(_)) => {}
            }
        }
        Ok(ReadLock { file: None })
    }
}

/// Returns the name of this machine.
pub fn hostname() -> io::Result<String> {
    fs::read_to_string("/proc/sys/kernel/hostname").map(|name| name.trim().to_owned())
}

/// Creates a directory and its missing parents durably, with mode 0700.
///
/// # Errors
/// When the file system fails.
pub fn create_dir(dir: &Path) -> io::Result<()> {
    let missing: Vec<&Path> =
        dir.ancestors().take_while(|dir| !dir.as_os_str().is_empty() && !dir.exists()).collect();
    fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    // The name of a directory is in its parent. Without it, a power failure loses all files below.
    missing.into_iter().try_for_each(|dir| File::open(dir.join(".."))?.sync_all())
}

/// Replaces a file, with mode 0600. After a crash, the file has either its old or its new content. When this
/// returns, the new content is durable.
///
/// # Errors
/// When the file system fails. The file is unchanged, unless only the final sync of the directory failed.
pub fn replace_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_added_extension("tmp");
    let mut file = OpenOptions::new().create(true).truncate(true).write(true).mode(0o600).open(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    // Sync the directory to make the rename durable.
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
}

/// Creates a temporary directory in `parent` that only this user can open. Use it for everything that holds rows.
///
/// # Errors
/// If the directory cannot be created.
pub fn private_temp_dir(parent: &Path, prefix: &str) -> io::Result<tempfile::TempDir> {
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    tempfile::Builder::new().prefix(prefix).permissions(private).tempdir_in(parent)
}

#[cfg(test)]
mod tests {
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
        let (path, inner) = (dir.path().join("data"), dir.path().join("data/binlog"));
        fs::create_dir_all(&inner).unwrap();
        ReadLock::take(&path).unwrap();
        assert_eq!(fs::read_dir(&path).unwrap().count(), 1, "no lock file is made");
        let writer = DirLock::take(&path).unwrap();
        for dir in [&path, &inner] {
            assert!(matches!(ReadLock::take(dir), Err(DirLockError::InUse(_))), "{dir:?}");
        }
        drop(writer);
        let (_one, _two) = (ReadLock::take(&path).unwrap(), ReadLock::take(&inner).unwrap());
        assert!(matches!(DirLock::take(&path), Err(DirLockError::InUse(_))));
    }

    #[test]
    fn a_file_is_replaced_whole() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.json");
        replace_file(&path, b"old and long").unwrap();
        replace_file(&path, b"new").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing else stays");
    }
}

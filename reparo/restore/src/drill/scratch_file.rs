//! The temporary SQLite file of a drill.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use binlog_fs::FileLock;
use tempfile::TempDir;

const DIRECTORY_PREFIX: &str = "reparo-drill-";

/// The temporary directory that holds the SQLite file. It stays locked while this value lives, and
/// is deleted on drop.
#[derive(Debug)]
pub(super) struct ScratchFile {
    directory: TempDir,
    _lock: FileLock,
}

impl ScratchFile {
    /// Creates the directory in `temp_dir`. First deletes the directories left by killed drills.
    pub(super) fn create(temp_dir: &Path) -> io::Result<Self> {
        for entry in fs::read_dir(temp_dir)?.flatten() {
            let is_drill = entry.file_name().to_string_lossy().starts_with(DIRECTORY_PREFIX);
            if is_drill
                && matches!(File::open(entry.path()).and_then(FileLock::exclusive), Ok(Some(_)))
            {
                tracing::info!(
                    "deleting {}, which a killed drill has left",
                    entry.path().display()
                );
                fs::remove_dir_all(entry.path())?;
            }
        }
        let directory = binlog_fs::private_temp_dir(temp_dir, DIRECTORY_PREFIX)?;
        let lock =
            FileLock::exclusive(File::open(directory.path())?)?.ok_or(io::ErrorKind::WouldBlock)?;
        Ok(ScratchFile { directory, _lock: lock })
    }

    pub(super) fn path(&self) -> PathBuf {
        self.directory.path().join("drill.db")
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn only_files_of_killed_drills_are_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let killed = folder.path().join("reparo-drill-x");
        fs::create_dir(&killed).unwrap();
        fs::write(killed.join("drill.db"), "").unwrap();
        let running = ScratchFile::create(folder.path()).unwrap();
        fs::write(running.path(), "").unwrap();
        let mode = fs::metadata(running.directory.path()).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o700, "other users can read the rows");
        drop(ScratchFile::create(folder.path()).unwrap());
        assert!(!killed.exists() && running.path().exists());
        drop(running);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}

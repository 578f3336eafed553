//! Changes files and directories so that the change survives a power failure.
//!
//! `fsync` of a file does not cover its directory entry
//! (<https://man7.org/linux/man-pages/man2/fsync.2.html>), so each function here also fsyncs the
//! directory.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;

/// Syncs a directory, so that its entries are durable. An empty path is the current directory.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(if dir.as_os_str().is_empty() { Path::new(".") } else { dir })?.sync_all()
}

/// Creates a directory and its missing parents, with mode 0700.
pub fn create_dir(dir: &Path) -> io::Result<()> {
    let is_missing = |dir: &&Path| !dir.as_os_str().is_empty() && !dir.exists();
    let missing: Vec<&Path> = dir.ancestors().take_while(is_missing).collect();
    fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    missing.into_iter().try_for_each(|dir| sync_dir(&dir.join("..")))
}

/// Renames a file or a directory durably. The caller must sync the content first.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_dir(to.parent().unwrap_or(to))
}

/// Replaces a file, with mode 0600. After a crash, the file has either its old or its new content.
///
/// ```
/// let dir = tempfile::tempdir()?;
/// binlog_fs::replace_file(&dir.path().join("state.json"), b"{}")?;
/// # Ok::<(), std::io::Error>(())
/// ```
///
/// # Errors
/// When the file system fails. The file is unchanged, unless only the final sync of the directory
/// failed.
pub fn replace_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    replace(path, bytes, 0o600)
}

/// Like [`replace_file`], for a file that programs of other users read. The umask decides its mode.
pub fn replace_shared_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    replace(path, bytes, 0o666)
}

fn replace(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let temporary = path.with_added_extension("tmp");
    let mut file =
        OpenOptions::new().create(true).truncate(true).write(true).mode(mode).open(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    rename(&temporary, path)
}

#[cfg(test)]
mod tests {
    use super::*;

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

//! Rate-limited file deletion: truncates a large file in steps, so that freeing its blocks does not
//! stall the fsyncs of other files.
//!
//! A file system frees a file's blocks once its last link and its last descriptor are gone. If it
//! discards them synchronously, as ext4 without a journal does, every fsync waits for the whole
//! discard. With stepwise truncation, fsyncs complete quickly in the pauses between steps. A
//! journaling file system may still batch the discards of several steps.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// The size of one truncation step, which takes about 3 ms on a virtual disk mounted with
/// `discard`.
pub const FREEING_STEP_BYTES: u64 = 4 << 20;
/// No pause follows a step that is shorter.
const HARMLESS_STEP: Duration = Duration::from_millis(1);
/// If each sync waited for a step, fewer commits would pass than arrive.
const PAUSE_FACTOR: u32 = 4;

fn pause_after(step: Duration) -> Duration {
    PAUSE_FACTOR * step.saturating_sub(HARMLESS_STEP)
}

/// An open descriptor of a file that is about to be deleted, which keeps its blocks allocated.
/// Dropping it frees them all at once.
#[derive(Debug)]
pub struct HeldFile {
    path: PathBuf,
    file: File,
}

impl HeldFile {
    /// Opens the file. Returns `None` if it is no larger than one step, or cannot be opened, in
    /// which case deleting it frees its blocks as usual.
    pub fn open(path: &Path) -> Option<Self> {
        fs::symlink_metadata(path).ok().filter(|found| found.len() > FREEING_STEP_BYTES)?;
        let file = File::options().write(true).open(path).ok()?;
        Some(HeldFile { path: path.to_owned(), file })
    }

    /// The name that the file had when it was opened.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether the file has been deleted. This checks the path rather than the link count, because
    /// NFS merely renames a file that is deleted while open.
    pub fn is_deleted(&self) -> bool {
        matches!(self.path.try_exists(), Ok(false))
    }

    /// Frees the blocks in steps, with pauses. The file is left intact if it still has a link, such
    /// as a hard link in a backup, or if it is open elsewhere on this machine. Only the owner of a
    /// file can determine the latter.
    pub fn free(self) {
        // After an error, closing the file frees the rest.
        let _ = self.free_with(|file, len| {
            let begun = Instant::now();
            file.set_len(len).map(|()| std::thread::sleep(pause_after(begun.elapsed())))
        });
    }

    /// As [`HeldFile::free`], without pauses.
    pub fn free_in_a_hurry(self) {
        let _ = self.free_with(File::set_len);
    }

    fn free_with(&self, mut truncate: impl FnMut(&File, u64) -> io::Result<()>) -> io::Result<()> {
        let metadata = self.file.metadata()?;
        if metadata.nlink() == 0 && is_only_descriptor(&self.file) {
            for step in (0..metadata.len().div_ceil(FREEING_STEP_BYTES)).rev() {
                truncate(&self.file, step * FREEING_STEP_BYTES)?;
            }
        }
        Ok(())
    }
}

/// Linux grants a write lease only if no other descriptor or mapping refers to the file.
/// See <https://man7.org/linux/man-pages/man2/F_SETLEASE.2const.html>.
#[cfg(target_os = "linux")]
#[allow(unsafe_code, reason = "rustix lacks leases")]
fn is_only_descriptor(file: &File) -> bool {
    use std::os::fd::AsRawFd as _;

    /// From `asm-generic/fcntl.h`. The crate `libc` lacks it.
    const F_SETSIG: libc::c_int = 10;
    // SAFETY: `file` keeps the descriptor open, and these commands take an integer.
    let set =
        |command, value: libc::c_int| unsafe { libc::fcntl(file.as_raw_fd(), command, value) == 0 };
    // An open during the lease sends us a signal. The default, SIGIO, would end the process.
    set(F_SETSIG, libc::SIGURG)
        && set(libc::F_SETLEASE, libc::F_WRLCK)
        && set(libc::F_SETLEASE, libc::F_UNLCK)
}

#[cfg(not(target_os = "linux"))]
fn is_only_descriptor(_: &File) -> bool {
    false
}

/// A temporary directory on the disk of a store. When it is dropped, it frees its files in steps.
#[derive(Debug)]
pub struct ScratchDir(TempDir);

impl From<TempDir> for ScratchDir {
    fn from(dir: TempDir) -> Self {
        ScratchDir(dir)
    }
}

impl ScratchDir {
    /// The directory's path.
    pub fn path(&self) -> &Path {
        self.0.path()
    }

    fn delete_large_files(&self) -> impl Iterator<Item = HeldFile> {
        let entries = fs::read_dir(self.path()).into_iter().flatten().flatten();
        let large = entries.filter_map(|entry| HeldFile::open(&entry.path()));
        large.filter(|file| fs::remove_file(file.path()).is_ok())
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        self.delete_large_files().for_each(HeldFile::free);
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    const LEN: u64 = 2 * FREEING_STEP_BYTES + 1;

    fn create(dir: &Path, name: &str, len: u64) -> PathBuf {
        let path = dir.join(name);
        File::create(&path).unwrap().set_len(len).unwrap();
        path
    }

    /// The file's length after each step.
    fn steps(held: &HeldFile) -> Vec<u64> {
        let mut lengths = Vec::new();
        let truncate = |file: &File, len| {
            file.set_len(len)?;
            lengths.push(file.metadata()?.len());
            Ok(())
        };
        held.free_with(truncate).unwrap();
        lengths
    }

    #[test]
    fn a_file_shrinks_only_when_nobody_can_read_it_any_more() {
        let dir = tempfile::tempdir().unwrap();
        let path = create(dir.path(), "file", LEN);
        let held = HeldFile::open(&path).unwrap();
        assert!(!held.is_deleted() && steps(&held).is_empty());

        let backup = dir.path().join("backup");
        fs::hard_link(&path, &backup).unwrap();
        fs::remove_file(&path).unwrap();
        assert!(held.is_deleted() && steps(&held).is_empty());

        let reader = File::open(&backup).unwrap();
        fs::remove_file(&backup).unwrap();
        assert!(steps(&held).is_empty());
        assert_eq!(reader.metadata().unwrap().len(), LEN);

        drop(reader);
        assert_eq!(steps(&held), [2 * FREEING_STEP_BYTES, FREEING_STEP_BYTES, 0]);
    }

    #[test]
    fn only_a_slow_step_has_a_pause() {
        let pauses = [0, 1, 3].map(|step| pause_after(Duration::from_millis(step)).as_millis());
        assert_eq!(pauses, [0, 0, 8]);
    }

    #[test]
    fn a_scratch_directory_frees_its_large_files_in_steps_but_follows_no_link() {
        let other = tempfile::tempdir().unwrap();
        let linked = create(other.path(), "linked", LEN);
        let dir = ScratchDir::from(tempfile::tempdir().unwrap());
        let path = dir.path().to_owned();
        create(&path, "small", FREEING_STEP_BYTES);
        create(&path, "large", FREEING_STEP_BYTES + 1);
        std::os::unix::fs::symlink(&linked, path.join("link")).unwrap();
        let freed = Vec::from_iter(dir.delete_large_files().map(|file| steps(&file)));
        assert_eq!(freed, [[FREEING_STEP_BYTES, 0]]);
        drop(dir);
        assert!(!path.exists());
        assert_eq!(linked.metadata().unwrap().len(), LEN);
    }
}

//! Incrementally frees the space of large files that RocksDB deletes, because a concurrent fsync
//! has to wait while the file system frees blocks.
//!
//! RocksDB gives no notice of a deletion, so the store *holds* open the files that will be deleted
//! next: WAL files, the SST files of prewrites, and those of a GC step. RocksDB then only unlinks
//! them, and a background thread frees their blocks. A file that is not held is freed all at once.
//!
//! RocksDB's `SstFileManager` can also delete incrementally, but its C API fixes the step at 64
//! MiB, and it truncates a file even if another process is reading it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use binlog_fs::HeldFile;
use parking_lot::Mutex;
use rocksdb::{ColumnFamily, DB, LiveFile};

/// How often the background thread checks for unlinked files.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// After this long, the thread stops pausing between steps. With pauses, a slow disk may free space
/// more slowly than a fast writer deletes files.
const HURRY_AFTER: Duration = Duration::from_secs(30);
/// Each held file uses a file descriptor, and the store must still be able to open its own files.
const MAX_FILES: usize = 96;
/// The files of a backlog may be held for hours, so this many slots are reserved for other files.
const PLACES_FOR_OTHERS: usize = 16;
/// A flush or a cursor pins all files that existed when it began, so RocksDB may defer a deletion.
const MAX_DELETION_WAIT: Duration = Duration::from_secs(2);
const DELETION_POLL_INTERVAL: Duration = Duration::from_millis(5);

pub(super) fn path_of(dir: &Path, file: &LiveFile) -> PathBuf {
    dir.join(file.name.trim_start_matches('/'))
}

/// A file that can be deleted without a compaction.
pub(crate) struct ExpiredFile {
    path: PathBuf,
    first_key: Vec<u8>,
    last_key: Vec<u8>,
}

impl ExpiredFile {
    /// Selects, in order, the `files` of one column family whose keys are all within
    /// `first..=last`. Excludes L0, whose files RocksDB does not delete on request.
    pub(super) fn among(files: Vec<LiveFile>, dir: &Path, first: &[u8], last: &[u8]) -> Vec<Self> {
        let below_level_0 = files.into_iter().filter(|file| file.level > 0);
        let mut expired = Vec::from_iter(below_level_0.filter_map(|file| {
            let path = path_of(dir, &file);
            Some(ExpiredFile { path, first_key: file.start_key?, last_key: file.end_key? })
        }));
        expired.retain(|file| first <= &file.first_key[..] && &file.last_key[..] <= last);
        expired.sort_unstable_by(|a, b| a.last_key.cmp(&b.last_key));
        expired
    }
}

type Files = Mutex<Vec<HeldFile>>;

#[derive(Debug, Default)]
pub(super) struct HeldFiles {
    files: Arc<Files>,
    /// The thread is spawned for the first large file. `false` if spawning failed.
    has_thread: OnceLock<bool>,
}

impl HeldFiles {
    pub(super) fn hold(&self, paths: impl IntoIterator<Item = PathBuf>) {
        self.hold_up_to(MAX_FILES, paths);
    }

    pub(super) fn hold_for_long(&self, paths: impl IntoIterator<Item = PathBuf>) {
        self.hold_up_to(MAX_FILES - PLACES_FOR_OTHERS, paths);
    }

    fn hold_up_to(&self, max_files: usize, paths: impl IntoIterator<Item = PathBuf>) {
        for path in paths {
            let mut files = self.files.lock();
            if files.len() < max_files
                && files.iter().all(|file| file.path() != path)
                && let Some(file) = HeldFile::open(&path)
                && *self.has_thread.get_or_init(|| start_thread(Arc::downgrade(&self.files), free))
            {
                files.push(file);
            }
        }
    }

    /// Deletes a file, and frees it on the calling thread.
    pub(super) fn delete(
        &self,
        db: &DB,
        family: &ColumnFamily,
        file: &ExpiredFile,
    ) -> Result<(), rocksdb::Error> {
        let held = HeldFile::open(&file.path);
        db.delete_file_in_range_cf(family, &file.first_key, &file.last_key)?;
        let Some(held) = held else { return Ok(()) };
        let begun = Instant::now();
        while !held.is_deleted() {
            if begun.elapsed() > MAX_DELETION_WAIT {
                self.hold([file.path.clone()]);
                return Ok(());
            }
            std::thread::sleep(DELETION_POLL_INTERVAL);
        }
        held.free();
        Ok(())
    }
}

/// Takes only one file, so that the others still count against the limit.
fn take_deleted(files: &Weak<Files>) -> Option<HeldFile> {
    files.upgrade()?.lock().extract_if(.., |file| file.is_deleted()).next()
}

/// `busy_for` is how long the thread has been freeing files without a break.
fn free(file: HeldFile, busy_for: Duration) {
    if busy_for < HURRY_AFTER { file.free() } else { file.free_in_a_hurry() }
}

/// Spawns the background thread, which exits when the database is closed. It survives a panic,
/// because the held files would otherwise keep their disk space until then.
fn start_thread(files: Weak<Files>, free: fn(HeldFile, Duration)) -> bool {
    let free_until_closed = move || {
        while files.strong_count() > 0 {
            let begun = Instant::now();
            while let Some(file) = take_deleted(&files) {
                if catch_unwind(AssertUnwindSafe(|| free(file, begun.elapsed()))).is_err() {
                    tracing::error!("panic while freeing a deleted file; it was freed at once");
                }
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    };
    let thread = std::thread::Builder::new().name("binlog-freer".to_owned());
    let started = thread.spawn(free_until_closed);
    if let Err(error) = &started {
        tracing::warn!(%error, "cannot start a thread; deleted files are freed at once");
    }
    started.is_ok()
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use binlog_fs::FREEING_STEP_BYTES;

    use super::*;

    #[test]
    fn the_descriptors_have_a_limit_and_return_with_their_files() {
        let dir = tempfile::tempdir().unwrap();
        let paths =
            Vec::from_iter((0..=MAX_FILES).map(|number| dir.path().join(number.to_string())));
        for path in &paths {
            File::create(path).unwrap().set_len(FREEING_STEP_BYTES + 1).unwrap();
        }
        let held = HeldFiles::default();
        held.hold([paths[0].clone(), paths[0].clone()]);
        assert_eq!(held.files.lock().len(), 1);
        held.hold_for_long(paths.clone());
        assert_eq!(held.files.lock().len(), MAX_FILES - PLACES_FOR_OTHERS);
        held.hold(paths.clone());
        assert_eq!(held.files.lock().len(), MAX_FILES);
        paths[1..].iter().for_each(|path| fs::remove_file(path).unwrap());
        wait_until_at_most(&held.files, 1);
    }

    #[test]
    fn a_panic_does_not_stop_the_freeing_of_other_files() {
        let dir = tempfile::tempdir().unwrap();
        let deleted = |name: &str| {
            let path = dir.path().join(name);
            File::create(&path).unwrap().set_len(FREEING_STEP_BYTES + 1).unwrap();
            let file = HeldFile::open(&path).unwrap();
            fs::remove_file(&path).unwrap();
            file
        };
        let files = Arc::new(Mutex::new(vec![deleted("first"), deleted("second")]));
        assert!(start_thread(Arc::downgrade(&files), |_, _| panic!("injected")));
        wait_until_at_most(&files, 0);
    }

    fn wait_until_at_most(files: &Files, count: usize) {
        let begun = Instant::now();
        while files.lock().len() > count {
            assert!(begun.elapsed() < Duration::from_secs(60), "the descriptors stay");
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

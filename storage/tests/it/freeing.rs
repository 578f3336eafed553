//! The store frees its large files in steps, so that no sync waits for a whole file.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use binlog_fs::FREEING_STEP_BYTES;
use binlog_storage::internals::{CopyDb, CopyId};
use binlog_storage::{ImportedRecords, Store, Tuning};
use binlog_types::{CommitTs, JobId};
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use rustix::fs::{Mode, OFlags};

use crate::support::{
    barrier, commit, eventually, prewrite, prewrite_of, quick_dir, range, rollback, rows, unsynced,
};

/// The start_ts of a prewrite that stalls the watermark.
const STALLING: u64 = 9;

fn open(dir: &Path) -> Store {
    let mut options = unsynced();
    options.tuning = Tuning::default();
    Store::open(dir, options).unwrap()
}

/// Writes transactions of 1 MiB that cannot be compressed.
fn write(store: &Store, first_start: u64, count: usize) {
    let mut random = SmallRng::seed_from_u64(first_start);
    for start in (first_start..).step_by(2).take(count) {
        let mut payload = vec![0; 1 << 20];
        random.fill_bytes(&mut payload);
        store.write(prewrite_of(start, payload.into())).unwrap();
        store.write(commit(start, start + 1)).unwrap();
    }
    barrier(store);
}

fn large_files(dir: &Path, extension: &str) -> Vec<PathBuf> {
    let mut paths = Vec::from_iter(fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()));
    paths.retain(|path| {
        path.extension().is_some_and(|found| found == extension)
            && path.metadata().is_ok_and(|file| file.len() > FREEING_STEP_BYTES)
    });
    paths.sort();
    assert!(!paths.is_empty(), "no large file ends in {extension}");
    paths
}

/// A file that is deleted at once keeps its length. `O_PATH` shows the length, but does not count
/// as a reader.
fn watch(path: &Path) -> File {
    rustix::fs::open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).unwrap().into()
}

fn is_truncated(file: &File) -> bool {
    file.metadata().is_ok_and(|file| file.nlink() == 0 && file.len() == 0)
}

#[test]
fn a_write_ahead_log_is_freed_in_steps() {
    let dir = quick_dir();
    let store = open(dir.path());
    write(&store, 10, 5);
    let log = watch(&large_files(dir.path(), "log")[0]);
    store.flush().unwrap();
    eventually("the log is truncated", || is_truncated(&log));
    assert_eq!(rows(&store).len(), 5);
}

#[test]
fn gc_frees_files_in_steps_but_spares_those_that_a_backup_has() {
    let dir = quick_dir();
    let store = open(dir.path());
    for first_start in [100, 200, 300, 400] {
        write(&store, first_start, 5);
        store.flush().unwrap();
    }
    let files = large_files(dir.path(), "sst");
    let [expired, linked, being_copied, _retained] = &files[..] else { panic!("{files:?}") };
    let expired = watch(expired);
    let backup = quick_dir();
    fs::hard_link(linked, backup.path().join("link")).unwrap();
    let linked_bytes = fs::read(linked).unwrap();
    let copier = File::open(being_copied).unwrap();
    let copied_len = copier.metadata().unwrap().len();

    store.gc(CommitTs::new(399)).unwrap();
    eventually("the file is truncated", || is_truncated(&expired));
    eventually("all are deleted", || !linked.exists() && !being_copied.exists());
    assert!(fs::read(backup.path().join("link")).unwrap() == linked_bytes);
    assert_eq!(copier.metadata().unwrap().len(), copied_len);
    assert_eq!(rows(&store).len(), 5);
}

#[test]
fn the_files_of_a_backlog_are_freed_in_steps() {
    let dir = quick_dir();
    let store = open(dir.path());
    store.write(prewrite(STALLING)).unwrap();
    write(&store, 10, 17);
    store.flush().unwrap();
    let backlog = watch(&large_files(dir.path(), "sst")[0]);
    store.write(rollback(STALLING)).unwrap();
    barrier(&store);
    store.flush().unwrap();
    store.gc(CommitTs::ZERO).unwrap();
    eventually("the file is truncated", || is_truncated(&backlog));
    assert_eq!(rows(&store).len(), 17);
}

#[test]
fn a_downloaded_file_is_freed_in_steps() {
    let dir = quick_dir();
    let store = open(dir.path());
    write(&store, 10, 5);
    let download = quick_dir();
    let path = download.path().join("download");
    let exported = store.export(range(0, 100), usize::MAX, &path).unwrap().unwrap();
    let file = watch(&path);
    drop(ImportedRecords::open(download, &path, store.origin(), exported).unwrap());
    assert!(is_truncated(&file));
}

#[test]
fn an_expired_saved_copy_is_freed_in_steps() {
    let dir = quick_dir();
    let db = CopyDb::open(dir.path()).unwrap();
    let [old, new] = [10, 20].map(|ts| CopyId { commit_ts: CommitTs::new(ts), job: JobId(1) });
    for (id, pages) in [(old, 20), (new, 1)] {
        (0..pages).for_each(|page| db.put_page(id, b"header", page, &[7; 1 << 20]).unwrap());
    }
    // This flushes, and deletes nothing.
    db.expire(CommitTs::new(1)).unwrap();
    let files = Vec::from_iter(large_files(dir.path(), "sst").iter().map(|path| watch(path)));
    db.expire(old.commit_ts).unwrap();
    eventually("all are truncated", || files.iter().all(is_truncated));
    assert_eq!(db.page(old, 0).unwrap(), None);
    assert!(db.page(new, 0).unwrap().is_some());
}

//! Tests how the store handles corrupt bytes on the disk.

mod bundles;
mod commit_markers;
mod compressed_records;
mod flipped_bits;
mod later_format;
mod records;
mod sorted_files;
mod verify;
mod wal;

use std::path::{Path, PathBuf};

use binlog_storage::Store;

use crate::support::*;

/// Opens the directory with RocksDB itself, to change its entries.
fn edit(dir: &Path, edit: impl FnOnce(&rocksdb::DB)) {
    let options = rocksdb::Options::default();
    let db = rocksdb::DB::open_cf(
        &options,
        dir,
        ["bundle", "pending", "commit", "log", "schema", "meta"],
    )
    .unwrap();
    edit(&db);
    db.flush().unwrap();
}

/// Flips a bit in the last byte of a value.
fn corrupt_value(dir: &Path, cf: &str, key: &[u8]) {
    edit(dir, |db| {
        let family = db.cf_handle(cf).unwrap();
        let mut value = db.get_cf(family, key).unwrap().unwrap();
        *value.last_mut().unwrap() ^= 1;
        db.put_cf(family, key, value).unwrap();
    });
}

/// Changes the byte in the middle of a file.
fn corrupt_file(path: &Path) {
    let mut bytes = std::fs::read(path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0x55;
    std::fs::write(path, bytes).unwrap();
}

/// The offsets of the entries of a write-ahead log or a MANIFEST that has only one block.
fn entry_offsets(path: &Path) -> Vec<usize> {
    let bytes = std::fs::read(path).unwrap();
    assert!(bytes.len() < 32 << 10);
    let next =
        |at: &usize| Some(at + 7 + usize::from(u16::from_le_bytes([bytes[at + 4], bytes[at + 5]])));
    std::iter::successors(Some(0), |at| next(at).filter(|next| *next < bytes.len())).collect()
}

/// The key of a fragment in `log`.
fn fragment_key(start: u64, commit: u64, fragment: u32) -> Vec<u8> {
    [&commit.to_be_bytes()[..], &start.to_be_bytes(), &fragment.to_be_bytes()].concat()
}

/// The newest file with this extension.
fn newest(dir: &Path, extension: &str) -> PathBuf {
    let mut files: Vec<_> = std::fs::read_dir(dir).unwrap().map(|e| e.unwrap().path()).collect();
    files.retain(|path| path.extension().is_some_and(|e| e == extension));
    files.sort();
    files.pop().unwrap()
}

/// A store with a transaction for each start_ts. Its commit_ts is one higher.
fn store_with(dir: &Path, starts: impl Iterator<Item = u64>) -> Store {
    // Without a flush, everything stays in one file of the write-ahead log.
    let mut large = options();
    large.tuning.log_file_bytes = 1 << 20;
    large.tuning.prewrite_flush_bytes = 1 << 20;
    let store = Store::open(dir, large).unwrap();
    commit_each(&store, starts);
    store
}

/// Waits for the copier after each transaction, so that the next batch always stores its watermark.
fn commit_each(store: &Store, starts: impl Iterator<Item = u64>) {
    for start in starts {
        store.write(prewrite(start)).unwrap();
        store.write(commit(start, start + 1)).unwrap();
        barrier(store);
    }
}

/// A store with the commits 11, 13, …, 49.
fn filled(dir: &Path) -> Store {
    store_with(dir, (10..50).step_by(2))
}

/// The commits 11, 21, …, 91 are in files, 111 … 191 only in the write-ahead log, and 200 is
/// unresolved.
fn half_flushed(dir: &Path) -> Store {
    let store = store_with(dir, (10..100).step_by(10));
    store.flush().unwrap();
    commit_each(&store, (110..200).step_by(10));
    store.write(prewrite(200)).unwrap();
    barrier(&store);
    store
}

/// The commit_ts of all records.
fn commits(store: &Store) -> Vec<u64> {
    rows(store).iter().map(|row| row.commit).collect()
}

/// Changes a byte of the bundle whose first prewrite is `start`. A negative position counts from
/// the end.
fn corrupt_bundle(dir: &Path, start: u64, at: isize) {
    edit(dir, |db| {
        let family = db.cf_handle("bundle").unwrap();
        let mut all = db.iterator_cf(family, rocksdb::IteratorMode::Start).map(Result::unwrap);
        // After the header and two numbers comes the first start_ts: twice its value, as a varint.
        let first = [((2 * start) as u8) | 0x80, (start >> 6) as u8];
        let (key, value) =
            all.find(|(_, value)| value[12] > 0 && value[14..].starts_with(&first)).unwrap();
        let mut value = value.into_vec();
        let at = if at < 0 { value.len() - at.unsigned_abs() } else { at.unsigned_abs() };
        value[at] ^= 1;
        db.put_cf(family, key, value).unwrap();
    });
}

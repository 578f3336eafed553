//! Damages the sorted files that hold the records.

use std::fs;
use std::path::{Path, PathBuf};

use binlog_storage::{Error, ImportedRecords, Store, Tuning};
use binlog_testdisk::{bits, flip_bit};
use binlog_types::Range;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tempfile::TempDir;

use super::{commits, edit, entry_offsets, fragment_key, newest, store_with};
use crate::support::*;

/// The files of `log`, in the order of their records, each with its level.
fn files_of_records(dir: &Path) -> Vec<(PathBuf, i32)> {
    let families = rocksdb::DB::list_cf(&Default::default(), dir).unwrap();
    let db = rocksdb::DB::open_cf_for_read_only(&Default::default(), dir, families, false).unwrap();
    let mut files = db.live_files().unwrap();
    files.retain(|file| file.column_family_name == "log");
    files.sort_by(|a, b| a.start_key.cmp(&b.start_key));
    files
        .into_iter()
        .map(|file| (dir.join(file.name.trim_start_matches('/')), file.level))
        .collect()
}

/// A store with three files outside of level 0. The one that is returned has the commits 111, 121,
/// …, 191.
fn three_files() -> (TempDir, PathBuf) {
    let dir = quick_dir();
    for first in [10, 110, 210] {
        store_with(dir.path(), (first..first + 90).step_by(10)).close().unwrap();
    }
    edit(dir.path(), |db| {
        // As the store does in the background, this moves the files out of level 0.
        let log = db.cf_handle("log").unwrap();
        for first in [10, 110, 210] {
            let key = |commit| fragment_key(0, commit, 0);
            db.compact_range_cf(log, Some(key(first)), Some(key(first + 90)));
        }
    });
    let [_, (middle, _), _] = files_of_records(dir.path()).try_into().unwrap();
    (dir, middle)
}

/// Makes the first entry of the properties claim a length of 4 GiB. RocksDB alone then reads
/// outside of its buffer.
fn overwrite_properties(file: &Path) {
    let mut bytes = fs::read(file).unwrap();
    let first_key = bytes.windows(8).position(|key| key == b"rocksdb.").unwrap();
    bytes[first_key - 3..][..7].copy_from_slice(&[0, 0xff, 0xff, 0xff, 0xff, 0x0f, 2]);
    fs::write(file, bytes).unwrap();
}

fn overwrite_magic_number(file: &Path) {
    (1..=2).for_each(|from_end| flip_bit(file, bits(file) - from_end));
}

/// Each attempt to open the file then fails, as on a bad disk.
fn make_unreadable(file: &Path) {
    fs::remove_file(file).unwrap();
    std::os::unix::fs::symlink(file, file).unwrap();
}

fn corrupt_ranges(store: &Store) -> Vec<Range> {
    store.verify().unwrap().corrupt_ranges.iter().map(|corrupt| corrupt.range).collect()
}

#[test]
fn a_file_of_records_that_cannot_be_opened_hides_no_other_file() {
    for damage in [overwrite_magic_number, overwrite_properties, make_unreadable] {
        let (dir, middle) = three_files();
        damage(&middle);
        let store = Store::open_read_only(dir.path()).unwrap();
        assert_eq!(corrupt_ranges(&store), [range(90, 210)]);
        assert_eq!(rows_of(&try_scan(&store, 0, 90).unwrap()).len(), 8);
        assert_eq!(rows_of(&try_scan(&store, 210, 300).unwrap()).len(), 9);
        let error = try_scan(&store, 100, 200).unwrap_err().to_string();
        assert!(error.contains(middle.to_str().unwrap()), "{error}");
    }
}

#[test]
fn a_damaged_block_of_the_newest_file_hides_no_earlier_record() {
    let (dir, _) = three_files();
    store_with(dir.path(), (310..400).step_by(10)).close().unwrap();
    let (newest, level) = files_of_records(dir.path()).pop().unwrap();
    assert_eq!(level, 0);
    flip_bit(&newest, 80);
    let store = Store::open_read_only(dir.path()).unwrap();
    assert_eq!(corrupt_ranges(&store), [range(290, 391)]);
    assert_eq!(rows_of(&try_scan(&store, 0, 310).unwrap()).len(), 27);
}

#[test]
fn a_damaged_last_block_and_a_corrupt_marker_hide_no_earlier_record() {
    let (dir, _) = three_files();
    edit(dir.path(), |db| {
        db.put_cf(db.cf_handle("commit").unwrap(), 30_u64.to_be_bytes(), b"nonsense").unwrap();
    });
    flip_bit(&files_of_records(dir.path())[2].0, 80);
    let store = Store::open_read_only(dir.path()).unwrap();
    assert_eq!(store.watermark().raw(), 290, "the last record may be incomplete");
    assert_eq!(rows_of(&try_scan(&store, 0, 190).unwrap()).len(), 17);
    assert!(matches!(try_scan(&store, 200, 290), Err(Error::Corrupt { .. })));
}

#[test]
fn a_damaged_first_block_and_a_lost_write_hide_no_other_file() {
    let (dir, _) = three_files();
    let _running = store_with(dir.path(), (310..400).step_by(10));
    let image = crash_image(dir.path());
    flip_bit(&files_of_records(image.path())[0].0, 80);
    let log = newest(image.path(), "log");
    let mut bytes = fs::read(&log).unwrap();
    bytes[entry_offsets(&log)[5] + 7..][..16].fill(0x55);
    fs::write(log, bytes).unwrap();
    let store = Store::open_read_only(image.path()).unwrap();
    let may_be_purged: Vec<_> = store.gaps().iter().map(|gap| gap.range).collect();
    assert_eq!(may_be_purged, [range(0, 10)]);
    assert_eq!(rows_of(&try_scan(&store, 100, 291).unwrap()).len(), 18);
    assert!(matches!(try_scan(&store, 10, 100), Err(Error::Corrupt { .. })));
}

#[test]
fn a_damaged_block_hides_no_other_large_record() {
    // Each fragment fills a block, and cannot be compressed.
    const FRAGMENT: usize = 40 << 10;
    let mut payload = vec![0; 4 * FRAGMENT];
    StdRng::seed_from_u64(1).fill(&mut payload[..]);
    let dir = quick_dir();
    let mut options = options();
    options.tuning = Tuning { fragment_bytes: FRAGMENT, ..Tuning::default() };
    let store = Store::open(dir.path(), options).unwrap();
    let commits_of_files = [[11, 21], [31, 41], [51, 61]];
    for commits in commits_of_files {
        for at in commits {
            store.write(prewrite_of(at - 1, payload.clone().into())).unwrap();
            store.write(commit(at - 1, at)).unwrap();
        }
        barrier(&store);
        store.flush().unwrap();
    }
    store.close().unwrap();
    let files: [_; 3] = files_of_records(dir.path()).try_into().unwrap();
    for ((file, _), commits) in files.iter().zip(commits_of_files) {
        for block in 0..8 {
            let bit = 8 * (block * FRAGMENT + FRAGMENT / 2) as u64;
            flip_bit(file, bit);
            let store = Store::open_read_only(dir.path()).unwrap();
            let mut lost = commits_of_files.concat();
            lost.retain(|&at| match try_scan(&store, at - 1, at) {
                Ok(_) => false,
                Err(Error::Corrupt { .. }) => true,
                Err(other) => panic!("commit_ts {at}: {other}"),
            });
            assert_eq!(lost, [commits[block / 4]], "block {block} of the file with {commits:?}");
            flip_bit(file, bit);
        }
    }
}

#[test]
fn a_flipped_bit_at_the_end_of_a_sorted_file_is_corrected() {
    let (dir, middle) = three_files();
    let intact = fs::read(&middle).unwrap();
    // In the magic number, in the footer, in the block before it, and in the properties.
    for bytes_from_end in [1, 40, 70, 500] {
        flip_bit(&middle, bits(&middle) - 8 * bytes_from_end);
        let store = Store::open_read_only(dir.path()).unwrap();
        assert_eq!((commits(&store).len(), corrupt_ranges(&store)), (27, vec![range(0, 0)]));
        assert_ne!(fs::read(&middle).unwrap(), intact, "a reader changes nothing");
        assert_eq!(commits(&open(dir.path())).len(), 27);
        assert_eq!(fs::read(&middle).unwrap(), intact);
    }
}

#[test]
fn a_pump_refuses_damaged_properties_unless_the_file_is_left_over() {
    let (dir, middle) = three_files();
    let left_over = dir.path().join("000001.sst");
    fs::copy(&middle, &left_over).unwrap();
    overwrite_properties(&left_over);
    assert_eq!(commits(&open(dir.path())).len(), 27);

    overwrite_properties(&middle);
    let damaged = fs::read(&middle).unwrap();
    let error = Store::open(dir.path(), options()).unwrap_err().to_string();
    assert!(error.contains(&format!("the end of {} is damaged", middle.display())), "{error}");
    assert_eq!(fs::read(&middle).unwrap(), damaged);
}

#[test]
fn an_exported_file_with_damaged_properties_is_refused() {
    let dir = quick_dir();
    let copy = quick_dir();
    let store = store_with(dir.path(), (10..100).step_by(10));
    let file = copy.path().join("segment");
    let exported = store.export(range(0, 91), usize::MAX, &file).unwrap().unwrap();
    overwrite_properties(&file);
    let opened = ImportedRecords::open(copy, &file, store.origin(), exported);
    assert!(matches!(opened, Err(Error::Corrupt { .. })), "{opened:?}");
}

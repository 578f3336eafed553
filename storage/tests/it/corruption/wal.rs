//! Tests a write-ahead log that is torn or corrupt.

use binlog_storage::{Error, ErrorKind, Store};

use super::{corrupt_file, edit, entry_offsets, filled, fragment_key, newest};
use crate::support::*;

#[test]
fn a_torn_tail_of_the_write_ahead_log_was_never_acknowledged() {
    let dir = tempfile::tempdir().unwrap();
    let store = filled(dir.path());
    let image = crash_image(dir.path());
    let log = newest(image.path(), "log");
    let whole = std::fs::read(&log).unwrap();
    assert!(whole.len() > 1000);
    for cut in [1, 7, 40] {
        let torn = crash_image(image.path());
        std::fs::write(newest(torn.path(), "log"), &whole[..whole.len() - cut]).unwrap();
        let found = rows(&open(torn.path()));
        let all = rows(&store);
        assert!(found.len() + 1 >= all.len() && all.starts_with(&found), "{} of {}", found.len(), all.len());
    }
}

#[test]
fn a_sector_of_zeros_is_cut_off_only_if_it_was_never_synced() {
    let dir = tempfile::tempdir().unwrap();
    let store = filled(dir.path());
    let noise = (0..400_u64).flat_map(|n| n.pow(3).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes());
    store.write(prewrite_of(100, noise.collect())).unwrap();
    let offsets = entry_offsets(&newest(dir.path(), "log"));
    let with_zeros_in_entry_at = |offset: usize| {
        let image = crash_image(dir.path());
        let log = newest(image.path(), "log");
        let mut bytes = std::fs::read(&log).unwrap();
        bytes[(offset + 1).next_multiple_of(512)..][..512].fill(0);
        std::fs::write(log, bytes).unwrap();
        image
    };
    // The sync of the last entry may not have returned.
    let torn = with_zeros_in_entry_at(offsets[offsets.len() - 1]);
    assert_eq!(rows(&Store::open_read_only(torn.path()).unwrap()), rows(&store));
    assert_eq!(rows(&open(torn.path())), rows(&store));

    let damaged = with_zeros_in_entry_at(offsets[3]);
    for opened in [Store::open_read_only(damaged.path()), Store::open(damaged.path(), options())] {
        assert!(matches!(opened, Err(Error::CorruptWal { .. })), "{opened:?}");
    }
}

#[test]
fn a_store_with_a_corrupt_write_ahead_log_does_not_open() {
    let dir = tempfile::tempdir().unwrap();
    let _store = filled(dir.path());
    let image = crash_image(dir.path());
    corrupt_file(&newest(image.path(), "log"));
    for refused in
        [Store::open(image.path(), options()).unwrap_err(), Store::open_read_only(image.path()).unwrap_err()]
    {
        assert_eq!(refused.kind(), ErrorKind::Corrupted, "{refused}");
        // No file was flushed yet.
        let Error::CorruptWal { complete_through, highest_commit, .. } = &refused else {
            panic!("{refused}")
        };
        assert!(complete_through.raw() == 0 && (11..=49).contains(&highest_commit.raw()), "{refused}");
    }
}

#[test]
fn the_error_of_a_corrupt_write_ahead_log_says_what_is_complete_in_files() {
    let dir = tempfile::tempdir().unwrap();
    let store = filled(dir.path());
    store.flush().unwrap();
    // The log has several blocks. One of them becomes unreadable.
    let mut random = 1_u64;
    let mut noise = || {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (random >> 56) as u8
    };
    for n in 0..100 {
        let payload: Vec<u8> = (0..2000).map(|_| noise()).collect();
        store.write(prewrite_of(110 + 2 * n, payload.into())).unwrap();
        store.write(commit(110 + 2 * n, 111 + 2 * n)).unwrap();
    }
    let image = crash_image(dir.path());
    corrupt_file(&newest(image.path(), "log"));
    let before: Vec<_> = std::fs::read_dir(image.path()).unwrap().map(|e| e.unwrap().file_name()).collect();
    let refused = Store::open_read_only(image.path()).unwrap_err();
    let Error::CorruptWal { complete_through, highest_commit, .. } = &refused else { panic!("{refused}") };
    assert!(
        (49..=highest_commit.raw()).contains(&complete_through.raw()) && highest_commit.raw() <= 309,
        "{refused}"
    );
    let left: Vec<_> = std::fs::read_dir(image.path()).unwrap().map(|e| e.unwrap().file_name()).collect();
    assert_eq!(before, left, "looking changes nothing");
    // The commits that the error calls safe are there without a write-ahead log.
    for file in left.iter().filter(|name| name.to_string_lossy().ends_with(".log")) {
        std::fs::remove_file(image.path().join(file)).unwrap();
    }
    let expected =
        (10_u64..49).step_by(2).chain((110..309).step_by(2)).filter(|start| *start < complete_through.raw());
    edit(image.path(), |db| {
        let log = db.cf_handle("log").unwrap();
        for start in expected {
            assert!(
                db.get_cf(log, fragment_key(start, start + 1, 0)).unwrap().is_some(),
                "commit {} is gone",
                start + 1
            );
        }
    });
}

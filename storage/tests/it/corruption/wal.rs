//! Tests a write-ahead log that is torn or corrupt.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use binlog_storage::{Error, ErrorKind, Store};
use binlog_testdisk::flip_bit;
use binlog_types::{CommitTs, Range};

use super::{commits, corrupt_file, entry_offsets, filled, newest, store_with};
use crate::fixture;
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
        assert!(
            found.len() + 1 >= all.len() && all.starts_with(&found),
            "{} of {}",
            found.len(),
            all.len()
        );
    }
}

#[test]
fn a_sector_of_zeros_is_cut_off_only_if_it_was_never_synced() {
    let dir = tempfile::tempdir().unwrap();
    let store = filled(dir.path());
    let noise =
        (0..400_u64).flat_map(|n| n.pow(3).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes());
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
    let refused = Store::open(damaged.path(), options());
    assert!(matches!(refused, Err(Error::CorruptWal { .. })), "{refused:?}");
}

/// RocksDB would read this entry for ever.
#[test]
fn an_incomplete_entry_of_an_unknown_type_is_damage() {
    let dir = tempfile::tempdir().unwrap();
    let store = filled(dir.path());
    let image = crash_image(dir.path());
    let log = newest(image.path(), "log");
    std::fs::write(
        &log,
        [&std::fs::read(&log).unwrap(), &b"\x01\x02\x03\x04\x00\x05\x06abcdefgh"[..]].concat(),
    )
    .unwrap();
    assert_eq!(readable_range(image.path(), &store), range(10, 49));
}

/// A flush writes two entries with one sync. A power failure may lose a sector of the first, and
/// keep the second.
#[test]
fn a_hole_in_the_last_change_of_the_manifest_is_a_torn_end() {
    let dir = quick_dir();
    fixture::copy(&fixture::fixtures().join("format-3"), dir.path());
    let manifest =
        dir.path().join(std::fs::read_to_string(dir.path().join("CURRENT")).unwrap().trim());
    let mut bytes = std::fs::read(&manifest).unwrap();
    let offsets = entry_offsets(&manifest);
    let last_entry = bytes[offsets[offsets.len() - 1]..].to_vec();
    bytes.resize((bytes.len() + 8).next_multiple_of(512), 0);
    bytes.extend(&last_entry);
    std::fs::write(&manifest, [&bytes[..], &last_entry].concat()).unwrap();
    assert!(
        matches!(Store::open(dir.path(), options()), Err(Error::Corrupt { .. })),
        "a later change follows"
    );
    std::fs::write(&manifest, bytes).unwrap();
    fixture::check(&open(dir.path()), "cut off");
}

fn sizes(dir: &Path) -> BTreeMap<PathBuf, u64> {
    let paths = dir.read_dir().unwrap().map(|entry| entry.unwrap().path());
    paths.map(|path| (path.clone(), path.metadata().unwrap().len())).collect()
}

/// Checks that a pump refuses the damaged copy of `intact`, and that a reader gets all records of
/// the range that it returns.
fn readable_range(damaged: &Path, intact: &Store) -> Range {
    let before = sizes(damaged);
    let refused = Store::open(damaged, options()).unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::Corrupted, "{refused}");
    let Error::CorruptWal { readable_through, .. } = refused else { panic!("{refused}") };
    let store = Store::open_read_only(damaged).unwrap();
    let begin = store.gaps().last().map_or(store.safe_point(), |gap| gap.range.through);
    let readable = Range { after: begin, through: store.watermark() };
    let [corrupt] = &store.verify().unwrap().corrupt_ranges[..] else {
        panic!("{:?}", store.verify())
    };
    assert_eq!(
        (readable.through, corrupt.range),
        (readable_through, Range { after: readable_through, through: CommitTs::MAX })
    );
    assert!(store.gaps().len() <= 1, "{:?}", store.gaps());
    let expected = (0..=readable.through.raw())
        .skip(readable.after.raw() as usize + 1)
        .filter(|at| COMMITS.contains(at) && at % 2 == 1);
    assert_eq!(commits(&store), expected.collect::<Vec<_>>());
    let mut kept = rows(intact);
    kept.retain(|row| readable.contains(CommitTs::new(row.commit)));
    assert!(rows(&store).ends_with(&kept));
    assert_eq!(before, sizes(damaged), "looking changes nothing");
    readable
}

/// Each odd number is the commit_ts of a transaction.
const COMMITS: std::ops::Range<u64> = 11..50;

#[test]
fn a_store_with_a_corrupt_write_ahead_log_can_be_read_up_to_the_damage() {
    let dir = tempfile::tempdir().unwrap();
    let store = filled(dir.path());
    let image = crash_image(dir.path());
    corrupt_file(&newest(image.path(), "log"));
    let readable = readable_range(image.path(), &store);
    assert!(readable.after.raw() == 10 && (15..45).contains(&readable.through.raw()), "{readable}");
}

/// The lost entry may be the one with the safe point.
#[test]
fn no_lost_entry_hides_a_record_in_silence() {
    let dir = tempfile::tempdir().unwrap();
    let store = store_with(dir.path(), (10..20).step_by(2));
    store.flush().unwrap();
    for start in (20..50).step_by(2) {
        store.write(prewrite(start)).unwrap();
        store.write(commit(start, start + 1)).unwrap();
        if start == 30 {
            store.gc(CommitTs::new(20)).unwrap();
        }
    }
    barrier(&store);
    for offset in entry_offsets(&newest(dir.path(), "log")) {
        let image = crash_image(dir.path());
        [0, 1]
            .into_iter()
            .for_each(|bit| flip_bit(&newest(image.path(), "log"), 8 * (offset as u64 + 8) + bit));
        assert!(readable_range(image.path(), &store).through.raw() >= 19, "the entry at {offset}");
    }
}

/// The store flushes one column family after the other. So the watermark in a file may cover
/// commits that are only in the write-ahead log.
#[test]
fn a_flushed_watermark_does_not_cover_lost_commits() {
    let dir = tempfile::tempdir().unwrap();
    store_with(dir.path(), (10..20).step_by(2)).close().unwrap();
    let store = store_with(dir.path(), (20..50).step_by(2));
    let image = crash_image(dir.path());
    let log = newest(image.path(), "log");
    let options = rocksdb::Options::default()
        .get_options_from_string("avoid_flush_during_recovery=true")
        .unwrap();
    let db = rocksdb::DB::open_cf(
        &options,
        image.path(),
        rocksdb::DB::list_cf(&options, image.path()).unwrap(),
    )
    .unwrap();
    db.flush_cf(db.cf_handle("meta").unwrap()).unwrap();
    drop(db);
    corrupt_file(&log);
    assert_eq!(readable_range(image.path(), &store), range(10, 19));
}

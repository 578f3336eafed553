//! Flips bits in every file of a store.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use binlog_storage::{Error, Store};
use binlog_testdisk::{bits, flip_bit, rounds, seed};
use binlog_types::{CommitTs, SchemaVersion};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tempfile::TempDir;

use super::{entry_offsets, newest};
use crate::fixture;
use crate::support::*;

/// A store with records in files and in the write-ahead log, with gaps, a schema and an unresolved
/// prewrite.
fn crashed_store() -> TempDir {
    copy_of(&fixture::crashed_store())
}

fn copy_of(store: &TempDir) -> TempDir {
    let dir = quick_dir();
    fixture::copy(store.path(), dir.path());
    dir
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = dir.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

/// Everything but the records.
fn facts(store: &Store) -> Result<String, Error> {
    let unresolved: Vec<_> =
        store.unresolved(9).into_iter().map(|prewrite| prewrite.start_ts).collect();
    let schema = store.schema(SchemaVersion(-1))?;
    let meta = store.get_meta("oracle")?;
    Ok(format!(
        "{:?}",
        (
            store.uuid(),
            store.safe_point(),
            store.watermark(),
            store.gaps(),
            unresolved,
            schema,
            meta
        )
    ))
}

/// Checks that a damaged store tells the truth, and returns how it does.
fn outcome(opened: Result<Store, Error>, intact: &Store, place: &str) -> &'static str {
    let Ok(store) = opened else { return "refused" };
    let corrupt = store.verify().unwrap().corrupt_ranges;
    if corrupt.iter().all(|corrupt| corrupt.range.is_empty()) {
        assert_eq!((rows(&store), facts(&store)), (rows(intact), facts(intact)), "{place}");
        return if corrupt.is_empty() { "unharmed" } else { "corrected" };
    }
    assert_eq!(store.safe_point(), intact.safe_point(), "{place}");
    let mut readable = 0;
    for row in rows(intact) {
        let is_named =
            corrupt.iter().any(|corrupt| corrupt.range.contains(CommitTs::new(row.commit)));
        match try_scan(&store, row.commit - 1, row.commit) {
            Ok(fragments) if row.commit <= store.watermark().raw() => {
                assert_eq!(rows_of(&fragments), [row], "{place}");
                readable += 1;
            }
            other => {
                assert!(is_named, "{place}: {} is outside of {corrupt:?}: {other:?}", row.commit)
            }
        }
    }
    if readable > 0 { "partly readable" } else { "unreadable" }
}

#[test]
fn a_flipped_bit_in_any_file_never_changes_a_result() {
    let mut random = StdRng::seed_from_u64(seed());
    let original = crashed_store();
    let intact = Store::open_read_only(original.path()).unwrap();
    let mut outcomes = BTreeMap::new();
    for file in files(original.path()) {
        for _ in 0..rounds(2) {
            let dir = copy_of(&original);
            let bit = random.random_range(0..bits(&file));
            let name = file.file_name().unwrap().to_str().unwrap();
            flip_bit(&dir.path().join(name), bit);
            let place = format!("bit {bit} of {name}");
            let reading = outcome(Store::open_read_only(dir.path()), &intact, &place);
            assert_ne!(
                reading,
                "refused",
                "{place}: {:?}",
                Store::open_read_only(dir.path()).err()
            );
            assert!(name.ends_with(".sst") || reading == "corrected", "{place}: {reading}");
            let writing =
                outcome(Store::open(dir.path(), options()).inspect(barrier), &intact, &place);
            *outcomes.entry((name.to_owned(), reading, writing)).or_insert(0) += 1;
        }
    }
    outcomes.iter().for_each(|outcome| println!("{outcome:?}"));
}

/// RocksDB alone takes a raised length for the end of the file, and never returns from some wrong
/// types.
#[test]
fn a_flipped_bit_in_the_header_of_an_entry_is_corrected() {
    let dir = crashed_store();
    for file in [newest(dir.path(), "log"), files(dir.path()).pop().unwrap()] {
        let offsets = entry_offsets(&file);
        for offset in [offsets[0], offsets[offsets.len() / 2], offsets[offsets.len() - 1]] {
            // The length and the type follow the checksum.
            for bit in (32..56).map(|bit| 8 * offset as u64 + bit) {
                flip_bit(&file, bit);
                let corrupt = Store::open_read_only(dir.path()).unwrap().corrupt_ranges();
                let place = format!(
                    "bit {} of the byte at offset {} of {}",
                    bit % 8,
                    bit / 8,
                    file.display()
                );
                assert!(
                    matches!(&corrupt[..], [one]
                        if one.range.is_empty() && one.problem.contains(&place)),
                    "{corrupt:?}"
                );
                flip_bit(&file, bit);
            }
        }
    }
    fixture::check(&open(dir.path()), "the readers have changed nothing");
}

#[test]
fn a_pump_corrects_a_flipped_bit_in_each_of_its_log_files() {
    let dir = crashed_store();
    for file in
        [newest(dir.path(), "log"), files(dir.path()).pop().unwrap(), dir.path().join("CURRENT")]
    {
        flip_bit(&file, bits(&file) / 2);
    }
    assert_eq!(Store::open_read_only(dir.path()).unwrap().corrupt_ranges().len(), 3);
    fixture::check(&open(dir.path()), "corrected");
    fixture::check(&Store::open_read_only(dir.path()).unwrap(), "corrected on the disk");
}

#[test]
fn two_flipped_bits_in_the_manifest_are_refused() {
    let dir = crashed_store();
    let manifest = files(dir.path()).pop().unwrap();
    let offset = *entry_offsets(&manifest).last().unwrap();
    [0, 1].into_iter().for_each(|bit| flip_bit(&manifest, 8 * (offset as u64 + 8) + bit));
    for opened in [Store::open_read_only(dir.path()), Store::open(dir.path(), options())] {
        let error = opened.unwrap_err().to_string();
        assert!(error.contains(&format!("offset {offset} of {}", manifest.display())), "{error}");
    }
}

#[test]
fn a_reader_needs_only_one_copy_of_meta() {
    let original = crashed_store();
    let intact = Store::open_read_only(original.path()).unwrap();
    let families = rocksdb::DB::list_cf(&Default::default(), original.path()).unwrap();
    let db =
        rocksdb::DB::open_cf_for_read_only(&Default::default(), original.path(), families, false)
            .unwrap();
    for family in ["meta", "default"] {
        let file = db
            .live_files()
            .unwrap()
            .into_iter()
            .find(|file| file.column_family_name == family)
            .unwrap();
        // In the entries, in the properties, and in the footer.
        for bit in [20, 8 * (file.size as u64 - 500), 8 * file.size as u64 - 2] {
            let dir = copy_of(&original);
            let path = dir.path().join(file.name.trim_start_matches('/'));
            [bit, bit + 1].into_iter().for_each(|bit| flip_bit(&path, bit));
            assert_eq!(outcome(Store::open_read_only(dir.path()), &intact, family), "corrected");
        }
    }
}

#[test]
fn the_original_of_a_corrected_file_is_kept() {
    let original = crashed_store();
    let intact = Store::open_read_only(original.path()).unwrap();
    let manifest = |path: &PathBuf| path.to_string_lossy().contains("/MANIFEST-");
    let manifest = files(original.path()).into_iter().find(manifest).unwrap();
    for file in [newest(original.path(), "log"), manifest] {
        let dir = copy_of(&original);
        let name = file.file_name().unwrap().to_str().unwrap();
        flip_bit(&dir.path().join(name), 100);
        let damaged = std::fs::read(dir.path().join(name)).unwrap();
        // The second start must not mistake the copy for a file of the store.
        for _ in 0..2 {
            let opened = Store::open(dir.path(), options()).inspect(barrier);
            assert_eq!(outcome(opened, &intact, name), "unharmed");
        }
        let kept = std::fs::read(dir.path().join(format!("original-{name}.bak"))).unwrap();
        assert!(kept == damaged, "{name}");
    }
}

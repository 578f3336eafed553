//! Index files that are missing, damaged, obsolete or of another store.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use binlog_catalog::{TableFilter, Transaction};
use binlog_index::{
    Counting, IndexDirectory, RowKey, Selection, SelectiveScan, fabricate, possible_duplicates,
};
use binlog_types::{CommitTs, Range};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::random_log::{RandomLog, seed};
use crate::reader::{Received, key_of, read};

fn files(log: &RandomLog) -> Vec<PathBuf> {
    let entries = fs::read_dir(log.index_path(0)).unwrap();
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

fn read_table(log: &RandomLog, after: CommitTs) -> Received {
    let tables =
        TableFilter::new(&[], &[("shop".to_owned(), "nothing".to_owned())], &[], &[]).unwrap();
    let selection = Selection { tables, ..Selection::default() };
    read(log, Range { after, through: CommitTs::MAX }, Some(&selection))
}

#[test]
fn missing_and_damaged_files_are_built_again() {
    let mut log = RandomLog::new(seed());
    log.write(500);
    let complete = files(&log);
    assert!(complete.len() > 3, "{complete:?}");
    let bytes: Vec<Vec<u8>> = complete.iter().map(|path| fs::read(path).unwrap()).collect();
    let skipped = read_table(&log, CommitTs::ZERO).skipped_bytes;
    assert!(skipped > 0);

    // A scan reads the range of a damaged file, and deletes the file.
    let mut damaged = bytes[1].clone();
    damaged[60] ^= 1;
    fs::write(&complete[1], damaged).unwrap();
    fs::write(&complete[2], &bytes[2][..100]).unwrap();
    fs::remove_file(&complete[0]).unwrap();
    assert!(read_table(&log, CommitTs::ZERO).skipped_bytes < skipped);
    assert_eq!(files(&log), complete[3..]);

    // A killed indexer can leave such a file.
    fs::write(log.index_path(0).join("unfinished.tmp"), "x").unwrap();
    log.build_index();
    assert_eq!(read_table(&log, CommitTs::ZERO).skipped_bytes, skipped);
    assert!(files(&log).iter().all(|path| path.extension().unwrap() == "index"));

    // Another store has other records.
    for (path, other) in files(&log).iter().zip(fs::read_dir(log.index_path(1)).unwrap()) {
        fs::copy(other.unwrap().path(), path).unwrap();
    }
    assert!(read_table(&log, CommitTs::ZERO).skipped_bytes < skipped);
}

#[test]
fn a_flipped_byte_hides_no_row() {
    let seed = seed();
    let mut log = RandomLog::new(seed);
    log.write(300);
    let mut rng = SmallRng::seed_from_u64(seed);
    let all = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
    let everything = read(&log, all, None).transactions;
    let complete = files(&log);
    for round in 0..200 {
        let path = complete.choose(&mut rng).unwrap();
        let bytes = fs::read(path).unwrap();
        let mut damaged = bytes.clone();
        let at = rng.random_range(0..bytes.len());
        damaged[at] ^= 1 << rng.random_range(0..8);
        fs::write(path, damaged).unwrap();
        let wanted = everything.choose(&mut rng).unwrap().changes.choose(&mut rng).unwrap();
        let name = (wanted.table.schema.to_string(), wanted.table.table.name.clone());
        let tables = TableFilter::new(&[], &[name], &[], &[]).unwrap();
        let keys = key_of(wanted).map(|(columns, values)| RowKey { columns, values });
        let selection = Selection { tables, keys: keys.into_iter().collect(), counting: None };
        let found = read(&log, all, Some(&selection)).transactions;
        let has_row = |txn: &Transaction| txn.changes.contains(wanted);
        let expected = everything.iter().filter(|txn| has_row(txn)).count();
        assert_eq!(
            found.iter().filter(|txn| has_row(txn)).count(),
            expected,
            "round {round}: {path:?} {at}"
        );
        fs::write(path, bytes).unwrap();
    }
}

#[test]
fn files_are_deleted_with_their_records() {
    let mut log = RandomLog::new(seed());
    log.write(500);
    let complete = files(&log);
    let name = complete[1].file_stem().unwrap().to_str().unwrap().to_owned();
    let through = CommitTs::new(name.split_once('-').unwrap().1.parse().unwrap());
    for store in &log.stores {
        store.gc(through).unwrap();
    }
    log.build_index();
    assert_eq!(files(&log), complete[2..]);
    assert!(read_table(&log, through).skipped_bytes > 0);
}

#[test]
fn a_count_answers_before_it_has_seen_all_files() {
    let mut log = RandomLog::new(seed());
    log.write(100);
    let store = &log.stores[0];
    let dir = tempfile::tempdir().unwrap();
    let old = IndexDirectory::new(dir.path().to_owned(), store.uuid());
    let ranges = Vec::from_iter((0..500).map(|number| Range {
        after: CommitTs::new(number * 1000),
        through: CommitTs::new((number + 1) * 1000),
    }));
    fabricate(&log.directories[0], &old, &ranges).unwrap();
    // The scan deletes a damaged file as soon as it opens it.
    let last = old.path_of(ranges[499]);
    fs::write(&last, "damaged").unwrap();
    let all = Range { after: CommitTs::ZERO, through: ranges[499].through };
    assert_eq!(possible_duplicates(&old, all, &|| true), [all]);

    let counting = Some(Counting { interval_millis: 60_000, top: 3, uncounted: Vec::new() });
    let selection = Arc::new(Selection { counting, ..Selection::default() });
    let mut scan = SelectiveScan::new(store, &old, true, Some(selection), all).unwrap();
    scan.next_batch(1000).unwrap();
    assert!(last.exists());
    while !scan.next_batch(1000).unwrap().is_last {}
    assert!(!last.exists());
}

#[test]
fn a_summary_answers_for_its_files_and_expires_with_them() {
    let mut log = RandomLog::new(seed());
    log.write(500);
    let complete = files(&log);
    let skipped = read_table(&log, CommitTs::ZERO).skipped_bytes;
    log.summarize();
    fs::remove_file(&complete[1]).unwrap();
    assert_eq!(read_table(&log, CommitTs::ZERO).skipped_bytes, skipped);

    // The files answer for a damaged summary.
    fs::remove_dir_all(log.index_path(0).join("days")).unwrap();
    let summaries = log.index_path(0).join("hours");
    let first = summaries.join(complete[0].file_name().unwrap());
    assert!(first.exists());
    fs::write(&first, "damaged").unwrap();
    assert_eq!(read_table(&log, CommitTs::ZERO).skipped_bytes, skipped);
    assert!(!first.exists());

    log.stores[0].gc(log.stores[0].watermark()).unwrap();
    log.build_index();
    assert_eq!(summaries.read_dir().unwrap().count(), 0);
}

#[test]
fn files_of_version_2_are_replaced() {
    let mut log = RandomLog::new(seed());
    log.write(500);
    let paths = files(&log);
    let skipped = read_table(&log, CommitTs::ZERO).skipped_bytes;
    for path in &paths[..2] {
        let mut bytes = fs::read(path).unwrap();
        bytes[8] = 2;
        let checksum = crc32c::crc32c(&bytes[..44]);
        bytes[44..48].copy_from_slice(&checksum.to_le_bytes());
        fs::write(path, bytes).unwrap();
    }
    assert_eq!(read_table(&log, CommitTs::ZERO).skipped_bytes, skipped);

    log.build_index();
    assert_eq!(files(&log), paths);
    assert!(paths.iter().all(|path| fs::read(path).unwrap()[8] == 3));
    assert_eq!(read_table(&log, CommitTs::ZERO).skipped_bytes, skipped);
}

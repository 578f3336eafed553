//! Tests what `Store::verify` reports.

use binlog_storage::{SchemaEntry, Store};
use binlog_types::{CommitTs, SchemaVersion};

use super::{corrupt_file, corrupt_value, edit, filled, fragment_key, newest, store_with};
use crate::support::*;

#[test]
fn verify_reports_each_corrupt_range() {
    let dir = tempfile::tempdir().unwrap();
    filled(dir.path()).close().unwrap();
    let whole = Store::open_read_only(dir.path()).unwrap().verify().unwrap();
    assert_eq!((whole.records, whole.corrupt_ranges.len(), whole.range), (20, 0, range(0, 49)));
    for start in [18, 30] {
        corrupt_value(dir.path(), "log", &fragment_key(start, start + 1, 0));
    }
    let found = Store::open_read_only(dir.path()).unwrap().verify().unwrap();
    let ranges: Vec<_> = found.corrupt_ranges.iter().map(|damage| damage.range).collect();
    assert_eq!((found.records, ranges), (18, vec![range(18, 19), range(30, 31)]));
    assert!(found.corrupt_ranges[0].problem.contains(".sst"), "{:?}", found.corrupt_ranges);
}

#[test]
fn verify_continues_after_a_corrupt_block() {
    let dir = tempfile::tempdir().unwrap();
    let mut large = options();
    large.tuning.log_file_bytes = 8 << 20;
    let store = Store::open(dir.path(), large).unwrap();
    let body = |n: u64| {
        let mut random = <rand::rngs::StdRng as rand::SeedableRng>::seed_from_u64(n);
        let mut bytes = vec![0; 900];
        rand::Rng::fill_bytes(&mut random, &mut bytes);
        bytes.into()
    };
    for n in 0..400 {
        store.write(prewrite_of(10 + 2 * n, body(n))).unwrap();
        store.write(commit(10 + 2 * n, 11 + 2 * n)).unwrap();
    }
    store.close().unwrap();
    let files = std::fs::read_dir(dir.path()).unwrap().map(|e| e.unwrap().path());
    let largest = files.filter(|p| p.extension().is_some_and(|e| e == "sst"));
    let file = largest.max_by_key(|path| path.metadata().unwrap().len()).unwrap();
    corrupt_file(&file);
    let store = Store::open_read_only(dir.path()).unwrap();
    let found = store.verify().unwrap();
    assert_eq!(found.corrupt_ranges.len(), 1, "{:?}", found.corrupt_ranges);
    let damaged = found.corrupt_ranges[0].range;
    assert!(damaged.through.raw() - damaged.after.raw() < 100, "one block, not {damaged}");
    // Everything outside of the range can be read.
    let mut outside = 0_u64;
    for at in (0..400).map(|n| 11 + 2 * n).filter(|at| !damaged.contains(CommitTs::new(*at))) {
        assert_eq!(
            try_scan(&store, at - 1, at).unwrap().len(),
            1,
            "commit {at} is outside of {damaged}"
        );
        outside += 1;
    }
    // The range also has the last record before the block, because others may share its commit_ts.
    assert!(
        (outside..=outside + 1).contains(&found.records),
        "{} read outside of {damaged}",
        found.records
    );
    let through = damaged.through.raw();
    let behind = rows_of(&try_scan(&store, through, 900).unwrap());
    assert!(behind.first().is_none_or(|row| row.commit == through + 1 + through % 2));
}

/// After a crash, the files of `log` may have records above the watermark.
#[test]
fn verify_ends_at_a_corrupt_block_above_the_watermark() {
    let dir = tempfile::tempdir().unwrap();
    filled(dir.path()).close().unwrap();
    edit(dir.path(), |db| {
        let log = db.cf_handle("log").unwrap();
        db.put_cf(log, fragment_key(1000, 1001, 0), [7_u8; 100]).unwrap();
        db.flush_cf(log).unwrap();
    });
    let file = newest(dir.path(), "sst");
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[10] ^= 0x55;
    std::fs::write(&file, bytes).unwrap();
    // RocksDB reads this block for every range that ends before it.
    let found = Store::open_read_only(dir.path()).unwrap().verify().unwrap();
    let ranges: Vec<_> = found.corrupt_ranges.iter().map(|damage| damage.range).collect();
    assert_eq!((found.records, ranges), (0, vec![range(0, 49)]));
}

#[test]
fn verify_checks_the_schema_and_the_metadata() {
    let dir = tempfile::tempdir().unwrap();
    let store = store_with(dir.path(), (10..100).step_by(10));
    let object =
        |id| SchemaEntry { kind: 2, id, schema_version: SchemaVersion(5), value: "object".into() };
    store.put_schema(vec![object(7), object(8)], SchemaVersion(5)).unwrap();
    store.put_meta("peers", b"some").unwrap();
    store.close().unwrap();
    let object =
        [&[2][..], &(7_u64 ^ 1 << 63).to_be_bytes(), &(5_u64 ^ 1 << 63).to_be_bytes()].concat();
    corrupt_value(dir.path(), "schema", &object);
    corrupt_value(dir.path(), "meta", b"user/peers");
    let found = Store::open_read_only(dir.path()).unwrap().verify().unwrap();
    let what: Vec<&str> =
        found.corrupt_ranges.iter().map(|damage| damage.problem.as_str()).collect();
    assert_eq!(
        what,
        [
            "corrupt data at schema kind 2 id 7 version 5: the checksum does not match",
            "corrupt data at meta \"user/peers\": the checksum does not match",
        ]
    );
    assert_eq!(found.records, 9);
}

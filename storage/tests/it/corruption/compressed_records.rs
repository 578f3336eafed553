//! Tests records with a compressed payload, which store format 4 has introduced.

use std::path::Path;

use binlog_storage::{Error, Options, Store, Tuning};
use binlog_types::CommitTs;
use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};

use super::{corrupt_value, edit, fragment_key};
use crate::support::*;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;
/// The position of the codec in a record, and its value for zstd.
const CODEC_AT: usize = 1;
const ZSTD: u8 = 1;

fn production_sizes() -> Options {
    Options { tuning: Tuning::default(), ..unsynced() }
}

fn random(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    StdRng::seed_from_u64(length as u64).fill_bytes(&mut bytes);
    bytes
}

fn digits(length: usize) -> Bytes {
    random(length).into_iter().map(|byte| b'0' + byte % 10).collect()
}

fn value_of(dir: &Path, family: &str, key: &[u8]) -> Vec<u8> {
    let mut value = None;
    edit(dir, |db| value = db.get_cf(db.cf_handle(family).unwrap(), key).unwrap());
    value.unwrap()
}

fn stored_format(dir: &Path) -> u8 {
    // The stamp follows a header of eight bytes, and starts with the format as a u32.
    value_of(dir, "meta", b"stamp")[8 + 3]
}

#[test]
fn payloads_around_each_size_limit_are_compressed_from_8_kib_on_and_survive_a_crash() {
    let lengths = [8 * KIB - 1, 8 * KIB, MIB, MIB + 1, 4 * MIB, 4 * MIB + 1];
    let payloads = lengths.into_iter().flat_map(|length| [digits(length), random(length).into()]);
    let expected = Vec::from_iter(
        (10..).step_by(2).zip(payloads).map(|(at, payload)| Row { payload, ..Row::of(at, at + 1) }),
    );
    let dir = quick_dir();
    let store = Store::open(dir.path(), production_sizes()).unwrap();
    for row in &expected {
        for _ in 0..2 {
            store.write(prewrite_of(row.start, row.payload.clone())).unwrap();
        }
        store.write(commit(row.start, row.commit)).unwrap();
    }
    assert_eq!(metric(&store, "duplicate_writes"), expected.len() as u64);
    barrier(&store);
    let image = crash_image(dir.path());
    assert!(rows(&store) == expected);
    assert!(rows(&Store::open_read_only(image.path()).unwrap()) == expected);
    assert!(rows(&Store::open(image.path(), production_sizes()).unwrap()) == expected);
    let verified = store.verify().unwrap();
    assert_eq!(verified.bytes, 2 * lengths.iter().sum::<usize>() as u64);
    assert_eq!(verified.corrupt_ranges, []);

    store.close().unwrap();
    for Row { start, commit, payload, .. } in expected {
        let value = value_of(dir.path(), "log", &fragment_key(start, commit, 0));
        let is_worth_it = payload.len() >= 8 * KIB && payload.iter().all(u8::is_ascii_digit);
        assert_eq!(value[CODEC_AT] == ZSTD, is_worth_it, "{} bytes", payload.len());
        assert_eq!(value.len() < payload.len().min(MIB), is_worth_it, "{} bytes", payload.len());
    }
}

#[test]
fn a_batch_of_a_scan_is_limited_by_its_uncompressed_size() {
    let dir = quick_dir();
    let store = Store::open(dir.path(), production_sizes()).unwrap();
    for start in (10..100).step_by(2) {
        store.write(prewrite_of(start, vec![7; 300 * KIB].into())).unwrap();
        store.write(commit(start, start + 1)).unwrap();
    }
    barrier(&store);
    let mut scan = store.scan(range(0, 100)).unwrap();
    assert_eq!(scan.next_batch(MIB).unwrap().len(), 3);
    // If the scan had read ahead by the compressed size, it would not notice this yet.
    store.close().unwrap();
    assert_eq!(scan.next_batch(MIB), Err(Error::Closed));
}

#[test]
fn a_corrupt_compressed_record_is_reported() {
    let dir = quick_dir();
    let store = Store::open(dir.path(), production_sizes()).unwrap();
    store.write(prewrite_of(10, digits(20 * KIB))).unwrap();
    store.write(commit(10, 11)).unwrap();
    store.close().unwrap();
    corrupt_value(dir.path(), "log", &fragment_key(10, 11, 0));
    let store = open(dir.path());
    assert!(matches!(try_scan(&store, 0, 11), Err(Error::Corrupt { .. })));
    assert_eq!(store.verify().unwrap().corrupt_ranges[0].range, range(10, 11));
}

/// Up to format 3, the envelope of a value in `pending` compressed a record with a plain payload.
#[test]
fn a_prewrite_that_was_unresolved_during_the_upgrade_is_committed() {
    let dir = quick_dir();
    let payload = Bytes::from(random(100 * KIB));
    let store = Store::open(dir.path(), production_sizes()).unwrap();
    store.write(prewrite_of(10, payload.clone())).unwrap();
    store.close().unwrap();
    let key = [&10_u64.to_be_bytes()[..], &[0; 4]].concat();
    let stored = value_of(dir.path(), "pending", &key);
    let head = [stored[0], ZSTD, 0, 0];
    let tail = [&stored[8..12], &zstd::bulk::compress(&stored[12..], 1).unwrap()].concat();
    let checksum = crc32fast::hash(&[&head[..], &tail].concat()).to_be_bytes();
    let earlier = [&head[..], &checksum, &tail].concat();
    edit(dir.path(), |db| db.put_cf(db.cf_handle("pending").unwrap(), key, earlier).unwrap());

    let store = Store::open(dir.path(), production_sizes()).unwrap();
    store.write(prewrite_of(10, payload.clone())).unwrap();
    store.write(commit(10, 11)).unwrap();
    barrier(&store);
    assert!(rows(&store) == [Row { payload, ..Row::of(10, 11) }]);
}

#[test]
fn a_captured_store_keeps_format_3_so_that_it_can_be_downgraded() {
    let dir = quick_dir();
    open(dir.path()).close().unwrap();
    assert_eq!(stored_format(dir.path()), 4);
    open(dir.path()).switch_to_capture(CommitTs::new(5)).unwrap();
    open(dir.path()).close().unwrap();
    assert_eq!(stored_format(dir.path()), 3);
}

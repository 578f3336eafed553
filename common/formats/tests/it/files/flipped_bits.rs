//! Flips bits in binlog files.

use std::fs;
use std::path::Path;

use binlog_formats::files::{Archive, Error, Writer};
use binlog_testdisk::{bits, flip_bit, rounds, seed};
use binlog_types::CommitTs;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::files::writer::{options, paths, text};
use crate::files::{all, ddl, file};

const FIRST: u64 = 1 << 58;

/// The commit_ts of the intact records, and for each error the commit_ts up to which it calls the
/// records complete.
fn read_around_damage(dir: &Path) -> (Vec<u64>, Vec<u64>) {
    let mut records = Archive::open(dir).unwrap().records(all());
    let mut commits = Vec::new();
    let mut errors = Vec::new();
    loop {
        match records.next() {
            Ok(Some(part)) => commits.push(part.commit_ts().raw()),
            Ok(None) => return (commits, errors),
            Err(Error::Corrupt { last, .. }) => {
                errors.push(last.raw());
                records.skip_corrupt().unwrap();
            }
            Err(other) => panic!("{other}"),
        }
    }
}

#[test]
fn a_flipped_bit_costs_one_record_and_is_reported_also_after_a_restart() {
    let dir = tempfile::tempdir_in("/dev/shm").unwrap();
    let mut random = StdRng::seed_from_u64(seed());
    let commits: Vec<u64> = (FIRST..FIRST + 6).collect();
    let records: Vec<Vec<u8>> = commits.iter().map(|commit_ts| ddl(*commit_ts as i64)).collect();
    let record_bits = 8 * records[0].len() as u64;
    let anywhere: Vec<u64> =
        (0..rounds(100)).map(|_| random.random_range(0..6 * record_bits)).collect();
    // The last record is the hardest: it may look like one that a crash has interrupted.
    for bit in (5 * record_bits..6 * record_bits).chain(anywhere) {
        file(dir.path(), 0, &records[..3]);
        file(dir.path(), 1, &records[3..]);
        let files = paths(dir.path());
        let hit = (bit / record_bits) as usize;
        flip_bit(&files[hit / 3], bit % bits(&files[0]));
        let mut rest = commits.clone();
        rest.remove(hit);
        let complete_through = vec![hit.checked_sub(1).map_or(0, |before| commits[before])];
        assert_eq!(
            read_around_damage(dir.path()),
            (rest.clone(), complete_through.clone()),
            "bit {bit}"
        );

        let damaged = fs::read(&files[1]).unwrap();
        let mut writer =
            Writer::open(options(dir.path(), u64::MAX), Some(CommitTs::new(commits[5]))).unwrap();
        writer.append(&text(FIRST + 9, 1, 1)).unwrap();
        writer.sync(CommitTs::MAX).unwrap();
        assert!(
            fs::read(&files[1]).unwrap().starts_with(&damaged),
            "bit {bit}: a synced record is cut off"
        );
        rest.push(FIRST + 9);
        assert_eq!(read_around_damage(dir.path()), (rest, complete_through), "bit {bit}");
    }
}

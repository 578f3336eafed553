//! Tests the relay log with power failures and flipped bits.

use std::path::Path;
use std::process::Command;

use binlog_catalog::Event;
use binlog_formats::relay::{Coverage, Error as LogError};
use binlog_testdisk::{Disk, bits, flip_bit, rounds, seed};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::RelayError;
use super::tests::{ONE_FILE, checkpoint, open, paths, recovered, try_open, ts, txn, write};

const DIR: &str = "RELAY_TEST_DIR";
const CHECKPOINT: &str = "RELAY_TEST_CHECKPOINT";
const FILE_BYTES: u64 = 4000;
/// The checkpoint of a new log.
const FIRST: u64 = 5;

/// The source has a transaction at each commit_ts.
fn events(after: u64, through: u64) -> Vec<Event> {
    (after + 1..=through).map(txn).collect()
}

/// A drainer that prints what it passes to the sink, and which checkpoints it saves. Does nothing
/// unless the next test has started it.
#[test]
#[ignore = "runs only as the child process of another test"]
fn child() {
    let (Ok(dir), Ok(saved)) = (std::env::var(DIR), std::env::var(CHECKPOINT)) else { return };
    let mut saved: u64 = saved.parse().unwrap();
    let mut log =
        try_open(Path::new(&dir), FILE_BYTES, checkpoint(saved, saved == FIRST), 1).unwrap();
    for after in (saved..).step_by(6).take(100) {
        write(&mut log, &events(after, after + 6), after + 6);
        println!("\napplied {}", after + 6);
        log.prepare_checkpoint(ts(saved), checkpoint(after + 1, false)).unwrap();
        saved = after + 1;
        println!("\nsaved {saved}");
    }
}

#[test]
fn after_a_power_failure_the_log_has_all_that_the_sink_has_got() {
    let mut random = StdRng::seed_from_u64(seed());
    let mut refused = 0;
    for _ in 0..rounds(15) {
        let disk = Disk::default();
        let mut saved = FIRST;
        let mut applied = FIRST;
        for _ in 0..4 {
            disk.kill_at_sync(random.random_range(1..30));
            let mut command = Command::new(std::env::current_exe().unwrap());
            command
                .args(["relay::disk_tests::child", "--exact", "--ignored", "--nocapture"])
                .envs(disk.env());
            let output =
                command.env(DIR, disk.path()).env(CHECKPOINT, saved.to_string()).output().unwrap();
            assert_eq!(output.status.code(), None, "{output:?}");
            for line in String::from_utf8(output.stdout).unwrap().lines() {
                match line.split_once(' ') {
                    Some(("applied", number)) => applied = applied.max(number.parse().unwrap()),
                    Some(("saved", number)) => saved = number.parse().unwrap(),
                    _ => {}
                }
            }
            disk.lose_power(&mut random);
            match recovered(disk.path(), saved) {
                Ok(found) => {
                    let end = saved + found.len() as u64;
                    assert!(
                        end >= applied && found == events(saved, end),
                        "{saved}..{end}, applied {applied}"
                    );
                }
                Err(RelayError::NoLog { .. }) => assert_eq!(applied, FIRST),
                // The disk has written a later sector, but not an earlier one. The error tells
                // where to cut the file.
                Err(RelayError::Log(LogError::Damaged { path, offset, through })) => {
                    assert!(
                        through >= ts(applied),
                        "complete through {through}, applied {applied}"
                    );
                    std::fs::File::options()
                        .write(true)
                        .open(path)
                        .unwrap()
                        .set_len(offset)
                        .unwrap();
                    disk.sync_everything();
                    assert_eq!(
                        recovered(disk.path(), saved).unwrap(),
                        events(saved, through.raw())
                    );
                    refused += 1;
                }
                Err(other) => panic!("{other}"),
            }
        }
    }
    println!("{refused} logs had to be cut");
}

#[test]
fn a_flipped_bit_never_changes_what_a_recovery_applies() {
    let dir = tempfile::tempdir().unwrap();
    let mut random = StdRng::seed_from_u64(seed());
    let mut log = open(dir.path(), ONE_FILE);
    write(&mut log, &events(FIRST, 7), 7);
    log.prepare_checkpoint(ts(FIRST), checkpoint(FIRST, false)).unwrap();
    let file = paths(dir.path()).remove(0);
    let coverage = dir.path().join("relay.checkpoint");
    let last_record = bits(&file);
    write(&mut log, &events(7, 8), 8);

    let anywhere =
        (0..rounds(100)).map(|_| random.random_range(0..bits(&file))).collect::<Vec<_>>();
    // The header of the last record, and its end.
    for bit in (last_record..last_record + 96).chain(bits(&file) - 40..bits(&file)).chain(anywhere)
    {
        flip_bit(&file, bit);
        let found = recovered(dir.path(), FIRST);
        assert!(
            matches!(found, Err(RelayError::Log(LogError::Damaged { .. }))),
            "bit {bit}: {found:?}"
        );
        flip_bit(&file, bit);
    }
    let load = || Coverage::load(dir.path());
    let intact = load().unwrap();
    for bit in 0..bits(&coverage) {
        flip_bit(&coverage, bit);
        match load() {
            Ok(found) => assert!(found == intact, "bit {bit}"),
            Err(error) => assert!(matches!(error, LogError::File { .. }), "bit {bit}: {error}"),
        }
        flip_bit(&coverage, bit);
    }
}

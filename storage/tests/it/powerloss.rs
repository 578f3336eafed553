//! Simulates power failures: the process dies *and* loses everything that it has not synced.
//!
//! The process writes to a simulated disk, which also tears and reorders the writes that were not
//! synced.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};

use binlog_storage::{FailPoints, Store, Write};
use binlog_testdisk::{Disk, rounds, seed};
use binlog_types::CommitTs;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::failures::{POINTS, check};
use crate::support::*;

const DIR: &str = "POWERLOSS_DIR";
const POINT: &str = "POWERLOSS_POINT";
const PASS: &str = "POWERLOSS_PASS";
const SYNC: &str = "POWERLOSS_SYNC";
const BASE: &str = "POWERLOSS_BASE";

pub(crate) fn store_dir(disk: &Disk) -> PathBuf {
    disk.path().join("binlog")
}

/// Opens the store in a process that dies at a step. Also returns the number `base` of [`die`].
/// `None`: no test has started this process to die.
pub(crate) fn open_to_die() -> Option<(Store, u64)> {
    let (Ok(dir), Ok(point)) = (std::env::var(DIR), std::env::var(POINT)) else { return None };
    let number = |name: &str| std::env::var(name).unwrap().parse::<u64>().unwrap();
    let pass = number(PASS);
    let passes = AtomicU64::new(0);
    let mut settings = if number(SYNC) == 1 { options() } else { unsynced() };
    settings.tuning.failpoints = FailPoints::new(move |at| {
        if format!("{at:?}") == point && passes.fetch_add(1, Ordering::SeqCst) + 1 == pass {
            std::process::abort();
        }
        None
    });
    Some((Store::open(dir.as_ref(), settings).unwrap(), number(BASE)))
}

const CHILD: &str = "powerloss::child";

/// The process that dies. Does nothing unless another test has started it.
#[test]
#[ignore = "runs only as the child process of another test"]
fn child() {
    let Some((store, base)) = open_to_die() else { return };
    for n in 0..400 {
        let at = base + 10 * n;
        for start in [at, at + 1] {
            store.write(prewrite(start)).unwrap();
        }
        let undone =
            if n % 20 == 3 { prewrite_of(at + 2, large_payload(at)) } else { prewrite(at + 2) };
        store.write(undone).unwrap();
        store.write(rollback(at + 2)).unwrap();
        for start in [at + 1, at] {
            store.write(commit(start, start + 5)).unwrap();
            println!("\nC {start} {}", start + 5);
        }
        if n % 40 == 39 {
            store.gc(CommitTs::new(at - 300)).unwrap();
        }
    }
    println!("\nthe point was not passed often enough");
    std::process::abort();
}

/// Runs the test `child` in a process until it dies at a step. Returns the acknowledged commits.
pub(crate) fn die(
    disk: &Disk,
    child: &str,
    point: &str,
    pass: u64,
    sync: bool,
    base: u64,
) -> BTreeSet<(u64, u64)> {
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args([child, "--exact", "--ignored", "--nocapture"])
        .envs(disk.env())
        .env(DIR, store_dir(disk))
        .env(POINT, point)
        .env(PASS, pass.to_string())
        .env(SYNC, u8::from(sync).to_string())
        .env(BASE, base.to_string())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut acknowledged = BTreeSet::new();
    for line in BufReader::new(child.stdout.take().unwrap()).lines() {
        let line = line.unwrap();
        let numbers: Vec<u64> =
            line.split(' ').skip(1).filter_map(|word| word.parse().ok()).collect();
        if let ("C", [start, at]) = (line.split(' ').next().unwrap_or(""), &numbers[..]) {
            acknowledged.insert((*start, *at));
        }
    }
    assert_eq!(child.wait().unwrap().code(), None, "it was to die");
    acknowledged
}

/// Cuts the power, and checks the store.
fn check_after_power_failure(
    disk: &Disk,
    random: &mut StdRng,
    acknowledged: &BTreeSet<(u64, u64)>,
    place: &str,
) {
    disk.lose_power(random);
    let dead = Store::open_read_only(&store_dir(disk)).map(|dead| rows(&dead));
    let store = Store::open(&store_dir(disk), options()).expect(place);
    match dead {
        Ok(seen) => {
            assert!(rows(&store).starts_with(&seen), "{place}: what a reader of the dead store saw")
        }
        // Only a pump can cut off the torn end of a MANIFEST.
        Err(error) => {
            assert!(
                acknowledged.is_empty() || error.to_string().contains("MANIFEST"),
                "{place}: {error}"
            )
        }
    }
    check(&store, acknowledged, place);
    store.close().unwrap();
    disk.sync_everything();
}

#[test]
fn a_power_failure_at_any_step_loses_nothing_acknowledged() {
    let mut random = StdRng::seed_from_u64(seed());
    for point in POINTS {
        let name = format!("{point:?}");
        let often = matches!(
            name.as_str(),
            "BeforeBatch" | "AfterBatch" | "BeforeLogWrite" | "AfterSettle"
        );
        let disk = Disk::default();
        let mut acknowledged = BTreeSet::new();
        // Twice: the second process starts from what the first one left.
        for round in 0..2_u64 {
            let pass = random.random_range(1..=if often { 300 } else { 4 });
            acknowledged.extend(die(&disk, CHILD, &name, pass, true, 1000 + 10_000 * round));
            check_after_power_failure(
                &disk,
                &mut random,
                &acknowledged,
                &format!("{name}, pass {pass}"),
            );
        }
    }
}

/// These syncs include those of RocksDB: while it creates and recovers the store, flushes, and
/// compacts.
#[test]
fn a_power_failure_during_any_sync_loses_nothing_acknowledged() {
    let mut random = StdRng::seed_from_u64(seed());
    for _ in 0..rounds(6) {
        let disk = Disk::default();
        let mut acknowledged = BTreeSet::new();
        for round in 0..3_u64 {
            let last = if random.random_bool(0.3) { 30 } else { 500 };
            let sync = random.random_range(1..=last);
            disk.kill_at_sync(sync);
            acknowledged.extend(die(&disk, CHILD, "no step", 0, true, 1000 + 10_000 * round));
            check_after_power_failure(
                &disk,
                &mut random,
                &acknowledged,
                &format!("round {round}, sync {sync}"),
            );
        }
    }
}

/// Checks the simulation itself: a store that does not sync must lose acknowledged commits.
#[test]
fn the_simulation_loses_commits_that_were_not_synced() {
    // Right after a flush there may be nothing to lose, so try several times.
    let lost = (880..900).step_by(5).map(|pass| {
        let disk = Disk::default();
        let acknowledged = die(&disk, CHILD, "AfterBatch", pass, false, 1000);
        disk.lose_all_unsynced();
        let store = open(&store_dir(&disk));
        for undecided in store.unresolved(usize::MAX) {
            store.write(Write::Rollback(undecided.start_ts)).unwrap();
        }
        barrier(&store);
        let safe_point = store.safe_point().raw();
        let found: BTreeSet<_> =
            rows(&store).into_iter().map(|row| (row.start, row.commit)).collect();
        acknowledged.iter().filter(|r| r.1 > safe_point && !found.contains(*r)).count()
    });
    assert!(lost.into_iter().any(|lost| lost > 0), "no acknowledged commit was ever lost");
}

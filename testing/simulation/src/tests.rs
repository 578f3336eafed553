//! Runs schedules: fixed ones, random ones, and those that have found a bug.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

use crate::scheduler::Scheduler;
use crate::world::{self, Kind};

/// Schedules that have found a bug. A change of the simulation gives a seed another schedule, so
/// each bug also needs a test beside its fix.
const FOUND_SEEDS: &[(Kind, u64)] = &[
    // A repeated report of a rollback removed the gap of a lost outcome, although the transaction
    // had committed.
    (Kind::Binlogs, 57_251),
    // Bugs that were put in on purpose: see `docs/design/simulation.md`.
    (Kind::Binlogs, 3_083_334_354),
    (Kind::Binlogs, 1_951_680_396),
    (Kind::Binlogs, 3_805_531_529),
    (Kind::Binlogs, 2_446_405_307),
    (Kind::Binlogs, 2_396_783_758),
    (Kind::Capture, 773_296_766),
    (Kind::Sharing, 89),
];

/// How much of the trace a failure prints without `BINLOG_SEED`.
const LAST_EVENTS: usize = 40;

fn variable(name: &str) -> Option<u64> {
    std::env::var(name)
        .ok()
        .map(|text| text.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

/// Runs a schedule. Returns its scheduler, and whether all checks have passed.
fn run(kind: Kind, seed: u64, has_trace: bool) -> (Scheduler, bool) {
    let mut scheduler = Scheduler::new(seed, has_trace);
    let has_passed = catch_unwind(AssertUnwindSafe(|| world::run(kind, &mut scheduler))).is_ok();
    (scheduler, has_passed)
}

/// Runs schedules, and stops at the first that fails. Returns the situations that they have
/// reached.
fn check(kind: Kind, seeds: impl Iterator<Item = u64>) -> BTreeSet<&'static str> {
    let mut situations = BTreeSet::new();
    for (seed, number) in seeds.zip(1..) {
        let (scheduler, has_passed) = run(kind, seed, false);
        if !has_passed {
            let trace = run(kind, seed, true).0.trace.unwrap();
            println!("{}", trace[trace.len().saturating_sub(LAST_EVENTS)..].join("\n"));
            panic!(
                "schedule {number} has failed. To repeat it and see all its events: \
                 BINLOG_SEED={seed}"
            );
        }
        situations.extend(scheduler.situations);
    }
    situations
}

/// Runs the schedules that the environment asks for. The usual run has fixed seeds, so that only a
/// change can fail it. It must reach the `expected` situations: otherwise a change could turn a
/// fault off, and all schedules would pass.
fn check_schedules(kind: Kind, usual_count: u64, expected: &[&str]) {
    if let Some(seed) = variable("BINLOG_SEED") {
        let (scheduler, has_passed) = run(kind, seed, true);
        println!("{}", scheduler.trace.unwrap().join("\n"));
        return assert!(has_passed, "the schedule has failed: see the message before its events");
    }
    let long_count = std::env::var_os("BINLOG_TEST_LONG").map(|_| 50 * usual_count);
    let Some(count) = variable("BINLOG_SCHEDULES").or(long_count) else {
        let reached = check(kind, 0..usual_count);
        let missed: Vec<_> =
            expected.iter().filter(|situation| !reached.contains(**situation)).collect();
        return assert!(missed.is_empty(), "no schedule has reached {missed:?}");
    };
    let first = u64::from(rand::random::<u32>());
    let began = Instant::now();
    println!("{kind:?}: {count} schedules, from the seed {first}");
    check(kind, first..first + count);
    println!(
        "{kind:?}: {:.0} schedules a minute",
        count as f64 * 60.0 / began.elapsed().as_secs_f64()
    );
}

#[test]
fn binlogs_arrive_once_and_in_order_whatever_fails() {
    let situations = [
        "TiDB dies before it has a lock",
        "TiDB dies with a lock",
        "TiDB dies after its commit in TiKV",
        "TiDB reports a rollback of a committed transaction",
        "transactions share a commit_ts",
        "another pump has the transaction of a late prewrite",
        "a commit is repeated after its record is flushed",
        "a commit is late",
        "an outcome is lost",
        "a pump loses writes that were not synced",
        "a crash lowers a pump's watermark",
        "a pump reports a gap",
        "a batch ends within a commit_ts",
        "a reader waits for memory",
        "a drainer crashes while it applies",
        "a statement runs twice",
        "an INSERT finds a duplicate key",
    ];
    check_schedules(Kind::Binlogs, 600, &situations);
}

#[test]
fn captured_changes_arrive_once_and_in_order_whatever_fails() {
    let situations = [
        "a replica loses records that were not flushed",
        "a replica restarts its capture after ambiguous prewrites",
        "a replica reports a gap",
        "all replicas have a gap",
        "a drainer crashes while it applies",
    ];
    check_schedules(Kind::Capture, 50, &situations);
}

#[test]
fn sharing_pumps_give_the_stream_of_one_pump_whatever_fails() {
    let situations = [
        "a transaction is joined",
        "the parts of a transaction overlap",
        "joined transactions share a commit_ts",
        "a DDL gives a table to another pump",
        "a pump has exclusions",
        "a share has moved",
        "a transaction commits at the end of a selection",
        "a crash takes a pump back to an earlier selection",
        "a pump loses records that were not flushed",
        "a pump loses its store",
        "other pumps fill a gap",
        "a gap leaves a part of a transaction",
        "a reader fails at tables that no pump has",
        "a reader passes a pump that is down",
        "a reader waits for a pump that is down",
        "a reader waits for memory",
    ];
    check_schedules(Kind::Sharing, 50, &situations);
}

#[test]
fn schedules_that_have_found_a_bug_pass() {
    for (kind, seed) in FOUND_SEEDS {
        check(*kind, std::iter::once(*seed));
    }
}

/// Each `HashMap` has another order, so this also notices if the product depends on one.
#[test]
fn a_seed_always_gives_the_same_trace() {
    for (kind, count) in [(Kind::Binlogs, 20), (Kind::Capture, 3), (Kind::Sharing, 2)] {
        let trace = |seed| run(kind, seed, true).0.trace.unwrap();
        let mut previous = Vec::new();
        for seed in 0..count {
            let first = trace(seed);
            let second = trace(seed);
            let difference = first.iter().zip(&second).find(|(first, second)| first != second);
            assert_eq!((difference, first.len()), (None, second.len()), "{kind:?}, seed {seed}");
            assert!(first != previous, "the seed has no effect");
            previous = first;
        }
    }
}

//! Compares a store with a model in memory, over random sequences of writes, repetitions, GC,
//! restarts and crashes.
//!
//! Some of the writes are large, some come from several threads at once, and some are such as only
//! a faulty client sends.

mod execution;
mod steps;

use std::collections::{BTreeMap, BTreeSet};

use binlog_storage::{Options, Store, Write};
use binlog_types::{CommitTs, GapReason};
use bytes::Bytes;
use proptest::prelude::*;
use tempfile::TempDir;

use self::steps::step;
use crate::support::*;

/// A payload with one fragment, with several, or so large that it is written fragment by fragment.
fn body(start: u64) -> Bytes {
    match start % 11 {
        0 => large_payload(start),
        1 | 2 => large_payload(start).slice(..3000),
        _ => payload(start),
    }
}

fn p(start: u64) -> Write {
    prewrite_of(start, body(start))
}

fn row(start: u64, commit: u64) -> Row {
    Row { payload: body(start), ..Row::of(start, commit) }
}

/// Like a pump, the store does not trust a commit_ts before the oracle has reached it.
fn options_with_oracle() -> Options {
    Options { oracle_ts: CommitTs::ZERO, ..unsynced() }
}

struct World {
    dir: TempDir,
    store: Store,
    tso: u64,
    unresolved: Vec<u64>,
    committing: Vec<(u64, u64)>,
    /// All acknowledged records, by (commit_ts, start_ts).
    records: BTreeMap<(u64, u64), Row>,
    /// commit_ts → start_ts of commits without a prewrite.
    missing: BTreeMap<u64, u64>,
    /// (commit_ts, start_ts) of late commits, until GC passes them.
    late: BTreeSet<(u64, u64)>,
    reserved: Vec<(u64, u64)>,
    rolled_back: BTreeSet<u64>,
    watermark: u64,
}

impl World {
    fn new() -> Self {
        let dir = quick_dir();
        let store = Store::open(dir.path(), options_with_oracle()).unwrap();
        World {
            dir,
            store,
            tso: 10,
            unresolved: Vec::new(),
            committing: Vec::new(),
            records: BTreeMap::new(),
            missing: BTreeMap::new(),
            late: BTreeSet::new(),
            reserved: Vec::new(),
            rolled_back: BTreeSet::new(),
            watermark: 0,
        }
    }

    fn next_ts(&mut self) -> u64 {
        self.tso += 1;
        // A commit from above the oracle may already use this timestamp.
        while self.is_taken(self.tso) {
            self.tso += 1;
        }
        self.tso
    }

    /// Whether a transaction has this commit_ts.
    fn is_taken(&self, at: u64) -> bool {
        self.records.range((at, 0)..=(at, at)).next().is_some() || self.missing.contains_key(&at)
    }

    fn add(&mut self, row: Row) {
        self.records.insert((row.commit, row.start), row);
    }

    /// Waits until the watermark has moved as far as possible.
    fn catch_up(&self) {
        self.store.offer_ts(CommitTs::new(self.tso));
        barrier(&self.store);
    }

    /// The expected gaps, by commit_ts.
    fn missing_in(&self, store: &Store, late: &BTreeSet<(u64, u64)>) -> BTreeMap<u64, GapReason> {
        let safe_point = store.safe_point().raw();
        let watermark = store.watermark().raw();
        let missing = self.missing.range(safe_point + 1..).filter(|(at, _)| **at <= watermark);
        let missing = missing.map(|(at, _)| (*at, GapReason::MissingPrewrite));
        missing.chain(late.iter().map(|(at, _)| (*at, GapReason::LateCommit))).collect()
    }

    fn expected_rows(&self, after: u64, through: u64) -> Vec<Row> {
        if through <= after {
            return Vec::new();
        }
        self.records
            .range((after + 1, 0)..=(through, through))
            .map(|(_, row)| row.clone())
            .collect()
    }

    fn check(&mut self) {
        self.catch_up();
        let watermark = self.store.watermark().raw();
        assert!(watermark >= self.watermark, "the watermark fell");
        assert!(watermark <= self.tso, "the watermark stands above the oracle");
        self.watermark = watermark;
        let on_the_way = self.committing.iter().find(|(_, at)| *at <= watermark);
        assert_eq!(on_the_way, None, "the watermark passed a commit");
        assert_eq!(rows(&self.store), self.expected_rows(self.store.safe_point().raw(), watermark));
        let open: BTreeSet<_> =
            self.store.unresolved(usize::MAX).iter().map(|u| u.start_ts.raw()).collect();
        let expected: BTreeSet<_> = self
            .unresolved
            .iter()
            .copied()
            .chain(self.committing.iter().map(|(start, _)| *start))
            .collect();
        assert_eq!(open, expected);
        if open.is_empty() {
            assert_eq!(watermark, self.tso, "nothing holds it back");
        }
        assert_eq!(gap_timestamps(&self.store), self.missing_in(&self.store, &self.late));
        assert_eq!(self.store.poison_reason(), None);
    }
}

/// Every commit_ts in a gap.
fn gap_timestamps(store: &Store) -> BTreeMap<u64, GapReason> {
    let gaps = store.gaps();
    let points = gaps.iter().flat_map(|gap| {
        (gap.range.after.raw() + 1..=gap.range.through.raw()).map(|at| (at, gap.reason.clone()))
    });
    points.collect()
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 16, max_shrink_iters: 200, ..ProptestConfig::default()
    })]
    #[test]
    fn a_store_does_what_the_model_does(steps in proptest::collection::vec(step(), 20..120)) {
        let mut world = World::new();
        for (n, step) in steps.iter().enumerate() {
            world.run_step(step);
            if n % 7 == 0 {
                world.check();
            }
        }
        for (start, at) in std::mem::take(&mut world.committing) {
            world.store.write(commit(start, at)).unwrap();
            world.add(row(start, at));
        }
        for start in std::mem::take(&mut world.unresolved) {
            world.store.write(rollback(start)).unwrap();
        }
        world.check();
    }
}

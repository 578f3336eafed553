//! Runs one step in both the store and the model.

use std::sync::atomic::{AtomicU64, Ordering};

use binlog_storage::{Error, Store, Write};
use binlog_types::CommitTs;
use proptest::sample::Index;

use super::steps::Step;
use super::{World, gap_timestamps, options_with_oracle, p, row};
use crate::support::*;

impl World {
    pub(super) fn run_step(&mut self, step: &Step) {
        let pick = |at: &Index, of: usize| (of > 0).then(|| at.index(of));
        match step {
            Step::Prewrite => {
                let ts = self.next_ts();
                self.store.write(p(ts)).unwrap();
                self.unresolved.push(ts);
            }
            Step::Together(count) => {
                let mut writes = Vec::new();
                for n in 0..*count {
                    let ts = self.next_ts();
                    writes.push(p(ts));
                    if n % 3 == 2 {
                        writes.push(rollback(ts));
                    }
                    if n == 5 {
                        writes.push(p(ts));
                    }
                    if n == 2 {
                        self.rolled_back.insert(ts);
                    } else {
                        self.unresolved.push(ts);
                    }
                }
                write_together(&self.store, writes).unwrap();
            }
            Step::PrewriteAgain(at) => {
                if let Some(at) = pick(at, self.rolled_back.len()) {
                    let start = *self.rolled_back.iter().nth(at).unwrap();
                    self.rolled_back.remove(&start);
                    self.store.write(p(start)).unwrap();
                    self.unresolved.push(start);
                }
            }
            Step::TakeCommitTs(at, count) => {
                let commit = self.next_ts();
                for _ in 0..*count {
                    if let Some(at) = pick(at, self.unresolved.len()) {
                        let start = self.unresolved.remove(at);
                        self.committing.push((start, commit));
                    }
                }
            }
            Step::Commit(at) => {
                if let Some(at) = pick(at, self.committing.len()) {
                    let (start, at) = self.committing.remove(at);
                    self.store.write(commit(start, at)).unwrap();
                    self.add(row(start, at));
                }
            }
            Step::Rollback(at) => {
                if let Some(at) = pick(at, self.unresolved.len()) {
                    let start = self.unresolved.remove(at);
                    self.store.write(rollback(start)).unwrap();
                    self.rolled_back.insert(start);
                }
            }
            Step::Repeat(at) => {
                if let Some(at) = pick(at, self.unresolved.len() + self.records.len()) {
                    if let Some(start) = self.unresolved.get(at) {
                        self.store.write(p(*start)).unwrap();
                        return;
                    }
                    let row =
                        self.records.values().nth(at - self.unresolved.len()).unwrap().clone();
                    if row.fake {
                        self.store.write(Write::Fake(CommitTs::new(row.commit))).unwrap();
                    } else {
                        // If the store has forgotten the transaction, the repeated prewrite is
                        // unresolved until its commit is repeated, too.
                        let known = self.late.contains(&(row.commit, row.start));
                        let again = self.store.write(p(row.start));
                        assert_eq!(
                            matches!(again, Err(Error::LateCommit { .. })),
                            known,
                            "{again:?}"
                        );
                        self.commit_again(&row);
                    }
                }
            }
            Step::RepeatCommit(at) => {
                if let Some(at) = pick(at, self.records.len()) {
                    let row = self.records.values().nth(at).unwrap().clone();
                    if !row.fake {
                        let known = self.late.contains(&(row.commit, row.start));
                        self.commit_again(&row);
                        assert_eq!(
                            self.late.contains(&(row.commit, row.start)),
                            known,
                            "a repetition without prewrite is one"
                        );
                    }
                }
            }
            Step::CommitAlone => {
                let start = self.next_ts();
                let at = self.next_ts();
                self.store.write(commit(start, at)).unwrap();
                self.missing.insert(at, start);
            }
            Step::PrewriteAfterAll(at) => {
                barrier(&self.store);
                let safe_point = self.store.safe_point().raw();
                let watermark = self.store.watermark().raw();
                let known: Vec<_> =
                    self.missing.range(safe_point + 1..).map(|(at, start)| (*at, *start)).collect();
                if let Some(at) = pick(at, known.len()) {
                    let (at, start) = known[at];
                    let answer = self.store.write(p(start));
                    if at <= watermark {
                        assert!(matches!(answer, Err(Error::LateCommit { .. })), "{answer:?}");
                    } else {
                        answer.unwrap();
                        self.missing.remove(&at);
                        self.add(row(start, at));
                    }
                }
            }
            Step::Reserve => {
                let start = self.next_ts();
                let at = self.next_ts();
                self.reserved.push((start, at));
            }
            Step::SendReserved(at) => {
                if let Some(at) = pick(at, self.reserved.len()) {
                    let (start, at) = self.reserved.remove(at);
                    barrier(&self.store);
                    let late = at <= self.store.watermark().raw();
                    self.store.write(p(start)).unwrap();
                    let answer = self.store.write(commit(start, at));
                    if late {
                        assert!(matches!(answer, Err(Error::LateCommit { .. })), "{answer:?}");
                        self.late.insert((at, start));
                    } else {
                        answer.unwrap();
                        self.add(row(start, at));
                    }
                }
            }
            Step::Many => {
                // Skip timestamps that are in use.
                while (self.tso..self.tso + 100).any(|at| self.is_taken(at)) {
                    self.tso += 100;
                }
                let store = &self.store;
                let tso = AtomicU64::new(self.tso);
                let next = || tso.fetch_add(1, Ordering::SeqCst) + 1;
                let write = || {
                    (0..5).map(|_| {
                        let start = next();
                        store.write(p(start)).unwrap();
                        let at = next();
                        store.write(commit(start, at)).unwrap();
                        row(start, at)
                    })
                };
                let written = std::thread::scope(|threads| {
                    let writers: Vec<_> =
                        (0..4).map(|_| threads.spawn(|| write().collect::<Vec<_>>())).collect();
                    writers
                        .into_iter()
                        .flat_map(|writer| writer.join().unwrap())
                        .collect::<Vec<_>>()
                });
                self.tso = tso.into_inner();
                written.into_iter().for_each(|row| self.add(row));
            }
            Step::Fake => {
                let ts = self.next_ts();
                self.store.write(Write::Fake(CommitTs::new(ts))).unwrap();
                self.add(Row::fake(ts));
            }
            Step::Ahead(by) => {
                let at = self.tso + 100 + u64::from(*by);
                if self.is_taken(at) {
                    return;
                }
                if by.is_multiple_of(3) {
                    self.store.write(Write::Fake(CommitTs::new(at))).unwrap();
                    self.add(Row::fake(at));
                } else {
                    let start = self.next_ts();
                    self.store.write(commit(start, at)).unwrap();
                    self.missing.insert(at, start);
                }
            }
            Step::TimePasses(by) => self.tso += u64::from(*by),
            Step::Offer => {
                let ts = self.next_ts();
                self.store.offer_ts(CommitTs::new(ts));
            }
            Step::Gc(at) => {
                let target = at.index(self.tso as usize) as u64;
                let before = self.store.safe_point().raw();
                let after = self.store.gc(CommitTs::new(target)).unwrap().raw();
                assert!(
                    after >= before
                        && after <= before.max(target)
                        && after <= self.store.watermark().raw()
                );
                if after > before {
                    self.late.retain(|(at, _)| *at > after);
                }
            }
            Step::Flush => self.store.flush().unwrap(),
            Step::Reopen => {
                barrier(&self.store);
                let before = self.store.watermark();
                self.store.close().unwrap();
                self.store = Store::open(self.dir.path(), options_with_oracle()).unwrap();
                assert!(self.store.watermark() >= before, "a close stores the watermark");
                self.forget_late();
            }
            Step::Crash => {
                let image = crash_image(self.dir.path());
                self.store.close().unwrap();
                self.store = Store::open(image.path(), options_with_oracle()).unwrap();
                self.dir = image;
                // The watermark may be lower after a crash. `check` verifies that the records are
                // the same.
                self.watermark = 0;
                self.forget_late();
            }
            Step::OpenReadOnly => {
                barrier(&self.store);
                let image = crash_image(self.dir.path());
                let dead = Store::open_read_only(image.path()).unwrap();
                let seen = rows(&dead);
                let expected_rows: Vec<_> =
                    self.expected_rows(dead.safe_point().raw(), dead.watermark().raw());
                assert_eq!(seen, expected_rows);
                assert_eq!(dead.unresolved_count(), self.unresolved.len() + self.committing.len());
                let late = self.late.range((dead.safe_point().raw() + 1, 0)..).copied().collect();
                assert_eq!(gap_timestamps(&dead), self.missing_in(&dead, &late));
                assert_eq!(dead.verify().unwrap().corrupt_ranges, []);
            }
        }
    }

    /// Repeats the commit of a record. If the record is purged and its prewrite was repeated, the
    /// commit is late.
    fn commit_again(&mut self, row: &Row) {
        match self.store.write(commit(row.start, row.commit)) {
            Ok(()) => {}
            Err(Error::LateCommit { .. }) if row.commit <= self.store.safe_point().raw() => {
                self.late.insert((row.commit, row.start));
            }
            Err(error) => panic!("{error}"),
        }
    }

    /// Opening a store deletes the gaps at or below the safe point.
    fn forget_late(&mut self) {
        let safe_point = self.store.safe_point().raw();
        self.late.retain(|(at, _)| *at > safe_point);
    }
}

//! Finds loops and migrations in an unbounded stream, for the pump's alert.

use std::collections::{BTreeMap, HashMap};

use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::UndoMark;
use binlog_catalog::{Ddl, Transaction};
use binlog_types::{CommitTs, Range, RecordId};

use super::incident::{Incident, Run};
use super::migrations::Migrations;
use super::outline::{Effect, Outline, Verb, is_scratch};
use super::rescues::RescueState;
use super::runs::{BULK_ROWS, Runs, hash_of};
use crate::accident::Accident;
use crate::ranking::MIN_FACTOR;

/// How long a small burst (`DAY_MILLIS`) and a large one (`JOB_MILLIS`) remain part of the
/// baseline.
const DAY_MILLIS: u64 = 86_400_000;
const JOB_MILLIS: u64 = 8 * DAY_MILLIS;
/// Far more than the alerts show.
const MAX_LOOPS: usize = 200;

/// Applies the rules of [`Finder`](super::Finder), but needs no decoded rows, and evicts old state.
#[derive(Debug, Default)]
pub struct RecentIncidents {
    start: CommitTs,
    runs: Runs,
    migrations: Migrations,
    /// The rows per transaction of the jobs that ran before `start`, keyed by [`hash_of`].
    earlier_jobs: HashMap<u64, u64>,
    max_ddl_bytes: usize,
    /// The first commit_ts of each incident that a rescue has undone.
    rescued: Vec<CommitTs>,
}

impl RecentIncidents {
    /// Creates a finder for the records after `start` that uses about `max_bytes` of memory.
    pub fn new(start: CommitTs, max_bytes: usize) -> Self {
        let max_ddl_bytes = max_bytes / 7;
        let runs = Runs::with_budget(max_bytes - max_ddl_bytes);
        RecentIncidents { start, runs, max_ddl_bytes, ..RecentIncidents::default() }
    }

    /// Records that a table had several transactions of this size before the start.
    pub fn add_earlier_job(&mut self, table: &QualifiedName, verb: Verb, rows: u64) {
        self.earlier_jobs.insert(hash_of(table, verb), rows);
    }

    /// Adds the next DDL.
    pub fn add_ddl(&mut self, ddl: &Ddl) {
        self.migrations.add_ddl(ddl);
        self.migrations.shrink_to(self.max_ddl_bytes);
    }

    /// Adds the changed rows of the next transaction, which must not be an undo.
    pub fn add_transaction(&mut self, record: RecordId, mut rows: BTreeMap<Effect, u64>) {
        rows.retain(|effect, _| !is_scratch(&effect.table));
        let outline = Outline::of_counts(record, rows);
        self.runs.observe(record.commit_ts);
        self.migrations.add_transaction(&outline);
        self.runs.add(outline);
    }

    /// Notes the end of a rescue, if `txn` has one.
    pub fn add_marks(&mut self, txn: &Transaction) {
        let marks = UndoMark::of(txn).filter_map(RescueState::of);
        let ids = marks.filter(|(_, state)| *state == RescueState::Finished).map(|(id, _)| id);
        self.rescued.extend(ids.filter_map(Incident::first_in_id));
    }

    /// Returns the open incidents in `recent`, oldest first, excluding those that `accidents`
    /// already covers. Later calls must not reach further back.
    pub fn find(&mut self, recent: Range, accidents: &[Accident]) -> Vec<Incident> {
        self.forget(recent.after);
        let known = Range { after: self.start, ..recent };
        let is_accident =
            |member| accidents.binary_search_by_key(&member, |one| one.record).is_ok();
        let is_open = |run: &Run| {
            // A new job that never pauses must not keep the alert firing.
            run.records[0].commit_ts > recent.after
                && !self.is_earlier_job(run)
                && !run.records.iter().copied().any(is_accident)
        };
        let mut newest = BTreeMap::new();
        for run in self.runs.standing_out(known, recent.after, accidents, None).filter(is_open) {
            newest.insert(run.records[0], Incident::of_run(run));
            if newest.len() > MAX_LOOPS {
                newest.pop_first();
            }
        }
        let mut incidents = Vec::from_iter(newest.into_values().chain(self.migrations.incidents()));
        incidents.retain(|one| !self.rescued.contains(&one.first()));
        for incident in &mut incidents {
            incident.ddls.retain(|one| {
                let Ddl { commit_ts, start_ts, .. } = one.ddl;
                !is_accident(RecordId { commit_ts, start_ts })
            });
        }
        incidents.retain(|one| one.members().next().is_some() && !one.members().any(is_accident));

        incidents.sort_by_key(Incident::first);
        incidents
    }

    fn forget(&mut self, oldest: CommitTs) {
        let before = |millis| CommitTs::from(oldest.ts().minus_millis(millis));
        self.runs.forget(oldest, before(DAY_MILLIS), before(JOB_MILLIS));
        self.migrations.forget(oldest);
        self.rescued.retain(|first| *first > before(DAY_MILLIS));
        if self.start < before(JOB_MILLIS) {
            self.earlier_jobs.clear();
        }
    }

    fn is_earlier_job(&self, run: &Run) -> bool {
        let transactions = run.records.len() as u64 + run.unlisted;
        let losses = run.rows.iter().filter(|(effect, _)| effect.verb != Verb::Insert);
        losses.max_by_key(|(_, rows)| **rows).is_some_and(|(effect, rows)| {
            let usual = self.earlier_jobs.get(&hash_of(&effect.table, effect.verb)).unwrap_or(&0);
            (BULK_ROWS..MIN_FACTOR * usual).contains(&(rows / transactions))
        })
    }
}

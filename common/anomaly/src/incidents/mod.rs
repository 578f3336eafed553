//! Finds *incidents*: the transactions and DDLs of one user action. One mistake can be a loop of
//! many transactions or a migration of many DDLs, and must be rescued as a whole. The rules are
//! documented in `docs/design/rescue.md`.
//!
//! `outline` summarizes each transaction. `runs` groups similar transactions, and decides which
//! groups are anomalous. `migrations` groups DDLs, and `databases` separates unrelated ones. If the
//! pumps returned only counts for part of the range, `peaks` determines which minutes must be read
//! in full. `recent` applies the same rules inside a pump, and `rescues` tracks earlier rescues.

mod chosen;
mod databases;
mod distinct_rows;
mod incident;
mod migrations;
mod outline;
mod peaks;
mod recent;
mod rescues;
mod runs;
mod swaps;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};

use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::{DDL_UNDO_FINISHED, DDL_UNDO_PREFIX, UndoMark};
use binlog_catalog::{Event, Transaction};
use binlog_types::{CommitTs, Range, RecordId};

pub use self::chosen::ChosenRuns;
pub use self::incident::{HarmfulDdl, Incident, LostPart, PartKind, Run};
use self::migrations::Migrations;
pub use self::migrations::{loses_data, parts_of};
use self::outline::OpenOutline;
pub use self::outline::{Effect, Verb, is_scratch, sample_of};
use self::peaks::Minutes;
pub use self::recent::RecentIncidents;
use self::rescues::Rescues;
pub use self::rescues::{OF_UNDO, RELEASED_RUN, RESCUE_PREFIX, RUN_PREFIX, RescueState};
pub use self::runs::MAX_PAUSE_MILLIS;
use self::runs::Runs;
pub use self::swaps::StaleSwap;
use self::swaps::Swaps;
use crate::accident::{Accident, Undone};
use crate::detector::Detector;

/// Finds the incidents in a range, given its events with the marker rows of undos intact.
#[derive(Debug, Default)]
pub struct Finder {
    /// The accident detector, which receives the same events.
    pub detector: Detector,
    open: OpenOutline,
    runs: Runs,
    migrations: Migrations,
    swaps: Swaps,
    minutes: Minutes,
    /// The latest state in the marker row of each undo.
    marks: HashMap<String, String>,
    rescues: Rescues,
}

impl Finder {
    /// Creates a finder that also reports changes that are large relative to these table sizes.
    pub fn with_table_rows(table_rows: BTreeMap<QualifiedName, u64>) -> Self {
        let mut finder = Finder::default();
        finder.minutes.table_rows = table_rows;
        finder
    }

    /// Loops up to this commit_ts may be missing, because they were evicted to make room for newer
    /// ones.
    pub fn forgotten_through(&self) -> Option<CommitTs> {
        self.runs.forgotten_through
    }

    /// Adds the next event.
    pub fn add_event(&mut self, event: &Event) {
        self.runs.observe(event.commit_ts());
        match event {
            Event::Transaction(txn) => self.add_transaction(txn),
            Event::Ddl(ddl) => {
                self.end_transaction();
                self.detector.add_event(event);
                self.migrations.add_ddl(ddl);
                self.runs.add_ddl(ddl);
                self.swaps.add_ddl(ddl);
            }
        }
    }

    fn add_transaction(&mut self, txn: &Transaction) {
        let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
        if record != self.open.record {
            self.end_transaction();
            self.open.record = record;
        }
        for mark in UndoMark::of(txn) {
            self.marks.insert(mark.id.to_owned(), mark.state.to_owned());
        }
        self.rescues.add(txn);
        self.detector.add_transaction(txn);
        txn.changes.iter().for_each(|change| self.open.add(change));
    }

    /// Ends the open transaction. Must also be called after the last event.
    pub fn end_transaction(&mut self) {
        self.detector.end_transaction();
        let outline = std::mem::take(&mut self.open).finish();
        if self.detector.last_undo == Some(outline.record) {
            return;
        }
        for (effect, rows) in outline.shape.iter().zip(&outline.rows) {
            self.minutes.add(
                outline.record.commit_ts.ts().physical(),
                &effect.table,
                effect.verb,
                *rows,
            );
        }
        self.migrations.add_transaction(&outline);
        self.swaps.add_transaction(&outline);
        self.runs.add(outline);
    }

    /// Adds rows that a pump has counted in the minute that begins at `millis`.
    pub fn add_counted(&mut self, millis: u64, table: &QualifiedName, verb: Verb, rows: u64) {
        self.minutes.has_counts = true;
        self.minutes.add(millis, table, verb, rows);
    }

    /// Whether the pumps skipped transactions, and returned only their counts.
    pub fn has_counts(&self) -> bool {
        self.minutes.has_counts
    }

    /// The sorted and merged ranges whose transactions must be read in full.
    pub fn times_to_read(&self, range: Range) -> Vec<Range> {
        let accidents = self.detector.accidents();
        let mut times: Vec<Range> =
            self.minutes.peaks().into_iter().map(|peak| peak.range).collect();
        for incident in self.find(range, &accidents) {
            times.push(incident.range());
            times.extend(self.minutes.loads_of(&incident));
        }
        times.extend(&self.swaps.times);
        times.extend(self.minutes.large_for_their_tables());
        let mut times = times.into_iter().map(peaks::with_margin).collect();
        Range::join(&mut times);
        times
    }

    /// The swaps that may have lost changes, in commit order. They are not incidents.
    pub fn stale_swaps(&self) -> &[StaleSwap] {
        &self.swaps.stale
    }

    /// The incidents, newest first. `range` is what was searched.
    pub fn incidents(&self, range: Range) -> Vec<Incident> {
        let mut incidents = self.incidents_with_repeated_writes(range);
        incidents.retain(|Incident { run, .. }| !run.has_few_rows);
        incidents
    }

    /// Also returns the incidents with [`Run::has_few_rows`], whose IDs release 0.3.0 printed.
    pub fn incidents_with_repeated_writes(&self, range: Range) -> Vec<Incident> {
        let accidents = self.detector.accidents();
        self.with_states(self.find(range, &accidents), &accidents)
    }

    /// Splits DDLs in unrelated databases into separate incidents, newest first. An incident that
    /// has been rescued as a whole stays whole.
    pub fn by_database(&self, incident: Incident) -> Vec<Incident> {
        if incident.ddls.len() < 2 || !self.rescues_of(&incident).is_empty() {
            return vec![incident];
        }
        let mut parts = databases::split(incident);
        parts.retain(|part| part.ddls.iter().any(migrations::needs_rescue));
        self.with_states(parts, &self.detector.accidents())
    }

    /// The runs that are too small to be anomalous, newest first.
    pub fn small_changes(&self) -> Vec<Incident> {
        self.with_states(self.runs.small().map(Incident::of_run).collect(), &[])
    }

    /// These runs as incidents, newest first.
    pub fn chosen(&self, runs: impl Iterator<Item = Run>) -> Vec<Incident> {
        self.with_states(runs.map(Incident::of_run).collect(), &[])
    }

    /// The states that the rescue of an incident has had within the range, oldest first.
    pub fn rescues_of(&self, incident: &Incident) -> &[RescueState] {
        self.rescues.states(&incident.id())
    }

    fn find(&self, range: Range, accidents: &[Accident]) -> Vec<Incident> {
        let peaks = self.minutes.has_counts.then(|| self.minutes.peaks());
        let mut runs = Vec::from_iter(self.runs.standing_out(
            range,
            CommitTs::ZERO,
            accidents,
            peaks.as_deref(),
        ));
        for small in
            self.runs.large_for_their_tables(|table, rows| self.minutes.is_large_for(table, rows))
        {
            if runs.iter().all(|run| run.records.binary_search(&small.records[0]).is_err()) {
                runs.push(small);
            }
        }
        runs.into_iter().map(Incident::of_run).chain(self.migrations.incidents()).collect()
    }

    fn with_states(&self, mut incidents: Vec<Incident>, accidents: &[Accident]) -> Vec<Incident> {
        for incident in &mut incidents {
            incident.undone = self.state_of(incident, accidents);
        }
        incidents.sort_by_key(|incident| std::cmp::Reverse(incident.first()));
        incidents
    }

    fn state_of(&self, incident: &Incident, accidents: &[Accident]) -> Undone {
        if let Some(state) = self.rescues_of(incident).last() {
            return if *state == RescueState::Finished { Undone::Yes } else { Undone::Partly };
        }
        let is_undone = |commit_ts: CommitTs| {
            let mark = self.marks.get(&format!("{DDL_UNDO_PREFIX}{commit_ts}"));
            let mut own =
                accidents.iter().filter(|one| one.record.commit_ts == commit_ts).peekable();
            mark.is_some_and(|state| state == DDL_UNDO_FINISHED)
                || own.peek().is_some() && own.all(|one| one.undone == Undone::Yes)
        };
        match incident.members().filter(|member| is_undone(member.commit_ts)).count() {
            0 => Undone::No,
            count if count == incident.members().count() => Undone::Yes,
            _ => Undone::Partly,
        }
    }
}

//! Writes rows to their targets. Each *round* reads the history up to the present, and writes the
//! differences. No progress has to be stored, because the binlogs show what an earlier round or a
//! killed command has written.

use std::collections::BTreeSet;

use anyhow::Result;
use binlog_anomaly::incidents::RescueState;
use binlog_range::Source;
use binlog_row_history::{Fate, Plan, Run, Target, Targets};
use binlog_runner::Context;
use binlog_sql_client::Destination;
use binlog_sql_client::definitions::storage_ids;
use binlog_undo::{GivenChange, GivenChanges, GuardedRun, RunSettings, UndoReport};

use super::counters::{Corrections, correction};
use super::side_tables;
use crate::cluster::Cluster;
use crate::plans::Plans;
use crate::plans::turn::Turn;
use crate::reading::{self, Reading};
use crate::request::Request;
use crate::ttl;
use crate::verdict::saved_rows::SavedRows;
use crate::verdict::tally::{TableTally, Tally};
use crate::verdict::{Verdict, unwritten_rows};

/// A row that the application changes in every one of these rounds is left unrestored.
const MAX_ROUNDS: u32 = 5;

/// The state of a command that holds the turn, and may therefore write.
pub(super) struct Writer<'a> {
    pub(super) cluster: &'a mut Cluster,
    pub(super) request: &'a Request,
    pub(super) context: &'a Context,
    pub(super) turn: Turn,
    pub(super) plans: Plans,
    /// The plans of the request, followed by the plans that were waiting for them.
    pub(super) own: Vec<usize>,
    /// Earlier commands have fully restored these plans.
    pub(super) was_complete: bool,
    pub(super) verdict: Verdict,
}

/// The rows after the last round.
pub(super) struct Rows {
    pub(super) reading: Reading,
    pub(super) tally: Tally,
    /// The rows to write have still not reached their targets.
    pub(super) has_failed: bool,
    /// Some rows were removed from their side tables.
    pub(super) has_discarded: bool,
}

impl Writer<'_> {
    /// Stores this command's plans. They become active the first time that they are stored.
    pub(super) async fn save(&mut self, is_complete: bool) -> Result<()> {
        self.own.iter().for_each(|at| self.plans.all[*at].is_complete = is_complete);
        let state = |plan: &Plan| match self.request.plans.iter().any(|named| named.id == plan.id) {
            false => None,
            true if plan.is_reverted => Some(RescueState::Reverted),
            true if is_complete && plan.part.is_none() => Some(RescueState::Finished),
            true => Some(RescueState::Begun),
        };
        self.plans.save(&mut self.cluster.session, &self.turn, &self.own, state).await
    }

    /// `is_first` means that this command has not written any rows yet.
    pub(super) async fn write_rows(&mut self, is_first: bool) -> Result<Rows> {
        let mut rows = self.rounds(is_first).await?;
        if rows.tally.has_old_rows {
            let session = &mut self.cluster.session;
            let mut targets = rows.reading.targets;
            if !self.request.is_revert()
                && rows.tally.tables.iter().any(|one| !one.removed.is_empty())
            {
                let saved = SavedRows::removed(self.request.first());
                let reason =
                    |target: &Target| Some(format!("{} would have taken it", target.removal?));
                targets = saved.save(session, targets, reason).await?;
                let query = saved.query(session);
                self.verdict
                    .notes
                    .push(format!("This shows the old rows that do not return: {query}"));
            }
            (rows.reading.targets, rows.has_discarded) =
                side_tables::settle(session, targets, rows.has_failed).await?;
        }
        Ok(rows)
    }

    async fn rounds(&mut self, is_first: bool) -> Result<Rows> {
        let mut round = 0;
        let mut has_failed = false;
        loop {
            round += 1;
            let mut reading = self.read().await?;
            let tally = self.tally(&mut reading.targets, has_failed)?;
            if let Destination::MySql(server) = &self.cluster.settings.live
                && is_first
                && round == 1
                && tally.unwritten > 0
                && !reading.has_unseen_run
            {
                let Reading { targets, through, .. } = reading;
                let findings;
                (reading.targets, findings) =
                    unwritten_rows::check(server, targets, through, &self.context.masks).await?;
                self.verdict.differences.extend(findings);
            }
            if has_failed || tally.writes() == 0 {
                return Ok(Rows { reading, tally, has_failed, has_discarded: false });
            }
            self.verdict.add_same_values(&tally, &self.cluster.settings.keep_newer);
            let returned_before = self.verdict.returned_rows;
            let mut storage = self.storage_of(&tally).await?;
            // The DDL may also have run between the reading and now.
            if !storage.is_empty() {
                storage.extend(
                    tally
                        .tables
                        .iter()
                        .filter(|one| one.inserts > 0)
                        .map(|one| one.table.table.id.0),
                );
            }
            let by_difference = round > 1 && tally.with_counters > 0 && !reading.has_unseen_run;
            if by_difference {
                reading.targets = self.correct(reading.targets, &tally).await?;
            }
            let report = self.write_guarded(&mut reading, &tally, by_difference).await?;
            if reading.has_unseen_run {
                self.verdict.add_unseen_run(&report, &tally);
            }
            // The application may have moved a counter to its outdated target since the reading.
            let may_be_chance = report.unchanged_rows > 0 && self.has_counters(&tally);
            let is_done = report.conflict_count == 0 && !by_difference && !may_be_chance;
            if reading.has_unseen_run || is_done && storage == self.storage_of(&tally).await? {
                return Ok(Rows { reading, tally, has_failed, has_discarded: false });
            }
            let is_stuck = round > 2 && self.verdict.returned_rows == returned_before;
            has_failed = is_stuck || round == MAX_ROUNDS;
        }
    }

    /// A column named in `-counters` may have had no later change yet, so `tally` may not count it.
    fn has_counters(&self, tally: &Tally) -> bool {
        tally.with_counters > 0 || !self.cluster.settings.counters.is_empty()
    }

    /// The physical IDs of the tables and their partitions. They reveal a TRUNCATE, which the row
    /// guards cannot detect.
    async fn storage_of(&mut self, tally: &Tally) -> Result<BTreeSet<i64>> {
        let session = &mut self.cluster.session;
        let mut ids = BTreeSet::new();
        if session.is_tidb() {
            for TableTally { table, .. } in &tally.tables {
                ids.extend(session.read(storage_ids(&table.schema, &table.table.name)).await?);
            }
        }
        Ok(ids)
    }

    fn tally(&mut self, targets: &mut Targets, has_failed: bool) -> Result<Tally> {
        let inputs = targets.inputs();
        if let Some(id) = inputs.lost_plan() {
            if self.was_complete {
                return Ok(Tally::default());
            }
            self.verdict.notes.push(format!(
                "NOTE: the history of the rescue {id} is gone, so its mistakes count as kept"
            ));
        }
        let tally = Tally::of(targets, has_failed, &self.context.masks)?;
        self.own
            .iter()
            .for_each(|at| self.plans.all[*at].shared.extend(inputs.shared_ids(&tally.shared)));
        Ok(tally)
    }

    async fn read(&mut self) -> Result<Reading> {
        let usual_source = self.cluster.settings.range.source.clone();
        self.cluster.settings.range.source =
            source_for(self.cluster, &self.plans, &self.own).await?;
        self.plans.read_undos_again(&mut self.cluster.session).await?;
        let now = self.cluster.now().await?;
        let reading =
            reading::read(self.cluster, &mut self.plans, &self.own, now, self.context).await;
        self.cluster.settings.range.source = usual_source;
        let reading = reading?;
        if self.request.is_revert() {
            reading.check_revert()?;
        }
        Ok(reading)
    }

    /// Records a run in this command's plans. This must happen before the run changes any row.
    async fn add_run(&mut self, id: &str, targets: &Targets, tally: &Tally) -> Result<()> {
        let run = Run {
            id: id.to_owned(),
            shared: targets.inputs().shared_ids(&tally.shared),
            reverts: self.request.is_revert(),
            lacks_answers: false,
        };
        self.own.iter().for_each(|at| self.plans.all[*at].runs.push(run.clone()));
        self.save(false).await
    }

    async fn correct(&mut self, targets: Targets, tally: &Tally) -> Result<Targets> {
        let run = &self.turn.next_run();
        self.add_run(run, &targets, tally).await?;
        let seen_through = self.cluster.now().await?;
        let session = &mut self.cluster.session;
        let (targets, changed) =
            Corrections { session, turn: &self.turn, run, seen_through }.write(targets).await?;
        self.verdict.returned_rows += changed;
        Ok(targets)
    }

    async fn write_guarded(
        &mut self,
        reading: &mut Reading,
        tally: &Tally,
        skips_counters: bool,
    ) -> Result<UndoReport> {
        let Reading { targets, through, has_unseen_run, .. } = reading;
        let inputs = targets.inputs();
        let changes = GivenChanges {
            seen_through: *through,
            may_have_units: targets.may_have_units(),
            compares_bytes: inputs.compares_bytes,
            options: self.cluster.settings.undo,
            memory: &inputs.memory,
        };
        let is_skipped = |target: &Target| {
            target.fate != Fate::Write
                || skips_counters && correction(target).is_some()
                || *has_unseen_run && target.table.table.key_columns().is_none()
        };
        let plan = changes.plan(self.context, |each| {
            targets.for_each(|target| {
                let Target { links, is_inferred, .. } = &target;
                match is_skipped(&target) {
                    true => Ok(()),
                    false => each(GivenChange {
                        change: target.change(),
                        links,
                        is_inferred: *is_inferred || target.is_only_a_child(),
                    }),
                }
            })
        })?;
        if plan.report().changed_rows() == 0 {
            return Ok(plan.report().clone());
        }
        let id = &self.turn.next_run();
        let settings = &self.cluster.settings;
        let source = &self.cluster.range(self.request.range(), Default::default());
        let run =
            RunSettings { database: &settings.live, source, id, batch_rows: settings.batch_rows };
        // A later rescue either finds this run and stops it, or takes the turn before `add_run`,
        // which then fails.
        let run = GuardedRun::begin(plan, &run, self.context).await?;
        self.add_run(id, targets, tally).await?;
        let report = run.write(self.context).await?;
        self.verdict.add_written(&report);
        Ok(report)
    }
}

/// The source that contains all mistakes of this command's plans.
pub(crate) async fn source_for(cluster: &Cluster, plans: &Plans, own: &[usize]) -> Result<Source> {
    if own.iter().any(|at| plans.all[*at].needs_capture) {
        return ttl::source_of_deletes(cluster).await;
    }
    Ok(cluster.settings.range.source.clone())
}

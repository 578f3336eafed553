//! Executes a request: definitions first, then rows, and finally indexes and constraints.
//!
//! `ddls` restores tables and columns. `rows` writes the targets, using `counters` to adjust hot
//! counters by their delta, and `side_tables` removes these rows from the side tables. `ddls` then
//! moves the remaining old rows. `open_transactions` waits for cascades that may miss the restored
//! rows. `doubts` and `groups` report what else may belong to the incident. In the playground,
//! `sqlite` writes the targets.

mod counters;
pub(crate) mod ddls;
mod doubts;
mod groups;
mod open_transactions;
pub(crate) mod rows;
mod side_tables;
mod sqlite;

use std::collections::BTreeSet;

use anyhow::{Context as _, Result};
use binlog_anomaly::incidents::HarmfulDdl;
use binlog_catalog::names::QualifiedName;
use binlog_cli::shell_word;
use binlog_hints::common_flags::CommonFlags;
use binlog_row_history::Target;
use binlog_runner::Context;
use binlog_sql_client::Destination;
use binlog_sql_client::definitions::ForeignKey;
use binlog_state_tables::action_log::ActionLog;

use self::ddls::DdlUndos;
use self::rows::{Rows, Writer};
use crate::cluster::Cluster;
use crate::plans::Plans;
use crate::plans::turn::Turn;
use crate::request::{Request, notes_on_earlier_answers};
use crate::source_errors::is_gap;
use crate::verdict::saved_rows::SavedRows;
use crate::verdict::tally::{Tally, why_not_restored};
use crate::verdict::{Questions, Subject, Verdict, orphans};
use crate::{definitions, reading, ttl};

/// The note shown when the rescue of a DDL is reverted.
pub(crate) const DEFINITIONS_STAY: &str = "NOTE: a revert restores only rows and values. It drops \
    no table, column or index, and narrows no column";

const ROWS_ACROSS_A_GAP: &str = "the binlogs after the DDL have a gap, so the old rows have returned \
    unchecked. If a TRUNCATE or the DELETE of a parent lies in that gap, delete those rows again";

/// Rescues the incidents, or reverts their rescue. `announce` receives a line before each step.
///
/// # Errors
/// If a step fails. Repeating the call resumes the work.
pub async fn run(
    cluster: &mut Cluster,
    request: &Request,
    context: &Context,
    log: &mut ActionLog,
    announce: &dyn Fn(&str),
) -> Result<Verdict> {
    let subject = match request.is_partial() {
        _ if request.is_revert() => Subject::Revert,
        true => Subject::Part,
        false => Subject::Incident,
    };
    let mut verdict =
        Verdict::new(subject, Questions::new(&request.proposed_command(), &cluster.settings));
    if cluster.session.is_sqlite() {
        return run_in_sqlite(cluster, request, context, verdict)
            .await
            .context("nothing was changed");
    }
    let turn = Turn::take(&mut cluster.session).await?;
    log.begin(request.range()).await;
    let plans = Plans::read_in_turn(&mut cluster.session, &turn).await?;
    if !request.is_revert()
        && request.plans.iter().all(|one| {
            (one.id == one.incident || one.part.is_some())
                && plans.was_finished_by_release(&one.incident)
        })
    {
        verdict.notes.push("An earlier run has brought everything back.".to_owned());
        groups::add_to(&mut verdict, request, cluster, context);
        if let Some(digest) = &cluster.settings.dismissed {
            verdict.dismiss(digest);
        }
        return Ok(verdict);
    }
    let is_done =
        |id: &str| plans.all.iter().any(|one| one.id == id && one.is_complete && !one.is_reverted);
    let was_complete = request.plans.iter().all(|plan| is_done(&plan.id));
    let mut writer =
        Writer { was_complete, cluster, request, context, turn, plans, own: Vec::new(), verdict };
    let stopped = match subject {
        Subject::Revert => "the revert has stopped, and the rescue is NOT fully reverted",
        _ => "the rescue has stopped, and the incident is NOT fully undone",
    };
    Box::pin(writer.all_steps(announce)).await.context(stopped)?;
    Ok(writer.verdict)
}

async fn run_in_sqlite(
    cluster: &mut Cluster,
    request: &Request,
    context: &Context,
    mut verdict: Verdict,
) -> Result<Verdict> {
    let mut plans = Plans::default();
    let own = request.apply_to(&mut plans, &cluster.settings);
    let now = cluster.now().await?;
    let mut targets = reading::read(cluster, &mut plans, &own, now, context).await?.targets;
    let tally = Tally::of(&mut targets, false, &context.masks)?;
    verdict.add_rows(&tally, &targets.remarks, None);
    verdict.add_suspects(&tally, None);
    groups::add_to(&mut verdict, request, cluster, context);
    verdict.returned_rows = sqlite::write(&mut cluster.session, targets).await?;
    if let Some(digest) = &cluster.settings.dismissed {
        verdict.dismiss(digest);
    }
    Ok(verdict)
}

impl Writer<'_> {
    async fn all_steps(&mut self, announce: &dyn Fn(&str)) -> Result<()> {
        let request = self.request;
        let interrupted = self.close_answers().await?;
        self.plans.save(&mut self.cluster.session, &self.turn, &interrupted, |_| None).await?;
        self.own = request.apply_to(&mut self.plans, &self.cluster.settings);
        for plan in self.own.iter().map(|at| &self.plans.all[*at]) {
            self.verdict.notes.extend(notes_on_earlier_answers(plan, &self.cluster.settings));
        }
        self.verdict.returned_rows = self.plans.rows_of_stopped_runs(&self.own);
        let ddls = self.bring_definitions_back(announce).await?;
        announce(if request.is_revert() { "Reverting the rows" } else { "Restoring the rows" });
        self.bring_rows_back(ddls).await?;
        for incident in request.incidents.iter().filter(|incident| !incident.ddls.is_empty()) {
            announce("Checking indexes, constraints and columns");
            let Writer { cluster, verdict, .. } = self;
            for harmful in incident.ddls.iter().rev().filter(|harmful| harmful.sets_ttl) {
                ttl::conclude(cluster, harmful, verdict).await?;
            }
            definitions::note_migration_tables(cluster, incident, verdict).await?;
            definitions::add_lost_parts(cluster, &incident.ddls, verdict).await?;
            definitions::compare_columns(cluster, &incident.ddls, verdict).await?;
        }
        self.name_doubtful_members().await?;
        if request.plans.iter().any(|plan| !plan.inferred.is_empty()) {
            let note = "Rows that were overwritten by inference are saved in tidb_binlog_reparo.undo_rows_1.";
            self.verdict.add_detail(note.to_owned());
            self.verdict.has_overwritten_rows = true;
        }
        self.note_ways_back().await?;
        self.apply_dismissal();
        self.close_answers().await?;
        self.save(self.verdict.is_complete()).await
    }

    /// The plans remember `-dismiss`, so that the incident stays closed if the command is rerun
    /// without it.
    fn apply_dismissal(&mut self) {
        let stored = self.own.iter().filter_map(|at| self.plans.all[*at].dismissed.clone());
        let given = self.cluster.settings.dismissed.clone();
        let digest = given.iter().cloned().chain(stored).find(|one| self.verdict.dismiss(one));
        if given.is_some() && !self.verdict.is_complete() {
            let note = "NOTE: nothing is dismissed, because the findings have changed since";
            self.verdict.notes.push(note.to_owned());
        }
        self.own.iter().for_each(|at| self.plans.all[*at].dismissed.clone_from(&digest));
    }

    /// Sets the end time of this command's plans and of all open answers to now. Returns the plans
    /// that had open answers.
    async fn close_answers(&mut self) -> Result<Vec<usize>> {
        let now = Some(self.cluster.now().await?);
        self.own.iter().for_each(|at| self.plans.all[*at].ended_at = now);
        let mut changed = BTreeSet::new();
        for (at, plan) in self.plans.all.iter_mut().enumerate() {
            for answer in plan.answers.iter_mut().filter(|answer| answer.through.is_none()) {
                answer.through = now;
                changed.insert(at);
            }
        }
        Ok(Vec::from_iter(changed))
    }

    async fn bring_definitions_back(&mut self, announce: &dyn Fn(&str)) -> Result<DdlUndos> {
        let request = self.request;
        if request.ddls().next().is_none() {
            return Ok(DdlUndos::default());
        }
        self.save(false).await?;
        for harmful in request.ddls().filter(|harmful| harmful.sets_ttl) {
            ttl::stop(self.cluster, harmful).await?;
        }
        let mut ddls = DdlUndos::of(self.cluster, request, &self.plans).await?;
        for at in BTreeSet::from_iter(ddls.define(self.cluster, self.context, announce).await?) {
            let plan = &mut self.plans.all[at];
            plan.ended_at = None;
            self.own.push(at);
            self.verdict.notes.push(format!(
                "The rescue of {} has waited for this one, so its rows return now. Run it once \
                 more for its indexes and its verdict.",
                plan.id
            ));
        }
        for (incident, at) in request.incidents.iter().zip(self.own.clone()) {
            for harmful in incident.ddls.iter().filter(|harmful| harmful.sets_ttl) {
                announce("Waiting for the job of the TTL");
                self.add_deletes_of_ttl(at, harmful).await?;
            }
        }
        Ok(ddls)
    }

    async fn add_deletes_of_ttl(&mut self, at: usize, harmful: &HarmfulDdl) -> Result<()> {
        let source = ttl::source_of_deletes(self.cluster).await?;
        let usual_source = std::mem::replace(&mut self.cluster.settings.range.source, source);
        let found = ttl::find_deletes(self.cluster, harmful, self.context, &mut self.verdict).await;
        self.cluster.settings.range.source = usual_source;
        match found {
            Ok(deletes) => {
                self.plans.all[at].needs_capture |= !deletes.records.is_empty();
                self.plans.all[at].transactions.extend(deletes.records);
                self.plans.adopt_released_runs(at);
            }
            Err(error) => self.verdict.differences.push(format!(
                "the rows that the TTL of {} has deleted: {error:#}. `reparo restore` with -table, \
                 -rename and -before {} copies the table as it was",
                QualifiedName::of(&harmful.tables[0]),
                harmful.ddl.commit_ts
            )),
        }
        Ok(())
    }

    async fn bring_rows_back(&mut self, mut ddls: DdlUndos) -> Result<()> {
        let request = self.request;
        let has_ddls = !ddls.all.is_empty();
        let has_only_ddls = has_ddls && request.plans.iter().all(|one| one.transactions.is_empty());
        let mut rows = match self.write_rows(true).await {
            // A DDL undo works without later binlogs, and reports its assumptions.
            Err(error) if has_only_ddls && reading::end_of_source(&error).is_some() => None,
            Err(error) if has_only_ddls && is_gap(&error) => {
                self.verdict.differences.push(ROWS_ACROSS_A_GAP.to_owned());
                None
            }
            rows => Some(rows?),
        };
        ddls.move_rows(self.cluster, self.context, false).await?;
        let keys = self.keys_at_risk().await?;
        let written_at = self.cluster.now().await?;
        let session = &mut self.cluster.session;
        let parents = BTreeSet::from_iter(keys.iter().map(|key| &key.parent));
        let open = open_transactions::wait_for_writers_of(session, parents, written_at).await;
        self.verdict.differences.extend(open.context("cannot list the open transactions")?);
        let mut found = orphans::find(session, &keys).await;
        // The application has kept writing, and only the history shows which orphans are new.
        if rows.take_if(|_| has_ddls || !found.is_empty()).is_some() {
            let returned_before = self.verdict.returned_rows;
            if rows.insert(self.write_rows(false).await?).has_discarded {
                ddls.move_rows(self.cluster, self.context, true).await?;
            }
            if self.verdict.returned_rows > returned_before {
                found = orphans::find(&mut self.cluster.session, &keys).await;
            }
        }
        for orphans::Orphans { key, text } in found {
            match rows.as_ref().is_some_and(|rows| has_judged(rows, &key)) {
                true => self.verdict.notes.push(format!("NOTE: {text}")),
                false => self.verdict.differences.push(text),
            }
        }
        ddls.add_to(&mut self.verdict, request, self.cluster).await?;
        match rows {
            Some(rows) => self.conclude(rows).await,
            None => Ok(()),
        }
    }

    /// The foreign keys that the rescue may violate.
    async fn keys_at_risk(&mut self) -> Result<Vec<ForeignKey>> {
        let request = self.request;
        let reverted =
            request.plans.iter().filter(|_| request.is_revert()).flat_map(|one| &one.tables);
        let reverted = BTreeSet::from_iter(reverted.map(QualifiedName::folded));
        let may_break = |key: &ForeignKey| {
            [&key.child, &key.parent].iter().any(|name| reverted.contains(&name.folded()))
                || request.incidents.iter().any(|incident| orphans::may_break(incident, key))
        };
        let keys = self.cluster.session.enforced_foreign_keys().await?;
        Ok(keys.into_iter().map(|one| one.key).filter(may_break).collect())
    }

    /// Saves the rows that were not restored, and adds them to the verdict.
    async fn conclude(&mut self, rows: Rows) -> Result<()> {
        let Rows { reading, tally, has_failed, .. } = rows;
        let session = &mut self.cluster.session;
        for plan in self.request.plans.iter().filter(|plan| plan.part.is_none()) {
            let own = self.plans.all.iter().filter(|other| other.incident == plan.incident);
            for first in BTreeSet::from_iter(own.map(|other| other.first)) {
                SavedRows::left(first).clear(session).await?;
                SavedRows::suspect(first).clear(session).await?;
            }
        }
        let saved = SavedRows::left(self.request.first());
        let mut targets = reading.targets;
        if tally.left > 0 {
            targets = saved
                .save(session, targets, move |target| why_not_restored(target, has_failed))
                .await?;
        }
        self.verdict.add_rows(&tally, &targets.remarks, Some(&saved.query(session)));
        if let Destination::MySql(server) = &self.cluster.settings.live
            && self.request.is_revert()
        {
            let undo = CommonFlags::of_report(&self.cluster.settings.range, self.context).source;
            let live = shell_word(&server.url());
            let undo = format!("reparo undo {undo} -into {live}");
            self.verdict.differences.extend(ddls::rows_that_stay(&targets.remarks, &undo));
        }
        if !tally.suspects.is_empty() {
            let saved = SavedRows::suspect(self.request.first());
            let reason = move |target: &Target| {
                let mut suspicions =
                    target.suspicions().filter(|_| why_not_restored(target, has_failed).is_none());
                Some(format!("it {}", suspicions.next()?))
            };
            targets = saved.save(session, targets, reason).await?;
            self.verdict.add_suspects(&tally, Some(&saved.query(session)));
        }
        self.save_loaded_rows(targets, tally.only_loaded).await
    }

    async fn note_ways_back(&mut self) -> Result<()> {
        self.plans.read_undos_again(&mut self.cluster.session).await?;
        let named = || self.own[..self.request.plans.len()].iter().map(|at| &self.plans.all[*at]);
        let has_ddls = named().any(|plan| !plan.ddls.is_empty());
        let notes = &mut self.verdict.notes;
        if self.request.is_revert() {
            notes.extend(has_ddls.then(|| DEFINITIONS_STAY.to_owned()));
            let others = self.plans.all.iter().filter(|other| !other.is_reverted);
            for other in others.filter(|other| {
                named().any(|one| !one.transactions.is_disjoint(&other.transactions))
            }) {
                notes.push(format!(
                    "NOTE: the rescue {} has some of the same changes, and stays",
                    other.id
                ));
            }
            return Ok(());
        }
        // Each answer creates another plan for the same incident.
        let ids = named().map(|plan| if plan.part.is_some() { &*plan.id } else { &*plan.incident });
        let ids = Vec::from_iter(ids).join(",");
        notes.push(format!(
            "To revert the rescue: {} -revert {ids}",
            self.cluster.settings.bare_command
        ));
        let mut details = Vec::new();
        for plan in named().filter(|_| !has_ddls) {
            let runs = plan.runs.iter().rev().take_while(|run| !run.reverts);
            let undos = runs.filter_map(|run| self.plans.undo(&run.id));
            let commands = undos.filter(|undo| undo.changed_rows > 0).map(|undo| &undo.take_back);
            details
                .extend(commands.map(|command| format!("Or only the rows of one run: {command}")));
        }
        details.into_iter().for_each(|note| self.verdict.add_detail(note));
        Ok(())
    }
}

/// Whether the targets account for every orphan of this foreign key that the incident caused.
fn has_judged(rows: &Rows, key: &ForeignKey) -> bool {
    let remarks = &rows.reading.targets.remarks;
    let mut unjudged = remarks.unjudged.union(&remarks.unchecked).map(QualifiedName::folded);
    !rows.has_failed
        && !rows.reading.lacks_relatives
        && !rows.reading.has_unseen_run
        && !unjudged.any(|name| name == key.child.folded() || name == key.parent.folded())
}

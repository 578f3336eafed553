//! Runs the undos of an incident, from its newest member back. Each undo saves its own progress, so
//! the same command does the rest after a kill.

use anyhow::{Context as _, Result, ensure};
use binlog_accidents::incidents::{HarmfulDdl, Run, Verb};
use binlog_catalog::SchemaChange;
use binlog_catalog::flag::AUTO_INCREMENT;
use binlog_catalog::internals::{QualifiedName, RESCUE_FINISHED, RESCUE_PREFIX};
use binlog_database::MAX_IDLE_SECONDS;
use binlog_inspect::incidents::statement_of;
use binlog_task::bookkeeping::action_log::ActionLog;
use binlog_task::bookkeeping::own_tables::{LOCK_TIMEOUT_SECONDS, UNDO};
use binlog_task::error::undo::UndoError;
use binlog_task::error::undo_ddl::DdlUndoError;
use binlog_task::{Context, Error, RescueRules};
use binlog_undo::UndoReport;
use binlog_undo_ddl::undo_ddl;

use crate::cluster::Cluster;
use crate::left_rows::{Rows, Saver, rest_of, saved_rows_query, write_mark};
use crate::listing::Listing;
use crate::plan::{Plan, check_reversals, undo_of_ddl};
use crate::preview::try_ddl;
use crate::verdict::Verdict;
use crate::{claims, definitions, embedded, orphans, past, ttl};

const LOCK: &str = "tidb_binlog_reparo_rescue";

struct Rescue<'a> {
    cluster: &'a mut Cluster,
    plan: &'a Plan,
    context: &'a Context,
    verdict: Verdict,
}

/// Takes the incident back. `announce` gets a line before each step.
///
/// # Errors
/// If a step has stopped. The same call resumes it.
pub async fn run(
    cluster: &mut Cluster,
    plan: &Plan,
    context: &Context,
    log: &mut ActionLog,
    announce: &dyn Fn(&str),
) -> Result<Verdict> {
    if cluster.session.is_sqlite() {
        return Box::pin(embedded::run(cluster, plan, context))
            .await
            .context("nothing was changed");
    }
    let session = &mut cluster.session;
    ensure!(
        session.lock(LOCK, LOCK_TIMEOUT_SECONDS, MAX_IDLE_SECONDS).await?,
        "another rescue is running in this cluster: wait until it has ended"
    );
    log.begin(plan.incident.range()).await;
    UNDO.create(session).await?;
    let mut past = past::read(session).await?;
    let history = past.of(&plan.id, &plan.incident);
    check_reversals(&history)?;
    let mut verdict = Verdict { is_partial: plan.part.is_some(), ..Verdict::default() };
    verdict.questions.command.clone_from(&plan.command);
    let states = UNDO
        .select_column(session, "state", &format!("WHERE id = '{RESCUE_PREFIX}{}'", plan.id))
        .await?;
    if states == [RESCUE_FINISHED] && !history.is_reopened() {
        verdict.notes.push("An earlier run has brought everything back.".to_owned());
        return Ok(verdict);
    }
    verdict.notes.extend_from_slice(plan.notes());
    Box::pin(claims::claim(session, &plan.id, &plan.incident.run.records)).await?;
    write_mark(cluster, plan, "rescuing").await?;
    let mut rescue = Rescue { cluster, plan, context, verdict };
    Box::pin(rescue.all_steps(announce))
        .await
        .context("the rescue has stopped, and the incident is NOT fully undone")?;
    Box::pin(orphans::check(rescue.cluster, &plan.incident, &mut rescue.verdict)).await?;
    if plan.may_have_grown
        && let Some(command) =
            Box::pin(Listing::sequel(rescue.cluster, plan.first, &plan.id, context)).await?
    {
        rescue.verdict.differences.push(format!(
            "the incident went on after it was listed. Stop its cause, and run\n    {command}"
        ));
        rescue.verdict.questions = Default::default();
    }
    if rescue.verdict.is_complete() && plan.part.is_none() {
        if plan.incident.ddls.iter().any(|harmful| harmful.sets_ttl) {
            // Only now does its mark tell which undos belong to the deletes of a TTL.
            past = past::read(&mut rescue.cluster.session).await?;
        }
        let history = past.of(&plan.id, &plan.incident);
        past::close(&mut rescue.cluster.session, &plan.id, &history).await?;
        write_mark(rescue.cluster, plan, RESCUE_FINISHED).await?;
    }
    Ok(rescue.verdict)
}

impl Rescue<'_> {
    async fn all_steps(&mut self, announce: &dyn Fn(&str)) -> Result<()> {
        let incident = &self.plan.incident;
        if incident.ddls.is_empty() {
            announce("Bringing the rows back");
            self.verdict.returned_rows = Box::pin(self.undo_run(&incident.run)).await?;
            return Box::pin(
                self.save_possible_ends(&incident.run, "the last few rows of the loop"),
            )
            .await;
        }
        for harmful in incident.ddls.iter().filter(|harmful| harmful.sets_ttl) {
            ttl::stop(self.cluster, harmful).await?;
        }
        Box::pin(self.resume_load()).await?;
        Box::pin(self.raise_counters(announce)).await?;
        for harmful in incident.ddls.iter().rev().filter(|harmful| harmful.sets_ttl) {
            announce("Waiting for the job of the TTL, and bringing the deleted rows back");
            Box::pin(self.undo_ttl(harmful)).await?;
        }
        for harmful in incident.ddls.iter().rev().filter(|harmful| harmful.loses_data) {
            let statement = statement_of(harmful);
            announce(&format!(
                "Taking back, for {}: {statement}",
                QualifiedName::of(&harmful.tables[0])
            ));
            if incident.ddls.iter().any(|one| !one.load.records.is_empty()) {
                Box::pin(self.save_possible_ends(&harmful.load, "some single rows of the dump"))
                    .await?;
            }
            match Box::pin(self.undo_ddl(harmful)).await {
                // The other DDLs may still have their old rows.
                Err(error) if error.downcast_ref().is_some_and(lacks_old_rows) => {
                    self.verdict.differences.push(format!("{statement}: {error}"))
                }
                result => result?,
            }
        }
        definitions::note_migration_tables(self.cluster, incident, &mut self.verdict).await?;
        announce("Checking indexes, constraints and columns");
        Box::pin(definitions::add_lost_parts(self.cluster, &incident.ddls, &mut self.verdict))
            .await?;
        definitions::compare_columns(self.cluster, &incident.ddls, &mut self.verdict).await
    }

    /// The application goes on as soon as some tables are back. In those that still wait, it would
    /// then take the ids of old rows.
    async fn raise_counters(&mut self, announce: &dyn Fn(&str)) -> Result<()> {
        let losses = self.plan.incident.ddls.iter().rev().filter(|harmful| harmful.loses_data);
        let waiting: Vec<&HarmfulDdl> = losses.skip(1).collect();
        for harmful in waiting {
            if !self.has_restarted_counter(harmful).await? {
                continue;
            }
            announce(&format!("Keeping the old ids free, for {}", statement_of(harmful)));
            let settings = undo_of_ddl(self.cluster, harmful, self.context)?.settings;
            let context = self
                .context
                .for_rescue(RescueRules { only_counters: true, ..RescueRules::default() });
            match Box::pin(undo_ddl(&settings, &context, &mut ActionLog::new(None))).await {
                // The step for this DDL reports it.
                Err(error) if lacks_old_rows(&error) => {}
                report => self.verdict.notes.extend(report?.warnings),
            }
        }
        Ok(())
    }

    /// A dump sets the counters of its tables itself.
    async fn has_restarted_counter(&mut self, harmful: &HarmfulDdl) -> Result<bool> {
        let is_alter = |change: &SchemaChange| matches!(change, SchemaChange::AlterTable { .. });
        if !harmful.load.records.is_empty() || harmful.ddl.changes.iter().any(is_alter) {
            return Ok(false);
        }
        for table in &harmful.tables {
            let has_counter =
                table.table.columns.iter().any(|one| one.ty.flag & AUTO_INCREMENT != 0);
            if has_counter && definitions::present(self.cluster, table).await?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// An interrupted undo of rows keeps all others out.
    async fn resume_load(&mut self) -> Result<()> {
        let interrupted = UNDO
            .select_column(
                &mut self.cluster.session,
                "selection",
                "WHERE state = 'running' AND done_changes > 0",
            )
            .await?;
        let loads = self.plan.incident.ddls.iter().map(|harmful| &harmful.load);
        for load in loads.filter(|load| !load.records.is_empty() && !interrupted.is_empty()) {
            let undo = self.plan.undo_of_run(self.cluster, load, self.context).await?;
            if interrupted.contains(&undo.settings.selection_text) {
                Box::pin(binlog_undo::undo(
                    &undo.settings,
                    &undo.context,
                    &mut ActionLog::new(None),
                ))
                .await?;
            }
        }
        Ok(())
    }

    async fn undo_ttl(&mut self, harmful: &HarmfulDdl) -> Result<()> {
        let source = ttl::source_of_deletes(self.cluster).await?;
        let usual_source = std::mem::replace(&mut self.cluster.settings.range.source, source);
        match ttl::find_deletes(self.cluster, harmful, self.context, &mut self.verdict).await {
            Ok(run) if run.records.is_empty() => {}
            Ok(run) => {
                ttl::note_deletes(self.cluster, harmful, &run).await?;
                self.verdict.returned_rows += Box::pin(self.undo_run(&run)).await?;
            }
            Err(error) => self.verdict.differences.push(format!(
                "the rows that the TTL of {} has deleted: {error:#}. `reparo restore` with \
                 -table, -rename and -before {} copies the table as it was",
                QualifiedName::of(&harmful.tables[0]),
                harmful.ddl.commit_ts
            )),
        }
        self.cluster.settings.range.source = usual_source;
        ttl::conclude(self.cluster, harmful, &mut self.verdict).await
    }

    async fn undo_ddl(&mut self, harmful: &HarmfulDdl) -> Result<()> {
        let has_load = !harmful.load.records.is_empty();
        // The loaded rows are better than none.
        if has_load {
            let trial = try_ddl(self.cluster, harmful, self.context).await?;
            if !trial.is_complete() {
                self.verdict.differences.extend(trial.differences);
                self.verdict.differences.push(format!(
                    "{}: the loaded rows stay, and only TiKV has the old ones. Add what the new \
                     tables lack, and run the command again",
                    statement_of(harmful)
                ));
                return Ok(());
            }
            Box::pin(self.undo_run(&harmful.load)).await?;
        }
        let undo = undo_of_ddl(self.cluster, harmful, self.context)?;
        let report =
            Box::pin(undo_ddl(&undo.settings, &undo.context, &mut ActionLog::new(None))).await?;
        let verdict = &mut self.verdict;
        verdict.returned_rows += report.returned_rows;
        verdict.left_rows += report.left_rows;
        verdict.notes.extend_from_slice(&report.warnings);
        verdict.differences.extend_from_slice(&report.differences);
        verdict.questions.deletes_old_values = true;
        verdict.questions.columns.keep_newer.extend(report.newer_columns);
        verdict.questions.new_ids.extend(
            report.tables_for_new_ids.into_iter().filter(|name| self.plan.may_give_new_ids(name)),
        );
        if has_load {
            Box::pin(self.save_unknown_rows(&harmful.load)).await?;
        }
        Ok(())
    }

    /// A loaded row that the old table lacked was deleted after the dump, or else is an insert of
    /// the application that looked like the load.
    async fn save_unknown_rows(&mut self, load: &Run) -> Result<()> {
        let Rescue { cluster, plan, context, verdict } = self;
        let undo = plan.changes_of(cluster, &load.records, context)?;
        let loaded = Box::pin(binlog_undo::plan_undo(&undo.settings, &undo.context)).await?;
        let first = load.records[0].commit_ts;
        let tally = Saver { cluster, plan, first, context }.save(loaded, Rows::Missing).await?;
        if tally.left > 0 {
            verdict.differences.push(format!(
                "perhaps {} inserts of the application. They were deleted with the load, and \
                 the old table lacked them, or has no key to tell: {}",
                tally.left,
                saved_rows_query(cluster, first)
            ));
        }
        Ok(())
    }

    async fn save_possible_ends(&mut self, run: &Run, what: &str) -> Result<()> {
        let Rescue { cluster, plan, context, verdict } = self;
        let Some(first) = run.possible_ends.first().map(|one| one.commit_ts) else { return Ok(()) };
        let undo = plan.changes_of(cluster, &run.possible_ends, context)?;
        let changes = Box::pin(binlog_undo::plan_undo(&undo.settings, &undo.context)).await?;
        Saver { cluster, plan, first, context }.save(changes, Rows::Doubtful).await?;
        verdict.differences.push(format!(
            "perhaps {what}. {} small transactions were taken for the application's. This shows \
             their rows: {}",
            run.possible_ends.len(),
            saved_rows_query(cluster, first)
        ));
        Ok(())
    }

    /// Returns the number of changed rows.
    async fn undo_run(&mut self, run: &Run) -> Result<u64> {
        let Rescue { cluster, plan, context, verdict } = self;
        let undo = plan.undo_of_run(cluster, run, context).await?;
        let report = match Box::pin(binlog_undo::undo(
            &undo.settings,
            &undo.context,
            &mut ActionLog::new(None),
        ))
        .await
        {
            Err(error) if has_already_run(&error) => None,
            result => Some(result?),
        };
        let changed = report
            .as_ref()
            .map_or(0, |report| report.changed_rows().saturating_sub(report.skipped_before));
        if let Some(report) = report.as_ref().filter(|_| plan.incident.ddls.is_empty()) {
            add_deleted_rows(verdict, report);
        }
        if run.unlisted > 0 {
            verdict.differences.push(format!(
                "the last {} transactions are too many for one rescue. Search again with -start {}",
                run.unlisted,
                plan.incident.range().through.ts().next()
            ));
        }

        let past = past::read(&mut cluster.session).await?;
        for command in past.take_back_commands(&undo.settings.selection_text) {
            let goal = if run.rows.keys().any(|effect| effect.verb != Verb::Insert) {
                "To take the rescue back, except for rows of -counters and -keep-newer"
            } else {
                "To insert the loaded rows again"
            };
            verdict.notes.push(format!("{goal}: {command}"));
        }
        let first = run.records[0].commit_ts;
        if let Some(report) =
            report.filter(|report| report.is_complete() && report.unchanged_rows == 0)
        {
            add_remarks(verdict, &report);
            Saver { cluster, plan, first, context }.clear().await?;
            return Ok(changed);
        }

        // Only the binlogs tell which rows the undo has reached before the application did.
        let undo = plan.undo_of_run(cluster, run, context).await?;
        let rest = rest_of(cluster, &undo).await?;
        add_remarks(verdict, rest.report());
        let tally = Saver { cluster, plan, first, context }.save(rest, Rows::All).await?;
        let set_columns = cluster.settings.keep_newer.iter().chain(&tally.questions.keep_newer);
        verdict.notes.extend(set_columns.filter_map(|column| tally.same_values.note(column)));
        verdict.left_rows += tally.left;
        verdict.questions.columns.counters.extend(tally.questions.counters);
        verdict.questions.columns.keep_newer.extend(tally.questions.keep_newer);
        if tally.reset_by_others > 0 {
            verdict.notes.push(format!(
                "{} rows were back already, by an earlier rescue or by somebody's writes.",
                tally.reset_by_others
            ));
        }
        if tally.left > 0 {
            verdict.differences.push(format!(
                "{} rows have changed since, or cannot return. This shows why, with their \
                 values: {}",
                tally.left,
                saved_rows_query(cluster, first)
            ));
        }
        Ok(changed + tally.counted)
    }
}

fn add_deleted_rows(verdict: &mut Verdict, report: &UndoReport) {
    // The counts include the rows that an interrupted run has left.
    let up_to = if report.skipped_before > 0 { "up to " } else { "" };
    for (table, rows) in report.tables.iter().filter(|(_, rows)| rows.deleted > 0) {
        verdict.has_deleted_rows = true;
        let origin = if rows.inserted == 0 {
            "inserted"
        } else {
            "inserted or updated. An updated row with another key, or without one, is deleted and \
             inserted again, and so counts twice"
        };
        verdict.notes.push(format!(
            "{table}: deleted {up_to}{} rows that the incident had {origin}",
            rows.deleted
        ));
    }
}

fn add_remarks(verdict: &mut Verdict, report: &UndoReport) {
    verdict.notes.extend(report.notes.iter().map(|note| format!("NOTE: {note}")));
    verdict.differences.extend(
        report
            .losses
            .iter()
            .map(|loss| format!("{loss}. Rescue that incident, and then this one again")),
    );
    verdict.differences.extend(report.gaps.iter().map(|gap| format!("binlogs are missing: {gap}")));
}

fn lacks_old_rows(error: &Error) -> bool {
    matches!(
        error,
        Error::UndoDdl(DdlUndoError::NoOldRows { .. } | DdlUndoError::NoUsableCopy { .. })
    )
}

fn has_already_run(error: &Error) -> bool {
    match error {
        Error::Undo(UndoError::NothingChanged { source }) => {
            source.downcast_ref().is_some_and(has_already_run)
        }
        error => matches!(error, Error::Undo(UndoError::AlreadyRun { .. })),
    }
}

//! Executes an undo in a database, either in one transaction or, because TiDB limits the size of a
//! transaction, in several *parts* (`-batch`).
//!
//! A batched undo must survive an interruption. It stores its range and the number of completed
//! steps, but not the plan itself. On resuming, it reads the same binlogs, computes the same plan,
//! and skips the completed steps.
//!
//! `part_check` validates the rows beforehand. `part_writer` commits the transactions, in each of
//! which `undo_table` saves the progress. `unit_writer` writes the *units* (sets of rows that are
//! restored together or not at all), and `group_writer` executes and verifies their statements.
//! `side_table` saves the rows of a unit that spans transactions.

mod columns;
mod differences;
mod foreign_keys;
mod group_writer;
pub(super) mod guarded_run;
mod obstacles;
mod part_check;
mod part_stream;
mod part_writer;
pub(super) mod progress;
mod row_ids;
mod side_table;
mod undo_table;
mod unit_writer;

use std::collections::HashSet;
use std::sync::Arc;

use binlog_cli::text::counted;
use binlog_error::Error;
use binlog_error::undo::UndoError;
use binlog_range::RangeSettings;
use binlog_runner::Context;
use binlog_runner::source_cluster::is_source;
use binlog_sql_client::{Destination, Session};
use binlog_types::{ClusterId, CommitTs, TlsConfig};
use parking_lot::Mutex;

use self::columns::check_columns;
use self::obstacles::OnConflict;
use self::part_check::{Findings, PartCheck};
use self::part_writer::PartWriter;
use self::progress::{UndoProgress, nothing_changed, selection_text};
use self::row_ids::RowIds;
use self::side_table::{SideTable, UNDO_ROWS};
use self::undo_table::{TakenBack, UndoTable};
use super::planning::digest::planner_of;
use super::planning::parts::SplitOptions;
use super::planning::plan::UndoPlan;
use super::planning::rules::PlanVersion;
use super::planning::schedule::Stage;
use super::report::UndoReport;
use super::settings::UndoSettings;

/// A hint for when a later write blocks `-of-undo`. The binlogs of an undo do not show which of its
/// deletes and inserts formed one update.
const WAYS_PAST_A_WRITE: &str = "in a table without a key, one later write can hold back all rows \
    of -of-undo. -with-dependents reverts that write, too. For a rescue, the -revert command in \
    its verdict keeps the write, and reverts the other rows";

/// What the database has recorded about earlier runs of the same undo.
#[derive(Debug, Default)]
pub(super) struct EarlierRun {
    /// The position up to which the interrupted run checked for conflicts. `None`: no run was
    /// interrupted.
    pub(super) conflicts_through: Option<CommitTs>,
    /// The planner of the interrupted run, or the planner of a new undo.
    pub(super) planner: PlanVersion,
    /// The IDs of the runs that `-restart` abandoned.
    pub(super) restarted_runs: Vec<String>,
    /// The IDs of the runs that finished but left some rows.
    pub(super) earlier_runs: Vec<String>,
    /// The undo being reverted skipped all of its rows, so the binlogs contain none of them.
    pub(super) takes_nothing_back: bool,
}

/// An undo in a database, before its plan is known.
#[derive(Debug)]
pub(super) struct UndoInDatabase {
    table: UndoTable,
    /// The undo that this one resumes.
    interrupted: Option<UndoProgress>,
    /// The earlier runs whose skipped rows this run retries.
    earlier_runs: Vec<UndoProgress>,
    restarted_runs: Vec<String>,
    /// The undo that this one reverts.
    taken_back: Option<TakenBack>,
    /// The database's current TSO. Only set if the database is TiDB and this undo reverts another.
    present_ts: Option<CommitTs>,
    /// Whether this undo's own changes will appear in the source's binlogs, which is required to
    /// revert it.
    has_own_binlogs: bool,
}

impl UndoInDatabase {
    /// Connects to the database, and looks for earlier undos there. Locks the database, unless this
    /// is a dry run.
    ///
    /// # Errors
    /// [`UndoError::AlreadyRun`] if the same changes are already undone, and
    /// [`UndoError::OtherUndo`] if another undo was interrupted.
    pub(super) async fn open(
        database: &Destination,
        settings: &UndoSettings,
    ) -> Result<Self, Error> {
        let mut table = UndoTable::connect(database).await?;
        if !settings.dry_run {
            table.create_and_lock().await?;
        }
        let (interrupted, mut earlier_runs) = match settings.restart {
            true => (None, Vec::new()),
            false => (
                find_interrupted(&mut table, settings).await?,
                table.read_runs_with_rest(&settings.selection_text).await?,
            ),
        };
        // A run with this digest version planned all rows, regardless of earlier runs.
        if interrupted
            .as_ref()
            .is_some_and(|undo| planner_of(&undo.plan_digest) == PlanVersion::NetChanges)
        {
            earlier_runs.clear();
        }
        let restarted_runs =
            table.read_restarted(&settings.selection_text, settings.restart).await?;
        let mut taken_back = None;
        let mut present_ts = None;
        if let Some(id) = &settings.undo_id {
            // Read the progress before the TSO. If the other undo commits more parts afterwards,
            // `save_start` detects that.
            let progress = table.read_done(id).await?;
            let is_interrupted = table.read_unfinished().await?.iter().any(|undo| undo.id == *id);
            taken_back = progress.map(|(done, skipped)| TakenBack {
                id: id.clone(),
                done,
                skipped,
                is_interrupted,
            });
            if table.session.is_tidb() {
                present_ts = Some(read_present_ts(&mut table.session).await?);
            }
        }
        Ok(UndoInDatabase {
            table,
            interrupted,
            earlier_runs,
            restarted_runs,
            taken_back,
            present_ts,
            has_own_binlogs: false,
        })
    }

    /// Returns the range to read: the range of the first run, if this is a later run.
    pub(super) fn range(&self, requested: &RangeSettings) -> RangeSettings {
        let mut range = requested.clone();
        let stop = &mut range.bounds.through;
        *stop = match self.interrupted.as_ref().or(self.earlier_runs.first()) {
            Some(undo) => Some(undo.through),
            None => stop.or(self.present_ts),
        };
        range
    }

    pub(super) fn earlier_run(&self) -> EarlierRun {
        EarlierRun {
            conflicts_through: self.interrupted.as_ref().map(|undo| undo.conflicts_through),
            planner: self
                .interrupted
                .as_ref()
                .map_or(PlanVersion::Units, |undo| planner_of(&undo.plan_digest)),
            restarted_runs: self.restarted_runs.clone(),
            earlier_runs: self.earlier_runs.iter().map(|undo| undo.id.clone()).collect(),
            takes_nothing_back: self.taken_back.as_ref().is_some_and(TakenBack::has_only_skipped),
        }
    }

    /// Wraps `error` with a description of what the interrupted undo has already changed.
    pub(super) fn explain(&self, error: Error) -> Error {
        match &self.interrupted {
            Some(undo) => undo.explain(error, ""),
            None => nothing_changed(error),
        }
    }

    /// Determines whether the binlogs come from the cluster that the undo modifies.
    pub(super) async fn compare_clusters(&mut self, source: ClusterId, tls: &TlsConfig) {
        // If we cannot tell, assume that the database is the source. A wrong guess is harmless: the
        // printed command to revert the undo just fails.
        let session = &mut self.table.session;
        self.has_own_binlogs =
            session.is_tidb() && is_source(session, source, tls).await != Some(false);
    }

    /// Undoes the changes. A dry run only checks the rows.
    ///
    /// # Errors
    /// [`UndoError::NothingChanged`], or [`UndoError::Stopped`] if some parts are committed.
    pub(super) async fn run(
        mut self,
        mut plan: UndoPlan,
        settings: &UndoSettings,
        context: &Context,
    ) -> Result<UndoReport, Error> {
        foreign_keys::add_notes(&mut self.table.session, plan.report_mut()).await;
        if let Some(warning) = plan.size_warning().filter(|_| settings.batch_rows.is_none()) {
            tracing::warn!("{warning}");
        }
        plan.rules.skip_conflicts = settings.skip_conflicts;
        let is_resumed = self.interrupted.is_some();
        let mut undo = match self.interrupted.take() {
            Some(undo) if undo.plan_digest == plan.digest => undo,
            Some(undo) => return Err(undo.explain(UndoError::PlanChanged.into(), "")),
            None => self.new_undo(settings, &plan).await.map_err(nothing_changed)?,
        };
        let mut report = plan.report().clone();
        undo.left_out = report.left_rows();
        report.add_skipped_before(undo.skipped);
        let unseen_rest = self.unseen_rest(&plan);
        let mut runs = self.past_runs();
        runs.push(undo.id.clone());
        let max_rows = settings.batch_rows.map_or(u64::MAX, |rows| rows as u64);
        let mut writer = PartWriter {
            cut: SplitOptions {
                server: Some(self.table.session.kind()),
                done: undo.done,
                max_rows,
            },
            on_conflict: OnConflict::from_rules(plan.rules),
            table: self.table,
            undo,
            report,
            plan: Arc::new(Mutex::new(plan)),
            exclusions: Default::default(),
            sampled_tables: HashSet::new(),
            saves_lost_rows: false,
        };
        if writer.undo.total > 0 {
            let start = if is_resumed { Start::Resume } else { Start::New(self.taken_back) };
            let written = check_and_write(&mut writer, start, settings, context).await;
            written.map_err(|error| writer.undo.explain(error, &rest_text(&writer)))?;
        } else if !settings.dry_run
            && let Some(taken_back) = self.taken_back.filter(TakenBack::has_only_skipped)
        {
            // Otherwise it would remain incomplete and block all other undos.
            writer.table.abandon(&taken_back).await.map_err(nothing_changed)?;
        }
        let PartWriter { mut table, undo, mut report, .. } = writer;
        note_saved_rows(&mut table.session, &runs, &mut report).await;
        table.session.close().await;
        report.add_rest_of_unseen_run(unseen_rest);
        if !settings.dry_run {
            report.finish(if undo.total > 0 { undo.take_back } else { String::new() });
        }
        Ok(report)
    }

    /// The error for a plan with conflicts that the user has not accepted.
    pub(super) async fn refuse_conflicts(mut self, mut report: UndoReport) -> Error {
        let runs = self.past_runs();
        note_saved_rows(&mut self.table.session, &runs, &mut report).await;
        if report.overwrites || report.resists_overwrite {
            report.notes.extend(self.taken_back.is_some().then(|| WAYS_PAST_A_WRITE.to_owned()));
            return UndoError::UnresolvedConflicts { report: report.to_string() }.into();
        }
        UndoError::Conflicts { report: report.to_string() }.into()
    }

    /// The IDs of this undo's past runs, and of the undo that it reverts.
    fn past_runs(&self) -> Vec<String> {
        let mut runs = [self.earlier_run().earlier_runs, self.restarted_runs.clone()].concat();
        runs.extend(self.taken_back.iter().map(|undo| undo.id.clone()));
        runs
    }

    /// The number of rows that the last run left, if this run cannot determine which keyless rows
    /// are among them.
    fn unseen_rest(&self, plan: &UndoPlan) -> u64 {
        if !plan.rules.has_unseen_run || plan.keyless.tables.is_empty() {
            return 0;
        }
        self.earlier_runs.iter().map(|run| run.skipped).min().unwrap_or(0)
    }

    async fn new_undo(
        &mut self,
        settings: &UndoSettings,
        plan: &UndoPlan,
    ) -> Result<UndoProgress, Error> {
        let report = plan.report();
        let ids = self.table.session.fetch_texts("SELECT UUID()").await;
        let ids = ids.map_err(|source| UndoError::Table { source: source.into() })?;
        let id = ids.into_iter().flatten().flatten().next().unwrap_or_default();
        let take_back = match &settings.database {
            Some(database) if self.has_own_binlogs => {
                crate::next_command::take_back_command(plan, &id, settings.batch_rows, database)
            }
            _ => String::new(),
        };
        Ok(UndoProgress {
            id,
            selection: settings.selection_text.clone(),
            through: report.range.through,
            conflicts_through: report.conflicts_through,
            plan_digest: plan.digest.clone(),
            total: plan.schedule.counts.total(),
            take_back,
            earlier_runs: self.earlier_run().earlier_runs,
            ..UndoProgress::default()
        })
    }
}

/// If rows are left, adds a note about the row copies that any of these runs saved.
async fn note_saved_rows(session: &mut Session, runs: &[String], report: &mut UndoReport) {
    if report.left_rows() == 0 {
        return;
    }
    for undo_id in runs {
        let mut side = SideTable { session, undo_id };
        match side.note().await {
            Ok(note) => report.notes.extend(note),
            Err(error) => tracing::warn!(%error, "cannot look for rows that the undo has saved"),
        }
    }
}

enum Start {
    Resume,
    /// A new undo, with its [`UndoInDatabase::taken_back`].
    New(Option<TakenBack>),
}

async fn check_and_write(
    writer: &mut PartWriter,
    start: Start,
    settings: &UndoSettings,
    context: &Context,
) -> Result<(), Error> {
    let mut row_ids = RowIds::default();
    let checked = async {
        row_ids = RowIds::read(&writer.plan, &mut writer.table.session, writer.cut).await;
        check(writer, &row_ids, settings).await
    };
    let findings = tokio::select! {
        biased;
        findings = checked => findings?,
        () = context.stopped() => return Err(UndoError::Signal.into()),
    };
    if settings.dry_run {
        return Ok(());
    }
    writer.exclusions = findings.exclusions;
    let session = &mut writer.table.session;
    let reinserted_tables = writer.plan.lock().schedule.reinserted_tables();
    check_columns(session, &reinserted_tables).await?;
    if findings.has_large_units {
        UNDO_ROWS.create(session).await.map_err(differences::failed)?;
    }
    writer.report.included_lines().for_each(|line| tracing::warn!("{line}"));
    record_start(writer, start, settings).await?;
    writer.write_all(settings.batch_rows.is_some(), &row_ids, context).await?;
    Ok(())
}

async fn check(
    writer: &mut PartWriter,
    row_ids: &RowIds,
    settings: &UndoSettings,
) -> Result<Findings, Error> {
    let has_units = writer.plan.lock().schedule.counts.of(Stage::Units) > 0;
    let mut check = PartCheck {
        session: &mut writer.table.session,
        plan: &writer.plan,
        undo: &writer.undo,
        row_ids,
        cut: writer.cut,
        on_conflict: writer.on_conflict,
        // In a real run the writer reports the rows, so use a copy, which has the masks for errors.
        report: if settings.dry_run { &mut writer.report } else { &mut writer.report.clone() },
    };
    match settings.batch_rows {
        _ if settings.dry_run => check.all_rows().await,
        Some(_) if !settings.skip_conflicts => check.all_rows().await,
        Some(_) if has_units => check.large_units().await,
        // A single transaction can roll back, and a check of skippable rows would just go stale.
        _ => Ok(Findings::default()),
    }
}

/// Records the start of the undo in the undo table, or confirms its progress when resuming.
async fn record_start(
    writer: &mut PartWriter,
    start: Start,
    settings: &UndoSettings,
) -> Result<(), Error> {
    let PartWriter { table, undo, .. } = writer;
    // A reconnect since `open` would have released the lock, so another reparo may have run in the
    // meantime.
    table.lock().await?;
    let Start::New(taken_back) = start else {
        let UndoProgress { done, total, .. } = *undo;
        table.settle(undo).await?;
        if undo.done != done {
            return Err(UndoError::TakenOver.into());
        }
        tracing::info!("resuming: {done} of {total} changes are done (-restart starts over)");
        return Ok(());
    };
    table.save_start(undo, taken_back.as_ref(), settings.restart).await?;
    if !undo.earlier_runs.is_empty() {
        tracing::info!("this undo has run before: doing what it has left");
    }
    if let Some(rows) = settings.batch_rows {
        let take_back = undo.take_back_text(". To stop and");
        tracing::info!(
            "undoing {}, {rows} in a transaction{take_back}",
            counted(undo.total, "change")
        );
    }
    Ok(())
}

/// Describes the remaining work of an undo that has stopped.
fn rest_text(writer: &PartWriter) -> String {
    let plan = writer.plan.lock();
    let counts = plan.schedule.counts;
    let mut text = counts.rest_text(writer.undo.done);
    let may_have_gaps = counts.of(Stage::Deletes) > 0 && counts.of(Stage::Inserts) > 0;
    if writer.exclusions.begun_unit.is_some() {
        let table = UNDO_ROWS.quoted(&writer.table.session);
        text += &format!(". Until then, some rows are missing in their table. {table} has them");
    } else if !plan.rules.has_units() && may_have_gaps {
        text += ". Until then, a row may be missing if the mistake has changed its key, or if its \
                 table has none";
    }
    text
}

/// Looks for an interrupted undo of the same changes.
async fn find_interrupted(
    table: &mut UndoTable,
    settings: &UndoSettings,
) -> Result<Option<UndoProgress>, Error> {
    let selection = &settings.selection_text;
    let (same, others): (Vec<_>, Vec<_>) =
        table.read_unfinished().await?.into_iter().partition(|undo| undo.selection == *selection);
    if let Some(mut undo) = same.into_iter().next() {
        if settings.batch_rows.is_none() {
            let UndoProgress { done, total, .. } = undo;
            let take_back = undo.take_back_text(". Or");
            return Err(UndoError::NeedsBatch { done, total, take_back }.into());
        }
        // The last COMMIT of a killed run may still be in flight.
        if !settings.dry_run {
            table.settle(&mut undo).await?;
        }
        return Ok(Some(undo));
    }
    if table.has_changed_rows(selection).await? {
        return Err(UndoError::AlreadyRun { selection: selection_text(selection) }.into());
    }
    // An interrupted undo does not block the undo that reverts it.
    match others.iter().find(|undo| settings.undo_id.as_ref() != Some(&undo.id)) {
        Some(undo) => Err(UndoError::OtherUndo {
            interrupted: selection_text(&undo.selection),
            requested: selection_text(selection),
            take_back: undo.take_back_text(". Or"),
        }
        .into()),
        None => Ok(None),
    }
}

/// Reads the current TSO of a TiDB cluster. All transactions committed so far have a lower
/// commit_ts.
async fn read_present_ts(session: &mut Session) -> Result<CommitTs, Error> {
    // Send one request, so that a retry repeats all three statements.
    let sql = "START TRANSACTION WITH CONSISTENT SNAPSHOT; SELECT @@tidb_current_ts; ROLLBACK";
    let ts = session
        .fetch_number(sql)
        .await
        .map_err(|source| UndoError::Table { source: source.into() })?;
    Ok(CommitTs::new(ts))
}

#[cfg(test)]
mod tests;

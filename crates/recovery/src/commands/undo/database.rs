//! Undoes changes in a database: in one transaction, or in parts (`-batch`), because TiDB refuses
//! large transactions.
//!
//! An interrupted undo in parts saves its range, and reads the same binlogs again when it resumes.
//! So it plans the same changes, and can skip those that are done.

use std::sync::Arc;

use binlog_catalog::TableRef;
use binlog_database::{Destination, Session};
use binlog_range::RangeSettings;
use binlog_types::{ClusterId, CommitTs, TlsConfig};
use parking_lot::Mutex;

use super::digest::is_version_1;
use super::foreign_keys;
use super::part_check::check_plan;
use super::part_plan::PartPlan;
use super::part_writer::PartWriter;
use super::plan::UndoPlan;
use super::progress::{UndoProgress, nothing_changed, selection_text};
use super::report::UndoReport;
use super::row_writer::OnConflict;
use super::settings::UndoSettings;
use super::undo_table::UndoTable;
use crate::advice::suggestions;
use crate::commands::restore::live::is_source;
use crate::context::Context;
use crate::error::Error;
use crate::error::undo::UndoError;
use crate::request::UndoRequest;

/// What the database knows of the same undo.
#[derive(Debug, Default)]
pub(super) struct Past {
    /// The position up to which the interrupted run checked for conflicts. `None`: no run was
    /// interrupted.
    pub(super) conflicts_through: Option<CommitTs>,
    /// The interrupted run has version 1 of the digest.
    pub(super) has_first_digest: bool,
    /// The ids of the runs that came to their end, but left some rows.
    pub(super) earlier_runs: Vec<String>,
}

/// An undo in a database, before its plan is known.
#[derive(Debug)]
pub(super) struct UndoInDatabase {
    table: UndoTable,
    /// The undo that this one resumes.
    interrupted: Option<UndoProgress>,
    /// The runs whose rest this one does.
    earlier_runs: Vec<UndoProgress>,
    /// The undo that this one takes back, and how many of its changes are done.
    taken_back: Option<(String, u64)>,
    /// The database's current TSO. Only set if the database is TiDB and this undo takes another one
    /// back.
    present_ts: Option<CommitTs>,
    /// Whether this undo's own changes will appear in the source's binlogs. Only then can it be
    /// taken back.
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
        // A run with this digest has planned all rows, whatever came before it.
        if interrupted.as_ref().is_some_and(|undo| is_version_1(&undo.plan_digest)) {
            earlier_runs.clear();
        }
        let mut taken_back = None;
        let mut present_ts = None;
        if let Some(id) = &settings.undo_id {
            // Read the progress before the TSO. If the other undo commits more parts afterwards,
            // `save_start` detects that.
            taken_back = table.read_done(id).await?.map(|(done, _)| (id.clone(), done));
            if table.session.is_tidb() {
                present_ts = Some(read_present_ts(&mut table.session).await?);
            }
        }
        Ok(UndoInDatabase {
            table,
            interrupted,
            earlier_runs,
            taken_back,
            present_ts,
            has_own_binlogs: false,
        })
    }

    /// Returns the range to read: that of the first run, if this is not it.
    pub(super) fn range(&self, requested: &RangeSettings) -> RangeSettings {
        let mut range = requested.clone();
        let stop = &mut range.bounds.through;
        *stop = match self.interrupted.as_ref().or(self.earlier_runs.first()) {
            Some(undo) => Some(undo.through),
            None => stop.or(self.present_ts),
        };
        range
    }

    pub(super) fn past(&self) -> Past {
        Past {
            conflicts_through: self.interrupted.as_ref().map(|undo| undo.conflicts_through),
            has_first_digest: self
                .interrupted
                .as_ref()
                .is_some_and(|undo| is_version_1(&undo.plan_digest)),
            earlier_runs: self.earlier_runs.iter().map(|undo| undo.id.clone()).collect(),
        }
    }

    /// Wraps `error` with a description of what the interrupted undo has already changed.
    pub(super) fn explain(&self, error: Error) -> Error {
        match &self.interrupted {
            Some(undo) => undo.explain(error, ""),
            None => nothing_changed(error),
        }
    }

    /// Finds out whether the binlogs come from the cluster that the undo changes.
    pub(super) async fn compare_clusters(&mut self, source: ClusterId, tls: &TlsConfig) {
        // If we cannot tell, assume that the database is the source. A wrong guess is harmless: the
        // printed command to take the undo back just fails.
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
        let mut report = plan.report().clone();
        let on_conflict = OnConflict::of(plan.rules);
        let mut plan = PartPlan::new(plan, settings.batch_rows.is_some())
            .map_err(|error| self.explain(error))?;
        let resumed = self.interrupted.take();
        let is_resumed = resumed.is_some();
        let mut undo = match resumed {
            Some(undo) if undo.plan_digest == plan.digest => undo,
            Some(undo) => return Err(undo.explain(UndoError::PlanChanged.into(), "")),
            None => {
                let undo = self.new_undo(&report, settings, &plan).await;
                undo.map_err(nothing_changed)?
            }
        };
        undo.left_out = report.left_rows();
        report.add_skipped_before(undo.skipped);
        let rows = plan.rows;
        let reinserted_tables = std::mem::take(&mut plan.reinserted_tables);
        let explain = |undo: &UndoProgress, error| undo.explain(error, &rows.rest_text(undo.done));
        let plan = Arc::new(Mutex::new(plan));

        // One transaction needs no check, because it can roll back. With `skip_conflicts`, a check
        // would only be out of date.
        if undo.total > 0
            && (settings.dry_run || settings.batch_rows.is_some() && !settings.skip_conflicts)
        {
            tracing::info!("checking {} rows", undo.total - undo.done);
            // Only a dry run keeps the findings. A copy of the report has the masks for errors.
            let findings = if settings.dry_run { &mut report } else { &mut report.clone() };
            let checked = tokio::select! {
            () = context.stopped() => Err(UndoError::Signal.into()),
            checked = Box::pin(check_plan(&plan, &mut self.table.session, undo.done, on_conflict, findings)) => checked,
            };
            checked.map_err(|error| explain(&undo, error))?;
        }
        if settings.dry_run || undo.total == 0 {
            self.table.session.close().await;
            if !settings.dry_run {
                report.finish(String::new());
            }
            return Ok(report);
        }

        check_columns(&mut self.table.session, &reinserted_tables)
            .await
            .map_err(|error| explain(&undo, error))?;
        report.included_lines().for_each(|line| tracing::warn!("{line}"));
        let started = Box::pin(self.start(&mut undo, is_resumed, settings)).await;
        started.map_err(|error| explain(&undo, error))?;
        let mut writer = PartWriter { table: self.table, undo, on_conflict, report, plan };
        let result = writer.write_all(settings.batch_rows, context).await;
        let PartWriter { table, undo, mut report, .. } = writer;
        result.map_err(|error| explain(&undo, error))?;
        table.session.close().await;
        report.finish(undo.take_back);
        Ok(report)
    }

    /// Records the start of the undo in the undo table, or reads there how far it is.
    async fn start(
        &mut self,
        undo: &mut UndoProgress,
        is_resumed: bool,
        settings: &UndoSettings,
    ) -> Result<(), Error> {
        // A reconnect since `open` would have released the lock, so another reparo may have run in
        // the meantime.
        self.table.lock().await?;
        if is_resumed {
            self.table.settle(undo).await?;
            tracing::info!(
                "resuming: {} of {} changes are done (-restart starts anew)",
                undo.done,
                undo.total
            );
            return Ok(());
        }
        self.table.save_start(undo, self.taken_back.as_ref(), settings.restart).await?;
        if !undo.earlier_runs.is_empty() {
            tracing::info!("this undo has run before: doing what it has left");
        }
        if let Some(rows) = settings.batch_rows {
            let take_back = undo.take_back_text(". To stop and");
            tracing::info!("undoing {} changes, {rows} in a transaction{take_back}", undo.total);
        }
        Ok(())
    }

    async fn new_undo(
        &mut self,
        report: &UndoReport,
        settings: &UndoSettings,
        plan: &PartPlan,
    ) -> Result<UndoProgress, Error> {
        let plan_digest = plan.digest.clone();
        let total = plan.rows.total();
        let by_column = plan.plan.rules.options.by_column;
        let ids = self.table.session.fetch_texts("SELECT UUID()").await;
        let ids = ids.map_err(|source| UndoError::Table { source: source.into() })?;
        let id = ids.into_iter().flatten().flatten().next().unwrap_or_default();
        let take_back = match &settings.database {
            Some(Destination::MySql(server)) if self.has_own_binlogs => {
                // All commits of the undo come after `conflicts_through`, so the command can start
                // there.
                let start = report.conflicts_through.ts().next().into();
                let mut request = UndoRequest {
                    undo_id: Some(id.clone()),
                    batch_rows: settings.batch_rows,
                    ..UndoRequest::default()
                };
                request.options.by_column = by_column;
                suggestions::take_undo_back(
                    &report.common_flags,
                    start,
                    request,
                    &server.to_string(),
                )
            }
            _ => String::new(),
        };
        Ok(UndoProgress {
            id,
            selection: settings.selection_text.clone(),
            through: report.range.through,
            conflicts_through: report.conflicts_through,
            plan_digest,
            total,
            take_back,
            earlier_runs: self.past().earlier_runs,
            ..UndoProgress::default()
        })
    }
}

/// Looks for an interrupted undo of the same changes.
async fn find_interrupted(
    table: &mut UndoTable,
    settings: &UndoSettings,
) -> Result<Option<UndoProgress>, Error> {
    let selection = &settings.selection_text;
    let (same, others): (Vec<_>, Vec<_>) =
        table.read_unfinished().await?.into_iter().partition(|undo| undo.selection == *selection);
    if let Some(undo) = same.into_iter().next() {
        if settings.batch_rows.is_none() {
            let UndoProgress { done, total, .. } = undo;
            let take_back = undo.take_back_text(". Or");
            return Err(UndoError::NeedsBatch { done, total, take_back }.into());
        }
        return Ok(Some(undo));
    }
    if table.has_changed_rows(selection).await? {
        return Err(UndoError::AlreadyRun { selection: selection_text(selection) }.into());
    }
    // An interrupted undo does not block the undo that takes it back.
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

/// Fails if one of `tables` has writable columns that the binlogs lack. The undo deletes and
/// reinserts rows of these tables, which would lose the values of such columns.
async fn check_columns(session: &mut Session, tables: &[TableRef]) -> Result<(), Error> {
    for table in tables {
        let schema = &*table.schema;
        let name = &table.table.name;
        let found = session
            .describe(schema, name)
            .await
            .map_err(|source| UndoError::Table { source: source.into() })?;
        let is_known =
            |name: &str| table.table.columns.iter().any(|c| c.name.eq_ignore_ascii_case(name));
        let columns =
            found.iter().flat_map(|found| &found.columns).filter(|column| column.is_writable());
        let unknown: Vec<&str> =
            columns.map(|c| c.name.as_str()).filter(|name| !is_known(name)).collect();
        if !unknown.is_empty() {
            let columns = unknown.join(", ");
            return Err(
                UndoError::UnknownColumns { table: format!("{schema}.{name}"), columns }.into()
            );
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;

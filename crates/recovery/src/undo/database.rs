//! Undoes changes in a database: in one transaction, or in parts (`-batch`), because TiDB refuses large transactions.
//!
//! An interrupted undo in parts saves its range, and reads the same binlogs again when it resumes. So it plans the same
//! changes, and can skip those that are done.

use binlog_catalog::TableRef;
use binlog_database::{Destination, Session};
use binlog_range::RangeSettings;
use binlog_types::{ClusterId, CommitTs, TlsConfig};

use super::error::UndoError;
use super::part_check::check_plan;
use super::part_plan::PartPlan;
use super::part_writer::PartWriter;
use super::plan::UndoPlan;
use super::progress::{UndoProgress, nothing_changed, selection_text};
use super::report::UndoReport;
use super::settings::UndoSettings;
use super::undo_table::UndoTable;
use super::{foreign_keys, one_transaction};
use crate::advice;
use crate::context::Context;
use crate::error::Error;
use crate::live::is_source;

/// An undo in a database, before its plan is known.
#[derive(Debug)]
pub(super) struct UndoInDatabase {
    table: UndoTable,
    /// The undo that this one resumes.
    interrupted: Option<UndoProgress>,
    /// The undo that this one takes back, and how many of its changes are done.
    taken_back: Option<(String, u64)>,
    /// The database's current TSO. Only set if the database is TiDB and this undo takes another one back.
    present_ts: Option<CommitTs>,
    /// Whether this undo's own changes will appear in the source's binlogs. Only then can it be taken back.
    has_own_binlogs: bool,
}

impl UndoInDatabase {
    /// Connects to the database, and looks for earlier undos there. Locks the database, unless this is a dry run.
    ///
    /// # Errors
    /// [`UndoError::AlreadyRun`] if the same changes are already undone, and [`UndoError::OtherUndo`] if another undo
    /// was interrupted.
    pub(super) async fn open(database: &Destination, settings: &UndoSettings) -> Result<Self, Error> {
        let mut table = UndoTable::connect(database).await?;
        if !settings.dry_run {
            table.create_and_lock().await?;
        }
        let interrupted = match settings.restart {
            true => None,
            false => find_interrupted(&mut table, settings).await?,
        };
        let (mut taken_back, mut present_ts) = (None, None);
        if let Some(id) = &settings.undo_id {
            // Read the progress before the TSO. If the other undo commits more parts afterwards, `save_start` detects
            // that.
            taken_back = table.read_done(id).await?.map(|(done, _)| (id.clone(), done));
            if table.session.is_tidb() {
                present_ts = Some(read_present_ts(&mut table.session).await?);
            }
        }
        Ok(UndoInDatabase { table, interrupted, taken_back, present_ts, has_own_binlogs: false })
    }

    /// Returns the range to read: that of the interrupted undo, if there is one.
    pub(super) fn range(&self, requested: &RangeSettings) -> RangeSettings {
        let mut range = requested.clone();
        let stop = &mut range.bounds.through;
        *stop = match &self.interrupted {
            Some(undo) => Some(undo.through),
            None => stop.or(self.present_ts),
        };
        range
    }

    /// Returns the position up to which the interrupted undo checked for conflicts.
    pub(super) fn resumed_conflicts_through(&self) -> Option<CommitTs> {
        self.interrupted.as_ref().map(|undo| undo.conflicts_through)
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
        // If we cannot tell, assume that the database is the source. A wrong guess is harmless: the printed command to
        // take the undo back just fails.
        let session = &mut self.table.session;
        self.has_own_binlogs = session.is_tidb() && is_source(session, source, tls).await != Some(false);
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
        match settings.batch_rows {
            None if !settings.dry_run => Box::pin(self.run_in_one_transaction(plan, settings, context)).await,
            rows_per_part => Box::pin(self.run_in_parts(plan, settings, rows_per_part, context)).await,
        }
    }

    /// Undoes everything in one transaction. The first row that is not as expected stops it.
    async fn run_in_one_transaction(
        mut self,
        plan: UndoPlan,
        settings: &UndoSettings,
        context: &Context,
    ) -> Result<UndoReport, Error> {
        let mut report = plan.report().clone();
        let total = report.changed_rows();
        if total == 0 {
            self.table.session.close().await;
            return Ok(report);
        }
        if let Some(warning) = plan.size_warning() {
            tracing::warn!("{warning}");
        }
        let started = async {
            check_columns(&mut self.table.session, plan.reinserted_tables()).await?;
            let undo = self.new_undo(&report, settings, String::new(), total).await?;
            self.start(&undo, settings).await?;
            Ok::<_, Error>(undo)
        };
        let mut undo = Box::pin(started).await.map_err(nothing_changed)?;
        let written = Box::pin(one_transaction::write(plan, &mut self.table, &mut undo, context)).await;
        written.map_err(|error| undo.explain(error, ""))?;
        self.table.session.close().await;
        report.finish(undo.take_back);
        Ok(report)
    }

    /// Checks all rows, and then undoes the changes in parts. With `skip_conflicts`, only a dry run checks first. A
    /// real run detects changed rows while it commits their part, because other clients may change rows at any time.
    async fn run_in_parts(
        mut self,
        plan: UndoPlan,
        settings: &UndoSettings,
        rows_per_part: Option<usize>,
        context: &Context,
    ) -> Result<UndoReport, Error> {
        let mut report = plan.report().clone();
        let mut plan = PartPlan::new(plan, rows_per_part.is_some()).map_err(|error| self.explain(error))?;
        let resumed = self.interrupted.take();
        let is_resumed = resumed.is_some();
        let mut undo = match resumed {
            Some(undo) if undo.plan_digest == plan.digest => undo,
            Some(undo) => return Err(undo.explain(UndoError::PlanChanged.into(), "")),
            None => {
                let undo = self.new_undo(&report, settings, plan.digest.clone(), plan.rows.total()).await;
                undo.map_err(nothing_changed)?
            }
        };
        report.add_skipped_before(undo.skipped);
        if undo.total == 0 {
            self.table.session.close().await;
            return Ok(report);
        }
        let rows = plan.rows;
        if settings.dry_run || !settings.skip_conflicts {
            tracing::info!("checking {} rows", undo.total - undo.done);
            let session = &mut self.table.session;
            let checked = tokio::select! {
                () = context.stopped() => Err(UndoError::Signal.into()),
                checked = check_plan(plan, session, undo.done, settings.skip_conflicts, &mut report) => checked,
            };
            plan = checked.map_err(|error| undo.explain(error, &rows.rest_text(undo.done)))?;
        }
        let Some(rows_per_part) = rows_per_part.filter(|_| !settings.dry_run) else {
            self.table.session.close().await;
            return Ok(report);
        };
        let started = async {
            check_columns(&mut self.table.session, &plan.exchanging_tables).await?;
            if !is_resumed {
                return self.start(&undo, settings).await;
            }
            // A reconnect releases the lock, so another reparo may have resumed this undo in the meantime.
            self.table.lock().await?;
            self.table.settle(&mut undo).await
        };
        let started: Result<(), Error> = Box::pin(started).await;
        started.map_err(|error| undo.explain(error, &rows.rest_text(undo.done)))?;
        let UndoProgress { done, total, .. } = undo;
        if is_resumed {
            tracing::info!("resuming: {done} of {total} changes are done (-restart starts anew)");
        } else {
            let take_back = undo.take_back_text(". To stop and");
            tracing::info!("undoing {total} changes, {rows_per_part} in a transaction{take_back}");
        }
        let mut writer =
            PartWriter { table: self.table, undo, skip_conflicts: settings.skip_conflicts, report };
        let result = writer.write_all(plan, rows_per_part, context).await;
        let PartWriter { table, undo, mut report, .. } = writer;
        result.map_err(|error| undo.explain(error, &rows.rest_text(undo.done)))?;
        table.session.close().await;
        report.finish(undo.take_back);
        Ok(report)
    }

    /// Records the start of the undo in the undo table.
    async fn start(&mut self, undo: &UndoProgress, settings: &UndoSettings) -> Result<(), Error> {
        // Lock again, because a reconnect since `open` would have released the lock.
        self.table.lock().await?;
        self.table.save_start(undo, self.taken_back.as_ref(), settings.restart).await
    }

    async fn new_undo(
        &mut self,
        report: &UndoReport,
        settings: &UndoSettings,
        plan_digest: String,
        total: u64,
    ) -> Result<UndoProgress, Error> {
        let ids = self.table.session.fetch_texts("SELECT UUID()").await;
        let ids = ids.map_err(|source| UndoError::Table { source: source.into() })?;
        let id = ids.into_iter().flatten().flatten().next().unwrap_or_default();
        let take_back = match &settings.database {
            // All commits of the undo come after `conflicts_through`, so the command can start there.
            Some(Destination::MySql(server)) if self.has_own_binlogs => advice::take_undo_back(
                &report.source_flags,
                report.conflicts_through.ts().next().into(),
                &id,
                &server.to_string(),
                settings.batch_rows,
            ),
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

/// Reads the current TSO of a TiDB cluster. All transactions committed so far have a lower commit_ts.
async fn read_present_ts(session: &mut Session) -> Result<CommitTs, Error> {
    // Send one request, so that a retry repeats all three statements.
    let sql = "START TRANSACTION WITH CONSISTENT SNAPSHOT; SELECT @@tidb_current_ts; ROLLBACK";
    let ts = session.fetch_number(sql).await.map_err(|source| UndoError::Table { source: source.into() })?;
    Ok(CommitTs::new(ts))
}

/// Fails if one of `tables` has writable columns that the binlogs lack. The undo deletes and reinserts rows of these
/// tables, which would lose the values of such columns.
async fn check_columns(session: &mut Session, tables: &[TableRef]) -> Result<(), Error> {
    for table in tables {
        let (schema, name) = (&*table.schema, &table.table.name);
        let found = session
            .describe(schema, name)
            .await
            .map_err(|source| UndoError::Table { source: source.into() })?;
        let is_known = |name: &str| table.table.columns.iter().any(|c| c.name.eq_ignore_ascii_case(name));
        let columns = found.iter().flat_map(|found| &found.columns).filter(|column| column.is_writable());
        let unknown: Vec<&str> = columns.map(|c| c.name.as_str()).filter(|name| !is_known(name)).collect();
        if !unknown.is_empty() {
            let columns = unknown.join(", ");
            return Err(UndoError::UnknownColumns { table: format!("{schema}.{name}"), columns }.into());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;

//! Executes a plan that cannot be resumed. After an interruption, the caller rereads the binlogs
//! and builds a new plan.
//!
//! `reparo rescue` writes its rows this way. A *unit* is a set of rows that are restored together
//! or not at all.

use std::collections::HashSet;
use std::sync::Arc;

use binlog_error::Error;
use binlog_hints::common_flags::CommonFlags;
use binlog_range::RangeSettings;
use binlog_runner::Context;
use binlog_sql_client::Destination;
use parking_lot::Mutex;

use super::columns::check_columns;
use super::differences::failed;
use super::obstacles::OnConflict;
use super::part_check::PartCheck;
use super::part_writer::PartWriter;
use super::progress::UndoProgress;
use super::row_ids::RowIds;
use super::side_table::UNDO_ROWS;
use super::undo_table::UndoTable;
use crate::next_command::take_back_command;
use crate::planning::parts::SplitOptions;
use crate::planning::plan::UndoPlan;
use crate::planning::schedule::Stage;
use crate::report::UndoReport;

/// Where and how a [`GuardedRun`] writes.
#[derive(Debug)]
pub struct RunSettings<'a> {
    /// The upstream cluster.
    pub database: &'a Destination,
    /// Where its binlogs are read from, for the command that reverts the run.
    pub source: &'a RangeSettings,
    /// The ID to write in the marker rows. It must not need escaping.
    pub id: &'a str,
    /// The number of rows per transaction.
    pub batch_rows: usize,
}

/// A writer that modifies each row only if it is in its expected state. It saves a copy of the rows
/// that it deletes, and of those that it overwrites because of an inferred mistake.
pub struct GuardedRun(PartWriter);

impl GuardedRun {
    /// Registers the run in the undo table. From then on, changing its state there stops it.
    ///
    /// # Errors
    /// If another undo or a restore is running, or on a database error.
    pub async fn begin(
        mut plan: UndoPlan,
        settings: &RunSettings<'_>,
        context: &Context,
    ) -> Result<Self, Error> {
        let mut table = UndoTable::connect(settings.database).await?;
        table.create_and_lock().await?;
        plan.report_mut().common_flags = CommonFlags::of_report(settings.source, context);
        let report = plan.report().clone();
        let counts = plan.schedule.counts;
        if counts.of(Stage::Deletes) + counts.of(Stage::Units) > 0
            || plan.schedule.has_inferred_steps
        {
            UNDO_ROWS.create(&mut table.session).await.map_err(failed)?;
        }
        check_columns(&mut table.session, &plan.schedule.reinserted_tables()).await?;
        let undo = UndoProgress {
            id: settings.id.to_owned(),
            selection: format!("{} of `reparo rescue`", settings.id),
            through: report.conflicts_through,
            conflicts_through: report.conflicts_through,
            total: counts.total(),
            take_back: take_back_command(
                &plan,
                settings.id,
                Some(settings.batch_rows),
                settings.database,
            ),
            ..UndoProgress::default()
        };
        table.save_start(&undo, None, false).await?;
        let server = Some(table.session.kind());
        Ok(GuardedRun(PartWriter {
            cut: SplitOptions { server, done: 0, max_rows: settings.batch_rows as u64 },
            on_conflict: OnConflict::Skip,
            table,
            undo,
            report,
            plan: Arc::new(Mutex::new(plan)),
            exclusions: Default::default(),
            sampled_tables: HashSet::new(),
            saves_lost_rows: true,
        }))
    }

    /// Executes the plan. The report lists as conflicts the rows that were not in their expected
    /// state or that the server rejected.
    ///
    /// # Errors
    /// On a database error, or if the run is stopped. Some transactions may have committed.
    pub async fn write(self, context: &Context) -> Result<UndoReport, Error> {
        let mut writer = self.0;
        let session = &mut writer.table.session;
        let row_ids = RowIds::read(&writer.plan, session, writer.cut).await;
        if writer.plan.lock().schedule.counts.of(Stage::Units) > 0 {
            let mut check = PartCheck {
                session,
                plan: &writer.plan,
                undo: &writer.undo,
                row_ids: &row_ids,
                cut: writer.cut,
                on_conflict: writer.on_conflict,
                report: &mut writer.report,
            };
            writer.exclusions = check.large_units().await?.exclusions;
        }
        writer.write_all(true, &row_ids, context).await?;
        writer.table.session.close().await;
        writer.report.finish(writer.undo.take_back);
        Ok(writer.report)
    }
}

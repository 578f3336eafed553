//! `reparo undo`: undoes changes that the user selects by range, table, transaction or condition.
//!
//! Each affected row is reset to its values before the first selected change. Reparo also reads the binlogs after the
//! range. A row that changed again there is a conflict: the report lists it, and by default the row is left unchanged.
//! Every statement is guarded by the row's expected current values, so it never overwrites a change that the binlogs do
//! not show.

mod builder;
mod database;
mod differences;
mod error;
mod foreign_keys;
mod one_transaction;
mod part_check;
mod part_plan;
mod part_writer;
mod plan;
mod plan_size;
mod progress;
mod report;
mod row_result;
mod rows;
mod script;
mod settings;
mod tables;
mod undo_table;
mod unique_values;

use binlog_catalog::TableFilter;
use binlog_range::{CheckedRange, RangeSettings, Selection};
use binlog_types::{ClusterId, CommitTs, Range};

use crate::action_log::ActionLog;
use crate::advice::SourceFlags;
use crate::context::Context;
use crate::error::Error;
use crate::read_events::read_events;
use crate::text;
use database::UndoInDatabase;
use progress::nothing_changed;

pub use builder::{UndoBuilder, UndoScope};
pub(crate) use differences::ChangeChunks;
pub use error::UndoError;
pub use plan::UndoPlan;
pub use report::{Conflict, Loss, UndoReport};
pub(crate) use rows::changes_unique_key;
pub use script::write as write_undo_script;
pub use settings::UndoSettings;
pub(crate) use tables::FollowedTables;

/// Reads the selected changes and all later ones, and plans the undo. Uses no database.
///
/// # Errors
/// [`Error`] if the binlogs cannot be read.
pub async fn plan_undo(settings: &UndoSettings, context: &Context) -> Result<UndoPlan, Error> {
    Ok(read_changes(settings, &settings.range, None, context).await?.plan)
}

/// Reads the selected changes and all later ones. Then writes SQL that undoes the selected ones, or undoes them in a
/// database.
/// Adds an entry to `log` before it changes the destination.
///
/// # Errors
/// [`Error`] if the binlogs cannot be read. An undo in a database always fails with an [`UndoError`] that says what has
/// changed. When writing a SQL script, conflicts are not errors: they only appear in the report.
pub async fn undo(
    settings: &UndoSettings,
    context: &Context,
    log: &mut ActionLog,
) -> Result<UndoReport, Error> {
    let Some(database) = &settings.database else {
        let mut plan = plan_undo(settings, context).await?;
        if let Some(warning) = plan.size_warning() {
            tracing::warn!("{warning}");
        }
        if !settings.dry_run {
            let (mut out, name) = text::open(&settings.script_path)?;
            write_undo_script(&mut plan, &mut out, &name)?;
        }
        return Ok(plan.report().clone());
    };
    let mut undo = Box::pin(UndoInDatabase::open(database, settings)).await.map_err(nothing_changed)?;
    let resumed_conflicts_through = undo.resumed_conflicts_through();
    let range_settings = undo.range(&settings.range);
    let selected = read_changes(settings, &range_settings, resumed_conflicts_through, context);
    let SelectedChanges { plan, range, cluster } = Box::pin(selected).await.map_err(|e| undo.explain(e))?;
    undo.compare_clusters(cluster, &settings.range.cluster.tls).await;
    // When resuming, the user already accepted the conflicts at the start of the interrupted run.
    let accepts_conflicts = settings.skip_conflicts || resumed_conflicts_through.is_some();
    if plan.report().conflict_count > 0 && !accepts_conflicts {
        return Err(UndoError::Conflicts { report: plan.report().to_string() }.into());
    }
    if !settings.dry_run {
        log.begin(range).await;
    }
    undo.run(plan, settings, context).await
}

/// The changes to undo, and where they come from.
struct SelectedChanges {
    plan: UndoPlan,
    range: Range,
    cluster: ClusterId,
}

/// Reads the range of `range_settings`, and all later binlogs up to `conflicts_through`. If that is `None`, uses
/// `settings.conflicts_through`, or else reads up to the newest binlog.
async fn read_changes(
    settings: &UndoSettings,
    range_settings: &RangeSettings,
    conflicts_through: Option<CommitTs>,
    context: &Context,
) -> Result<SelectedChanges, Error> {
    let checked_range = CheckedRange::open(range_settings).await?;
    let feed = &checked_range.feed;
    let through = conflicts_through
        .or(settings.conflicts_through)
        .unwrap_or_else(|| feed.newest_commit_ts())
        .max(checked_range.range.through);
    // If binlogs at the start are purged, `checked_range.range` begins later. Check from the requested start, so that
    // the report lists them as a gap.
    let after = checked_range.requested_range.after.min(checked_range.range.after);
    let (range, gaps) = feed.check(Range { after, through }, settings.range.allow_gaps)?;
    feed.wait_for_watermark(range.through).await?;
    let scope = UndoScope {
        range: checked_range.range,
        filter: settings.range.tables.clone(),
        transactions: settings.transactions.clone(),
        condition: settings.condition.clone(),
        undo_id: settings.undo_id.clone(),
        overwrite_conflicts: settings.overwrite_conflicts,
    };
    let mut undo = UndoBuilder::new(scope, settings.memory.clone());
    undo.report.source_flags = SourceFlags::new(&settings.range);
    undo.report.gaps = gaps;
    // A selected table may get another name later. So read all tables that had a selected name at any time.
    let selection = Selection { tables: settings.range.tables.clone(), ..Selection::default() };
    let mut reader = feed.open_selective_reader(range, TableFilter::default(), selection).await?;
    let read =
        read_events(range, &mut reader, "reading", context, |event| undo.add_event(event).map(|()| true));
    read.await.map_err(|error| match error {
        Error::Interrupted { .. } => UndoError::Signal.into(),
        error => error,
    })?;
    let unseen = undo.unseen_transactions.first().copied();
    let plan = undo.finish(range.through)?;
    let UndoReport { selected_changes, ddls, losses, .. } = plan.report();
    let is_empty = *selected_changes == 0 && ddls.is_empty() && losses.is_empty();
    match (&settings.undo_id, unseen.or(settings.transactions.first().copied().filter(|_| is_empty))) {
        (Some(id), _) if is_empty => Err(UndoError::Unknown { id: id.clone() }.into()),
        (None, Some(ts)) => Err(UndoError::UnknownTransaction { ts }.into()),
        _ => Ok(SelectedChanges { plan, range: checked_range.range, cluster: feed.cluster() }),
    }
}

#[cfg(test)]
pub(crate) mod tests;

//! `reparo undo`: undoes changes that the user selects by range, table, transaction or condition.
//!
//! Each affected row is reset to its values before the first selected change. Reparo also reads the
//! binlogs after the range. A row that changed again there is a conflict: the report lists it, and
//! by default the row is left unchanged. Every statement is guarded by the row's expected current
//! values, so it never overwrites a change that the binlogs do not show.
//!
//! `selector` and `builder` collect the changes, and `tables` follows later DDL. `history`, `rows`
//! and `plan` decide about each row. `script` writes the plan as SQL. `database` runs it: `parts`
//! cuts the plan into transactions, `part_writer` commits them, and `undo_table` saves the
//! progress.

mod builder;
mod conversions;
mod database;
mod dependents;
mod differences;
mod digest;
mod foreign_keys;
mod history;
mod part_check;
mod part_plan;
mod part_writer;
mod parts;
mod plan;
mod plan_size;
mod progress;
mod report;
mod row_ids;
mod row_writer;
mod rows;
mod script;
mod selector;
mod settings;
mod tables;
mod undo_table;
mod unique_values;

use binlog_catalog::{Event, TableFilter};
use binlog_range::{CheckedRange, RangeSettings, Selection};
use binlog_types::{ClusterId, Range};

use crate::advice::common_flags::CommonFlags;
use crate::bookkeeping::action_log::ActionLog;
use crate::context::Context;
use crate::error::Error;
use crate::error::undo::UndoError;
use crate::output::text;
use crate::reading::read_events::read_events;
use crate::selection::undo_options::UndoOptions;
use database::{Past, UndoInDatabase};
use dependents::DependentSearch;
use progress::nothing_changed;
use selector::Selector;

pub use builder::UndoBuilder;
pub use plan::UndoPlan;
pub use report::{Conflict, UndoReport};
pub(crate) use rows::changes_unique_key;
pub use script::write as write_undo_script;
pub use selector::UndoScope;
pub use settings::UndoSettings;
pub(crate) use tables::FollowedTables;

/// Reads the selected changes and all later ones, and plans the undo. Uses no database.
///
/// # Errors
/// [`Error`] if the binlogs cannot be read.
pub async fn plan_undo(settings: &UndoSettings, context: &Context) -> Result<UndoPlan, Error> {
    Ok(read_changes(settings, &settings.range, &Past::default(), context).await?.plan)
}

/// Reads the selected changes and all later ones. Then writes SQL that undoes the selected ones, or
/// undoes them in a database. Adds an entry to `log` before it changes the destination.
///
/// # Errors
/// [`Error`] if the binlogs cannot be read. An undo in a database always fails with an
/// [`UndoError`] that says what has changed. When writing a SQL script, conflicts are not errors:
/// they only appear in the report.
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
    let mut undo =
        Box::pin(UndoInDatabase::open(database, settings)).await.map_err(nothing_changed)?;
    let past = undo.past();
    let range_settings = undo.range(&settings.range);
    let selected = read_changes(settings, &range_settings, &past, context);
    let SelectedChanges { plan, range, cluster } =
        Box::pin(selected).await.map_err(|e| undo.explain(e))?;
    undo.compare_clusters(cluster, &settings.range.cluster.tls).await;
    // When resuming, the user already accepted the conflicts at the start of the interrupted run.
    let accepts_conflicts = settings.skip_conflicts || past.conflicts_through.is_some();
    if plan.report().conflict_count > 0 && !accepts_conflicts {
        return Err(UndoError::Conflicts { report: plan.report().to_string() }.into());
    }
    if !settings.dry_run {
        log.begin(range).await;
    }
    Box::pin(undo.run(plan, settings, context)).await
}

/// The changes to undo, and where they come from.
struct SelectedChanges {
    plan: UndoPlan,
    range: Range,
    cluster: ClusterId,
}

/// Reads the range of `range_settings`, and all later binlogs: as far as an interrupted run did, or
/// up to `settings.conflicts_through`, or else up to the newest one.
async fn read_changes(
    settings: &UndoSettings,
    range_settings: &RangeSettings,
    past: &Past,
    context: &Context,
) -> Result<SelectedChanges, Error> {
    let UndoOptions { by_column, with_dependents, .. } = context.undo;
    if past.has_first_digest && (by_column || with_dependents) {
        return Err(UndoError::PlanChanged.into());
    }
    // A dependent may have changed any table.
    let tables =
        if with_dependents { TableFilter::default() } else { settings.range.tables.clone() };
    let checked_range =
        CheckedRange::open(&RangeSettings { tables: tables.clone(), ..range_settings.clone() })
            .await?;
    let feed = &checked_range.feed;
    let through = past
        .conflicts_through
        .or(settings.conflicts_through)
        .unwrap_or_else(|| feed.newest_commit_ts())
        .max(checked_range.range.through);
    // If binlogs at the start are purged, `checked_range.range` begins later. Check from the
    // requested start, so that the report lists them as a gap.
    let after = checked_range.requested_range.after.min(checked_range.range.after);
    let (range, gaps) = feed.check(Range { after, through }, settings.range.allow_gaps)?;
    feed.wait_for_watermark(range.through).await?;
    let scope = || UndoScope {
        range: checked_range.range,
        filter: settings.range.tables.clone(),
        transactions: settings.transactions.clone(),
        condition: settings.condition.clone(),
        undo_id: settings.undo_id.clone(),
        overwrite_conflicts: settings.overwrite_conflicts,
    };
    let builder =
        if past.has_first_digest { UndoBuilder::with_net_changes } else { UndoBuilder::new };
    let mut undo = builder(scope(), settings.memory.clone());
    undo.rules.options = context.undo;
    undo.rules.skip_conflicts = settings.skip_conflicts;
    undo.selector.unseen_runs.clone_from(&past.earlier_runs);
    undo.report.common_flags = CommonFlags::of_report(&settings.range);
    undo.report.gaps = gaps;
    if with_dependents {
        let mut search = DependentSearch::new(
            Selector::new(scope(), &past.earlier_runs),
            by_column,
            settings.memory.max_bytes,
        );
        read(&checked_range, range, &tables, "looking for dependents", context, |event| {
            search.add_event(event)
        })
        .await?;
        undo.selector.dependents = search.finish();
    }
    read(&checked_range, range, &tables, "reading", context, |event| undo.add_event(event)).await?;
    let unseen = undo.unseen_transactions.first().copied();
    let plan = undo.finish(range.through, &context.masks)?;
    let UndoReport { selected_changes, ddls, losses, .. } = plan.report();
    let is_empty = *selected_changes == 0 && ddls.is_empty() && losses.is_empty();
    match (
        &settings.undo_id,
        unseen.or(settings.transactions.first().copied().filter(|_| is_empty)),
    ) {
        (Some(id), _) if is_empty => Err(UndoError::Unknown { id: id.clone() }.into()),
        (None, Some(ts)) => Err(UndoError::UnknownTransaction { ts }.into()),
        _ => Ok(SelectedChanges { plan, range: checked_range.range, cluster: feed.cluster() }),
    }
}

/// Reads the tables that had one of the selected names at any time, because a table may get another
/// name later.
async fn read(
    source: &CheckedRange,
    range: Range,
    tables: &TableFilter,
    verb: &'static str,
    context: &Context,
    mut each: impl FnMut(&Event) -> Result<(), Error>,
) -> Result<(), Error> {
    let selection = Selection { tables: tables.clone(), ..Selection::default() };
    let mut reader =
        source.feed.open_selective_reader(range, TableFilter::default(), selection).await?;
    match read_events(range, &mut reader, verb, context, |event| each(event).map(|()| true)).await {
        Err(Error::Interrupted { .. }) => Err(UndoError::Signal.into()),
        result => result.map(drop),
    }
}

#[cfg(test)]
pub(crate) mod tests;

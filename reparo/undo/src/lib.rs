//! `reparo undo`: undoes changes that the user selects by range, table, transaction or condition.
//!
//! This crate is internal: its items may change in any release.
//!
//! An undo has to reverse a mistake in a live database without losing the writes that followed it.
//! Each affected row is reset to its values before the first selected change. Reparo also reads the
//! binlogs after the range, and a row that was modified again there is a *conflict*: the report
//! lists it, and by default the row is left unchanged. Every statement is guarded by the row's
//! expected current values, like a compare-and-swap, so it never overwrites a change that the
//! binlogs do not show.
//!
//! The undo works on each row's net change instead of replaying transactions in reverse. Rows that
//! depend on each other, such as the old and the new row of a key update, form a *unit*, which is
//! undone completely or not at all. A row or unit that is not undone is *left*.
//!
//! `reading` feeds the binlogs to `planning`, which decides what to do with each row and unit.
//! `script` writes the plan as SQL, and `database` executes it. Both get their statements from
//! `sql`. `cascades` finds the rows that foreign key actions changed together with the selected
//! ones.

mod cascades;
mod database;
#[cfg(test)]
#[path = "../../../fuzz/drive.rs"]
mod drive;
mod next_command;
mod planning;
mod reading;
mod report;
mod script;
mod settings;
mod sql;
#[cfg(test)]
#[path = "../../../fuzz/text_row.rs"]
mod text_row;

use binlog_catalog::undo_marks::DDL_UNDO_PREFIX;
use binlog_error::Error;
use binlog_runner::{Context, text_output};
use binlog_selection::request::undo_options::UndoOptions;
use binlog_state_tables::action_log::ActionLog;

use database::progress::nothing_changed;
use database::{EarlierRun, UndoInDatabase};
use reading::{SelectedChanges, read_changes};

pub use cascades::Cascades;
pub use database::guarded_run::{GuardedRun, RunSettings};
pub use planning::builder::UndoBuilder;
pub use planning::given_changes::{EachChange, GivenChange, GivenChanges};
pub use planning::plan::UndoPlan;
pub use planning::rows::changes_unique_key;
pub use planning::selector::UndoScope;
pub use planning::tables::FollowedTables;
pub use report::{Conflict, UndoReport};
pub use script::write as write_undo_script;
pub use settings::{UndoSettings, undo_settings};
pub use sql::write_zone::WriteZone;

/// Reads the selected changes and all later ones, and plans the undo. Uses no database.
///
/// # Errors
/// [`Error`] if the binlogs cannot be read.
pub async fn plan_undo(
    settings: &UndoSettings,
    options: UndoOptions,
    context: &Context,
) -> Result<UndoPlan, Error> {
    Ok(Box::pin(read_changes(settings, options, &settings.range, &EarlierRun::default(), context))
        .await?
        .plan)
}

/// Reads the selected changes and all later ones, and then either writes a SQL script that undoes
/// the selected changes or undoes them in a database. Adds an entry to `log` before it modifies the
/// database.
///
/// # Errors
/// [`Error`] if the binlogs cannot be read. When an undo in a database fails, the error is always
/// an [`UndoError`](binlog_error::undo::UndoError) that says what has changed. When writing a
/// SQL script, conflicts are not errors: they only appear in the report.
pub async fn undo(
    settings: &UndoSettings,
    options: UndoOptions,
    context: &Context,
    log: &mut ActionLog,
) -> Result<UndoReport, Error> {
    if settings.undo_id.as_ref().is_some_and(|id| id.starts_with(DDL_UNDO_PREFIX)) {
        let text = "-of-undo cannot revert the undo of a DDL: its rows exist nowhere else";
        return Err(Error::Config(text.to_owned()));
    }
    let Some(database) = &settings.database else {
        let mut plan = plan_undo(settings, options, context).await?;
        if let Some(warning) = plan.size_warning() {
            tracing::warn!("{warning}");
        }
        if !settings.dry_run {
            let (mut out, name) = text_output::open(&settings.script_path)?;
            write_undo_script(&mut plan, &mut out, &name)?;
        }
        return Ok(plan.report().clone());
    };
    let mut undo = UndoInDatabase::open(database, settings).await.map_err(nothing_changed)?;
    let earlier_run = undo.earlier_run();
    let range_settings = undo.range(&settings.range);
    let selected =
        Box::pin(read_changes(settings, options, &range_settings, &earlier_run, context));
    let SelectedChanges { plan, range, cluster } = selected.await.map_err(|e| undo.explain(e))?;
    undo.compare_clusters(cluster, &settings.range.cluster.tls).await;
    // When resuming, the user already accepted the conflicts at the start of the interrupted run.
    let accepts_conflicts = settings.skip_conflicts || earlier_run.conflicts_through.is_some();
    if plan.report().conflict_count > 0 && !accepts_conflicts {
        return Err(undo.refuse_conflicts(plan.report().clone()).await);
    }
    if !settings.dry_run {
        log.begin(range).await;
    }
    Box::pin(undo.run(plan, settings, context)).await
}

#[cfg(test)]
mod tests;

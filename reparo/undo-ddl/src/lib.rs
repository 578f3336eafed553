//! `reparo undo -with-ddl`: undoes a DDL that removed rows or columns, while keeping everything
//! that has been written since. `docs/design/undo-ddl.md` explains each step.
//!
//! This crate is internal: its items may change in any release.
//!
//! The binlog of a DROP or TRUNCATE does not contain the removed data, and the application keeps
//! writing afterwards. The undo therefore recovers the old rows from another source into a staging
//! table, the *side table*, and merges them into the live table in batches. It uses only CREATE,
//! ALTER, INSERT and UPDATE on the live table, rather than swapping in a recovered table with
//! RENAME or FLASHBACK, which could leave a replica without the rows.
//!
//! 1. `search` finds the DDL, and `lineage` follows its tables through later DDLs.
//! 2. `old_rows` copies the lost data into a `side_table` next to each live table.
//! 3. `rows` or `columns` recreates what is missing, and moves the rows back in `batches`.
//! 4. `verdict` counts what remains in the side tables, for the `report`.
//!
//! `steps` runs the last three on the shared state in `run`. The `journal` persists the progress of
//! each table, so that an interrupted undo can resume.

mod batches;
mod binlogs;
mod columns;
mod copied_tables;
mod definition;
mod described;
mod join;
mod journal;
mod lineage;
mod old_rows;
mod placement;
mod report;
mod rescue_step;
mod rows;
mod run;
mod search;
mod server;
mod side_table;
mod steps;
#[cfg(test)]
mod tests;
mod verdict;
mod zone;

use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_hints::loss::ttl_warning;
use binlog_hints::missing_binlogs::without_allow_gaps;
use binlog_runner::Context;
use binlog_selection::request::undo_options::UndoOptions;
use binlog_sql_client::Destination;
use binlog_state_tables::action_log::ActionLog;
use binlog_undo::UndoSettings;

use self::journal::Stage;
use self::old_rows::OldRows;
use self::run::Run;
use self::server::Server;

pub use copied_tables::{discard_side_rows, hold_side_rows, read_copied_tables};
pub use described::parts;
pub use old_rows::OldRowVisitor;
pub use report::{DdlUndoReport, OldRowCount};
pub use rescue_step::{Goal, RescueStep};
pub use rows::{generated_id_column, orphan_sql};

/// Undoes the DDL that `settings.transactions` names. Adds an entry to `log` before it modifies the
/// database. Repeating the call resumes an interrupted undo, or retries the rows that are left.
///
/// # Errors
/// [`DdlUndoError::Incomplete`] or [`DdlUndoError::Signal`] if the database may have changed. After
/// any other error, it is unchanged.
pub async fn undo_ddl(
    settings: &UndoSettings,
    options: UndoOptions,
    context: &Context,
    log: &mut ActionLog,
) -> Result<DdlUndoReport, Error> {
    // Every step is crash-safe, so a signal may cancel the future at any point.
    tokio::select! {
        biased;
        () = context.stopped() => Err(DdlUndoError::Signal.into()),
        report = check_and_undo(settings, options, None, context, log) => {
            report.map_err(explained)
        }
    }
}

/// Like [`undo_ddl`], as a step of a rescue.
///
/// # Errors
/// As for `undo_ddl`.
pub async fn undo_ddl_in_rescue(
    settings: &UndoSettings,
    options: UndoOptions,
    step: &RescueStep,
    context: &Context,
) -> Result<DdlUndoReport, Error> {
    Box::pin(check_and_undo(settings, options, Some(step), context, &mut ActionLog::new(None)))
        .await
        .map_err(explained)
}

/// Calls `each` for the rows that a rescue step would copy into side tables, without changing
/// anything. Returns false if some rows are missing because only the undo itself can restore them.
///
/// # Errors
/// Any error from `each`, and the errors of a dry run.
pub async fn read_old_rows(
    settings: &UndoSettings,
    options: UndoOptions,
    context: &Context,
    each: OldRowVisitor<'_>,
) -> Result<bool, Error> {
    let step = RescueStep::default();
    let (mut run, _kept_versions) = begin(settings, options, Some(&step), context).await?;
    let tables = run.open_tables().await?;
    let mut old_rows = OldRows::choose(&mut run, &tables).await?;
    let mut has_all = true;
    for table in
        tables.iter().filter(|one| one.has_side_table() && one.entry.stage < Stage::Returning)
    {
        has_all &= old_rows.read(table, each).await?;
    }
    run.server.session.close().await;
    Ok(has_all)
}

/// Connects and finds the DDL. The second result is a guard that holds back TiKV's GC until it is
/// dropped.
async fn begin<'a>(
    settings: &'a UndoSettings,
    options: UndoOptions,
    rescue: Option<&'a RescueStep>,
    context: &'a Context,
) -> Result<(Run<'a>, impl Send + use<>), Error> {
    let (Some(Destination::MySql(address)), [id]) =
        (&settings.database, settings.transactions.as_slice())
    else {
        return Err(Error::Config("-with-ddl needs one -txn, and -into mysql://…".to_owned()));
    };
    let mut server = Server::connect(address).await?;
    let kept_versions = server.keep_versions(&settings.range.cluster).await?;
    if !settings.dry_run {
        server.lock().await?;
    }
    let found = search::find(&settings.range, *id).await?;
    server.compare_clusters(found.cluster, &settings.range.cluster).await;
    Ok((Run { rescue, ..Run::new(settings, options, context, server, found) }, kept_versions))
}

async fn check_and_undo(
    settings: &UndoSettings,
    options: UndoOptions,
    rescue: Option<&RescueStep>,
    context: &Context,
    log: &mut ActionLog,
) -> Result<DdlUndoReport, Error> {
    let (mut run, _kept_versions) = begin(settings, options, rescue, context).await?;
    let mut tables = run.open_tables().await?;

    let of_ttls = tables.iter().filter_map(|table| ttl_warning(&table.lineage.table));
    let of_policies = tables.iter().filter_map(placement::warning);
    for warning in of_ttls.chain(of_policies).chain(tables.iter().flat_map(columns::warnings)) {
        tracing::warn!("{warning}");
        run.report.warn(format!("NOTE: {warning}"));
    }
    zone::check_known(&mut run, &tables).await?;
    let old_rows = OldRows::choose(&mut run, &tables).await?;
    steps::check_account(&mut run, &tables, &old_rows).await?;
    if settings.dry_run {
        steps::show_plan(&mut run, &tables, old_rows).await?;
    } else {
        log.begin(run.report.range).await;
        steps::undo(&mut run, &mut tables, old_rows).await.map_err(incomplete)?;
    }
    run.server.session.close().await;
    Ok(run.report)
}

fn incomplete(error: Error) -> DdlUndoError {
    DdlUndoError::Incomplete { why: format!("{:#}", anyhow::Error::from(explained(error))) }
}

fn explained(error: Error) -> Error {
    let Error::Range(cause) = &error else { return error };
    without_allow_gaps(cause).map_or(error, Error::Config)
}

//! `reparo restore -full-backup`: loads a full backup, and then restores the binlogs after it.
//!
//! A new load starts only if none of the backup's tables exists downstream ([`decision`]).
//! Rerunning the command resumes an interrupted load.
//!
//! `plan` reads the backup and obtains that decision, and [`Load`] loads the rows. Only BR can load
//! its own backups, so `br` builds the command that the user must run.

mod br;
mod decision;
mod plan;

use binlog_error::Error;
use binlog_formats::backup::DumpForm;
use binlog_range::CheckedRange;
use binlog_runner::Context;
use binlog_runner::summary::Summary;
use binlog_sink::Doubts;
use binlog_snapshot::{Load, LoadTable};
use binlog_sql_client::Destination;
use binlog_state_tables::action_log::ActionLog;
use binlog_types::Range;

use self::decision::Decision;
use self::plan::LoadPlan;
use crate::restore::live::LiveDataCheck;
use crate::restore::plan::Plan;
use crate::restore::preflight::check_tables;
use crate::restore::run::restore;
use crate::restore::settings::RestoreSettings;
use crate::restore::table::RestoreTable;

/// Loads the configured full backup, unless it is already loaded, and then restores the range as
/// [`crate::restore::run::restore`] does. Adds an entry to `log` before modifying the downstream.
///
/// # Errors
/// As [`crate::restore::run::restore`]. After an error, the same command resumes the load.
pub async fn restore_with_backup(
    settings: &RestoreSettings,
    context: &Context,
    log: &mut ActionLog,
) -> Result<Summary, Error> {
    // Boxed, because drills and undos of DDLs would hold the state of a whole restore.
    let keeps_definitions = settings.range.source.may_lack_definitions();
    Box::pin(load_and_restore(settings, keeps_definitions, context, log)).await
}

/// Like [`restore_with_backup`], but the backup's tables keep their partitions and constraints
/// wherever the downstream supports them. A DDL undo reads its table definitions from tables loaded
/// this way.
///
/// # Errors
/// As [`restore_with_backup`].
pub async fn restore_with_original_definitions(
    settings: &RestoreSettings,
    context: &Context,
    log: &mut ActionLog,
) -> Result<Summary, Error> {
    Box::pin(load_and_restore(settings, true, context, log)).await
}

async fn load_and_restore(
    settings: &RestoreSettings,
    keeps_definitions: bool,
    context: &Context,
    log: &mut ActionLog,
) -> Result<Summary, Error> {
    let (Some(backup), Some(destination)) = (&settings.backup, settings.database()) else {
        return restore(settings, context, log).await;
    };
    settings.check_stop()?;
    let mut settings = settings.clone();
    let plan = LoadPlan::open(&settings, backup, destination).await?;
    tracing::info!("{}", plan.description());
    settings.loaded_tables = plan.table_names();
    let omissions = Doubts::default();
    if plan.must_load() {
        log.begin(check_range(&settings, context).await?).await;
        // `check_range` has logged these notes. Do not log them again.
        settings.range.bounds.notes.clear();
        let form = context.dump_form.clone();
        let loading =
            load(&settings, &plan, destination, form, keeps_definitions, omissions.clone());
        tokio::select! {
            loaded = loading => loaded?,
            () = context.stopped() => return Err(Error::LoadInterrupted),
        }
        settings.is_newly_loaded = true;
    }
    let mut summary = match restore(&settings, context, log).await {
        Err(Error::LiveDestination { rows }) if settings.is_newly_loaded => {
            let why = format!(
                "it is missing rows that the binlogs change, or has other values: {rows}. Was it \
                 made with --no-data, --where or --consistency none? Drop its databases in the \
                 downstream, and use a complete backup"
            );
            return Err(Error::CannotLoad { why });
        }
        restored => restored?,
    };
    summary.add_doubts(&omissions);
    let mut table = LoadTable::connect(destination).await?;
    table.forget().await?;
    table.close().await;
    Ok(summary)
}

/// Like [`crate::restore::plan::plan`], but also plans the load of the full backup.
///
/// # Errors
/// As [`crate::restore::plan::plan`].
pub async fn plan_with_backup(
    settings: &RestoreSettings,
    context: &Context,
) -> Result<Plan, Error> {
    let (Some(backup), Some(destination)) = (&settings.backup, settings.database()) else {
        return crate::restore::plan::plan(settings, context).await;
    };
    let load = LoadPlan::open(settings, backup, destination).await;
    let mut settings = settings.clone();
    if let Ok(load) = &load {
        settings.loaded_tables = load.table_names();
    }
    let mut plan = crate::restore::plan::plan(&settings, context).await?;
    match load {
        Ok(load) => plan.backup_lines.push(load.description()),
        Err(refusal) => plan.refusals.insert(0, refusal.to_string()),
    }
    Ok(plan)
}

/// Checks that the binlogs after the backup are complete, that they need no table which the backup
/// lacks, and that the destination is not the source. Runs before the load.
async fn check_range(settings: &RestoreSettings, context: &Context) -> Result<Range, Error> {
    let mut range = CheckedRange::open_unchecked(&settings.range).await?;
    LiveDataCheck::open(settings, &range, None).await?;
    let after = range.requested_range.after;
    range.check_and_wait(after, settings.range.allow_gaps).await?;
    if !range.range.is_empty() {
        check_tables(settings, &range, context).await?;
    }
    Ok(range.range)
}

/// Loads the backup while the destination is locked against other restores.
async fn load(
    settings: &RestoreSettings,
    plan: &LoadPlan,
    destination: &Destination,
    form: DumpForm,
    keeps_definitions: bool,
    omissions: Doubts,
) -> Result<(), Error> {
    let Some(backup) = &plan.backup else { return Ok(()) };
    let form = backup.complete_form(form).await?;
    let mut lock = RestoreTable::open(destination).await?;
    let mut table = LoadTable::connect(destination).await?;
    // Decide again under the lock, because another command may have loaded the backup in the
    // meantime.
    let decision = plan.decide(settings, &mut table).await?;
    if matches!(decision, Decision::Load | Decision::Resume) {
        if decision == Decision::Load {
            table.save_start(&plan.identity).await?;
        }
        let new_name = |name: &str| settings.range.renames.new_name(name).cloned();
        let workers = settings.workers;
        let compares_bytes = settings.source_compares_bytes().await?;
        let load = Load {
            backup,
            form,
            destination,
            new_name: &new_name,
            workers,
            compares_bytes,
            keeps_definitions,
            omissions,
        };
        lock.keep_lock_during(load.run(&mut table)).await?;
    }
    for file in &backup.files.unsupported_files {
        tracing::warn!("not loaded, because TiDB has no such objects: {file}");
    }
    table.close().await;
    lock.close().await;
    Ok(())
}

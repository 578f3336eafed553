//! Runs reparo as a process: handles the command line, the log, signals and the exit code. Writes
//! data to stdout, and messages to stderr.

use std::ffi::OsString;
use std::io::Write as _;
use std::process::ExitCode;

use binlog_cli::{
    EarlyExit, LogTo, error_text, init_terminal_logging, shutdown_signal, version_text,
};
use binlog_error::Error;
use binlog_error::undo::UndoError;
use binlog_hints::common_flags::CommonFlags;
use binlog_hints::flashback::{advice_for_losses, announce_flashback};
use binlog_inspect::{LookSummary, bytes_text};
use binlog_restore::{DrillReport, TableCopy, allow_if_harmless};
use binlog_runner::Context;
use binlog_runner::counts::RowCounts;
use binlog_runner::summary::Summary;
use binlog_selection::request::undo_options::UndoOptions;
use binlog_sql_client::Destination;
use binlog_state_tables::action_log::{ActionLog, ActionOutcome, last_entry};
use binlog_types::{CommitTs, Range, SystemClock, Ts, local_time};
use binlog_undo::{UndoReport, UndoSettings};
use binlog_undo_ddl::DdlUndoReport;

use crate::command::{Command, RESCUE};
use crate::hints;
use crate::programs::PROGRAM;
use crate::report_json::{activity_json, check_json};
use crate::report_output::ReportOutput;
use crate::settings::rescue::RescueTask;
use crate::settings::{LogSettings, RunOptions, Task};

/// The tracing target for messages that belong only in the log file. The terminal filters this
/// target out; see [`init_terminal_logging`].
const FILE_ONLY: &str = "reparo";

/// The crates whose info messages appear on a terminal. Other crates show only warnings and errors.
const VERBOSE_CRATES: [&str; 10] = [
    "binlog_reparo",
    "binlog_runner",
    "binlog_hints",
    "binlog_undo",
    "binlog_undo_ddl",
    "binlog_restore",
    "binlog_inspect",
    "binlog_snapshot",
    "binlog_net_changes",
    "binlog_range",
];

/// Runs one command, and returns the process's exit code. The code is 0 only if the command read
/// the whole range and found no problem. `args` excludes the program name.
pub fn main(args: Vec<OsString>) -> ExitCode {
    binlog_cli::prevent_core_dumps();
    binlog_cli::raise_open_files();
    let has_environment =
        std::env::vars_os().any(|(name, _)| name.to_string_lossy().starts_with(PROGRAM.env_prefix));
    if let Err(exit) = Command::check_help(&args, has_environment) {
        return exit.report(LogTo::Stderr);
    }
    let now = Ts::compose(SystemClock::handle().unix_millis(), 0);
    let env = |name: &str| std::env::var(name).ok();
    if args.first().is_some_and(|word| word == RESCUE) {
        // Ignore errors, because a rescue may still have to prompt for the password. The incident
        // ID determines the incident's members in any case.
        let last_entry = |live: &Destination| Ok(read_last_entry(live).unwrap_or_default());
        return match RescueTask::load(&args[1..], &env, &last_entry, now) {
            Ok(task) => exit_code(run_rescue(task), &args),
            Err(EarlyExit::Fatal { error, .. }) => exit_code(Err(anyhow::anyhow!(error)), &args),
            Err(exit) => exit_early(exit, &args),
        };
    }
    let (command, flags) = Command::split(args.clone());
    match Task::load_with_options(command, flags, env, &read_last_entry, now) {
        Ok((task, log, options)) => {
            exit_code(run(command, task, &log, &options).map(|()| ExitCode::SUCCESS), &args)
        }
        Err(exit) => exit_early(exit, &args),
    }
}

/// Reads the newest entry of the action log. The range depends on it, so it is read before the task
/// and its runtime exist.
fn read_last_entry(database: &Destination) -> Result<serde_json::Value, Error> {
    let read = || -> anyhow::Result<_> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Ok(runtime.block_on(last_entry(database))?)
    };
    read().map_err(|error| Error::Config(error_text(&error)))
}

fn exit_early(exit: EarlyExit, args: &[OsString]) -> ExitCode {
    let hints = match (&exit, hints::for_client_options(args)) {
        // The usage message would echo a `-pPASSWORD` argument.
        (EarlyExit::Usage(_), Some(hint)) => return EarlyExit::Usage(hint).report(LogTo::Stderr),
        (EarlyExit::Fatal { error, .. }, _) => hints::for_failure(args, error).collect(),
        (_, hint) => Vec::from_iter(hint),
    };
    let code = exit.report(LogTo::Stderr);
    for hint in hints {
        let _ = writeln!(std::io::stderr(), "{hint}");
    }
    code
}

fn exit_code(result: anyhow::Result<ExitCode>, args: &[OsString]) -> ExitCode {
    result.unwrap_or_else(|error| {
        let text = error_text(&error);
        // Print the hints first, because scripts expect the error on the last line.
        for hint in hints::for_failure(args, &text) {
            let _ = writeln!(std::io::stderr(), "{hint}");
        }
        let _ = writeln!(std::io::stderr(), "reparo failed: {text}");
        ExitCode::FAILURE
    })
}

fn run(
    command: Command,
    mut task: Task,
    log: &LogSettings,
    options: &RunOptions,
) -> anyhow::Result<()> {
    log.install()?;
    init_terminal_logging(&VERBOSE_CRATES, &log.log_level, &log.log_file, LogTo::Stderr)?;
    tracing::info!(
        target: FILE_ONLY,
        version = version_text().lines().next().unwrap_or_default(),
        "Welcome to Reparo"
    );
    if let Some(base) = options.time_base.as_ref().filter(|base| base.is_resumed) {
        writeln!(
            std::io::stderr(),
            "This command is unfinished, so its times count from its first run at {}. With \
             -restart, they count from now.",
            local_time(base.now)
        )?;
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let context = options.context();
    runtime.block_on(async {
        if command == Command::Restore
            && let Task::Restore(settings) | Task::Plan(settings) = &mut task
        {
            *settings = allow_if_harmless(settings).await?;
        }
        context.run_until(shutdown(), run_task(&task, log, options, &context)).await
    })
}

fn run_rescue(task: RescueTask) -> anyhow::Result<ExitCode> {
    let log = &task.log;
    log.install()?;
    // The reports contain what the user needs, and log output would bury them. With masks, keep
    // warnings, because they point out a mistyped mask.
    let is_quiet = log.log_file.is_empty() && log.log_level == "info";
    let quiet_level = if log.mask.is_empty() { "error" } else { "warn" };
    let level = if is_quiet { quiet_level } else { &log.log_level };
    init_terminal_logging(&VERBOSE_CRATES, level, &log.log_file, LogTo::Stderr)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let context = task.options.context();
    let succeeded = runtime.block_on(async {
        // Every step is crash-safe, so a signal may cancel it at any point.
        tokio::select! {
            result = crate::rescue::run(task, &context) => result,
            () = shutdown() => anyhow::bail!("stopped by a signal. The same command does the rest"),
        }
    })?;
    Ok(if succeeded { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Runs a task, and prints its report.
async fn run_task(
    task: &Task,
    log: &LogSettings,
    options: &RunOptions,
    context: &Context,
) -> anyhow::Result<()> {
    match task {
        Task::CopyTables(settings) => {
            let mut actions = ActionLog::new((!settings.dry_run).then_some(&settings.destination));
            let result = binlog_restore::copy_tables(settings, context, &mut actions).await;
            let copy = log_end(actions, result, copy_outcome).await?;
            writeln!(std::io::stderr(), "{}", copy.report)?;
            for doubt in &copy.imports {
                writeln!(std::io::stderr(), "IN DOUBT: {doubt}")?;
            }
            anyhow::ensure!(
                options.allow_doubts || copy.imports.is_empty(),
                "the copy is IN DOUBT, because it has the rows of a later import. Restore these \
                 tables from a full backup. -allow-doubts accepts such a copy"
            );
            anyhow::ensure!(
                options.allow_doubts || copy.narrowed_columns.is_empty(),
                "the copy is IN DOUBT, because a later ALTER may have rounded or cut {}. Take \
                 these values from a full backup. -allow-doubts accepts such a copy",
                copy.narrowed_columns.join(", ")
            );
        }
        Task::Backup(settings) => {
            let report = binlog_restore::backup(settings, &SystemClock::handle(), context).await?;
            writeln!(std::io::stderr(), "{report}")?;
        }
        Task::Restore(settings) => {
            settings.check_stop()?;
            announce_flashback(&settings.range, settings.range.bounds.through).await;
            let mut actions =
                ActionLog::new(settings.database()).with_time_base(options.time_base.clone());
            let result = binlog_restore::restore_with_backup(settings, context, &mut actions).await;
            let is_accepted = |summary: &Summary| {
                options.allow_doubts || summary.tables_in_doubt().next().is_none()
            };
            if result.as_ref().is_ok_and(|end| end.next_ddl.is_none() && is_accepted(end)) {
                actions.drop_time_base();
            }
            let summary = log_end(actions, result, restore_outcome).await?;
            // Use stderr, because stdout may carry the restored data.
            writeln!(std::io::stderr(), "{summary}")?;
            anyhow::ensure!(
                is_accepted(&summary),
                "the restore has ended, but the tables IN DOUBT may differ from the source. \
                 Restore them from a later full backup, or add -allow-doubts"
            );
        }
        Task::Undo(settings) if options.undo.with_ddl => {
            run_ddl_undo(settings, options.undo, context).await?
        }
        Task::Undo(settings) => run_undo(settings, options, context).await?,
        Task::Look(settings) => {
            let summary = binlog_inspect::look(settings, context).await?;
            let hint = match (summary.limit_reached, summary.shown) {
                (true, _) => "; there may be more (-limit)",
                (false, 0) => ": no change matches",
                _ => "",
            };
            let LookSummary { shown, read, bytes, .. } = summary;
            writeln!(
                std::io::stderr(),
                "{shown} of {read} changes shown{hint}{}",
                bytes_text(bytes)
            )?;
        }
        Task::Activity(settings) => {
            let mut output = ReportOutput::open(&log.format, &log.out)?;
            let activity = binlog_inspect::activity(settings, options.activity, context).await?;
            output.write(&activity, || activity_json(&activity, &context.masks))?;
            writeln!(std::io::stderr(), "done{}", bytes_text(activity.bytes))?;
        }
        Task::Diff(settings) => {
            let report = binlog_inspect::diff(settings, context).await?;
            writeln!(std::io::stderr(), "{report}")?;
        }
        Task::Check(settings) => {
            let mut output = ReportOutput::open(&log.format, &log.out)?;
            let report = binlog_restore::prove(settings, context).await?;
            output.write(&report, || check_json(&report))?;
            anyhow::ensure!(report.matches(), report.verdict());
        }
        Task::Actions(settings) => {
            let mut output = ReportOutput::open(&log.format, &log.out)?;
            let actions = crate::actions(settings).await?;
            if actions.is_empty() {
                writeln!(std::io::stderr(), "Reparo has changed nothing in this database yet.")?;
            }
            for action in actions {
                output.write(&action, || serde_json::json!(action))?;
            }
        }
        Task::Window(settings) => {
            let mut window = crate::window(settings).await?;
            window.source = CommonFlags::of_report(&settings.range, context).restore_flags();
            if settings.is_json {
                writeln!(std::io::stdout(), "{}", window.to_json())?;
            } else {
                writeln!(std::io::stdout(), "{window}")?;
            }
            anyhow::ensure!(window.reaches_present(), window.verdict());
        }
        Task::Drill(settings) => {
            let mut actions = ActionLog::new(settings.server.as_ref());
            let result = binlog_restore::drill(settings, context, &mut actions).await;
            let report = log_end(actions, result, drill_outcome).await?;
            writeln!(std::io::stdout(), "{report}")?;
            anyhow::ensure!(report.comparison.matches(), report.comparison.verdict());
        }
        Task::Plan(settings) => {
            let plan = binlog_restore::plan_with_backup(settings, context).await?;
            writeln!(std::io::stdout(), "{plan}")?;
            anyhow::ensure!(
                plan.refusals.is_empty(),
                "a restore with these settings would be refused, see the plan"
            );
        }
    }
    Ok(())
}

async fn run_undo(
    settings: &UndoSettings,
    options: &RunOptions,
    context: &Context,
) -> anyhow::Result<()> {
    let mut actions =
        ActionLog::new(settings.database.as_ref()).with_time_base(options.time_base.clone());
    let result = binlog_undo::undo(settings, options.undo, context, &mut actions).await;
    let is_unfinished = match &result {
        Ok(report) => !report.is_complete(),
        Err(Error::Undo(UndoError::NothingChanged { .. } | UndoError::Conflicts { .. })) => {
            options.time_base.as_ref().is_some_and(|base| base.is_resumed)
        }
        Err(_) => true,
    };
    if !is_unfinished {
        actions.drop_time_base();
    }
    let report = log_end(actions, result, undo_outcome).await?;
    writeln!(std::io::stderr(), "{report}")?;
    for line in advice_for_losses(&settings.range, &report.losses).await {
        writeln!(std::io::stderr(), "{line}")?;
    }
    anyhow::ensure!(
        report.is_complete(),
        "the undo is incomplete: see GAP, CANNOT UNDO, CASCADE and CONFLICT in the report. {}",
        report.outcome()
    );
    writeln!(std::io::stderr(), "{}", report.outcome())?;
    Ok(())
}

async fn run_ddl_undo(
    settings: &UndoSettings,
    options: UndoOptions,
    context: &Context,
) -> anyhow::Result<()> {
    let mut actions = ActionLog::new(settings.database.as_ref().filter(|_| !settings.dry_run));
    let result = binlog_undo_ddl::undo_ddl(settings, options, context, &mut actions).await;
    let report = log_end(actions, result, DdlUndoReport::action_outcome).await?;
    writeln!(std::io::stderr(), "{report}")?;
    anyhow::ensure!(
        report.is_complete(),
        "the undo is incomplete: see the report. {}",
        report.outcome()
    );
    writeln!(std::io::stderr(), "{}", report.outcome())?;
    Ok(())
}

/// Records the command's outcome in the action log, and passes `result` through.
async fn log_end<T>(
    log: ActionLog,
    result: Result<T, Error>,
    outcome: impl Fn(&T) -> ActionOutcome,
) -> anyhow::Result<T> {
    let result = result.map_err(anyhow::Error::new);
    if let Err(why) = log.end(result.as_ref().map(outcome)).await {
        writeln!(
            std::io::stderr(),
            "This command is missing in the action log of the database: {why}"
        )?;
    }
    result
}

fn restore_outcome(summary: &Summary) -> ActionOutcome {
    let detail = if !summary.gaps.is_empty() {
        "binlogs were missing, see -allow-gaps"
    } else if summary.tables_in_doubt().next().is_some() {
        "tables are in doubt"
    } else {
        ""
    };
    ActionOutcome { range: summary.range, rows: summary.counts.rows.total(), detail }
}

fn copy_outcome(TableCopy { report, narrowed_columns, imports }: &TableCopy) -> ActionOutcome {
    let range = Range { after: CommitTs::ZERO, through: report.moment.unwrap_or_default() };
    let rows = report.tables.iter().map(|table| table.rows).sum();
    let is_exact = narrowed_columns.is_empty() && imports.is_empty();
    let detail = if is_exact { "" } else { "tables are in doubt" };
    ActionOutcome { range, rows, detail }
}

fn drill_outcome(report: &DrillReport) -> ActionOutcome {
    let detail =
        if report.comparison.matches() { "" } else { "the restored rows differ from the binlogs" };
    ActionOutcome { range: report.comparison.summary.range, rows: report.rows, detail }
}

fn undo_outcome(report: &UndoReport) -> ActionOutcome {
    let detail =
        if report.is_complete() { "" } else { "some of the selected changes are not undone" };
    let rows = report.tables.values().map(RowCounts::total).sum();
    ActionOutcome { range: report.range, rows, detail }
}

async fn shutdown() {
    match shutdown_signal().await {
        Ok(name) => tracing::info!(target: FILE_ONLY, signal = name, "got signal to exit."),
        Err(error) => {
            tracing::warn!(%error, "cannot listen for signals; Ctrl-C may end reparo before it has \
                closed the downstream");
            std::future::pending::<()>().await;
        }
    }
}

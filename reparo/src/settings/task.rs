//! A command with all its settings.

use std::ffi::OsString;

use binlog_cli::EarlyExit;
use binlog_error::Error;
use binlog_inspect::{ActivitySettings, ChangeFormat, DiffSettings, LookSettings};
use binlog_restore::{
    BackupSettings, DestinationSettings, DrillSettings, ProveSettings, RestoreSettings,
    TableCopySettings,
};
use binlog_runner::text_output::Format;
use binlog_sql_client::Destination;
use binlog_state_tables::action_log::ActionsSettings;
use binlog_types::Ts;
use binlog_undo::UndoSettings;
use toml::Value;

use super::inheritance::inherited_flags;
use super::invocation::Invocation;
use super::log::LogSettings;
use super::output::{Env, Output};
use super::relative_times::{LastEntry, NO_LOG};
use super::run_options::RunOptions;
use super::values::{has_text, invalid, read};
use super::window::WindowSettings;
use super::{backup, drill, reports, restore, table_copy, undo};
use crate::command::Command;
use crate::flags::Flags;
use crate::report_output::is_json;

/// A command with all its settings.
#[derive(Debug)]
pub enum Task {
    /// Restore a range.
    Restore(RestoreSettings),
    /// Show what a restore would do.
    Plan(RestoreSettings),
    /// Copy tables from a running database as of a point in time.
    CopyTables(Box<TableCopySettings>),
    /// Back up a running database to files.
    Backup(Box<BackupSettings>),
    /// Undo changes.
    Undo(Box<UndoSettings>),
    /// Show the changes of rows.
    Look(LookSettings),
    /// Show what changed when.
    Activity(ActivitySettings),
    /// Show how rows differ between two points in time.
    Diff(DiffSettings),
    /// Verify a downstream against the binlogs.
    Check(ProveSettings),
    /// Show who changed a database with reparo.
    Actions(ActionsSettings),
    /// Show the time range that can be restored.
    Window(WindowSettings),
    /// Rehearse a restore.
    Drill(Box<DrillSettings>),
}

impl Task {
    /// Loads the settings of `command` from the arguments, the environment, the configuration file
    /// and the defaults. `now` supplies the date for times given without one.
    ///
    /// A task does not carry `-by-column`, `-with-dependents`, `-app-zone` or `-rate`; pass these
    /// to [`undo_with`](crate::undo_with). It cannot carry `-find`, `-changed` or `-with-ddl`
    /// either, and would behave differently without them, so these are errors.
    ///
    /// # Errors
    /// The text to print before exiting: the help, or an error in the settings.
    pub fn load(
        command: Command,
        args: impl IntoIterator<Item = OsString>,
        env: impl Fn(&str) -> Option<String>,
        now: Ts,
    ) -> Result<(Self, LogSettings), EarlyExit> {
        let (task, log, options) = Self::load_with_options(command, args, env, NO_LOG, now)?;
        if options.find.is_some() || options.changed.is_some() || options.undo.with_ddl {
            let text =
                "-find, -changed and -with-ddl work only in the program reparo, not in its library";
            return Err(EarlyExit::Usage(text.to_owned()));
        }
        Ok((task, log))
    }

    pub(crate) fn load_with_options(
        command: Command,
        args: impl IntoIterator<Item = OsString>,
        env: impl Fn(&str) -> Option<String>,
        last_entry: LastEntry,
        now: Ts,
    ) -> Result<(Self, LogSettings, RunOptions), EarlyExit> {
        let args: Vec<OsString> = args.into_iter().collect();
        let last_entry = if command.program().only_checks(&args) { NO_LOG } else { last_entry };
        let mut settings = None;
        let check = |values: &Value| {
            let loaded = Self::from_values(command, values, &env, last_entry, now);
            let task = loaded.and_then(|(task, options)| {
                let log: LogSettings = read(values)?;
                let has_masks = !log.masks()?.is_empty();
                if has_masks && matches!(&task, Task::Backup(settings) if !settings.dry_run) {
                    return invalid(
                        "-mask cannot hide columns in a backup, because a restore needs all \
                         values. Add -mask= to write them",
                    );
                }
                if has_masks && task.writes_sql() {
                    return invalid(
                        "-mask cannot hide columns in SQL: the statements would write hidden \
                         values into a database. Add -mask= to write all values, use -format text, \
                         json or csv, or change the database directly (-into)",
                    );
                }
                let mut inherited = inherited_flags(command.program(), &args, values, &env);
                inherited.server = task.undo_server();
                Ok((task, log, RunOptions { inherited, ..options }))
            });
            settings = Some(task.map_err(|error| error.to_string())?);
            Ok(())
        };
        command.program().load_checked(args.clone(), &env, check)?;
        Ok(settings.expect("`load_checked` has called `check`"))
    }

    fn from_values(
        command: Command,
        values: &Value,
        env: Env,
        last_entry: LastEntry,
        now: Ts,
    ) -> Result<(Self, RunOptions), Error> {
        if command == Command::Window {
            return Ok((
                Task::Window(WindowSettings::from_values(values, now)?),
                RunOptions::default(),
            ));
        }
        let flags: Flags = read(values)?;
        let mut options = RunOptions::new(command, &flags, env)?;
        let resumable = match command {
            Command::Undo => (!flags.with_ddl).then_some("undo"),
            Command::Restore | Command::RestoreWithBackup | Command::Plan => {
                (!has_text(&flags.live)).then_some("restore")
            }
            _ => None,
        };
        if let Some(name) = resumable {
            let database = || Output::new(&flags)?.database(env);
            options.time_base = flags.time_base(name, database, last_entry, now)?;
        }
        let now = options.time_base.as_ref().map_or(now, |base| base.now);
        Ok((Self::from_flags(command, flags, env, now)?, options))
    }

    /// Like [`Task::load`], but takes parsed flags. For `window`, the list of backups stays empty.
    #[doc(hidden)]
    pub fn from_flags(
        command: Command,
        mut flags: Flags,
        env: Env,
        now: Ts,
    ) -> Result<Self, Error> {
        // Ignore the output flags that this command does not accept. A shared configuration file
        // may set them for other commands.
        for (flag, _) in command.program().refused_flags() {
            match flag {
                "into" => flags.into.clear(),
                "live" => flags.live.clear(),
                "format" => flags.format.clear(),
                "out" => flags.out.clear(),
                _ => {}
            }
        }
        if command == Command::Backup {
            flags.default_live_server()?;
        }
        // A drill accepts `-live`, but does not use it.
        if command != Command::Drill {
            flags.select_live_database();
        }
        let mut is_json_report = false;
        if matches!(
            command,
            Command::Activity | Command::Check | Command::Actions | Command::Window
        ) {
            // For these commands, `-out` and `-format` apply to the report. `LogSettings` holds
            // them.
            flags.out.clear();
            is_json_report = is_json(&std::mem::take(&mut flags.format))?;
        }

        let invocation = &Invocation::new(flags, now)?;
        let is_restore =
            matches!(command, Command::Restore | Command::RestoreWithBackup | Command::Plan);
        // `continue` may come from the configuration file. Refuse it, because ignoring it would
        // silently read a range that the user does not expect.
        if invocation.flags.continue_last && !is_restore {
            return Err(Error::RestoreOnlyFlag("-continue"));
        }
        Ok(match command {
            Command::Restore | Command::RestoreWithBackup | Command::Plan => {
                Self::restore(command, invocation, env)?
            }
            Command::Backup => Task::Backup(Box::new(backup::settings(invocation, env)?)),
            Command::Undo => Task::Undo(Box::new(undo::settings(invocation, env)?)),
            Command::Look => Task::Look(reports::look(invocation, env)?),
            Command::Activity => Task::Activity(reports::activity(invocation)?),
            Command::Diff => Task::Diff(reports::diff(invocation, env)?),
            Command::Check => Task::Check(reports::check(invocation, env)?),
            Command::Actions => Task::Actions(reports::actions(invocation, env)?),
            Command::Drill => Task::Drill(Box::new(drill::settings(invocation, env, now)?)),
            Command::Window => Task::Window(WindowSettings {
                range: invocation.range()?,
                backups: Vec::new(),
                is_json: is_json_report,
            }),
        })
    }

    fn restore(command: Command, invocation: &Invocation, env: Env) -> Result<Self, Error> {
        let dry_run = invocation.flags.dry_run || command == Command::Plan;
        if has_text(&invocation.flags.live) {
            let settings = table_copy::settings(invocation, env)?;
            return Ok(Task::CopyTables(Box::new(TableCopySettings { dry_run, ..settings })));
        }
        let mut settings = restore::settings(invocation, env)?;
        // Without a subcommand, reparo loads no backup, and requires a stop position only when
        // writing to a database.
        if command == Command::RestoreWithBackup {
            settings.backup = invocation.flags.backup_to_load(invocation.flags.loaded);
            if !dry_run {
                settings.check_stop()?;
            }
        }
        Ok(if dry_run { Task::Plan(settings) } else { Task::Restore(settings) })
    }

    /// Returns the URL of an undo's database.
    fn undo_server(&self) -> Option<String> {
        let Task::Undo(settings) = self else { return None };
        match &settings.database {
            Some(Destination::MySql(server)) => Some(server.url()),
            _ => None,
        }
    }

    /// Whether the task outputs SQL statements that modify rows.
    fn writes_sql(&self) -> bool {
        match self {
            Task::Restore(RestoreSettings { destination, .. }) => {
                matches!(destination, DestinationSettings::Text { format: Format::Sql(_), .. })
            }
            Task::Undo(settings) => settings.database.is_none() && !settings.dry_run,
            Task::Backup(settings) => !settings.dry_run,
            Task::Look(LookSettings { format, .. }) | Task::Diff(DiffSettings { format, .. }) => {
                matches!(format, ChangeFormat::Text(Format::Sql(_)))
            }
            Task::Plan(_)
            | Task::CopyTables(_)
            | Task::Activity(_)
            | Task::Check(_)
            | Task::Actions(_)
            | Task::Window(_)
            | Task::Drill(_) => false,
        }
    }
}

#[cfg(test)]
#[path = "task_tests.rs"]
mod tests;

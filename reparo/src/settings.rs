//! Turns the command line into the settings of one command.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

use binlog_cli::EarlyExit;
use binlog_recovery::{
    ActionsSettings, ActivitySettings, BackupSettings, BackupToLoad, ChangeFormat, DestinationSettings,
    DiffSettings, DrillSettings, Error, FollowedKey, Format, LookSettings, Masks, MemoryLimits,
    ProveSettings, RestoreSettings, TableCopySettings, UndoSettings, parse_interval,
};
use binlog_types::{Ts, set_output_zone};
use serde::Deserialize;
use toml::Value;

use crate::command::Command;
use crate::common_flags;
use crate::flag_values::{
    ChangeFlags, DestinationFlags, MemoryFlags, RangeFlags, TableFlags, invalid, read_group, time_zone,
};
use crate::library::IS_CSV_FOR_SPREADSHEETS;
use crate::report_output::is_json;
use crate::run_options::RunOptions;
use crate::window_settings::WindowSettings;

/// A command with all its settings.
#[derive(Debug)]
pub enum Task {
    /// Restore a range.
    Restore(RestoreSettings),
    /// Show what a restore would do.
    Plan(RestoreSettings),
    /// Copy tables from a running database, as of a given moment.
    CopyTables(Box<TableCopySettings>),
    /// Copy a running database into files.
    Backup(Box<BackupSettings>),
    /// Undo changes.
    Undo(Box<UndoSettings>),
    /// Show the changes of rows.
    Look(LookSettings),
    /// Show what changed when.
    Activity(ActivitySettings),
    /// Show how rows differ between two moments.
    Diff(DiffSettings),
    /// Compare a destination with the binlogs.
    Check(ProveSettings),
    /// Show who changed a database with reparo.
    Actions(ActionsSettings),
    /// Show what can be restored.
    Window(WindowSettings),
    /// Rehearse a restore.
    Drill(Box<DrillSettings>),
}

/// Settings for logging and for the output of reports.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct LogSettings {
    /// A file. Empty: stderr.
    pub log_file: String,
    /// `debug`, `info`, `warn`, `error` or `fatal`.
    pub log_level: String,
    /// The time zone for displayed times. Empty: the system time zone.
    pub time_zone: String,
    /// The report format: `text` or `json`. Empty: text. Commands that write changes keep their format in their own
    /// settings.
    pub format: String,
    /// A new file for a report. Empty: stdout.
    pub out: PathBuf,
    /// The columns to hide, as `DB.TABLE.COLUMN`.
    pub mask: Vec<String>,
    /// New names of databases, as `OLD:NEW`.
    pub rename: Vec<String>,
}

impl LogSettings {
    /// Returns the columns to hide.
    ///
    /// # Errors
    /// [`Error::Config`] if a mask is not of the form `DB.TABLE.COLUMN`.
    pub(crate) fn masks(&self) -> Result<Masks, Error> {
        Masks::parse(&self.mask, &self.rename)
    }

    /// Sets the time zone, the masks and the kind of CSV for the whole process. Call this once, before reading any rows.
    ///
    /// # Errors
    /// [`Error::Config`] if the zone or a mask is invalid.
    pub fn install(&self) -> Result<(), Error> {
        set_output_zone(time_zone(&self.time_zone)?);
        self.masks()?.install();
        IS_CSV_FOR_SPREADSHEETS.store(self.format.trim() == "csv-excel", Ordering::Relaxed);
        Ok(())
    }
}

impl Task {
    /// Loads the settings of `command` from the arguments, the environment, the configuration file and the defaults.
    /// `now` supplies the date for times given without one.
    ///
    /// # Errors
    /// The text to print before exiting: the help, or an error in the settings.
    pub fn load(
        command: Command,
        args: impl IntoIterator<Item = OsString>,
        env: impl Fn(&str) -> Option<String>,
        now: Ts,
    ) -> Result<(Self, LogSettings), EarlyExit> {
        Self::load_with_options(command, args, env, now).map(|(task, log, _)| (task, log))
    }

    pub(crate) fn load_with_options(
        command: Command,
        args: impl IntoIterator<Item = OsString>,
        env: impl Fn(&str) -> Option<String>,
        now: Ts,
    ) -> Result<(Self, LogSettings, RunOptions), EarlyExit> {
        let mut settings = None;
        let read = |values: &Value| {
            let task = Self::from_values(command, values, &env, now).and_then(|task| {
                let log: LogSettings = read_group(values)?;
                let has_masks = !log.masks()?.is_empty();
                if has_masks && matches!(&task, Task::Backup(settings) if !settings.dry_run) {
                    return invalid(
                        "-mask cannot hide columns in a backup, because a restore needs all values. Add -mask= to write them",
                    );
                }
                if has_masks && task.writes_sql() {
                    return invalid(
                        "-mask cannot hide columns in SQL: the statements would write hidden values into a database. Add -mask= to write all values, \
                         use -format text, json or csv, or change the database directly (-into)",
                    );
                }
                Ok((task, log, RunOptions::from_values(values)?))
            });
            settings = Some(task.map_err(|error| error.to_string())?);
            Ok(())
        };
        command.program().load_checked(args, &env, read)?;
        Ok(settings.expect("`load_checked` has called `read`"))
    }

    fn from_values(
        command: Command,
        values: &Value,
        env: impl Fn(&str) -> Option<String>,
        now: Ts,
    ) -> Result<Self, Error> {
        if command == Command::Window {
            return WindowSettings::from_values(values, now).map(Task::Window);
        }
        let mut values = values.clone();
        if let Some(settings) = values.as_table_mut() {
            // Drop the common flags that this command refuses. A shared configuration file may set them for other
            // commands.
            for (flag, _) in command.program().refused_flags() {
                if matches!(flag, "into" | "format" | "out") {
                    settings.remove(flag);
                }
            }
            if matches!(command, Command::Activity | Command::Check | Command::Actions) {
                // For these commands, `out` and `format` apply to the report, and `LogSettings` reads them.
                settings.remove("out");
                let format = settings.remove("format");
                is_json(format.as_ref().and_then(Value::as_str).unwrap_or_default())?;
            }
        }
        let values = &common_flags::translate(&values, now)?;
        let (range, tables): (RangeFlags, TableFlags) = (read_group(values)?, read_group(values)?);
        let restores = matches!(command, Command::Restore | Command::RestoreWithBackup | Command::Plan);
        if range.continue_last && !restores {
            // The key may come from the configuration file. Ignoring it would silently read a different range.
            return Err(Error::RestoreOnlyFlag("-continue"));
        }
        let destination: DestinationFlags = read_group(values)?;
        Ok(match command {
            Command::Restore | Command::RestoreWithBackup | Command::Plan
                if crate::table_copy_flags::is_given(values) =>
            {
                let is_plan = command == Command::Plan;
                let settings = crate::table_copy_flags::settings(values, &range, &tables, &destination, env)?;
                let dry_run = settings.dry_run || is_plan;
                Task::CopyTables(Box::new(TableCopySettings { dry_run, ..settings }))
            }
            Command::Backup => {
                let settings = crate::backup_flags::settings(values, &range, &tables, &destination, env)?;
                Task::Backup(Box::new(settings))
            }
            Command::Restore | Command::RestoreWithBackup | Command::Plan => {
                let flags: RestoreFlags = read_group(values)?;
                let memory: MemoryFlags = read_group(values)?;
                let mut settings = flags.settings(&range, &tables, &destination, memory.limits()?, env)?;
                if command == Command::RestoreWithBackup {
                    settings.backup = flags.backup(&range);
                }
                if command == Command::Plan || flags.dry_run {
                    Task::Plan(settings)
                } else {
                    // Without a command, it depends on the destination whether a stop is needed.
                    if command == Command::RestoreWithBackup {
                        settings.check_stop()?;
                    }
                    Task::Restore(settings)
                }
            }
            Command::Undo => {
                let settings = crate::undo_flags::settings(values, &range, &tables, &destination, env)?;
                Task::Undo(Box::new(settings))
            }
            Command::Look => Task::Look(look(values, &range, &tables, &destination, env)?),
            Command::Activity => {
                let flags: ActivityFlags = read_group(values)?;
                Task::Activity(ActivitySettings {
                    range: range.range(&tables)?,
                    interval: parse_interval(&flags.by)?,
                    top: usize::try_from(flags.top).unwrap_or(0).max(1),
                    csv_path: flags.csv,
                    svg_path: flags.svg,
                })
            }
            Command::Window => Task::Window(WindowSettings::from_values(values, now)?),
            Command::Drill => {
                let server = database(&destination, env)?;
                Task::Drill(Box::new(crate::drill_flags::settings(values, &range, &tables, server, now)?))
            }
            Command::Diff => Task::Diff(diff(values, &range, &tables, &destination, env)?),
            Command::Check => {
                let memory: MemoryFlags = read_group(values)?;
                Task::Check(ProveSettings {
                    range: range.range(&tables)?,
                    destination: compared_database(&destination, env)?,
                    memory: memory.limits()?,
                })
            }
            Command::Actions => match database(&destination, env)? {
                Some(database) => Task::Actions(ActionsSettings { database }),
                None => {
                    return invalid(
                        "say whose action log to show: -into mysql://USER@HOST:PORT or sqlite:FILE. `binlogctl actions` shows that of the cluster",
                    );
                }
            },
        })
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

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct RestoreFlags {
    dry_run: bool,
    until_next_ddl: bool,
    restart: bool,
    overwrite_live: bool,
    old_collations: bool,
    txn_batch: i64,
    worker_count: i64,
    replay: bool,
    loaded: bool,
    backup_time_zone: String,
}

impl RestoreFlags {
    /// Returns the full backup to load before the restore.
    fn backup(&self, range: &RangeFlags) -> Option<BackupToLoad> {
        let path = range.bounds().full_backup;
        let (is_loaded, time_zone) = (self.loaded, self.backup_time_zone.clone());
        (!path.as_os_str().is_empty()).then_some(BackupToLoad { path, is_loaded, time_zone })
    }

    fn settings(
        &self,
        range: &RangeFlags,
        tables: &TableFlags,
        destination: &DestinationFlags,
        memory: MemoryLimits,
        env: impl Fn(&str) -> Option<String>,
    ) -> Result<RestoreSettings, Error> {
        let bounds = range.bounds();
        let start_flags = [
            range.continue_last,
            // A backup that has no TSO takes it from -after-tso.
            bounds.after_tso != 0 || !bounds.full_backup.as_os_str().is_empty(),
            bounds.start_tso != 0 || !bounds.start_datetime.trim().is_empty(),
        ];
        if start_flags.into_iter().filter(|given| *given).count() > 1 {
            return invalid(
                "-continue, -full-backup, -after-tso and -start (or -start-tso, -start-datetime) all set where the restore starts: give one of them",
            );
        }
        if range.continue_last && self.restart {
            return invalid(
                "-continue starts where the last restore ended, -restart starts anew: give one of them",
            );
        }
        let destination = destination.destination(env)?;
        let is_text = matches!(destination, DestinationSettings::Text { .. });
        if self.restart && is_text {
            return invalid("-restart needs a database as destination: text always starts anew");
        }
        if range.continue_last && is_text {
            return Err(Error::ContinueNeedsDatabase);
        }
        let positive = |number: i64| usize::try_from(number).ok().filter(|number| *number > 0);
        let (Some(workers), Some(batch_rows)) = (positive(self.worker_count), positive(self.txn_batch))
        else {
            return invalid("-txn-batch and -c must be at least 1");
        };
        Ok(RestoreSettings {
            range: range.range(tables)?,
            destination,
            has_stop: bounds.has_stop(),
            continue_last: range.continue_last,
            restart: self.restart,
            until_next_ddl: self.until_next_ddl,
            overwrite_live: self.overwrite_live,
            backup: None,
            loaded_tables: BTreeSet::new(),
            is_newly_loaded: false,
            old_collations: self.old_collations,
            replay: self.replay,
            memory,
            workers,
            batch_rows,
            tables_text: tables.describe(),
        })
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct LookFlags {
    key: String,
    limit: i64,
}

fn look(
    values: &Value,
    range: &RangeFlags,
    tables: &TableFlags,
    destination: &DestinationFlags,
    env: impl Fn(&str) -> Option<String>,
) -> Result<LookSettings, Error> {
    let (flags, changes): (LookFlags, ChangeFlags) = (read_group(values)?, read_group(values)?);
    let format = change_format(destination, env)?;
    let settings = LookSettings {
        range: range.range(tables)?,
        format,
        output_path: destination.dest_path.clone(),
        transactions: changes.transactions()?,
        condition: changes.condition()?,
        key: (!flags.key.is_empty()).then(|| FollowedKey::parse(&flags.key)),
        limit: match u64::try_from(flags.limit) {
            Ok(0) => u64::MAX,
            Ok(limit) => limit,
            Err(_) => return invalid("-limit must not be negative"),
        },
    };
    if let Some(key) = &settings.key {
        if !tables.names_tables() {
            return invalid("-key needs -table=DB.TABLE, the table of the row");
        }
        if settings.range.source.is_files() && !key.has_names() {
            return invalid(
                "binlog files do not tell which columns are a table's key: name them, for example -key=id=5 or -key=a=1,b=x",
            );
        }
    }
    Ok(settings)
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ActivityFlags {
    by: String,
    top: i64,
    csv: PathBuf,
    svg: PathBuf,
}

fn diff(
    values: &Value,
    range: &RangeFlags,
    tables: &TableFlags,
    destination: &DestinationFlags,
    env: impl Fn(&str) -> Option<String>,
) -> Result<DiffSettings, Error> {
    let memory: MemoryFlags = read_group(values)?;
    let settings = DiffSettings {
        range: range.range(tables)?,
        format: change_format(destination, env)?,
        output_path: destination.dest_path.clone(),
        memory: memory.limits()?,
    };
    if settings.range.source.is_files() {
        return invalid(
            "diff reads only from pumps: the binlog files of a drainer do not contain the keys of tables",
        );
    }
    Ok(settings)
}

/// Returns the output format for a command that only shows changes.
fn change_format(
    destination: &DestinationFlags,
    env: impl Fn(&str) -> Option<String>,
) -> Result<ChangeFormat, Error> {
    match destination.dest_type.as_str() {
        "print" => Ok(ChangeFormat::Description),
        "parquet" if destination.dest_path.as_os_str().is_empty() => {
            invalid("-format parquet writes many files: add -out DIR or -out s3://BUCKET/PREFIX")
        }
        "parquet" => Ok(ChangeFormat::Parquet),
        "json" | "csv" | "sql" => match destination.destination(env)? {
            DestinationSettings::Text { format, .. } => Ok(ChangeFormat::Text(format)),
            DestinationSettings::Database(_) => Ok(ChangeFormat::Description),
        },
        other => invalid(format!(
            "this command does not write to {other}: use -format with text, sql, json, csv or parquet"
        )),
    }
}

/// Returns the database that the flags name. None: the destination is text.
fn database(
    destination: &DestinationFlags,
    env: impl Fn(&str) -> Option<String>,
) -> Result<Option<binlog_database::Destination>, Error> {
    Ok(match destination.destination(env)? {
        DestinationSettings::Database(database) => Some(*database),
        DestinationSettings::Text { .. } => None,
    })
}

/// Returns the database that `check` compares. None: `check` only counts the changes.
fn compared_database(
    flags: &DestinationFlags,
    env: impl Fn(&str) -> Option<String>,
) -> Result<Option<binlog_database::Destination>, Error> {
    match (database(flags, env)?, flags.dest_type.as_str()) {
        (Some(database), _) => Ok(Some(database)),
        (None, "print") if flags.dest_path.as_os_str().is_empty() => Ok(None),
        (None, "print") => invalid(
            "-dest-path has no effect here: check writes to stdout, or to the file of -out. To compare an SQLite file, write -into sqlite:FILE",
        ),
        (None, _) => invalid(
            "check compares only databases (-into mysql://… or sqlite:FILE). Without -into, it prints counts and digests",
        ),
    }
}

#[cfg(test)]
#[path = "settings_tests.rs"]
mod tests;

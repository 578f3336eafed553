//! Determines the flags that a suggested command needs in order to run with the same settings as
//! the program that prints it.
//!
//! The printed command reads the same configuration file and environment, which may contain options
//! that contradict its flags or change its meaning. With `dest-type = "mysql"`, for example, an
//! undo would modify a database instead of writing a script. The command therefore resets such
//! options, as in `-dest-type=`.

use std::ffi::OsString;
use std::path::Path;

use binlog_cli::{Flag, Group, Program, absolute_path, shell_word, user_path};
use binlog_hints::common_flags::UNKNOWN_FILE;
use binlog_runner::inherited_flags::{InheritedFlag, InheritedFlags};
use toml::{Table, Value};

use super::output::Env;
use crate::command::shown_commands;
use crate::groups::{
    CHANGES, CONFLICTS, DDL, OLDER_NAMES, PARTS, RANGE, ROWS, SOURCE, TABLES, UPDATES, WINDOW,
};

/// Flags that control how binlogs are read and displayed. A printed command inherits their values.
const KEPT_FLAGS: [&str; 8] = [
    "temp-dir",
    "unknown-ddl",
    "allow-gaps",
    "old-collations",
    "archive-timezone",
    "memory",
    "time-zone",
    "mask",
];

/// Flags that control what a command does. They are reset to their defaults unless the command sets
/// them.
const RESET_GROUPS: [Group; 11] =
    [SOURCE, RANGE, WINDOW, TABLES, CHANGES, UPDATES, DDL, CONFLICTS, PARTS, ROWS, OLDER_NAMES];
const RESET_FLAGS: [&str; 12] = [
    "into",
    "format",
    "out",
    "csv",
    "svg",
    "dry-run",
    "rename",
    "live",
    "loaded",
    "restart",
    "until-next-ddl",
    "overwrite-live",
];

const DO_FILTERS: [&str; 2] = ["replicate-do-db", "replicate-do-table"];
const IGNORE_FILTERS: [&str; 2] = ["replicate-ignore-db", "replicate-ignore-table"];

/// Returns the flags for the commands that `program` prints. `values` is what it has read from
/// `args`, its configuration file and `env`.
#[doc(hidden)]
pub fn inherited_flags(
    program: &Program,
    args: &[OsString],
    values: &Value,
    env: Env,
) -> InheritedFlags {
    let running = Running {
        config_path: program.config_path(args),
        uses_filters: !program.refused_flags().any(|(name, _)| name == "table"),
        values,
        env,
    };
    let commands = shown_commands().into_iter();
    let flags = commands.flat_map(|(name, command)| running.flags_for(name, command.program()));
    InheritedFlags {
        flags: flags.collect(),
        file_selects_tables: running.uses_filters && running.has_any(&DO_FILTERS),
        server: None,
    }
}

/// The settings of the running program.
struct Running<'a> {
    config_path: Option<String>,
    /// `window` and the console ignore the filters in the file.
    uses_filters: bool,
    values: &'a Value,
    env: Env<'a>,
}

impl Running<'_> {
    fn flags_for(&self, command: &'static str, program: &Program) -> Vec<InheritedFlag> {
        let with_file = self.presets_with_file(program);
        let mut flags = Vec::new();
        if let Some(path) = self.printed_config_path(with_file.is_some()) {
            let text = format!("-config {}", shell_word(&path));
            flags.push(InheritedFlag { command, name: "config", text });
        }
        let presets = with_file.or_else(|| program.preset_values(None, self.env).ok());
        let presets = presets.unwrap_or_default();
        for (group, accepted) in program.accepted_groups() {
            for flag in accepted {
                let Some(value) = self.wanted_value(group, flag) else { continue };
                let preset = value_text(flag, presets.get(flag.key));
                if value != flag.default || preset != flag.default {
                    let text = flag_text(flag, &value);
                    flags.push(InheritedFlag { command, name: flag.name, text });
                }
            }
        }
        flags
    }

    /// Returns the values that `program` would take from the file and the environment, or `None` if
    /// it cannot use the file: a pipe has already been consumed, and `program` rejects unknown
    /// options.
    fn presets_with_file(&self, program: &Program) -> Option<Table> {
        let path = self.config_path.as_deref()?;
        let would_select_less = self.has_filters() && !self.uses_filters;
        if would_select_less || !Path::new(path).is_file() {
            return None;
        }
        program.preset_values(Some(path), self.env).ok()
    }

    fn printed_config_path(&self, can_use_file: bool) -> Option<String> {
        let path = self.config_path.as_deref()?;
        if can_use_file {
            return Some(absolute_text(path));
        }
        let needs_file =
            self.has_any(&["dest-db", "live-db"]) || (self.uses_filters && self.has_filters());
        needs_file.then(|| UNKNOWN_FILE.to_owned())
    }

    /// Returns the value that `flag` must have in a printed command, or `None` if any value will
    /// do.
    fn wanted_value(&self, group: &Group, flag: &Flag) -> Option<String> {
        let running_value = || value_text(flag, self.values.get(flag.key));
        match flag.name {
            // This option exists only in the configuration file.
            "" => None,
            "temp-dir" => Some(absolute_text(&running_value())),
            "defaults-file" => Some(printed_option_file(&running_value())),
            name if KEPT_FLAGS.contains(&name) => Some(running_value()),
            name => {
                let is_in_reset_group = RESET_GROUPS.iter().any(|reset| reset.title == group.title);
                (is_in_reset_group || RESET_FLAGS.contains(&name)).then(|| flag.default.to_owned())
            }
        }
    }

    fn has_filters(&self) -> bool {
        self.has_any(&DO_FILTERS) || self.has_any(&IGNORE_FILTERS)
    }

    fn has_any(&self, keys: &[&str]) -> bool {
        let mut values = keys.iter().filter_map(|key| self.values.get(key));
        values.any(|value| !value.as_array().is_some_and(Vec::is_empty))
    }
}

/// Returns the option file's path for a printed command, or a placeholder if it is not a regular
/// file, because another process cannot reread a pipe.
pub(super) fn printed_option_file(typed: &str) -> String {
    let path = user_path(typed);
    if typed.is_empty() || path.is_file() {
        path.display().to_string()
    } else {
        UNKNOWN_FILE.to_owned()
    }
}

fn absolute_text(path: &str) -> String {
    absolute_path(path.as_ref()).display().to_string()
}

/// Formats a value of `flag` for the command line.
fn value_text(flag: &Flag, value: Option<&Value>) -> String {
    match value {
        None => flag.default.to_owned(),
        Some(Value::String(text)) => text.clone(),
        Some(Value::Array(items)) => {
            items.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(",")
        }
        Some(other) => other.to_string(),
    }
}

fn flag_text(flag: &Flag, value: &str) -> String {
    let name = flag.name;
    match value {
        "" => format!("-{name}="),
        "true" if flag.is_switch() => format!("-{name}"),
        _ if flag.is_switch() => format!("-{name}=false"),
        _ => format!("-{name} {}", shell_word(value)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Command;

    /// Returns the flags that `running`, with this file, passes on to the command `printed`.
    fn passed_on(running: Command, file: &str, env: Env, printed: &str) -> String {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file").display().to_string();
        std::fs::write(&path, file).unwrap();
        let args = ["-config", &path, "-old-collations"].map(OsString::from);
        let values: Value = running.program().load(args.clone(), env).unwrap();
        let inherited = inherited_flags(running.program(), &args, &values, env);
        let flags = inherited.flags.into_iter().filter(|flag| flag.command == printed);
        let texts: Vec<String> = flags.map(|flag| flag.text).collect();
        texts.join(" ").replace(&path, "same")
    }

    #[test]
    fn the_task_of_the_file_and_the_environment_is_set_back() {
        let env = |name: &str| (name == "Reparo_OVERWRITE").then(|| "true".to_owned());
        let file = "by = '5s'\nstart-tso = 0\nstop-tso = 5\ndest-type = 'mysql'";
        assert_eq!(
            passed_on(Command::Activity, file, &env, "undo"),
            "-config same -overwrite=false -old-collations -stop-tso 0 -dest-type="
        );
    }

    #[test]
    fn a_file_that_does_not_fit_is_left_out_only_if_nothing_is_lost() {
        let for_restore = |running, file| passed_on(running, file, &|_| None, "restore");
        assert_eq!(for_restore(Command::Undo, "batch = 5"), "-old-collations");
        for (running, file) in [
            (Command::Undo, "batch = 5\ndest-db.password = 'a'"),
            (Command::Undo, "batch = 5\nreplicate-do-db = ['a']"),
            (Command::Window, "replicate-do-db = ['a']\ndest-db.password = 'a'"),
        ] {
            assert_eq!(for_restore(running, file), "-config FILE -old-collations", "{file}");
        }
    }
}

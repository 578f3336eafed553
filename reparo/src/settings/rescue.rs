//! The settings of `reparo rescue`.

use std::collections::BTreeSet;
use std::ffi::OsString;

use binlog_cli::{EarlyExit, shell_word};
use binlog_error::Error;
use binlog_rescue::{DEFAULT_BATCH_ROWS, GroupAnswers, RescueSettings};
use binlog_selection::request::settings::require_keys;
use binlog_sql_client::Destination;
use binlog_types::{CommitTs, Ts, relative_time};
use toml::Value;

use super::inheritance::{inherited_flags, printed_option_file};
use super::invocation::{Invocation, positive};
use super::log::LogSettings;
use super::output::Env;
use super::relative_times::{LastEntry, NO_LOG};
use super::run_options::RunOptions;
use super::values::{has_text, invalid, read, time_zone};
use crate::command::Command;
use crate::flags::Flags;
use crate::programs::RESCUE;
use crate::report_output::is_json;

/// Whether to run the plan.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Consent {
    Ask,
    Given,
    Withheld,
}

pub(crate) struct RescueTask {
    pub(crate) settings: RescueSettings,
    pub(crate) incidents: Vec<String>,
    pub(crate) reverts: Vec<String>,
    pub(crate) consent: Consent,
    pub(crate) log: LogSettings,
    pub(crate) options: RunOptions,
}

impl RescueTask {
    pub(crate) fn load(
        args: &[OsString],
        env: Env,
        last_entry: LastEntry,
        now: Ts,
    ) -> Result<Self, EarlyExit> {
        let last_entry = if RESCUE.only_checks(args) { NO_LOG } else { last_entry };
        let mut task = None;
        RESCUE.load_checked(args.to_vec(), env, |values: &Value| {
            task = Some(
                Self::from_values(args, values, env, last_entry, now)
                    .map_err(|error| error.to_string())?,
            );
            Ok(())
        })?;
        Ok(task.expect("`load_checked` has called the check"))
    }

    fn from_values(
        args: &[OsString],
        values: &Value,
        env: Env,
        last_entry: LastEntry,
        now: Ts,
    ) -> Result<Self, Error> {
        let mut flags: Flags = read(values)?;
        flags.default_live_server()?;
        let live = match flags.live.strip_prefix("sqlite:") {
            Some(file) => Some(Destination::Sqlite(file.into())),
            None => flags.live_server(env)?.map(Destination::MySql),
        };
        let Some(live) = live else {
            return invalid("name your TiDB: reparo rescue -live mysql://USER@HOST:PORT");
        };
        is_json(&std::mem::take(&mut flags.format))?;
        let answers = [&flags.counters, &flags.keep_newer, &flags.new_ids];
        let [incidents, reverts] = [&flags.incident, &flags.revert].map(|ids| {
            let ids = ids.split(',').map(str::trim).filter(|id| !id.is_empty());
            Vec::from_iter(ids.map(str::to_owned))
        });
        let choices = [&incidents, &flags.db, &flags.table, &flags.new_ids];
        if !reverts.is_empty() && choices.iter().any(|names| !names.is_empty()) {
            return invalid(
                "-revert reverses a whole rescue, so omit -incident, -db, -table and -new-ids",
            );
        }
        if incidents.is_empty()
            && reverts.is_empty()
            && (flags.yes || answers.iter().any(|names| !names.is_empty()))
        {
            return invalid(
                "-yes, -keep-newer, -counters and -new-ids need -incident. Without them, the \
                 command lists the incidents",
            );
        }
        if incidents.is_empty() && reverts.is_empty() && !flags.dismiss.is_empty() {
            return invalid(
                "-dismiss closes one incident, so it needs the -incident of its verdict",
            );
        }
        if reverts.is_empty() {
            flags.select_live_database();
        }
        if !flags.condition.is_empty() && flags.table.is_empty() {
            return invalid("-where needs -table, because an incident can have several tables");
        }
        if !flags.find.is_empty() && (!flags.condition.is_empty() || !reverts.is_empty()) {
            return invalid("-find lists the changes with a text, so leave out -where and -revert");
        }
        let answers = group_answers(&flags)?;
        if incidents.is_empty() && !answers.command("").is_empty() {
            return invalid("-also, -except and -as-of answer a plan, so they need its -incident");
        }
        if flags.batch == 0 {
            flags.batch = DEFAULT_BATCH_ROWS as i64;
        }
        let Some(batch_rows) = positive(flags.batch) else {
            return invalid("-batch must not be negative");
        };
        let mut options = RunOptions::new(Command::Undo, &flags, env)?;
        options.inherited = inherited_flags(&RESCUE, args, values, env);
        // The backup only supplies old rows. It does not set the start of the search.
        flags.full_backup.clear();
        flags.allow_gaps = false;

        let database = || Ok((!incidents.is_empty()).then(|| live.clone()));
        options.time_base = flags.time_base("rescue", database, last_entry, now)?;
        let now = options.time_base.as_ref().map_or(now, |base| base.now);
        let invocation = Invocation::new(flags, now)?;
        let flags = &invocation.flags;
        let range = invocation.range_with_optional_source()?;
        require_keys(&range, "rescue")?;
        let settings = RescueSettings {
            live,
            has_selection: !(flags.db.is_empty() && flags.table.is_empty())
                || range.bounds.after != CommitTs::ZERO
                || range.bounds.through.is_some(),
            shown_groups: positive(flags.groups),
            is_verbose: flags.v || flags.groups > 0,
            dismissed: Some(flags.dismiss.trim().to_lowercase()).filter(|text| !text.is_empty()),
            answers,
            range,
            has_source: invocation.has_source(),
            condition: invocation.request()?.condition,
            counters: flags.counters.clone(),
            keep_newer: flags.keep_newer.clone(),
            new_ids: flags.new_ids.clone(),
            batch_rows,
            undo: options.undo,
            memory: invocation.memory()?,
            command: printed_command(args, &[], &invocation, now)?,
            bare_command: printed_command(args, &CHOICES, &invocation, now)?,
        };
        let consent = match (flags.dry_run, flags.yes) {
            (true, _) => Consent::Withheld,
            (false, true) => Consent::Given,
            (false, false) => Consent::Ask,
        };
        Ok(RescueTask { settings, incidents, reverts, consent, log: read(values)?, options })
    }
}

fn group_answers(flags: &Flags) -> Result<GroupAnswers, Error> {
    if flags.as_of < 0 || flags.groups < 0 {
        return invalid("-as-of and -groups must not be negative");
    }
    let [also, except] = [&flags.also, &flags.except].map(|ids| {
        BTreeSet::from_iter(
            ids.iter().map(|id| id.trim().to_lowercase()).filter(|id| !id.is_empty()),
        )
    });
    if let Some(id) = also.intersection(&except).next() {
        return invalid(format!("-also and -except both name {id}: choose one"));
    }
    let as_of = (flags.as_of > 0).then_some(CommitTs::new(flags.as_of.cast_unsigned()));
    Ok(GroupAnswers { also, except, as_of })
}

/// The flags with a value that a printed command sets itself.
const PRINTED: [&str; 8] =
    ["dismiss", "incident", "revert", "stop", "also", "except", "as-of", "groups"];
/// The flags that select rows, or answer questions about them.
const CHOICES: [&str; 8] =
    ["find", "start", "db", "table", "where", "counters", "keep-newer", "new-ids"];

/// Like [`repeated_command`], but replaces the values that would mean something else later.
fn printed_command(
    args: &[OsString],
    left_out: &[&str],
    invocation: &Invocation,
    now: Ts,
) -> Result<String, Error> {
    let Invocation { flags, bounds, .. } = invocation;
    let zone = time_zone(&flags.time_zone)?;
    let mut fixed = Vec::new();
    if has_text(&flags.defaults_file) {
        fixed.push(("defaults-file", printed_option_file(&flags.defaults_file)));
    }
    for (name, typed) in [("start", &flags.start), ("start-datetime", &flags.start_datetime)] {
        if !left_out.contains(&name) && relative_time(typed, &zone, now).is_some() {
            fixed.push((name, bounds.start_datetime.clone()));
        }
    }
    let mut left_out = left_out.to_vec();
    left_out.extend(fixed.iter().map(|(name, _)| *name));
    let mut command = repeated_command(args, &left_out);
    for (name, value) in fixed {
        command += &format!(" -{name} {}", shell_word(&value));
    }
    Ok(command)
}

/// The command line without `left_out`, and without the flags that a printed command sets itself.
fn repeated_command(args: &[OsString], left_out: &[&str]) -> String {
    let mut words = vec!["reparo rescue".to_owned()];
    let mut args = args.iter().map(|word| word.to_string_lossy());
    while let Some(word) = args.next() {
        let flag = word.strip_prefix('-').unwrap_or_default().trim_start_matches('-');
        let name = flag.split('=').next().unwrap_or_default();
        let has_value = PRINTED.contains(&name) || left_out.contains(&name);
        if has_value && !flag.contains('=') {
            args.next();
        } else if !has_value && !matches!(name, "yes" | "dry-run") {
            words.push(shell_word(&word));
            // The text may look like a flag.
            if flag == "find" {
                words.extend(args.next().map(|text| shell_word(&text)));
            }
        }
    }
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_describes_no_other_command() {
        let help = RESCUE.help();
        for word in ["`restore`", "`activity`", "`backup`", "-with-ddl", "parquet"] {
            assert!(!help.contains(word), "{word}: {help}");
        }
        assert!(help.contains(&format!("Default: {DEFAULT_BATCH_ROWS}.")), "{help}");
    }

    fn settings(line: &str) -> RescueSettings {
        let args = Vec::from_iter(line.split(' ').map(OsString::from));
        let now = Ts::compose(1_546_355_220_000, 0);
        RescueTask::load(&args, &|_| None, NO_LOG, now).unwrap().settings
    }

    #[test]
    fn a_printed_command_has_a_fixed_start() {
        assert_eq!(
            settings("-start 2h -live u@h:1 -time-zone UTC").command,
            "reparo rescue -live u@h:1 -time-zone UTC -start 2019-01-01T13:07:00.000Z"
        );
    }

    #[test]
    fn the_database_of_the_url_never_widens_a_selection() {
        let databases = |line| settings(line).range.required_names.databases;
        assert_eq!(databases("-live u@h:1/shop"), ["shop"]);
        assert!(databases("-live u@h:1/shop -table shop.orders").is_empty());
        assert!(databases("-live u@h:1/shop -revert 7x1").is_empty());
    }

    #[test]
    fn a_printed_command_keeps_the_selection_but_not_the_consent() {
        let args = [
            "-live",
            "mysql://u@h:1",
            "--stop",
            "5",
            "-where",
            "id = 'yes'",
            "-incident=7x1",
            "-yes",
        ];
        let condition = shell_word("id = 'yes'");
        assert_eq!(
            repeated_command(&args.map(Into::into), &[]),
            format!("reparo rescue -live mysql://u@h:1 -where {condition}")
        );
    }
}

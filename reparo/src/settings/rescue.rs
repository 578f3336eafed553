//! The settings of `reparo rescue`.

use std::collections::BTreeSet;
use std::ffi::OsString;

use binlog_cli::{EarlyExit, shell_word};
use binlog_database::Destination;
use binlog_rescue::{DEFAULT_BATCH_ROWS, GroupAnswers, RescueSettings};
use binlog_task::Error;
use binlog_task::request::settings::require_keys;
use binlog_types::{CommitTs, Ts};
use toml::Value;

use super::inheritance::inherited_flags;
use super::invocation::{Invocation, positive};
use super::log::LogSettings;
use super::output::Env;
use super::run_options::RunOptions;
use super::values::{invalid, read};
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
    pub(crate) fn load(args: &[OsString], env: Env, now: Ts) -> Result<Self, EarlyExit> {
        let mut task = None;
        RESCUE.load_checked(args.to_vec(), env, |values: &Value| {
            task =
                Some(Self::from_values(args, values, env, now).map_err(|error| error.to_string())?);
            Ok(())
        })?;
        Ok(task.expect("`load_checked` has called the check"))
    }

    fn from_values(args: &[OsString], values: &Value, env: Env, now: Ts) -> Result<Self, Error> {
        let mut flags: Flags = read(values)?;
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
                "-revert takes a whole rescue back, so leave out -incident, -db, -table and -new-ids",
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
        // The backup has old rows. It does not set the start of the search.
        flags.full_backup.clear();
        flags.allow_gaps = false;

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
            command: repeated_command(args, &[]),
            bare_command: repeated_command(args, &CHOICES),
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
const PRINTED: [&str; 7] = ["incident", "revert", "stop", "also", "except", "as-of", "groups"];
/// The flags that select rows, or answer for them.
const CHOICES: [&str; 8] =
    ["find", "start", "db", "table", "where", "counters", "keep-newer", "new-ids"];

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

//! The settings of the read-only commands.

use binlog_error::Error;
use binlog_inspect::{ActivitySettings, DiffSettings, LookSettings, parse_interval};
use binlog_restore::ProveSettings;
use binlog_selection::request::Histogram;
use binlog_state_tables::action_log::ActionsSettings;

use super::invocation::{Invocation, positive};
use super::output::{Env, Kind};
use super::values::invalid;

pub(super) fn look(invocation: &Invocation, env: Env) -> Result<LookSettings, Error> {
    let Invocation { flags, output, .. } = invocation;
    let format = output.change_format(env)?;
    let range = invocation.range()?;
    let request = invocation.request()?;
    let limit = match u64::try_from(flags.limit) {
        Ok(0) => u64::MAX,
        Ok(limit) => limit,
        Err(_) => return invalid("-limit must not be negative"),
    };
    Ok(LookSettings {
        format,
        output_path: output.path.clone(),
        limit,
        ..binlog_inspect::look_settings(&request, range)?
    })
}

pub(super) fn activity(invocation: &Invocation) -> Result<ActivitySettings, Error> {
    let flags = &invocation.flags;
    let range = invocation.range()?;
    let histogram =
        Histogram { interval: parse_interval(&flags.by)?, top: positive(flags.top).unwrap_or(1) };
    Ok(ActivitySettings {
        csv_path: flags.csv.clone(),
        svg_path: flags.svg.clone(),
        ..binlog_inspect::activity_settings(histogram, range)
    })
}

pub(super) fn diff(invocation: &Invocation, env: Env) -> Result<DiffSettings, Error> {
    Ok(DiffSettings {
        range: invocation.range_with_keys("diff")?,
        format: invocation.output.change_format(env)?,
        output_path: invocation.output.path.clone(),
        memory: invocation.memory()?,
    })
}

pub(super) fn check(invocation: &Invocation, env: Env) -> Result<ProveSettings, Error> {
    let range = invocation.range()?;
    let output = &invocation.output;
    let destination = output.database(env)?;
    match output.kind {
        Kind::Text if output.has_path() => invalid(
            "-dest-path has no effect here: check writes to stdout, or to the file of -out. To \
             compare an SQLite file, write -into sqlite:FILE",
        ),
        Kind::Text | Kind::MySql | Kind::Sqlite => {
            Ok(ProveSettings { range, destination, memory: invocation.memory()? })
        }
        _ => invalid(
            "check compares only databases (-into mysql://… or sqlite:FILE). Without -into, it \
             prints counts and digests",
        ),
    }
}

pub(super) fn actions(invocation: &Invocation, env: Env) -> Result<ActionsSettings, Error> {
    match invocation.output.database(env)? {
        Some(database) => Ok(ActionsSettings { database }),
        None => invalid(
            "say whose action log to show: -into mysql://USER@HOST:PORT or sqlite:FILE. `binlogctl \
             actions` shows that of the cluster",
        ),
    }
}

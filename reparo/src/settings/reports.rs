//! The settings of the commands that only show something.

use binlog_recovery::{
    ActionsSettings, ActivitySettings, DiffSettings, Error, FollowedKey, LookSettings, ProveSettings,
    parse_interval,
};

use super::output::{Env, Kind};
use super::request::{Request, positive};
use super::values::invalid;

pub(super) fn look(request: &Request, env: Env) -> Result<LookSettings, Error> {
    let Request { flags, output, .. } = request;
    let format = output.change_format(env)?;
    let settings = LookSettings {
        range: request.range()?,
        format,
        output_path: output.path.clone(),
        transactions: flags.transactions()?,
        condition: flags.condition()?,
        key: (!flags.key.is_empty()).then(|| FollowedKey::parse(&flags.key)),
        limit: match u64::try_from(flags.limit) {
            Ok(0) => u64::MAX,
            Ok(limit) => limit,
            Err(_) => return invalid("-limit must not be negative"),
        },
    };
    if let Some(key) = &settings.key {
        if !flags.names_tables() {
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

pub(super) fn activity(request: &Request) -> Result<ActivitySettings, Error> {
    let flags = &request.flags;
    Ok(ActivitySettings {
        range: request.range()?,
        interval: parse_interval(&flags.by)?,
        top: positive(flags.top).unwrap_or(1),
        csv_path: flags.csv.clone(),
        svg_path: flags.svg.clone(),
    })
}

pub(super) fn diff(request: &Request, env: Env) -> Result<DiffSettings, Error> {
    Ok(DiffSettings {
        range: request.range_with_keys("diff")?,
        format: request.output.change_format(env)?,
        output_path: request.output.path.clone(),
        memory: request.memory()?,
    })
}

pub(super) fn check(request: &Request, env: Env) -> Result<ProveSettings, Error> {
    let (range, output) = (request.range()?, &request.output);
    let destination = output.database(env)?;
    match output.kind {
        Kind::Text if output.has_path() => invalid(
            "-dest-path has no effect here: check writes to stdout, or to the file of -out. To compare an SQLite file, write -into sqlite:FILE",
        ),
        Kind::Text | Kind::MySql | Kind::Sqlite => {
            Ok(ProveSettings { range, destination, memory: request.memory()? })
        }
        _ => invalid(
            "check compares only databases (-into mysql://… or sqlite:FILE). Without -into, it prints counts and digests",
        ),
    }
}

pub(super) fn actions(request: &Request, env: Env) -> Result<ActionsSettings, Error> {
    match request.output.database(env)? {
        Some(database) => Ok(ActionsSettings { database }),
        None => invalid(
            "say whose action log to show: -into mysql://USER@HOST:PORT or sqlite:FILE. `binlogctl actions` shows that of the cluster",
        ),
    }
}

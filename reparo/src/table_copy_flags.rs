//! Reads the flags of `reparo restore -live`.

use binlog_database::{Destination, MySqlDestination};
use binlog_range::RequiredNames;
use binlog_recovery::{DestinationSettings, Error, TableCopySettings};
use serde::Deserialize;
use toml::Value;

use crate::common_flags::server_of_url;
use crate::flag_values::{DestinationFlags, MemoryFlags, RangeFlags, TableFlags, invalid, read_group};

/// The environment variable with the password for `-live`. If it is unset, the destination's password is used.
const LIVE_PASSWORD_VARIABLE: &str = "Reparo_LIVE_DB_PASSWORD";

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct TableCopyFlags {
    live: String,
    dry_run: bool,
    until_next_ddl: bool,
    replay: bool,
    overwrite_live: bool,
    txn_batch: i64,
    worker_count: i64,
}

/// Whether the command is `restore -live`.
pub(crate) fn is_given(values: &Value) -> bool {
    values.get("live").and_then(Value::as_str).is_some_and(|live| !live.trim().is_empty())
}

/// Returns the running database that `-live` names.
///
/// # Errors
/// [`Error::Config`] if `url` is empty or malformed.
pub(crate) fn live_server(
    url: &str,
    destination: &DestinationFlags,
    env: impl Fn(&str) -> Option<String>,
) -> Result<MySqlDestination, Error> {
    let Some(server) = url.trim().strip_prefix("mysql://") else {
        return invalid("name the database to read: -live mysql://USER@HOST:PORT");
    };
    let (user, address) = server_of_url("live", url, server)?;
    destination.server(user, address, LIVE_PASSWORD_VARIABLE, env)
}

/// Turns the flags into settings.
///
/// # Errors
/// [`Error::Config`] if flags are missing or have no effect with `-live`. [`Error::NoStop`] if the moment is missing.
pub(crate) fn settings(
    values: &Value,
    range: &RangeFlags,
    tables: &TableFlags,
    destination: &DestinationFlags,
    env: impl Fn(&str) -> Option<String>,
) -> Result<TableCopySettings, Error> {
    let (flags, memory): (TableCopyFlags, MemoryFlags) = (read_group(values)?, read_group(values)?);
    let refused = [
        (range.bounds().has_start(), "a start (-start, -full-backup, …)"),
        (range.continue_last, "-continue"),
        (flags.until_next_ddl, "-until-next-ddl"),
        (flags.replay, "-replay"),
        (flags.overwrite_live, "-overwrite-live"),
    ];
    if let Some((_, flag)) = refused.into_iter().find(|(is_given, _)| *is_given) {
        return invalid(format!("-live starts with the present rows, so it does not work with {flag}"));
    }
    if !range.bounds().has_stop() {
        return Err(Error::NoStop);
    }
    let range_settings = range.range_with_optional_source(tables)?;
    if range_settings.source.is_files() {
        return invalid(
            "-live needs the binlogs of pumps: the binlog files of a drainer do not contain the keys of tables",
        );
    }
    if range_settings.required_names == RequiredNames::default() {
        return invalid(
            "-live needs the tables to copy: -table shop.orders, or -db shop for a whole database",
        );
    }
    let live = live_server(&flags.live, destination, &env)?;
    let has_output = destination.dest_type != "print" || !destination.dest_path.as_os_str().is_empty();
    let copies_into = match destination.destination(env)? {
        DestinationSettings::Database(database) => *database,
        DestinationSettings::Text { .. } if !has_output && !range_settings.renames.is_empty() => {
            Destination::MySql(live.clone())
        }
        DestinationSettings::Text { .. } => {
            return invalid(
                "-live writes only into databases. Add -rename shop:shop_restored to copy into another database of the same server, or -into mysql://… or \
                 sqlite:FILE",
            );
        }
    };
    let positive = |number: i64| usize::try_from(number).ok().filter(|number| *number > 0);
    let (Some(workers), Some(batch_rows)) = (positive(flags.worker_count), positive(flags.txn_batch)) else {
        return invalid("-txn-batch and -c must be at least 1");
    };
    Ok(TableCopySettings {
        live,
        range: range_settings,
        tables_text: tables.describe().trim_start_matches(", ").to_owned(),
        destination: copies_into,
        dry_run: flags.dry_run,
        memory: memory.limits()?,
        workers,
        batch_rows,
    })
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use binlog_types::Ts;

    use super::*;
    use crate::command::Command;
    use crate::settings::Task;

    fn load(args: &[&str]) -> Result<TableCopySettings, String> {
        let env = |name: &str| (name == LIVE_PASSWORD_VARIABLE).then(|| "secret".to_owned());
        let args = ["-live=mysql://me@db:4000", "-before=latest"].iter().chain(args).map(OsString::from);
        match Task::load(Command::Restore, args, env, Ts::MAX) {
            Ok((Task::CopyTables(settings), _)) => Ok(*settings),
            other => Err(format!("{other:?}")),
        }
    }

    #[test]
    fn a_copy_goes_to_the_same_server_only_under_a_new_name() {
        let same = load(&["-table=shop.orders", "-rename=shop:old"]).unwrap();
        let Destination::MySql(server) = &same.destination else { panic!("{same:?}") };
        assert_eq!((server, server.password.as_str()), (&same.live, "secret"));
        let file = load(&["-table=shop.orders", "-into=sqlite:a.db"]).unwrap();
        assert!(matches!(file.destination, Destination::Sqlite(_)));
        for (args, reason) in [
            (&["-table=shop.orders"][..], "add -rename"),
            (&["-table=shop.orders", "-rename=shop:old", "-format=json"], "only into databases"),
            (&["-rename=shop:old"], "-table shop.orders"),
            (&["-table=shop.orders", "-rename=shop:old", "-full-backup=x"], "does not work with"),
            (&["-table=shop.orders", "-rename=shop:old", "-replay"], "-replay"),
        ] {
            let error = load(args).unwrap_err();
            assert!(error.to_lowercase().contains(reason), "{args:?}: {error}");
        }
    }
}

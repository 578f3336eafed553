//! The settings of `reparo restore -live`.

use binlog_error::Error;
use binlog_range::RequiredNames;
use binlog_restore::{DestinationSettings, TableCopySettings};
use binlog_sql_client::Destination;

use super::invocation::Invocation;
use super::output::{Env, Kind};
use super::values::invalid;

/// Turns the flags into settings.
///
/// # Errors
/// [`Error::Config`] if flags are missing or have no effect with `-live`. [`Error::NoStop`] if the
/// point in time is missing.
pub(super) fn settings(invocation: &Invocation, env: Env) -> Result<TableCopySettings, Error> {
    let Invocation { flags, output, .. } = invocation;
    let refused = [
        (invocation.bounds.has_start(), "a start (-start, -full-backup, …)"),
        (flags.continue_last, "-continue"),
        (flags.until_next_ddl, "-until-next-ddl"),
        (flags.replay, "-replay"),
        (flags.overwrite_live, "-overwrite-live"),
    ];
    if let Some((_, flag)) = refused.into_iter().find(|(is_given, _)| *is_given) {
        return invalid(format!(
            "-live starts with the present rows, so it does not work with {flag}"
        ));
    }
    if !invocation.bounds.has_stop() {
        return Err(Error::NoStop);
    }
    let range_settings = invocation.range_with_optional_source()?;
    if range_settings.source.is_files() {
        return invalid(
            "-live needs the binlogs of pumps: the binlog files of a drainer do not contain the \
             keys of tables",
        );
    }
    if range_settings.required_names == RequiredNames::default() {
        return invalid(
            "-live needs the tables to copy: -table shop.orders, or -db shop for a whole database",
        );
    }
    let live = output.live_server(&flags.live, env)?;
    let has_output = output.kind != Kind::Text || output.has_path();
    let copies_into = match output.destination(env)? {
        DestinationSettings::Database(database) => *database,
        DestinationSettings::Text { .. } if !has_output && !range_settings.renames.is_empty() => {
            Destination::MySql(live.clone())
        }
        DestinationSettings::Text { .. } => {
            return invalid(
                "-live writes only into databases. Add -rename shop:shop_restored to copy into \
                 another database of the same server, or -into mysql://… or sqlite:FILE",
            );
        }
    };
    let (workers, batch_rows) = invocation.workers_and_batch_rows()?;
    Ok(TableCopySettings {
        live,
        range: range_settings,
        tables_text: flags.tables().describe().trim_start_matches(", ").to_owned(),
        destination: copies_into,
        dry_run: flags.dry_run,
        memory: invocation.memory()?,
        workers,
        batch_rows,
    })
}

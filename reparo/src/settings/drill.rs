//! The settings of `reparo drill`.

use binlog_error::Error;
use binlog_restore::DrillSettings;
use binlog_sql_client::Destination;
use binlog_types::{Ts, parse_retention};

use super::invocation::{Invocation, positive};
use super::output::Env;
use super::values::invalid;

/// The length of the range, if the user gives neither a length nor a start.
const DEFAULT_LENGTH: &str = "3h";

pub(super) fn settings(invocation: &Invocation, env: Env, now: Ts) -> Result<DrillSettings, Error> {
    let Invocation { flags, bounds, output, .. } = invocation;
    let server = output.database(env)?;
    if bounds.has_start() && !flags.last.is_empty() {
        return invalid(
            "-last and -start, -after-tso or -full-backup all set the start: give one of them",
        );
    }
    let last = if flags.last.is_empty() { DEFAULT_LENGTH } else { &flags.last };
    let length = parse_retention(last).map_err(|error| Error::Config(format!("-last: {error}")))?;
    let backup = invocation.flags.backup_to_load(false);
    if matches!(server, Some(Destination::Sqlite(_))) {
        return invalid(
            "drill makes a temporary SQLite file by itself: leave out -into, or name a server",
        );
    }
    if backup.is_some() && server.is_none() {
        return invalid(
            "drill loads a full backup only into a server: add -into mysql://USER@HOST:PORT",
        );
    }
    Ok(DrillSettings {
        range: invocation.range_with_keys("drill")?,
        length: (!bounds.has_start()).then_some(length),
        backup,
        server,
        memory: invocation.memory()?,
        workers: positive(flags.worker_count).unwrap_or(1),
        metrics_path: flags.metrics.clone(),
        now,
    })
}

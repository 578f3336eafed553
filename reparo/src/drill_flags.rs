//! Reads the flags of `reparo drill`.

use std::path::PathBuf;

use binlog_database::Destination;
use binlog_recovery::{BackupToLoad, DrillSettings, Error};
use binlog_types::{Ts, parse_retention};
use serde::Deserialize;
use toml::Value;

use crate::flag_values::{MemoryFlags, RangeFlags, TableFlags, invalid, read_group};

/// The length of the range, if the user gives neither a length nor a start.
const DEFAULT_LENGTH: &str = "3h";

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct DrillFlags {
    last: String,
    metrics: PathBuf,
    worker_count: i64,
    backup_time_zone: String,
}

pub(crate) fn settings(
    values: &Value,
    range: &RangeFlags,
    tables: &TableFlags,
    server: Option<Destination>,
    now: Ts,
) -> Result<DrillSettings, Error> {
    let (flags, memory): (DrillFlags, MemoryFlags) = (read_group(values)?, read_group(values)?);
    let bounds = range.bounds();
    if bounds.has_start() && !flags.last.is_empty() {
        return invalid("-last and -start, -after-tso or -full-backup all set the start: give one of them");
    }
    let last = if flags.last.is_empty() { DEFAULT_LENGTH } else { &flags.last };
    let length = parse_retention(last).map_err(|error| Error::Config(format!("-last: {error}")))?;
    let backup = (!bounds.full_backup.as_os_str().is_empty()).then(|| BackupToLoad {
        path: bounds.full_backup.clone(),
        is_loaded: false,
        time_zone: flags.backup_time_zone.clone(),
    });
    if matches!(server, Some(Destination::Sqlite(_))) {
        return invalid("drill makes a temporary SQLite file by itself: leave out -into, or name a server");
    }
    if backup.is_some() && server.is_none() {
        return invalid("drill loads a full backup only into a server: add -into mysql://USER@HOST:PORT");
    }
    let settings = DrillSettings {
        range: range.range(tables)?,
        length: (!bounds.has_start()).then_some(length),
        backup,
        server,
        memory: memory.limits()?,
        workers: usize::try_from(flags.worker_count).unwrap_or(0).max(1),
        metrics_path: flags.metrics,
        now,
    };
    if settings.range.source.is_files() {
        return invalid(
            "drill reads only from pumps: the binlog files of a drainer do not contain the keys of tables",
        );
    }
    Ok(settings)
}

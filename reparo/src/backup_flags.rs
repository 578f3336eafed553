//! Reads the flags of `reparo backup`.

use binlog_bucket::Location;
use binlog_recovery::{BackupSettings, Error};
use serde::Deserialize;
use toml::Value;

use crate::flag_values::{DestinationFlags, RangeFlags, TableFlags, invalid, read_group};
use crate::table_copy_flags::live_server;

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct BackupFlags {
    live: String,
    dry_run: bool,
    worker_count: i64,
}

/// Turns the flags into settings.
///
/// # Errors
/// [`Error::Config`] if `-live` or `-out` is missing.
pub(crate) fn settings(
    values: &Value,
    range: &RangeFlags,
    tables: &TableFlags,
    destination: &DestinationFlags,
    env: impl Fn(&str) -> Option<String>,
) -> Result<BackupSettings, Error> {
    let flags: BackupFlags = read_group(values)?;
    let live = live_server(&flags.live, destination, env)?;
    if destination.dest_path.as_os_str().is_empty() {
        return invalid("backup needs a new directory: -out DIR");
    }
    let Some(connections) = usize::try_from(flags.worker_count).ok().filter(|count| *count > 0) else {
        return invalid("-c must be at least 1");
    };
    Ok(BackupSettings {
        live,
        range: range.range_with_optional_source(tables)?,
        tables_text: match tables.describe().trim_start_matches(", ") {
            "" => "all databases".to_owned(),
            selected => selected.to_owned(),
        },
        directory: Location::new(&destination.dest_path).map_err(|error| Error::Config(error.to_string()))?,
        dry_run: flags.dry_run,
        connections,
    })
}

//! The settings of `reparo backup`.

use binlog_error::Error;
use binlog_object_store::Location;
use binlog_restore::BackupSettings;

use super::invocation::{Invocation, positive};
use super::output::Env;
use super::values::invalid;

/// Turns the flags into settings.
///
/// # Errors
/// [`Error::Config`] if `-live` or `-out` is missing.
pub(super) fn settings(invocation: &Invocation, env: Env) -> Result<BackupSettings, Error> {
    let Invocation { flags, output, .. } = invocation;
    let live = output.live_server(&flags.live, env)?;
    if !output.has_path() {
        return invalid("backup needs a new directory: -out DIR");
    }
    let Some(connections) = positive(flags.worker_count) else {
        return invalid("-c must be at least 1");
    };
    Ok(BackupSettings {
        live,
        range: invocation.range_with_optional_source()?,
        tables_text: match flags.tables().describe().trim_start_matches(", ") {
            "" => "all databases".to_owned(),
            selected => selected.to_owned(),
        },
        directory: Location::new(&output.path).map_err(|error| Error::Config(error.to_string()))?,
        dry_run: flags.dry_run,
        connections,
    })
}

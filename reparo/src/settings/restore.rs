//! The settings of a restore.

use std::collections::BTreeSet;

use binlog_error::Error;
use binlog_restore::{DestinationSettings, RestoreSettings};

use super::invocation::Invocation;
use super::output::Env;
use super::values::invalid;

pub(super) fn settings(invocation: &Invocation, env: Env) -> Result<RestoreSettings, Error> {
    let Invocation { flags, bounds, output, .. } = invocation;
    let has_backup = !bounds.full_backup.as_os_str().is_empty();
    let start_flags = [
        flags.continue_last,
        // These count as one start, because -after-tso supplies the TSO if the backup has none.
        bounds.after_tso != 0 || has_backup,
        // A backup overrides an earlier -start. `Bounds::resolve` refuses a later -start.
        (bounds.start_tso != 0 || !bounds.start_datetime.trim().is_empty()) && !has_backup,
    ];
    if start_flags.into_iter().filter(|given| *given).count() > 1 {
        return invalid(
            "-continue, -full-backup, -after-tso and -start (or -start-tso, -start-datetime) all \
             set where the restore starts: give one of them",
        );
    }
    if flags.continue_last && flags.restart {
        return invalid(
            "-continue starts where the last restore ended, -restart starts over: give one of \
             them",
        );
    }
    let destination = output.destination(env)?;
    let is_text = matches!(destination, DestinationSettings::Text { .. });
    if flags.restart && is_text {
        return invalid("-restart needs a database as destination: text always starts over");
    }
    if flags.continue_last && is_text {
        return Err(Error::ContinueNeedsDatabase);
    }
    let (workers, batch_rows) = invocation.workers_and_batch_rows()?;
    Ok(RestoreSettings {
        range: invocation.range()?,
        destination,
        has_stop: bounds.has_stop(),
        continue_last: flags.continue_last,
        restart: flags.restart,
        until_next_ddl: flags.until_next_ddl,
        overwrite_live: flags.overwrite_live,
        backup: None,
        loaded_tables: BTreeSet::new(),
        is_newly_loaded: false,
        old_collations: flags.old_collations,
        replay: flags.replay,
        memory: invocation.memory()?,
        workers,
        batch_rows,
        tables_text: flags.tables().describe(),
    })
}

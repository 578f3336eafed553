//! The settings of `reparo undo`.

use std::num::NonZeroU32;

use binlog_recovery::{Error, UndoOptions, UndoRequest, UndoSettings, parse_seen_tso};

use super::invocation::Invocation;
use super::output::{Env, Kind};
use super::values::invalid;
use crate::flags::Flags;

/// Turns the flags into settings.
///
/// # Errors
/// [`Error::Config`] if flags contradict each other, or if an undo in a database has no start,
/// `-txn` or `-where`.
pub(super) fn settings(invocation: &Invocation, env: Env) -> Result<UndoSettings, Error> {
    let Invocation { flags, output, .. } = invocation;
    let database = match output.kind {
        Kind::Text | Kind::Sql => None,
        Kind::MySql => output.database(env)?,
        _ => {
            return invalid(format!(
                "undo does not support {}: write SQL (without -into and -format), or change a \
                 MySQL, MariaDB or TiDB database (-into mysql://…)",
                output.name
            ));
        }
    };
    let Ok(batch_rows) = usize::try_from(flags.batch) else {
        return invalid("-batch must not be negative");
    };
    if database.is_none() && batch_rows > 0 {
        return invalid("-batch needs a database (-into mysql://…): a script is one transaction");
    }
    if database.is_none() && !flags.of_undo.is_empty() {
        return invalid(
            "-of-undo needs a database (-into mysql://…), as in the command that the undo printed",
        );
    }
    let range = invocation.range_with_keys("undo")?;
    let mut request = invocation.request()?;
    request.undo = UndoRequest {
        // `UndoSettings` ignores these options. The function `options` parses them for the context.
        options: UndoOptions::default(),
        overwrite_conflicts: flags.overwrite,
        skip_conflicts: flags.leave_conflicts,
        conflicts_through: parse_seen_tso(flags.seen_tso)?,
        batch_rows: Some(batch_rows).filter(|rows| *rows > 0),
        undo_id: Some(flags.of_undo.clone()).filter(|id| !id.is_empty()),
    };
    let settings = UndoSettings {
        database,
        script_path: output.path.clone(),
        dry_run: flags.dry_run,
        restart: flags.restart,
        ..request.undo_settings(range, invocation.memory()?)
    };
    let selects_all = settings.transactions.is_empty() && settings.condition.is_none();
    if settings.database.is_some() && !invocation.bounds.has_start() && selects_all {
        return invalid(
            "undo in a database needs a start (-start or -full-backup), -txn or -where. Without \
             them, it would undo all binlogs there are. To check the undo first, add -dry-run, or \
             write it as SQL (without -into)",
        );
    }
    Ok(settings)
}

/// Parses and checks `-by-column`, `-with-dependents` and `-rate`.
pub(super) fn options(flags: &Flags) -> Result<UndoOptions, Error> {
    let Ok(rate) = u32::try_from(flags.rate) else {
        return invalid(format!("-rate must be from 0 to {} rows a second", u32::MAX));
    };
    if rate > 0 && flags.batch == 0 {
        return invalid(
            "-rate needs -into and -batch: one slow transaction would only hold its locks for \
             longer",
        );
    }
    if flags.with_dependents && flags.overwrite {
        return invalid(
            "-with-dependents takes later transactions back as a whole, -overwrite only in the \
             selected rows: give one of them",
        );
    }
    let mut options = UndoOptions::default();
    options.by_column = flags.by_column;
    options.with_dependents = flags.with_dependents;
    options.rows_per_second = NonZeroU32::new(rate);
    Ok(options)
}

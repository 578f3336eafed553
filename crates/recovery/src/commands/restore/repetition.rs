//! Keeps a restore that is complete from running again.
//!
//! A restore that is killed after its last commit has not said that it is complete, so its user
//! repeats the command. A second run would double the rows of keyless tables. But the user may also
//! have emptied the destination. So the destination decides.

use binlog_database::error_class::{MISSING_OBJECT, server_code};
use binlog_range::CheckedRange;
use binlog_types::CommitTs;

use crate::commands::prove::{ProveSettings, TableComparison, prove};
use crate::commands::restore::settings::RestoreSettings;
use crate::commands::restore::state::RestoreState;
use crate::context::Context;
use crate::error::Error;

/// What the summary says about a restore that [`resume_if_repeated`] has resumed.
pub(super) const REPETITION_NOTE: &str = "note: the destination had the result of an earlier run, \
    so nothing was written twice; -restart runs it all again";

/// If the destination still has the result of the same restore, lets this run resume at its end. It
/// then restores only what the range has gained since. Returns whether it does.
///
/// # Errors
/// [`Error::AlreadyRestored`] if the destination does not tell.
pub(super) async fn resume_if_repeated(
    state: &mut RestoreState,
    settings: &RestoreSettings,
    range: &CheckedRange,
    context: &Context,
) -> Result<bool, Error> {
    let Some(end) = state.end_of_same_restore(settings, range) else { return Ok(false) };
    tracing::info!(
        "this restore was completed before; checking whether the destination still has its result"
    );
    if state.restore_table.keep_lock_during(Box::pin(has_result(settings, end, context))).await? {
        state.reopen();
        return Ok(true);
    }
    tracing::warn!(
        "this restore was completed before, and runs again: rows of keyless tables are duplicated \
         unless the tables are empty; -continue would start where it ended"
    );
    Ok(false)
}

async fn has_result(
    settings: &RestoreSettings,
    end: CommitTs,
    context: &Context,
) -> Result<bool, Error> {
    let mut range = settings.range.clone();
    range.bounds.through = Some(end);
    // They are logged already.
    range.bounds.notes.clear();
    let check = ProveSettings {
        range,
        destination: settings.database().cloned(),
        memory: settings.memory.clone(),
    };
    let report = match Box::pin(prove(&check, context)).await {
        // For example, a table was loaded again, and lacks a column that the range adds.
        Err(Error::Sink { source, .. }) if lacks_object(&source) => return Ok(false),
        report => report?,
    };
    let tables = || report.comparisons.iter().flat_map(|tables| tables.values());
    if !tables().all(TableComparison::matches) {
        return Ok(false);
    }
    if report.uncompared_rows > 0 {
        return Err(Error::AlreadyRestored { why: report.notes.join("; ") });
    }
    let has_rows = tables().any(|table| table.expected_rows > 0);
    // A second exchange of a partition, or swap of two names, would take the first one back.
    if !has_rows && report.summary.counts.ddls > 0 {
        return Err(Error::AlreadyRestored {
            why: "no row shows whether its DDL has run".to_owned(),
        });
    }
    Ok(has_rows)
}

fn lacks_object(error: &binlog_sink::Error) -> bool {
    let binlog_sink::Error::Database(error) = error else { return false };
    server_code(error.cause()).is_some_and(|code| MISSING_OBJECT.contains(&code))
}

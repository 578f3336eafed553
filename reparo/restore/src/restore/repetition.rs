//! Prevents a completed restore from running again.
//!
//! A restore that is killed after its last commit never reports success, so the user reruns the
//! command, and a second run would duplicate the rows of keyless tables. However, the user may also
//! have emptied the downstream deliberately. Reparo distinguishes the two cases by checking whether
//! the restored rows are present.

use binlog_error::Error;
use binlog_range::CheckedRange;
use binlog_runner::Context;
use binlog_sql_client::error_class::{MISSING_OBJECT, server_code};
use binlog_types::CommitTs;

use crate::check::{ProveSettings, TableComparison, prove};
use crate::restore::settings::RestoreSettings;
use crate::restore::state::RestoreState;

/// The summary's note for a restore that [`resume_if_repeated`] has resumed.
pub(super) const REPETITION_NOTE: &str = "note: the downstream had the result of an earlier run, \
    so nothing was written twice; -restart runs it all again";

/// Resumes at the end of an identical, completed restore, if the destination still has its rows.
/// This run then applies only the binlogs that have arrived since. Returns whether it resumes.
///
/// # Errors
/// [`Error::AlreadyRestored`] if the rows cannot show whether the earlier result is still there.
pub(super) async fn resume_if_repeated(
    state: &mut RestoreState,
    settings: &RestoreSettings,
    range: &CheckedRange,
    context: &Context,
) -> Result<bool, Error> {
    let Some(end) = state.end_of_same_restore(settings, range) else { return Ok(false) };
    tracing::info!(
        "this restore was completed before; checking whether the downstream still has its result"
    );
    if state.restore_table.keep_lock_during(is_still_restored(settings, end, context)).await? {
        state.treat_as_interrupted();
        return Ok(true);
    }
    tracing::warn!(
        "this restore was completed before, and runs again: rows of keyless tables are duplicated \
         unless the tables are empty; -continue would start where it ended"
    );
    Ok(false)
}

/// Whether the destination matches the binlogs up to `end`.
async fn is_still_restored(
    settings: &RestoreSettings,
    end: CommitTs,
    context: &Context,
) -> Result<bool, Error> {
    let mut range = settings.range.clone();
    range.bounds.through = Some(end);
    // The restore has already logged these notes.
    range.bounds.notes.clear();
    let check = ProveSettings {
        range,
        destination: settings.database().cloned(),
        memory: settings.memory.clone(),
    };
    let report = match prove(&check, context).await {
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
    // Repeating a DDL is not safe: a second EXCHANGE PARTITION, or a second swap of two table
    // names, would revert the first.
    if !has_rows && report.summary.counts.ddls > 0 {
        return Err(Error::AlreadyRestored {
            why: "no row shows whether its DDL has run".to_owned(),
        });
    }
    Ok(has_rows)
}

/// Whether the server reports a missing object, such as a table or a column.
fn lacks_object(error: &binlog_sink::Error) -> bool {
    let binlog_sink::Error::Database(error) = error else { return false };
    server_code(error.cause()).is_some_and(|code| MISSING_OBJECT.contains(&code))
}

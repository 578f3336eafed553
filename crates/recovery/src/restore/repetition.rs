//! Keeps a restore that is complete from running again.
//!
//! A restore that is killed after its last commit has not said that it is complete, so its user repeats the command. A
//! second run would double the rows of keyless tables. But the user may also have emptied the destination. So the
//! destination decides.

use crate::context::Context;
use crate::error::Error;
use crate::prove::{ProveSettings, TableComparison, prove};
use crate::restore::settings::RestoreSettings;
use crate::summary::Summary;

/// Returns the summary of the earlier run, if the destination still has its result. `None`: the restore must run.
///
/// # Errors
/// [`Error::AlreadyRestored`] if the destination does not tell.
pub(super) async fn earlier_result(
    settings: &RestoreSettings,
    context: &Context,
) -> Result<Option<Summary>, Error> {
    tracing::info!(
        "this restore was completed before; checking whether the destination still has its result"
    );
    let mut range = settings.range.clone();
    // They are logged already.
    range.bounds.notes.clear();
    let check =
        ProveSettings { range, destination: settings.database().cloned(), memory: settings.memory.clone() };
    let report = Box::pin(prove(&check, context)).await?;
    let tables = || report.comparisons.iter().flat_map(|tables| tables.values());
    let matches = tables().all(TableComparison::matches);
    if matches && report.uncompared_rows > 0 {
        return Err(Error::AlreadyRestored { why: report.notes.join("; ") });
    }
    if !matches || tables().all(|table| table.expected_rows == 0) {
        tracing::warn!(
            "this restore was completed before, and runs again: rows of keyless tables are duplicated unless the tables are empty; \
             -continue would start where it ended"
        );
        return Ok(None);
    }
    let mut summary = report.summary;
    summary.counts = Default::default();
    summary.resumed_after = Some(summary.range.through);
    summary.notes.push(
        "note: the destination has the result of this restore, so nothing was written; -restart runs it again".to_owned(),
    );
    Ok(Some(summary))
}

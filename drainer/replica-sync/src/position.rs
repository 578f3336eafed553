//! Pauses replication at a position at which a downstream table must be identical to the upstream
//! snapshot, so that a consistency check or a row repair can compare the two.

use std::time::Duration;

use binlog_catalog::TableRef;
use binlog_catalog::names::QualifiedName;
use binlog_snapshot::SnapshotReader;
use binlog_types::CommitTs;
use binlog_upstream::{Failure, GcHold};
use tokio::time::timeout;

use super::access::Access;
use crate::context::Context;
use crate::pause::Pause;

/// How long TiKV's GC stays held while a blocked replication grants no pause.
const MAX_BLOCKED_HOLD: Duration = Duration::from_secs(60);

/// A replication pause beyond whose position no earlier run of the drainer has applied anything.
pub(super) struct ExactPause {
    pub(super) pause: Pause,
    /// Keeps the source readable at the position of the pause.
    pub(super) versions: GcHold,
}

/// Waits until the replication has reached `earliest`, the start of this run, and versions that
/// the source still has. Returns a hold at a position that the replication has reached.
pub(super) async fn reach(access: &Access, earliest: CommitTs) -> Result<GcHold, Failure> {
    let wanted = earliest.max(access.started_at).max(access.context.replication.applied_through());
    let versions = access.keep_versions(wanted).await?;
    access.wait_until_applied(versions.at()).await?;
    Ok(versions)
}

/// Pauses the replication at `earliest` or later. Waits for as long as the destination blocks the
/// replication, as a backup may do for hours.
pub(super) async fn pause(access: &Access, earliest: CommitTs) -> Result<ExactPause, Failure> {
    loop {
        let versions = reach(access, earliest).await?;
        let mut request = std::pin::pin!(access.shared_pause());
        if let Ok(pause) = timeout(MAX_BLOCKED_HOLD, &mut request).await {
            return Ok(ExactPause { pause, versions });
        }
        drop(versions);
        drop(request.await);
    }
}

/// Pins `reader` to `position`, and checks that no DDL has changed `table` after `defined_at`. The
/// position is exact if [`binlog_upstream::expect_no_ddl`] passes there, too.
pub(super) async fn pin(
    access: &Access,
    reader: &mut SnapshotReader,
    table: &TableRef,
    defined_at: CommitTs,
    position: CommitTs,
) -> Result<(), Failure> {
    expect_unchanged(&access.context, &QualifiedName::of(table), defined_at)?;
    if reader.position() != Some(position) && !reader.read_at(position).await? {
        return Err(Failure::snapshot_collected());
    }
    Ok(())
}

/// Fails if a DDL with a commit_ts above `after` has changed, dropped or renamed the table.
pub(super) fn expect_unchanged(
    context: &Context,
    name: &QualifiedName,
    after: CommitTs,
) -> Result<(), Failure> {
    let changed_at = context.tables.with(name, |state| state.changed_at);
    if changed_at.is_some_and(|at| at <= after) { Ok(()) } else { Err(Failure::changed_by_ddl()) }
}

//! The first copy's hold on TiKV's GC.
//!
//! **Invariant:** only progress renews the hold of a snapshot, and a start does not. So PD ends it
//! `-copy-hold` after the last progress, even if the drainer hangs, or fails at each start.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use binlog_types::{CommitTs, Ts};

use crate::context::Context;
use crate::source::Source;
use crate::source::failure::Failure;

const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);
/// PD counts in seconds, and takes zero as a release.
const SHORTEST_HOLD: Duration = Duration::from_secs(1);

fn service(context: &Context) -> String {
    format!("drainer-{}-first-copy", context.node.id())
}

/// Holds GC at `snapshot` for `-copy-hold` from now on.
pub(super) async fn renew(source: &Source, snapshot: CommitTs) -> Result<(), Failure> {
    let time = source.settings.copy_hold.max(SHORTEST_HOLD);
    let kept =
        source.pd().keep_versions_from(&service(&source.context), time, snapshot.ts()).await?;
    if kept > snapshot.ts() { Err(Failure::snapshot_collected()) } else { Ok(()) }
}

/// Fails if GC has passed `snapshot`. Does not renew the hold.
pub(super) async fn expect_snapshot(source: &Source, snapshot: CommitTs) -> Result<(), Failure> {
    let safe_point = source.pd().gc_safe_point().await?;
    if safe_point > snapshot.ts() { Err(Failure::snapshot_collected()) } else { Ok(()) }
}

/// Renews the hold whenever `rows` reaches a new height above `earlier_rows`. Returns only if GC
/// has passed the snapshot.
pub(super) async fn renew_with_progress(
    source: &Source,
    snapshot: CommitTs,
    rows: &AtomicU64,
    earlier_rows: u64,
) -> Failure {
    let mut highest = earlier_rows;
    loop {
        tokio::time::sleep(RENEWAL_INTERVAL).await;
        let rows = rows.load(Ordering::Relaxed);
        if rows <= highest {
            continue;
        }
        match renew(source, snapshot).await {
            Ok(()) => highest = rows,
            Err(failure @ Failure::Outdated(_)) => return failure,
            Err(error) => tracing::warn!(%error, "cannot renew the first copy's hold on TiKV's GC"),
        }
    }
}

pub(super) async fn release(context: &Context) {
    let Some(pd) = &context.cluster.pd else { return };
    let released = pd.update_service_safe_point(&service(context), Duration::ZERO, Ts::ZERO).await;
    if let Err(error) = released {
        tracing::warn!(%error, "cannot release TiKV's GC; the hold ends within copy-hold");
    }
}

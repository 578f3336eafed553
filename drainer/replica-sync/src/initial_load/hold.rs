//! The service safe point with which the initial load holds back TiKV's GC.
//!
//! **Invariant:** only progress renews the safe point of a snapshot, and starting the drainer does
//! not. PD therefore expires it `-copy-hold` after the last progress, even if the drainer hangs or
//! is in a crash loop.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use binlog_types::{CommitTs, Ts};
use binlog_upstream::Failure;

use crate::access::Access;
use crate::context::Context;

const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);
/// PD counts in seconds, and takes zero as a release.
const SHORTEST_HOLD: Duration = Duration::from_secs(1);

fn service(context: &Context) -> String {
    format!("drainer-{}-first-copy", context.node)
}

/// Holds GC at `snapshot` for `-copy-hold` from now on.
pub(super) async fn renew(access: &Access, snapshot: CommitTs) -> Result<(), Failure> {
    let time = access.settings.copy_hold.max(SHORTEST_HOLD);
    let kept =
        access.pd().keep_versions_from(&service(&access.context), time, snapshot.ts()).await?;
    if kept > snapshot.ts() { Err(Failure::snapshot_collected()) } else { Ok(()) }
}

/// Fails if GC has passed `snapshot`. Does not renew the hold.
pub(super) async fn expect_snapshot(access: &Access, snapshot: CommitTs) -> Result<(), Failure> {
    let safe_point = access.pd().gc_safe_point().await?;
    if safe_point > snapshot.ts() { Err(Failure::snapshot_collected()) } else { Ok(()) }
}

/// Renews the hold whenever `rows` reaches a new height above `earlier_rows`. Returns only if GC
/// has passed the snapshot.
pub(super) async fn renew_with_progress(
    access: &Access,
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
        match renew(access, snapshot).await {
            Ok(()) => highest = rows,
            Err(failure @ Failure::Outdated(_)) => return failure,
            Err(error) => {
                tracing::warn!(%error, "cannot renew the initial load's hold on TiKV's GC")
            }
        }
    }
}

pub(super) async fn release(context: &Context) {
    let Some(pd) = &context.pd else { return };
    let released = pd.update_service_safe_point(&service(context), Duration::ZERO, Ts::ZERO).await;
    if let Err(error) = released {
        tracing::warn!(%error, "cannot release TiKV's GC; the hold ends within copy-hold");
    }
}

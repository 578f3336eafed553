//! Holds back TiKV's GC for capture, using a service safe point in PD.
//!
//! TiKV does not report that versions have been garbage-collected; a scan silently omits them. The
//! pump therefore stores a batch only while the safe point is in force, or if PD confirms after the
//! batch has arrived that GC has not passed the capture position.

use std::time::Duration;

use binlog_cluster::{Error, PdClient, capture_service};
use binlog_types::{CommitTs, NodeId, Ts};
use tokio::time::Instant;

const RENEW_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct SafePoint {
    pd: PdClient,
    service: String,
    /// How far the capture may fall behind. The safe point expires when it is that far behind.
    max_lag: Duration,
    renew_at: Instant,
    /// The safe point is certain not to expire before this time.
    valid_until: Instant,
}

impl SafePoint {
    pub(super) fn new(pd: PdClient, node: &NodeId, max_lag: Duration) -> Self {
        let now = Instant::now();
        SafePoint { pd, service: capture_service(node), max_lag, renew_at: now, valid_until: now }
    }

    pub(super) fn is_in_force(&self) -> bool {
        Instant::now() < self.valid_until
    }

    pub(super) fn is_renewal_due(&self) -> bool {
        Instant::now() >= self.renew_at
    }

    /// Makes TiKV keep the versions above `wanted`, for a capture that is at `position`. Returns
    /// the commit_ts above which TiKV has all versions: `wanted`, or a later commit_ts if GC has
    /// passed it.
    pub(super) async fn renew(
        &mut self,
        wanted: CommitTs,
        position: CommitTs,
    ) -> Result<CommitTs, Error> {
        let started = Instant::now();
        self.renew_at = started + RENEW_INTERVAL;
        let lag = Duration::from_millis(
            self.pd.ts().await?.physical().saturating_sub(position.ts().physical()),
        );
        let ttl = self.max_lag.saturating_sub(lag);
        let oldest = self.pd.keep_versions_from(&self.service, ttl, wanted.ts()).await?;
        // Use only half of the TTL, because PD measures it with another clock.
        self.valid_until = started + ttl / 2;
        Ok(oldest.into())
    }

    /// Returns where to continue if TiKV only has the versions above `oldest`. The capture must be
    /// able to catch up from there, so the position is at most half of `max_lag` behind the
    /// present.
    pub(super) async fn restart_position(&self, oldest: CommitTs) -> Result<CommitTs, Error> {
        let half_lag = u64::try_from(self.max_lag.as_millis() / 2).unwrap_or(u64::MAX);
        Ok(oldest.max(self.pd.ts().await?.minus_millis(half_lag).into()))
    }

    /// Lets TiKV's GC continue.
    pub(super) async fn release(&self) -> Result<(), Error> {
        self.pd.update_service_safe_point(&self.service, Duration::ZERO, Ts::ZERO).await.map(drop)
    }
}

//! Claims a node's name at startup, after checking that no other process uses it.

use std::time::Duration;

use binlog_types::Ts;
use tokio::time::{Instant, sleep};

use super::{Backend, LeaseHolder, NameLease, Registry};
use crate::{Error, NodeKind, NodeStatus};

/// How long after its last registry update a node of the Go implementation
/// may still be running. Go drainers also need this delay: they poll the registry every ten
/// seconds, and keep a pump's old address forever unless they see the pump offline.
const ORIGINAL_STOP_TIME: Duration = Duration::from_secs(12);
/// Extra time to wait for a name after it should have become free.
const EXTRA_WAIT: Duration = Duration::from_secs(3);

impl Registry {
    /// Takes the name lease for a node that starts at `now`. If another process holds the lease,
    /// waits for it to expire. Original nodes have no lease, so for them it waits until their entry
    /// is 12 seconds old. A directory registry never waits, because file locks are released when
    /// their process exits.
    ///
    /// # Errors
    /// [`Error::NameInUse`] if another process still uses the name. Otherwise when the registry
    /// cannot be reached.
    pub(crate) async fn claim_name(
        &self,
        kind: NodeKind,
        holder: LeaseHolder,
        ttl: Duration,
        now: Ts,
    ) -> Result<NameLease, Error> {
        let started_at = Instant::now();
        let mut is_logged = false;
        loop {
            let waited_millis = u64::try_from(started_at.elapsed().as_millis()).unwrap_or(u64::MAX);
            let now_millis = now.physical().saturating_add(waited_millis);
            let entry = self.get(kind, &holder.node_id).await?;
            let result =
                match entry.filter(|entry| is_recent_original(entry, &holder.host, now_millis)) {
                    Some(entry) => Err(Error::NameInUse { node: entry.node_id, host: entry.host }),
                    None => self.acquire_name(kind, holder.clone(), ttl).await,
                };
            let max_wait = ttl.max(ORIGINAL_STOP_TIME) + EXTRA_WAIT;
            let can_become_free =
                matches!(self.backend, Backend::Etcd(_)) && started_at.elapsed() < max_wait;
            match result {
                Err(error @ Error::NameInUse { .. }) if can_become_free => {
                    if !is_logged {
                        tracing::warn!(%error, "this node's name is in use; waiting until the \
                            other process has stopped");
                        is_logged = true;
                    }
                }
                claimed => return claimed,
            }
            sleep(Duration::from_secs(1)).await;
        }
    }
}

/// Whether `entry` may belong to an original node that is still running. Such a node has no name
/// lease, but updates its entry every few seconds. It cannot be running at `own_host`, because this
/// process listens there.
fn is_recent_original(entry: &NodeStatus, own_host: &str, now_millis: u64) -> bool {
    let changed_at_millis = Ts::new(u64::try_from(entry.update_ts).unwrap_or(0)).physical();
    let changed_recently =
        Duration::from_millis(now_millis.saturating_sub(changed_at_millis)) < ORIGINAL_STOP_TIME;
    entry.owner().is_none() && changed_recently && entry.host != own_host
}

#[cfg(test)]
mod tests {
    use binlog_types::NodeId;

    use super::*;
    use crate::NodeState;

    #[test]
    fn a_recently_updated_entry_may_belong_to_a_running_original() {
        let entry = |state, host: &str, millis| NodeStatus {
            update_ts: Ts::compose(millis, 0).as_i64(),
            ..NodeStatus::new(NodeId::new("n").unwrap(), host, state)
        };
        let runs = |entry: NodeStatus| is_recent_original(&entry, "h:1", 100_000);
        assert!(runs(entry(NodeState::Online, "h:2", 95_000)));
        // The original's clock is slightly ahead.
        assert!(runs(entry(NodeState::Paused, "h:2", 100_500)));
        assert!(!runs(entry(NodeState::Online, "h:1", 95_000)));
        assert!(!runs(entry(NodeState::Online, "h:2", 88_000)));
        // One of ours has a lease, which is more reliable.
        assert!(!runs(entry(NodeState::Online, "h:2", 95_000).owned_by("store")));
    }
}

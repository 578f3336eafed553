//! Records the names of the cluster's other pumps in the store. A program that reads only this store can then warn that
//! the binlogs of those pumps are missing.

use std::time::Duration;

use binlog_cluster::{NodeKind, NodeState};
use binlog_types::{KnownPumps, Ts};

use crate::context::SharedContext;
use crate::error::Error;

const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The number of polls between two updates of the last-seen times in the store.
const RENEW_EVERY: u32 = 30;
/// How long the last poll may delay a stop.
const LAST_POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// Reads the registry every 10 seconds until the pump stops.
pub(crate) async fn run(context: SharedContext) {
    let mut polls = 0;
    loop {
        // The heartbeat already logs an error if the registry cannot be reached.
        match record_pumps(&context, polls % RENEW_EVERY == 0).await {
            Ok(true) => polls += 1,
            Ok(false) => {}
            Err(error) => {
                tracing::debug!(%error, "cannot record the other pumps of the cluster; trying again")
            }
        }
        tokio::select! {
            () = context.stop.cancelled() => break,
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
    }
    // A pump may have joined since the last poll.
    if !matches!(tokio::time::timeout(LAST_POLL_TIMEOUT, record_pumps(&context, false)).await, Ok(Ok(true))) {
        tracing::debug!("cannot record the other pumps of the cluster before the stop");
    }
}

/// Returns `false` if the oracle does not answer.
async fn record_pumps(context: &SharedContext, renews_times: bool) -> Result<bool, Error> {
    let nodes = context
        .registry
        .list_readable(NodeKind::Pump)
        .await
        .map_err(Error::cluster("cannot list the pumps"))?;
    let now = match context.stop.is_cancelled() {
        true => context.time.stop_time().await,
        false => context.time.now().await.ok(),
    };
    let Some(now) = now else { return Ok(false) };
    let (store, history) = (context.store.clone(), context.history.clone());
    let own_id = context.node.id().clone();
    let written = tokio::task::spawn_blocking(move || {
        let bytes = store.get_meta(KnownPumps::STORE_KEY)?;
        let mut pumps = bytes.as_deref().and_then(KnownPumps::from_bytes).unwrap_or_default();
        let mut changed = false;
        for node in nodes {
            let is_known = pumps.iter().any(|(known, _)| *known == node.node_id);
            if node.state == NodeState::Offline && is_known {
                // Save this at once, because an operator may soon remove the entry.
                let left_at = Ts::new(u64::try_from(node.update_ts).unwrap_or(0));
                let is_news = pumps.iter().any(|(known, seen)| *known == node.node_id && seen < left_at);
                changed |= renews_times || is_news;
                pumps.mark_seen(node.node_id, left_at);
            } else if node.node_id != own_id && node.state != NodeState::Offline {
                changed |= renews_times || !is_known;
                pumps.mark_seen(node.node_id, now);
            }
        }
        if !changed {
            return Ok(());
        }
        store.put_meta(KnownPumps::STORE_KEY, &pumps.to_bytes())?;
        history.set_peers_polled_at(now.into())
    });
    match written.await {
        Ok(written) => written.map(|()| true).map_err(Error::store("record the other pumps")),
        Err(panic) => Err(Error::system("record the other pumps")(std::io::Error::other(panic))),
    }
}

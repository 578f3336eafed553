//! Records the names of the cluster's other pumps in the store. A program that reads only this
//! store can then warn that the binlogs of those pumps are missing.

use std::sync::Arc;
use std::time::Duration;

use binlog_cluster::{NodeKind, NodeState};
use binlog_proto::store::HelloRequest;
use binlog_proto::store::store_client::StoreClient;
use binlog_types::{KnownPumps, Ts};
use futures::future::join_all;
use tonic::metadata::MetadataValue;

use crate::context::SharedContext;
use crate::error::Error;
use crate::membership::node_channel::connect;
use crate::membership::selections::OtherCaptures;

const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The number of polls between two updates of the last-seen times in the store.
const POLLS_PER_RENEWAL: u32 = 30;
/// How long the last poll may delay a stop.
const LAST_POLL_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a new pump waits for another one to record it.
const INTRODUCTION_TIMEOUT: Duration = Duration::from_secs(3);
/// The gRPC metadata key of a `Hello` that asks its receiver to call [`record_now`].
pub(crate) const NEW_PUMP_KEY: &str = "binlog-new-pump";

/// When [`record_pumps`] writes the list to the store.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Save {
    /// Only if a pump has joined or left.
    IfMembersChanged,
    /// Also if only the last-seen times have changed.
    RenewTimes,
}

/// Makes this new pump and the other pumps record each other's names. Call this before accepting
/// the first binlog. Otherwise, if a pump is killed before its next poll, its store would seem to
/// hold all binlogs of the cluster.
pub(super) async fn introduce(context: &SharedContext) {
    record_now(context).await;
    let mut others = context.registry.list_readable(NodeKind::Pump).await.unwrap_or_default();
    others.retain(|pump| pump.node_id != *context.node.id() && pump.state != NodeState::Offline);
    let greetings = others.iter().map(|pump| async move {
        let answer = tokio::time::timeout(INTRODUCTION_TIMEOUT, greet(context, &pump.host)).await;
        if let Err(why) = answer.unwrap_or_else(|elapsed| Err(elapsed.to_string())) {
            tracing::debug!(pump = %pump.node_id, why, "another pump learns of this one only from \
                the registry");
        }
    });
    join_all(greetings).await;
}

async fn greet(context: &SharedContext, host: &str) -> Result<(), String> {
    let mut client = StoreClient::new(connect(&context.settings.security, host).await?);
    let mut hello = tonic::Request::new(HelloRequest { cluster_id: context.cluster.0 });
    hello.metadata_mut().insert(NEW_PUMP_KEY, MetadataValue::from_static("1"));
    client.hello(hello).await.map(drop).map_err(|status| status.message().to_owned())
}

/// Records the other pumps at once. An error is only logged, because the next poll retries.
pub(crate) async fn record_now(context: &SharedContext) {
    if let Err(error) = record_pumps(context, Save::IfMembersChanged).await {
        tracing::debug!(%error, "cannot record the other pumps of the cluster");
    }
}

/// Reads the registry every 10 seconds until the pump stops.
pub(crate) async fn run(context: SharedContext) {
    let mut polls = 0;
    loop {
        let save =
            if polls % POLLS_PER_RENEWAL == 0 { Save::RenewTimes } else { Save::IfMembersChanged };
        // The heartbeat already logs an error if the registry cannot be reached.
        match record_pumps(&context, save).await {
            Ok(true) => polls += 1,
            Ok(false) => {}
            Err(error) => {
                tracing::debug!(%error, "cannot record the other pumps of the cluster; trying \
                    again")
            }
        }
        tokio::select! {
            () = context.stop.cancelled() => break,
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
    }
    // A pump may have joined since the last poll.
    let last_poll = record_pumps(&context, Save::IfMembersChanged);
    if !matches!(tokio::time::timeout(LAST_POLL_TIMEOUT, last_poll).await, Ok(Ok(true))) {
        tracing::debug!("cannot record the other pumps of the cluster before the stop");
    }
}

/// Updates the store's list of pumps from the registry. Returns `false` if the oracle does not
/// answer.
async fn record_pumps(context: &SharedContext, save: Save) -> Result<bool, Error> {
    let guard = Arc::clone(&context.known_pumps_lock).lock_owned().await;
    let nodes = context
        .registry
        .list_readable(NodeKind::Pump)
        .await
        .map_err(Error::cluster("cannot list the pumps"))?;
    *context.other_captures.lock() = OtherCaptures::among(&nodes, context.node.id());
    let now = if context.stop.is_cancelled() {
        context.time.now_while_stopping().await
    } else {
        context.time.now().await.ok()
    };
    let Some(now) = now else { return Ok(false) };
    let store = context.store.clone();
    let history = context.history.clone();
    let own_id = context.node.id().clone();
    let written = tokio::task::spawn_blocking(move || {
        // Hold the lock in this closure, because the write continues even if the caller is
        // canceled.
        let _guard = guard;
        let bytes = store.get_meta(KnownPumps::STORE_KEY)?;
        let mut pumps = bytes.as_deref().and_then(KnownPumps::from_bytes).unwrap_or_default();
        let renews_times = save == Save::RenewTimes;
        let mut changed = false;
        for node in nodes {
            let is_known = pumps.iter().any(|(known, _)| *known == node.node_id);
            if node.state == NodeState::Offline && is_known {
                // Save this at once, because an operator may soon remove the entry.
                let left_at = Ts::new(u64::try_from(node.update_ts).unwrap_or(0));
                let is_newer =
                    pumps.iter().any(|(known, seen)| *known == node.node_id && seen < left_at);
                changed |= renews_times || is_newer;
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

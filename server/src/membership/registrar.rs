//! Keeps this pump's entry in the registry up to date, and notifies drainers of a new pump.

use std::sync::atomic::Ordering;
use std::time::Duration;

use binlog_cluster::{NameLease, NodeKind, NodeState, NodeStatus};
use binlog_proto::binlog::NotifyReq;
use binlog_proto::binlog::cistern_client::CisternClient;
use binlog_types::{Backoff, CommitTs, REGISTRATION_TS_KEY, Range, TlsConfig, Ts};
use futures::future::join_all;
use tokio::time::{sleep, timeout};

use crate::context::SharedContext;
use crate::error::{Error, REGISTER_ACTION};
use crate::membership::known_pumps;
use crate::membership::node_channel::connect;
use crate::membership::selections::OtherCaptures;
use crate::takeover;

/// The timeout for notifying one drainer, including retries.
const NOTIFY_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_NOTIFY_ATTEMPTS: usize = 3;
const FIRST_NOTIFY_PAUSE: Duration = Duration::from_secs(1);
/// Drainers poll the registry at least this often. After this interval, even a drainer that missed
/// the notification has either discovered this pump or is blocked on the registry.
const DRAINERS_POLL_INTERVAL: Duration = Duration::from_secs(12);
/// How long another pump is assumed to be running after it has overwritten this pump's registry
/// entry.
const RIVAL_LIFETIME_MILLIS: u64 = 30_000;

/// Registers the pump and brings it online. A new pump, or one that was offline, registers as
/// `paused` first and notifies every drainer. This ensures that no drainer misses the pump's first
/// binlog. In all other cases, the drainers already know the pump.
///
/// # Errors
/// When the registry cannot be written.
pub(crate) async fn register(context: &SharedContext, now: Ts) -> Result<(), Error> {
    context.registry_copy.refresh().await.map_err(Error::cluster(REGISTER_ACTION))?;
    let is_known_to_drainers = context.node.state() != NodeState::Offline;
    let registration_ts =
        if is_known_to_drainers { read_registration(context).unwrap_or(now) } else { now };
    write_registration(context, registration_ts).await?;
    if !is_known_to_drainers {
        context.node.set_state(NodeState::Paused);
        publish(context, now).await?;
        known_pumps::introduce(context).await;
        if !notify_drainers(context).await {
            sleep(DRAINERS_POLL_INTERVAL).await;
        }
    }
    context.node.set_state(NodeState::Online);
    publish(context, now).await?;
    if context.settings.capture.is_some() {
        // Two pumps that start concurrently may have missed each other in the earlier check. Now
        // that this one is registered, at least one of them sees the other.
        let others = OtherCaptures::read(&context.registry, context.node.id()).await?;
        others.mark_if_shared(&context.settings.captured_tables, &context.store, &context.node)?;
    }
    takeover::record_owner(&context.store).await
}

/// Notifies the drainers that this pump is online. Otherwise, a Go drainer that has seen it as
/// `paused` would not read from it for up to ten seconds.
pub(crate) async fn notify_online(context: SharedContext) {
    context.stop.run_until_cancelled(notify_drainers(&context)).await;
}

fn read_registration(context: &SharedContext) -> Option<Ts> {
    let bytes = context.store.get_meta(REGISTRATION_TS_KEY).ok().flatten()?;
    Some(Ts::new(u64::from_be_bytes(bytes.as_ref().try_into().ok()?)))
}

async fn write_registration(context: &SharedContext, ts: Ts) -> Result<(), Error> {
    let store = context.store.clone();
    tokio::task::spawn_blocking(move || {
        store.put_meta(REGISTRATION_TS_KEY, &ts.raw().to_be_bytes())
    })
    .await
    .map_err(|e| {
        Error::system("store the time of the pump's registration")(std::io::Error::other(e))
    })?
    .map_err(Error::store("store the time of the pump's registration"))?;
    context.registration_ts.store(ts.raw(), Ordering::Relaxed);
    Ok(())
}

/// Writes the pump's state and watermark to the registry. Returns the previous entry if another
/// pump wrote it.
pub(crate) async fn publish(context: &SharedContext, now: Ts) -> Result<Option<NodeStatus>, Error> {
    context
        .node
        .publish(context.store.watermark(), now)
        .await
        .map_err(Error::cluster(REGISTER_ACTION))
}

/// Renews the name lease until the pump stops. A pump that loses its lease keeps serving, because
/// drainers need its binlogs.
pub(crate) async fn hold_name(context: SharedContext, mut lease: NameLease) {
    while let Err(error) = lease.hold(context.stop.cancelled()).await {
        tracing::error!(%error, "another process has taken this pump's name; this pump reclaims it \
                                 when it is free");
    }
}

/// Publishes the pump's entry at every heartbeat, and at once when its state changes, until the
/// pump stops.
pub(crate) async fn heartbeat(context: SharedContext, mut now: Ts) {
    let mut state_changes = context.node.state_changes();
    let mut rivals = Rivals::default();
    loop {
        tokio::select! {
            () = context.stop.cancelled() => return,
            _ = state_changes.changed() => {}
            () = sleep(context.settings.heartbeat_interval) => {}
        }
        let previous = now;
        now = context.time.now().await.unwrap_or(now);
        let beat = async {
            context.registry_copy.refresh().await.map_err(Error::cluster(REGISTER_ACTION))?;
            publish(&context, now).await
        };
        match beat.await {
            Ok(None) => {}
            Ok(Some(rival)) => {
                let interval = Range { after: previous.into(), through: now.into() };
                rivals.report(&context, &rival, interval).await
            }
            Err(error) => {
                tracing::error!(%error, "send heartbeat failed");
                continue;
            }
        }
    }
}

/// Detects other pumps that use this pump's node ID. Go pumps do not check whether an ID is already
/// in use.
#[derive(Debug, Default)]
struct Rivals {
    /// When another pump's entry was last found in place of ours.
    last_seen: Option<CommitTs>,
}

impl Rivals {
    /// Warns the operator, and records a gap: this pump does not have the binlogs that TiDB sent to
    /// the other one.
    async fn report(&mut self, context: &SharedContext, rival: &NodeStatus, interval: Range) {
        // Both pumps overwrite the same entry, so not every heartbeat sees the rival.
        let recently_seen = self.last_seen.filter(|last_seen| {
            interval.after.ts().minus_millis(RIVAL_LIFETIME_MILLIS) <= last_seen.ts()
        });
        if recently_seen.is_none() {
            tracing::error!(
                host = rival.host, node_id = %rival.node_id,
                "another pump registered under the name of this one: binlogs that TiDB sends to it \
                 are missing here. Stop it, or give it a node-id and a data-dir of its own"
            );
        }
        self.last_seen = Some(interval.through);
        let store = context.store.clone();
        let gap = Range { after: recently_seen.unwrap_or(interval.after), ..interval };
        let recorded =
            tokio::task::spawn_blocking(move || store.record_gap_of_other_pump(gap)).await;
        if !matches!(recorded, Ok(Ok(()))) {
            tracing::error!(%gap, "cannot record the gap that the other pump causes; a restore \
                from this pump will not notice that binlogs are missing");
        }
    }
}

/// Notifies all drainers that are online. False if one of them could not be notified.
async fn notify_drainers(context: &SharedContext) -> bool {
    let drainers = match context.registry.listing(NodeKind::Drainer).await {
        Ok(drainers) => drainers,
        Err(error) => {
            tracing::warn!(%error, "cannot list the drainers, so none was notified of this pump; \
                they find it when they next read the registry");
            return false;
        }
    };
    for (key, reason) in &drainers.invalid_entries {
        tracing::warn!(
            key,
            reason,
            "cannot notify a drainer, because its entry in the registry is invalid; correct or \
             delete the entry"
        );
    }
    let online = drainers.nodes.into_iter().filter(|node| node.state == NodeState::Online);
    let calls = online.map(|drainer| {
        let security = &context.settings.security;
        async move {
            let notified = timeout(NOTIFY_TIMEOUT, notify(security, &drainer.host)).await;
            let error = match notified {
                Ok(Ok(())) => {
                    tracing::info!(drainer = %drainer.node_id, "notify drainer success");
                    return true;
                }
                Ok(Err(error)) => error,
                Err(_) => format!("no answer within {NOTIFY_TIMEOUT:?}"),
            };
            // The Go implementation refuses to start here, so one dead drainer blocks all new
            // pumps. We start anyway, because a running drainer discovers this pump at its next
            // registry poll.
            tracing::warn!(drainer = %drainer.node_id, host = drainer.host, error, "fail to notify \
                drainer; if it is gone, set its state to paused or offline");
            false
        }
    });
    join_all(calls).await.into_iter().all(|notified| notified)
        && drainers.invalid_entries.is_empty()
}

async fn notify(security: &TlsConfig, host: &str) -> Result<(), String> {
    let mut backoff = Backoff::new(FIRST_NOTIFY_PAUSE, NOTIFY_TIMEOUT);
    for _ in 1..MAX_NOTIFY_ATTEMPTS {
        if notify_once(security, host).await.is_ok() {
            return Ok(());
        }
        sleep(backoff.next_pause()).await;
    }
    notify_once(security, host).await
}

async fn notify_once(security: &TlsConfig, host: &str) -> Result<(), String> {
    let channel = connect(security, host).await?;
    CisternClient::new(channel)
        .notify(NotifyReq {})
        .await
        .map(|_| ())
        .map_err(|status| status.message().to_owned())
}

//! Reads the list of pumps from the registry, periodically and whenever a pump notifies this
//! drainer.

use std::sync::Arc;
use std::time::Duration;

use binlog_cluster::{NodeKind, NodeState, NodeStatus};
use binlog_pump_client::Member;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::context::{Context, NewMembers, ReplySender};

/// How long a pump must be unreachable before the drainer logs a warning.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(10);
/// How often the warning about an unreachable pump is repeated.
const WARN_INTERVAL: Duration = Duration::from_secs(30);

/// How long the stream may advance after the list of pumps was read. A new pump that cannot notify
/// this drainer waits 12 seconds before it accepts binlogs. By then the list has expired, so the
/// stream cannot skip that pump's binlogs.
const MEMBERS_VALID_FOR: Duration = Duration::from_secs(10);

/// Runs until the drainer stops. Sends every new list of pumps to the fetching task, and waits
/// until that task uses it.
pub(crate) async fn run(
    context: Arc<Context>,
    mut requests: mpsc::Receiver<ReplySender>,
    new_members: mpsc::Sender<NewMembers>,
) {
    let mut ticks = interval(context.settings.detect_interval.min(MEMBERS_VALID_FOR / 2));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut known_members: Option<Vec<Member>> = None;
    let mut known_entries = context.reader_state.pump_entries();
    let mut warned_at: Option<Instant> = None;
    loop {
        let reply = tokio::select! {
            () = context.stop.cancelled() => return,
            _ = ticks.tick() => None,
            request = requests.recv() => request,
        };
        let asked_at = Instant::now();
        let result =
            update_members(&context, &mut known_entries, &mut known_members, &new_members).await;
        match &result {
            Ok(()) => context
                .members_valid_until
                .send_modify(|until| *until = asked_at + MEMBERS_VALID_FOR),
            Err(why) if context.knows_all_pumps() => {
                tracing::warn!(%why, "cannot update the list of pumps from the registry; trying \
                    again")
            }
            Err(why) => {
                tracing::warn!(%why, "cannot update the list of pumps from the registry; \
                    replication waits, because there may be a new pump")
            }
        }
        if let Some(reply) = reply {
            // The sender of the request may have given up.
            let _ = reply.send(result);
        }
        warn_unreachable_pump(&context, &mut warned_at);
    }
}

async fn update_members(
    context: &Context,
    known_entries: &mut Vec<NodeStatus>,
    known_members: &mut Option<Vec<Member>>,
    new_members: &mpsc::Sender<NewMembers>,
) -> Result<(), String> {
    // A pump that vanishes from the registry without going offline may have unconsumed binlogs.
    let listing = context.cluster.registry.listing_with(NodeKind::Pump, known_entries).await;
    let listing = listing.map_err(|e| e.to_string())?;
    // An invalid entry may belong to a pump with unread binlogs, so fail instead of ignoring the
    // entry.
    if let Some((key, why)) = listing.invalid_entries.first() {
        return Err(format!("the registry entry {key} is invalid: {why}; correct or delete it"));
    }
    // Exclude only offline pumps, whose binlogs have all been consumed. A paused pump is still a
    // member.
    let (offline, active): (Vec<_>, Vec<_>) =
        listing.nodes.into_iter().partition(|node| node.state == NodeState::Offline);
    for node in &offline {
        context.reader_state.forget_store(&node.node_id);
    }
    context.reader_state.save_pump_entries(&active);
    let member = |node: &NodeStatus| Member {
        is_replica: node.captures(),
        id: node.node_id.clone(),
        host: node.host.clone(),
    };
    let pumps: Vec<Member> = active.iter().map(member).collect();
    *known_entries = active;
    if known_members.as_ref() == Some(&pumps) {
        return Ok(());
    }
    context.members.lock().clone_from(&pumps);
    let (in_use, adopted) = oneshot::channel();
    let update = NewMembers { members: pumps.clone(), in_use };
    if new_members.send(update).await.is_err() || adopted.await.is_err() {
        return Err("drainer is stopping".to_owned());
    }
    *known_members = Some(pumps);
    Ok(())
}

/// Logs the unreachable pump with the lowest position, because the stream waits for it.
fn warn_unreachable_pump(context: &Context, warned_at: &mut Option<Instant>) {
    let Some(status) = context.stream_status() else { return };
    let unreachable = status
        .members()
        .into_iter()
        .filter(|m| m.unreachable_for.is_some_and(|duration| duration >= UNREACHABLE_AFTER));
    let slowest = unreachable.min_by_key(|m| (m.waiting_tables.is_none(), m.complete_through));
    let Some(slowest) = slowest else { return };
    if warned_at.is_some_and(|at| at.elapsed() < WARN_INTERVAL) {
        return;
    }
    *warned_at = Some(Instant::now());
    if let Some(tables) = slowest.waiting_tables {
        tracing::warn!(pump = %slowest.id, host = slowest.host, why = slowest.activity, tables, "a \
            pump that captures does not answer, and replication waits for these tables. Start the \
            pump again");
        return;
    }
    if slowest.is_replica {
        tracing::warn!(pump = %slowest.id, host = slowest.host, why = slowest.activity, "a \
            capture-mode pump is not responding; replication waits for it only where the other \
            pumps are missing binlogs");
        return;
    }
    tracing::warn!(
        pump = %slowest.id,
        host = slowest.host,
        unreachable_s = slowest.unreachable_for.unwrap_or_default().as_secs(),
        complete_through = %slowest.complete_through,
        why = slowest.activity,
        "a pump does not answer, so replication waits for it. Start it again. If its data is lost, \
         set its state to offline (binlogctl -cmd update-pump -state offline); the binlogs that \
         only it had are then missing"
    );
}

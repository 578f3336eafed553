//! Maintains this drainer's name lease and registry entry.

use std::sync::Arc;
use std::time::Duration;

use binlog_cli::hostname;
use binlog_cluster::{LeaseHolder, NameLease, NodeKind, NodeState, NodeStatus, RunningNode};
use binlog_types::{ClockHandle, CommitTs, Doubt, DoubtCause, NodeId};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::Error;
use crate::cluster::Cluster;
use crate::context::Context;
use crate::settings::checked::Settings;
use crate::settings::destination::Output;

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// The label that says where the drainer keeps its checkpoint.
const CHECKPOINT_LABEL: &str = "checkpoint";
/// A drainer has this label if it runs with `-initial-commit-ts=-1`.
const FROM_NOW_LABEL: &str = "initial-commit-ts";

/// Creates this drainer's node, but does not register it.
pub(crate) fn node(
    id: NodeId,
    settings: &Settings,
    cluster: &Cluster,
    clock: &ClockHandle,
) -> RunningNode {
    // The lease owner is identified by host and data directory. This process holds the directory's
    // lock, so any earlier process with the same owner has exited.
    let data_dir =
        std::fs::canonicalize(&settings.data_dir).unwrap_or_else(|_| settings.data_dir.clone());
    let holder = LeaseHolder {
        node_id: id,
        host: settings.advertise_addr.to_string(),
        owner: format!("{}:{}", hostname().unwrap_or_default(), data_dir.display()),
        incarnation: clock.unix_millis(),
    };
    let node =
        RunningNode::new(cluster.registry.clone(), NodeKind::Drainer, holder, NodeState::Online)
            .with_label(CHECKPOINT_LABEL, checkpoint_place(settings));
    if starts_from_now(settings) { node.with_label(FROM_NOW_LABEL, "-1".to_owned()) } else { node }
}

/// Identifies where the checkpoint is stored. The server address is omitted, because after a
/// failover the same checkpoint is expected at another address.
fn checkpoint_place(settings: &Settings) -> String {
    match settings.destination {
        Output::Database(_) => {
            format!("{}.{}", settings.checkpoint_schema, settings.checkpoint_table)
        }
        Output::Files(_) | Output::Topic(_) => "savepoint".to_owned(),
    }
}

fn starts_from_now(settings: &Settings) -> bool {
    settings.initial_commit_ts.is_none() && !settings.follows_restore
}

/// Acquires this drainer's name lease. Without it, two drainers with the same node ID would both
/// write to the downstream.
///
/// # Errors
/// When another process holds the lease, or the registry cannot be reached.
pub(crate) async fn claim_name(context: &Context) -> Result<NameLease, binlog_cluster::Error> {
    context.node.claim_name(HEARTBEAT_INTERVAL, context.cluster_now().await?).await
}

/// Checks that this drainer has never replicated before, or that the operator explicitly requests a
/// fresh start. Otherwise its checkpoint has been lost, and starting at the current time would skip
/// binlogs.
pub(crate) async fn check_first_start(context: &Context) -> Result<(), Error> {
    let entry = own_entry(context).await?;
    let Some(entry) =
        entry.filter(|entry| entry.state != NodeState::Offline && entry.max_commit_ts > 0)
    else {
        return Ok(());
    };
    let position = CommitTs::new(entry.max_commit_ts.unsigned_abs());
    let place = checkpoint_place(&context.settings);
    let has_new_place = entry.label(CHECKPOINT_LABEL).is_some_and(|earlier| earlier != place);
    // The Go implementation's sample configuration sets -1, so the value is a request only if the
    // last run did not use it. Entries from earlier releases have no labels, so they cannot tell
    // us.
    let asks_for_now = starts_from_now(&context.settings)
        && entry.label(CHECKPOINT_LABEL).is_some()
        && entry.label(FROM_NOW_LABEL).is_none();
    if !has_new_place && !asks_for_now {
        return Err(Error::CheckpointLost { position });
    }
    tracing::warn!(
        %position,
        checkpoint = place,
        "starting over, as configured. This node id has replicated up to this position, and the \
         changes from there to the new start are skipped"
    );
    Ok(())
}

/// Returns a suspect flag for all tables if the configuration points back to a stale checkpoint
/// that the last run did not update. That is legitimate if it also points to different tables, so
/// the drainer continues.
pub(crate) async fn doubt_older_checkpoint(
    context: &Context,
    checkpoint: CommitTs,
) -> Result<Option<Doubt>, Error> {
    if let Some(entry) = own_entry(context).await?
        && let Some(last_place) = entry.label(CHECKPOINT_LABEL)
        && last_place != checkpoint_place(&context.settings)
        && CommitTs::new(entry.max_commit_ts.unsigned_abs()) > checkpoint
    {
        tracing::warn!(
            %checkpoint,
            last_place,
            last_position = entry.max_commit_ts,
            "the last run had a newer checkpoint in another place. If it wrote to the same tables, \
             they get the changes in between twice, and tables without a key get duplicate rows. \
             Compare them with the upstream"
        );
        // The last run may have advanced further than its entry shows, so use the current time. An
        // earlier consistency check would miss the duplicates that are yet to be written.
        let now = context.cluster_now().await.map_err(Error::cluster("get a timestamp"))?;
        let reason = format!(
            "a run with the checkpoint {last_place} may have applied the changes after commit_ts \
             {checkpoint} already, so tables without a key may get duplicate rows"
        );
        return Ok(Some(Doubt::about_all(now.into(), DoubtCause::Gap, reason)));
    }
    Ok(None)
}

async fn own_entry(context: &Context) -> Result<Option<NodeStatus>, Error> {
    let entry = context.cluster.registry.get(NodeKind::Drainer, context.node.id()).await;
    entry.map_err(Error::cluster("read this drainer's entry in the registry"))
}

/// Holds the name lease until `release` is canceled. The drainer must not write to the downstream
/// after that. `_ended` is dropped when the task ends, even if it panics.
///
/// # Errors
/// [`Error::NameTaken`] if the lease has expired and another process has acquired it.
pub(crate) async fn hold_name(
    release: CancellationToken,
    mut lease: NameLease,
    _ended: DropGuard,
) -> Result<(), Error> {
    lease.hold(release.cancelled()).await.map_err(Error::NameTaken)
}

/// Writes the drainer's entry, with its state and its position.
pub(crate) async fn publish(context: &Context) -> Result<(), binlog_cluster::Error> {
    context.node.publish(context.kept_position(), context.approximate_now()).await.map(|_| ())
}

/// Publishes the entry every second until the drainer stops. A registry outage is not fatal,
/// because pumps retain all binlogs after the last position that they have seen.
pub(crate) async fn heartbeat(context: Arc<Context>) -> Result<(), Error> {
    while context.stop.run_until_cancelled(tokio::time::sleep(HEARTBEAT_INTERVAL)).await.is_some() {
        if let Err(error) = publish(&context).await {
            tracing::warn!(%error, "cannot update this drainer's entry in the registry; trying \
                again");
        }
    }
    Ok(())
}

//! Decides whether a pump may start with or without `-capture`, and where a new capture begins.
//!
//! **Invariant:** a cluster's pumps either all capture, or all receive binlogs. Otherwise every
//! change would be stored twice.

use binlog_capture::{Capture, check_stores};
use binlog_cluster::{
    BinlogStatus, NodeKind, NodeState, NodeStatus, PdClient, Registry, TidbServer,
};
use binlog_storage::Store;
use binlog_types::{CommitTs, utc};

use super::safe_point::SafePoint;
use super::settings::CaptureSettings;
use crate::error::Error;

/// Checks that the store, the other pumps and the TiDB servers agree on the mode: capture or
/// binlog.
pub(crate) async fn check_source(
    captures: bool,
    store: &Store,
    registry: &Registry,
) -> Result<(), Error> {
    let is_captured = store.captured_after().is_some();
    if is_captured && !captures {
        return Err(Error::MixedSources(
            "the data directory has changes that were captured from TiKV: add -capture".to_owned(),
        ));
    }
    if captures && !is_captured && store.watermark() > CommitTs::ZERO {
        return Err(Error::MixedSources(
            "the data directory has binlogs of TiDB: give -capture an empty one".to_owned(),
        ));
    }
    let pumps = registry
        .list_readable(NodeKind::Pump)
        .await
        .map_err(Error::cluster("cannot list the pumps"))?;
    let is_other_kind =
        |pump: &&NodeStatus| pump.state != NodeState::Offline && pump.captures() != captures;
    if let Some(NodeStatus { node_id, .. }) = pumps.iter().find(is_other_kind) {
        let take_offline = format!("binlogctl update-pump -node-id {node_id} -state offline");
        return Err(Error::MixedSources(if captures {
            format!(
                "pump {node_id} receives binlogs from TiDB: stop it, and then run: {take_offline}"
            )
        } else {
            format!(
                "pump {node_id} captures from TiKV, so the cluster no longer needs this pump. Move \
                 its data directory to a safe place, and remove it from whatever starts it, such \
                 as TiUP's topology. Only if you want to return to binlogs, stop that other pump, \
                 and run: {take_offline}"
            )
        }));
    }
    if captures {
        let servers = registry
            .tidb_servers()
            .await
            .map_err(Error::cluster("cannot list the TiDB servers"))?;
        if registry.has_keyspaces().await.map_err(Error::cluster("cannot list the TiDB servers"))? {
            let text = "TiDB servers of this cluster have a keyspace-name, and a pump cannot \
                        capture a keyspace";
            if servers.is_empty() {
                return Err(Error::Config(text.to_owned()));
            }
            tracing::warn!("{text}: it stores only the changes of the other servers");
        }
        let senders = servers.iter().filter(|server| server.binlog_status == BinlogStatus::On);
        let servers: Vec<String> = senders.map(TidbServer::address).collect();
        if !servers.is_empty() {
            return Err(Error::MixedSources(format!(
                "TiDB still sends binlogs ({}): restart it with binlog.enable = false first",
                servers.join(", ")
            )));
        }
    }
    Ok(())
}

/// Returns the commit_ts after which a new store begins, and makes TiKV retain the later versions.
/// Also checks that TiKV is readable, so that a wrong certificate fails at startup.
pub(crate) async fn first_position(
    settings: CaptureSettings,
    rollback_after: std::time::Duration,
    store: &Store,
    registry: &Registry,
    pd: &PdClient,
) -> Result<CommitTs, Error> {
    let pd_error = || Error::cluster("cannot make TiKV keep old versions");
    check_stores(pd).await.map_err(Error::Capture)?;
    let now = CommitTs::from(pd.ts().await.map_err(pd_error())?);
    Capture::read_schema(pd, now, rollback_after).await.map_err(Error::Capture)?;
    let wanted = match settings.after {
        Some(after) if after > now => {
            return Err(Error::Config(format!(
                "capture-after is in the future: {}",
                utc(after.ts())
            )));
        }
        Some(after) => after,
        None => lowest_checkpoint(registry).await?.unwrap_or(now).min(now),
    };
    let mut safe_point = SafePoint::new(pd.clone(), &store.node_id(), settings.gc_ttl);
    let oldest = safe_point.renew(wanted, now).await.map_err(pd_error())?;
    if settings.after.is_some() && oldest > wanted {
        safe_point.release().await.map_err(pd_error())?;
        return Err(Error::Config(format!(
            "capture-after is {}, but TiKV only has the changes after {} (TSO {oldest})",
            utc(wanted.ts()),
            utc(oldest.ts())
        )));
    }
    if oldest > wanted {
        tracing::error!(
            checkpoint = %wanted, start = %oldest,
            "TiKV has deleted changes that a drainer has not read, so the capture starts later. \
             Unless another pump has them, that drainer needs a new copy of the data"
        );
    }
    Ok(oldest)
}

/// The lowest checkpoint of the drainers that have not left the cluster.
async fn lowest_checkpoint(registry: &Registry) -> Result<Option<CommitTs>, Error> {
    let drainers = registry
        .list_readable(NodeKind::Drainer)
        .await
        .map_err(Error::cluster("cannot list the drainers"))?;
    let active = drainers
        .iter()
        .filter(|drainer| drainer.state != NodeState::Offline && drainer.max_commit_ts > 0);
    Ok(active.map(|drainer| CommitTs::new(drainer.max_commit_ts as u64)).min())
}

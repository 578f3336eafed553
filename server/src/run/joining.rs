//! Obtains what a starting pump needs from its cluster: its node ID and a source of timestamps.

use binlog_cluster::{NodeKind, NodeState, Oracle};
use binlog_storage::Store;
use binlog_types::{ClockHandle, CommitTs, NodeId, Ts};
use tokio_util::sync::CancellationToken;

use crate::data_dir::DataDir;
use crate::error::Error;
use crate::membership::cluster_access::ClusterAccess;
use crate::membership::oracle::TimeSource;
use crate::settings::checked::Settings;
use crate::takeover::Takeover;

/// Takes over this pump's node ID, and returns its state in the registry. Fails if another pump
/// used the ID last and drainers may still need binlogs that only that pump has. With PD, also
/// prevents a Go pump from starting in the data directory.
pub(super) async fn take_over_name(
    cluster_access: &ClusterAccess,
    data_dir: &DataDir,
    store: &Store,
    accepted_loss: Option<CommitTs>,
    now: Ts,
) -> Result<NodeState, Error> {
    let registry = &cluster_access.registry;
    let entry = registry.get(NodeKind::Pump, &store.node_id()).await;
    let entry = entry.map_err(Error::cluster("cannot read this pump's entry in the registry"))?;
    let takeover = Takeover {
        data_dir: data_dir.path(),
        store,
        registry,
        entry: entry.as_ref(),
        accepted_loss,
        now,
    };
    // A capturing pump needs no check. It tells readers where its records begin, so readers notice
    // missing earlier records themselves.
    if store.captured_after().is_none() {
        takeover.run().await?;
    }
    if cluster_access.embedded.is_none() {
        data_dir.block_original()?;
    }
    Ok(entry.map_or(NodeState::Offline, |entry| entry.state))
}

pub(super) fn time_source(
    cluster_access: &ClusterAccess,
    store: &Store,
    node_id: &NodeId,
    settings: &Settings,
    clock: &ClockHandle,
    stop: CancellationToken,
) -> Result<TimeSource, Error> {
    let Some(cluster) = &cluster_access.embedded else {
        let Some(pd) = cluster_access.pd.clone() else {
            return Err(Error::Config("set pd-urls, or cluster-dir to run without PD".to_owned()));
        };
        return Ok(TimeSource::new(Oracle::pd(pd), stop));
    };
    let oracle_lock = cluster.claim_oracle(node_id, &settings.advertise_addr.to_string()).map_err(
        Error::cluster("cannot find out which pump gives out timestamps in the cluster directory"),
    )?;
    let time = TimeSource::new(Oracle::embedded(cluster), stop);
    if let Some(oracle_lock) = oracle_lock {
        time.start_oracle(oracle_lock, store, clock);
    }
    Ok(time)
}

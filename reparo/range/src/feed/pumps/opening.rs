//! Finds the pumps and stores to read, and checks that they belong together.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use binlog_catalog::{FilterLists, TableList, UnknownDdlPolicy};
use binlog_cluster::{NodeState, NodeStatus};
use binlog_pump_client::{ConnectOptions, SchemaSource, TikvSchema};
use binlog_types::{ClusterId, CommitTs, SystemClock};

use super::Pumps;
use crate::error::Error;
use crate::feed::archive_ends::OtherPumps;
use crate::feed::pump_info::{
    Answer, PumpInfo, PumpResponses, Registered, UnreachablePump, ask_pumps,
    connect_pd_for_original, original_pump_info, read_pump_info, read_registry,
};
use crate::feed::replicas::{Replicas, UnreadReplica};
use crate::feed::store_dir::OpenMode;
use crate::feed::stores::Stores;
use crate::settings::{ClusterAccess, RunningPumps};

impl Pumps {
    /// Opens the stores, finds the running pumps, and asks each what it holds.
    ///
    /// # Errors
    /// - The registry or a store cannot be read.
    /// - There is neither a pump nor a store.
    /// - A pump runs the Go implementation, and PD is not configured or does not respond.
    /// - The pumps and stores belong to different clusters.
    /// - The user named the pumps, but omitted one that is in the registry.
    /// - A pump does not respond. With `allow_gaps`, the range is read without its binlogs.
    pub async fn open(
        running: &RunningPumps,
        stores: &[PathBuf],
        cluster: &ClusterAccess,
        allow_gaps: bool,
        spool_dir: &Path,
    ) -> Result<Self, Error> {
        Self::open_after(CommitTs::ZERO, running, stores, cluster, allow_gaps, spool_dir).await
    }

    /// Like [`Pumps::open`], but lists only the part of an archive that is above `after`.
    pub(crate) async fn open_after(
        after: CommitTs,
        running: &RunningPumps,
        stores: &[PathBuf],
        cluster: &ClusterAccess,
        allow_gaps: bool,
        spool_dir: &Path,
    ) -> Result<Self, Error> {
        let mode = if allow_gaps { OpenMode::Abandoned } else { OpenMode::Stopped };
        let stores = Stores::open(stores, mode, after).await?;
        let asks_registry = *running != RunningPumps::None && cluster.has_registry();
        let registry =
            if asks_registry { Some(read_registry(cluster, &stores).await?) } else { None };
        let has_registry = registry.is_some();
        let Registered { mut nodes, mut offline, imports } = registry.unwrap_or_default();
        let hosts: Vec<String> = match running {
            RunningPumps::None => Vec::new(),
            RunningPumps::Registered => nodes.iter().map(|node| node.host.clone()).collect(),
            RunningPumps::Addresses(hosts) => hosts.clone(),
        };
        let connect = ConnectOptions { tls: cluster.tls.clone(), ..ConnectOptions::default() };
        let (answers, mut unreachable) = ask_pumps(hosts, &connect).await;
        for pump in &mut unreachable {
            let stopped =
                |node: &&NodeStatus| node.host == pump.host && node.state != NodeState::Online;
            if let Some(node) = nodes.iter().find(stopped) {
                pump.message = format!("{} is {}; {}", node.node_id, node.state, pump.message);
            }
        }
        let mut cluster_id = stores.cluster();
        let mut schema_source = None;
        let mut running: Vec<PumpInfo> = Vec::with_capacity(answers.len());
        for (host, answer) in answers {
            let (info, pump_cluster) = match answer {
                Answer::Ours(responses) => {
                    let PumpResponses { client, hello, stats } = *responses;
                    let info = read_pump_info(client, host.clone(), &hello, &stats).await?;
                    (info, ClusterId(hello.cluster_id))
                }
                Answer::Original => {
                    let name = nodes
                        .iter()
                        .find(|node| node.host == host)
                        .map(|node| node.node_id.clone());
                    let pd = connect_pd_for_original(cluster, &host).await?;
                    let info = original_pump_info(name, host.clone(), &pd).await?;
                    let pump_cluster = pd.cluster_id();
                    schema_source.get_or_insert_with(|| TikvSchema::new(pd, SystemClock::handle()));
                    (info, pump_cluster)
                }
            };
            let expected = *cluster_id.get_or_insert(pump_cluster);
            if expected != pump_cluster {
                return Err(Error::MixedClusters {
                    host,
                    cluster: pump_cluster.0,
                    expected: expected.0,
                });
            }
            if !running.iter().any(|pump| pump.member.id == info.member.id) {
                running.push(info);
            }
        }
        let others = OtherPumps {
            running: running.iter().map(PumpInfo::as_running).collect(),
            registered: nodes.clone(),
            offline: offline.clone(),
        };
        let stores = stores.open_archives(others, spool_dir).await?;
        if let (Some(pump), Some(expected), Some(cluster)) =
            (running.first(), stores.cluster(), cluster_id)
            && cluster != expected
        {
            return Err(Error::MixedClusters {
                host: pump.member.host.clone(),
                cluster: cluster.0,
                expected: expected.0,
            });
        }
        // An archive takes the place of a pump that is gone.
        let archived: Vec<NodeStatus> =
            nodes.extract_if(.., |node| stores.has_store_of(node)).collect();
        unreachable.retain(|pump| archived.iter().all(|node| node.host != pump.host));
        offline.retain(|(pump, _)| !stores.has_ended_archive_of(pump));
        let Some(cluster) = cluster_id.or(stores.cluster()) else {
            return Err(unreachable.first().map_or(Error::NoPump, UnreachablePump::error));
        };
        let is_named = |node: &NodeStatus| {
            running.iter().any(|pump| pump.member.id == node.node_id)
                || unreachable.iter().any(|pump| pump.host == node.host)
        };
        let replicas = Replicas {
            read: running
                .iter()
                .filter_map(PumpInfo::as_replica)
                .chain(stores.replicas())
                .collect(),
            unread: unread_replicas(&nodes, &running, &unreachable),
        };
        let replica_count = replicas.read.len();
        if replica_count > 0 && replica_count < running.len() + stores.names().count() {
            let text = "binlogs of TiDB and changes that were captured from TiKV cannot be read \
                        together. Restore the older ones first, then the newer ones with -continue";
            return Err(Error::InvalidSettings(text.to_owned()));
        }
        if replica_count == 0
            && let Some(node) = nodes.iter().find(|node| !is_named(node))
        {
            return Err(Error::PumpNotNamed {
                pump: node.node_id.clone(),
                host: node.host.clone(),
            });
        }
        if !allow_gaps
            && replica_count == 0
            && let Some(pump) = unreachable.first()
        {
            return Err(pump.error());
        }
        Ok(Pumps {
            cluster,
            running,
            offline,
            unreachable,
            unknown_ddl: UnknownDdlPolicy::default(),
            is_display_only: false,
            allows_partial_counts: false,
            allows_missing_tables: false,
            trims_after: CommitTs::MAX,
            begun_jobs: Vec::new(),
            wanted: replicas.want_captured(&FilterLists::default()),
            replicas,
            takes_any_tables: true,
            with_related: None,
            spool_dir: spool_dir.to_owned(),
            stores,
            has_registry,
            imports,
            connect,
            schema_source: schema_source.map(|schema| Arc::new(schema) as Arc<dyn SchemaSource>),
            temporary_store: None,
        })
    }
}

/// The registered pumps that are not being read, plus any unregistered pumps that do not respond.
fn unread_replicas(
    nodes: &[NodeStatus],
    running: &[PumpInfo],
    unreachable: &[UnreachablePump],
) -> Vec<UnreadReplica> {
    let is_read = |node: &NodeStatus| running.iter().any(|pump| pump.member.id == node.node_id);
    let registered = nodes.iter().filter(|node| !is_read(node)).map(|node| UnreadReplica {
        name: format!("pump {} at {}", node.node_id, node.host),
        tables: TableList::from_label(node.captured_tables()).unwrap_or_default(),
    });
    let others = unreachable.iter().filter(|pump| nodes.iter().all(|node| node.host != pump.host));
    let others = others.map(|pump| UnreadReplica {
        name: format!("pump {}", pump.host),
        tables: TableList::default(),
    });
    registered.chain(others).collect()
}

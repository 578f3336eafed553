//! Compares this pump's table selection with those of the other pumps in the registry.
//!
//! Readers from earlier releases take each record from whichever pump sends it first, so they must
//! not merge pumps with different selections. A pump with [`Feature::SharedCluster`] rejects such
//! readers.
//!
//! **Invariant:** if two running pumps have different selections, at least one has that feature.

use binlog_catalog::captured::Coverage;
use binlog_catalog::{CapturedTables, TableList};
use binlog_cluster::{NodeKind, NodeState, NodeStatus, Registry, RunningNode};
use binlog_storage::Store;
use binlog_storage::internals::Feature;
use binlog_types::{CommitTs, NodeId, Range};

use crate::error::Error;

/// Formats the list for the pump's entry in the registry. Returns `None` if all tables are
/// captured.
pub(crate) fn label(tables: &TableList) -> Option<String> {
    (!tables.is_all()).then(|| tables.to_string())
}

/// The registry entries of the other pumps in capture mode.
#[derive(Clone, Debug, Default)]
pub(crate) struct OtherCaptures(Vec<NodeStatus>);

impl OtherCaptures {
    pub(crate) fn among(pumps: &[NodeStatus], own_id: &NodeId) -> Self {
        let others = pumps.iter().filter(|pump| pump.captures() && pump.node_id != *own_id);
        OtherCaptures(others.cloned().collect())
    }

    pub(crate) async fn read(registry: &Registry, own_id: &NodeId) -> Result<Self, Error> {
        let pumps = registry.list_readable(NodeKind::Pump).await;
        Ok(Self::among(&pumps.map_err(Error::cluster("cannot list the pumps"))?, own_id))
    }

    /// The selections of the pumps that remain in the cluster. Paused pumps are included, because
    /// they resume where they stopped.
    pub(crate) fn selections(&self) -> Vec<TableList> {
        self.0
            .iter()
            .filter(|pump| !matches!(pump.state, NodeState::Closing | NodeState::Offline))
            .filter_map(|pump| TableList::from_label(pump.captured_tables()))
            .collect()
    }

    /// Sets [`Feature::SharedCluster`] if this pump needs it, in its store and its registry entry.
    pub(crate) fn mark_if_shared(
        &self,
        tables: &TableList,
        store: &Store,
        node: &RunningNode,
    ) -> Result<(), Error> {
        // A stopped pump performs this check itself when it restarts.
        let conflicts = |pump: &NodeStatus| {
            !matches!(pump.state, NodeState::Paused | NodeState::Offline)
                && !pump.is_sharing()
                && pump.captured_tables() != label(tables).as_deref()
        };
        if !store.has_feature(Feature::SharedCluster) {
            if !tables.has_exclusions() && !self.0.iter().any(conflicts) {
                return Ok(());
            }
            store
                .set_feature(Feature::SharedCluster, true)
                .map_err(Error::store("store the captured tables"))?;
            tracing::warn!(
                "this pump excepts tables, or another one captures other tables. From now on, \
                 programs of releases without -except cannot read this pump, its store or its \
                 archive"
            );
        }
        node.set_sharing();
        Ok(())
    }
}

/// Describes the tables in `wanted` that no selection covers. Returns `None` if all are covered.
pub(crate) fn uncovered(wanted: &TableList, selections: &[TableList]) -> Option<String> {
    let pumps: Vec<CapturedTables> = selections.iter().map(CapturedTables::always).collect();
    let coverage = Coverage::new(&wanted.lists(), &Vec::from_iter(&pumps));
    let always = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
    coverage.never_captured(always).map(|hole| hole.tables)
}

//! Checks and stores the list of captured tables when the pump starts.

use binlog_catalog::{CapturedTables, TableList};
use binlog_cluster::{NodeKind, NodeState, NodeStatus, Registry};
use binlog_storage::Store;
use binlog_types::CommitTs;

use crate::error::Error;

/// Formats the list for the pump's entry in the registry. Returns `None` if all tables are
/// captured.
pub(crate) fn label(tables: &TableList) -> Option<String> {
    (*tables != TableList::default()).then(|| tables.to_string())
}

/// Checks that the running replicas capture the same tables. A paused one is checked when it starts
/// again.
pub(crate) async fn check_replicas(
    tables: &TableList,
    store: &Store,
    registry: &Registry,
) -> Result<(), Error> {
    let pumps = registry
        .list_readable(NodeKind::Pump)
        .await
        .map_err(Error::cluster("cannot list the pumps"))?;
    let differs = |pump: &&NodeStatus| {
        pump.state == NodeState::Online
            && pump.node_id != store.node_id()
            && pump.captured_tables() != label(tables).as_deref()
    };
    let Some(pump) = pumps.iter().find(differs) else { return Ok(()) };
    let id = &pump.node_id;
    let theirs = pump.captured_tables().unwrap_or("all tables");
    Err(Error::Config(format!(
        "replicas must capture the same tables, but pump {id} captures {theirs}, and this one \
         {tables}. To change them, stop all pumps first. If {id} is dead, run: binlogctl \
         update-pump -node-id {id} -state paused"
    )))
}

/// Saves `tables` as the list that is captured from the watermark on. Returns the history of all
/// lists. Call this before the capture begins.
pub(crate) fn save(
    tables: &TableList,
    store: &Store,
    now: CommitTs,
) -> Result<CapturedTables, Error> {
    let stored = binlog_history::captured_tables_of(store)
        .map_err(Error::store("read the store's metadata"))?;
    let mut captured = stored.clone();
    captured.switch_to(tables, store.watermark(), now.max(store.watermark()));
    if captured != stored {
        store
            .set_captured_tables(&captured.to_bytes())
            .map_err(Error::store("store the captured tables"))?;
        tracing::info!(
            %tables, after = %store.watermark(),
            "the pump captures these tables from now on"
        );
    }
    Ok(captured)
}

//! Backs up the registry's entries for the other nodes and for the GC hold in the store, and
//! restores them if the registry loses them.
//!
//! Without this, GC and a pump that goes offline would not wait for a drainer that is down when
//! etcd loses its data.

use std::time::Duration;

use binlog_cluster::{Error, Hold, Listing, NodeKind, NodeState, NodeStatus, Registry};
use binlog_storage::Store;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

const META_KEY: &str = "registry-copy";
/// How often the copy is saved if only positions change. A stale position is safe: it only makes
/// the pump keep more binlogs.
const SAVE_INTERVAL: Duration = Duration::from_secs(300);

/// What this pump has last read from the registry. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct RegistryCopy {
    registry: Registry,
    store: Store,
    /// The current copy. Receivers are not notified if only the timestamps of nodes change.
    entries: watch::Sender<Entries>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Entries {
    pumps: Vec<NodeStatus>,
    drainers: Vec<NodeStatus>,
    hold: Option<Hold>,
}

impl Entries {
    fn nodes(&mut self, kind: NodeKind) -> &mut Vec<NodeStatus> {
        match kind {
            NodeKind::Pump => &mut self.pumps,
            NodeKind::Drainer => &mut self.drainers,
        }
    }
}

impl RegistryCopy {
    pub(crate) fn open(registry: Registry, store: Store) -> Result<Self, binlog_storage::Error> {
        let entries =
            store.get_meta(META_KEY)?.map(|bytes| serde_json::from_slice(&bytes)).transpose();
        let entries = entries.unwrap_or_else(|error| {
            tracing::warn!(%error, "the copy of the registry in the store is unreadable; making a \
                new one");
            None
        });
        Ok(RegistryCopy {
            registry,
            store,
            entries: watch::Sender::new(entries.unwrap_or_default()),
        })
    }

    /// Lists the nodes of a kind, including the nodes that the registry has lost.
    pub(crate) async fn nodes(&self, kind: NodeKind) -> Result<Listing, Error> {
        let mut known = self.entries.borrow().clone();
        let listing = self.registry.listing_with(kind, known.nodes(kind)).await?;
        // This pump must not restore its own entry. It may have gone offline since, and then has to
        // notify the drainers.
        let is_own =
            |node: &NodeStatus| kind == NodeKind::Pump && node.node_id == self.store.node_id();
        let others =
            listing.nodes.iter().filter(|node| node.state != NodeState::Offline && !is_own(node));
        self.entries.send_if_modified(|entries| {
            let before = std::mem::replace(entries.nodes(kind), others.cloned().collect());
            let after = entries.nodes(kind).iter().map(NodeStatus::without_timestamps);
            after.ne(before.iter().map(NodeStatus::without_timestamps))
        });
        Ok(listing)
    }

    /// Lists all drainers, including the drainers that the registry has lost. An unreadable entry
    /// is an error.
    pub(crate) async fn drainers(&self) -> Result<Vec<NodeStatus>, Error> {
        self.nodes(NodeKind::Drainer).await?.into_all()
    }

    /// Reads the most recent hold, even if the registry has lost it.
    pub(crate) async fn hold(&self) -> Result<Option<Hold>, Error> {
        let known = self.entries.borrow().hold.clone();
        let hold = self.registry.hold_or(known).await?;
        self.entries
            .send_if_modified(|entries| std::mem::replace(&mut entries.hold, hold.clone()) != hold);
        Ok(hold)
    }

    /// Updates the copy, and restores the entries that the registry has lost. Call this before
    /// writing this pump's entry, so that any reader that sees the entry also sees all the pumps
    /// that this one knows of.
    pub(crate) async fn refresh(&self) -> Result<(), Error> {
        self.nodes(NodeKind::Pump).await?;
        self.nodes(NodeKind::Drainer).await?;
        match self.hold().await {
            // GC reports an unreadable hold.
            Ok(_) | Err(Error::InvalidEntry { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Saves the copy after each change and periodically, until `stop` is canceled. Run this as a
    /// task of its own, so that a slow disk does not delay the heartbeat.
    pub(crate) async fn keep_saved(self, stop: CancellationToken) {
        let mut changes = self.entries.subscribe();
        let mut has_changed = true;
        loop {
            let entries = changes.borrow_and_update().clone();
            let store = self.store.clone();
            let pumps = names(&entries.pumps);
            let drainers = names(&entries.drainers);
            let save = move || {
                let bytes = serde_json::to_vec(&entries).map_err(|error| error.to_string())?;
                store.put_meta(META_KEY, &bytes).map_err(|error| error.to_string())
            };
            match tokio::task::spawn_blocking(save).await {
                Ok(Ok(())) if has_changed => {
                    tracing::info!(pumps, drainers, "saved a copy of the registry")
                }
                Ok(Err(error)) => {
                    tracing::warn!(error, "cannot save a copy of the registry; trying again later")
                }
                Ok(Ok(())) | Err(_) => {}
            }
            has_changed = tokio::select! {
                biased;
                _ = changes.changed() => true,
                () = stop.cancelled() => return,
                () = tokio::time::sleep(SAVE_INTERVAL) => false,
            };
        }
    }
}

fn names(nodes: &[NodeStatus]) -> String {
    nodes.iter().map(|node| node.node_id.as_str()).collect::<Vec<_>>().join(",")
}

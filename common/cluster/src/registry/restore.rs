//! Restores entries that the registry has lost.
//!
//! A node normally writes only its own entry, so if etcd loses its data, a node that is down
//! disappears. Drainers would then skip the binlogs of such a pump, and pumps would delete binlogs
//! that such a drainer needs. The other nodes therefore keep copies of the entries and restore
//! them, and a node can leave the cluster only by going offline.

use super::{Backend, Hold, Listing, Registry, run_blocking};
use crate::{Error, NodeKind, NodeState, NodeStatus};

impl Registry {
    /// Like [`Self::listing`], but restores each node of `known` that is missing and was not
    /// offline. A restored node is paused. Never replaces an entry.
    ///
    /// # Errors
    /// When the registry cannot be reached.
    pub async fn listing_with(
        &self,
        kind: NodeKind,
        known: &[NodeStatus],
    ) -> Result<Listing, Error> {
        let mut listing = self.listing(kind).await?;
        for node in known.iter().filter(|node| node.state != NodeState::Offline) {
            if listing.nodes.iter().any(|listed| listed.node_id == node.node_id) {
                continue;
            }
            // Restore the node as paused, so that TiDB and new pumps do not wait for it if it is
            // down. A running node corrects its state within seconds.
            let node = &NodeStatus { state: NodeState::Paused, ..node.clone() };
            if self.create(kind, node).await? {
                tracing::warn!(
                    node = %node.node_id, host = node.host,
                    "the registry has lost the entry of a {kind}, so it was put back. If this \
                     {kind} is gone for good: binlogctl update-{kind} -node-id {} -state offline",
                    node.node_id
                );
            }
            listing.nodes.push(node.clone());
        }
        listing.nodes.sort_by(|a, b| a.node_id.cmp(&b.node_id));
        Ok(listing)
    }

    /// Like [`Self::hold`], but restores `known` if the entry is missing.
    ///
    /// # Errors
    /// When the registry cannot be reached, or the entry is unreadable.
    pub async fn hold_or(&self, known: Option<Hold>) -> Result<Option<Hold>, Error> {
        match (self.hold().await?, known) {
            (None, Some(known)) => {
                tracing::warn!("the registry has lost the entry of the hold, so it is put back");
                let keep_newer = move |newer: Option<Hold>| newer.unwrap_or_else(|| known.clone());
                self.update_entry(super::hold::ENTRY, keep_newer).await.map(Some)
            }
            (hold, _) => Ok(hold),
        }
    }

    /// Writes the entry of a node. Returns false if there is one already.
    async fn create(&self, kind: NodeKind, status: &NodeStatus) -> Result<bool, Error> {
        match &self.backend {
            Backend::Etcd(etcd) => etcd.create(kind, status).await,
            Backend::Directory(directory) => {
                let status = status.clone();
                run_blocking(directory, move |d| d.create(kind, &status)).await
            }
        }
    }
}

//! Pending requests to skip a transaction or DDL, for drainers that are not running. A drainer
//! picks up its requests at startup.

use std::collections::{BTreeMap, BTreeSet};

use binlog_types::{CommitTs, NodeId};
use serde::{Deserialize, Serialize};

use super::Registry;
use crate::Error;

const ENTRY: &str = "skips";

#[derive(Debug, Default, Serialize, Deserialize)]
struct Orders {
    /// The version of the format. A later version only adds fields.
    version: u32,
    drainers: BTreeMap<String, BTreeSet<CommitTs>>,
}

impl Registry {
    /// Stores a request for a drainer to skip the records at `commit_ts`.
    ///
    /// # Errors
    /// When the registry cannot be reached.
    pub async fn order_skip(&self, drainer: &NodeId, commit_ts: CommitTs) -> Result<(), Error> {
        self.change_skips(drainer, move |skips| _ = skips.insert(commit_ts)).await
    }

    /// The pending skip requests for a drainer.
    ///
    /// # Errors
    /// When the registry cannot be reached, or the entry is unreadable.
    pub async fn ordered_skips(&self, drainer: &NodeId) -> Result<BTreeSet<CommitTs>, Error> {
        let orders: Orders = self.read_entry(ENTRY).await?.unwrap_or_default();
        Ok(orders.drainers.get(drainer.as_str()).cloned().unwrap_or_default())
    }

    /// Removes the skip requests that a drainer has copied into its own state.
    ///
    /// # Errors
    /// When the registry cannot be reached.
    pub async fn remove_skips(
        &self,
        drainer: &NodeId,
        taken: BTreeSet<CommitTs>,
    ) -> Result<(), Error> {
        self.change_skips(drainer, move |skips| skips.retain(|skip| !taken.contains(skip))).await
    }

    async fn change_skips(
        &self,
        drainer: &NodeId,
        change: impl Fn(&mut BTreeSet<CommitTs>) + Send + 'static,
    ) -> Result<(), Error> {
        let drainer = drainer.to_string();
        let update = move |earlier: Option<Orders>| {
            let mut drainers = earlier.unwrap_or_default().drainers;
            change(drainers.entry(drainer.clone()).or_default());
            drainers.retain(|_, skips| !skips.is_empty());
            Orders { version: 1, drainers }
        };
        self.update_entry(ENTRY, update).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_frozen_orders_are_read_and_written() {
        let frozen = include_str!("../../../../testdata/formats/skips-1.json").trim_end();
        let orders: Orders = serde_json::from_str(frozen).unwrap();
        assert_eq!(orders.drainers["d1"], BTreeSet::from([7, 9].map(CommitTs::new)));
        assert_eq!(serde_json::to_string(&orders).unwrap(), frozen);
    }
}

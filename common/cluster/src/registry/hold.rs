//! The hold, with which an operator suspends the GC of all pumps until a given time.
//!
//! The hold is a single registry entry, which every pump reads before each GC. It therefore also
//! applies to pumps that are down or join later.

use std::collections::BTreeMap;

use binlog_types::{NodeId, Ts};
use serde::{Deserialize, Serialize};

use super::Registry;
use crate::Error;

pub(super) const ENTRY: &str = "hold";

/// The name of the service safe point in PD with which `reparo rescue` holds back TiKV's GC. All
/// rescues share it, and it is not part of the [`Hold`].
pub const RESCUE_SERVICE: &str = "reparo-rescue";

/// While a hold is active, no pump deletes binlogs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Hold {
    /// When the hold ends, as a timestamp from the cluster's oracle.
    pub end_ts: Ts,
    /// When the hold began. A pump needs this to keep the hold's length if the oracle's time jumps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_ts: Option<Ts>,
    /// The drainers that were paused for the hold. An operator must restart them.
    #[serde(default)]
    pub paused_drainers: Vec<NodeId>,
    /// Each holder's name and requested end time. The hold lasts until the latest of these times.
    #[serde(default)]
    pub holders: BTreeMap<String, Ts>,
}

impl Hold {
    /// Whether the hold has not ended yet.
    pub fn is_active(&self, now: Ts) -> bool {
        now < self.end_ts
    }

    /// Creates a hold with a single holder.
    pub fn new(holder: &str, end_ts: Ts) -> Self {
        Hold { end_ts, holders: BTreeMap::from([(holder.to_owned(), end_ts)]), ..Hold::default() }
    }

    /// Merges `other` into this hold: keeps the later end time, and the holders and paused drainers
    /// of both.
    pub(super) fn extend_by(&mut self, other: Hold) {
        if self.start_ts.is_some_and(|start| other.is_active(start)) {
            self.start_ts = self.start_ts.into_iter().chain(other.start_ts).min();
        }
        self.end_ts = self.end_ts.max(other.end_ts);
        self.paused_drainers.extend(other.paused_drainers);
        self.paused_drainers.sort();
        self.paused_drainers.dedup();
        for (holder, end) in other.holders {
            let known_end = self.holders.entry(holder).or_default();
            *known_end = end.max(*known_end);
        }
    }

    /// Removes `holder`, or all holders if `None`. Keeps `paused_drainers`, because they still need
    /// a restart.
    pub(super) fn release(&mut self, holder: Option<&str>, now: Ts) {
        self.holders.retain(|name, end| holder.is_some_and(|holder| holder != name) && now < *end);
        self.end_ts = self.holders.values().copied().max().unwrap_or_default();
        if self.holders.is_empty() {
            self.start_ts = None;
        }
    }
}

impl Registry {
    /// The most recent hold, which may have expired.
    ///
    /// # Errors
    /// When the registry cannot be reached, or the entry is unreadable.
    pub async fn hold(&self) -> Result<Option<Hold>, Error> {
        self.read_entry(ENTRY).await
    }

    /// Starts a hold, or extends the existing one; never shortens it. Overwrites an unreadable
    /// entry. Returns the resulting hold.
    ///
    /// # Errors
    /// When the registry cannot be reached.
    pub async fn extend_hold(&self, hold: Hold) -> Result<Hold, Error> {
        let extend = move |earlier: Option<Hold>| {
            let mut hold = hold.clone();
            hold.extend_by(earlier.unwrap_or_default());
            hold
        };
        self.update_entry(ENTRY, extend).await
    }

    /// Removes `holder` from the hold, or all holders if `None`. Overwrites an unreadable entry.
    /// Returns the resulting hold.
    ///
    /// # Errors
    /// When the registry cannot be reached.
    pub async fn release_hold(&self, holder: Option<&str>, now: Ts) -> Result<Hold, Error> {
        let holder = holder.map(str::to_owned);
        let release = move |earlier: Option<Hold>| {
            let mut hold = earlier.unwrap_or_default();
            hold.release(holder.as_deref(), now);
            hold
        };
        self.update_entry(ENTRY, release).await
    }
}

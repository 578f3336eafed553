//! The subscription of one region.

use std::time::Duration;

use binlog_proto::metapb::{self, RegionEpoch};
use binlog_types::CommitTs;

use crate::key_range::KeyRange;

/// A region, as PD describes it.
#[derive(Clone, Debug, PartialEq)]
pub struct Region {
    /// The region's id.
    pub id: u64,
    /// Changes when the region splits or merges.
    pub epoch: RegionEpoch,
    /// The region's keys.
    pub range: KeyRange,
    /// The ID of the TiKV store to subscribe to.
    pub store: u64,
}

impl Region {
    /// Converts a region from PD's response. Returns `None` if it has no peers.
    ///
    /// During an election, PD reports no leader. The store of the region's first peer is used
    /// instead, because it may know the leader.
    pub fn new(region: &metapb::Region, leader: Option<metapb::Peer>) -> Option<Self> {
        let leader =
            leader.filter(|peer| peer.store_id != 0).or_else(|| region.peers.first().copied())?;
        Some(Region {
            id: region.id,
            epoch: region.region_epoch.unwrap_or_default(),
            range: KeyRange::of_region(region),
            store: leader.store_id,
        })
    }
}

/// The phase of a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The subscription will be requested at this time or later.
    Planned { at: Duration },
    /// TiKV is running the incremental scan, and sends no resolved timestamp until it finishes.
    Scanning,
    /// TiKV sends new changes and resolved timestamps.
    Live,
}

#[derive(Debug)]
pub(super) struct Subscription {
    pub(super) region: Region,
    /// From the first to the last wanted key in the region.
    pub(super) range: KeyRange,
    pub(super) request_id: u64,
    pub(super) state: State,
    pub(super) resolved: CommitTs,
    /// The number of failed attempts since `resolved` last advanced.
    pub(super) failures: u32,
    /// The last time that TiKV showed the subscription to be alive.
    pub(super) alive_at: Duration,
    pub(super) locks: LockCheck,
    /// Whether the last lock check has found a transaction that may still commit, and `resolved`
    /// has not advanced since.
    pub(super) has_open_transaction: bool,
}

/// When to look for locks that hold back the resolved timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LockCheck {
    Due { at: Duration },
    Running,
}

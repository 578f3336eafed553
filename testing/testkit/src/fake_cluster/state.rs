//! What the servers of the fake cluster share.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use binlog_proto::cdcpb::ChangeDataEvent;
use binlog_types::{ClusterId, StartTs, Ts};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::mpsc::UnboundedSender;
use tonic::Status;

use super::{oracle, regions, txns, versioned_map};
use crate::change_feed::{Frame, Player};
use crate::fake_cluster::regions::RegionFault;

#[derive(Debug)]
pub(super) struct State {
    pub(super) url: String,
    pub(super) cluster_id: ClusterId,
    pub(super) oracle: oracle::Oracle,
    pub(super) map: Mutex<versioned_map::VersionedMap>,
    pub(super) regions: Mutex<regions::Regions>,
    pub(super) txns: Mutex<txns::Txns>,
    pub(super) locks: Mutex<BTreeMap<Bytes, Lock>>,
    /// The safe point of each service, and its TTL in seconds. They do not expire.
    pub(super) safe_points: Mutex<BTreeMap<String, (Ts, i64)>>,
    pub(super) gc_safe_point: AtomicU64,
    /// See [`FakeCluster::advertise`](crate::FakeCluster::advertise).
    pub(super) advertised: Mutex<Option<Advertised>>,
    pub(super) other_members: Mutex<Vec<String>>,
    /// The client URL of the PD leader. Other members refuse requests.
    pub(super) leader: Mutex<String>,
    pub(super) faults: Mutex<Faults>,
    pub(super) calls: Mutex<BTreeMap<&'static str, u64>>,
    /// Requests that read or write etcd's keys: method and message.
    pub(super) etcd_requests: Mutex<Vec<(String, Bytes)>>,
    /// See [`FakeCluster::answer_as_unistore`](crate::FakeCluster::answer_as_unistore).
    pub(super) unistore: AtomicBool,
    /// None: the stores have no change feed.
    pub(super) feed: Mutex<Option<Feed>>,
}

impl State {
    pub(super) fn count(&self, method: &'static str) {
        *self.calls.lock().entry(method).or_default() += 1;
    }
}

#[derive(Debug)]
pub(super) struct Lock {
    pub(super) start_ts: StartTs,
    /// The lock disappears after this many reads; `None`: never.
    pub(super) reads: Option<u32>,
}

#[derive(Debug, Default)]
pub(super) struct Faults {
    pub(super) pd: u32,
    pub(super) regions: VecDeque<RegionFault>,
    pub(super) delays: VecDeque<Duration>,
}

impl Faults {
    pub(super) fn take_pd(&mut self) -> bool {
        let fails = self.pd > 0;
        self.pd -= u32::from(fails);
        fails
    }

    pub(super) fn take_region(&mut self) -> (Option<RegionFault>, Option<Duration>) {
        (self.regions.pop_front(), self.delays.pop_front())
    }
}

/// The URLs that PD tells its clients.
#[derive(Clone, Debug)]
pub(super) struct Advertised {
    pub(super) pd: String,
    pub(super) tikv: String,
}

#[derive(Debug)]
pub(super) struct Feed {
    pub(super) player: Player,
    pub(super) store_urls: Vec<(u64, String)>,
    pub(super) unplayed: VecDeque<Frame>,
    /// The open streams, by the number of the client. Each has its store.
    pub(super) streams: BTreeMap<u64, (u64, UnboundedSender<Result<ChangeDataEvent, Status>>)>,
    pub(super) last_client: u64,
    pub(super) has_v2: bool,
    pub(super) patience: Duration,
}

impl Feed {
    pub(super) fn send(&self, client: u64, mut message: ChangeDataEvent) {
        if let Some(resolved) = message.resolved_ts.as_mut().filter(|_| !self.has_v2) {
            resolved.request_id = 0;
        }
        // The client may have gone.
        let _ = self.streams.get(&client).map(|(_, sender)| sender.send(Ok(message)));
    }
}

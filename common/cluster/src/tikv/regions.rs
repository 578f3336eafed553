//! Caches which region and which store of TiKV contains a key.

use std::collections::{BTreeMap, HashMap};

use binlog_proto::kvrpcpb::Context;
use binlog_proto::metapb::{Peer, Region, RegionEpoch, StoreState};
use binlog_proto::tikvpb::tikv_client::TikvClient as Grpc;
use parking_lot::Mutex;
use tonic::codec::CompressionEncoding;
use tonic::transport::Channel;

use super::codec;
use crate::endpoint::{channel, normalize_url};
use crate::error::hex;
use crate::{Error, PdClient};

/// A region, with everything that a request needs.
#[derive(Clone, Debug)]
pub(super) struct RegionInfo {
    id: u64,
    epoch: Option<RegionEpoch>,
    leader: Peer,
    start: Vec<u8>,
    /// The end of the region's keys, exclusive. Empty: there is no limit.
    pub(super) end: Vec<u8>,
}

impl RegionInfo {
    pub(super) fn context(&self) -> Context {
        Context { region_id: self.id, region_epoch: self.epoch, peer: Some(self.leader) }
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        self.start.as_slice() <= key && (self.end.is_empty() || key < self.end.as_slice())
    }
}

/// A connection to a store.
#[derive(Clone, Debug)]
pub(super) struct Connection {
    pub(super) url: String,
    pub(super) grpc: Grpc<Channel>,
}

#[derive(Debug)]
pub(super) struct Regions {
    pd: PdClient,
    /// The cached regions, by raw (unencoded) start key.
    regions: Mutex<BTreeMap<Vec<u8>, RegionInfo>>,
    stores: Mutex<HashMap<u64, Connection>>,
}

impl Regions {
    pub(super) fn new(pd: PdClient) -> Self {
        Regions { pd, regions: Mutex::default(), stores: Mutex::default() }
    }

    /// The region of a key. The inner error says why PD does not know it at the moment.
    pub(super) async fn locate(&self, key: &[u8]) -> Result<Result<RegionInfo, String>, Error> {
        if let Some(region) = self.cached_region(key) {
            return Ok(Ok(region));
        }
        let Some((region, leader)) = self.pd.region(&codec::encode(key)).await? else {
            return Ok(Err("PD knows no region".to_owned()));
        };
        let id = region.id;
        let Some(region_info) = region_info(region, leader).map_err(|why| bad_region(id, why))?
        else {
            return Ok(Err(format!("region {id} has no peers")));
        };
        if !region_info.contains(key) {
            return Err(bad_region(id, format!("it does not hold key {}", hex(key))));
        }
        self.regions.lock().insert(region_info.start.clone(), region_info.clone());
        Ok(Ok(region_info))
    }

    fn cached_region(&self, key: &[u8]) -> Option<RegionInfo> {
        let regions = self.regions.lock();
        let (_, region) = regions
            .range::<[u8], _>((std::ops::Bound::Unbounded, std::ops::Bound::Included(key)))
            .next_back()?;
        region.contains(key).then(|| region.clone())
    }

    /// A connection to the store of the region's leader. The inner error says why there is none at
    /// the moment.
    pub(super) async fn connection(
        &self,
        region: &RegionInfo,
    ) -> Result<Result<Connection, String>, Error> {
        let id = region.leader.store_id;
        if let Some(connection) = self.stores.lock().get(&id) {
            return Ok(Ok(connection.clone()));
        }
        let Some(store) = self.pd.store(id).await? else {
            return Ok(Err(format!("PD knows no store {id}")));
        };
        if store.state() == StoreState::Tombstone {
            return Ok(Err(format!("store {id} was removed")));
        }
        let url = normalize_url(&store.address, self.pd.tls().is_some())?;
        // Some versions of TiKV use their `grpc-compression-type`, whatever the client accepts.
        let grpc = Grpc::new(channel(&url, self.pd.tls())?)
            .max_decoding_message_size(usize::MAX)
            .accept_compressed(CompressionEncoding::Gzip)
            .accept_compressed(CompressionEncoding::Deflate);
        let connection = Connection { url, grpc };
        self.stores.lock().insert(id, connection.clone());
        Ok(Ok(connection))
    }

    /// Forgets a region that moved or changed. The next request asks PD.
    pub(super) fn forget(&self, region: &RegionInfo) {
        self.regions.lock().remove(&region.start);
    }

    /// Forgets the address of a store that does not answer, or that another store uses now.
    pub(super) fn forget_store(&self, region: &RegionInfo) {
        self.stores.lock().remove(&region.leader.store_id);
        self.forget(region);
    }

    /// Saves the new leader that a store has named.
    pub(super) fn set_leader(&self, region: &RegionInfo, leader: Peer) {
        if let Some(cached) = self.regions.lock().get_mut(&region.start)
            && cached.id == region.id
        {
            cached.leader = leader;
        }
    }
}

fn bad_region(id: u64, why: String) -> Error {
    Error::InvalidAnswer {
        call: "GetRegion",
        endpoint: "PD".to_owned(),
        why: format!("region {id}: {why}"),
    }
}

fn region_info(region: Region, leader: Option<Peer>) -> Result<Option<RegionInfo>, String> {
    let decode_key = |key: &[u8]| {
        if key.is_empty() {
            return Ok(Vec::new());
        }
        codec::decode(key)
            .ok_or_else(|| format!("its boundary {} has an unknown encoding", hex(key)))
    };
    // During an election, PD reports no leader. Use any peer, which will redirect us to the new
    // leader.
    let Some(leader) =
        leader.filter(|peer| peer.store_id != 0).or_else(|| region.peers.first().copied())
    else {
        return Ok(None);
    };
    let start = decode_key(&region.start_key)?;
    let end = decode_key(&region.end_key)?;
    Ok(Some(RegionInfo { id: region.id, epoch: region.region_epoch, leader, start, end }))
}

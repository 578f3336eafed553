//! The PD client.
//!
//! [`PdClient`] builds the requests. `leader_client` sends them to the leader, and retries after a
//! leader change. `tso` fetches timestamps over a dedicated stream.

mod leader_client;
mod tso;

use std::sync::Arc;
use std::time::Duration;

use binlog_proto::metapb::{Peer, Region, Store};
use binlog_proto::pdpb::{
    GetAllStoresRequest, GetGcSafePointRequest, GetRegionRequest, GetStoreRequest,
    ScanRegionsRequest, UpdateServiceGcSafePointRequest,
};
use binlog_types::{ClusterId, TlsConfig, Ts};
use bytes::Bytes;
use tonic::transport::Channel;

use self::leader_client::{LeaderClient, PdGrpcClient};
use crate::Error;
use crate::endpoint::{channel, normalize_url};
use crate::oracle::batch::Batcher;
use crate::tls::Tls;

/// How many regions to ask for at once.
const MAX_REGIONS: i32 = 1024;

/// A client of PD. Cheap to clone.
#[derive(Clone, Debug)]
pub struct PdClient {
    client: Arc<LeaderClient>,
    timestamps: Batcher,
}

impl PdClient {
    /// Connects to PD through any of `urls` (`host:port`, with or without a scheme), and discovers
    /// the other PD members.
    ///
    /// # Errors
    /// When no leader was found within ten seconds, or a URL or the TLS files cannot be used.
    pub async fn connect(urls: &[String], tls: &TlsConfig) -> Result<Self, Error> {
        let client = Arc::new(LeaderClient::connect(urls, tls).await?);
        let source_client = Arc::clone(&client);
        let timestamps = Batcher::new(move || tso::PdSource::new(Arc::clone(&source_client)));
        Ok(PdClient { client, timestamps })
    }

    /// The cluster's id.
    pub fn cluster_id(&self) -> ClusterId {
        self.client.cluster_id()
    }

    /// Fetches a new timestamp.
    ///
    /// # Errors
    /// When PD has not answered for ten seconds.
    pub async fn ts(&self) -> Result<Ts, Error> {
        Ok(self.timestamps.fetch(1).await?.last)
    }

    /// The client URLs of all known members of PD.
    pub fn member_urls(&self) -> Vec<String> {
        self.client.member_urls()
    }

    /// Sets a service safe point, which keeps TiKV's GC from passing `safe_point` for the duration
    /// `ttl`. A `ttl` of zero removes it. Returns the lowest safe point of all services. A result
    /// above `safe_point` means that GC has already passed `safe_point`, and the call had no
    /// effect.
    ///
    /// # Errors
    /// When PD has not answered for ten seconds.
    pub async fn update_service_safe_point(
        &self,
        service: &str,
        ttl: Duration,
        safe_point: Ts,
    ) -> Result<Ts, Error> {
        let request = UpdateServiceGcSafePointRequest {
            header: Some(self.client.header()),
            service_id: service.as_bytes().to_vec().into(),
            ttl: i64::try_from(ttl.as_secs()).unwrap_or(i64::MAX),
            safe_point: safe_point.raw(),
        };
        let send = |mut pd: PdGrpcClient| {
            let request = request.clone();
            async move { pd.update_service_gc_safe_point(request).await }
        };
        let answer =
            self.client.call("UpdateServiceGCSafePoint", send, |a| a.header.as_ref()).await?;
        Ok(Ts::new(answer.min_safe_point))
    }

    /// Sets a service safe point that keeps TiKV's GC from deleting the versions above `wanted` for
    /// the duration `ttl`. Returns the timestamp from which TiKV still has all versions: `wanted`,
    /// or a later one if GC has already passed it.
    ///
    /// # Errors
    /// When PD has not answered for ten seconds.
    pub async fn keep_versions_from(
        &self,
        service: &str,
        ttl: Duration,
        wanted: Ts,
    ) -> Result<Ts, Error> {
        // GC may already be on its way to a higher safe point. PD then refuses ours, and returns
        // the lowest one that it accepts.
        let mut safe_point = self.gc_safe_point().await?.max(wanted);
        loop {
            let lowest = self.update_service_safe_point(service, ttl, safe_point).await?;
            if lowest <= safe_point {
                return Ok(safe_point);
            }
            safe_point = lowest;
        }
    }

    /// Like [`PdClient::keep_versions_from`], for all versions that TiKV still has.
    ///
    /// # Errors
    /// When PD has not answered for ten seconds.
    pub async fn keep_old_versions(&self, service: &str, ttl: Duration) -> Result<Ts, Error> {
        self.keep_versions_from(service, ttl, Ts::ZERO).await
    }

    /// The safe point of TiKV's GC. TiKV may have deleted the outcome of transactions that ended at
    /// or below it.
    ///
    /// # Errors
    /// When PD has not answered for ten seconds.
    pub async fn gc_safe_point(&self) -> Result<Ts, Error> {
        let request = GetGcSafePointRequest { header: Some(self.client.header()) };
        let send = |mut pd: PdGrpcClient| async move { pd.get_gc_safe_point(request).await };
        let answer =
            self.client.call("GetGCSafePoint", send, |answer| answer.header.as_ref()).await?;
        Ok(Ts::new(answer.safe_point))
    }

    /// The region of `key`, and its leader if PD knows it. The key must be in the memcomparable
    /// encoding.
    pub(crate) async fn region(&self, key: &[u8]) -> Result<Option<(Region, Option<Peer>)>, Error> {
        let request = GetRegionRequest {
            header: Some(self.client.header()),
            region_key: key.to_vec().into(),
        };
        let send = |mut pd: PdGrpcClient| {
            let request = request.clone();
            async move { pd.get_region(request).await }
        };
        let answer = self.client.call("GetRegion", send, |answer| answer.header.as_ref()).await?;
        Ok(answer.region.map(|region| (region, answer.leader)))
    }

    /// The first 1024 regions from `start` to `end`, each with its leader if PD knows it. The keys
    /// must be in the memcomparable encoding.
    ///
    /// # Errors
    /// When PD has not answered for ten seconds.
    pub async fn regions(
        &self,
        start: Bytes,
        end: Bytes,
    ) -> Result<Vec<(Region, Option<Peer>)>, Error> {
        let header = Some(self.client.header());
        let request =
            ScanRegionsRequest { header, start_key: start, end_key: end, limit: MAX_REGIONS };
        let send = |mut pd: PdGrpcClient| {
            let request = request.clone();
            async move { pd.scan_regions(request).await }
        };
        let answer = self.client.call("ScanRegions", send, |answer| answer.header.as_ref()).await?;
        let mut leaders = answer.leaders.into_iter();
        Ok(answer.region_metas.into_iter().map(|region| (region, leaders.next())).collect())
    }

    /// All stores that belong to the cluster, including TiFlash stores.
    ///
    /// # Errors
    /// When PD has not answered for ten seconds.
    pub async fn stores(&self) -> Result<Vec<Store>, Error> {
        let request = GetAllStoresRequest {
            header: Some(self.client.header()),
            exclude_tombstone_stores: true,
        };
        let send = |mut pd: PdGrpcClient| async move { pd.get_all_stores(request).await };
        Ok(self.client.call("GetAllStores", send, |answer| answer.header.as_ref()).await?.stores)
    }

    /// Creates a new channel to a TiKV store, which connects on first use. Returns `None` if PD
    /// does not know the store.
    ///
    /// # Errors
    /// When PD has not answered for ten seconds, or the store's address is invalid.
    pub async fn connect_store(&self, store_id: u64) -> Result<Option<Channel>, Error> {
        let Some(store) = self.store(store_id).await? else { return Ok(None) };
        channel(&normalize_url(&store.address, self.tls().is_some())?, self.tls()).map(Some)
    }

    /// A store of TiKV, by its id.
    pub(crate) async fn store(&self, store_id: u64) -> Result<Option<Store>, Error> {
        let request = GetStoreRequest { header: Some(self.client.header()), store_id };
        let send = |mut pd: PdGrpcClient| async move { pd.get_store(request).await };
        let answer = self.client.call("GetStore", send, |answer| answer.header.as_ref()).await?;
        Ok(answer.store)
    }

    pub(crate) fn batcher(&self) -> &Batcher {
        &self.timestamps
    }

    pub(crate) fn tls(&self) -> Option<&Tls> {
        self.client.tls()
    }
}

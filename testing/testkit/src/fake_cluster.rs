//! A fake TiDB cluster: PD, TiKV and etcd at one URL. A real PD also serves its etcd at its own
//! URL.

mod etcd_proxy;
mod feed;
pub(crate) mod history;
pub(crate) mod keys;
mod listener;
mod oracle;
mod pd;
mod playback;
mod regions;
mod state;
mod tikv;
mod txns;
mod versioned_map;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::Context as _;
use binlog_proto::binlog::Binlog;
use binlog_proto::cdcpb::change_data_server::ChangeDataServer;
use binlog_proto::kvrpcpb::{LockInfo, MvccInfo};
use binlog_proto::pdpb::pd_server::PdServer;
use binlog_proto::tikvpb::tikv_server::TikvServer;
use binlog_types::{ClusterId, StartTs, Ts};
use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::oneshot;
use tokio_rustls::rustls::ServerConfig;
use tonic::service::Routes;

use crate::fake_cluster::state::{Advertised, Lock, State};
use crate::{Authority, Etcd, fixtures};

pub use self::regions::RegionFault;
pub use self::txns::Outcome;

/// A fake cluster that speaks the real protocols. It runs in its own threads, and ends when this
/// value is dropped.
#[derive(Debug)]
pub struct FakeCluster {
    state: Arc<State>,
    etcd: Option<Etcd>,
    tls: Option<Arc<ServerConfig>>,
    members: Vec<Member>,
}

/// A PD server.
#[derive(Debug)]
struct Member {
    url: String,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Member {
    /// Starts a PD server on `listener`. All members share `state`.
    fn start(
        listener: TcpListener,
        state: &Arc<State>,
        etcd: Option<&Etcd>,
        tls: Option<Arc<ServerConfig>>,
    ) -> anyhow::Result<Self> {
        let url = url_of(&listener, tls.is_some())?;
        let (stop, stopped) = oneshot::channel();
        let shared = Arc::clone(state);
        let own = url.clone();
        let authority = etcd.map(|etcd| format!("127.0.0.1:{}", etcd.port()));
        let thread =
            std::thread::Builder::new().name("fake-cluster".to_owned()).spawn(move || {
                let runtime = tokio::runtime::Builder::new_current_thread()
                    .enable_all()
                    .build()
                    .expect("a runtime for the fake cluster");
                runtime.block_on(async move {
                    tokio::select! {
                        () = serve(listener, shared, own, authority, tls) => {}
                        _ = stopped => {}
                    }
                });
            })?;
        Ok(Member { url, stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl FakeCluster {
    /// Starts an empty cluster with a real etcd.
    ///
    /// # Errors
    /// When etcd does not start.
    pub fn start() -> anyhow::Result<Self> {
        Self::start_with(ClusterId(7_710_990_007_694_325_283), Some(Etcd::start()?))
    }

    /// Starts an empty cluster without etcd, which is faster.
    ///
    /// # Errors
    /// When there is no free port.
    pub fn without_etcd() -> anyhow::Result<Self> {
        Self::start_with(ClusterId(7_710_990_007_694_325_283), None)
    }

    /// Starts the cluster of a capture.
    ///
    /// Its schema stays invisible until [`Self::advance`], and timestamps stay below the first
    /// commit. A [`crate::Replayer`] moves both forward.
    ///
    /// # Errors
    /// When the capture cannot be read, or etcd does not start.
    pub fn for_fixture(name: &str) -> anyhow::Result<Self> {
        let first = fixtures::writes(name)?.into_iter().next().context("an empty capture")?;
        let cluster = Self::start_with(ClusterId(first.cluster_id), Some(Etcd::start()?))?;
        cluster.load_meta(name)?;
        // The real time is after all commits of the capture. If an idle pump got such a timestamp,
        // it would refuse these commits as late.
        cluster.hold_tso(Ts::new(Binlog::decode(first.payload)?.start_ts.max(1) as u64).prev());
        for answer in fixtures::mvcc(name).unwrap_or_default() {
            cluster.set_mvcc(answer.key, answer.response.info.unwrap_or_default());
        }
        Ok(cluster)
    }

    /// Starts an empty cluster with this id, and with `etcd` if given.
    ///
    /// # Errors
    /// When there is no free port.
    pub fn start_with(cluster_id: ClusterId, etcd: Option<Etcd>) -> anyhow::Result<Self> {
        Self::launch(cluster_id, etcd, None)
    }

    /// Like [`Self::start`], but with TLS. Clients need a certificate of this authority.
    ///
    /// # Errors
    /// When etcd does not start.
    pub fn start_tls(authority: &Authority) -> anyhow::Result<Self> {
        let id = ClusterId(7_710_990_007_694_325_283);
        Self::launch(id, Some(Etcd::start()?), Some(authority.server()?))
    }

    fn launch(
        cluster_id: ClusterId,
        etcd: Option<Etcd>,
        tls: Option<Arc<ServerConfig>>,
    ) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let url = url_of(&listener, tls.is_some())?;
        let state = Arc::new(State {
            leader: Mutex::new(url.clone()),
            url,
            cluster_id,
            oracle: oracle::Oracle::new(),
            map: Mutex::default(),
            regions: Mutex::default(),
            txns: Mutex::default(),
            locks: Mutex::default(),
            safe_points: Mutex::default(),
            gc_safe_point: AtomicU64::new(0),
            advertised: Mutex::default(),
            other_members: Mutex::default(),
            faults: Mutex::default(),
            calls: Mutex::default(),
            etcd_requests: Mutex::default(),
            unistore: AtomicBool::new(false),
            feed: Mutex::default(),
        });
        let first = Member::start(listener, &state, etcd.as_ref(), tls.clone())?;
        Ok(FakeCluster { state, etcd, tls, members: vec![first] })
    }

    /// Adds a PD member, which is not the leader. Returns its URL.
    ///
    /// # Errors
    /// When there is no free port.
    pub fn add_member(&mut self) -> anyhow::Result<String> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let member = Member::start(listener, &self.state, self.etcd.as_ref(), self.tls.clone())?;
        let url = member.url.clone();
        self.state.other_members.lock().push(url.clone());
        self.members.push(member);
        Ok(url)
    }

    /// Stops a PD member, like a crash. Its connections break.
    pub fn stop_member(&mut self, url: &str) {
        self.members.retain(|member| member.url != url);
    }

    /// Makes a PD member the leader.
    pub fn elect(&self, url: &str) {
        url.clone_into(&mut self.state.leader.lock());
    }

    /// The URL of PD, etcd and TiKV, for `-pd-urls`.
    pub fn url(&self) -> String {
        self.state.url.clone()
    }

    /// The cluster's id.
    pub fn cluster_id(&self) -> ClusterId {
        self.state.cluster_id
    }

    /// The cluster's etcd, if it has one.
    pub fn etcd(&mut self) -> Option<&mut Etcd> {
        self.etcd.as_mut()
    }

    /// Makes TiKV respond like unistore, TiDB's built-in storage: missing keys have an empty value.
    pub fn answer_as_unistore(&self) {
        self.state.unistore.store(true, Ordering::Relaxed);
    }

    /// Returns the requests to etcd's keys since the last call: the method, such as
    /// `/etcdserverpb.KV/Txn`, and the message.
    pub fn take_etcd_requests(&self) -> Vec<(String, Bytes)> {
        std::mem::take(&mut self.state.etcd_requests.lock())
    }

    /// How often a gRPC method was called, for example `KvGet` or `Tso`.
    pub fn calls(&self, method: &str) -> u64 {
        self.state.calls.lock().get(method).copied().unwrap_or(0)
    }

    /// Takes a timestamp from PD.
    pub fn now(&self) -> Ts {
        self.state.oracle.take(1)
    }

    /// Makes PD return only timestamps above `ts`.
    pub fn set_tso_floor(&self, ts: Ts) {
        self.state.oracle.set_floor(ts);
    }

    /// Detaches PD's timestamps from the clock. They rise by one from the last timestamp, and stop
    /// at `ts`.
    pub fn hold_tso(&self, ts: Ts) {
        self.state.oracle.set_ceiling(Some(ts));
    }

    /// Lets PD's timestamps follow the clock again.
    pub fn release_tso(&self) {
        self.state.oracle.set_ceiling(None);
    }

    /// Loads the schema of a capture into TiKV, and splits it into five regions. See
    /// [`Self::for_fixture`].
    ///
    /// # Errors
    /// When the capture cannot be read.
    pub fn load_meta(&self, name: &str) -> anyhow::Result<()> {
        let (_, versions) = history::load(name)?;
        let cuts = {
            let mut map = self.state.map.lock();
            for ((key, at), value) in versions {
                map.put(key, at, value);
            }
            map.hide_all();
            map.cuts(5)
        };
        self.state.regions.lock().cut(cuts);
        Ok(())
    }

    /// Makes the schema visible up to `ts`. Timestamps continue above `ts`.
    pub fn advance(&self, ts: Ts) {
        self.state.map.lock().show_through(ts);
        self.set_tso_floor(ts);
    }

    /// Makes the whole schema visible.
    pub fn show_all(&self) {
        self.state.map.lock().show_through(Ts::MAX);
    }

    /// Writes a key at the timestamp `at`; `None` deletes it.
    pub fn put(&self, key: impl Into<Bytes>, at: Ts, value: Option<&[u8]>) {
        self.state.map.lock().put(key.into(), at, value.map(Bytes::copy_from_slice));
    }

    /// Locks a key. The lock disappears after this many `reads`; `None`: never.
    pub fn lock(&self, key: impl Into<Bytes>, start_ts: StartTs, reads: Option<u32>) {
        self.state.locks.lock().insert(key.into(), Lock { start_ts, reads });
    }

    /// Splits the key space into new regions at these keys. The regions that clients know become
    /// invalid.
    pub fn cut_regions(&self, keys: &[&[u8]]) {
        self.state.regions.lock().cut(keys.iter().map(|key| key.to_vec()).collect());
    }

    /// Makes another TiKV store the leader of all regions.
    pub fn move_leaders(&self) {
        self.state.regions.lock().move_leaders();
    }

    /// Makes the next calls to TiKV fail, each with one of these errors.
    pub fn fail_regions(&self, faults: impl IntoIterator<Item = RegionFault>) {
        self.state.faults.lock().regions.extend(faults);
    }

    /// Forgets the errors of [`Self::fail_regions`] that are left.
    pub fn repair_regions(&self) {
        self.state.faults.lock().regions.clear();
    }

    /// Delays the response to the next call to TiKV.
    pub fn delay_store(&self, delay: Duration) {
        self.state.faults.lock().delays.push_back(delay);
    }

    /// Makes the next `n` calls to PD fail, as if another member was the leader. Requests for
    /// timestamps count, too.
    pub fn fail_pd(&self, n: u32) {
        self.state.faults.lock().pd = n;
    }

    /// How many of the ordered errors and delays have not hit a call yet.
    pub fn pending_faults(&self) -> usize {
        let faults = self.state.faults.lock();
        faults.pd as usize + faults.regions.len() + faults.delays.len()
    }

    /// Sets the other members that `GetMembers` returns.
    pub fn set_other_members(&self, urls: &[&str]) {
        *self.state.other_members.lock() = urls.iter().map(|url| (*url).to_owned()).collect();
    }

    /// Sets the outcome of a transaction in TiKV.
    pub fn set_txn(&self, primary: impl Into<Bytes>, start_ts: StartTs, outcome: Outcome) {
        self.state.txns.lock().set(primary.into(), start_ts, outcome);
    }

    /// The outcome of a transaction in TiKV. Requests of clients may have changed it.
    pub fn txn(&self, primary: &[u8], start_ts: StartTs) -> Option<Outcome> {
        self.state.txns.lock().get(primary, start_ts)
    }

    /// Adds the lock of a prewrite, which stops reads until a client resolves it. Its transaction's
    /// outcome is set by [`Self::set_txn`].
    pub fn add_prewrite_lock(&self, lock: LockInfo) {
        self.state.txns.lock().prewrites.insert(lock.key.clone(), lock);
    }

    /// Sets the lock that an async commit is just writing. `KvScanLock` refuses to scan over it.
    pub fn set_running_prewrite(&self, lock: Option<LockInfo>) {
        self.state.txns.lock().running_prewrite = lock;
    }

    /// The commit_ts with which clients have resolved the locks of prewrites, by key. 0: rolled
    /// back.
    pub fn resolved_locks(&self) -> BTreeMap<Bytes, u64> {
        self.state.txns.lock().resolved.clone()
    }

    /// Sets the complete response to `MvccGetByKey` for a key.
    pub fn set_mvcc(&self, key: impl Into<Bytes>, info: MvccInfo) {
        self.state.txns.lock().set_answer(key.into(), info);
    }

    /// Sets the GC safe point that PD returns. Does not delete anything: simply do not set the
    /// outcomes of older transactions.
    pub fn set_gc_safe_point(&self, ts: Ts) {
        self.state.gc_safe_point.store(ts.raw(), Ordering::Relaxed);
    }

    /// The GC safe point that PD returns.
    pub fn gc_safe_point(&self) -> Ts {
        Ts::new(self.state.gc_safe_point.load(Ordering::Relaxed))
    }

    /// The service safe points in PD, by service.
    pub fn service_safe_points(&self) -> BTreeMap<String, Ts> {
        self.state
            .safe_points
            .lock()
            .iter()
            .map(|(service, (ts, _))| (service.clone(), *ts))
            .collect()
    }

    /// Removes all service safe points, as PD does when their time is over.
    pub fn expire_service_safe_points(&self) {
        self.state.safe_points.lock().clear();
    }

    /// Plays a GC that has outlasted all holds, up to the moment before it publishes its safe point.
    /// By then, TiDB has set its own service safe point, and destroyed the ranges of dropped tables:
    /// see `runGCJob` in <https://github.com/pingcap/tidb/blob/0098fae6/pkg/store/gcworker/gc_worker.go>.
    pub fn destroy_range(&self, prefix: &[u8]) {
        let gc_worker = ("gc_worker".to_owned(), (self.now(), i64::MAX));
        *self.state.safe_points.lock() = BTreeMap::from([gc_worker]);
        self.state.map.lock().destroy(prefix);
    }

    /// For how many seconds the safe point of a service was last set.
    pub fn service_safe_point_ttl(&self, service: &str) -> Option<i64> {
        self.state.safe_points.lock().get(service).map(|(_, ttl)| *ttl)
    }
}

fn url_of(listener: &TcpListener, tls: bool) -> anyhow::Result<String> {
    listener.set_nonblocking(true)?;
    Ok(format!("{}://{}", if tls { "https" } else { "http" }, listener.local_addr()?))
}

async fn serve(
    listener: TcpListener,
    state: Arc<State>,
    own: String,
    etcd: Option<String>,
    tls: Option<Arc<ServerConfig>>,
) {
    let proxy = etcd_proxy::EtcdProxy::new(etcd, Arc::clone(&state));
    let router =
        Routes::new(PdServer::new(pd::PdService { state: Arc::clone(&state), own: own.clone() }))
            .add_service(ChangeDataServer::new(feed::FeedService {
                state: Arc::clone(&state),
                own,
            }))
            .add_service(TikvServer::new(tikv::TikvService { state }))
            .into_axum_router()
            .fallback(move |request| proxy.clone().pass(request));
    let listener = listener::Listener::new(listener, tls).expect("a listener for the fake cluster");
    axum::serve(listener, router).await.expect("the fake cluster serves");
}

impl FakeCluster {
    /// Makes PD name these URLs for its first member and for TiKV, for clients that come through a
    /// relay.
    pub fn advertise(&self, pd: &str, tikv: &str) {
        *self.state.advertised.lock() =
            Some(Advertised { pd: pd.to_owned(), tikv: tikv.to_owned() });
    }
}

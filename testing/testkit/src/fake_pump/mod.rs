//! A pump in memory. On request, it does what a real pump rarely does: breaks a connection within a
//! record, loses binlogs, changes its store, or refuses a write. Otherwise, it behaves like a real
//! pump; [`contract`](crate::contract) checks both.

mod binlog_service;
mod store_service;

pub(crate) use binlog_service::{answer, fake, wrong_cluster};

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use binlog_proto::binlog::Binlog;
use binlog_proto::binlog::pump_server::PumpServer;
use binlog_proto::store::SchemaObject;
use binlog_proto::store::store_server::StoreServer;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tonic::Status;
use tonic::codec::CompressionEncoding;
use tonic::transport::server::TcpIncoming;

/// The default cluster id.
pub const CLUSTER: u64 = 7;

/// A running fake pump. Clones share their state.
#[derive(Clone, Debug)]
pub struct FakePump {
    /// The pump's data. Running scans notice changes at the next [`FakePump::set_watermark`].
    pub state: Arc<Mutex<PumpState>>,
    /// The pump's address.
    pub addr: SocketAddr,
    name: String,
    watermark: watch::Sender<u64>,
    server: Arc<Mutex<Option<tokio::task::JoinHandle<()>>>>,
}

/// The data of a [`FakePump`], and its faults.
#[derive(Debug)]
pub struct PumpState {
    /// The cluster's id.
    pub cluster: u64,
    /// Payloads by (commit_ts, start_ts).
    pub records: BTreeMap<(u64, u64), Bytes>,
    /// Each of the 16 bytes of the store's uuid.
    pub uuid: u8,
    /// Rises with each [`FakePump::down`].
    pub incarnation: u64,
    /// Records at or below this commit_ts are purged.
    pub safe_point: u64,
    /// If the pump captures from TiKV: the commit_ts after which it began.
    pub captured_after: Option<u64>,
    /// The schema history.
    pub schema: Vec<SchemaObject>,
    /// The schema version up to which the history is complete.
    pub complete: i64,
    /// A gap, `(after, through]`. Readers that have not accepted it get an error.
    pub gap: Option<(u64, u64)>,
    /// Maximum payload of a fragment in bytes.
    pub fragment: usize,
    /// The next scan breaks before this fragment: its commit_ts, start_ts and number.
    pub break_at: Option<(u64, u64, u32)>,
    /// The last timestamp that the oracle returned.
    pub last_ts: u64,
    /// Number of requests for timestamps.
    pub tso_calls: u64,
    /// The ends of the scans that were willing to wait. A real pump advances for these.
    pub awaited_ends: Vec<u64>,
    /// All binlogs that were written, in order of arrival.
    pub writes: Vec<Bytes>,
    /// Without an index, a scan sends all records.
    pub index: Option<Box<dyn FakeIndex>>,
    /// Unresolved prewrites, by start_ts.
    open: BTreeMap<i64, Binlog>,
    refusal: Option<Refusal>,
    calls: usize,
}

impl PumpState {
    /// Changes the payloads at a commit_ts.
    pub fn edit(&mut self, commit_ts: u64, change: impl Fn(&mut Vec<u8>)) {
        for (_, body) in self.records.range_mut((commit_ts, 0)..=(commit_ts, u64::MAX)) {
            let mut bytes = body.to_vec();
            change(&mut bytes);
            *body = bytes.into();
        }
    }
}

/// Decides which records a [`FakePump`] skips.
pub trait FakeIndex: std::fmt::Debug + Send {
    /// The commit_ts of the records that a scan with this selection leaves out.
    fn skipped(&self, selection: &binlog_proto::store::Selection) -> Vec<u64>;
}

struct Refusal(Box<dyn Fn(usize) -> Option<Status> + Send>);

impl std::fmt::Debug for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Refusal")
    }
}

impl FakePump {
    /// Starts a pump of the cluster [`CLUSTER`].
    ///
    /// # Panics
    /// When there is no free port.
    pub async fn start(name: &str) -> Self {
        Self::of_cluster(name, CLUSTER).await
    }

    /// Starts a pump of another cluster.
    ///
    /// # Panics
    /// When there is no free port.
    pub async fn of_cluster(name: &str, cluster: u64) -> Self {
        let state = PumpState {
            captured_after: None,
            cluster,
            records: BTreeMap::new(),
            uuid: 1,
            incarnation: 1,
            safe_point: 0,
            schema: Vec::new(),
            complete: 0,
            gap: None,
            fragment: 1 << 20,
            break_at: None,
            last_ts: 1_000 << 18,
            tso_calls: 0,
            awaited_ends: Vec::new(),
            writes: Vec::new(),
            index: None,
            open: BTreeMap::new(),
            refusal: None,
            calls: 0,
        };
        let pump = FakePump {
            state: Arc::new(Mutex::new(state)),
            addr: SocketAddr::from(([127, 0, 0, 1], 0)),
            name: name.to_owned(),
            watermark: watch::Sender::new(0),
            server: Arc::default(),
        };
        pump.up().await
    }

    /// Serves again at the same address, after [`Self::down`].
    ///
    /// # Panics
    /// When the pump cannot listen.
    #[must_use]
    pub async fn up(mut self) -> Self {
        let listener = loop {
            match TcpListener::bind(self.addr).await {
                Ok(listener) => break listener,
                Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        };
        self.addr = listener.local_addr().expect("it listens");
        let binlogs = PumpServer::new(self.clone())
            .max_decoding_message_size(usize::MAX)
            .accept_compressed(CompressionEncoding::Gzip)
            .send_compressed(CompressionEncoding::Gzip);
        let store = StoreServer::new(self.clone()).max_decoding_message_size(usize::MAX);
        let serve = tonic::transport::Server::builder()
            .add_service(binlogs)
            .add_service(store)
            .serve_with_incoming(TcpIncoming::from(listener).with_nodelay(Some(true)));
        *self.server.lock() = Some(tokio::spawn(async move { serve.await.expect("it serves") }));
        self
    }

    /// Stops the server and ends all scans.
    pub async fn down(&self) {
        let task = self.server.lock().take();
        if let Some(task) = task {
            task.abort();
            let _ = task.await;
        }
        // Each connection has its own task, which ends when its scan ends.
        self.state.lock().incarnation += 1;
        self.watermark.send_modify(|_| {});
    }

    /// The pump's address, as `host:port`.
    pub fn host(&self) -> String {
        self.addr.to_string()
    }

    /// The pump's id in the registry.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Adds small records with these commit_ts.
    pub fn add(&self, commits: impl IntoIterator<Item = u64>) {
        commits.into_iter().for_each(|commit| self.add_sized(commit, 8));
    }

    /// Adds a record of about `size` bytes.
    pub fn add_sized(&self, commit: u64, size: usize) {
        let mut payload = format!("payload of {commit} ").into_bytes();
        payload.resize(size.max(payload.len()), b'.');
        self.state.lock().records.insert((commit, commit - 1), payload.into());
    }

    /// Raises the watermark, so that readers see the records up to it.
    pub fn set_watermark(&self, to: u64) {
        self.watermark.send_replace(to);
    }

    /// Refuses writes from now on, if `refuse` returns an error for the number of the call.
    pub fn refuse(&self, refuse: impl Fn(usize) -> Option<Status> + Send + 'static) {
        self.state.lock().refusal = Some(Refusal(Box::new(refuse)));
    }
}

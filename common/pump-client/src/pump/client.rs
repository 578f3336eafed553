//! The client of a pump's gRPC service `Store`.

use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::CapturedTables;
use binlog_cluster::grpc_client_tls;
use binlog_proto::store::selections_client::SelectionsClient;
use binlog_proto::store::store_client::StoreClient;
use binlog_proto::store::tables_client::TablesClient;
use binlog_proto::store::{
    DuplicatesRequest, GapInfo, HelloRequest, HelloResponse, ScanRequest, ScanResponse, Selection,
    StatsRequest, StatsResponse,
};
use binlog_types::{ClusterId, CommitTs, Gap, NodeId, Range, StoreUuid};
use parking_lot::Mutex;
use tonic::transport::{Channel, Endpoint};
use tonic::{Status, Streaming};

use crate::error::hex;
use crate::{ConnectOptions, Error, LastSeenStore};

/// Give up connecting after this time.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Ping an idle connection this often, and close it if the answer takes longer than the timeout. So
/// a dead pump is detected within 20 s.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);
/// Pumps of the Go implementation get TCP keepalive instead: they close a
/// connection that sends HTTP/2 pings more often than every five minutes.
const TCP_PROBE_AFTER: Duration = Duration::from_secs(10);
const TCP_PROBE_INTERVAL: Duration = Duration::from_secs(5);
const MAX_TCP_PROBES: u32 = 3;
/// Give up a call after this time, plus the time that the call itself asks the pump to wait.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// Give up a call for which the pump reads the whole index after this time.
const INDEX_TIMEOUT: Duration = Duration::from_secs(600);
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;

/// A client of one pump. It is cheap to clone. Clones share the connection.
#[derive(Clone, Debug)]
pub struct PumpClient {
    pub(crate) name: NodeId,
    pub(crate) host: String,
    pub(crate) channel: Channel,
    last_seen: Arc<Mutex<LastSeenPump>>,
}

#[derive(Debug, Default)]
struct LastSeenPump {
    cluster: ClusterId,
    store: Option<LastSeenStore>,
    /// The pump's incarnation when the caller fetched its captured tables. Scans send this number
    /// to confirm that the caller has checked the tables.
    checked_incarnation: Option<u64>,
}

type CallResult<T> = Result<tonic::Response<T>, Status>;

impl PumpClient {
    /// Connects to the pump at `host:port`, regardless of its cluster.
    ///
    /// # Errors
    /// [`Error::BadAddress`], or [`Error::Rpc`] if the pump is unreachable.
    pub async fn connect(host: &str) -> Result<Self, Error> {
        let name = NodeId::new(host).map_err(|e| Error::BadAddress {
            pump: unnamed_pump(),
            host: host.to_owned(),
            why: e.to_string(),
        })?;
        Self::connect_with(&name, host, ClusterId(0), &ConnectOptions::default()).await
    }

    /// Connects to the pump `name` at `host:port`. Every call carries `cluster`. The ID 0 accepts
    /// any cluster; the client then adopts the ID that the first [`PumpClient::hello`] returns.
    ///
    /// # Errors
    /// [`Error::BadAddress`], or [`Error::Rpc`] if the pump is unreachable.
    pub async fn connect_with(
        name: &NodeId,
        host: &str,
        cluster: ClusterId,
        options: &ConnectOptions,
    ) -> Result<Self, Error> {
        Self::connect_endpoint(name, host, cluster, options, |endpoint| {
            endpoint
                .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
                .keep_alive_timeout(KEEPALIVE_TIMEOUT)
                .keep_alive_while_idle(true)
        })
        .await
    }

    /// Like [`PumpClient::connect_with`], for a Go pump.
    pub(crate) async fn connect_original(
        name: &NodeId,
        host: &str,
        cluster: ClusterId,
        options: &ConnectOptions,
    ) -> Result<Self, Error> {
        Self::connect_endpoint(name, host, cluster, options, |endpoint| {
            endpoint
                .tcp_keepalive(Some(TCP_PROBE_AFTER))
                .tcp_keepalive_interval(Some(TCP_PROBE_INTERVAL))
                .tcp_keepalive_retries(Some(MAX_TCP_PROBES))
        })
        .await
    }

    /// Connects. `set_keepalive` sets how the connection detects a dead pump.
    async fn connect_endpoint(
        name: &NodeId,
        host: &str,
        cluster: ClusterId,
        options: &ConnectOptions,
        set_keepalive: impl FnOnce(Endpoint) -> Endpoint,
    ) -> Result<Self, Error> {
        let bad_address =
            |why: String| Error::BadAddress { pump: name.clone(), host: host.to_owned(), why };
        let host_and_port =
            host.strip_prefix("http://").or_else(|| host.strip_prefix("https://")).unwrap_or(host);
        if host_and_port.rsplit_once(':').is_none_or(|(_, port)| port.parse::<u16>().is_err()) {
            return Err(bad_address("write host:port".to_owned()));
        }
        let mut endpoint =
            Endpoint::from_shared(format!("{}://{host_and_port}", options.tls.scheme()))
                .map_err(|e| bad_address(e.to_string()))?
                .connect_timeout(CONNECT_TIMEOUT)
                .initial_stream_window_size(STREAM_WINDOW_BYTES)
                .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
                // The pump writes each frame with a system call, and the default has 16 KiB.
                .max_frame_size(256 << 10)
                .tcp_nodelay(true);
        endpoint = set_keepalive(endpoint);
        let unavailable = |why: String| Error::Rpc {
            pump: name.clone(),
            host: host.to_owned(),
            status: Box::new(Status::unavailable(why)),
        };
        // Somebody may be renewing the TLS files right now, so this error is retried.
        if let Some(tls) = grpc_client_tls(&options.tls).map_err(|e| unavailable(e.to_string()))? {
            endpoint = endpoint.tls_config(tls).map_err(|e| bad_address(text_with_causes(&e)))?;
        }
        let channel = endpoint.connect().await.map_err(|e| unavailable(text_with_causes(&e)))?;
        let last_seen =
            Arc::new(Mutex::new(LastSeenPump { cluster, store: None, checked_incarnation: None }));
        Ok(PumpClient { name: name.clone(), host: host.to_owned(), channel, last_seen })
    }

    /// The cluster ID that calls carry. It is 0 if none was given and [`PumpClient::hello`] has not
    /// been called yet.
    pub fn cluster(&self) -> ClusterId {
        self.last_seen.lock().cluster
    }

    /// The pump's store, as the client last saw it.
    pub fn last_seen_store(&self) -> Option<LastSeenStore> {
        self.last_seen.lock().store
    }

    /// Sets the store that an earlier client saw. [`PumpClient::hello`] then refuses any other.
    pub fn set_last_seen_store(&self, store: LastSeenStore) {
        self.last_seen.lock().store = Some(store);
    }

    /// Forgets the store, so that the next [`PumpClient::hello`] accepts any.
    pub(crate) fn forget_store(&self) {
        self.last_seen.lock().store = None;
    }

    /// Asks the pump for its cluster and its store, compares them with the values that the client
    /// last saw, and remembers them.
    ///
    /// # Errors
    /// [`Error::WrongStore`] if the pump has another store than before, or an older state of it,
    /// and [`Error::WrongCluster`].
    pub async fn hello(&self) -> Result<HelloResponse, Error> {
        let cluster_id = self.cluster().0;
        let reply = self.call(self.store_client().hello(HelloRequest { cluster_id })).await?;
        if cluster_id != 0 && reply.cluster_id != cluster_id {
            return Err(Error::WrongCluster {
                pump: self.name.clone(),
                requested: ClusterId(cluster_id),
                actual: ClusterId(reply.cluster_id),
            });
        }
        self.remember_store(&reply)?;
        Ok(reply)
    }

    fn remember_store(&self, reply: &HelloResponse) -> Result<(), Error> {
        let uuid_text = hex(&reply.store_uuid);
        let wrong_store = |why: String| Error::WrongStore {
            pump: self.name.clone(),
            why,
            uuid: uuid_text.clone(),
        };
        let uuid: [u8; 16] = reply.store_uuid[..]
            .try_into()
            .map_err(|_| wrong_store(format!("its store uuid {uuid_text} is not 16 bytes long")))?;
        let uuid = StoreUuid(uuid);
        let watermark = CommitTs::new(reply.watermark);
        let mut last_seen = self.last_seen.lock();
        last_seen.cluster = ClusterId(reply.cluster_id);
        if let Some(previous) = last_seen.store {
            if previous.uuid != uuid {
                return Err(wrong_store(format!(
                    "its store is {uuid}, not {} as before",
                    previous.uuid
                )));
            }
            if reply.incarnation < previous.incarnation {
                return Err(wrong_store(format!(
                    "its store is an older copy: incarnation {}, but {} before",
                    reply.incarnation, previous.incarnation
                )));
            }
            if watermark < previous.watermark {
                if reply.incarnation == previous.incarnation {
                    let why = format!(
                        "its watermark went back from {} to {watermark}",
                        previous.watermark
                    );
                    return Err(wrong_store(why));
                }
                // A restart may lower the watermark (the last complete position), because an idle
                // store does not save each advance. After a crash, a capture repeats some minutes.
                tracing::info!(pump = %self.name, %watermark, before = %previous.watermark, "the \
                    pump restarted with a lower watermark, which is normal if it was idle before, \
                    or has crashed");
            }
        }
        let incarnation = reply.incarnation;
        last_seen.store = Some(LastSeenStore { uuid, incarnation, watermark });
        Ok(())
    }

    /// Reads the records of `(after, through]`. With `through = None`, the stream has no end, and
    /// new records follow as they arrive.
    ///
    /// - `selection` is the same as in [`crate::StreamOptions`].
    /// - `max_batch_bytes` is the size of a batch. 0: the pump chooses it.
    /// - `max_wait` is how long to wait until the pump's watermark reaches `through`.
    ///
    /// # Errors
    /// The pump's errors, such as [`Error::Purged`], [`Error::WrongStore`] and
    /// [`Error::EndsAboveWatermark`].
    pub async fn scan(
        &self,
        after: CommitTs,
        through: Option<CommitTs>,
        selection: Option<&Selection>,
        max_batch_bytes: usize,
        max_wait: Duration,
        accepted_gaps: &[Gap],
    ) -> Result<ScanStream, Error> {
        let request = ScanRequest {
            cluster_id: self.cluster().0,
            store_uuid: self
                .last_seen_store()
                .map_or_else(Default::default, |s| s.uuid.0.to_vec().into()),
            after: after.raw(),
            through: through.map_or(0, CommitTs::raw),
            follow: through.is_none(),
            max_batch_bytes: max_batch_bytes as u64,
            wait_millis: millis(max_wait),
            accepted_gaps: accepted_gaps.iter().map(GapInfo::from).collect(),
            selection: selection.cloned(),
        };
        let mut request = tonic::Request::new(request);
        if let Some(incarnation) = self.last_seen.lock().checked_incarnation {
            request.metadata_mut().insert(CapturedTables::CHECKED, incarnation.into());
        }
        let mut client = self.store_client();
        let stream =
            self.call_with_timeout(CALL_TIMEOUT + max_wait, after, client.scan(request)).await?;
        Ok(ScanStream { pump: self.name.clone(), host: self.host.clone(), position: after, stream })
    }

    /// Asks for the parts of `range` in which another pump may have the same records.
    ///
    /// # Errors
    /// When the call fails. [`Error::is_unimplemented`] holds if the pump does not support the
    /// call.
    pub async fn possible_duplicates(&self, range: Range) -> Result<Vec<Range>, Error> {
        let request = DuplicatesRequest { cluster_id: self.cluster().0, range: Some(range.into()) };
        let mut client = self.store_client();
        let response =
            self.call_with_timeout(INDEX_TIMEOUT, range.after, client.duplicates(request)).await?;
        Ok(response.ranges.into_iter().map(Into::into).collect())
    }

    /// Fetches the list of tables that the pump has captured. The caller must check the list,
    /// because the pump skips its own check for the later scans of this client.
    ///
    /// # Errors
    /// When the call fails.
    pub async fn captured_tables(&self, hello: &HelloResponse) -> Result<CapturedTables, Error> {
        let has_feature = |feature| hello.features.iter().any(|name| name == feature);
        let request = binlog_proto::store::CapturedRequest { cluster_id: self.cluster().0 };
        let channel = self.channel.clone();
        let captured = if has_feature(CapturedTables::EXCEPT_FEATURE) {
            self.call(SelectionsClient::new(channel).periods(request)).await?.into()
        } else if has_feature(CapturedTables::FEATURE) {
            self.call(TablesClient::new(channel).captured(request)).await?.into()
        } else {
            CapturedTables::default()
        };
        // Also for a pump with all tables, which may restart with fewer before the scan.
        self.last_seen.lock().checked_incarnation = Some(hello.incarnation);
        Ok(captured)
    }

    /// Fetches the counts and sizes of the store.
    ///
    /// # Errors
    /// When the call fails.
    pub async fn stats(&self) -> Result<StatsResponse, Error> {
        let request = StatsRequest { cluster_id: self.cluster().0 };
        self.call(self.store_client().stats(request)).await
    }

    pub(super) fn store_client(&self) -> StoreClient<Channel> {
        StoreClient::new(self.channel.clone()).max_decoding_message_size(usize::MAX)
    }

    pub(super) fn call<T>(
        &self,
        call: impl Future<Output = CallResult<T>>,
    ) -> impl Future<Output = Result<T, Error>> {
        self.call_with_timeout(CALL_TIMEOUT, CommitTs::ZERO, call)
    }

    /// Runs a call. `after` is the start of the range that it reads, for errors.
    pub(super) fn call_with_timeout<T>(
        &self,
        call_timeout: Duration,
        after: CommitTs,
        call: impl Future<Output = CallResult<T>>,
    ) -> impl Future<Output = Result<T, Error>> {
        // Boxed, because tonic's futures are large.
        let call = Box::pin(call);
        async move {
            let result = tokio::time::timeout(call_timeout, call).await.unwrap_or_else(|_| {
                let seconds = call_timeout.as_secs();
                Err(Status::deadline_exceeded(format!("no answer within {seconds} s")))
            });
            result
                .map(tonic::Response::into_inner)
                .map_err(|status| Error::from_status(&self.name, &self.host, after, status))
        }
    }
}

/// The batches of a [`PumpClient::scan`], as they arrive.
#[derive(Debug)]
pub struct ScanStream {
    pump: NodeId,
    host: String,
    position: CommitTs,
    stream: Streaming<ScanResponse>,
}

impl ScanStream {
    /// Returns the next batch of fragments, or `None` if the pump has closed the stream. Cancel
    /// safe.
    ///
    /// # Errors
    /// The pump's errors, as for [`PumpClient::scan`].
    pub async fn next(&mut self) -> Result<Option<ScanResponse>, Error> {
        match self.stream.message().await {
            Ok(Some(response)) => {
                self.position = self.position.max(CommitTs::new(response.complete_through));
                Ok(Some(response))
            }
            Ok(None) => Ok(None),
            Err(status) => Err(Error::from_status(&self.pump, &self.host, self.position, status)),
        }
    }
}

pub(super) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn unnamed_pump() -> NodeId {
    NodeId::new("unnamed").expect("a constant that is a valid id")
}

/// The text of an error and of its causes. Transport errors say nothing useful without them.
fn text_with_causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text.push_str(": ");
        text.push_str(&cause.to_string());
        source = cause.source();
    }
    text
}

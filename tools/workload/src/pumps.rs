//! Sends binlogs to all pumps of the cluster, as TiDB does.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use binlog_cluster::{NodeKind, NodeState, Registry};
use binlog_proto::binlog::pump_client::PumpClient;
use binlog_proto::binlog::{Binlog, WriteBinlogReq};
use binlog_proto::store::store_client::StoreClient;
use binlog_proto::store::{PutSchemaRequest, SchemaObject, StatsRequest};
use binlog_types::{ClusterId, SchemaVersion, StartTs};
use prost::Message;
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};

use crate::Error;

/// How long to retry a write if a pump does not respond. TiDB's `binlog.write-timeout` has the same
/// default.
const WRITE_TIMEOUT: Duration = Duration::from_secs(15);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The connection to a pump.
#[derive(Debug)]
pub(crate) struct Pump {
    address: String,
    cluster_id: ClusterId,
    channel: Channel,
}

impl Pump {
    fn call_error(&self, call: &'static str, status: &Status) -> Error {
        Error::CallFailed {
            address: self.address.clone(),
            call,
            message: status.message().to_owned(),
        }
    }

    /// Writes a binlog. Retries if the response is lost, because pumps accept the same binlog
    /// twice.
    async fn write(&self, binlog: &Binlog) -> Result<(), Status> {
        let payload = bytes::Bytes::from(binlog.encode_to_vec());
        let deadline = Instant::now() + WRITE_TIMEOUT;
        loop {
            let request =
                WriteBinlogReq { cluster_id: self.cluster_id.0, payload: payload.clone() };
            let mut client =
                PumpClient::new(self.channel.clone()).max_encoding_message_size(usize::MAX);
            let status = match client.write_binlog(request).await.map(tonic::Response::into_inner) {
                Ok(response) if response.errmsg.is_empty() => return Ok(()),
                Ok(response) => return Err(Status::unknown(response.errmsg)),
                Err(status) => status,
            };
            let can_retry = matches!(
                status.code(),
                Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled
            );
            if !can_retry || Instant::now() >= deadline {
                return Err(status);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    pub(crate) async fn send_prewrite(&self, binlog: &Binlog) -> Result<(), Error> {
        self.write(binlog).await.map_err(|status| self.call_error("WriteBinlog", &status))
    }

    pub(crate) async fn send_outcome(&self, binlog: &Binlog) -> Result<(), Error> {
        self.write(binlog).await.map_err(|status| Error::OutcomeRefused {
            start_ts: StartTs::new(binlog.start_ts as u64),
            address: self.address.clone(),
            message: status.message().to_owned(),
        })
    }
}

#[derive(Debug)]
pub(crate) struct Pumps {
    pumps: Vec<Pump>,
    /// The number of transactions so far.
    transactions: AtomicUsize,
}

impl Pumps {
    pub(crate) async fn connect(registry: &Registry, cluster_id: ClusterId) -> Result<Self, Error> {
        let mut pumps = Vec::new();
        for node in registry.list_readable(NodeKind::Pump).await? {
            if node.state != NodeState::Online {
                continue;
            }
            let address = node.host;
            let connect_error = |source| Error::ConnectFailed { address: address.clone(), source };
            let endpoint = Endpoint::from_shared(format!("http://{address}"))
                .map_err(connect_error)?
                .connect_timeout(CONNECT_TIMEOUT)
                .timeout(WRITE_TIMEOUT)
                .tcp_nodelay(true);
            let channel = endpoint.connect().await.map_err(connect_error)?;
            pumps.push(Pump { address, cluster_id, channel });
        }
        if pumps.is_empty() {
            return Err(Error::NoPump);
        }
        Ok(Pumps { pumps, transactions: AtomicUsize::new(0) })
    }

    /// Chooses the pump for the next transaction. All pumps take turns, which is TiDB's default.
    pub(crate) fn next_pump(&self) -> &Pump {
        let transaction = self.transactions.fetch_add(1, Ordering::Relaxed);
        &self.pumps[transaction % self.pumps.len()]
    }

    /// The highest schema version that any of the pumps has.
    pub(crate) async fn schema_version(&self) -> Result<SchemaVersion, Error> {
        let mut newest = SchemaVersion(0);
        for pump in &self.pumps {
            let request = StatsRequest { cluster_id: pump.cluster_id.0 };
            let stats = StoreClient::new(pump.channel.clone()).stats(request).await;
            let stats = stats.map_err(|status| pump.call_error("Stats", &status))?.into_inner();
            newest = newest.max(SchemaVersion(stats.schema_version));
        }
        Ok(newest)
    }

    /// Sends schema objects to all pumps. A pump needs them before the first row that refers to
    /// them.
    pub(crate) async fn put_schema(
        &self,
        objects: Vec<SchemaObject>,
        complete_version: SchemaVersion,
    ) -> Result<(), Error> {
        for pump in &self.pumps {
            let request = PutSchemaRequest {
                cluster_id: pump.cluster_id.0,
                objects: objects.clone(),
                complete_version: complete_version.0,
            };
            let response = StoreClient::new(pump.channel.clone()).put_schema(request).await;
            response.map_err(|status| pump.call_error("PutSchema", &status))?;
        }
        Ok(())
    }
}

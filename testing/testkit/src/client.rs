//! Writes to a pump of an embedded cluster, as TiDB does.

use binlog_proto::PrewriteBody;
use binlog_proto::binlog::pump_client::PumpClient;
use binlog_proto::binlog::{Binlog, BinlogType, WriteBinlogReq};
use binlog_proto::store::store_client::StoreClient;
use binlog_proto::store::{
    HelloRequest, HelloResponse, PutSchemaRequest, SchemaObject, TsoRequest,
};
use prost::Message as _;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

/// A client of both services of a pump. The pump must host the oracle.
#[derive(Clone, Debug)]
pub struct Client {
    /// The Go implementation's service, `binlog.Pump`.
    pub binlogs: PumpClient<Channel>,
    /// Our own service, `store.v1.Store`.
    pub store: StoreClient<Channel>,
    /// The pump's response to `Hello`.
    pub hello: HelloResponse,
}

impl Client {
    /// Connects to the pump at `host:port`.
    ///
    /// # Panics
    /// When the pump does not respond.
    pub async fn connect(host: &str) -> Self {
        let endpoint = Endpoint::from_shared(format!("http://{host}")).expect("an address");
        let channel = endpoint.connect().await.expect("the pump answers");
        let binlogs = PumpClient::new(channel.clone()).max_decoding_message_size(usize::MAX);
        let mut store = StoreClient::new(channel).max_decoding_message_size(usize::MAX);
        let hello = store.hello(HelloRequest { cluster_id: 0 }).await.expect("Hello").into_inner();
        Client { binlogs, store, hello }
    }

    /// Takes `count` timestamps from the oracle, and returns the last one.
    ///
    /// # Panics
    /// When the oracle fails.
    pub async fn timestamps(&mut self, count: u32) -> i64 {
        let request = TsoRequest { cluster_id: self.hello.cluster_id, count };
        self.store.tso(request).await.expect("Tso").into_inner().last as i64
    }

    /// Writes a binlog.
    ///
    /// # Errors
    /// When the pump refuses it.
    pub async fn send(&mut self, binlog: &Binlog) -> Result<(), Status> {
        let payload = binlog.encode_to_vec().into();
        let request = WriteBinlogReq { cluster_id: self.hello.cluster_id, payload };
        let answer = self.binlogs.write_binlog(request).await?.into_inner();
        if answer.errmsg.is_empty() { Ok(()) } else { Err(Status::unknown(answer.errmsg)) }
    }

    /// Writes the prewrite and the commit of a transaction or DDL. Returns its commit_ts.
    ///
    /// # Panics
    /// When the pump refuses a binlog.
    pub async fn commit(&mut self, body: PrewriteBody) -> u64 {
        let mut binlog = Binlog {
            tp: BinlogType::Prewrite as i32,
            start_ts: self.timestamps(1).await,
            prewrite_key: Some("key".into()),
            prewrite_value: body.prewrite_value,
            ddl_query: body.ddl_query,
            ddl_job_id: body.ddl_job_id,
            ddl_schema_state: body.ddl_schema_state,
            ..Binlog::default()
        };
        self.send(&binlog).await.expect("a prewrite");
        binlog.tp = BinlogType::Commit as i32;
        binlog.prewrite_value = None;
        binlog.commit_ts = self.timestamps(1).await;
        self.send(&binlog).await.expect("a commit");
        binlog.commit_ts as u64
    }

    /// Makes a gap: writes a commit without its prewrite.
    ///
    /// # Panics
    /// When the pump refuses it.
    pub async fn lose_a_prewrite(&mut self, commit_ts: i64) {
        let tp = BinlogType::Commit as i32;
        let binlog = Binlog { tp, start_ts: commit_ts - 1, commit_ts, ..Binlog::default() };
        self.send(&binlog).await.expect("a commit");
    }

    /// Adds objects to the schema history, which is then complete up to version `complete`.
    ///
    /// # Panics
    /// When the pump refuses them.
    pub async fn put_schema(&mut self, objects: Vec<SchemaObject>, complete: i64) {
        let request = PutSchemaRequest {
            cluster_id: self.hello.cluster_id,
            objects,
            complete_version: complete,
        };
        self.store.put_schema(request).await.expect("PutSchema");
    }
}

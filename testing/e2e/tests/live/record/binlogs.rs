//! Stands between TiDB and a real pump, and keeps the binlogs that the pump has acknowledged.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Instant;

use anyhow::ensure;
use binlog_cluster::{PdClient, TikvClient};
use binlog_proto::binlog::pump_client::PumpClient;
use binlog_proto::binlog::pump_server::{Pump, PumpServer};
use binlog_proto::binlog::{
    Binlog, BinlogType, PullBinlogReq, PullBinlogResp, WriteBinlogReq, WriteBinlogResp,
};
use binlog_testkit::fixtures::WriteFrame;
use binlog_testkit::{Recording, TidbCluster};
use parking_lot::Mutex;
use prost::Message as _;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Channel, Server};
use tonic::{Request, Response, Status, Streaming};

use crate::node::Node;
use crate::site::PATIENCE;

pub(super) struct BinlogRecorder {
    writes: Arc<Mutex<Vec<WriteFrame>>>,
    pd: PdClient,
    _pump: Node,
}

impl BinlogRecorder {
    pub(super) async fn start(cluster: &TidbCluster, pd: PdClient) -> anyhow::Result<Self> {
        let incoming = TcpIncoming::bind((Ipv4Addr::LOCALHOST, 0).into())?.with_nodelay(Some(true));
        let config = format!("advertise-addr = '{}'", incoming.local_addr()?);
        let pump = Node::start("pump", &cluster.pd_url(), &config)?;
        let proxy = Proxy {
            pump: PumpClient::connect(format!("http://127.0.0.1:{}", pump.port())).await?,
            writes: Arc::default(),
        };
        let writes = Arc::clone(&proxy.writes);
        let service = PumpServer::new(proxy).max_decoding_message_size(usize::MAX);
        tokio::spawn(Server::builder().serve_with_incoming(service, incoming));
        Ok(BinlogRecorder { writes, pd, _pump: pump })
    }

    pub(super) async fn finish(self, recording: &Recording) -> anyhow::Result<()> {
        // TiDB sends a commit binlog after it has answered the client.
        let start = Instant::now();
        let writes = loop {
            let writes = self.writes.lock().clone();
            if is_settled(&writes)? {
                break writes;
            }
            ensure!(start.elapsed() < PATIENCE, "TiDB has left a prewrite without an outcome");
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        };
        let now = self.pd.ts().await?;
        let meta = TikvClient::new(self.pd).scan(b"m", b"n", u32::MAX, now).await?;
        let meta: Vec<_> = meta.into_iter().map(|pair| (pair.key, pair.value)).collect();
        recording.add_binlogs(&writes, &meta)
    }
}

/// Whether each prewrite has an outcome.
fn is_settled(writes: &[WriteFrame]) -> anyhow::Result<bool> {
    let mut open = BTreeSet::new();
    for frame in writes {
        let binlog = Binlog::decode(frame.payload.clone())?;
        match binlog.tp() {
            BinlogType::Prewrite => open.insert(binlog.start_ts),
            _ => open.remove(&binlog.start_ts),
        };
    }
    Ok(open.is_empty())
}

struct Proxy {
    pump: PumpClient<Channel>,
    writes: Arc<Mutex<Vec<WriteFrame>>>,
}

#[tonic::async_trait]
impl Pump for Proxy {
    type PullBinlogsStream = Streaming<PullBinlogResp>;

    async fn write_binlog(
        &self,
        call: Request<WriteBinlogReq>,
    ) -> Result<Response<WriteBinlogResp>, Status> {
        let request = call.into_inner();
        let answer = self.pump.clone().write_binlog(request.clone()).await?;
        // With an empty payload, TiDB only asks whether the pump is there.
        if answer.get_ref().errmsg.is_empty() && !request.payload.is_empty() {
            let WriteBinlogReq { cluster_id, payload } = request;
            let mut writes = self.writes.lock();
            writes.push(WriteFrame {
                at_ns: super::since_1970().as_nanos() as u64,
                pump: 0,
                cluster_id,
                payload,
            });
        }
        Ok(answer)
    }

    async fn pull_binlogs(
        &self,
        call: Request<PullBinlogReq>,
    ) -> Result<Response<Self::PullBinlogsStream>, Status> {
        self.pump.clone().pull_binlogs(call.into_inner()).await
    }
}

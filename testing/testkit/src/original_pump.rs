//! Imitates a pump of the Go implementation.

use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use anyhow::Context as _;
use binlog_proto::binlog::pump_server::{Pump, PumpServer};
use binlog_proto::binlog::{
    Binlog, PullBinlogReq, PullBinlogResp, WriteBinlogReq, WriteBinlogResp,
};
use futures::{Stream, StreamExt as _, stream};
use prost::Message as _;
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::codec::CompressionEncoding;
use tonic::{Request, Response, Status};

use crate::fake_pump::{answer, fake, wrong_cluster};
use crate::fixtures;

/// While there are no transactions, a fake binlog is sent this often.
const FAKE_INTERVAL: Duration = Duration::from_millis(100);

/// A pump that supports only `PullBinlogs`, with or without gzip. The stream ends after the last
/// binlog, unless [`Self::with_fake_binlogs`] is set.
#[derive(Clone, Debug, Default)]
pub struct OriginalPump {
    /// The responses by commit_ts.
    answers: Arc<Vec<(i64, PullBinlogResp)>>,
    fake_above: Option<i64>,
    gzip_only: bool,
    cluster: Option<u64>,
    end_after: Option<usize>,
}

impl OriginalPump {
    /// A pump with these binlogs, which must be in order of commit_ts.
    pub fn new(binlogs: impl IntoIterator<Item = Binlog>) -> Self {
        let answers = binlogs.into_iter().map(|binlog| (binlog.commit_ts, answer(&binlog)));
        OriginalPump { answers: Arc::new(answers.collect()), ..Self::default() }
    }

    /// A pump with the binlogs that pump `number` of a capture sent.
    ///
    /// # Errors
    /// When the capture is missing or damaged.
    pub fn captured(fixture: &str, number: u8) -> anyhow::Result<Self> {
        let binlogs: Result<Vec<Binlog>, _> =
            fixtures::pulled(fixture, number)?.into_iter().map(Binlog::decode).collect();
        Ok(Self::new(binlogs?))
    }

    /// After the last binlog, sends fake binlogs without end. Their commit_ts are above `newest`.
    #[must_use]
    pub fn with_fake_binlogs(self, newest: i64) -> Self {
        OriginalPump { fake_above: Some(newest), ..self }
    }

    /// Refuses clients that do not ask for gzip.
    #[must_use]
    pub fn gzip_only(self) -> Self {
        OriginalPump { gzip_only: true, ..self }
    }

    /// Refuses clients of another cluster.
    #[must_use]
    pub fn of_cluster(self, cluster: u64) -> Self {
        OriginalPump { cluster: Some(cluster), ..self }
    }

    /// Ends each stream after this many binlogs, without an error. The Go implementation does this
    /// on any problem.
    #[must_use]
    pub fn ending_after(self, binlogs: usize) -> Self {
        OriginalPump { end_after: Some(binlogs), ..self }
    }

    /// Serves on a free port until the runtime ends. Returns the address.
    ///
    /// # Errors
    /// When there is no free port.
    pub async fn serve(self) -> anyhow::Result<String> {
        let listener =
            TcpListener::bind("127.0.0.1:0").await.context("listen as an original pump")?;
        let address = listener.local_addr()?.to_string();
        let service = PumpServer::new(self)
            .accept_compressed(CompressionEncoding::Gzip)
            .send_compressed(CompressionEncoding::Gzip);
        let server = tonic::transport::Server::builder().add_service(service);
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        Ok(address)
    }
}

/// Writes these binlogs as a value log, as a Go pump leaves it in its data directory. They must be
/// in the order in which TiDB sent them.
///
/// # Errors
/// When the file cannot be written.
pub fn leave_value_log(data_dir: &Path, binlogs: &[Binlog]) -> io::Result<()> {
    let mut log = Vec::new();
    for binlog in binlogs {
        let payload = binlog.encode_to_vec();
        log.extend(0x823a_56e8_u32.to_le_bytes());
        log.extend((payload.len() as u64).to_le_bytes());
        log.extend(crc32c(&payload).to_le_bytes());
        log.extend(payload);
    }
    fs::create_dir_all(data_dir.join("value"))?;
    fs::write(data_dir.join("value/000000.vlog"), log)
}

fn crc32c(bytes: &[u8]) -> u32 {
    !bytes.iter().fold(!0_u32, |check, byte| {
        (0..8).fold(check ^ u32::from(*byte), |check, _| {
            (check >> 1) ^ (0x82f6_3b78 & (check & 1).wrapping_neg())
        })
    })
}

#[tonic::async_trait]
impl Pump for OriginalPump {
    type PullBinlogsStream = Pin<Box<dyn Stream<Item = Result<PullBinlogResp, Status>> + Send>>;

    async fn write_binlog(
        &self,
        _: Request<WriteBinlogReq>,
    ) -> Result<Response<WriteBinlogResp>, Status> {
        Err(Status::unimplemented("read only"))
    }

    async fn pull_binlogs(
        &self,
        request: Request<PullBinlogReq>,
    ) -> Result<Response<Self::PullBinlogsStream>, Status> {
        let encoding =
            request.metadata().get("grpc-encoding").map(|value| value.as_bytes().to_vec());
        if self.gzip_only && encoding.as_deref() != Some(b"gzip") {
            return Err(Status::internal("compressor = gzip was asked for"));
        }
        let PullBinlogReq { cluster_id, start_from } = request.into_inner();
        if let Some(own) = self.cluster.filter(|own| *own != cluster_id) {
            return Err(wrong_cluster(cluster_id, own));
        }
        let after = start_from.unwrap_or_default().offset;
        let held =
            self.answers.iter().filter(|(ts, _)| *ts > after).map(|(_, answer)| answer.clone());
        let held: Vec<PullBinlogResp> = held.take(self.end_after.unwrap_or(usize::MAX)).collect();
        let fakes =
            stream::unfold(self.fake_above.map(|newest| after.max(newest) + 1), |ts| async move {
                let ts = ts?;
                tokio::time::sleep(FAKE_INTERVAL).await;
                Some((answer(&fake(ts)), Some(ts + 1)))
            });
        Ok(Response::new(Box::pin(stream::iter(held).chain(fakes).map(Ok))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{FakePump, keeps_contract, keeps_pull_contract};

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn made_up_pumps_keep_the_contract() {
        keeps_contract(&FakePump::start("fake").await.host()).await;
        let binlog = |commit_ts| Binlog {
            tp: 1,
            start_ts: commit_ts - 1,
            commit_ts,
            prewrite_value: Some("value".into()),
            ..Binlog::default()
        };
        let binlogs: Vec<Binlog> = [10, 20, 30].map(binlog).to_vec();
        let pump = OriginalPump::new(binlogs.clone()).with_fake_binlogs(30).of_cluster(7);
        keeps_pull_contract(&pump.serve().await.unwrap(), 7, 0, &binlogs).await;
    }
}

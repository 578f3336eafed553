//! gRPC clients that write binlogs as TiDB does.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use binlog_proto::binlog::pump_client::PumpClient;
use binlog_proto::binlog::{Binlog, BinlogType, WriteBinlogReq};
use binlog_proto::store::HelloRequest;
use binlog_proto::store::store_client::StoreClient;
use binlog_types::{ClockHandle, SystemClock, Ts};
use prost::Message as _;
use tokio::runtime::Runtime;
use tonic::transport::{Channel, Endpoint};

use crate::latency::{Latencies, Recorder};
use crate::load::{self, Quota};
use crate::options::Options;
use crate::payload::Payloads;
use crate::process::{Meter, Usage};
use crate::report::Report;
use crate::schedule::Schedule;

/// The server that a benchmark measures.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) addr: String,
    pub(crate) cluster_id: u64,
    pub(crate) pid: Option<u32>,
}

/// Issues timestamps 2 ms ahead of the clock. This puts them above every timestamp that the pump
/// has fetched from an oracle on this machine, as a new commit requires.
pub(crate) struct WallOracle {
    clock: ClockHandle,
    last: AtomicU64,
}

impl WallOracle {
    const AHEAD_MILLIS: u64 = 2;

    pub(crate) fn new() -> Self {
        WallOracle { clock: SystemClock::handle(), last: AtomicU64::new(0) }
    }

    pub(crate) fn next(&self) -> u64 {
        let now = Ts::compose(self.clock.unix_millis() + Self::AHEAD_MILLIS, 0).raw();
        let next = |last: u64| now.max(last + 1);
        let before =
            self.last.try_update(Ordering::SeqCst, Ordering::SeqCst, |last| Some(next(last)));
        next(before.unwrap_or_else(|last| last))
    }
}

/// The runtime of the clients.
pub(crate) fn runtime() -> anyhow::Result<Runtime> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?)
}

/// Connects to a pump.
pub(crate) async fn connect(addr: &str) -> anyhow::Result<Channel> {
    let endpoint = Endpoint::from_shared(format!("http://{addr}"))?
        .tcp_nodelay(true)
        .initial_stream_window_size(8 << 20)
        .initial_connection_window_size(32 << 20)
        .max_frame_size(256 << 10)
        .connect_timeout(Duration::from_secs(10));
    endpoint.connect().await.with_context(|| format!("connect to {addr}"))
}

/// Asks the pump at `addr` for its cluster id. Fails until the pump is online, and if it is not one
/// of ours.
pub(crate) fn fetch_cluster_id(addr: &str) -> anyhow::Result<u64> {
    runtime()?.block_on(async {
        let mut client = StoreClient::new(connect(addr).await?);
        let hello = client.hello(HelloRequest { cluster_id: 0 }).await?.into_inner();
        anyhow::ensure!(hello.state == "online", "the pump is {}, not online", hello.state);
        Ok(hello.cluster_id)
    })
}

/// The calls of all writers, and what the server used for them.
pub(crate) struct Calls {
    /// All commit_ts are above this timestamp.
    pub(crate) after: u64,
    /// Measures the server, or this process if the server's process id is not known.
    pub(crate) meter: Meter,
    /// Resource usage up to the last response.
    usage: Usage,
    transactions: u64,
    payload: u64,
    client_cpu: f64,
    by_thread: BTreeMap<String, f64>,
    latencies: Arc<Latencies>,
    server_pid_known: bool,
}

impl Calls {
    /// Makes the report. `stopped` is what the server had used when it stopped, if this program
    /// stopped it.
    pub(crate) fn report(self, name: &'static str, stopped: Option<Usage>) -> Report {
        let per_op = |seconds: f64| seconds * 1e6 / self.transactions.max(1) as f64;
        let until = if stopped.is_some() {
            "until everything is in files"
        } else {
            "until the last answer"
        };
        // Report the time and memory of the calls, without those of stopping.
        let usage = stopped.map_or(self.usage, |stopped| Usage {
            elapsed: self.usage.elapsed,
            peak: self.usage.peak,
            ..stopped
        });
        let mut report = Report::new(name, self.transactions, self.payload, &usage)
            .with_latency(self.latencies.summary())
            .with("client cpu us/op", per_op(self.client_cpu));
        if self.server_pid_known {
            report = report.with_cpu_of_threads(self.by_thread);
        }
        let whose = if self.server_pid_known { "server" } else { "client" };
        report.with_note(format!(
            "an op is a prewrite and a commit; latencies are of one call; cpu, bytes and memory of \
             the {whose}, {until}"
        ))
    }
}

/// Runs `--threads` writers over `--connections` connections. Each writer has one call at a time.
pub(crate) fn write(options: &Options, target: &Target) -> anyhow::Result<Calls> {
    runtime()?.block_on(async {
        let oracle = WallOracle::new();
        let after = oracle.next();
        let oracle = Arc::new(oracle);
        let mut channels = Vec::new();
        for _ in 0..options.connections() {
            channels.push(connect(&target.addr).await?);
        }
        let meter = Meter::start(target.pid)?;
        let client_meter = Meter::start(None)?;
        let latencies = Arc::new(Latencies::new());
        let quota = load::quota(options);
        let schedule = options.rate.map(Schedule::start).map(Arc::new);
        let mut tasks = tokio::task::JoinSet::new();
        for (n, channel) in channels.iter().cycle().take(options.writers()).enumerate() {
            let writer = Writer::new(channel, target, &oracle);
            let latencies = Arc::clone(&latencies);
            tasks.spawn(writer.run(load::payloads(options, n), quota, schedule.clone(), latencies));
        }
        let mut transactions = 0;
        let mut payload = 0;
        while let Some(joined) = tasks.join_next().await {
            let (count, bytes) = joined??;
            transactions += count;
            payload += bytes;
        }
        let usage = meter.usage()?;
        let by_thread = meter.cpu_by_thread()?;
        Ok(Calls {
            after,
            meter,
            usage,
            transactions,
            payload,
            client_cpu: client_meter.usage()?.cpu,
            by_thread,
            latencies,
            server_pid_known: target.pid.is_some(),
        })
    })
}

/// A session of TiDB.
pub(crate) struct Writer {
    client: PumpClient<Channel>,
    cluster_id: u64,
    oracle: Arc<WallOracle>,
}

impl Writer {
    pub(crate) fn new(channel: &Channel, target: &Target, oracle: &Arc<WallOracle>) -> Self {
        let client = PumpClient::new(channel.clone());
        Writer { client, cluster_id: target.cluster_id, oracle: Arc::clone(oracle) }
    }

    async fn run(
        mut self,
        mut payloads: Payloads,
        mut quota: Quota,
        schedule: Option<Arc<Schedule>>,
        latencies: Arc<Latencies>,
    ) -> anyhow::Result<(u64, u64)> {
        let mut recorder = latencies.recorder();
        let mut transactions = 0;
        let mut bytes = 0;
        while quota.take() {
            let prewrite = payloads.prewrite(self.oracle.next());
            bytes += prewrite.encoded_len() as u64;
            let due = Schedule::next(schedule.as_deref()).await;
            self.transaction(prewrite, due, &mut recorder).await?;
            transactions += 1;
        }
        Ok((transactions, bytes))
    }

    /// Records the latencies of the prewrite and of the commit.
    pub(crate) async fn transaction(
        &mut self,
        prewrite: Binlog,
        due: Instant,
        recorder: &mut Recorder<'_>,
    ) -> anyhow::Result<()> {
        self.send(&prewrite).await?;
        recorder.record_since(due);
        let begun = Instant::now();
        self.commit(prewrite).await?;
        recorder.record_since(begun);
        Ok(())
    }

    pub(crate) async fn commit(&mut self, prewrite: Binlog) -> anyhow::Result<()> {
        let commit_ts = self.oracle.next().cast_signed();
        self.send(&Binlog {
            tp: BinlogType::Commit as i32,
            commit_ts,
            prewrite_value: None,
            ..prewrite
        })
        .await
    }

    pub(crate) async fn send(&mut self, binlog: &Binlog) -> anyhow::Result<()> {
        let request =
            WriteBinlogReq { cluster_id: self.cluster_id, payload: binlog.encode_to_vec().into() };
        let response = self.client.write_binlog(request).await?.into_inner();
        anyhow::ensure!(
            response.errmsg.is_empty(),
            "the pump refused a binlog: {}",
            response.errmsg
        );
        Ok(())
    }
}

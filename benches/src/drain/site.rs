//! The pump that the drainer and reparo read from, and their configuration.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use binlog_cluster::{EmbeddedCluster, NodeKind};
use binlog_proto::binlog::pump_client::PumpClient;
use binlog_proto::binlog::{Binlog, WriteBinlogReq};
use binlog_proto::store::store_client::StoreClient;
use binlog_proto::store::{HelloRequest, PutSchemaRequest, ScanRequest};
use binlog_range::{Bounds, ClusterAccess, RangeSettings, RunningPumps, Source};
use binlog_reparo::{DestinationSettings, RestoreSettings};
use binlog_server::Pump;
use binlog_sql_client::MySqlDestination;
use binlog_types::{ByteSize, CommitTs};
use bytes::Bytes;
use futures::stream::{StreamExt as _, TryStreamExt as _};
use prost::Message as _;
use tempfile::TempDir;
use tonic::transport::{Channel, Endpoint};

use super::bare_producer::TOPIC;
use super::binlogs::{PhaseEnds, Work};
use super::destination::{CONNECTIONS, Destination};

/// How long a drainer may take for one phase.
pub(super) const PHASE_LIMIT: Duration = Duration::from_secs(900);
/// WriteBinlog calls that run at once.
const WRITES: usize = 128;

/// One pump in an embedded cluster. Dropping this stops the pump.
pub(super) struct Site {
    dir: TempDir,
    cluster: EmbeddedCluster,
    _pump: Pump,
}

/// The binlogs of one phase.
#[derive(Default)]
pub(super) struct Phase {
    prewrites: Vec<Bytes>,
    /// Commits and rollbacks.
    commits: Vec<Bytes>,
}

impl Site {
    pub(super) async fn start() -> anyhow::Result<Self> {
        let dir = tempfile::tempdir()?;
        let cluster = EmbeddedCluster::open_or_create(&dir.path().join("cluster"))?;
        let mut config = binlog_server::Config {
            addr: "127.0.0.1:0".to_owned(),
            node_id: "pump".to_owned(),
            cluster_dir: text(&dir.path().join("cluster")),
            data_dir: dir.path().join("pump"),
            ..binlog_server::Config::default()
        };
        config.storage.stop_write_at_available_space = ByteSize(0);
        // The binlogs carry timestamps ahead of the clock: see `binlogs::AHEAD_MS`.
        config.oracle_ts = CommitTs::MAX;
        let pump = binlog_server::start(config).await?;
        Ok(Site { dir, cluster, _pump: pump })
    }

    /// Sends the schema to the pump, and splits the binlogs into phases.
    pub(super) async fn split_phases(&self, work: Work) -> anyhow::Result<(PhaseEnds, [Phase; 3])> {
        let cluster_id = self.cluster.cluster_id().0;
        let request = PutSchemaRequest {
            cluster_id,
            objects: work.objects,
            complete_version: work.version.0,
        };
        StoreClient::new(self.channel().await?).put_schema(request).await?;
        let created = work.ends.created.raw();
        let small = work.ends.small.raw();
        let mut phases = [Phase::default(), Phase::default(), Phase::default()];
        let mut ends = [CommitTs::ZERO; 3];
        let mut phase_by_start_ts = HashMap::new();
        for payload in work.commits {
            let binlog = Binlog::decode(payload.clone())?;
            let at = binlog.commit_ts.max(binlog.start_ts) as u64;
            let number = usize::from(at > created) + usize::from(at > small);
            phase_by_start_ts.insert(binlog.start_ts, number);
            // A phase ends with its last commit: the watermark stays there until the next phase
            // begins.
            if let Some(end) = ends.get_mut(number) {
                *end = CommitTs::new(binlog.commit_ts as u64).max(*end);
            }
            if let Some(phase) = phases.get_mut(number) {
                phase.commits.push(payload);
            }
        }
        for payload in work.prewrites {
            // Skip a prewrite whose outcome is not in the capture: the watermark could never pass
            // it.
            let number = phase_by_start_ts.get(&Binlog::decode(payload.clone())?.start_ts);
            if let Some(phase) = number.and_then(|number| phases.get_mut(*number)) {
                phase.prewrites.push(payload);
            }
        }
        let [created, small, end] = ends;
        Ok((
            PhaseEnds { created, small: small.max(created), end: end.max(small).max(created) },
            phases,
        ))
    }

    /// Writes a phase: all prewrites, then all commits. Readers see the phase only at its end,
    /// because unresolved prewrites hold the watermark back.
    pub(super) async fn write_phase(&self, phase: Phase) -> anyhow::Result<()> {
        self.write(phase.prewrites).await?;
        self.write(phase.commits).await
    }

    /// Writes binlogs, with up to [`WRITES`] calls at once.
    async fn write(&self, binlogs: Vec<Bytes>) -> anyhow::Result<()> {
        let channel = self.channel().await?;
        let cluster_id = self.cluster.cluster_id().0;
        let write = |payload: Bytes| {
            let mut client = PumpClient::new(channel.clone()).max_encoding_message_size(usize::MAX);
            async move {
                let answer =
                    client.write_binlog(WriteBinlogReq { cluster_id, payload }).await?.into_inner();
                anyhow::ensure!(answer.errmsg.is_empty(), "{}", answer.errmsg);
                Ok(())
            }
        };
        futures::stream::iter(binlogs.into_iter().map(write))
            .buffered(WRITES)
            .try_for_each(|()| std::future::ready(Ok(())))
            .await
    }

    /// Waits until readers see everything up to `through`. After many binlogs, this takes some
    /// time.
    pub(super) async fn wait_for_watermark(&self, through: CommitTs) -> anyhow::Result<()> {
        let mut pump = StoreClient::new(self.channel().await?);
        let started = Instant::now();
        loop {
            let watermark =
                pump.hello(HelloRequest { cluster_id: 0 }).await?.into_inner().watermark;
            if watermark >= through.raw() {
                return Ok(());
            }
            anyhow::ensure!(
                started.elapsed() < PHASE_LIMIT,
                "the pump is complete only through {watermark}, not {through}"
            );
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Receives all records up to `through`, and decodes none. Returns their bytes.
    pub(super) async fn scan(&self, through: CommitTs) -> anyhow::Result<u64> {
        let mut pump =
            StoreClient::new(self.channel().await?).max_decoding_message_size(usize::MAX);
        let cluster_id = self.cluster.cluster_id().0;
        let request = ScanRequest { cluster_id, through: through.raw(), ..ScanRequest::default() };
        let mut stream = pump.scan(request).await?.into_inner();
        let mut bytes = 0;
        while let Some(response) = stream.message().await? {
            bytes += response.fragments.iter().map(|one| one.payload.len() as u64).sum::<u64>();
        }
        Ok(bytes)
    }

    async fn channel(&self) -> anyhow::Result<Channel> {
        let nodes = self.cluster.registry().list_readable(NodeKind::Pump).await?;
        let host = nodes.into_iter().next().map(|n| n.host).unwrap_or_default();
        Ok(Endpoint::from_shared(format!("http://{host}"))?.connect().await?)
    }

    /// The directory of the cluster, by which programs find the pump.
    pub(super) fn cluster_dir(&self) -> PathBuf {
        self.dir.path().join("cluster")
    }

    /// Begins a command line of reparo that reads `(after, through]` from the pump.
    pub(super) fn reparo_command(
        &self,
        name: &str,
        (after, through): (CommitTs, CommitTs),
    ) -> anyhow::Result<Command> {
        let mut command = crate::reparo::command(name)?;
        command.arg("-from").arg(self.cluster_dir());
        command.args(["-after-tso", &after.to_string(), "-stop", &through.to_string()]);
        Ok(command)
    }

    /// The configuration for a restore of `(after, through]` into a server.
    pub(super) fn reparo(
        &self,
        destination: &Destination,
        batch: usize,
        (after, through): (CommitTs, CommitTs),
    ) -> anyhow::Result<RestoreSettings> {
        let Destination::Server(server) = destination else {
            anyhow::bail!("this benchmark needs a server")
        };
        let source = Source::Pumps { running: RunningPumps::Registered, stores: Vec::new() };
        let cluster = ClusterAccess { cluster_dir: self.cluster_dir(), ..ClusterAccess::default() };
        let bounds = Bounds { after, through: Some(through), ..Bounds::default() };
        let database = binlog_sql_client::Destination::MySql(MySqlDestination {
            host: "127.0.0.1".to_owned(),
            port: server.port(),
            user: "root".to_owned(),
            ..MySqlDestination::default()
        });
        let range = RangeSettings::new(source, cluster, bounds);
        let settings =
            RestoreSettings::new(range, DestinationSettings::Database(Box::new(database)));
        Ok(RestoreSettings { workers: CONNECTIONS, batch_rows: batch, ..settings })
    }

    /// The configuration of a drainer that replicates everything to `destination`.
    pub(super) fn drainer(
        &self,
        destination: &Destination,
        batch: usize,
    ) -> binlog_drainer::Config {
        let mut config = binlog_drainer::Config {
            addr: "127.0.0.1:0".to_owned(),
            node_id: "drainer".to_owned(),
            cluster_dir: text(&self.cluster_dir()),
            data_dir: text(&self.dir.path().join("drainer")),
            initial_commit_ts: Some(0),
            ..binlog_drainer::Config::default()
        };
        config.syncer.worker_count = CONNECTIONS as i64;
        config.syncer.txn_batch = batch as i64;
        let to = &mut config.syncer.to;
        match destination {
            Destination::Server(server) => {
                config.syncer.db_type = "mysql".to_owned();
                to.host = "127.0.0.1".to_owned();
                to.port = i64::from(server.port());
                to.user = "root".to_owned();
            }
            Destination::File(path) => {
                config.syncer.db_type = "sqlite".to_owned();
                to.path = text(path);
            }
            Destination::BinlogFiles(dir) => {
                config.syncer.db_type = "file".to_owned();
                to.dir = text(dir);
            }
            Destination::Kafka(broker) => {
                config.syncer.db_type = "kafka".to_owned();
                to.kafka_addrs = broker.address();
                to.topic_name = TOPIC.to_owned();
            }
        }
        config
    }
}

impl Phase {
    /// Makes a phase of each transaction.
    pub(super) fn one_by_one(self) -> impl Iterator<Item = Phase> {
        self.prewrites
            .into_iter()
            .zip(self.commits)
            .map(|(prewrite, commit)| Phase { prewrites: vec![prewrite], commits: vec![commit] })
    }
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

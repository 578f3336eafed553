//! Pumps and a drainer with the capture `seed`, which a test sends in three parts to the pumps of
//! its choice.

use std::collections::HashSet;
use std::fs;
use std::ops::Range;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use binlog_cluster::{NodeKind, Registry};
use binlog_e2e::program;
use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_testkit::{
    Client, FakeCluster, Launch, Process, Replayer, assert_same, fixtures, free_port, wait_until,
};
use binlog_types::TlsConfig;
use prost::Message as _;
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

use crate::sqlite;
use crate::support::{file_checkpoint, last_commit_ts, output_of, schemas, wait_for_checkpoint};

pub(super) const LIMIT: Duration = Duration::from_secs(120);
/// With these flags, GC deletes everything that no drainer needs.
pub(super) const EAGER_GC: [&str; 2] = ["-gc=10ms", "-gc-hard-cap=0"];
const CAPTURE: &str = "seed";

pub(super) struct Site {
    pub(super) cluster: FakeCluster,
    /// More environment variables for the programs that start from now on.
    pub(super) env: Vec<(&'static str, String)>,
    folder: TempDir,
    pump_ports: [u16; 2],
    binlogs: Vec<Binlog>,
}

impl Site {
    pub(super) fn new() -> Self {
        Self::in_cluster(FakeCluster::for_fixture(CAPTURE).unwrap())
    }

    pub(super) fn in_cluster(cluster: FakeCluster) -> Self {
        let frames = fixtures::writes(CAPTURE).unwrap().into_iter();
        let binlogs = frames.map(|frame| Binlog::decode(frame.payload).unwrap()).collect();
        let folder = tempfile::tempdir().unwrap();
        let pump_ports = [free_port(), free_port()];
        Site { cluster, env: Vec::new(), folder, pump_ports, binlogs }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn host(&self, pump: usize) -> String {
        format!("127.0.0.1:{}", self.pump_ports[pump])
    }

    fn start(&self, name: &str, node: &str, port: u16, flags: &[&str], ready: &str) -> Process {
        let launch = Launch::with_pd(program(name), &self.cluster.url(), self.path(node))
            .port(port)
            .flags(&[&format!("-node-id={node}")]);
        let env: Vec<_> = self.env.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let mut process = launch.flags(flags).start(&env).unwrap();
        process.wait_for_output(ready, LIMIT).unwrap();
        process
    }

    /// Starts `pump0` or `pump1`, and waits until it is online.
    pub(super) fn start_pump(&self, pump: usize, flags: &[&str]) -> Process {
        fs::write(self.path("pump.toml"), "[storage]\nstop-write-at-available-space = 0\n")
            .unwrap();
        let config = format!("-config={}", self.path("pump.toml").display());
        let flags = [&[config.as_str(), "-fake-binlog-interval=1"], flags].concat();
        self.start("pump", &format!("pump{pump}"), self.pump_ports[pump], &flags, "pump is online")
    }

    /// Starts the drainer, with a SQLite file as its destination.
    pub(super) fn start_drainer(&self) -> Process {
        self.start_drainer_with(&format!(
            "db-type = \"sqlite\"\nto.path = {:?}",
            self.path("copy.db")
        ))
    }

    /// Starts the drainer with these lines under `[syncer]`.
    pub(super) fn start_drainer_with(&self, syncer: &str) -> Process {
        fs::write(self.path("drainer.toml"), format!("[syncer]\n{syncer}\n")).unwrap();
        let config = format!("-config={}", self.path("drainer.toml").display());
        let flags = ["-initial-commit-ts=0", "-detect-interval=1", &config];
        self.start("drainer", "drainer", 0, &flags, "drainer starts")
    }

    /// Runs `binlogctl` or `reparo` for this cluster. Returns its standard output and standard
    /// error.
    pub(super) fn run(&self, name: &str, args: &[&str]) -> Result<(String, String), String> {
        let mut command = Command::new(program(name));
        command
            .args(args)
            .arg(self.cluster.url().replace("http://", "-from=pd://"))
            .envs(self.env.clone());
        output_of(command.output().unwrap())
    }

    /// The binlogs of part 0, 1 or 2. No transaction is divided between parts.
    fn part(&self, part: usize) -> Range<usize> {
        let mut open = HashSet::new();
        let mut starts = Vec::new();
        for (index, binlog) in self.binlogs.iter().enumerate() {
            if open.is_empty() {
                starts.push(index);
            }
            match binlog.tp() {
                BinlogType::Prewrite => open.insert(binlog.start_ts),
                _ => open.remove(&binlog.start_ts),
            };
        }
        assert!(starts.len() >= 3);
        let start = |part: usize| {
            starts.get(part * starts.len() / 3).copied().unwrap_or(self.binlogs.len())
        };
        start(part)..start(part + 1)
    }

    /// Sends a part to a pump, which must take each binlog at the first attempt. Returns the last
    /// commit_ts.
    pub(super) async fn send(&self, part: usize, pump: usize) -> u64 {
        let replayer =
            Replayer::fixture(CAPTURE, &[self.host(pump)]).unwrap().patience(Duration::ZERO);
        replayer.run(self.part(part), Some(&self.cluster)).await.unwrap();
        self.binlogs[self.part(part)].iter().map(|binlog| binlog.commit_ts as u64).max().unwrap()
    }

    pub(super) fn checkpoint(&self) -> u64 {
        file_checkpoint(&self.path("copy.db")).unwrap_or(0)
    }

    pub(super) fn wait_for_checkpoint(&self, drainer: &mut Process, commit_ts: u64) {
        wait_for_checkpoint(drainer, commit_ts, || Some(self.checkpoint()));
    }

    /// Waits until the drainer has applied the whole capture, and compares its destination with
    /// TiDB's tables.
    pub(super) async fn assert_replicated(&self, drainer: &mut Process) {
        self.wait_for_checkpoint(drainer, last_commit_ts(CAPTURE));
        let mut copy = sqlite::contents(&self.path("copy.db")).await;
        let all = schemas(CAPTURE);
        copy.tables.retain(|(schema, _), _| all.contains(schema));
        assert_same(&fixtures::contents(CAPTURE, "end").unwrap(), &copy, &sqlite::comparison());
    }

    pub(super) async fn registry(&self) -> Registry {
        Registry::etcd(&[self.cluster.url()], &TlsConfig::default()).await.unwrap()
    }

    /// Waits until this many nodes of a kind have an entry and a name lease.
    pub(super) async fn wait_for_nodes(&self, kind: NodeKind, count: usize) {
        let registry = self.registry().await;
        eventually("the nodes are registered", async || {
            registry.list_all(kind).await.is_ok_and(|nodes| nodes.len() == count)
                && registry.live_nodes(kind).await.is_ok_and(|nodes| nodes.len() == count)
        })
        .await;
    }

    pub(super) async fn client(&self, pump: usize) -> Client {
        Client::connect(&self.host(pump)).await
    }

    pub(super) async fn wait_for_watermark(&self, pump: usize, ts: u64) {
        eventually("the watermark advances", async || {
            self.client(pump).await.hello.watermark >= ts
        })
        .await;
    }

    /// Calls a pump's HTTP endpoint.
    pub(super) fn http(&self, pump: usize, method: &str, path: &str) -> String {
        let url = format!("http://{}{path}", self.host(pump));
        output_of(Command::new("curl").args(["-sS", "-X", method, &url]).output().unwrap())
            .unwrap()
            .0
    }

    /// The time that a pump states in its HTTP responses.
    pub(super) fn http_date(&self, pump: usize) -> String {
        let url = format!("http://{}/ready", self.host(pump));
        let args = ["-sS", "-o", "/dev/null", "-w", "%header{date}", &url];
        output_of(Command::new("curl").args(args).output().unwrap()).unwrap().0
    }

    /// Runs GC. Returns the position after which the pump still has all binlogs.
    pub(super) async fn run_gc(&self, pump: usize) -> u64 {
        // The pump refuses a request while GC runs.
        for _ in 0..3 {
            assert!(wait_until(LIMIT, || self
                .http(pump, "POST", "/debug/gc/trigger")
                .contains("success")));
        }
        self.client(pump).await.hello.safe_point
    }
}

pub(super) async fn eventually(what: &str, is_done: impl AsyncFn() -> bool) {
    let wait = async {
        while !is_done().await {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(LIMIT, wait).await.expect(what);
}

//! A cluster and a MySQL, between which either tool can be started.

use std::cell::Cell;
use std::path::{PathBuf, absolute};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use binlog_testkit::{Process, SqlClient, TidbCluster, free_port, http};
use binlog_types::Ts;
use rustix::process::Signal;

use super::super::site::{Setup, Source, free_address, syncer_into, tidb_programs};
use super::downstream::Downstream;
use crate::process::{Meter, Usage};
use crate::session::Session;

const PATIENCE: Duration = Duration::from_secs(600);
/// A suspended TiCDC must keep its etcd session, or it starts again in safe mode.
const TICDC_CONFIG: &str = "capture-session-ttl = 86400\n";
/// Trades up to 2 GiB of memory for fewer runs of Go's garbage collector:
/// <https://docs.pingcap.com/tidb/v7.5/ticdc-server-config>.
const TUNED_CONFIG: &str = "gc-tuner-memory-threshold = 2147483648\n";
/// The largest batches that TiCDC allows, and fewer workers than its 16 for a small machine:
/// <https://docs.pingcap.com/tidb/v7.5/ticdc-sink-to-mysql>.
const TUNED_SINK: &str = "&worker-count=4&max-txn-row=2048";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tuning {
    Default,
    Tuned,
}

pub(super) struct Testbed {
    pub(super) downstream: Downstream,
    /// The versions of all programs of other projects.
    pub(super) versions: String,
    pub(super) source: Source,
    setup: Setup,
    binlogctl: PathBuf,
    cdc: PathBuf,
    /// Gives each start of a tool its own node ID and directory.
    starts: Cell<u32>,
}

impl Testbed {
    pub(super) fn start(session: &Session) -> anyhow::Result<Self> {
        let cdc = session.options.ticdc.as_ref().context("name TiCDC's cdc with --ticdc")?;
        let cdc = absolute(cdc)?;
        let output = Command::new(&cdc).arg("version").output();
        let output = output.with_context(|| format!("run {} version", cdc.display()))?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let release = text.lines().find_map(|line| line.strip_prefix("Release Version: "));
        let release = release.with_context(|| format!("{} is not TiCDC", cdc.display()))?;

        let setup = Setup { pumps: 0, captures: true, ..Setup::ours(session)? };
        let source = Source::start(&tidb_programs()?, &setup)?;
        let downstream = Downstream::start()?;
        let version = |server: SqlClient| server.sql("SELECT VERSION()");
        let versions = format!(
            "TiCDC {release}, upstream {}, downstream MySQL {}",
            version(source.cluster.client())?.trim(),
            version(downstream.client())?.trim()
        );
        let binlogctl = absolute(session.program("binlogctl")?)?;
        Ok(Testbed { downstream, versions, source, setup, binlogctl, cdc, starts: Cell::new(0) })
    }

    pub(super) fn cluster(&self) -> &TidbCluster {
        &self.source.cluster
    }

    fn new_name(&self) -> String {
        format!("run{}", self.starts.replace(self.starts.get() + 1))
    }

    /// Starts a new pump and a drainer with their defaults, for the changes after `after`. The
    /// measurement includes their startup.
    pub(super) fn start_ours(&self, after: Ts) -> anyhow::Result<Replicator> {
        self.downstream.drop_checkpoint()?;
        let name = self.new_name();
        let (pump_id, drainer_id) = (format!("{name}-pump"), format!("{name}-drainer"));
        let flags = ["-capture".to_owned(), format!("-capture-after={after}")];
        let pump = self.source.start_node(&self.setup.pump, &pump_id, &free_address(), &flags)?;
        let mut ours = Replicator::measure(pump)?;
        ours.processes[0].0.wait_for_output(self.setup.ready, PATIENCE)?;
        let syncer = syncer_into(&self.downstream.client());
        ours.add(self.source.start_drainer(&self.setup, &drainer_id, &syncer, after)?)?;
        ours.nodes = vec![("drainer", drainer_id), ("pump", pump_id)];
        Ok(ours)
    }

    /// Starts a TiCDC with a changefeed for the changes after `after`. The measurement begins once
    /// the changefeed exists. TiCDC writes everything that has committed by then in safe mode:
    /// <https://github.com/pingcap/tiflow/blob/v7.5.0/cdc/sink/dmlsink/txn/mysql/mysql.go#L552>.
    pub(super) fn start_ticdc(&self, tuning: Tuning, after: Ts) -> anyhow::Result<Replicator> {
        Replicator::measure(self.start_changefeed(tuning, after)?.0)
    }

    /// Like [`Self::start_ticdc`], but suspends TiCDC once it replicates. It then writes later
    /// changes outside safe mode.
    pub(super) fn suspended_ticdc(&self, tuning: Tuning, after: Ts) -> anyhow::Result<Suspended> {
        let (mut server, port) = self.start_changefeed(tuning, after)?;
        let now = self.cluster().now()?;
        let checkpoint = || {
            let json = http::fetch(port, "GET", "/api/v2/changefeeds/bench").ok()?;
            serde_json::from_str::<serde_json::Value>(&json).ok()?["checkpoint_ts"].as_u64()
        };
        let has_caught_up = |_: &Process| checkpoint().is_some_and(|ts| Ts::new(ts) > now);
        server.wait_for(PATIENCE, "current checkpoint", has_caught_up)?;
        server.signal(Signal::STOP)?;
        Ok(Suspended(server))
    }

    /// Returns the server and its port.
    fn start_changefeed(&self, tuning: Tuning, after: Ts) -> anyhow::Result<(Process, u16)> {
        let name = self.new_name();
        let dir = self.source.folder.path().join(&name);
        let config = dir.with_extension("toml");
        let (tuned_config, options) = match tuning {
            Tuning::Default => ("", ""),
            Tuning::Tuned => (TUNED_CONFIG, TUNED_SINK),
        };
        std::fs::write(&config, [TICDC_CONFIG, tuned_config].concat())?;
        let port = free_port();
        let flags = [
            "server".to_owned(),
            format!("--addr=127.0.0.1:{port}"),
            format!("--pd={}", self.cluster().pd_url()),
            format!("--cluster-id={name}"),
            format!("--data-dir={}", dir.display()),
            format!("--config={}", config.display()),
        ];
        let mut server = Process::start(&self.cdc, flags)?;
        let is_healthy = |_: &Process| http::fetch(port, "GET", "/api/v2/health").is_ok();
        server.wait_for(PATIENCE, "healthy TiCDC", is_healthy)?;

        let mysql = self.downstream.client().port();
        let mut create = Vec::from(["cli", "changefeed", "create"].map(str::to_owned));
        create.extend([
            "--changefeed-id=bench".to_owned(),
            "--no-confirm".to_owned(),
            format!("--server=http://127.0.0.1:{port}"),
            format!("--start-ts={after}"),
            // The test server has no time zone tables.
            format!("--sink-uri=mysql://root@127.0.0.1:{mysql}/?time-zone={options}"),
        ]);
        TidbCluster::run_tool(&self.cdc, &create)?;
        Ok((server, port))
    }

    /// Kills TiCDC, or stops our nodes and marks them as offline so that the next ones ignore them.
    pub(super) fn stop(&self, replicator: Replicator) -> anyhow::Result<()> {
        let Replicator { processes, nodes } = replicator;
        for (mut process, _) in processes.into_iter().rev() {
            if !nodes.is_empty() {
                process.stop(PATIENCE)?;
            }
        }
        for (kind, id) in nodes {
            let flags = [
                format!("-pd-urls={}", self.cluster().pd_url()),
                format!("-cmd=update-{kind}"),
                format!("-node-id={id}"),
                "-state=offline".to_owned(),
            ];
            TidbCluster::run_tool(&self.binlogctl, &flags)?;
        }
        Ok(())
    }
}

/// A TiCDC that is stopped by SIGSTOP.
pub(super) struct Suspended(Process);

impl Suspended {
    pub(super) fn resume(self) -> anyhow::Result<Replicator> {
        let replicator = Replicator::measure(self.0)?;
        replicator.processes[0].0.signal(Signal::CONT)?;
        Ok(replicator)
    }
}

/// The running processes of one tool.
pub(super) struct Replicator {
    processes: Vec<(Process, Meter)>,
    /// The kind and the ID of each node that is in our registry.
    nodes: Vec<(&'static str, String)>,
}

impl Replicator {
    fn measure(first: Process) -> anyhow::Result<Self> {
        let mut replicator = Replicator { processes: Vec::new(), nodes: Vec::new() };
        replicator.add(first)?;
        Ok(replicator)
    }

    fn add(&mut self, process: Process) -> anyhow::Result<()> {
        let meter = Meter::start(Some(process.pid()))?;
        self.processes.push((process, meter));
        Ok(())
    }

    /// The errors in the logs.
    pub(super) fn errors(&self) -> String {
        let logs = String::from_iter(self.processes.iter().map(|(process, _)| process.output()));
        logs.split_inclusive('\n').filter(|line| line.contains("[ERROR]")).collect()
    }

    /// The time since the first process started, and the sums of CPU time and peak memory. Fails
    /// if a process has ended.
    pub(super) fn usage(&mut self) -> anyhow::Result<Usage> {
        let mut total = Usage { elapsed: Duration::ZERO, cpu: 0.0, written: 0, peak: 0 };
        for (process, meter) in &mut self.processes {
            ensure!(process.is_running(), "a process has ended:\n{}", process.output());
            let usage = meter.usage()?;
            total.elapsed = total.elapsed.max(usage.elapsed);
            total.cpu += usage.cpu;
            total.peak += usage.peak;
        }
        Ok(total)
    }
}

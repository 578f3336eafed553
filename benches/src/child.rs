//! Child processes that the grpc benchmarks measure: a pump, and the bare server.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use binlog_testkit::free_port;
use rustix::process::{Pid, Signal, kill_process};

use crate::process::{self, Meter, Usage};
use crate::rpc::{self, Target};

const START: Duration = Duration::from_secs(60);
const STOP: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(50);

/// A child process. Dropping this kills it.
#[derive(Debug)]
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A pump.
#[derive(Debug)]
pub(crate) struct Pump {
    server: Server,
    addr: String,
    cluster_id: u64,
    node_id: String,
}

impl Pump {
    /// Starts `program` in an embedded cluster, with its data in `dir`. Waits until it serves.
    pub(crate) fn start(program: &Path, dir: &Path) -> anyhow::Result<Self> {
        Self::start_with(program, dir, &["-cluster-dir".as_ref(), dir.join("cluster").as_ref()])
    }

    /// Like [`Self::start`], for a pump that captures from the cluster of this PD.
    pub(crate) fn start_capturing(
        program: &Path,
        dir: &Path,
        pd_url: &str,
    ) -> anyhow::Result<Self> {
        Self::start_with(program, dir, &["-capture", "-pd-urls", pd_url].map(OsStr::new))
    }

    pub(crate) fn start_with(
        program: &Path,
        dir: &Path,
        cluster_flags: &[&OsStr],
    ) -> anyhow::Result<Self> {
        Self::start_as("bench", program, dir, cluster_flags)
    }

    /// Like [`Self::start_with`], for one of several pumps.
    pub(crate) fn start_as(
        node_id: &str,
        program: &Path,
        dir: &Path,
        cluster_flags: &[&OsStr],
    ) -> anyhow::Result<Self> {
        let addr = format!("127.0.0.1:{}", free_port());
        let log = dir.join("pump.log");
        let file = File::create(&log)?;
        let mut server = Server(
            Command::new(program)
                .args(["-addr", &addr, "-node-id", node_id, "-L", "warn"])
                .args(cluster_flags)
                .arg("-data-dir")
                .arg(dir.join("data"))
                .stdin(Stdio::null())
                .stderr(file.try_clone()?)
                .stdout(file)
                .spawn()
                .with_context(|| format!("start {}", program.display()))?,
        );
        let deadline = Instant::now() + START;
        loop {
            if let Some(status) = server.0.try_wait()? {
                bail!("the pump ended with {status}; its log is {}", log.display());
            }
            if let Ok(cluster_id) = rpc::fetch_cluster_id(&addr) {
                return Ok(Pump { server, addr, cluster_id, node_id: node_id.to_owned() });
            }
            ensure!(
                Instant::now() < deadline,
                "the pump does not accept requests; its log is {}",
                log.display()
            );
            std::thread::sleep(POLL);
        }
    }

    pub(crate) fn target(&self) -> Target {
        Target {
            addr: self.addr.clone(),
            cluster_id: self.cluster_id,
            pid: Some(self.server.0.id()),
        }
    }

    pub(crate) fn node_id(&self) -> &str {
        &self.node_id
    }

    /// Stops the pump by SIGTERM, as an operator does.
    pub(crate) fn stop(mut self) -> anyhow::Result<()> {
        self.terminate()?;
        self.reap()
    }

    /// Like [`Self::stop`]. Returns the pump's resource usage since `meter` started, including the
    /// final flush.
    pub(crate) fn stop_metered(mut self, meter: &Meter) -> anyhow::Result<Usage> {
        self.terminate()?;
        let deadline = Instant::now() + STOP;
        while !process::has_ended(self.server.0.id())? {
            ensure!(Instant::now() < deadline, "the pump does not stop");
            std::thread::sleep(POLL);
        }
        let usage = meter.usage()?;
        self.reap()?;
        Ok(usage)
    }

    fn terminate(&self) -> anyhow::Result<()> {
        let pid = i32::try_from(self.server.0.id())
            .ok()
            .and_then(Pid::from_raw)
            .context("no process id")?;
        Ok(kill_process(pid, Signal::TERM)?)
    }

    fn reap(&mut self) -> anyhow::Result<()> {
        let status = self.server.0.wait()?;
        ensure!(status.success(), "the pump ended with {status}");
        Ok(())
    }
}

/// This program, run as the server of `bare.rs`.
#[derive(Debug)]
pub(crate) struct Bare {
    server: Server,
    addr: String,
}

impl Bare {
    pub(crate) fn start() -> anyhow::Result<Self> {
        let program = std::env::current_exe()?;
        let mut child = Command::new(program)
            .arg("--serve-bare")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let stdout = child.stdout.take().context("no standard output")?;
        let server = Server(child);
        let mut addr = String::new();
        BufReader::new(stdout).read_line(&mut addr)?;
        ensure!(!addr.is_empty(), "the bare server did not start");
        Ok(Bare { server, addr: addr.trim().to_owned() })
    }

    pub(crate) fn target(&self) -> Target {
        Target { addr: self.addr.clone(), cluster_id: 0, pid: Some(self.server.0.id()) }
    }
}

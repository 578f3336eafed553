//! Runs real pumps, drainers and reparo with the fake cluster.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use binlog_testkit::{FakeCluster, Launch, Process, SqlClient, SqlServer, free_port, wait_until};
use rustix::process::Signal;
use tempfile::TempDir;

use crate::programs::{program_in, programs_dir};

pub(crate) const START_TIMEOUT: Duration = Duration::from_secs(30);

/// The programs of a captured cluster. Dropping this value kills them.
#[derive(Debug)]
pub struct System {
    /// PD, etcd and TiKV.
    pub cluster: FakeCluster,
    /// Additional lines for the `[syncer]` section of the drainer's configuration.
    pub syncer: String,
    /// Further flags for the pumps that start from now on.
    pub pump_flags: Vec<String>,
    /// The directory of the programs that start from now on.
    pub programs: PathBuf,
    /// The pumps capture from TiKV.
    captures: bool,
    folder: TempDir,
    pumps: Vec<Pump>,
    drainer: Option<Process>,
    drainer_port: u16,
}

#[derive(Debug)]
struct Pump {
    port: u16,
    /// The flags that only this pump gets.
    flags: Vec<String>,
    process: Option<Process>,
}

impl Pump {
    fn new() -> Self {
        Pump { port: free_port(), flags: Vec::new(), process: None }
    }
}

impl System {
    /// Starts `pumps` pumps in the cluster of a capture. The schema becomes visible with the
    /// replay.
    ///
    /// # Errors
    /// When a program does not start.
    pub fn start(fixture: &str, pumps: usize) -> anyhow::Result<Self> {
        Self::start_in(FakeCluster::for_fixture(fixture)?, pumps)
    }

    /// Like [`System::start`], in a cluster that the test has prepared.
    ///
    /// # Errors
    /// When a program does not start.
    pub fn start_in(cluster: FakeCluster, pumps: usize) -> anyhow::Result<Self> {
        Self::with_pumps(cluster, pumps, false)
    }

    /// Starts `pumps` pumps that capture the change feed of `cluster`.
    ///
    /// # Errors
    /// When a program does not start.
    pub fn capturing(cluster: FakeCluster, pumps: usize) -> anyhow::Result<Self> {
        Self::with_pumps(cluster, pumps, true)
    }

    fn with_pumps(cluster: FakeCluster, pumps: usize, captures: bool) -> anyhow::Result<Self> {
        let pumps = (0..pumps).map(|_| Pump::new()).collect();
        let mut system = System {
            cluster,
            syncer: String::new(),
            pump_flags: Vec::new(),
            programs: programs_dir(),
            captures,
            folder: tempfile::tempdir()?,
            pumps,
            drainer: None,
            drainer_port: 0,
        };
        for i in 0..system.pumps.len() {
            system.start_pump(i)?;
        }
        Ok(system)
    }

    fn program(&self, name: &str) -> PathBuf {
        program_in(&self.programs, name)
    }

    /// The ports of the pumps.
    pub fn ports(&self) -> Vec<u16> {
        self.pumps.iter().map(|p| p.port).collect()
    }

    /// The addresses of the pumps.
    pub fn hosts(&self) -> Vec<String> {
        self.pumps.iter().map(|p| format!("127.0.0.1:{}", p.port)).collect()
    }

    /// The data directory of pump `i`.
    pub fn pump_dir(&self, i: usize) -> PathBuf {
        self.folder.path().join(format!("pump{i}"))
    }

    /// Starts pump `i` with its existing data, and waits until it listens.
    ///
    /// # Errors
    /// When the pump ends.
    pub fn start_pump(&mut self, i: usize) -> anyhow::Result<()> {
        let port = self.pumps.get(i).context("no such pump")?.port;
        let mut flags = vec![format!("-node-id=pump{i}"), format!("-capture={}", self.captures)];
        flags.extend_from_slice(&self.pump_flags);
        flags.extend_from_slice(&self.pumps[i].flags);
        let pump = self.program("pump");
        let mut process = start_pump(&pump, &self.cluster.url(), port, &self.pump_dir(i), &flags)?;
        if self.captures {
            // Until then, the pump may not have chosen where it begins.
            process.wait_for_output("pump is online", START_TIMEOUT)?;
        }
        self.pumps[i].process = Some(process);
        Ok(())
    }

    /// Starts a further pump with an empty data directory.
    ///
    /// # Errors
    /// When the pump ends.
    pub fn add_pump(&mut self) -> anyhow::Result<()> {
        self.add_pump_with(&[])
    }

    /// Like [`System::add_pump`], with flags that only this pump gets.
    ///
    /// # Errors
    /// When the pump ends.
    pub fn add_pump_with(&mut self, flags: &[&str]) -> anyhow::Result<()> {
        self.pumps.push(Pump::new());
        self.start_pump_with(self.pumps.len() - 1, flags)
    }

    /// Like [`System::start_pump`], but first replaces the flags that only this pump gets.
    ///
    /// # Errors
    /// When the pump ends.
    pub fn start_pump_with(&mut self, i: usize, flags: &[&str]) -> anyhow::Result<()> {
        let pump = self.pumps.get_mut(i).context("no such pump")?;
        pump.flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
        self.start_pump(i)
    }

    /// Waits until pump `i` has logged `text`.
    ///
    /// # Errors
    /// When the pump ends, or takes too long.
    pub fn wait_for_pump_output(&mut self, i: usize, text: &str) -> anyhow::Result<()> {
        let process =
            self.pumps.get_mut(i).and_then(|p| p.process.as_mut()).context("no such pump")?;
        process.wait_for_output(text, START_TIMEOUT)
    }

    /// Sends a signal to pump `i`.
    ///
    /// # Errors
    /// When the pump does not run.
    pub fn signal_pump(&self, i: usize, signal: Signal) -> anyhow::Result<()> {
        self.pumps.get(i).and_then(|p| p.process.as_ref()).context("no such pump")?.signal(signal)
    }

    /// Kills pump `i`, like a crash.
    pub fn kill_pump(&mut self, i: usize) {
        if let Some(mut process) = self.pumps.get_mut(i).and_then(|p| p.process.take()) {
            process.kill9();
        }
    }

    /// Stops pump `i` with SIGTERM, and waits until it has ended.
    ///
    /// # Errors
    /// When the pump does not end well.
    pub fn pause_pump(&mut self, i: usize) -> anyhow::Result<()> {
        let mut process =
            self.pumps.get_mut(i).and_then(|p| p.process.take()).context("no such pump")?;
        ensure!(process.stop(START_TIMEOUT)?.success(), "{}", process.output());
        Ok(())
    }

    /// Takes pump `i` offline with `binlogctl`, and waits until it has ended.
    ///
    /// # Errors
    /// When the pump does not end.
    pub fn take_pump_offline(&mut self, i: usize) -> anyhow::Result<()> {
        let mut process =
            self.pumps.get_mut(i).and_then(|p| p.process.take()).context("no such pump")?;
        let args = [format!("-pd-urls={}", self.cluster.url()), format!("-node-id=pump{i}")];
        let output = Command::new(self.program("binlogctl"))
            .args(["-cmd", "offline-pump"])
            .args(args)
            .output()?;
        ensure!(output.status.success(), "{output:?}");
        ensure!(
            wait_until(START_TIMEOUT, || !process.is_running()),
            "the pump does not end:\n{}",
            process.output()
        );
        Ok(())
    }

    /// Starts a drainer with the destination `target`. It continues from its checkpoint, if there
    /// is one.
    ///
    /// # Errors
    /// When the drainer ends.
    pub fn start_drainer(&mut self, target: &SqlServer) -> anyhow::Result<()> {
        let port = target.port();
        let to = format!("host = \"127.0.0.1\"\nport = {port}\nuser = \"root\"\npassword = \"\"");
        self.start_drainer_to("mysql", &to)
    }

    /// Starts a drainer that writes to a SQLite file.
    ///
    /// # Errors
    /// When the drainer ends.
    pub fn start_file_drainer(&mut self, file: &Path) -> anyhow::Result<()> {
        self.start_drainer_to("sqlite", &format!("path = \"{}\"", file.display()))
    }

    /// Starts a drainer that writes binlog files into `dir`.
    ///
    /// # Errors
    /// When the drainer ends.
    pub fn start_drainer_to_files(&mut self, dir: &Path) -> anyhow::Result<()> {
        self.start_drainer_to("file", &format!("dir = \"{}\"", dir.display()))
    }

    /// Starts a drainer that writes binlog files to a bucket. `more` has further lines for
    /// `[syncer.to]`.
    ///
    /// # Errors
    /// When it does not start.
    pub fn start_drainer_to_bucket(&mut self, url: &str, more: &str) -> anyhow::Result<()> {
        self.start_drainer_to("file", &format!("dir = \"{url}\"\n{more}"))
    }

    /// The process of the drainer.
    ///
    /// # Panics
    /// If none was started.
    pub fn drainer(&mut self) -> &mut Process {
        self.drainer.as_mut().expect("a drainer runs")
    }

    /// The checkpoint of the drainer that writes binlog files.
    pub fn savepoint(&self) -> Option<u64> {
        read_savepoint(self.folder.path())
    }

    /// Waits until the savepoint of that drainer is at or above `commit_ts`.
    ///
    /// # Errors
    /// When it does not get there within `limit`, or the drainer ends.
    pub fn wait_for_savepoint(&mut self, commit_ts: u64, limit: Duration) -> anyhow::Result<()> {
        let folder = self.folder.path().to_owned();
        self.wait_until(commit_ts, limit, || read_savepoint(&folder))
    }

    fn start_drainer_to(&mut self, kind: &str, to: &str) -> anyhow::Result<()> {
        let config = self.folder.path().join("drainer.toml");
        let text = format!("[syncer]\ndb-type = \"{kind}\"\n{}\n[syncer.to]\n{to}\n", self.syncer);
        fs::write(&config, text)?;
        let port = free_port();
        let node = format!("drainer-{kind}");
        let data_dir = self.folder.path().join(&node);
        let mut process = Launch::with_pd(self.program("drainer"), &self.cluster.url(), data_dir)
            .port(port)
            .flags(&[&format!("-node-id={node}"), "-initial-commit-ts=0", "-detect-interval=1"])
            .path("-config", &config)
            .start(&[("TZ", "UTC")])?;
        process.wait_for_port(port, START_TIMEOUT)?;
        self.drainer = Some(process);
        self.drainer_port = port;
        Ok(())
    }

    /// Kills the drainer, like a crash.
    pub fn kill_drainer(&mut self) {
        if let Some(mut process) = self.drainer.take() {
            process.kill9();
        }
    }

    /// Waits until the drainer's checkpoint in `target` is at or above `commit_ts`.
    ///
    /// # Errors
    /// When it does not get there within `limit`, or the drainer ends.
    pub fn wait_for_checkpoint(
        &mut self,
        target: &SqlServer,
        commit_ts: u64,
        limit: Duration,
    ) -> anyhow::Result<()> {
        self.wait_until(commit_ts, limit, || checkpoint(target))
    }

    /// Waits until the checkpoint that `read` returns is at or above `commit_ts`.
    ///
    /// # Errors
    /// When it does not get there within `limit`, or the drainer ends.
    pub fn wait_until(
        &mut self,
        commit_ts: u64,
        limit: Duration,
        mut read: impl FnMut() -> Option<u64>,
    ) -> anyhow::Result<()> {
        let drainer = self.drainer.as_mut().context("no drainer runs")?;
        let mut last = 0;
        let done = wait_until(limit, || {
            last = read().unwrap_or(last);
            last >= commit_ts || !drainer.is_running()
        });
        ensure!(drainer.is_running(), "the drainer ended:\n{}", drainer.output());
        let log = drainer.output();
        ensure!(
            done,
            "the checkpoint stopped at {last}, before {commit_ts}:\n{}the drainer:\n{log}",
            self.diagnosis()
        );
        Ok(())
    }

    /// What the drainer waits for, and the output of the pumps.
    fn diagnosis(&mut self) -> String {
        let url = format!("http://127.0.0.1:{}/status", self.drainer_port);
        let reply = Command::new("curl").args(["-sS", "--max-time", "10", &url]).output();
        let status =
            reply.map_or_else(|e| e.to_string().into_bytes(), |r| [r.stdout, r.stderr].concat());
        let mut text = format!("the drainer's status: {}\n", String::from_utf8_lossy(&status));
        for (i, pump) in self.pumps.iter_mut().enumerate() {
            let Some(process) = &mut pump.process else { continue };
            let state = if process.is_running() { "runs" } else { "has ended" };
            text += &format!("pump{i} {state}:\n{}", process.output());
        }
        text
    }

    /// Runs a reparo command on the pumps' binlogs, and waits for its end. `word` is the command;
    /// `None` restores.
    ///
    /// # Errors
    /// When reparo cannot be started.
    pub fn reparo(&self, word: Option<&str>, args: &[String]) -> anyhow::Result<Output> {
        let mut command = Command::new(self.program("reparo"));
        command
            .args(word)
            .arg("-from-pump")
            .arg(format!("-pd-urls={}", self.cluster.url()))
            .args(args);
        command.output().context("start reparo")
    }

    /// Restores everything up to and including `stop` into `target`.
    ///
    /// # Errors
    /// When reparo fails.
    pub fn restore(&self, target: &SqlServer, stop: u64) -> anyhow::Result<()> {
        let config = self.folder.path().join("reparo.toml");
        fs::write(
            &config,
            format!(
                "[dest-db]\nhost = \"127.0.0.1\"\nport = {}\nuser = \"root\"\npassword = \"\"\n",
                target.port()
            ),
        )?;
        self.restore_to(
            &["-dest-type=mysql".to_owned(), format!("-config={}", config.display())],
            stop,
        )
    }

    /// Restores everything up to and including `stop` into a SQLite file.
    ///
    /// # Errors
    /// When reparo fails.
    pub fn restore_file(&self, file: &Path, stop: u64) -> anyhow::Result<()> {
        self.restore_to(
            &["-dest-type=sqlite".to_owned(), format!("-dest-path={}", file.display())],
            stop,
        )
    }

    fn restore_to(&self, destination: &[String], stop: u64) -> anyhow::Result<()> {
        let args = [&[format!("-stop-tso={stop}")], destination].concat();
        let output = self.reparo(None, &args)?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "reparo ended with {}:\n{stderr}", output.status);
        Ok(())
    }
}

/// Starts a pump, and waits until it listens.
pub(crate) fn start_pump(
    program: &Path,
    pd_url: &str,
    port: u16,
    data_dir: &Path,
    flags: &[String],
) -> anyhow::Result<Process> {
    let flags = Vec::from_iter(flags.iter().map(String::as_str));
    let pump = Launch::with_pd(program, pd_url, data_dir).port(port);
    let mut process = pump.flags(&["-fake-binlog-interval=1"]).flags(&flags).start(&[])?;
    process.wait_for_port(port, START_TIMEOUT)?;
    Ok(process)
}

/// The drainer's checkpoint, read as users' scripts read it.
pub fn checkpoint(target: &SqlClient) -> Option<u64> {
    commit_ts_of(&target.sql("SELECT checkPoint FROM tidb_binlog.checkpoint").ok()?)
}

/// The commit_ts in the text of a checkpoint.
pub fn commit_ts_of(text: &str) -> Option<u64> {
    let digits = text.split_once("\"commitTS\":")?.1;
    digits.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

fn read_savepoint(folder: &Path) -> Option<u64> {
    let text = fs::read_to_string(folder.join("drainer-file/savepoint")).ok()?;
    text.lines().find_map(|line| line.strip_prefix("commitTS = ")?.parse().ok())
}

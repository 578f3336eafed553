//! A drainer with `-source`, and the `binlogctl` that gives it orders.
#![expect(clippy::missing_errors_doc, reason = "every function fails if a program does")]

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use serde_json::Value;
use tempfile::TempDir;

use crate::process::{Process, free_port, wait_until};
use crate::sql_client::SqlClient;

const PATIENCE: Duration = Duration::from_secs(180);

/// Dropping it stops the drainer.
#[derive(Debug)]
pub struct Replica {
    /// The section `[syncer]` for the next start.
    pub syncer: String,
    /// The value of `-source` for the next start.
    pub source: String,
    process: Option<Process>,
    drainer: PathBuf,
    pd_url: String,
    port: u16,
    folder: TempDir,
}

impl Replica {
    /// Prepares the program `drainer`. Without a server, the destination is the SQLite file
    /// [`Replica::file`].
    pub fn new(
        drainer: &Path,
        pd_url: &str,
        source: &str,
        server: Option<SqlClient>,
    ) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let port = free_port();
        let source = source.to_owned();
        let drainer = drainer.to_owned();
        let pd_url = pd_url.to_owned();
        let mut replica =
            Replica { syncer: String::new(), source, process: None, drainer, pd_url, port, folder };
        replica.syncer = match server {
            Some(server) => {
                format!("to = {{ host = '127.0.0.1', port = {}, user = 'root' }}\n", server.port())
            }
            None => format!("db-type = 'sqlite'\nto.path = '{}'\n", replica.file().display()),
        };
        Ok(replica)
    }

    /// The SQLite file.
    pub fn file(&self) -> PathBuf {
        self.folder.path().join("replica.db")
    }

    fn cluster_flags(&self) -> [String; 2] {
        [format!("-pd-urls={}", self.pd_url), format!("-node-id=replica-{}", self.port)]
    }

    /// Kills the drainer, like a crash.
    pub fn kill9(&mut self) {
        self.process.iter_mut().for_each(Process::kill9);
    }

    /// Kills the drainer if it runs, and starts it with these flags. Does not wait for it.
    pub fn launch(&mut self, flags: &[&str]) -> anyhow::Result<&mut Process> {
        self.kill9();
        let [config, data] = ["drainer.toml", "data"]
            .map(|name| self.folder.path().join(name).display().to_string());
        std::fs::write(&config, format!("[syncer]\n{}", self.syncer))?;
        let address = format!("127.0.0.1:{}", self.port);
        let [pd, id] = self.cluster_flags();
        let own = [
            &pd,
            &id,
            "-addr",
            &address,
            "-config",
            &config,
            "-data-dir",
            &data,
            "-source",
            &self.source,
        ];
        Ok(self.process.insert(Process::start(&self.drainer, [&own, flags].concat())?))
    }

    /// Like [`Replica::launch`], and waits until the replication runs and a first copy has ended.
    pub fn start(&mut self, flags: &[&str]) -> anyhow::Result<()> {
        self.launch(flags)?.wait_for_output("replicating", PATIENCE)?;
        // Releases before 0.5.0 call it the first copy.
        let log = self.log();
        if log.contains("the initial load is complete")
            || log.contains("the first copy is complete")
        {
            self.wait_for_status(|status| status["FirstCopy"].is_null())?;
        }
        Ok(())
    }

    /// Expects that the drainer does not start, and says `why`.
    pub fn expect_refusal(&mut self, flags: &[&str], why: &str) -> anyhow::Result<()> {
        let process = self.launch(flags)?;
        ensure!(process.wait(PATIENCE)?.code() == Some(1), "{}", process.output());
        ensure!(
            wait_until(Duration::from_secs(5), || process.output().contains(why)),
            "{}",
            process.output()
        );
        Ok(())
    }

    /// The log of the last start.
    pub fn log(&self) -> String {
        self.process.as_ref().map(Process::output).unwrap_or_default()
    }

    /// Waits until the drainer has logged `text`.
    pub fn wait_for(&mut self, text: &str) -> anyhow::Result<()> {
        self.process.as_mut().context("no drainer runs")?.wait_for_output(text, PATIENCE)
    }

    /// Starts `binlogctl` with these words. Does not wait for it.
    pub fn launch_ctl(&self, words: &str) -> anyhow::Result<Process> {
        let flags = words.split(' ').map(str::to_owned).chain(self.cluster_flags());
        Process::start(self.drainer.with_file_name("binlogctl"), flags)
    }

    /// Runs `binlogctl` with these words, and expects an exit code. Returns its standard output.
    pub fn ctl(&self, words: &str, code: i32) -> anyhow::Result<String> {
        let mut command = Command::new(self.drainer.with_file_name("binlogctl"));
        let output = command.args(words.split(' ')).args(self.cluster_flags()).output()?;
        let text = String::from_utf8(output.stdout)?;
        ensure!(
            output.status.code() == Some(code),
            "{}\nbinlogctl {words}: {}\n{text}",
            self.log(),
            output.status
        );
        Ok(text)
    }

    /// Sends an HTTP request to the drainer, and returns the answer.
    pub fn http(&self, method: &str, path: &str) -> anyhow::Result<String> {
        let url = format!("http://127.0.0.1:{}{path}", self.port);
        let output =
            Command::new("curl").args(["-fsS", "--max-time", "60", "-X", method, &url]).output()?;
        ensure!(output.status.success(), "{}\n{output:?}", self.log());
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Waits until `GET /status` is as wanted.
    pub fn wait_for_status(&self, is_wanted: impl Fn(&Value) -> bool) -> anyhow::Result<()> {
        let status = || anyhow::Ok(serde_json::from_str::<Value>(&self.http("GET", "/status")?)?);
        let mut last = status();
        let has_ended = wait_until(PATIENCE, || {
            last = status();
            last.as_ref().map_or(true, &is_wanted)
        });
        let last = last?;
        ensure!(has_ended, "{}\n{last}", self.log());
        Ok(())
    }

    /// Waits until the replication has passed `position`, no table is in doubt, and no copy or
    /// comparison is open.
    pub fn wait_for_repairs(&self, position: binlog_types::Ts) -> anyhow::Result<()> {
        self.wait_for_status(|status| {
            let is_done = |table: &Value| {
                table["awaits_copy"] == false && table["awaits_comparison"].is_null()
            };
            status["LastTS"].as_u64() >= Some(position.raw())
                && status["FirstCopy"].is_null()
                && status["TablesInDoubt"][0].is_null()
                && status["Tables"].as_array().is_some_and(|tables| tables.iter().all(is_done))
        })
    }
}

impl Drop for Replica {
    /// A new pump would wait for a drainer that was killed.
    fn drop(&mut self) {
        if let Some(process) = &mut self.process
            && process.is_running()
        {
            let _ = process.stop(Duration::from_secs(30));
        }
    }
}

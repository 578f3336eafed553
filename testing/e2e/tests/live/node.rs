//! A pump or a drainer that a test can kill and start again.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;
use binlog_e2e::program;
use binlog_testkit::{Process, free_port};
use tempfile::TempDir;

use crate::site::PATIENCE;

pub(crate) struct Node {
    pub(crate) process: Process,
    name: &'static str,
    flags: Vec<String>,
    port: u16,
    folder: TempDir,
}

impl Node {
    /// Starts the program `name` with a new address and data directory. `config` is the text of its
    /// configuration file.
    pub(crate) fn start(name: &'static str, pd_url: &str, config: &str) -> anyhow::Result<Self> {
        Self::start_from(&program(name).with_file_name(""), name, pd_url, config)
    }

    /// Like [`Node::start`], with the programs in `dir`. A restart takes today's.
    pub(crate) fn start_from(
        dir: &Path,
        name: &'static str,
        pd_url: &str,
        config: &str,
    ) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let port = free_port();
        let file = folder.path().join("config.toml");
        std::fs::write(&file, config)?;
        let flags = vec![
            format!("-addr=127.0.0.1:{port}"),
            format!("-node-id={name}-{port}"),
            format!("-pd-urls={pd_url}"),
            format!("-data-dir={}", folder.path().join("data").display()),
            format!("-config={}", file.display()),
        ];
        let process = launch(&dir.join(name), &flags, port)?;
        Ok(Node { process, name, flags, port, folder })
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    pub(crate) fn id(&self) -> String {
        format!("{}-{}", self.name, self.port)
    }

    pub(crate) fn data_dir(&self) -> PathBuf {
        self.folder.path().join("data")
    }

    /// Reads a path of the node's HTTP server.
    pub(crate) fn get(&self, path: &str) -> anyhow::Result<String> {
        let url = format!("http://127.0.0.1:{}/{path}", self.port);
        let answer = Command::new("curl").args(["-fsS", "--max-time", "60", &url]).output()?;
        ensure!(answer.status.success(), "{url}: {}", String::from_utf8_lossy(&answer.stderr));
        Ok(String::from_utf8(answer.stdout)?)
    }

    /// The tables that a drainer names as in doubt, as `database.table` in lower case, and its
    /// reasons.
    pub(crate) fn tables_in_doubt(&self) -> anyhow::Result<BTreeMap<String, String>> {
        let status: serde_json::Value = serde_json::from_str(&self.get("status")?)?;
        let text = |value: &serde_json::Value| value.as_str().unwrap_or_default().to_owned();
        let doubts = status["TablesInDoubt"].as_array().into_iter().flatten();
        Ok(doubts
            .map(|doubt| (text(&doubt["table"]).to_lowercase(), text(&doubt["reason"])))
            .collect())
    }

    /// Starts the node with its existing data. If it runs, it is killed first.
    pub(crate) fn restart(&mut self) -> anyhow::Result<()> {
        self.restart_from(&program(self.name).with_file_name(""))
    }

    /// Like [`Node::restart`], with the programs in `dir`.
    pub(crate) fn restart_from(&mut self, dir: &Path) -> anyhow::Result<()> {
        self.process.kill9();
        self.process = launch(&dir.join(self.name), &self.flags, self.port)?;
        Ok(())
    }

    /// Like [`Node::restart`], with another configuration file.
    pub(crate) fn restart_with(&mut self, config: &str) -> anyhow::Result<()> {
        std::fs::write(self.folder.path().join("config.toml"), config)?;
        self.restart()
    }

    pub(crate) fn ensure_running(&mut self) -> anyhow::Result<()> {
        ensure!(
            self.process.is_running(),
            "the {} has ended:\n{}",
            self.name,
            self.process.output()
        );
        Ok(())
    }
}

impl Drop for Node {
    /// A new pump would wait for a drainer that was killed. One that was stopped is paused.
    fn drop(&mut self) {
        if self.process.is_running() {
            let _ = self.process.stop(Duration::from_secs(30));
        }
    }
}

fn launch(program: &Path, flags: &[String], port: u16) -> anyhow::Result<Process> {
    let mut process = Process::start_with_env(program, flags, &[("TZ", "UTC")])?;
    process.wait_for_port(port, PATIENCE)?;
    if program.ends_with("pump") {
        process.wait_for_output("pump is online", PATIENCE)?;
    }
    Ok(process)
}

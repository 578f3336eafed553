//! A pump that keeps its name, its port and its data when it starts again.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::{Process, free_port};
use tempfile::TempDir;

use crate::system::{START_TIMEOUT, start_pump};

#[derive(Debug)]
pub(super) struct Pump {
    process: Option<Process>,
    pub(super) port: u16,
    flags: Vec<String>,
    dir: TempDir,
}

impl Pump {
    pub(super) fn new(flags: &[&str]) -> Result<Self> {
        let flags = flags.iter().map(ToString::to_string).collect();
        Ok(Pump { process: None, port: free_port(), flags, dir: tempfile::tempdir()? })
    }

    pub(super) fn host(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Starts `program`, and waits until it is online.
    pub(super) fn start(&mut self, program: &Path, pd_url: &str) -> Result<()> {
        let process = start_pump(program, pd_url, self.port, self.dir.path(), &self.flags)?;
        self.process.insert(process).wait_for_output("pump is online", START_TIMEOUT)
    }

    /// Kills the process, like a crash.
    pub(super) fn kill9(&mut self) -> Result<()> {
        self.process.take().context("the pump does not run")?.kill9();
        Ok(())
    }

    /// What the running process has logged.
    pub(super) fn log(&self) -> String {
        self.process.as_ref().map(Process::output).unwrap_or_default()
    }

    /// Sends SIGTERM, and waits for the end.
    pub(super) fn stop(&mut self) -> Result<()> {
        let mut process = self.process.take().context("the pump does not run")?;
        ensure!(process.stop(START_TIMEOUT)?.success(), "{}", process.output());
        Ok(())
    }
}

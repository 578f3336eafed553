//! A drainer on a machine of its own, whose programs can be replaced.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use anyhow::{Context as _, Result};
use binlog_testkit::Replica;
use binlog_types::Ts;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::release::Release;

pub(super) const FROM_ZERO: &str = "-initial-commit-ts=0";

pub(super) struct Drainer {
    pub(super) replica: Replica,
    flags: Vec<String>,
    pid: Option<Pid>,
    /// Has links to the installed programs.
    programs: TempDir,
}

impl Drainer {
    /// `prepare` gets the path of the program. The drainer has the same flags in both releases.
    pub(super) fn new(
        flags: &[&str],
        prepare: impl FnOnce(&Path) -> Result<Replica>,
    ) -> Result<Self> {
        let programs = tempfile::tempdir()?;
        let replica = prepare(&programs.path().join("drainer"))?;
        let flags = flags.iter().chain(&["-detect-interval=1"]).map(|flag| (*flag).to_owned());
        Ok(Drainer { replica, flags: flags.collect(), pid: None, programs })
    }

    /// Installs a release, and starts it. Does not wait for it.
    pub(super) fn launch(&mut self, release: Release) -> Result<()> {
        for name in ["drainer", "binlogctl"] {
            let link = self.programs.path().join(name);
            if link.exists() {
                fs::remove_file(&link)?;
            }
            symlink(release.program(name), link)?;
        }
        let flags = Vec::from_iter(self.flags.iter().map(String::as_str));
        self.pid = Pid::from_raw(self.replica.launch(&flags)?.pid().try_into()?);
        Ok(())
    }

    /// Like [`Drainer::launch`], and waits until the drainer replicates.
    pub(super) fn start(&mut self, release: Release) -> Result<()> {
        self.launch(release)?;
        self.replica.wait_for("replicating")
    }

    /// Stops the drainer as a service manager does.
    pub(super) fn stop(&mut self) -> Result<()> {
        kill_process(self.pid.take().context("the drainer does not run")?, Signal::TERM)?;
        self.replica.wait_for("drainer has stopped")
    }

    pub(super) fn upgrade(&mut self) -> Result<()> {
        self.stop()?;
        self.start(Release::Today)
    }

    pub(super) fn wait_for(&self, position: Ts) -> Result<()> {
        self.replica.wait_for_status(|status| status["LastTS"].as_u64() >= Some(position.raw()))
    }
}

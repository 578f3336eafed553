//! Runs the drainer as a separate process, so that two builds can write the same binlog.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::ensure;
use binlog_testkit::{Process, free_port};
use binlog_types::CommitTs;
use tempfile::TempDir;

use crate::drain::site::{PHASE_LIMIT, Site};
use crate::process::{Meter, Usage};

pub(super) const FILE: &str = "tidb-bin.000001";

/// A drainer that has written all binlogs, and serves them. Dropping it stops it.
pub(super) struct Written {
    _process: Process,
    _dir: TempDir,
    pub(super) port: u16,
    pub(super) usage: Usage,
}

/// A pump that has all binlogs through `end`, and a directory for the drainers' files.
pub(super) struct Backlog<'a> {
    pub(super) site: &'a Site,
    pub(super) end: CommitTs,
    pub(super) dir: &'a Path,
}

impl Backlog<'_> {
    pub(super) fn write_with(&self, program: &Path) -> anyhow::Result<Written> {
        let dir = tempfile::tempdir_in(self.dir)?;
        let config = dir.path().join("drainer.toml");
        std::fs::write(&config, "[syncer.to]\nuser = 'repl'\npassword = 'secret'")?;
        let data = dir.path().join("data");
        let port = free_port();
        let flags = [
            format!("-config={}", config.display()),
            format!("-cluster-dir={}", self.site.cluster_dir().display()),
            format!("-data-dir={}", data.display()),
            format!("-node-id=drainer-{port}"),
            format!("-addr=127.0.0.1:{}", free_port()),
            format!("-mysql-addr=127.0.0.1:{port}"),
            "-dest-db-type=mysql-binlog".to_owned(),
            "-initial-commit-ts=0".to_owned(),
        ];
        let mut process = Process::start(program, flags)?;
        let file = data.join(FILE);
        wait(&mut process, || file.exists())?;
        let meter = Meter::start(Some(process.pid()))?;
        wait(&mut process, || last_xid(&file) == Some(self.end.raw()))?;
        File::open(file)?.sync_data()?;
        Ok(Written { usage: meter.usage()?, _process: process, _dir: dir, port })
    }
}

fn wait(process: &mut Process, is_done: impl Fn() -> bool) -> anyhow::Result<()> {
    let begun = Instant::now();
    while !is_done() {
        ensure!(process.is_running() && begun.elapsed() < PHASE_LIMIT, "{}", process.output());
        std::thread::sleep(Duration::from_millis(1));
    }
    Ok(())
}

/// A transaction ends with its commit_ts and a checksum of four bytes.
fn last_xid(path: &Path) -> Option<u64> {
    let file = File::open(path).ok()?;
    let mut xid = [0; 8];
    file.read_exact_at(&mut xid, file.metadata().ok()?.len().checked_sub(12)?).ok()?;
    Some(u64::from_le_bytes(xid))
}

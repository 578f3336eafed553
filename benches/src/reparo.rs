//! Runs and measures the reparo binary of the same build.

use std::io::{Seek as _, read_to_string};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, ensure};

use crate::process::{self, Meter, Usage};

const POLL: Duration = Duration::from_millis(20);

/// Begins a command line, such as `reparo undo`.
pub(crate) fn command(name: &str) -> anyhow::Result<Command> {
    Ok(command_of(&path()?, name))
}

pub(crate) fn path() -> anyhow::Result<PathBuf> {
    Ok(std::env::current_exe()?.with_file_name("reparo"))
}

/// Like [`command`], for any build.
pub(crate) fn command_of(program: &Path, name: &str) -> Command {
    let mut command = Command::new(program);
    command.args([name, "-L", "error"]).stdin(Stdio::null());
    command
}

/// Runs a command that must succeed, and returns what it used.
pub(crate) async fn measure(command: &mut Command) -> anyhow::Result<Usage> {
    // A pipe would block a long report, because nobody reads it before the end.
    let mut messages = tempfile::tempfile()?;
    command.stdout(messages.try_clone()?).stderr(messages.try_clone()?);
    let child = command.spawn().context("start reparo, which `./dev build` builds")?;
    let mut child = KilledOnDrop(child);
    let usage = usage_at_end(child.0.id()).await;
    let status = child.0.wait()?;
    messages.rewind()?;
    ensure!(status.success(), "{command:?} ended with {status}: {}", read_to_string(messages)?);
    usage
}

struct KilledOnDrop(Child);

impl Drop for KilledOnDrop {
    fn drop(&mut self) {
        // Neither does anything if the process has ended.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

async fn usage_at_end(pid: u32) -> anyhow::Result<Usage> {
    let meter = Meter::start(Some(pid))?;
    let mut peak = 0;
    loop {
        let has_ended = process::has_ended(pid)?;
        let usage = meter.usage()?;
        // A process that has exited no longer reports its peak memory.
        peak = usage.peak.max(peak);
        if has_ended {
            return Ok(Usage { peak, ..usage });
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Adds up the binlogs that all passes have read, from a log of the level `debug`.
pub(crate) fn read_bytes_in(log: &str) -> anyhow::Result<u64> {
    let passes = log.split("read_bytes=").skip(1);
    let numbers = passes.filter_map(|rest| rest.split(|c: char| !c.is_ascii_digit()).next());
    let read_bytes = numbers.map(str::parse::<u64>).sum::<Result<u64, _>>()?;
    ensure!(read_bytes > 0, "reparo does not say what it has read: {log}");
    Ok(read_bytes)
}

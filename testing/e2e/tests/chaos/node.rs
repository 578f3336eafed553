//! A pump, a drainer or reparo, in its network namespace. All its runs write to one log.

use std::fs::{File, OpenOptions};
use std::io::{Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus, Stdio};
use std::time::Instant;

use anyhow::{Context as _, bail, ensure};
use binlog_e2e::program;
use rustix::process::{Pid, Signal, kill_process};

use crate::part::Part;
use crate::{network, reasons};

pub(crate) struct Node {
    part: Part,
    program: &'static str,
    pub(crate) args: Vec<String>,
    pub(crate) env: Vec<(String, String)>,
    log: PathBuf,
    /// Where the last run begins in the log.
    log_offset: u64,
    child: Option<Child>,
    pub(crate) started_at: Option<Instant>,
}

/// How a program has ended by itself.
pub(crate) enum End {
    Success,
    Documented(&'static str),
}

impl Node {
    pub(crate) fn new(part: Part, program: &'static str, args: Vec<String>, folder: &Path) -> Self {
        Node {
            part,
            program,
            args,
            env: Vec::new(),
            log: folder.join(format!("{part}.log")),
            log_offset: 0,
            child: None,
            started_at: None,
        }
    }

    pub(crate) fn start(&mut self) -> anyhow::Result<()> {
        let mut log = OpenOptions::new().create(true).append(true).open(&self.log)?;
        writeln!(log, "---- {} {}", self.program, self.args.join(" "))?;
        self.log_offset = log.metadata()?.len();
        self.started_at = Some(Instant::now());
        let mut command = network::enter(self.part);
        command.arg(program(self.program)).args(&self.args).env("TZ", "UTC").envs(self.env.clone());
        self.child =
            Some(command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?);
        Ok(())
    }

    /// Whether it was started, and nobody has seen its end yet.
    pub(crate) fn is_started(&self) -> bool {
        self.child.is_some()
    }

    pub(crate) fn is_running(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(None)))
    }

    pub(crate) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        Ok(kill_process(Pid::from_child(self.child.as_ref().context("no process")?), signal)?)
    }

    pub(crate) fn kill(&mut self) -> anyhow::Result<()> {
        if let Some(mut child) = self.child.take() {
            child.kill()?;
            child.wait()?;
        }
        self.output().map(drop)
    }

    /// The exit status, once, if the process has ended.
    pub(crate) fn take_status(&mut self) -> anyhow::Result<Option<ExitStatus>> {
        let status = self.child.as_mut().map(Child::try_wait).transpose()?.flatten();
        self.child.take_if(|_| status.is_some());
        Ok(status)
    }

    /// Fails unless the last run has ended with success, or with one of the [`reasons`].
    pub(crate) fn explain(&self, status: ExitStatus) -> anyhow::Result<End> {
        let output = self.output()?;
        if status.success() {
            return Ok(End::Success);
        }
        match reasons::find(self.program, &last_lines(&output, 1))
            .filter(|_| status.code().is_some())
        {
            Some(reason) => Ok(End::Documented(reason)),
            None => {
                bail!("{} has ended by itself ({status}):\n{}", self.part, last_lines(&output, 10))
            }
        }
    }

    /// The output of the last run. Fails if a thread has panicked, because the program may survive
    /// that.
    pub(crate) fn output(&self) -> anyhow::Result<String> {
        let mut log = File::open(&self.log)?;
        let mut bytes = Vec::new();
        log.seek(SeekFrom::Start(self.log_offset))?;
        log.read_to_end(&mut bytes)?;
        let output = String::from_utf8_lossy(&bytes).into_owned();
        ensure!(
            !output.contains("panicked at"),
            "{} has panicked; see {}",
            self.part,
            self.log.display()
        );
        Ok(output)
    }
}

pub(crate) fn last_lines(text: &str, count: usize) -> String {
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}

//! The child processes of the playground.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail};
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};

const STOP_TIMEOUT: Duration = Duration::from_secs(15);
/// How many lines from the end of a program's log are shown if the program fails.
const LOG_TAIL: usize = 15;

/// A running program.
#[derive(Debug)]
struct Node {
    name: String,
    child: Child,
    log: PathBuf,
}

/// All running programs, in the order in which they were started. Dropping this kills them.
#[derive(Debug, Default)]
pub(crate) struct Nodes(Vec<Node>);

impl Nodes {
    /// Starts `executable` in `dir`. Its output goes to `NAME.log` there. Returns its process id.
    pub(crate) fn start(
        &mut self,
        name: &str,
        executable: &Path,
        args: &[&str],
        dir: &Path,
    ) -> anyhow::Result<u32> {
        let log = dir.join(format!("{name}.log"));
        let out = File::create(&log).with_context(|| format!("create {}", log.display()))?;
        let err = out.try_clone()?;
        let child = Command::new(executable)
            .args(args)
            .current_dir(dir)
            .stdin(Stdio::null())
            .stdout(out)
            .stderr(err)
            // Use a separate process group, so that Ctrl-C reaches only the playground. It then
            // stops the children in order.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("start {}", executable.display()))?;
        let id = child.id().context("a new process has no id")?;
        self.0.push(Node { name: name.to_owned(), child, log });
        Ok(id)
    }

    /// Fails if a program has ended.
    pub(crate) fn ensure_running(&mut self) -> anyhow::Result<()> {
        for node in &mut self.0 {
            if let Some(status) = node.child.try_wait()? {
                bail!("{} ended with {status}; its log ends with:\n{}", node.name, tail(&node.log));
            }
        }
        Ok(())
    }

    /// Stops all programs, the last one first, and waits for each.
    pub(crate) async fn stop(&mut self) {
        while let Some(mut node) = self.0.pop() {
            let is_signalled = node
                .child
                .id()
                .and_then(pid)
                .is_some_and(|pid| kill_process(pid, Signal::TERM).is_ok());
            if is_signalled && tokio::time::timeout(STOP_TIMEOUT, node.child.wait()).await.is_ok() {
                continue;
            }
            let _ = node.child.kill().await;
        }
    }

    /// Leaves all programs running, and returns their process ids.
    pub(crate) fn detach(&mut self) -> Vec<u32> {
        let mut ids = Vec::new();
        for node in self.0.drain(..) {
            ids.extend(node.child.id());
            // Dropping the child would kill the process.
            std::mem::forget(node.child);
        }
        ids
    }
}

fn pid(id: u32) -> Option<Pid> {
    Pid::from_raw(i32::try_from(id).ok()?)
}

fn tail(path: &Path) -> String {
    let Ok(bytes) = fs::read(path) else { return format!("({} is unreadable)", path.display()) };
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(LOG_TAIL)..].join("\n")
}

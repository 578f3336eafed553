//! Runs child processes. Prints their output if the test fails.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::panic_text;

/// These ports are below those that Linux assigns to outgoing connections. No connection can take
/// such a port before the program listens on it.
const PORTS: std::ops::Range<u16> = 10_000..32_000;

/// Returns a free port of 127.0.0.1. No test process gets it again until this one ends, because
/// programs start to listen some time later, and restart with the same port.
///
/// # Panics
/// When there is no free port.
pub fn free_port() -> u16 {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    // Start at another port in each test process.
    let begin = std::process::id() as usize * 97;
    let mut candidates = std::iter::repeat_with(|| {
        PORTS.start + ((begin + NEXT.fetch_add(1, Ordering::Relaxed)) % PORTS.len()) as u16
    });
    // The UDP port with the same number is the reservation. No program of the tests uses UDP.
    let reserve = |port: &u16| {
        let reservation = UdpSocket::bind((Ipv4Addr::LOCALHOST, *port));
        reservation
            .and_then(|socket| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).map(|_| socket))
            .map(std::mem::forget)
            .is_ok()
    };
    candidates.by_ref().take(PORTS.len()).find(reserve).expect("no free port")
}

/// Waits until a program listens on a port of 127.0.0.1. Returns false after `limit`.
pub fn wait_for_port(port: u16, limit: Duration) -> bool {
    wait_until(limit, || TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok())
}

/// Waits until `done` returns true. Returns false after `limit`.
pub fn wait_until(limit: Duration, mut done: impl FnMut() -> bool) -> bool {
    let start = Instant::now();
    loop {
        if done() {
            return true;
        }
        if start.elapsed() >= limit {
            return false;
        }
        sleep(Duration::from_millis(20));
    }
}

/// Like [`wait_until`], in an async test.
///
/// # Panics
/// With the text `failure`, after 40 seconds.
pub async fn eventually(failure: &str, mut done: impl AsyncFnMut() -> bool) {
    let start = Instant::now();
    while !done().await {
        assert!(start.elapsed() < Duration::from_secs(40), "{failure}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// A running program. Dropping it kills the process. If the test panics, its output is printed.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: Child,
    folder: TempDir,
}

impl Process {
    /// Starts a program in a new, empty working directory.
    ///
    /// # Errors
    /// When the program cannot be started.
    pub fn start<S: AsRef<OsStr>>(
        program: impl AsRef<Path>,
        args: impl IntoIterator<Item = S>,
    ) -> anyhow::Result<Self> {
        Self::start_with_env(program, args, &[])
    }

    /// Like [`Self::start`], with additional environment variables.
    ///
    /// # Errors
    /// When the program cannot be started.
    pub fn start_with_env<S: AsRef<OsStr>>(
        program: impl AsRef<Path>,
        args: impl IntoIterator<Item = S>,
        env: &[(&str, &str)],
    ) -> anyhow::Result<Self> {
        panic_text::remember();
        let program = program.as_ref();
        let folder = tempfile::tempdir()?;
        let output = File::create(folder.path().join("output"))?;
        let child = Command::new(program)
            .args(args)
            .envs(env.iter().copied())
            .current_dir(folder.path())
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output)
            .spawn()
            .with_context(|| program.display().to_string())?;
        let name = program.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Ok(Process { name, child, folder })
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The output so far, from standard output and standard error.
    pub fn output(&self) -> String {
        let bytes = fs::read(self.folder.path().join("output")).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Waits until the output contains `text`.
    ///
    /// # Errors
    /// After `limit`, or when the program ends before.
    pub fn wait_for_output(&mut self, text: &str, limit: Duration) -> anyhow::Result<()> {
        self.wait_for(limit, &format!("{text:?} in its output"), |process| {
            process.output().contains(text)
        })
    }

    /// Waits until the program listens on a port of 127.0.0.1.
    ///
    /// # Errors
    /// After `limit`, or when the program ends before.
    pub fn wait_for_port(&mut self, port: u16, limit: Duration) -> anyhow::Result<()> {
        self.wait_for(limit, &format!("port {port}"), |_| {
            TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok()
        })
    }

    /// Waits until `done` returns true. `what` describes the condition in errors.
    ///
    /// # Errors
    /// After `limit`, or when the program ends before.
    pub fn wait_for(
        &mut self,
        limit: Duration,
        what: &str,
        done: impl Fn(&Self) -> bool,
    ) -> anyhow::Result<()> {
        let start = Instant::now();
        loop {
            let ended = self.child.try_wait()?;
            if done(self) {
                return Ok(());
            }
            if let Some(status) = ended {
                bail!("{} ended ({status}) before {what}:\n{}", self.name, self.output());
            }
            ensure!(
                start.elapsed() < limit,
                "{}: no {what} within {limit:?}:\n{}",
                self.name,
                self.output()
            );
            sleep(Duration::from_millis(20));
        }
    }

    /// Whether the program is running.
    pub fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Kills the process, like a crash, and waits for its end.
    pub fn kill9(&mut self) {
        // The program may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Sends SIGTERM and waits until the program ends.
    ///
    /// # Errors
    /// When it does not end within `limit`.
    pub fn stop(&mut self, limit: Duration) -> anyhow::Result<ExitStatus> {
        self.signal(Signal::TERM)?;
        self.wait(limit)
    }

    /// Sends a signal.
    ///
    /// # Errors
    /// When the program has ended.
    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }

    /// Waits until the program ends by itself.
    ///
    /// # Errors
    /// When it does not end within `limit`.
    pub fn wait(&mut self, limit: Duration) -> anyhow::Result<ExitStatus> {
        let start = Instant::now();
        loop {
            if let Some(status) = self.child.try_wait()? {
                return Ok(status);
            }
            ensure!(
                start.elapsed() < limit,
                "{} did not end within {limit:?}:\n{}",
                self.name,
                self.output()
            );
            sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for Process {
    #[expect(clippy::print_stderr, reason = "the test harness shows it when the test failed")]
    fn drop(&mut self) {
        self.kill9();
        if std::thread::panicking() {
            eprintln!("---- output of {} ----\n{}---- end ----", self.name, self.output());
            // CI shows only the end of a long output.
            eprintln!("The test has {}", panic_text::last());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(10);

    #[test]
    fn output_and_exit_code_are_returned() {
        let mut shell =
            Process::start("/bin/sh", ["-c", "echo one; echo two >&2; exit 3"]).unwrap();
        assert_eq!(shell.wait(LIMIT).unwrap().code(), Some(3));
        assert_eq!(shell.output(), "one\ntwo\n");
        assert!(shell.wait_for_output("three", LIMIT).unwrap_err().to_string().contains("ended"));
    }

    #[test]
    fn sigterm_lets_a_program_finish_and_sigkill_does_not() {
        let script = "trap 'echo bye; exit 0' TERM; echo up; while :; do sleep 0.02; done";
        let mut shell = Process::start("/bin/sh", ["-c", script]).unwrap();
        shell.wait_for_output("up", LIMIT).unwrap();
        assert!(shell.stop(LIMIT).unwrap().success());
        assert!(shell.output().ends_with("bye\n"));

        let mut shell = Process::start("/bin/sh", ["-c", script]).unwrap();
        shell.wait_for_output("up", LIMIT).unwrap();
        shell.kill9();
        assert!(!shell.is_running() && !shell.output().contains("bye"));
    }
}

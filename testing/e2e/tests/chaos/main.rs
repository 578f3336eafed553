//! `./dev chaos`: runs a cluster under load, and breaks its parts and its network at random.
//! docs/design/chaos.md describes it.
//!
//! ```text
//! run            rounds of faults; the source and the restores go on meanwhile
//!   ├─ options   the flags
//!   ├─ plan      the faults of a seed
//!   ├─ faults    begins and ends a fault
//!   ├─ checks    compares pumps, destination and restores with the source
//!   ├─ cluster   all parts
//!   │   ├─ node      a pump, a drainer or reparo; reasons: why it may end
//!   │   ├─ disks     disks that can fail
//!   │   └─ network   namespaces and partitions; relay: delays and broken connections
//!   └─ journal   progress and report
//! ```

#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a program that shows progress and a report"
)]

mod checks;
mod cluster;
mod disks;
mod faults;
mod journal;
mod network;
mod node;
mod options;
mod part;
mod plan;
mod reasons;
mod relay;
mod run;

use std::env;
use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::{Context as _, ensure};
use clap::Parser as _;
use libtest_mimic::{Arguments, Failed, Trial};

use crate::options::Options;

const TEST_NAME: &str = "chaos::nothing_is_lost_whatever_fails";
/// The directory of the run. It is set only inside the namespaces.
const FOLDER_VARIABLE: &str = "BINLOG_CHAOS_FOLDER";

/// `./dev chaos` passes `run` and the flags. Other arguments come from a test runner.
fn main() -> ExitCode {
    if env::args().nth(1).is_none_or(|word| word != "run") {
        // It needs servers and Linux namespaces.
        let trial = Trial::test(TEST_NAME, as_test).with_ignored_flag(true);
        return libtest_mimic::run(&Arguments::from_args(), vec![trial]).exit_code();
    }
    let options = Options::parse_from(env::args().skip(1));
    let passed = match env::var_os(FOLDER_VARIABLE) {
        Some(folder) => run::run(options, Path::new(&folder)),
        None => nothing_is_lost_whatever_fails(&options),
    };
    match passed {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("chaos cannot run: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn as_test() -> Result<(), Failed> {
    let length =
        if env::var_os("BINLOG_TEST_LONG").is_some() { "--kills=1000" } else { "--minutes=1" };
    match nothing_is_lost_whatever_fails(&Options::parse_from(["run", length])) {
        Ok(true) => Ok(()),
        Ok(false) => Err("see the report above".into()),
        Err(error) => Err(format!("chaos cannot run: {error:#}").into()),
    }
}

/// Starts this program again in new namespaces. When it ends, however it ends, Linux removes all
/// its processes, mounts and network devices.
fn nothing_is_lost_whatever_fails(options: &Options) -> anyhow::Result<bool> {
    reasons::check_documentation()?;
    let in_namespaces = |program: &Path| {
        let mut command = Command::new("setpriv");
        command.args([
            "--pdeathsig=KILL",
            "unshare",
            "--net",
            "--pid",
            "--mount-proc",
            "--kill-child",
        ]);
        command
            .args((!rustix::process::geteuid().is_root()).then_some("--map-root-user"))
            .arg(program);
        command
    };
    let probe =
        in_namespaces(Path::new("true")).output().context("start setpriv, of util-linux")?;
    ensure!(
        probe.status.success(),
        "this machine allows no namespaces ({}). Run as root, or allow unprivileged user \
         namespaces",
        String::from_utf8_lossy(&probe.stderr).trim()
    );
    let folder = tempfile::Builder::new().prefix("binlog-chaos-").tempdir()?;
    let mut command = in_namespaces(&env::current_exe()?);
    command
        .arg("run")
        .args(options.flags())
        .env(FOLDER_VARIABLE, folder.path())
        .env("TMPDIR", folder.path());
    // `ip` may be there.
    command.env("PATH", format!("{}:/usr/sbin:/sbin", env::var("PATH").unwrap_or_default()));
    let passed = command.status()?.success();
    if !passed {
        eprintln!(
            "The report, the logs and the data directories are in {}",
            folder.keep().display()
        );
    }
    Ok(passed)
}

//! A network namespace for each node, and partitions between the parts.
//!
//! Each namespace has a veth pair to the namespace of this program, where the relay listens on the
//! addresses of all parts. A partition is a routing rule that drops packets without an answer, on
//! both sides of the relay.

use std::fs;
use std::io::Write as _;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context as _, ensure};

use crate::part::{NODES, Part};

/// The priority of the rule that delivers packets to this namespace. Partitions have lower numbers,
/// and so come first.
const LOCAL_PRIORITY: u32 = 30_000;

pub(crate) fn create() -> anyhow::Result<()> {
    // `ip` keeps the names of namespaces there.
    run(Command::new("mount").args(["-t", "tmpfs", "tmpfs", "/run"]), "")?;
    // Otherwise Linux drops a packet if the way back is cut.
    for devices in ["all", "default"] {
        fs::write(format!("/proc/sys/net/ipv4/conf/{devices}/rp_filter"), "0")?;
    }
    let tidb = *Part::Tidb.address().ip();
    ip(
        &[],
        &format!(
            "link set lo up\n\
         address add {tidb}/32 dev lo\n\
         route add local 10.1.0.0/24 dev lo src {tidb} table local\n\
         rule add priority {LOCAL_PRIORITY} lookup local\n\
         rule delete priority 0\n"
        ),
    )?;
    for part in NODES {
        let n = part as u8;
        ip(
            &[],
            &format!(
                "netns add {part}\n\
             link add name {part} type veth peer name eth0 netns {part}\n\
             address add 10.0.{n}.1/24 dev {part}\n\
             link set {part} up\n"
            ),
        )?;
        ip(
            &["-netns", &part.to_string()],
            &format!(
                "link set lo up\n\
             address add 10.0.{n}.2/24 dev eth0\n\
             link set eth0 up\n\
             route add default via 10.0.{n}.1\n"
            ),
        )?;
    }
    Ok(())
}

/// A command that runs its arguments in the namespace of a node.
pub(crate) fn enter(part: Part) -> Command {
    let mut command = Command::new("nsenter");
    command.arg(format!("--net=/run/netns/{part}"));
    command
}

/// Drops all packets from each sender to its receiver, while `during` runs.
pub(crate) fn cut(
    links: &[(Part, Part)],
    during: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    static PARTITIONS: AtomicU32 = AtomicU32::new(0);
    // Partitions that overlap need rules of their own.
    let priority = 1 + PARTITIONS.fetch_add(1, Ordering::Relaxed) % (LOCAL_PRIORITY - 1);
    let mut ways = Vec::new();
    for (from, to) in links {
        ways.extend(from.own_ip().map(|own| (own, *to.address().ip())));
        ways.extend(to.own_ip().map(|own| (*from.address().ip(), own)));
    }
    let rules = |verb: &str| -> String {
        let rule = |(from, to): &_| {
            format!("rule {verb} priority {priority} from {from} to {to} blackhole\n")
        };
        ways.iter().map(rule).collect()
    };
    ip(&[], &rules("add"))?;
    during()?;
    ip(&[], &rules("delete"))
}

fn ip(flags: &[&str], commands: &str) -> anyhow::Result<()> {
    run(Command::new("ip").args(flags).args(["-batch", "-"]), commands)
}

fn run(command: &mut Command, input: &str) -> anyhow::Result<()> {
    let started = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child =
        started.with_context(|| format!("start {command:?}; ./dev setup test installs it"))?;
    child.stdin.take().context("no standard input")?.write_all(input.as_bytes())?;
    let output = child.wait_with_output()?;
    ensure!(
        output.status.success(),
        "{command:?} fails: {}\n{input}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

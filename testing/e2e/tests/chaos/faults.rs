//! Begins a fault, waits, and ends it.

use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::sync::atomic::Ordering;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use binlog_testkit::wait_until;
use parking_lot::MutexGuard;
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use rustix::process::{Pid, Signal, kill_process};

use crate::cluster::Cluster;
use crate::network;
use crate::node::{End, Node};
use crate::part::{DATABASES, Part};
use crate::plan::{Fault, Kind};

/// PD saves a limit this far above its timestamps in etcd. After a restart, it continues above the
/// limit.
const PD_WINDOW_MILLIS: i64 = 3000;
/// How long a program may take to end after SIGTERM. systemd's default.
const STOP_TIMEOUT: Duration = Duration::from_secs(90);

pub(crate) fn inject(cluster: &Cluster, fault: &Fault) -> anyhow::Result<()> {
    let Fault { kind, part, .. } = *fault;
    let begin = || cluster.journal.fault(fault);
    let last = || {
        begin();
        sleep(fault.length);
    };
    match kind {
        Kind::KillPump | Kind::KillDrainer | Kind::KillReparo => {
            let mut node = running_node(cluster, fault)?;
            node.kill()?;
            cluster.relay.close(part);
            last();
            cluster.start_node(part, &mut node)?;
        }
        Kind::KillPd => {
            let address = cluster.pd.lock();
            cluster.fake.lock().etcd().context("no etcd")?.kill9();
            cluster.relay.close(part);
            cluster.relay.reset(part);
            last();
            cluster.advance_pd(PD_WINDOW_MILLIS);
            cluster.fake.lock().etcd().context("no etcd")?.restart()?;
            cluster.relay.open(part, *address)?;
        }
        Kind::KillMariadb => {
            let mut server = cluster.databases[&part].lock();
            server.kill9();
            cluster.relay.close(part);
            last();
            server.restart()?;
            cluster.relay.open(part, ([127, 0, 0, 1], server.port()).into())?;
        }
        Kind::CrashTidb => {
            begin();
            cluster.tidb.crash();
        }
        Kind::Stop => {
            let mut node = running_node(cluster, fault)?;
            begin();
            stop(cluster, part, &mut node)?;
            sleep(fault.length);
            cluster.start_node(part, &mut node)?;
        }
        Kind::Suspend if DATABASES.contains(&part) => {
            let server = cluster.databases[&part].lock();
            let pid = fs::read_to_string(server.folder().join("pid"))?.trim().parse()?;
            let pid = Pid::from_raw(pid).context("no pid")?;
            kill_process(pid, Signal::STOP)?;
            last();
            kill_process(pid, Signal::CONT)?;
        }
        Kind::Suspend => {
            let node = running_node(cluster, fault)?;
            node.signal(Signal::STOP)?;
            last();
            node.signal(Signal::CONT)?;
        }
        Kind::Partition | Kind::OneWay => network::cut(&fault.links, || {
            last();
            Ok(())
        })?,
        Kind::Delay => cluster.relay.delay(
            &fault.links,
            Duration::from_millis(fault.millis.unsigned_abs()),
            last,
        ),
        Kind::Reset => {
            begin();
            cluster.relay.reset(part);
        }
        Kind::ClockJump => {
            begin();
            cluster.pd_clock.fetch_add(fault.millis, Ordering::Relaxed);
        }
        Kind::ReadOnly => {
            let server = cluster.databases[&part].lock();
            server.sql("SET GLOBAL read_only = 1")?;
            last();
            server.sql("SET GLOBAL read_only = 0")?;
        }
        Kind::SecondDrainer => second_drainer(cluster, fault)?,
        Kind::PowerFailure | Kind::FailingDisk => {
            let disk = cluster.disks.simulated.as_ref().context("no simulated disk")?;
            let mut node = running_node(cluster, fault)?;
            if kind == Kind::FailingDisk {
                disk.fail_syncs("");
            }
            last();
            node.kill()?;
            cluster.relay.close(part);
            disk.lose_power(&mut SmallRng::seed_from_u64(fault.pause.as_nanos() as u64));
            cluster.start_node(part, &mut node)?;
        }
        Kind::SlowDisk => {
            let disk = cluster.disks.simulated.as_ref().context("no simulated disk")?;
            let _node = running_node(cluster, fault)?;
            disk.hang();
            last();
            disk.repair();
        }
        Kind::FullDisk => {
            let disk = cluster.disks.small.as_ref().context("no small disk")?;
            let _node = running_node(cluster, fault)?;
            disk.fill();
            last();
            disk.free();
        }
    }
    Ok(())
}

/// Waits until the node of the fault runs, so that each fault that is counted has hit a process.
fn running_node<'a>(cluster: &'a Cluster, fault: &Fault) -> anyhow::Result<MutexGuard<'a, Node>> {
    loop {
        let mut node = cluster.nodes[&fault.part].lock();
        if node.is_running() {
            return Ok(node);
        }
        drop(node);
        cluster.journal.check()?;
        // Not too often: the fault would always hit the first moment of a restore.
        sleep(Duration::from_millis(50) + fault.length.min(Duration::from_millis(800)));
    }
}

fn stop(cluster: &Cluster, part: Part, node: &mut Node) -> anyhow::Result<()> {
    if node.is_running() {
        node.signal(Signal::TERM)?;
    }
    ensure!(
        wait_until(STOP_TIMEOUT, || !node.is_running()),
        "{part} runs {STOP_TIMEOUT:?} after SIGTERM"
    );
    cluster.relay.close(part);
    let status = node.take_status()?.context("no exit status")?;
    // A program that has only just started does not handle the signal yet.
    if status.signal() != Some(Signal::TERM.as_raw())
        && let End::Documented(reason) = node.explain(status)?
    {
        cluster.journal.end(part, reason);
    }
    Ok(())
}

/// Does what an operator or Kubernetes may do when a drainer seems dead. The first drainer still
/// reaches the pumps and the destination.
fn second_drainer(cluster: &Cluster, fault: &Fault) -> anyhow::Result<()> {
    let part = Part::SecondDrainer;
    let mut node = cluster.nodes[&part].lock();
    network::cut(&fault.links, || {
        cluster.journal.fault(fault);
        // The second drainer waits only for a lease that is about to expire.
        sleep(fault.length / 3);
        cluster.start_node(part, &mut node)?;
        sleep(fault.length * 2 / 3);
        Ok(())
    })?;
    stop(cluster, part, &mut node)
}

//! All parts of the cluster. A fault keeps its part locked while it lasts.

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use binlog_e2e::Tidb;
use binlog_testkit::{FakeCluster, Mariadb, SqlServer, wait_until};
use binlog_types::{SystemClock, Ts};
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::runtime::Runtime;

use crate::disks::Disks;
use crate::journal::Journal;
use crate::network;
use crate::node::{End, Node};
use crate::options::Options;
use crate::part::{DATABASES, PUMPS, Part};
use crate::reasons::{LOST_ROWS, OF_TWO_DRAINERS};
use crate::relay::Relay;

const START_TIMEOUT: Duration = Duration::from_secs(120);
/// The account of drainer and reparo. Unlike root, it cannot write to a read-only server.
pub(crate) const USER: &str = "binlog";

pub(crate) struct Cluster {
    pub(crate) journal: Journal,
    pub(crate) relay: Relay,
    /// PD, etcd and TiKV.
    pub(crate) fake: Arc<Mutex<FakeCluster>>,
    /// Locked while PD is down.
    pub(crate) pd: Mutex<SocketAddr>,
    /// How many milliseconds PD's clock is ahead.
    pub(crate) pd_clock: AtomicI64,
    pub(crate) tidb: Tidb,
    /// Runs the tasks of TiDB.
    pub(crate) runtime: Runtime,
    pub(crate) disks: Disks,
    pub(crate) nodes: BTreeMap<Part, Mutex<Node>>,
    pub(crate) databases: BTreeMap<Part, Mutex<SqlServer>>,
}

impl Cluster {
    /// Starts the servers, the pumps and the drainer.
    pub(crate) fn start(folder: &Path, options: &Options) -> anyhow::Result<Self> {
        let journal = Journal::create(folder)?;
        network::create()?;
        let relay = Relay::new()?;
        let fake = FakeCluster::start()?;
        let url = |part: Part| format!("http://{}", part.address());
        fake.advertise(&url(Part::Pd), &url(Part::Tikv));
        let pd: SocketAddr = fake.url().trim_start_matches("http://").parse()?;
        relay.open(Part::Pd, pd)?;
        relay.open(Part::Tikv, pd)?;
        let mut databases = BTreeMap::new();
        for part in DATABASES {
            let server = Mariadb::start_with(&["--default-time-zone=+05:45"])?;
            let account = format!("{USER}@'127.0.0.1'");
            server.sql(&format!(
                "CREATE USER {account}; GRANT ALL ON *.* TO {account}; REVOKE SUPER, READ_ONLY \
                 ADMIN ON *.* FROM {account}"
            ))?;
            relay.open(part, (Ipv4Addr::LOCALHOST, server.port()).into())?;
            databases.insert(part, Mutex::new(server));
        }
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let fake = Arc::new(Mutex::new(fake));
        let pumps = PUMPS.map(|pump| pump.address().to_string());
        let tidb = runtime.block_on(Tidb::connect(Arc::clone(&fake), &url(Part::Pd), &pumps))?;
        let disks = Disks::new(folder, options);
        let nodes = nodes(folder, &disks, options.seed)?;
        let pd = Mutex::new(pd);
        let pd_clock = AtomicI64::new(0);
        let cluster =
            Cluster { journal, relay, fake, pd, pd_clock, tidb, runtime, disks, nodes, databases };
        for pump in PUMPS {
            cluster.start_node(pump, &mut cluster.nodes[&pump].lock())?;
        }
        for pump in PUMPS {
            cluster.wait_for_output(pump, "pump is online")?;
        }
        cluster.start_node(Part::Drainer, &mut cluster.nodes[&Part::Drainer].lock())?;
        cluster.wait_for_output(Part::Drainer, "drainer starts")?;
        Ok(cluster)
    }

    fn wait_for_output(&self, part: Part, text: &str) -> anyhow::Result<()> {
        let mut node = self.nodes[&part].lock();
        wait_until(START_TIMEOUT, || {
            !node.is_running() || node.output().is_ok_and(|output| output.contains(text))
        });
        let output = node.output()?;
        ensure!(output.contains(text), "{part} does not start:\n{output}");
        Ok(())
    }

    /// Starts a node, and does not wait for it: the next fault may hit it while it starts.
    pub(crate) fn start_node(&self, part: Part, node: &mut Node) -> anyhow::Result<()> {
        node.start()?;
        Ok(self.relay.open(part, own_address(part)?)?)
    }

    /// Does what a service manager does: starts pumps and the drainer again if they have ended by
    /// themselves.
    pub(crate) fn restart_ended_nodes(&self) -> anyhow::Result<()> {
        for part in PUMPS.into_iter().chain([Part::Drainer]) {
            let Some(mut node) = self.nodes[&part].try_lock() else { continue };
            let Some(status) = node.take_status()? else { continue };
            match node.explain(status)? {
                End::Documented(LOST_ROWS) => {
                    bail!("{part} has ended instead of starting again: {LOST_ROWS}")
                }
                End::Success => bail!("{part} has ended by itself, without an error"),
                End::Documented(reason)
                    if OF_TWO_DRAINERS.contains(&reason) && !self.has_had_two_drainers() =>
                {
                    bail!("{part} has ended, though there was no second drainer: {reason}")
                }
                End::Documented(reason) => self.journal.end(part, reason),
            }
            self.start_node(part, &mut node)?;
        }
        Ok(())
    }

    fn has_had_two_drainers(&self) -> bool {
        // The fault has the lock. The first drainer may notice only after the fault.
        let second = self.nodes[&Part::SecondDrainer].try_lock();
        second.is_none_or(|node| {
            node.started_at.is_some_and(|at| at.elapsed() < Duration::from_secs(90))
        })
    }

    /// Moves PD's timestamps to the time of its clock, plus `ahead_millis`. They never go back.
    pub(crate) fn advance_pd(&self, ahead_millis: i64) {
        let ahead = self.pd_clock.load(Ordering::Relaxed) + ahead_millis;
        let fake = self.fake.lock();
        fake.set_tso_floor(Ts::compose(
            SystemClock::handle().unix_millis().saturating_add_signed(ahead),
            0,
        ));
        // The fake keeps them until somebody asks.
        fake.take_etcd_requests();
    }
}

fn own_address(part: Part) -> anyhow::Result<SocketAddr> {
    Ok((part.own_ip().context("no node")?, part.address().port()).into())
}

fn nodes(folder: &Path, disks: &Disks, seed: u64) -> anyhow::Result<BTreeMap<Part, Mutex<Node>>> {
    let mut rng = SmallRng::seed_from_u64(seed ^ 0x51_7e);
    let workers = rng.random_range(2..=16);
    let batch = [1, 20, 300][rng.random_range(0..3)];
    let config = folder.join("drainer.toml");
    let to = Part::Replica.address();
    let syncer = format!("db-type = \"mysql\"\nworker-count = {workers}\ntxn-batch = {batch}");
    let to =
        format!("host = \"{}\"\nport = {}\nuser = \"{USER}\"\npassword = \"\"", to.ip(), to.port());
    fs::write(&config, format!("[syncer]\n{syncer}\n[syncer.to]\n{to}\n"))?;
    let node = |part: Part, program, more: &[String]| {
        let mut args = vec![
            format!("-addr={}", own_address(part)?),
            format!("-advertise-addr={}", part.address()),
            format!("-pd-urls=http://{}", Part::Pd.address()),
        ];
        args.extend(disks.flags(part, folder)?);
        args.extend_from_slice(more);
        let mut node = Node::new(part, program, args, folder);
        node.env = disks.env(part);
        anyhow::Ok((part, Mutex::new(node)))
    };
    let mut nodes =
        vec![(Part::Reparo, Mutex::new(Node::new(Part::Reparo, "reparo", Vec::new(), folder)))];
    for pump in PUMPS {
        // The last check reads all binlogs, however far PD's clock has jumped.
        let more = [
            &format!("-node-id={pump}"),
            "-fake-binlog-interval=1",
            "-gc=3650",
            "-rollback-after=1s",
        ];
        nodes.push(node(pump, "pump", &more.map(str::to_owned))?);
    }
    for drainer in [Part::Drainer, Part::SecondDrainer] {
        let more =
            ["-node-id=drainer", "-initial-commit-ts=0", &format!("-config={}", config.display())];
        nodes.push(node(drainer, "drainer", &more.map(str::to_owned))?);
    }
    Ok(nodes.into_iter().collect())
}

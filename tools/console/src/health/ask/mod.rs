//! Collects the [`State`] of a cluster in three steps: reads the registry, queries all nodes
//! concurrently, and opens the pumps as reparo would.
//!
//! `pump`, `drainer` and `tidb` each query one kind of server. They send their requests through
//! `server`, which applies the deadline and the connection limit. `tables` fetches the names of the
//! tables during the third step.

mod drainer;
mod pump;
mod server;
mod tables;
mod tidb;

use std::time::Duration;

use binlog_capture::CrashRisk;
use binlog_cli::{cluster_flags, pd_addresses};
use binlog_cluster::{
    EmbeddedCluster, NodeKind, NodeState, NodeStatus, Oracle, Registry, TidbServer,
};
use binlog_range::{Bounds, ClusterAccess, RangeFeed, RangeSettings, RunningPumps, Source};
use binlog_types::{ClockHandle, Ts};
use futures::future::join_all;
use tokio::join;
use tokio::sync::Semaphore;

use self::server::{Asker, clock_offset};
use crate::health::certificate::expiries_in_file;
use crate::health::failure::{Deadline, Failure};
use crate::health::http::HttpClient;
use crate::health::state::{
    Answer, ClusterTime, ExistingTables, Node, Restorable, Server, State, TidbNode,
};

/// The default timeout for each step. It leaves time to try a second PD member if the first does
/// not respond.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);
/// How many servers are asked at once. Each needs up to two connections.
const MAX_SERVERS: usize = 256;

/// Collects the state of a cluster, using only read-only requests.
#[derive(Clone, Debug)]
pub struct Doctor {
    /// The cluster.
    pub cluster: ClusterAccess,
    /// The token in the nodes' `http-token-file`. Only drainers with `-http-guard-all` need it.
    pub token: Option<String>,
    /// The timeout for each of the three steps.
    pub timeout: Duration,
    /// This machine's clock.
    pub clock: ClockHandle,
}

/// The nodes to ask.
#[derive(Default)]
struct Entries {
    tidb: Vec<TidbServer>,
    pumps: Vec<NodeStatus>,
    drainers: Vec<NodeStatus>,
}

impl Doctor {
    /// Queries all nodes and servers. The [`State`] records a failure for each one that does not
    /// respond in time.
    pub async fn ask(&self) -> State {
        self.ask_again(ExistingTables::default()).await
    }

    /// Like [`Doctor::ask`], but keeps the `tables` of an earlier state while they are recent.
    pub(crate) async fn ask_again(&self, tables: ExistingTables) -> State {
        let asker = self.asker();
        let oracle = asker.deadline.limit(self.ask_oracle());
        let addresses = pd_addresses(self.pd_urls());
        let hosts = addresses.split_terminator(',');
        let pd = join_all(hosts.map(|host| asker.ask(host, "/version", |_| async { Ok(()) })));
        let crash_risk = asker.deadline.limit(self.ask_crash_risk());
        let (oracle, pd, crash_risk, mut state) =
            join!(oracle, pd, crash_risk, self.ask_nodes(tables));
        // The oracle's check reports a PD that does not answer.
        state.crash_risk = crash_risk.unwrap_or_default();
        if let Ok(oracle) = &oracle {
            state.now = Ts::compose(
                state.now.physical().saturating_add_signed(oracle.clock.ahead_millis),
                0,
            );
        }
        let tls = &self.cluster.tls;
        // One valid CA is enough, so the latest expiry counts. In a certificate chain all must be
        // valid, so the earliest counts.
        let files = [
            (&tls.ssl_ca, expiries_in_file(&tls.ssl_ca).into_iter().max()),
            (&tls.ssl_cert, expiries_in_file(&tls.ssl_cert).into_iter().min()),
        ];
        let files = files.into_iter().filter_map(|(path, expiry)| Some((path.clone(), expiry?)));
        state.cluster_flags = cluster_flags(self.pd_urls(), &self.cluster.cluster_dir, tls);
        State { oracle: oracle.into(), pd, certificate_files: files.collect(), ..state }
    }

    fn asker(&self) -> Asker {
        Asker {
            http: HttpClient { tls: self.cluster.tls.clone(), token: None },
            clock: self.clock.clone(),
            deadline: Deadline::after(self.timeout),
            permits: Semaphore::new(MAX_SERVERS),
        }
    }

    fn is_embedded(&self) -> bool {
        !self.cluster.cluster_dir.as_os_str().is_empty()
    }

    fn pd_urls(&self) -> &[String] {
        if self.is_embedded() { &[] } else { &self.cluster.pd_urls }
    }

    fn embedded(&self) -> Result<EmbeddedCluster, Failure> {
        EmbeddedCluster::open(&self.cluster.cluster_dir).map_err(Failure::other)
    }

    async fn ask_oracle(&self) -> Result<ClusterTime, Failure> {
        let (cluster, oracle) = if self.is_embedded() {
            let cluster = self.embedded()?;
            (cluster.cluster_id(), Oracle::embedded(&cluster))
        } else {
            let pd = self.cluster.pd().await.map_err(Failure::other)?;
            (pd.cluster_id(), pd.oracle())
        };
        let sent = self.clock.unix_millis();
        let now = oracle.now().await.map_err(Failure::other)?;
        let millis = now.physical().cast_signed();
        Ok(ClusterTime {
            cluster,
            clock: clock_offset(millis..millis + 1, sent..self.clock.unix_millis()),
        })
    }

    async fn ask_crash_risk(&self) -> Result<Option<CrashRisk>, Failure> {
        if self.is_embedded() {
            return Ok(None);
        }
        let pd = self.cluster.pd().await.map_err(Failure::other)?;
        CrashRisk::of_cluster(&pd).await.map_err(Failure::other)
    }

    async fn ask_nodes(&self, earlier_tables: ExistingTables) -> State {
        let mut state = State::default();
        let entries = Deadline::after(self.timeout).limit(self.read_registry(&mut state)).await;
        let entries = entries.unwrap_or_else(|failure| {
            state.registry_failure = Some(failure);
            Entries::default()
        });
        state.now = Ts::compose(self.clock.unix_millis(), 0);
        let asker = &self.asker();
        let tidb = entries.tidb.into_iter().map(|entry| async move {
            TidbNode { server: tidb::ask(asker, &entry.status_address()).await, entry }
        });
        let pumps = entries.pumps.into_iter().map(|entry| async move {
            let server = match entry.state {
                NodeState::Paused => Server::new(&entry.host, Answer::NotAsked),
                _ => pump::ask(asker, &entry).await,
            };
            Node { entry, server }
        });
        let drainers = entries.drainers.into_iter().map(|entry| async move {
            let server = match entry.state {
                NodeState::Paused => Server::new(&entry.host, Answer::NotAsked),
                _ => drainer::ask(asker, &entry.host, self.token.clone()).await,
            };
            Node { entry, server }
        });
        (state.tidb, state.pumps, state.drainers) =
            join!(join_all(tidb), join_all(pumps), join_all(drainers));
        let asker = &self.asker();
        let tables = tables::ask(asker, &state, earlier_tables);
        (state.restorable, state.tables) = join!(self.ask_restorable(&state), tables);
        state
    }

    /// Returns the nodes that are not offline. Puts the hold and the invalid entries into `state`.
    async fn read_registry(&self, state: &mut State) -> Result<Entries, Failure> {
        let registry = if self.is_embedded() {
            self.embedded()?.registry()
        } else {
            Registry::etcd(self.pd_urls(), &self.cluster.tls).await.map_err(Failure::other)?
        };
        let mut entries = Entries::default();
        for (kind, nodes) in
            [(NodeKind::Pump, &mut entries.pumps), (NodeKind::Drainer, &mut entries.drainers)]
        {
            let listing = registry.listing(kind).await.map_err(Failure::other)?;
            state.invalid_entries.extend(listing.invalid_entries);
            nodes.extend(listing.nodes.into_iter().filter(|node| node.state != NodeState::Offline));
        }
        match registry.hold().await {
            Ok(hold) => state.hold = hold,
            Err(binlog_cluster::Error::InvalidEntry { key, why }) => {
                state.invalid_entries.push((key, why))
            }
            Err(error) => return Err(Failure::other(error)),
        }
        entries.tidb = registry.tidb_servers().await.map_err(Failure::other)?;
        // A running BR registers like a TiDB server, with the IP `<nil>`. It serves no SQL.
        entries.tidb.retain(|server| server.ip != "<nil>");
        entries.tidb.sort_by_key(TidbServer::address);
        Ok(entries)
    }

    /// Opens the pumps as reparo does, so that both agree on what can be restored.
    async fn ask_restorable(&self, state: &State) -> Answer<Restorable> {
        let hosts: Vec<String> =
            state.answering_pumps().map(|(entry, _)| entry.host.clone()).collect();
        if hosts.is_empty() || (hosts.len() < state.pumps.len() && !state.captures()) {
            return Answer::NotAsked;
        }
        let source = Source::Pumps { running: RunningPumps::Addresses(hosts), stores: Vec::new() };
        let settings = RangeSettings::new(source, self.cluster.clone(), Bounds::default());
        let open = async { RangeFeed::open(&settings).await.map_err(Failure::other) };
        Deadline::after(self.timeout).limit(open).await.map(|feed| Restorable::of(&feed)).into()
    }
}

//! Finds the running pumps, and asks each for its watermark, its safe point and its gaps.

use std::time::Duration;

use binlog_cluster::{EmbeddedCluster, NodeKind, NodeState, NodeStatus, PdClient, Registry};
use binlog_proto::store::{HelloResponse, StatsResponse};
use binlog_pump_client::{ConnectOptions, Member, PumpClient};
use binlog_types::{ClusterId, CommitTs, Gap, NodeId, Range, SourceGap, StoreUuid, Ts};
use futures::future::join_all;

use super::archive_ends::RunningPump;
use super::imports::Imports;
use super::replicas::Replica;
use super::stores::Stores;
use crate::error::Error;
use crate::holding::Holding;
use crate::missing_binlogs::MissingBinlogs;
use crate::settings::ClusterAccess;

const OLDEST_RECORD_TIMEOUT: Duration = Duration::from_secs(10);
const SILENT_WAIT: Duration = Duration::from_secs(5);

/// What a running pump reports about itself.
#[derive(Clone, Debug)]
pub struct PumpInfo {
    /// Its name and address.
    pub member: Member,
    /// The pump is complete through this commit_ts.
    pub watermark: CommitTs,
    /// Binlogs at or below this commit_ts may already be purged.
    pub safe_point: CommitTs,
    /// The pump received its first binlog after this TSO. 0: not known.
    pub begins_after: CommitTs,
    /// Its gaps.
    pub gaps: Vec<Gap>,
    /// Whether this pump runs the Go implementation. Such a pump does not report its position, so
    /// `watermark` is PD's current time.
    pub is_original: bool,
    /// The UUID of the pump's store. `None` for a Go pump.
    pub(super) store: Option<StoreUuid>,
    /// The connection. `None` for a Go pump.
    pub(crate) client: Option<PumpClient>,
    pub(super) captured: binlog_catalog::CapturedTables,
}

impl PumpInfo {
    pub(super) fn holding(&self) -> Holding {
        let range =
            Range { after: self.safe_point.max(self.begins_after), through: self.watermark };
        Holding { name: format!("pump {}", self.member.id), range, gaps: self.gaps.clone() }
    }

    pub(super) fn as_running(&self) -> RunningPump {
        let PumpInfo { store, begins_after, watermark, .. } = *self;
        RunningPump { id: self.member.id.clone(), store, begins_after, watermark }
    }

    /// Describes the pump as a replica. Returns `None` if it does not capture from TiKV.
    pub(super) fn as_replica(&self) -> Option<Replica> {
        self.member.is_replica.then(|| Replica {
            holding: self.holding(),
            begins_after: self.begins_after,
            safe_point: self.safe_point,
            is_running: true,
            captured: self.captured.clone(),
        })
    }
}

/// A pump that does not respond.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnreachablePump {
    /// Its `host:port`.
    pub host: String,
    /// What went wrong.
    pub message: String,
}

impl UnreachablePump {
    pub(super) fn missing_binlogs(&self, range: Range) -> MissingBinlogs {
        let gap = Gap::new(range, format!("cannot be read: {}", self.message));
        let gap = SourceGap { holder: format!("pump {}", self.host), gap };
        MissingBinlogs { gap, error: self.error() }
    }

    pub(super) fn error(&self) -> Error {
        Error::PumpUnreachable { host: self.host.clone(), message: self.message.clone() }
    }
}

/// The pumps and imports that the registry lists.
#[derive(Default)]
pub(super) struct Registered {
    /// The pumps to read.
    pub(super) nodes: Vec<NodeStatus>,
    /// The offline pumps, each with the time of its last update.
    pub(super) offline: Vec<(NodeId, Ts)>,
    pub(super) imports: Imports,
}

/// Reads the registry. Omits pumps whose store is in `stores`.
pub(super) async fn read_registry(
    cluster: &ClusterAccess,
    stores: &Stores,
) -> Result<Registered, Error> {
    let registry = if cluster.cluster_dir.as_os_str().is_empty() {
        Registry::etcd(&cluster.pd_urls, &cluster.tls).await?
    } else {
        EmbeddedCluster::open(&cluster.cluster_dir)?.registry()
    };
    let mut nodes = Vec::new();
    let mut offline = Vec::new();
    let listing = registry.listing(NodeKind::Pump).await?;
    if let Some((key, why)) = listing.invalid_entries.first() {
        // The entry may belong to a pump with binlogs of the range.
        return Err(Error::InvalidRegistryEntry { key: key.clone(), why: why.to_string() });
    }
    for node in listing.nodes.into_iter().filter(|node| !stores.has_store_of(node)) {
        if node.state == NodeState::Offline {
            let last_seen = Ts::new(u64::try_from(node.update_ts).unwrap_or_default());
            offline.push((node.node_id, last_seen));
        } else {
            nodes.push(node);
        }
    }
    Ok(Registered { nodes, offline, imports: Imports::read(registry).await? })
}

pub(super) fn unreachable_error(host: &str, error: &binlog_pump_client::Error) -> Error {
    Error::PumpUnreachable { host: host.to_owned(), message: text_without_pump(error) }
}

/// The text of an error without the pump's name and address, because the caller adds them.
fn text_without_pump(error: &binlog_pump_client::Error) -> String {
    match error {
        binlog_pump_client::Error::Rpc { status, .. } => {
            format!("{} ({:?})", status.message(), status.code())
        }
        binlog_pump_client::Error::BadAddress { why, .. } => format!("bad address: {why}"),
        error => error.to_string(),
    }
}

/// A pump's response to the status request.
pub(super) enum Answer {
    Ours(Box<PumpResponses>),
    /// The pump runs the Go implementation, which does not report what it holds.
    Original,
}

/// The responses of a pump of this implementation.
pub(super) struct PumpResponses {
    pub(super) client: PumpClient,
    pub(super) hello: HelloResponse,
    pub(super) stats: StatsResponse,
}

/// Queries all pumps concurrently. Returns the responses by host, and the unreachable pumps.
pub(super) async fn ask_pumps(
    hosts: Vec<String>,
    connect: &ConnectOptions,
) -> (Vec<(String, Answer)>, Vec<UnreachablePump>) {
    let mut answers = Vec::with_capacity(hosts.len());
    let mut unreachable = Vec::new();
    let results = join_all(hosts.iter().map(|host| ask_and_report_wait(host, connect))).await;
    for (host, result) in hosts.into_iter().zip(results) {
        match result {
            Ok(answer) => answers.push((host, answer)),
            Err(message) => unreachable.push(UnreachablePump { host, message }),
        }
    }
    (answers, unreachable)
}

/// Like [`ask_pump`], but logs a warning if the pump hangs, because the call then takes a long time
/// to fail.
async fn ask_and_report_wait(host: &str, connect: &ConnectOptions) -> Result<Answer, String> {
    let mut asking = Box::pin(ask_pump(host, connect));
    if let Ok(result) = tokio::time::timeout(SILENT_WAIT, &mut asking).await {
        return result;
    }
    tracing::warn!(host, "waiting for a pump that does not answer");
    asking.await
}

/// Asks one pump for its state. The error is a message without the pump's address.
async fn ask_pump(host: &str, connect: &ConnectOptions) -> Result<Answer, String> {
    let error_text = |error: binlog_pump_client::Error| text_without_pump(&error);
    let name = NodeId::new(host).map_err(|e| e.to_string())?;
    let client =
        PumpClient::connect_with(&name, host, ClusterId(0), connect).await.map_err(error_text)?;
    let hello = match client.hello().await {
        Err(error) if error.is_unimplemented() => return Ok(Answer::Original),
        hello => hello.map_err(error_text)?,
    };
    let stats = client.stats().await.map_err(error_text)?;
    Ok(Answer::Ours(Box::new(PumpResponses { client, hello, stats })))
}

/// Connects to PD for everything that a Go pump does not report: the cluster ID, the time and the
/// schema history.
pub(super) async fn connect_pd_for_original(
    cluster: &ClusterAccess,
    host: &str,
) -> Result<PdClient, Error> {
    if cluster.pd_urls.is_empty() {
        let text = format!(
            "pump {host} is an original pump: add -pd-urls, because only PD knows the cluster's id \
             and schema"
        );
        return Err(Error::InvalidSettings(text));
    }
    cluster.pd().await
}

pub(super) async fn original_pump_info(
    id: Option<NodeId>,
    host: String,
    pd: &PdClient,
) -> Result<PumpInfo, Error> {
    let id = id.map_or_else(|| NodeId::new(&host), Ok);
    let id =
        id.map_err(|e| Error::PumpUnreachable { host: host.clone(), message: e.to_string() })?;
    let watermark = pd.ts().await?.into();
    Ok(PumpInfo {
        member: Member { id, host, is_replica: false },
        watermark,
        safe_point: CommitTs::ZERO,
        begins_after: CommitTs::ZERO,
        gaps: Vec::new(),
        is_original: true,
        store: None,
        client: None,
        captured: Default::default(),
    })
}

/// The TSO after which a pump received its first binlog: the time when it was registered. If the
/// pump registered again and holds older records, returns the TSO just before its oldest record.
async fn fetch_begins_after(
    client: &PumpClient,
    hello: &HelloResponse,
    gaps: &[Gap],
) -> Result<CommitTs, binlog_pump_client::Error> {
    if let Some(after) = hello.captured_after {
        return Ok(CommitTs::new(after));
    }
    let registered = CommitTs::new(hello.registration_ts);
    let after = CommitTs::new(hello.safe_point);
    let through = registered.min(CommitTs::new(hello.watermark));
    if after >= through {
        return Ok(registered);
    }
    let mut scan = client.scan(after, Some(through), None, 1, Duration::ZERO, gaps).await?;
    while let Some(response) = scan.next().await? {
        if let Some(first) = response.fragments.first() {
            return Ok(CommitTs::from(CommitTs::new(first.commit_ts).ts().prev()).min(registered));
        }
    }
    Ok(registered)
}

pub(super) async fn read_pump_info(
    client: PumpClient,
    host: String,
    hello: &HelloResponse,
    stats: &StatsResponse,
) -> Result<PumpInfo, Error> {
    let id = NodeId::new(&hello.node_id)
        .map_err(|e| Error::PumpUnreachable { host: host.clone(), message: e.to_string() })?;
    let gaps: Vec<Gap> = stats.gaps.iter().map(Gap::from).collect();
    let captured = client.captured_tables(hello).await.map_err(|e| unreachable_error(&host, &e))?;
    // The oldest record may be in an unreachable archive, which must not prevent reading newer
    // ranges.
    let lookup =
        tokio::time::timeout(OLDEST_RECORD_TIMEOUT, fetch_begins_after(&client, hello, &gaps))
            .await;
    let begins_after = match lookup {
        Ok(Ok(begins_after)) => begins_after,
        Ok(Err(_)) | Err(_) => CommitTs::new(hello.registration_ts),
    };
    Ok(PumpInfo {
        member: Member { id, host, is_replica: hello.captured_after.is_some() },
        watermark: CommitTs::new(hello.watermark),
        safe_point: CommitTs::new(hello.safe_point),
        begins_after,
        gaps,
        is_original: false,
        store: hello.store_uuid[..].try_into().ok().map(StoreUuid),
        client: Some(client),
        captured,
    })
}

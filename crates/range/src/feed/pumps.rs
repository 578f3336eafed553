//! Reads a range from the pumps of a cluster: asks the running pumps, and opens the stores of the others.

mod tables;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::{Start, TableFilter, UnknownDdlPolicy};
use binlog_cluster::{NodeState, NodeStatus};
use binlog_index::Selection;
use binlog_pull::{
    ConnectOptions, EventStream, KnownGaps, Member, MergedStream, SchemaSource, StreamOptions, TikvSchema,
};
use binlog_types::{ClusterId, CommitTs, Gap, NodeId, Range, SystemClock, Ts, local_time};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::archive_ends::OtherPumps;
use super::duplicates::find_duplicates;
use super::pump_info::{
    Answer, PumpInfo, PumpResponses, Registered, UnreachablePump, ask_pumps, connect_pd_for_original,
    original_pump_info, read_pump_info, read_registry, unreachable_error,
};
use super::replicas::{self, Replica};
use super::stores::Stores;
use crate::error::Error;
use crate::holding::Holding;
use crate::missing_binlogs::{
    CompletenessCheck, find_gap, find_purged, find_unknown_start, find_unread_pump,
};
use crate::names;
use crate::reader::RangeReader;
use crate::scan_totals::ScanTotals;
use crate::settings::{ClusterAccess, RunningPumps};

/// Memory for payloads and events in flight, over all pumps.
const MEMORY_BUDGET: usize = 256 << 20;
/// How long to wait until all running pumps are complete through the end of the range. Without new binlogs, a
/// pump advances its watermark only every few seconds.
const WATERMARK_TIMEOUT: Duration = Duration::from_secs(30);
/// A longer wait is announced to the user.
const ANNOUNCED_WAIT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// All pumps of one cluster that a range is read from.
#[derive(Debug)]
pub struct Pumps {
    /// The cluster.
    pub cluster: ClusterId,
    /// The pumps that run.
    pub running: Vec<PumpInfo>,
    /// Pumps that are offline in the registry and whose stores were not given, and when each was last seen
    /// (0: not known). Their binlogs are not read.
    pub offline: Vec<(NodeId, Ts)>,
    /// Pumps that did not answer. Empty unless `allow_gaps` is set, or the pumps are replicas.
    pub unreachable: Vec<UnreachablePump>,
    /// What to do with DDL of a kind that this version does not know.
    pub(super) unknown_ddl: UnknownDdlPolicy,
    /// Whether the command only shows changes, and writes them nowhere.
    pub(crate) only_shows: bool,
    /// Where large transactions wait until they are read.
    spool_dir: PathBuf,
    /// The stores of pumps that do not run.
    stores: Stores,
    /// Whether a registry lists all pumps. Otherwise the user has named them.
    has_registry: bool,
    /// The imports that the registry knows.
    imports: Vec<binlog_cluster::Import>,
    connect: ConnectOptions,
    /// Where to read the schema history if some pumps are of the original, the Go version of TiDB Binlog.
    schema_source: Option<Arc<dyn SchemaSource>>,
    /// The directory of a store that is deleted with this value.
    pub(super) temporary_store: Option<TempDir>,
}

impl Pumps {
    /// Opens the stores, finds the running pumps, and asks each what it holds.
    ///
    /// # Errors
    /// - The registry or a store cannot be read.
    /// - There is neither a pump nor a store.
    /// - A pump is an original one, and PD is not configured or does not answer.
    /// - The pumps and stores belong to different clusters.
    /// - The user named the pumps, but left out one that is in the registry.
    /// - A pump does not answer. With `allow_gaps`, the range is read without its binlogs.
    pub async fn open(
        running: &RunningPumps,
        stores: &[PathBuf],
        cluster: &ClusterAccess,
        allow_gaps: bool,
        spool_dir: &Path,
    ) -> Result<Self, Error> {
        let stores = Stores::open(stores, allow_gaps).await?;
        let asks_registry = *running != RunningPumps::None && cluster.has_registry();
        let registry = if asks_registry { Some(read_registry(cluster, &stores).await?) } else { None };
        let has_registry = registry.is_some();
        let Registered { mut nodes, mut offline, imports } = registry.unwrap_or_default();
        let hosts: Vec<String> = match running {
            RunningPumps::None => Vec::new(),
            RunningPumps::Registered => nodes.iter().map(|node| node.host.clone()).collect(),
            RunningPumps::Addresses(hosts) => hosts.clone(),
        };
        let connect = ConnectOptions { tls: cluster.tls.clone(), ..ConnectOptions::default() };
        let (answers, mut unreachable) = ask_pumps(hosts, &connect).await;
        for pump in &mut unreachable {
            let stopped = |node: &&NodeStatus| node.host == pump.host && node.state != NodeState::Online;
            if let Some(node) = nodes.iter().find(stopped) {
                pump.message = format!("{} is {}; {}", node.node_id, node.state, pump.message);
            }
        }
        let (mut cluster_id, mut schema_source) = (stores.cluster(), None);
        let mut running: Vec<PumpInfo> = Vec::with_capacity(answers.len());
        for (host, answer) in answers {
            let (info, pump_cluster) = match answer {
                Answer::Ours(status) => {
                    let PumpResponses { client, hello, stats } = *status;
                    let info = read_pump_info(client, host.clone(), &hello, &stats).await?;
                    (info, ClusterId(hello.cluster_id))
                }
                Answer::Original => {
                    let name = nodes.iter().find(|node| node.host == host).map(|node| node.node_id.clone());
                    let pd = connect_pd_for_original(cluster, &host).await?;
                    let info = original_pump_info(name, host.clone(), &pd).await?;
                    let pump_cluster = pd.cluster_id();
                    schema_source.get_or_insert_with(|| TikvSchema::new(pd, SystemClock::handle()));
                    (info, pump_cluster)
                }
            };
            let expected = *cluster_id.get_or_insert(pump_cluster);
            if expected != pump_cluster {
                return Err(Error::MixedClusters { host, cluster: pump_cluster.0, expected: expected.0 });
            }
            if !running.iter().any(|pump| pump.member.id == info.member.id) {
                running.push(info);
            }
        }
        let others = OtherPumps {
            running: running.iter().map(PumpInfo::as_running).collect(),
            registered: nodes.clone(),
            offline: offline.clone(),
        };
        let stores = stores.open_archives(others, spool_dir).await?;
        if let (Some(pump), Some(expected), Some(cluster)) = (running.first(), stores.cluster(), cluster_id)
            && cluster != expected
        {
            return Err(Error::MixedClusters {
                host: pump.member.host.clone(),
                cluster: cluster.0,
                expected: expected.0,
            });
        }
        // An archive takes the place of a pump that is gone.
        let archived: Vec<NodeStatus> = nodes.extract_if(.., |node| stores.has_store_of(node)).collect();
        unreachable.retain(|pump| archived.iter().all(|node| node.host != pump.host));
        offline.retain(|(pump, _)| !stores.has_ended_archive_of(pump));
        let Some(cluster) = cluster_id.or(stores.cluster()) else {
            return Err(unreachable.first().map_or(Error::NoPump, UnreachablePump::error));
        };
        let is_named = |node: &NodeStatus| {
            running.iter().any(|pump| pump.member.id == node.node_id)
                || unreachable.iter().any(|pump| pump.host == node.host)
        };
        let replicas = running.iter().filter_map(PumpInfo::as_replica).chain(stores.replicas()).count();
        if replicas > 0 && replicas < running.len() + stores.names().count() {
            let text = "binlogs of TiDB and changes that were captured from TiKV cannot be read together. Restore the older ones first, then the newer ones with -continue";
            return Err(Error::InvalidSettings(text.to_owned()));
        }
        if let Some(node) = nodes.iter().find(|node| replicas == 0 && !is_named(node)) {
            return Err(Error::PumpNotNamed { pump: node.node_id.clone(), host: node.host.clone() });
        }
        if let Some(pump) = unreachable.first().filter(|_| !allow_gaps && replicas == 0) {
            return Err(pump.error());
        }
        Ok(Pumps {
            cluster,
            running,
            offline,
            unreachable,
            unknown_ddl: UnknownDdlPolicy::default(),
            only_shows: false,
            spool_dir: spool_dir.to_owned(),
            stores,
            has_registry,
            imports,
            connect,
            schema_source: schema_source.map(|schema| Arc::new(schema) as Arc<dyn SchemaSource>),
            temporary_store: None,
        })
    }

    fn members(&self) -> Vec<Member> {
        self.running.iter().map(|pump| pump.member.clone()).collect()
    }

    /// The names of the pumps and stores.
    pub(super) fn part_names(&self) -> Vec<String> {
        let running = self.running.iter().map(|pump| format!("pump {}", pump.member.id));
        running.chain(self.stores.names()).collect()
    }

    /// What each pump and store has.
    pub(crate) fn holdings(&self) -> Vec<Holding> {
        let running = self.running.iter().map(|pump| Holding { gaps: self.gaps_of(pump), ..pump.holding() });
        running.chain(self.stores.holdings()).collect()
    }

    fn gaps_of(&self, pump: &PumpInfo) -> Vec<Gap> {
        self.stores.unexplained_gaps(pump.gaps.clone(), &pump.member.id, pump.begins_after)
    }

    /// The pumps and stores, if they capture from TiKV. Otherwise none.
    fn replicas(&self) -> Vec<Replica> {
        self.running.iter().filter_map(PumpInfo::as_replica).chain(self.stores.replicas()).collect()
    }

    /// Whether the pumps capture from TiKV, so that one of them is enough.
    pub(crate) fn are_replicas(&self) -> bool {
        !self.replicas().is_empty()
    }

    /// Tells the user which binlogs of `range` may be in none of the pumps and stores.
    pub(super) fn notes(&self, range: Range) -> Vec<String> {
        if self.are_replicas() {
            let note =
                |pump: &UnreachablePump| format!("note: pump {} is not read: {}", pump.host, pump.message);
            return self
                .unreachable
                .iter()
                .map(note)
                .chain(self.stores.damage_notes())
                .chain(self.notes_on_tables(range))
                .collect();
        }
        let named = "note: only the pumps that were named are read; if the cluster has others, their binlogs are missing";
        let named = (!self.has_registry && !self.running.is_empty()).then(|| named.to_owned());
        let offline = self.offline.iter().map(|(pump, seen)| {
            format!(
                "note: pump {pump} is offline since {} and is not read; binlogs that only this pump has are missing",
                local_time(*seen)
            )
        });
        // A range without a start begins with the first binlog there is, so no pump began too late for it.
        let has_start = range.after != CommitTs::ZERO;
        let begins_inside =
            |pump: &&PumpInfo| range.after < pump.begins_after && pump.begins_after < range.through;
        let late = self.running.iter().filter(|pump| has_start && begins_inside(pump)).map(|pump| {
            let (pump, at) = (&pump.member.id, local_time(pump.begins_after.ts()));
            format!(
                "note: pump {pump} began at {at}, inside the range; if it replaced another pump, the binlogs of that pump are missing"
            )
        });
        let original = self.running.iter().filter(|pump| pump.is_original).map(|pump| {
            let pump = &pump.member.id;
            format!("note: pump {pump} is an original pump, which does not tell whether binlogs of the range are purged")
        });
        named.into_iter().chain(offline).chain(late).chain(original).chain(self.stores.notes()).collect()
    }

    fn stream_options(&self, range: Range) -> StreamOptions {
        // The caller has already accepted the gaps that the pumps reported, so the stream must not fail at
        // them.
        let gaps = self.running.iter().map(|pump| (pump.member.id.clone(), pump.gaps.clone()));
        let mut gaps = KnownGaps(gaps.collect());
        if self.are_replicas() {
            let missing = replicas::missing_ranges(&self.replicas(), range).into_iter();
            let missing: Vec<Gap> = missing.map(|range| Gap::new(range, "in no pump")).collect();
            let ids = self.members().into_iter().map(|member| member.id).chain(self.stores.node_ids());
            gaps = KnownGaps(ids.map(|id| (id, missing.clone())).collect());
        }
        StreamOptions {
            cluster: self.cluster,
            after: range.after,
            through: Some(range.through),
            needed_tables: None,
            memory_budget: MEMORY_BUDGET,
            unknown_ddl: self.unknown_ddl,
            connect: self.connect.clone(),
            reader_state: Arc::new(gaps),
            schema_source: self.schema_source.clone(),
            spool_dir: Some(self.spool_dir.clone()),
            ..StreamOptions::default()
        }
    }

    /// Starts reading the events of a range that `selection` needs.
    pub(super) async fn open_reader(
        &self,
        range: Range,
        filter: TableFilter,
        mut selection: Selection,
    ) -> Result<RangeReader, Error> {
        let needed_tables = self.check_captured(&selection.tables, range)?;
        let (mut members, mut reads_stores) = (self.members(), true);
        let has_all = |pump: &&PumpInfo| {
            let after = if range.after == CommitTs::ZERO { self.begins_after() } else { range.after };
            pump.as_replica().is_some_and(|replica| replica.has_all(Range { after, ..range }))
        };
        if selection.counting.is_some() && self.replicas().len() > 1 {
            // Every replica would count every change. So let only one count, or else none.
            match self.running.iter().find(has_all) {
                Some(pump) => (members, reads_stores) = (vec![pump.member.clone()], false),
                None => selection.counting = None,
            }
        } else if let Some(counting) = &mut selection.counting {
            match find_duplicates(&self.running, &self.stores, range).await? {
                Some(duplicates) => counting.uncounted = duplicates,
                None => selection.counting = None,
            }
        }
        let selection = Some(Arc::new(selection)).filter(|selection| !selection.is_everything());
        let totals = Arc::new(ScanTotals::default());
        let mut options = StreamOptions {
            selection: selection.as_ref().map(|selection| selection.to_wire()),
            needed_tables,
            only_schema_of: names::to_wire(&filter).filter(|_| self.only_shows),
            observer: Some(Arc::<ScanTotals>::clone(&totals)),
            ..self.stream_options(range)
        };
        if self.running.is_empty() {
            options.schema_source = Some(Arc::new(self.stores.schema_history()?));
        } else if self.are_replicas() && self.running.iter().all(|pump| range.after < pump.begins_after) {
            options.stored_histories = self.stores.schema_histories()?.into();
        }
        let mut stream = EventStream::open(options, members, Start::At(range.after), filter);
        if reads_stores {
            stream.add_feeds(self.stores.open_feeds(range, selection.as_ref()));
        }
        let doubts = self.imports.iter().filter_map(|import| import.doubt_in(range)).collect();
        Ok(RangeReader::of_pumps(stream, range.after, totals, doubts))
    }

    /// The commit_ts after which the earliest pump or store begins.
    fn begins_after(&self) -> CommitTs {
        self.holdings().iter().map(|holding| holding.range.after).min().unwrap_or_default()
    }

    /// Starts reading the records of a range, without decoding them into events. Call this inside a Tokio
    /// runtime.
    pub fn open_records(&self, range: Range) -> MergedStream {
        self.notes_on_tables(range).for_each(|note| tracing::warn!("{note}"));
        let mut stream = MergedStream::new(self.stream_options(range), self.members());
        stream.add_feeds(self.stores.open_feeds(range, None));
        stream
    }

    /// Returns where a range ends if the user gave no stop: at the highest watermark of the running pumps.
    /// The other pumps reach it soon. If no pump runs, the stores determine the end.
    pub(super) fn newest_watermark(&self) -> CommitTs {
        let of_replicas = self.stores.replicas().map(|replica| replica.holding.range.through);
        let newest = self.running.iter().map(|pump| pump.watermark).chain(of_replicas).max();
        newest.unwrap_or_else(|| self.stores.lowest_watermark())
    }

    /// Whether waiting for `through` is useless.
    fn is_in_future(&self, through: CommitTs) -> bool {
        let watermarks = self.running.iter().map(|pump| pump.watermark.ts().physical());
        // If the clock of this machine is slow, the pumps know the time better.
        let now = watermarks.fold(SystemClock::handle().unix_millis(), u64::max);
        through.ts().physical() > now + WATERMARK_TIMEOUT.as_millis() as u64
    }

    /// Waits until the watermarks of all running pumps have reached `through`. Of replicas, only the furthest one counts.
    ///
    /// # Errors
    /// [`Error::EndsAboveWatermark`] if a watermark does not get there in time. Then the range ends in the
    /// future, or something holds the watermark back, for example an unresolved prewrite.
    pub(super) async fn wait_for_watermark(&self, through: CommitTs) -> Result<(), Error> {
        let started = Instant::now();
        let is_in_future = self.is_in_future(through);
        let mut late: Vec<&PumpInfo> = self.running.iter().filter(|pump| pump.watermark < through).collect();
        if self.are_replicas() {
            let furthest = late.into_iter().max_by_key(|pump| pump.watermark);
            late = Vec::from_iter(furthest.filter(|_| self.newest_watermark() < through));
        }
        for pump in late {
            let member = &pump.member;
            // The watermark of an original pump is the time of PD when it was asked. The range ended in the
            // future then.
            if pump.is_original || is_in_future {
                let (holder, watermark) = (format!("pump {}", member.id), pump.watermark);
                return Err(Error::EndsAboveWatermark { holder, watermark, through });
            }
            let mut is_announced = false;
            while let Some(client) = &pump.client {
                let hello = client.hello().await.map_err(|e| unreachable_error(&member.host, &e))?;
                let watermark = CommitTs::new(hello.watermark);
                if watermark >= through {
                    break;
                }
                if !is_announced && started.elapsed() >= ANNOUNCED_WAIT {
                    is_announced = true;
                    let (complete, end) = (local_time(watermark.ts()), local_time(through.ts()));
                    tracing::info!(
                        "the range ends at {end}, but pump {} is complete only up to {complete}: waiting for up to {} s",
                        member.id,
                        WATERMARK_TIMEOUT.as_secs()
                    );
                }
                if started.elapsed() >= WATERMARK_TIMEOUT {
                    tracing::warn!(pump = %member.id, watermark = %local_time(watermark.ts()), "stopped waiting: the pump is not complete through the end of the range");
                    let holder = format!("pump {}", member.id);
                    return Err(Error::EndsAboveWatermark { holder, watermark, through });
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Finds the binlogs of `range` that are missing in the pumps and stores. Also returns the part of the
    /// range that begins after all purged binlogs.
    pub(super) fn completeness(&self, range: Range) -> CompletenessCheck {
        if self.are_replicas() {
            return replicas::completeness(&self.replicas(), range);
        }
        let is_running = |id: &NodeId| self.running.iter().any(|pump| pump.member.id == *id);
        let is_offline = |id: &NodeId| self.offline.iter().any(|(pump, _)| pump == id);
        let (stored, in_stores) = self.stores.completeness(range, |id| is_running(id) || is_offline(id));
        let (mut after, mut missing_binlogs) = (stored.after, Vec::new());
        for pump in &self.running {
            let holder = format!("pump {}", pump.member.id);
            if let Some(purged) = find_purged(&holder, range, pump.safe_point) {
                after = after.max(pump.safe_point);
                missing_binlogs.push(purged);
            }
            let gaps = self.gaps_of(pump).into_iter();
            missing_binlogs.extend(gaps.filter_map(|gap| find_gap(&holder, range, pump.safe_point, &gap)));
        }
        let absent = |(pump, seen): &(NodeId, Ts)| find_unread_pump("the registry", pump, *seen, range);
        missing_binlogs.extend(self.offline.iter().filter_map(absent));
        missing_binlogs.extend(self.unreachable.iter().map(|pump| pump.missing_binlogs(range)));
        missing_binlogs.extend(in_stores);
        let begins_after =
            self.running.iter().map(|pump| pump.begins_after).chain(self.stores.begins_after());
        missing_binlogs.extend(find_unknown_start(begins_after, range));
        (Range { after, through: range.through }, missing_binlogs)
    }
}

#[cfg(test)]
mod tests;

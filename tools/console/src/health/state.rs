//! The responses collected from the components of a cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::CapturedTables;
use binlog_cli::shell_word;
use binlog_cluster::{BinlogStatus, Hold, NodeState, NodeStatus, TidbServer};
use binlog_range::RangeFeed;
use binlog_types::{ClusterId, CommitTs, Doubt, Gap, NodeId, Range, SourceGap, Ts};
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::health::failure::Failure;

/// TiDB has no binlogs from this release on.
const FIRST_WITHOUT_BINLOG: (u32, u32) = (8, 4);

/// A snapshot of the state of a cluster.
#[derive(Clone, Debug, Default)]
pub struct State {
    /// When the nodes were queried, according to the timestamp oracle, or to the local clock if the
    /// oracle did not respond.
    pub now: Ts,
    /// The response of the timestamp oracle.
    pub oracle: Answer<ClusterTime>,
    /// The PD members that the user specified. Empty for an embedded cluster.
    pub pd: Vec<Server<()>>,
    /// Why the registry could not be read, in which case no nodes are known.
    pub registry_failure: Option<Failure>,
    /// The keys of the unreadable entries in the registry, and what is wrong with them.
    pub invalid_entries: Vec<(String, String)>,
    /// The most recent GC hold, which may have ended.
    pub hold: Option<Hold>,
    /// This program's own certificate files, and when each expires.
    pub certificate_files: Vec<(String, Ts)>,
    /// A TiKV store that capturing can crash.
    pub crash_risk: Option<binlog_capture::CrashRisk>,
    /// The running TiDB servers.
    pub tidb: Vec<TidbNode>,
    /// The pumps that are not offline.
    pub pumps: Vec<Node<Pump>>,
    /// The drainers that are not offline.
    pub drainers: Vec<Node<Drainer>>,
    /// The ranges that reparo could restore. `NotAsked` if pumps that reparo needs did not respond.
    pub restorable: Answer<Restorable>,
    /// The cluster's tables.
    pub tables: ExistingTables,
    /// The flags with which binlogctl and reparo reach this cluster, quoted for a shell.
    pub cluster_flags: String,
    /// The file with the token that drainers require for admin requests. Empty if none was given.
    pub token_file: String,
}

impl State {
    /// Returns `words` as a command for this cluster, between backticks.
    pub(crate) fn command(&self, words: &str) -> String {
        format!("`{words} {}`", self.cluster_flags)
    }

    /// Like [`State::command`], for an order of binlogctl to a drainer.
    pub(crate) fn drainer_command(&self, order: &str, drainer: &str, flags: &[&str]) -> String {
        let mut words = [&["binlogctl", order, "-node-id", drainer], flags].concat();
        if !self.token_file.is_empty() {
            words.extend(["-http-token-file", &self.token_file]);
        }
        let words: Vec<String> = words.into_iter().map(shell_word).collect();
        self.command(&words.join(" "))
    }

    /// How long ago `ts` was.
    pub fn age(&self, ts: Ts) -> Duration {
        Duration::from_millis(self.now.physical().saturating_sub(ts.physical()))
    }

    /// Whether the pumps capture from TiKV, so that each has all changes of its tables.
    pub fn captures(&self) -> bool {
        !self.pumps.is_empty() && self.pumps.iter().all(|pump| pump.entry.captures())
    }

    /// The time until GC may delete the binlogs after a drainer's checkpoint, or `None` if no pump
    /// reports a limit.
    pub fn time_until_gc(&self, checkpoint: CommitTs) -> Option<Duration> {
        let limit = self.answering_pumps().filter_map(|(_, pump)| pump.retention_limit).min()?;
        Some(limit.saturating_sub(self.age(checkpoint.ts())))
    }

    /// The pumps that responded.
    pub fn answering_pumps(&self) -> impl Iterator<Item = (&NodeStatus, &Pump)> {
        self.pumps.iter().filter_map(|node| Some((&node.entry, node.server.answer.given()?)))
    }
}

/// The tables of a cluster, without the system tables.
#[derive(Clone, Debug, Default)]
pub struct ExistingTables {
    /// As (database, table), sorted. `NotAsked` if no pump has a selection, or none responds.
    pub names: Answer<Arc<[(String, String)]>>,
    /// The tables with a TTL. `NotAsked` in capture mode, where the pumps do record TTL deletes.
    pub with_ttl: Answer<Arc<[(String, String)]>>,
    /// When they were fetched from a pump.
    pub asked_at: Ts,
}

/// The result of a request to a server.
#[derive(Clone, Debug, Default)]
pub enum Answer<T> {
    /// No request was sent, for example because the node is paused.
    #[default]
    NotAsked,
    /// The request failed.
    Failed(Failure),
    /// The response.
    Given(T),
}

impl<T> Answer<T> {
    /// The response, if there is one.
    pub fn given(&self) -> Option<&T> {
        if let Answer::Given(answer) = self { Some(answer) } else { None }
    }

    /// The failure, if there is one.
    pub fn failure(&self) -> Option<&Failure> {
        if let Answer::Failed(failure) = self { Some(failure) } else { None }
    }
}

impl<T> From<Result<T, Failure>> for Answer<T> {
    fn from(result: Result<T, Failure>) -> Self {
        result.map_or_else(Answer::Failed, Answer::Given)
    }
}

/// The response of the timestamp oracle.
#[derive(Clone, Copy, Debug)]
pub struct ClusterTime {
    /// The cluster's id.
    pub cluster: ClusterId,
    /// The oracle's clock.
    pub clock: ClockOffset,
}

/// How far a clock is ahead of this machine's clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockOffset {
    /// The estimated offset. Negative if the remote clock is behind.
    pub ahead_millis: i64,
    /// The error bound of the estimate.
    pub error_millis: i64,
}

/// A server and its response.
#[derive(Clone, Debug)]
pub struct Server<T> {
    /// Its `host:port`.
    pub host: String,
    /// Its clock.
    pub clock: Option<ClockOffset>,
    /// When its certificate expires.
    pub certificate_expiry: Option<Ts>,
    /// Its self-reported status.
    pub answer: Answer<T>,
}

impl<T> Server<T> {
    pub(crate) fn new(host: &str, answer: Answer<T>) -> Self {
        Server { host: host.to_owned(), clock: None, certificate_expiry: None, answer }
    }
}

/// A pump or a drainer.
#[derive(Clone, Debug)]
pub struct Node<T> {
    /// Its entry in the registry.
    pub entry: NodeStatus,
    /// The server at the entry's address.
    pub server: Server<T>,
}

impl<T> Node<T> {
    /// A pump's watermark or a drainer's checkpoint, as recorded in the registry. `None` if it has
    /// none yet.
    pub fn position(&self) -> Option<CommitTs> {
        u64::try_from(self.entry.max_commit_ts).ok().filter(|raw| *raw > 0).map(CommitTs::new)
    }

    /// Whether the node runs the Go implementation of TiDB Binlog.
    pub fn is_original(&self) -> bool {
        self.entry.owner().is_none()
    }
}

/// A pump's self-reported status. A Go pump fills in only some of the fields.
#[derive(Clone, Debug, Default)]
pub struct Pump {
    /// The cluster that it belongs to.
    pub cluster: Option<ClusterId>,
    /// Its version.
    pub version: Option<String>,
    /// The pump's binlogs are complete up to this position.
    pub watermark: CommitTs,
    /// The pump has no binlogs at or below this position, not even in its archive.
    pub safe_point: CommitTs,
    /// When it started recording. For a Go pump, when its process started.
    pub began_at: Ts,
    /// Which tables it has captured, and when.
    pub captured: CapturedTables,
    /// Its gaps.
    pub gaps: Vec<Gap>,
    /// The start_ts of its oldest unresolved prewrite.
    pub oldest_unresolved: Option<Ts>,
    /// The last record whose rows the pump could not decode.
    pub last_undecodable: Option<CommitTs>,
    /// Why the pump is not recording changes: the error text from `/health` or `/ready`.
    pub refusal: Option<String>,
    /// Its disk.
    pub disk: Option<Disk>,
    /// How long it keeps binlogs.
    pub retention: Option<Duration>,
    /// The age at which GC deletes binlogs even if a drainer has not read them.
    pub retention_limit: Option<Duration>,
    /// How far its archive is behind. 0 without an archive.
    pub archive_lag: Duration,
    /// The saved copies of data removed by DDLs, including failed attempts.
    pub saved_copies: Vec<binlog_saved_copies::SavedCopy>,
    /// Whether it runs with `-save-dropped`.
    pub saves_dropped: bool,
    /// Why it currently cannot save copies.
    pub saving_problem: Option<String>,
    /// The transactions that it has recorded since its start.
    pub transactions: Option<u64>,
    /// The bytes of these transactions.
    pub bytes: Option<u64>,
}

impl Pump {
    /// Whether it records changes, and is not about to stop.
    pub(crate) fn records(&self, entry: &NodeStatus) -> bool {
        entry.state == NodeState::Online && self.refusal.is_none()
    }

    /// The gaps that end above the safe point, and so lie in the retained history.
    pub fn retained_gaps(&self) -> impl Iterator<Item = &Gap> {
        self.gaps.iter().filter(|gap| gap.range.through > self.safe_point)
    }
}

/// The disk of a pump.
#[derive(Clone, Copy, Debug, Default)]
pub struct Disk {
    /// The free bytes.
    pub available: u64,
    /// The size in bytes.
    pub capacity: u64,
    /// The size of the store in bytes, or 0 if unknown.
    pub stored: u64,
    /// The free space below which the pump rejects prewrites, or 0 if unknown.
    pub reserve: u64,
    /// The time until the disk is full, if the store keeps growing at its average rate. `None` if
    /// GC stops the growth first, or if the rate is not known.
    pub full_in: Option<Duration>,
    /// Whether the store has binlogs older than the retention. If so, it grows only while something
    /// blocks GC.
    pub is_past_retention: bool,
}

/// A drainer's self-reported status.
#[derive(Clone, Debug, Default)]
pub struct Drainer {
    /// Its version.
    pub version: Option<String>,
    /// The row changes that it has applied since its start.
    pub rows: Option<u64>,
    /// The reply to `GET /status`. `None` if the drainer rejected the request because the token was
    /// missing.
    pub status: Option<DrainerStatus>,
}

/// The fields of a drainer's `GET /status` that the Go implementation does not have.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DrainerStatus {
    /// Its downstream.
    pub destination: String,
    /// What it is currently waiting for.
    pub waits_for: String,
    /// Whether it generates a MySQL binlog.
    pub writes_mysql_binlog: bool,
    /// The host of a client whose TLS handshake recently failed with the MySQL port's
    /// auto-generated certificate.
    pub failed_handshake: Option<String>,
    /// Why the MySQL binlog has halted, and how to resume it.
    pub halt: Option<String>,
    /// The pumps that it cannot reach, and for how many seconds.
    pub unreachable: BTreeMap<String, u64>,
    /// The gaps that it has accepted on an operator's instruction.
    pub accepted_gaps: Vec<SourceGap>,
    /// The transactions that it has skipped on an operator's instruction.
    pub skips: Vec<IgnoredAny>,
    /// The suspect tables, which may be inconsistent with the upstream. A table appears once for
    /// each cause.
    pub tables_in_doubt: Vec<TableInDoubt>,
    /// The tables that it has copied or compared.
    pub tables: Vec<binlog_status_page::TableReport>,
    /// Its checkpoint. During a copy, the registry holds the copy's snapshot timestamp instead.
    #[serde(rename = "LastTS")]
    pub checkpoint: CommitTs,
}

/// A suspect table: a downstream table that may be inconsistent with the upstream.
#[derive(Clone, Debug, Deserialize)]
pub struct TableInDoubt {
    /// `DATABASE.TABLE`.
    pub table: String,
    /// The category of the reason.
    pub cause: binlog_types::DoubtCause,
    /// What happened.
    pub reason: String,
}

/// A TiDB server.
#[derive(Clone, Debug)]
pub struct TidbNode {
    /// Its entry in etcd.
    pub entry: TidbServer,
    /// Its status port.
    pub server: Server<Tidb>,
}

/// What a TiDB server reports on its status port.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tidb {
    /// The setting `binlog.enable`.
    pub has_binlog: bool,
    /// The setting `binlog.ignore-error`.
    pub ignores_errors: bool,
    /// The binlogs that it has skipped since its start, because it ignores errors. `None` if
    /// unknown.
    pub skipped: Option<u64>,
}

impl TidbNode {
    /// Whether it is configured to send binlogs. `None` if neither etcd nor its status port reports
    /// this.
    pub fn has_binlog(&self) -> Option<bool> {
        match self.entry.binlog_status {
            BinlogStatus::On | BinlogStatus::Skipping => Some(true),
            BinlogStatus::Off => Some(false),
            BinlogStatus::Unknown if self.major_minor() >= Some(FIRST_WITHOUT_BINLOG) => {
                Some(false)
            }
            BinlogStatus::Unknown => self.server.answer.given().map(|tidb| tidb.has_binlog),
        }
    }

    /// The first two numbers of TiDB's version.
    fn major_minor(&self) -> Option<(u32, u32)> {
        let mut numbers = self.entry.version.split_once("-TiDB-v")?.1.split('.').map(str::parse);
        Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
    }
}

/// With more gaps than this, only the newest complete range is computed. Finding all takes too
/// long.
const MAX_GAPS: usize = 500;

/// The ranges of a source that reparo can restore.
#[derive(Clone, Debug, Default)]
pub struct Restorable {
    /// The ranges in which no binlog is missing, in order. A start of 0 means unknown.
    pub ranges: Vec<Range>,
    /// Whether older ranges are left out, because there are too many gaps.
    pub omits_older_ranges: bool,
    /// The offline pump that limits how far back `ranges` reach. The other pumps have older
    /// binlogs, but restoring these binlogs needs this pump's store, too.
    pub offline_pump: Option<NodeId>,
    /// The suspect flags raised by imports in and after the newest range, each with the end of its
    /// import.
    pub imports: Vec<(Doubt, CommitTs)>,
}

impl Restorable {
    /// Finds the restorable ranges of an open source.
    pub fn of(feed: &RangeFeed) -> Self {
        let holdings = feed.holdings();
        let imports_from =
            |range: &Range| feed.noted_imports(Range { through: CommitTs::MAX, ..*range });
        let gap_ends =
            || holdings.iter().flat_map(|holding| &holding.gaps).map(|gap| gap.range.through);
        if gap_ends().count() <= MAX_GAPS {
            let ranges = feed.complete_ranges();
            let start = ranges.first().map(|range| range.after);
            let offline = if let RangeFeed::Pumps(pumps) = feed { &pumps.offline[..] } else { &[] };
            let has_older = holdings.iter().all(|holding| Some(holding.range.after) < start);
            let limiting =
                offline.iter().find(|(_, seen)| has_older && Some(CommitTs::from(*seen)) == start);
            return Restorable {
                imports: ranges.last().map(imports_from).unwrap_or_default(),
                ranges,
                omits_older_ranges: false,
                offline_pump: limiting.map(|(pump, _)| pump.clone()),
            };
        }
        let starts = holdings.iter().map(|holding| holding.range.after);
        let (newest, _) = feed.complete_after(gap_ends().chain(starts).max().unwrap_or_default());
        Restorable {
            ranges: if newest.is_empty() { Vec::new() } else { vec![newest] },
            omits_older_ranges: true,
            offline_pump: None,
            imports: imports_from(&newest),
        }
    }
}

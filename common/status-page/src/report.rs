//! A snapshot of a node's state. It contains no rows and no secrets.

use std::time::Duration;

use binlog_cluster::{NodeKind, NodeState};
use binlog_types::{ClusterId, CommitTs, NodeId, SourceGap, Ts};

use crate::Disk;
use crate::first_copy::FirstCopyProgress;
use crate::mysql_port::MysqlPortReport;

/// How many gaps a report lists. A store can have hundreds of thousands.
const MAX_LISTED_GAPS: usize = 20;

/// The state of a node.
#[derive(Clone, Debug)]
pub struct Report {
    /// Its cluster.
    pub cluster: ClusterId,
    /// Its name.
    pub id: NodeId,
    /// Its state.
    pub state: NodeState,
    /// The current time on its machine.
    pub now: Ts,
    /// The watermark of a pump, or the checkpoint of a drainer. 0 if there is none yet.
    pub position: CommitTs,
    /// What has to happen before the position moves.
    pub waits_for: String,
    /// Descriptions of the problems that an operator must fix.
    pub problems: Vec<String>,
    /// The paths that it writes to.
    pub disks: Vec<Disk>,
    /// The part that is specific to a pump or a drainer.
    pub role: Role,
}

impl Report {
    pub(crate) fn kind(&self) -> NodeKind {
        match self.role {
            Role::Pump(_) => NodeKind::Pump,
            Role::Drainer(_) => NodeKind::Drainer,
        }
    }

    /// How long ago `ts` was.
    pub(crate) fn age(&self, ts: CommitTs) -> Duration {
        Duration::from_millis(self.now.physical().saturating_sub(ts.ts().physical()))
    }
}

/// The part of a report that depends on the kind of node.
#[derive(Clone, Debug)]
pub enum Role {
    /// The node is a pump.
    Pump(PumpReport),
    /// The node is a drainer.
    Drainer(DrainerReport),
}

/// What only a pump reports.
#[derive(Clone, Debug)]
pub struct PumpReport {
    /// Whether it accepts prewrites, as reported by `/ready`.
    pub is_ready: bool,
    /// Whether it captures from TiKV.
    pub captures: bool,
    /// The tables that it captures, or `None` for all tables.
    pub tables: Option<String>,
    /// The combined retention of the store and the archive, or `None` if it is unlimited.
    pub retention: Option<Duration>,
    /// The end of an operator's hold.
    pub hold_end: Option<Ts>,
    /// How far the archive lags behind the watermark, or `None` if there is no archive.
    pub archive_lag: Option<Duration>,
    /// The store's statistics. `None` until they have been read once.
    pub store: Option<StoreReport>,
    /// The other nodes in the registry.
    pub peers: Vec<Peer>,
}

/// What a pump has in its store and its archive.
#[derive(Clone, Debug)]
pub struct StoreReport {
    /// The history has the records after this position. 0 if unknown.
    pub begins_after: CommitTs,
    /// The number of unresolved prewrites.
    pub unresolved: usize,
    /// The age of the oldest unresolved prewrite.
    pub oldest_unresolved: Option<Duration>,
    /// The gaps of the history, without the gaps before its start.
    pub gaps: GapList,
    /// The end of the newest gap, or 0 if there is none. Binlogs that GC deleted before a drainer
    /// read them also count as a gap.
    pub newest_gap_end: CommitTs,
}

/// A node, as the registry shows it.
#[derive(Clone, Debug)]
pub struct Peer {
    /// Pump or drainer.
    pub kind: NodeKind,
    /// Its name.
    pub id: NodeId,
    /// Its `host:port`.
    pub host: String,
    /// The state that it last published.
    pub state: NodeState,
    /// Its watermark or its checkpoint.
    pub position: CommitTs,
}

/// What only a drainer reports.
#[derive(Clone, Debug)]
pub struct DrainerReport {
    /// The downstream, without credentials.
    pub destination: String,
    /// `None` unless it is running its initial load.
    pub first_copy: Option<FirstCopyProgress>,
    /// The pumps that it reads.
    pub sources: Vec<Source>,
    /// The gaps that an operator has accepted.
    pub gaps: GapList,
    /// How many transactions and DDLs operators have told it to skip.
    pub skips: usize,
    /// The suspect tables: downstream tables that may be inconsistent with the upstream.
    pub doubts: Vec<binlog_types::Doubt>,
    /// The tables with a past or pending copy or consistency check.
    pub tables: Vec<crate::TableReport>,
    /// The interval between consistency checks of all tables.
    pub compare_every: Option<Duration>,
    /// `None` unless it has a MySQL port.
    pub mysql_port: Option<MysqlPortReport>,
}

/// A pump, as a drainer sees it.
#[derive(Clone, Debug)]
pub struct Source {
    /// Its name.
    pub id: NodeId,
    /// Its `host:port`.
    pub host: String,
    /// The drainer has received everything up to here.
    pub position: CommitTs,
    /// What the drainer is doing with this pump, or the last error.
    pub activity: String,
    /// How long the pump has been unreachable. `None` while it is connected.
    pub unreachable_for: Option<Duration>,
}

/// The number of gaps, and the newest ones.
#[derive(Clone, Debug, Default)]
pub struct GapList {
    pub(crate) count: usize,
    /// The gap with the latest end is first.
    pub(crate) newest: Vec<SourceGap>,
}

impl FromIterator<SourceGap> for GapList {
    fn from_iter<I: IntoIterator<Item = SourceGap>>(gaps: I) -> Self {
        let mut list = GapList::default();
        for gap in gaps {
            list.count += 1;
            let place = list
                .newest
                .partition_point(|newer| newer.gap.range.through > gap.gap.range.through);
            list.newest.insert(place, gap);
            list.newest.truncate(MAX_LISTED_GAPS);
        }
        list
    }
}

#[cfg(test)]
mod tests {
    use binlog_types::{Gap, Range};

    use super::*;

    #[test]
    fn a_list_counts_all_gaps_and_keeps_the_newest() {
        let gap = |end| {
            let range = Range { after: CommitTs::ZERO, through: CommitTs::new(end) };
            SourceGap { holder: "pump".to_owned(), gap: Gap::new(range, "lost") }
        };
        let list: GapList = (50..=100).chain(1..50).map(gap).collect();
        assert_eq!((list.count, list.newest), (100, (81..=100).rev().map(gap).collect()));
    }
}

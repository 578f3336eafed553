//! The state of a node at one moment. It has no rows and no secrets.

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
    /// The time of its machine.
    pub now: Ts,
    /// The watermark of a pump, or the checkpoint of a drainer. 0: none yet.
    pub position: CommitTs,
    /// What has to happen before the position moves.
    pub waits_for: String,
    /// What an operator must repair, in sentences.
    pub problems: Vec<String>,
    /// The places that it writes to.
    pub disks: Vec<Disk>,
    /// What only a pump or only a drainer has.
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
    /// Whether it accepts prewrites, as `/ready` says.
    pub is_ready: bool,
    /// Whether it captures from TiKV.
    pub captures: bool,
    /// The tables that it captures. None: all.
    pub tables: Option<String>,
    /// How long store and archive together keep binlogs. None: for ever.
    pub retention: Option<Duration>,
    /// The end of an operator's hold.
    pub hold_end: Option<Ts>,
    /// How far the archive is behind the watermark. None: there is no archive.
    pub archive_lag: Option<Duration>,
    /// The figures of the store. `None` until they have been read once.
    pub store: Option<StoreReport>,
    /// The other nodes in the registry.
    pub peers: Vec<Peer>,
}

/// What a pump has in its store and its archive.
#[derive(Clone, Debug)]
pub struct StoreReport {
    /// The history has the records after this position. 0: not known.
    pub begins_after: CommitTs,
    /// The number of unresolved prewrites.
    pub unresolved: usize,
    /// The age of the oldest unresolved prewrite.
    pub oldest_unresolved: Option<Duration>,
    /// The gaps of the history, without the gaps before its start.
    pub gaps: GapList,
    /// The end of the newest gap. Binlogs that GC has deleted before a drainer read them count,
    /// too. 0: there is none.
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
    /// Where it writes, without credentials.
    pub destination: String,
    /// `None` unless it is making its first copy.
    pub first_copy: Option<FirstCopyProgress>,
    /// The pumps that it reads.
    pub sources: Vec<Source>,
    /// The gaps that an operator has accepted.
    pub gaps: GapList,
    /// How many transactions and DDLs operators have told it to skip.
    pub skips: usize,
    /// The tables of its destination that may differ from the source.
    pub doubts: Vec<binlog_types::Doubt>,
    /// The tables that it has copied or compared, or is going to.
    pub tables: Vec<crate::TableReport>,
    /// How often it compares all tables.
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

//! Computes the coverage of *replicas*: pumps in capture mode, and their stores. Each replica has
//! the schema and the rows of the tables that it selects, so rows are missing only if they are
//! missing from every replica that selected their table.
//!
//! `ends` determines the default start and end of a range, and `missing` finds what the replicas do
//! not cover in a range. This module does no I/O.

mod ends;
mod missing;
#[cfg(test)]
mod tests;

use binlog_catalog::captured::{Coverage, Held, Hole};
use binlog_catalog::{CapturedTables, FilterLists, TableList};
use binlog_types::{CommitTs, Range};

use crate::holding::Holding;

/// A pump in capture mode, or its store.
#[derive(Clone, Debug)]
pub(super) struct Replica {
    pub(super) holding: Holding,
    /// Where the capture began. The `holding` begins later if binlogs are purged.
    pub(super) begins_after: CommitTs,
    pub(super) safe_point: CommitTs,
    /// Whether its watermark is still advancing.
    pub(super) is_running: bool,
    pub(super) captured: CapturedTables,
}

impl Replica {
    /// The range of the `holding`. For a running replica, it includes the future.
    fn extent(&self) -> Range {
        let range = self.holding.range;
        if self.is_running { Range { through: CommitTs::MAX, ..range } } else { range }
    }

    /// The parts of the extent in which the replica has no gaps.
    fn complete_ranges(&self) -> Vec<Range> {
        subtract(self.extent(), self.holding.gaps.iter().map(|gap| gap.range).collect())
    }

    fn is_purged(&self) -> bool {
        self.safe_point >= self.begins_after
    }
}

/// A pump of the cluster that does not respond, or that the user omitted.
#[derive(Clone, Debug)]
pub(super) struct UnreadReplica {
    pub(super) name: String,
    /// Its current selection, or all tables if that is unknown.
    pub(super) tables: TableList,
}

/// The tables that a command requests, matched against the selections of [`Replicas`]. It holds one
/// coverage for each set of patterns.
#[derive(Clone, Debug, Default)]
pub(super) struct Wanted(Vec<Coverage>);

impl Wanted {
    fn holes(&self, range: Range, held: &[Held]) -> Vec<Hole> {
        self.0.iter().flat_map(|coverage| coverage.holes(range, held)).collect()
    }

    /// See [`Coverage::overlaps`].
    pub(super) fn overlaps(&self, pumps: &[usize], range: Range) -> Vec<Range> {
        self.0.iter().flat_map(|coverage| coverage.overlaps(pumps, range)).collect()
    }

    /// The first requested tables that no replica selected during some part of `range`.
    pub(super) fn never_captured(&self, range: Range) -> Option<Hole> {
        self.0.iter().find_map(|coverage| coverage.never_captured(range))
    }
}

/// The replicas of a source. Empty if its pumps are in binlog mode.
#[derive(Clone, Debug, Default)]
pub(super) struct Replicas {
    /// The running pumps in their order, and then the stores.
    pub(super) read: Vec<Replica>,
    pub(super) unread: Vec<UnreadReplica>,
}

impl Replicas {
    pub(super) fn have_all_tables(&self) -> bool {
        self.read.iter().all(|replica| replica.captured.is_everything())
    }

    /// Requests every table that the lists can select.
    pub(super) fn want(&self, tables: &FilterLists) -> Wanted {
        Wanted(vec![self.coverage(tables)])
    }

    /// Requests the tables in the latest selection of any pump, including pumps that are not being
    /// read, except for the tables that `filter` ignores.
    pub(super) fn want_captured(&self, filter: &FilterLists) -> Wanted {
        let newest = |replica: &Replica| {
            replica.captured.list_after(replica.holding.range.through).tables.lists()
        };
        let of_unread = self.unread.iter().map(|pump| pump.tables.lists());
        let coverages = self.read.iter().map(newest).chain(of_unread).map(|mut tables| {
            tables.ignore_dbs.extend_from_slice(&filter.ignore_dbs);
            tables.ignore_tables.extend_from_slice(&filter.ignore_tables);
            self.coverage(&tables)
        });
        Wanted(coverages.collect())
    }

    /// Requests, at each point in time, the tables that any replica selects at that time. Before
    /// its start, a replica counts as selecting all tables.
    pub(super) fn want_any(&self) -> Wanted {
        Wanted(vec![Coverage::of_captured(&self.selections())])
    }

    fn coverage(&self, tables: &FilterLists) -> Coverage {
        Coverage::new(tables, &self.selections())
    }

    pub(super) fn selections(&self) -> Vec<&CapturedTables> {
        self.read.iter().map(|replica| &replica.captured).collect()
    }

    fn held(&self) -> Vec<Held> {
        let held = self.read.iter().enumerate().flat_map(|(pump, replica)| {
            replica.complete_ranges().into_iter().map(move |range| Held { pump, range })
        });
        held.collect()
    }

    /// The replicas that have selected the tables of a hole.
    fn selecting<'a>(&'a self, hole: &'a Hole) -> impl Iterator<Item = &'a Replica> {
        hole.pumps.iter().map(|pump| &self.read[*pump])
    }

    /// Finds a replica that already covers all of `range`, and beyond which no other replica has
    /// rows of the requested tables.
    pub(super) fn sufficient_pump(&self, wanted: &Wanted, range: Range) -> Option<usize> {
        let range = Range { after: range.after.max(self.earliest_start()), ..range };
        self.complete_pumps(range).find(|pump| self.are_sufficient(&[*pump], wanted, range))
    }

    /// Like [`Replicas::sufficient_pump`], but finds a minimal set of replicas.
    pub(super) fn sufficient_pumps(&self, wanted: &Wanted, range: Range) -> Option<Vec<usize>> {
        let range = Range { after: range.after.max(self.earliest_start()), ..range };
        let mut pumps: Vec<usize> = self.complete_pumps(range).collect();
        for position in (0..pumps.len()).rev() {
            let pump = pumps.remove(position);
            if !self.are_sufficient(&pumps, wanted, range) {
                pumps.insert(position, pump);
            }
        }
        self.are_sufficient(&pumps, wanted, range).then_some(pumps)
    }

    fn complete_pumps(&self, range: Range) -> impl Iterator<Item = usize> {
        (0..self.read.len()).filter(move |pump| {
            let replica = &self.read[*pump];
            range.through <= replica.holding.range.through
                && subtract(range, replica.complete_ranges()).is_empty()
        })
    }

    fn are_sufficient(&self, pumps: &[usize], wanted: &Wanted, range: Range) -> bool {
        let held: Vec<Held> = pumps.iter().map(|&pump| Held { pump, range }).collect();
        let is_in_another =
            |hole: &Hole| self.selecting(hole).any(|replica| replica.extent().overlaps(hole.range));
        !pumps.is_empty() && !wanted.holes(range, &held).iter().any(is_in_another)
    }
}

/// The parts of `range` that are in none of `others`.
fn subtract(range: Range, mut others: Vec<Range>) -> Vec<Range> {
    Range::join(&mut others);
    let mut parts = Vec::new();
    let mut after = range.after;
    for other in others {
        parts.push(Range { after, through: other.after.min(range.through) });
        after = after.max(other.through);
    }
    parts.push(Range { after, through: range.through });
    parts.retain(|part| !part.is_empty());
    parts
}

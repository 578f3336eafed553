//! Determines where the replicas' coverage of the requested tables begins and ends, and which
//! replicas a reader must wait for.
//!
//! Pumps that split the tables of a cluster never start or stop at exactly the same time, and in
//! between they hold only partial transactions. A range without a start therefore begins when the
//! last of them started, and a range without a stop ends when the first of them stopped.

use std::time::Duration;

use binlog_catalog::captured::{Held, Hole};
use binlog_types::{CommitTs, Range, local_time};

use super::{Replica, Replicas, Wanted, subtract};

/// Pumps that start or stop within this interval count as doing so together. Beyond it, shortening
/// the range would hide too much, so the rows are reported as missing and the user decides.
const TOGETHER: Duration = Duration::from_secs(15 * 60);
/// The lag between running pumps that is tolerated without a note.
const USUAL_LAG: Duration = Duration::from_secs(30);

fn time_between(earlier: CommitTs, later: CommitTs) -> Duration {
    Duration::from_millis(later.ts().physical().saturating_sub(earlier.ts().physical()))
}

impl Replicas {
    /// The replicas that have ever had a requested table, or all replicas if none has.
    fn useful(&self, wanted: &Wanted) -> Vec<&Replica> {
        let useful = self.read.iter().enumerate().filter(|(pump, replica)| {
            let life = Range { after: replica.begins_after, ..replica.extent() };
            wanted.0.iter().any(|coverage| coverage.is_useful(*pump, life))
        });
        let useful: Vec<&Replica> = useful.map(|(_, replica)| replica).collect();
        if useful.is_empty() { self.read.iter().collect() } else { useful }
    }

    pub(super) fn earliest_start(&self) -> CommitTs {
        self.read.iter().map(|replica| replica.holding.range.after).min().unwrap_or_default()
    }

    /// The replica whose oldest binlog is the default start of a range.
    pub(super) fn first(&self, wanted: &Wanted) -> Option<&Replica> {
        let mut replicas = self.useful(wanted);
        replicas.sort_by_key(|replica| replica.holding.range.after);
        let oldest = *replicas.first()?;
        let held = self.held();
        let mut together = replicas.into_iter().take_while(|replica| {
            !replica.is_purged()
                && time_between(oldest.begins_after, replica.begins_after) <= TOGETHER
        });
        // Skip only the time before a pump started, never a gap or complete binlogs.
        let has_not_begun = |hole: &Hole| {
            !hole.pumps.is_empty()
                && self.selecting(hole).all(|replica| replica.begins_after >= hole.range.through)
        };
        let first = together.find(|replica| {
            let after = replica.begins_after;
            let skipped = Range { after: oldest.begins_after, through: after };
            let next = wanted.holes(Range { after, through: after.ts().next().into() }, &held);
            next.is_empty()
                && wanted.holes(skipped, &held).iter().all(has_not_begun)
                && subtract(skipped, self.incomplete_ranges(wanted, skipped)).is_empty()
        });
        first.or(Some(oldest))
    }

    fn highest_watermark(&self, wanted: &Wanted) -> CommitTs {
        let useful = self.useful(wanted).into_iter();
        useful.map(|replica| replica.holding.range.through).max().unwrap_or_default()
    }

    /// The default end of a range: the minimum, over the requested tables, of the highest watermark
    /// among the replicas that have the table.
    pub(in crate::feed) fn end(&self, wanted: &Wanted) -> CommitTs {
        let highest = self.highest_watermark(wanted);
        let mut end = highest;
        loop {
            let behind = self.behind(wanted, end).into_iter().map(|pump| &self.read[pump]);
            let limiting = behind.filter(|replica| {
                replica.is_running
                    || time_between(replica.holding.range.through, highest) <= TOGETHER
            });
            let Some(after) = limiting.map(|replica| replica.holding.range.through).max() else {
                return end;
            };
            // Another replica may have had the tables for a part of that time.
            let holes = wanted.holes(Range { after, through: end }, &self.held_so_far());
            let last = holes.iter().filter(|hole| hole.range.through == end);
            end = last.map(|hole| hole.range.after).fold(after, Ord::max);
        }
    }

    /// What the replicas have up to their watermarks.
    fn held_so_far(&self) -> Vec<Held> {
        let mut held = self.held();
        for Held { pump, range } in &mut held {
            range.through = range.through.min(self.read[*pump].holding.range.through);
        }
        held
    }

    /// The replicas that have not reached `through`, and that select a requested table that no
    /// other replica covers at that point.
    pub(in crate::feed) fn behind(&self, wanted: &Wanted, through: CommitTs) -> Vec<usize> {
        let is_behind = |pump: &usize| self.read[*pump].holding.range.through < through;
        let held = self.held_so_far();
        let holes = wanted.holes(Range { after: through.ts().prev().into(), through }, &held);
        let is_needed = |pump: &usize| holes.iter().any(|hole| hole.pumps.contains(pump));
        (0..self.read.len()).filter(is_behind).filter(is_needed).collect()
    }

    /// Returns a note on why `range` begins after the start of some replicas.
    pub(in crate::feed) fn note_on_start(&self, wanted: &Wanted, range: Range) -> Option<String> {
        let first = self.first(wanted).filter(|first| first.begins_after == range.after)?;
        (self.earliest_start() < range.after).then(|| {
            format!(
                "note: the range starts where {} began, at {}: earlier binlogs do not include its \
                 tables",
                first.holding.name,
                local_time(range.after.ts())
            )
        })
    }

    /// Returns a note on why `range` ends before the watermark of some replicas.
    pub(in crate::feed) fn note_on_end(&self, wanted: &Wanted, range: Range) -> Option<String> {
        let newest = self.read.iter().map(|replica| replica.holding.range.through).max()?;
        let behind = self.behind(wanted, newest).into_iter();
        let ended = behind
            .map(|pump| &self.read[pump])
            .filter(|replica| replica.holding.range.through <= range.through);
        let last = ended.max_by_key(|replica| replica.holding.range.through)?;
        let end = last.holding.range.through;
        let is_usual = last.is_running && time_between(end, newest) <= USUAL_LAG;
        if is_usual || range.through != self.end(wanted) {
            return None;
        }
        Some(format!(
            "note: {} is complete only through {end} ({}): later binlogs do not include its tables",
            last.holding.name,
            local_time(end.ts())
        ))
    }
}

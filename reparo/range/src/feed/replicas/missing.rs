//! Finds where the *replicas* do not cover the requested tables, and explains why. A replica here
//! is a pump in capture mode, not a downstream database.

use std::cmp::Reverse;

use binlog_catalog::captured::Hole;
use binlog_types::{CommitTs, Gap, GapReason, Range, SourceGap, local_time};

use super::{Replica, Replicas, Wanted, subtract};
use crate::error::Error;
use crate::missing_binlogs::{CompletenessCheck, MissingBinlogs, find_purged, find_unknown_start};

impl Replicas {
    /// Finds the missing binlogs of `range`. Also returns the part of the range that can be read.
    pub(in crate::feed) fn completeness(&self, wanted: &Wanted, range: Range) -> CompletenessCheck {
        let earliest = self.read.iter().min_by_key(|replica| replica.holding.range.after);
        let first = self.first(wanted).filter(|first| first.holding.range.after < range.through);
        let last = self.read.iter().max_by_key(|replica| replica.holding.range.through);
        let (Some(first), Some(last)) = (first.or(earliest), last) else {
            return CompletenessCheck { available: range, missing_binlogs: Vec::new() };
        };
        let start = first.holding.range.after;
        let has_earlier = self.earliest_start() < start;
        let mut rest = Range { after: range.after.max(start), ..range };
        let mut available = range;
        let mut missing = Vec::new();
        if first.is_purged() {
            missing.extend(find_purged(&first.holding.name, range, first.safe_point));
            available = rest;
        } else if has_earlier && range.after == CommitTs::ZERO {
            available = rest;
        } else if has_earlier && range.after >= self.earliest_start() {
            // Some tables are available before `start`, so report the others by name.
            rest = range;
        } else {
            missing.extend(find_unknown_start([start].into_iter(), range));
        }
        missing.extend(self.in_no_replica(rest).into_iter().map(|part| missing_in_all(last, part)));
        missing.extend(self.missing_tables(wanted, rest));
        // The user sees only the first error, so the start or stop that it suggests should work.
        missing.sort_by_key(|missing| {
            let purged_through = match missing.error {
                Error::Purged { safe_point, .. } => safe_point,
                _ => CommitTs::ZERO,
            };
            (Reverse(purged_through), missing.gap.gap.range.after)
        });
        CompletenessCheck { available, missing_binlogs: missing }
    }

    /// The parts of `range` in which any requested table is missing.
    pub(in crate::feed) fn incomplete_ranges(&self, wanted: &Wanted, range: Range) -> Vec<Range> {
        let holes = wanted.holes(range, &self.held());
        let mut parts = holes.iter().map(|hole| hole.range).collect();
        Range::join(&mut parts);
        parts
    }

    fn in_no_replica(&self, range: Range) -> Vec<Range> {
        subtract(range, self.read.iter().flat_map(Replica::complete_ranges).collect())
    }

    /// Finds the requested tables that are missing during periods in which a replica has other
    /// tables.
    pub(in crate::feed) fn missing_tables(
        &self,
        wanted: &Wanted,
        range: Range,
    ) -> Vec<MissingBinlogs> {
        if self.have_all_tables() {
            return Vec::new();
        }
        let in_none = self.in_no_replica(range);
        let mut missing: Vec<MissingBinlogs> = Vec::new();
        for hole in wanted.holes(range, &self.held()) {
            for part in subtract(hole.range, in_none.clone()) {
                let found = self.explain(&Hole { range: part, ..hole.clone() }, range);
                if missing.iter().all(|known| known.gap != found.gap) {
                    missing.push(found);
                }
            }
        }
        missing
    }

    fn explain(&self, hole: &Hole, requested: Range) -> MissingBinlogs {
        let Hole { range, tables, .. } = hole;
        let holder = |replica: &Replica| format!("{}, for {tables}", replica.holding.name);
        let gap_of = |replica: &Replica, reason: GapReason| SourceGap {
            holder: holder(replica),
            gap: Gap { range: *range, reason },
        };
        let subject = |replica: &Replica| format!("{}, which has {tables},", replica.holding.name);
        let purged = self.selecting(hole).filter(|replica| {
            range.overlaps(Range { after: replica.begins_after, through: replica.safe_point })
        });
        if let Some(replica) = purged.min_by_key(|replica| replica.safe_point) {
            let safe_point = replica.safe_point;
            let error =
                Error::Purged { holder: subject(replica), after: requested.after, safe_point };
            return MissingBinlogs { gap: gap_of(replica, GapReason::Purged), error };
        }
        for replica in self.selecting(hole) {
            if let Some(own) = replica.holding.gaps.iter().find(|gap| gap.range.overlaps(*range)) {
                let gap = gap_of(replica, own.reason.clone());
                return MissingBinlogs { error: Error::Gap(gap.clone()), gap };
            }
        }
        let mut selecting = self.selecting(hole);
        if let Some(replica) = selecting.find(|replica| replica.extent().through == range.after) {
            let error = Error::EndsAboveWatermark {
                holder: subject(replica),
                watermark: range.after,
                through: requested.through,
            };
            return MissingBinlogs { gap: gap_of(replica, after_the_end()), error };
        }
        let gap = Gap::new(*range, format!("no pump that is read has {tables}"));
        let gap = SourceGap { holder: "the pumps".to_owned(), gap };
        MissingBinlogs { gap, error: self.not_captured(hole) }
    }

    /// The error for tables that no replica captured. It describes what each replica captured
    /// instead.
    pub(in crate::feed) fn not_captured(&self, hole: &Hole) -> Error {
        let Hole { range, tables, .. } = hole;
        let moment = |ts: CommitTs| format!("{} (TSO {ts})", local_time(ts.ts()));
        let mut causes = Vec::new();
        for replica in &self.read {
            let name = &replica.holding.name;
            let end = replica.extent().through;
            if replica.begins_after >= range.through {
                causes.push(format!("{name} began at {}", moment(replica.begins_after)));
            } else if end <= range.after {
                causes.push(format!("{name} ends at {}", moment(end)));
            } else {
                let selections = replica.captured.describe(*range);
                causes.extend(selections.map(|text| format!("{name} {text}")));
            }
        }
        for pump in &self.unread {
            causes.push(format!("{} is not read, and may have {}", pump.name, pump.tables));
        }
        Error::NotCaptured(format!(
            "no pump that is read has {tables} after {} and through {}: {}. Start a pump that has \
             these rows, or add its directory or archive (-from). Or select only captured tables \
             with -db or -table. -allow-gaps continues without the rows",
            moment(range.after),
            moment(range.through),
            causes.join("; ")
        ))
    }
}

fn after_the_end() -> GapReason {
    GapReason::Other("after the end of the store".to_owned())
}

/// Describes a `part` that no replica has. `last` is the replica with the highest watermark.
fn missing_in_all(last: &Replica, part: Range) -> MissingBinlogs {
    let holder = last.holding.name.clone();
    let watermark = last.holding.range.through;
    if part.after < watermark {
        let gap = SourceGap { holder, gap: Gap { range: part, reason: GapReason::NotCaptured } };
        return MissingBinlogs { error: Error::Gap(gap.clone()), gap };
    }
    let gap = Gap { range: part, reason: after_the_end() };
    MissingBinlogs {
        gap: SourceGap { holder: holder.clone(), gap },
        error: Error::EndsAboveWatermark { holder, watermark, through: part.through },
    }
}

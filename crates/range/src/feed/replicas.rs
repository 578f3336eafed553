//! Checks a range of pumps that capture from TiKV. They are replicas, so a binlog is missing only
//! if all of them lack it.

use binlog_types::{CommitTs, Gap, GapReason, Range, SourceGap};

use crate::error::Error;
use crate::holding::Holding;
use crate::missing_binlogs::{
    CompletenessCheck, MissingBinlogs, find_gap, find_purged, find_unknown_start,
};

/// A pump that captures, or its store.
#[derive(Clone, Debug)]
pub(super) struct Replica {
    pub(super) holding: Holding,
    pub(super) safe_point: CommitTs,
    /// Whether its watermark still rises.
    pub(super) is_running: bool,
}

impl Replica {
    /// The ranges in which the replica lacks no binlogs. For a running replica, they include the
    /// future.
    fn complete_ranges(&self) -> Vec<Range> {
        let Range { after, through } = self.holding.range;
        let gaps: Vec<Range> = self.holding.gaps.iter().map(|gap| gap.range).collect();
        let through = if self.is_running { CommitTs::MAX } else { through };
        subtract(Range { after, through }, gaps)
    }

    /// Whether the replica has all binlogs of `range` now.
    pub(super) fn has_all(&self, range: Range) -> bool {
        range.through <= self.holding.range.through
            && subtract(range, self.complete_ranges()).is_empty()
    }
}

/// The parts of `range` that none of the replicas has.
pub(super) fn missing_ranges(replicas: &[Replica], range: Range) -> Vec<Range> {
    subtract(range, replicas.iter().flat_map(Replica::complete_ranges).collect())
}

/// Finds the binlogs of `range` that all replicas lack. Also returns the part of the range after
/// all purged binlogs.
pub(super) fn completeness(replicas: &[Replica], range: Range) -> CompletenessCheck {
    let first = replicas.iter().min_by_key(|replica| replica.holding.range.after);
    let last = replicas.iter().max_by_key(|replica| replica.holding.range.through);
    let (Some(first), Some(last)) = (first, last) else {
        return CompletenessCheck { available: range, missing_binlogs: Vec::new() };
    };
    let begins_after = first.holding.range.after;
    let watermark = last.holding.range.through;
    let is_purged = first.safe_point >= begins_after;
    let missing_start = if is_purged {
        find_purged(&first.holding.name, range, first.safe_point)
    } else {
        find_unknown_start([begins_after].into_iter(), range)
    };
    let mut missing = Vec::from_iter(missing_start);
    for part in missing_ranges(replicas, Range { after: range.after.max(begins_after), ..range }) {
        let holder = last.holding.name.clone();
        if part.after >= watermark {
            let error = Error::EndsAboveWatermark {
                holder: holder.clone(),
                watermark,
                through: range.through,
            };
            let gap = SourceGap { holder, gap: Gap::new(part, "after the end of the store") };
            missing.push(MissingBinlogs { gap, error });
        } else {
            missing.extend(find_gap(
                &holder,
                range,
                CommitTs::ZERO,
                &Gap { range: part, reason: GapReason::NotCaptured },
            ));
        }
    }
    let after = if is_purged { range.after.max(begins_after) } else { range.after };
    CompletenessCheck { available: Range { after, ..range }, missing_binlogs: missing }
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

#[cfg(test)]
mod tests {
    use super::*;

    fn range(after: u64, through: u64) -> Range {
        Range { after: CommitTs::new(after), through: CommitTs::new(through) }
    }

    fn replica(has: Range, safe_point: u64, gaps: &[Range]) -> Replica {
        let gaps = gaps.iter().map(|gap| Gap::new(*gap, "test")).collect();
        let holding = Holding { name: "store".to_owned(), range: has, gaps };
        Replica { holding, safe_point: CommitTs::new(safe_point), is_running: false }
    }

    #[test]
    fn only_what_all_replicas_lack_is_missing() {
        let replicas = [
            replica(range(10, 80), 10, &[range(30, 50)]),
            replica(range(40, 100), 0, &[range(70, 90)]),
        ];
        let missing = |replicas: &[Replica], wanted| -> Vec<Range> {
            completeness(replicas, wanted)
                .missing_binlogs
                .iter()
                .map(|missing| missing.gap.gap.range)
                .collect()
        };
        assert_eq!(missing(&replicas, range(40, 80)), []);
        assert_eq!(
            missing(&replicas, range(5, 110)),
            [range(5, 10), range(30, 40), range(80, 90), range(100, 110)]
        );
        assert_eq!(completeness(&replicas, range(5, 20)).available, range(10, 20));
        // A range without a start begins where the capture began.
        assert_eq!(
            (missing(&replicas[1..], range(0, 60)), missing(&replicas[1..], range(39, 60))),
            (vec![], vec![range(39, 40)])
        );
        assert!(replicas[1].has_all(range(40, 70)) && !replicas[1].has_all(range(40, 71)));
    }
}

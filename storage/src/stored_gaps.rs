//! Tracks the gaps (ranges in which records may be missing) that are not caused by a single
//! transaction.
//!
//! These gaps are stored in the column family `meta`. The gaps of single transactions, such as late
//! commits, are in [`Pairing`](crate::pairing::Pairing).

use binlog_types::{CommitTs, Gap, GapReason, Range};

use crate::Error;
use crate::format::meta;
use crate::identity::read_meta;
use crate::rocks::Db;

/// The stored gaps, by reason. Each list is sorted, and its ranges do not overlap.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredGaps {
    /// Ranges that GC deleted before every drainer had read them. These gaps are permanent.
    pub(crate) purged_unread: Vec<Range>,
    /// Ranges whose binlogs another pump received while it used this pump's name.
    pub(crate) of_other_pump: Vec<Range>,
    /// Ranges that could not be captured from TiKV.
    pub(crate) not_captured: Vec<Range>,
    /// The range before the first record, if the write-ahead log has lost an entry. The lost writes
    /// may have raised the safe point, so GC may have purged this range. This gap is not stored.
    pub(crate) may_be_purged: Option<Range>,
}

impl StoredGaps {
    pub(crate) fn load(db: &Db) -> Result<Self, Error> {
        let ranges =
            |key| Ok::<_, Error>(read_meta(db, key, meta::decode_ranges)?.unwrap_or_default());
        Ok(StoredGaps {
            purged_unread: ranges(meta::PURGED_UNREAD)?,
            of_other_pump: ranges(meta::OF_OTHER_PUMP)?,
            not_captured: ranges(meta::NOT_CAPTURED)?,
            may_be_purged: None,
        })
    }

    /// The gaps to report to readers. Gaps at or below the safe point are omitted, except the gaps
    /// in `purged_unread`.
    pub(crate) fn gaps(&self, safe_point: CommitTs) -> Vec<Gap> {
        let purged_unread = self.purged_unread.iter().map(|range| (range, GapReason::Purged));
        let of_other_pump = self.of_other_pump.iter().map(|range| (range, GapReason::OtherPump));
        let not_captured = self.not_captured.iter().map(|range| (range, GapReason::NotCaptured));
        let missing =
            of_other_pump.chain(not_captured).filter(|(range, _)| range.through > safe_point);
        let unknown = self.may_be_purged.map(|range| {
            Gap::new(range, "the damaged store does not know whether GC has deleted binlogs")
        });
        purged_unread
            .chain(missing)
            .map(|(range, reason)| Gap { range: *range, reason })
            .chain(unknown)
            .collect()
    }
}

/// Adds a range to a sorted list, and merges overlapping or adjacent ranges.
pub(crate) fn add(ranges: &mut Vec<Range>, range: Range) {
    if range.is_empty() {
        return;
    }
    ranges.push(range);
    Range::join(ranges);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_that_meet_become_one() {
        let range =
            |after, through| Range { after: CommitTs::new(after), through: CommitTs::new(through) };
        let mut ranges = Vec::new();
        for (after, through) in [(10, 20), (30, 40), (7, 7), (20, 25), (5, 8), (24, 31)] {
            add(&mut ranges, range(after, through));
        }
        assert_eq!(ranges, [range(5, 8), range(10, 40)]);
    }
}

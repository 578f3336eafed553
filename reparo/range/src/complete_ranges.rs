//! Finds the ranges of a source in which no binlog is missing.

use binlog_types::{CommitTs, Range};

use crate::error::Error;
use crate::feed::RangeFeed;
use crate::holding::Holding;
use crate::missing_binlogs::CompletenessCheck;

impl RangeFeed {
    /// Returns the range and the gaps of each pump, store or directory.
    pub fn holdings(&self) -> Vec<Holding> {
        match self {
            RangeFeed::Pumps(pumps) => pumps.holdings(),
            RangeFeed::Files(files) => vec![files.holding()],
        }
    }

    /// Returns the longest complete range that starts after `after`. If it ends before the newest
    /// binlog, also returns why.
    pub fn complete_after(&self, after: CommitTs) -> (Range, Option<Error>) {
        let ends = self.holdings().into_iter().map(|holding| holding.range.through);
        let through = if self.is_captured() {
            self.newest_commit_ts()
        } else {
            ends.min().unwrap_or_default()
        };
        let range = Range { after, through: through.max(after) };
        if range.is_empty() {
            return (range, None);
        }
        let CompletenessCheck { available, missing_binlogs } = self.completeness(range);
        let first = missing_binlogs.into_iter().min_by_key(|missing| missing.gap.gap.range.after);
        match first {
            None => (Range { after, through: available.through }, None),
            Some(missing) => {
                let through = missing.gap.gap.range.after.clamp(after, range.through);
                (Range { after, through }, Some(missing.error))
            }
        }
    }

    /// Returns all complete ranges, in order. A backup from one of them can be restored up to the
    /// end of the range.
    pub fn complete_ranges(&self) -> Vec<Range> {
        let mut starts: Vec<CommitTs> = Vec::new();
        for holding in self.holdings() {
            starts.push(holding.range.after);
            starts.extend(holding.gaps.iter().map(|gap| gap.range.through));
        }
        if let RangeFeed::Pumps(pumps) = self {
            // An offline pump is not read, but has no binlogs after it was last seen. So a complete
            // range can start there.
            starts.extend(pumps.offline.iter().map(|(_, last_seen)| CommitTs::from(*last_seen)));
        }
        if self.is_captured() {
            // A table may be missing for some period even though no pump has a gap.
            let after = starts.iter().copied().min().unwrap_or_default();
            let check = self.completeness(Range { after, through: self.newest_commit_ts() });
            starts
                .extend(check.missing_binlogs.iter().map(|missing| missing.gap.gap.range.through));
        }
        starts.sort();
        let mut ranges: Vec<Range> = Vec::new();
        for start in starts {
            if ranges.last().is_some_and(|last| start < last.through) {
                continue;
            }
            let (range, _) = self.complete_after(start);
            if !range.is_empty() {
                ranges.push(range);
            }
        }
        ranges
    }
}

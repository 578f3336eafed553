//! Lists the gaps in a range, in order. A gap is an interval of commit_ts in which records may be
//! missing.
//!
//! There can be hundreds of thousands of gaps, and readers ask for them whenever the watermark
//! rises. So the iterator reads only the gaps of the range, and reads at most 1000 each time it
//! locks the pairing state.

use std::collections::VecDeque;

use binlog_types::{Gap, Range};

use crate::shared::Shared;

/// How many gaps are read while the pairing state is locked.
const MAX_GAPS_PER_LOCK: usize = 1000;

/// The gaps that overlap a range, sorted by their start.
pub(crate) struct Gaps<'a> {
    shared: &'a Shared,
    /// The part of the range whose `commit_gaps` are still to be read.
    remaining: Range,
    /// Gaps from late commits and missing prewrites.
    commit_gaps: VecDeque<Gap>,
    /// Gaps with other reasons. There are few of them.
    other_gaps: VecDeque<Gap>,
}

impl<'a> Gaps<'a> {
    pub(crate) fn new(shared: &'a Shared, range: Range) -> Self {
        let mut other_gaps = shared.stored_gaps.lock().gaps(shared.safe_point());
        other_gaps.retain(|gap| gap.range.overlaps(range));
        other_gaps.extend(shared.pairing.lock().lost_gaps(range));
        other_gaps.sort_by_key(|gap| gap.range.after);
        Gaps {
            shared,
            remaining: range,
            commit_gaps: VecDeque::new(),
            other_gaps: other_gaps.into(),
        }
    }
}

impl Iterator for Gaps<'_> {
    type Item = Gap;

    fn next(&mut self) -> Option<Gap> {
        if self.commit_gaps.is_empty() && !self.remaining.is_empty() {
            self.commit_gaps =
                self.shared.pairing.lock().commit_gaps(self.remaining, MAX_GAPS_PER_LOCK).into();
            self.remaining.after =
                self.commit_gaps.back().map_or(self.remaining.through, |last| last.range.through);
        }
        let other_is_first = match (self.other_gaps.front(), self.commit_gaps.front()) {
            (Some(other), Some(commit)) => other.range.after <= commit.range.after,
            (other, _) => other.is_some(),
        };
        if other_is_first { self.other_gaps.pop_front() } else { self.commit_gaps.pop_front() }
    }
}

//! Tracks the timestamps to which the watermark may advance next. The stream is complete up to the
//! watermark.

use std::collections::VecDeque;

use binlog_types::CommitTs;

/// How many candidates are kept while the watermark cannot move.
pub(super) const MAX_CANDIDATES: usize = 64 << 10;

/// Timestamps to which the watermark may move, each paired with a prewrite's arrival number. The
/// watermark can move to a timestamp once all prewrites with smaller numbers are resolved.
#[derive(Debug)]
pub(super) struct Candidates {
    /// Ascending in both number and timestamp. A candidate is redundant if another has a smaller
    /// number and a larger timestamp.
    queue: VecDeque<(u64, CommitTs)>,
    /// The largest candidate timestamp that no longer waits for any prewrite.
    reached: CommitTs,
}

impl Candidates {
    pub(super) fn new(watermark: CommitTs) -> Self {
        Candidates { queue: VecDeque::new(), reached: watermark }
    }

    /// The largest timestamp of all candidates.
    pub(super) fn newest(&self) -> CommitTs {
        self.queue.back().map_or(self.reached, |(_, ts)| *ts)
    }

    /// Adds a candidate, unless `ts` is at or below the newest candidate.
    pub(super) fn add(&mut self, number: u64, ts: CommitTs) {
        if ts <= self.newest() {
            return;
        }
        while self.queue.back().is_some_and(|(last_number, _)| *last_number >= number) {
            self.queue.pop_back();
        }
        self.queue.push_back((number, ts));
        if self.queue.len() > MAX_CANDIDATES {
            // Drop every second candidate, but not the newest. The watermark may then move later
            // than it could, but never too early.
            let mut keep_next = self.queue.len().is_multiple_of(2);
            self.queue.retain(|_| {
                keep_next = !keep_next;
                keep_next
            });
        }
    }

    /// Adds a timestamp to which the watermark can move immediately.
    pub(super) fn add_reached(&mut self, ts: CommitTs) {
        self.reached = self.reached.max(ts);
        let reached = self.reached;
        while self.queue.pop_front_if(|(_, candidate)| *candidate <= reached).is_some() {}
    }

    /// Removes the candidates to which the watermark can now move, and returns the largest
    /// timestamp reached so far. `oldest_unresolved` is the number of the oldest unresolved
    /// prewrite.
    pub(super) fn take_reached(&mut self, oldest_unresolved: u64) -> CommitTs {
        while let Some((_, ts)) =
            self.queue.pop_front_if(|(number, _)| *number <= oldest_unresolved)
        {
            self.reached = ts;
        }
        self.reached
    }

    /// The last result of [`Self::take_reached`].
    pub(super) fn reached(&self) -> CommitTs {
        self.reached
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }
}

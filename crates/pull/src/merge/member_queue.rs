//! What the merge knows about one pump.

use std::collections::VecDeque;

use binlog_types::{CommitTs, Gap, RecordId};

use crate::record::BudgetedRecord;

/// The records of one member that are not returned yet.
#[derive(Debug)]
pub(super) struct MemberQueue {
    pub(super) records: VecDeque<BudgetedRecord>,
    /// Every record of the member up to this id was received.
    pub(super) received_through: RecordId,
    /// False once the member has left. Then the merge no longer waits for it, but still returns the
    /// records that it has sent.
    pub(super) is_live: bool,
    pub(super) is_replica: bool,
    /// The ranges in which a replica lacks records.
    gaps: Vec<Gap>,
    /// The stream may pass this member's gaps up to here.
    accepted_through: CommitTs,
}

impl MemberQueue {
    pub(super) fn new(received_through: RecordId) -> Self {
        MemberQueue {
            records: VecDeque::new(),
            received_through,
            is_live: true,
            is_replica: false,
            gaps: Vec::new(),
            accepted_through: CommitTs::ZERO,
        }
    }

    /// Adds gaps, and forgets those that end at or before `position`.
    pub(super) fn add_gaps(&mut self, gaps: Vec<Gap>, position: CommitTs) {
        self.gaps.extend(gaps);
        self.gaps.retain(|gap| gap.range.through > position);
        self.accept_gaps(self.accepted_through);
    }

    /// Removes the parts of the gaps up to `through`, so that the stream can pass them.
    pub(super) fn accept_gaps(&mut self, through: CommitTs) {
        self.accepted_through = self.accepted_through.max(through);
        for gap in &mut self.gaps {
            gap.range.after = gap.range.after.max(through);
        }
        self.gaps.retain(|gap| !gap.range.is_empty());
    }

    /// The position up to which this replica has sent all records after `position`.
    pub(super) fn gapless_through(&self, position: RecordId) -> RecordId {
        let later_gaps =
            self.gaps.iter().filter(|gap| RecordId::last_at(gap.range.through) > position);
        later_gaps
            .map(|gap| RecordId::last_at(gap.range.after))
            .fold(self.received_through, Ord::min)
    }

    /// The gap that contains the commit_ts after `position`.
    pub(super) fn gap_at(&self, position: CommitTs) -> Option<&Gap> {
        self.gaps.iter().find(|gap| gap.range.after <= position && position < gap.range.through)
    }
}

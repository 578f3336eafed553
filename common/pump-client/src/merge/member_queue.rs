//! The per-pump state of the merge that orders the records of all pumps by commit. A *member* is
//! one of these pumps, and a *replica* is a member in capture mode, not a downstream database.

use std::collections::VecDeque;

use binlog_catalog::CapturedTables;
use binlog_types::{CommitTs, Gap, GapReason, NodeId, RecordId};

use crate::Error;
use crate::pump::inbox::Announcement;
use crate::record::BudgetedRecord;

/// The records of one member that are not returned yet.
#[derive(Debug)]
pub(super) struct MemberQueue {
    pub(super) id: NodeId,
    pub(super) records: VecDeque<BudgetedRecord>,
    /// Every record of the member up to this id was received.
    pub(super) received_through: RecordId,
    /// False once the member has left or failed. Then the merge no longer waits for it, but still
    /// returns the records that it has sent.
    pub(super) is_live: bool,
    pub(super) is_replica: bool,
    /// Why a replica cannot be read any further. The stream ends with it if it needs the replica.
    pub(super) failure: Option<Error>,
    /// Which tables a replica has. Each holds for the records up to the next one, because the pump
    /// may have come back with another store.
    announcements: Vec<Announcement>,
    /// The ranges in which a replica lacks records.
    gaps: Vec<Gap>,
    /// The stream may pass this member's gaps up to here.
    pub(super) accepted_through: CommitTs,
}

impl MemberQueue {
    pub(super) fn new(id: NodeId, received_through: RecordId) -> Self {
        MemberQueue {
            id,
            records: VecDeque::new(),
            received_through,
            is_live: true,
            is_replica: false,
            failure: None,
            announcements: Vec::new(),
            gaps: Vec::new(),
            accepted_through: CommitTs::ZERO,
        }
    }

    pub(super) fn is_live_replica(&self) -> bool {
        self.is_live && self.is_replica
    }

    /// Adds gaps, and forgets the gaps that end at or before `position`.
    pub(super) fn add_gaps(&mut self, gaps: Vec<Gap>, position: CommitTs) {
        self.gaps.extend(gaps);
        self.gaps.retain(|gap| gap.range.through > position);
    }

    pub(super) fn add_announcements(&mut self, announcements: Vec<Announcement>) {
        self.announcements.extend(announcements);
        self.announcements.dedup_by(|later, earlier| later.captured == earlier.captured);
    }

    /// The tables that the replica has announced for its records after `position`. None: it was
    /// never reached.
    pub(super) fn captured_at(&self, position: RecordId) -> Option<&CapturedTables> {
        let current = self.announcements.iter().rfind(|said| said.after <= position);
        current.map(|said| &said.captured)
    }

    /// Where another announcement takes over.
    pub(super) fn next_announcement(&self, position: RecordId) -> Option<RecordId> {
        self.announcements.iter().map(|said| said.after).find(|after| *after > position)
    }

    /// The position up to which this replica has sent all records after `position`.
    pub(super) fn gapless_through(&self, position: RecordId) -> RecordId {
        let later_gaps =
            self.gaps.iter().filter(|gap| RecordId::last_at(gap.range.through) > position);
        later_gaps
            .map(|gap| RecordId::last_at(gap.range.after))
            .fold(self.received_through, Ord::min)
    }

    /// The gap that contains the records just after `position`.
    pub(super) fn gap_at(&self, position: RecordId) -> Option<&Gap> {
        let position = position.complete_through();
        self.gaps.iter().find(|gap| gap.range.after <= position && position < gap.range.through)
    }

    /// If the replica did not capture at `position`: the commit_ts after which it does.
    pub(super) fn idle_through(&self, position: RecordId) -> Option<CommitTs> {
        let idle = self.gap_at(position).filter(|gap| gap.reason == GapReason::NotCaptured);
        idle.map(|gap| gap.range.through)
    }

    /// Whether the replica may still send the records just after `position`. They may be of any
    /// table, because it may have restarted with another selection.
    pub(super) fn is_pending(&self, position: RecordId) -> bool {
        let has_answered = self.received_through > position || self.gap_at(position).is_some();
        self.is_live_replica() && !(has_answered && self.captured_at(position).is_some())
    }
}

//! Decides how far the capturing pumps let the merge advance, and what is missing if they do not.

use binlog_types::{CommitTs, Gap, GapReason, NodeId, Range, RecordId, local_time};

use super::Merge;
use super::holders::{Holders, Share};
use super::member_queue::MemberQueue;
use crate::Error;
use crate::status::TableWait;

/// Why the merge cannot advance, although no pump is left to wait for. `member` is an index.
enum Obstacle {
    /// The stream has no start, and no pump has begun yet. This one is the first.
    BeforeAll { member: usize, through: CommitTs },
    /// All holders of a share have a gap. This one ends first.
    Gap { member: usize, through: CommitTs, reason: GapReason },
    /// A share has no holder. `member` only gives the error a name.
    NoHolder { member: usize, through: CommitTs, tables: String },
    /// Only a pump that has failed could have a share.
    Failure { member: usize },
}

impl Merge {
    /// Like [`Merge::add_member`], for a pump in capture mode. It is treated as having no tables
    /// until it has announced its selection.
    pub fn add_replica(&mut self, id: &NodeId) -> RecordId {
        let member = self.admit(id);
        member.is_replica = true;
        member.received_through
    }

    /// Goes on without a replica. [`Merge::next_gap`] returns `error` where no other can replace
    /// it.
    pub(crate) fn fail_replica(&mut self, id: &NodeId, error: Error) {
        self.remove_member(id);
        if let Ok(index) = self.index_of(id) {
            self.members[index].failure = Some(error);
        }
    }

    pub(crate) fn live_replica_count(&self) -> usize {
        self.members.iter().filter(|member| member.is_live_replica()).count()
    }

    /// If no replica has the next records of some wanted tables, returns that gap, and the pump to
    /// which it is attributed.
    ///
    /// A replica that is down or lagging may still have the records, so the stream waits for it.
    ///
    /// # Errors
    /// [`Error::NotCaptured`] if no pump captures the tables at any later point either. This leaves
    /// the merge unchanged, so it can continue with a new member. Also returns the error of a
    /// failed pump that is needed.
    pub fn next_gap(&mut self) -> Result<Option<(NodeId, Gap)>, Error> {
        let after = self.position();
        let end = self.through.unwrap_or(CommitTs::MAX);
        let (member, through, reason) = match self.obstacle() {
            None => return Ok(None),
            Some(Obstacle::BeforeAll { member, through }) => {
                (member, through, GapReason::NotCaptured)
            }
            Some(Obstacle::Gap { member, through, reason }) => (member, through, reason),
            Some(Obstacle::NoHolder { member, through, tables }) if through < end => {
                let why = format!(
                    "no pump has captured {tables} (while TiKV has the versions, a new pump with \
                     -capture-after {after} can fill this gap)"
                );
                (member, through, GapReason::Other(why))
            }
            Some(Obstacle::NoHolder { member, tables, .. }) => {
                return Err(self.not_captured(&self.members[member], &tables));
            }
            Some(Obstacle::Failure { member }) => {
                return self.members[member].failure.take().map_or(Ok(None), Err);
            }
        };
        let range = Range { after, through: through.min(end) };
        Ok(Some((self.members[member].id.clone(), Gap { range, reason })))
    }

    /// Lets the stream pass the gap that [`Merge::next_gap`] has just returned. A gap of other
    /// tables in the same range needs its own acceptance.
    pub fn accept_gap(&mut self, id: &NodeId, through: CommitTs) {
        match self.obstacle() {
            Some(Obstacle::BeforeAll { .. }) => {
                self.unheld_accepted_through = through;
                self.members.iter_mut().for_each(|member| member.accepted_through = through);
            }
            Some(Obstacle::NoHolder { .. }) => self.unheld_accepted_through = through,
            Some(Obstacle::Gap { .. }) => {
                if let Ok(index) = self.index_of(id) {
                    self.members[index].accepted_through = through;
                }
            }
            Some(Obstacle::Failure { .. }) | None => {}
        }
    }

    /// The tables that hold the merge back, and the pumps that they wait for. Empty if all pumps
    /// have all tables.
    pub(crate) fn waits(&mut self) -> Vec<TableWait> {
        self.update_holders();
        if !self.holders.has_selections {
            return Vec::new();
        }
        let position = self.returned_through;
        let is_pending = |member: &&MemberQueue| member.is_pending(position);
        let wait = |share: &Share| {
            let mut pumps: Vec<_> = self.holders_of(share).filter(is_pending).collect();
            if pumps.is_empty() {
                pumps.extend(self.members.iter().filter(is_pending));
            }
            let pumps: Vec<NodeId> = pumps.iter().map(|member| member.id.clone()).collect();
            (!pumps.is_empty()).then(|| TableWait { tables: share.tables.clone(), pumps })
        };
        let shares = self.holders.shares.iter();
        shares.filter(|share| self.share_through(share) <= position).filter_map(wait).collect()
    }

    pub(super) fn update_holders(&mut self) {
        let position = self.returned_through;
        if self.holders.through <= position && self.members.iter().any(|m| m.is_replica) {
            self.holders = Holders::new(&self.members, self.needed_tables.as_ref(), position);
        }
    }

    /// The position up to which the replicas together have sent all wanted tables. None: there is
    /// no live replica.
    pub(super) fn replicas_through(&self) -> Option<RecordId> {
        let shares = self.holders.shares.iter().map(|share| self.share_through(share));
        let through = shares.fold(self.holders.through, Ord::min);
        (self.live_replica_count() > 0).then_some(through.max(self.returned_through))
    }

    pub(super) fn is_in_accepted_gap(&self) -> bool {
        self.holders.shares.iter().any(|share| self.accepted_through(share).is_some())
    }

    fn holders_of<'a>(&'a self, share: &'a Share) -> impl Iterator<Item = &'a MemberQueue> {
        share.holders.iter().map(|index| &self.members[*index])
    }

    /// The end of the accepted gap that a share is in.
    fn accepted_through(&self, share: &Share) -> Option<CommitTs> {
        let of_holders = self.holders_of(share).map(|member| member.accepted_through).max();
        let through = of_holders.unwrap_or(self.unheld_accepted_through);
        (through > self.position()).then_some(through)
    }

    /// How far one share lets the merge advance.
    fn share_through(&self, share: &Share) -> RecordId {
        let position = self.returned_through;
        let Some(accepted_through) = self.accepted_through(share) else {
            let holders = self.holders_of(share);
            return holders.map(|member| member.gapless_through(position)).fold(position, Ord::max);
        };
        // In a gap, any pump may have DDLs or rows that the others lack. Wait for all, so that the
        // result does not depend on which is fastest.
        let sent_through = |member: &MemberQueue| {
            let idle_through = member.idle_through(position).unwrap_or_default();
            member.received_through.max(RecordId::last_at(idle_through))
        };
        let live = self.members.iter().filter(|member| member.is_live_replica());
        live.map(sent_through).fold(RecordId::last_at(accepted_through), Ord::min)
    }

    fn obstacle(&mut self) -> Option<Obstacle> {
        self.update_holders();
        let position = self.returned_through;
        if self.through.is_some_and(|through| self.position() >= through)
            || self.members.iter().any(|member| member.is_pending(position))
        {
            return None;
        }
        let first_live = self.members.iter().position(MemberQueue::is_live_replica)?;
        let share = self.holders.shares.iter().find(|share| {
            self.accepted_through(share).is_none() && self.share_through(share) <= position
        })?;
        if let Some(start) = self.before_all() {
            return Some(start);
        }
        let gap_of = |index: &usize| Some((*index, self.members[*index].gap_at(position)?));
        let gaps = share.holders.iter().filter_map(gap_of);
        if let Some((member, gap)) = gaps.min_by_key(|(_, gap)| gap.range.through) {
            let through = gap.range.through.min(share.through);
            return Some(Obstacle::Gap { member, through, reason: gap.reason.clone() });
        }
        // A holder that has neither records nor a gap has failed.
        let any_failed = self.members.iter().position(|member| member.failure.is_some());
        Some(match share.holders.first().copied().or(any_failed) {
            Some(member) => Obstacle::Failure { member },
            None => Obstacle::NoHolder {
                member: first_live,
                through: share.through,
                tables: share.tables.clone(),
            },
        })
    }

    fn before_all(&self) -> Option<Obstacle> {
        if self.position() > CommitTs::ZERO {
            return None;
        }
        let live = self.members.iter().enumerate().filter(|(_, member)| member.is_live_replica());
        let starts =
            live.map(|(index, member)| (member.idle_through(self.returned_through), index));
        let (first_start, member) = starts.min()?;
        Some(Obstacle::BeforeAll { member, through: first_start? })
    }

    /// Names the pump that has changed its selection just here, or else `member`.
    fn not_captured(&self, member: &MemberQueue, tables: &str) -> Error {
        let after = self.position();
        let has_just_changed = |member: &&MemberQueue| {
            let captured = member.captured_at(self.returned_through);
            captured.is_some_and(|had| had.list_after(after.ts().prev().into()).through == after)
        };
        let member = self.members.iter().find(has_just_changed).unwrap_or(member);
        let range = Range { after, through: CommitTs::MAX };
        let captured = member.captured_at(self.returned_through);
        let period = captured.and_then(|captured| captured.describe(range).next());
        let why = format!(
            "{}, but the reader asks for {tables}, which no pump has after {} (TSO {after}). \
             If you need these rows, run `binlogctl hold -for 2h` now, and start a new pump for \
             them with -capture-after {after}. Otherwise select only captured tables: with -db or \
             -table, or in a drainer with replicate-do-db or replicate-do-table",
            period.as_deref().unwrap_or("has captured other tables"),
            local_time(after.ts()),
        );
        Error::NotCaptured { pump: member.id.clone(), why }
    }
}

//! Merges the records of several pumps into one stream, ordered by (commit_ts, start_ts). No I/O.
//!
//! Each member, a pump, reports the position up to which it has sent all its records. The merge
//! returns records up to the lowest of these positions.
//!
//! Pumps that capture from TiKV are replicas. Each has all transactions, except in its gaps. So the
//! stream follows the replica that is furthest ahead. Records that one replica lacks come from
//! another. A record comes from the replica that sends it first.
//!
//! [`Merge`] keeps a `member_queue` for each pump. `fingerprints` compares the copies of slower
//! replicas with the records that were returned.
//!
//! **Invariant:** each record has a higher id than the one returned before it. The merge drops a
//! record only if another pump sent the same transaction.

mod fingerprints;
mod member_queue;

use std::collections::BTreeMap;

use binlog_types::{CommitTs, Gap, NodeId, Range, RecordId};

use self::fingerprints::Fingerprints;
use self::member_queue::MemberQueue;
use crate::pump::spool::same_payload;
use crate::record::BudgetedRecord;
use crate::{Error, RecordBatch};

/// The members of a stream, with their records that are not returned yet.
#[derive(Debug)]
pub struct Merge {
    members: BTreeMap<NodeId, MemberQueue>,
    /// Every record up to this id was returned.
    returned_through: RecordId,
    /// The end of the range, inclusive. None: the stream has no end.
    through: Option<CommitTs>,
    has_ended: bool,
    fingerprints: Fingerprints,
}

impl Merge {
    /// Creates a merge of the range `(after, through]`, without members.
    pub fn new(after: CommitTs, through: Option<CommitTs>) -> Self {
        Merge {
            members: BTreeMap::new(),
            returned_through: RecordId::last_at(after),
            through,
            has_ended: false,
            fingerprints: Fingerprints::default(),
        }
    }

    /// Adds a member, and returns the position after which to read its records. A new member starts
    /// at the merge's position. A member that left and joins again continues where it stopped.
    pub fn add_member(&mut self, id: &NodeId) -> RecordId {
        let returned_through = self.returned_through;
        let member =
            self.members.entry(id.clone()).or_insert_with(|| MemberQueue::new(returned_through));
        member.is_live = true;
        member.is_replica = false;
        member.received_through
    }

    /// Stops waiting for a member. Its records are still returned in order. If it joins again, it
    /// continues where it stopped.
    pub(crate) fn remove_member(&mut self, id: &NodeId) {
        if let Some(member) = self.members.get_mut(id) {
            member.is_live = false;
        }
    }

    /// Adds the next records of a member. They must be in order. `received_through` is the position
    /// up to which the member has sent all its records.
    ///
    /// # Errors
    /// [`Error::LateRecord`] for a record that the stream has passed, [`Error::InvalidResponse`]
    /// for one out of order.
    pub fn add_records(
        &mut self,
        id: &NodeId,
        records: impl IntoIterator<Item = BudgetedRecord>,
        received_through: RecordId,
    ) -> Result<(), Error> {
        let Some(member) = self.members.get_mut(id) else { return Ok(()) };
        for budgeted in records {
            let record_id = budgeted.record.id();
            if record_id <= self.returned_through && member.is_replica {
                self.fingerprints.compare(id, &budgeted);
                continue;
            }
            if record_id <= self.returned_through {
                let commit_ts = record_id.commit_ts;
                let returned_through = self.returned_through.commit_ts;
                return Err(Error::LateRecord { pump: id.clone(), commit_ts, returned_through });
            }
            if record_id <= member.received_through {
                let why = format!(
                    "the record at {record_id} came too late: the pump had already sent everything \
                     up to {}",
                    member.received_through
                );
                let after = member.received_through.complete_through();
                return Err(Error::InvalidResponse { pump: id.clone(), after, why });
            }
            member.received_through = record_id;
            member.records.push_back(budgeted);
        }
        member.received_through = member.received_through.max(received_through);
        Ok(())
    }

    /// Returns the next batch, of about `max_bytes`. A batch without records only advances the
    /// position. None: the stream has ended, or cannot advance before the members send more.
    ///
    /// # Errors
    /// [`Error::PayloadConflict`] if two pumps have different payloads for one transaction.
    pub fn next_batch(&mut self, max_bytes: usize) -> Result<Option<RecordBatch>, Error> {
        let Some(returnable_through) = self.returnable_through() else { return Ok(None) };
        if self.has_ended || returnable_through < self.returned_through {
            return Ok(None);
        }
        let previous_through = self.returned_through;
        let mut batch = RecordBatch::default();
        let mut bytes = 0;
        let mut batch_through = returnable_through;
        while let Some((next, member)) = self.next_record(returnable_through) {
            if bytes >= max_bytes {
                batch_through = RecordId::last_at(next.commit_ts.ts().prev().into());
                break;
            }
            let budgeted = self.take_record(&member)?;
            bytes += budgeted.permit.bytes().max(budgeted.record.memory_bytes());
            self.returned_through = next;
            if let Some(file) = budgeted.spool_file {
                batch.spool_files.insert(batch.records.len(), file);
            }
            batch.records.push(budgeted.record);
            batch.permits.push(budgeted.permit);
        }
        self.returned_through = self.returned_through.max(batch_through);
        self.has_ended =
            self.through.is_some_and(|through| self.returned_through >= RecordId::last_at(through));
        batch.complete_through = self.returned_through.complete_through();
        batch.is_last = self.has_ended;
        Ok((batch.is_last || self.returned_through > previous_through).then_some(batch))
    }

    /// The position up to which all records were returned.
    #[cfg(test)]
    pub(crate) fn returned_through(&self) -> RecordId {
        self.returned_through
    }

    /// The commit_ts up to which all records were returned.
    pub fn position(&self) -> CommitTs {
        self.returned_through.complete_through()
    }

    /// The position up to which the members have sent everything. None: there are no members.
    fn returnable_through(&self) -> Option<RecordId> {
        let non_replicas =
            self.members.values().filter(|member| member.is_live && !member.is_replica);
        let lowest = non_replicas
            .map(|member| member.received_through)
            .chain(self.replicas_through())
            .min()?;
        Some(self.through.map_or(lowest, |through| lowest.min(RecordId::last_at(through))))
    }

    /// The next record up to `through`, and a member that has it.
    fn next_record(&self, through: RecordId) -> Option<(RecordId, NodeId)> {
        let first_records = self
            .members
            .iter()
            .filter_map(|(id, member)| Some((member.records.front()?.record.id(), id)));
        first_records
            .filter(|(record, _)| *record <= through)
            .min()
            .map(|(record, id)| (record, id.clone()))
    }

    /// Takes the first record of the pump `owner`, and removes the same transaction from the queues
    /// of the other pumps.
    fn take_record(&mut self, owner: &NodeId) -> Result<BudgetedRecord, Error> {
        let first = self.members.get_mut(owner).and_then(|member| member.records.pop_front());
        let budgeted = first.expect("`next_record` names a member with a record");
        let record = &budgeted.record;
        if self.members.values().filter(|member| member.is_replica).count() > 1 {
            self.fingerprints.remember(&budgeted);
        }
        for (other_pump, member) in &mut self.members {
            let duplicate = member.records.front().filter(|other| other.record.id() == record.id());
            let Some(duplicate) = duplicate else { continue };
            let payload = (&record.payload, budgeted.spool_file.as_ref());
            let other_payload = (&duplicate.record.payload, duplicate.spool_file.as_ref());
            if member.is_replica {
                self.fingerprints.compare(other_pump, duplicate);
            } else if !same_payload(payload, other_payload).map_err(Error::spool_failed)? {
                return Err(Error::PayloadConflict {
                    first_pump: owner.clone(),
                    second_pump: other_pump.clone(),
                    commit_ts: record.commit_ts,
                    start_ts: record.start_ts,
                });
            }
            member.records.pop_front();
        }
        Ok(budgeted)
    }
}

/// The methods for replicas.
impl Merge {
    /// Like [`Merge::add_member`], for a replica.
    pub fn add_replica(&mut self, id: &NodeId) -> RecordId {
        let after = self.add_member(id);
        if let Some(member) = self.members.get_mut(id) {
            member.is_replica = true;
        }
        after
    }

    /// Notes where a replica lacks records. Call this before `add_records` moves its position past
    /// the gaps.
    pub fn add_gaps(&mut self, id: &NodeId, gaps: Vec<Gap>) {
        let position = self.position();
        if let Some(member) = self.members.get_mut(id) {
            member.add_gaps(gaps, position);
        }
    }

    pub(crate) fn live_replica_count(&self) -> usize {
        self.members.values().filter(|member| member.is_live && member.is_replica).count()
    }

    /// The position up to which the replicas together have sent everything. None: there is no live
    /// replica.
    fn replicas_through(&self) -> Option<RecordId> {
        if self.live_replica_count() == 0 {
            return None;
        }
        let mut position = self.returned_through;
        loop {
            let replicas = self.members.values().filter(|member| member.is_replica);
            match replicas.map(|member| member.gapless_through(position)).max() {
                Some(next) if next > position => position = next,
                _ => return Some(position),
            }
        }
    }

    /// If all live replicas lack the next records, returns that gap. Names the replica whose gap
    /// ends first.
    ///
    /// A replica that is down may still have the records. So the stream waits for it.
    pub fn gap_of_all_replicas(&self) -> Option<(NodeId, Gap)> {
        let position = self.returned_through;
        let after = position.complete_through();
        if self.through.is_some_and(|through| after >= through)
            || self.replicas_through()? > position
        {
            return None;
        }
        let live = self.members.iter().filter(|(_, member)| member.is_live && member.is_replica);
        let gaps: Option<Vec<_>> =
            live.map(|(id, member)| Some((id, member.gap_at(after)?))).collect();
        let (id, gap) = gaps?.into_iter().min_by_key(|(_, gap)| gap.range.through)?;
        let through = gap.range.through.min(self.through.unwrap_or(CommitTs::MAX));
        Some((id.clone(), Gap { range: Range { after, through }, reason: gap.reason.clone() }))
    }

    /// Lets the stream pass the gaps of a replica up to `through`.
    pub fn accept_gap(&mut self, id: &NodeId, through: CommitTs) {
        if let Some(member) = self.members.get_mut(id) {
            member.accept_gaps(through);
        }
    }
}

#[cfg(test)]
mod tests;

//! Merges the records of several pumps into one stream, ordered by (commit_ts, start_ts). It does
//! no I/O, except for reading the temporary files of large transactions.
//!
//! Each *member* (a pump) reports the position up to which it has sent all its records. A pump in
//! binlog mode may have any transaction, so the merge waits for every such pump.
//!
//! Pumps in capture mode are *replicas* of the schema, and of the tables that they select. For each
//! wanted table, the merge follows the most advanced replica that has it.
//!
//! [`Merge`] keeps a `member_queue` for each pump. `holders` tracks which replicas have which
//! tables, and `replicas` computes how far they allow the merge to advance. `join` combines their
//! parts into one record, and `fingerprints` cross-checks the data that several of them have sent.
//!
//! **Invariant:** each record has a higher ID than the one returned before it. Outside of accepted
//! gaps, it has all rows of the wanted tables.

mod fingerprints;
mod holders;
mod join;
mod member_queue;
mod replicas;

use binlog_catalog::FilterLists;
use binlog_types::{CommitTs, NodeId, RecordId};

use self::fingerprints::Fingerprints;
use self::holders::Holders;
use self::join::{Part, join, take_only};
use self::member_queue::MemberQueue;
use crate::pump::inbox::Received;
use crate::pump::spool::same_payload;
use crate::record::BudgetedRecord;
use crate::{Error, RecordBatch};

/// The members of a stream, with their records that are not returned yet.
#[derive(Debug)]
pub struct Merge {
    /// Sorted by id.
    members: Vec<MemberQueue>,
    /// Every record up to this id was returned.
    returned_through: RecordId,
    /// The end of the range, inclusive. None: the stream has no end.
    through: Option<CommitTs>,
    has_ended: bool,
    /// None: the tables that any member has.
    needed_tables: Option<FilterLists>,
    holders: Holders,
    /// Up to here, the stream may pass although no member has some of the needed tables.
    unheld_accepted_through: CommitTs,
    /// Whether the caller can read payloads that are not in their record.
    pub(crate) returns_large: bool,
    fingerprints: Fingerprints,
}

impl Merge {
    /// Creates a merge of all tables in the range `(after, through]`, without members.
    pub fn new(after: CommitTs, through: Option<CommitTs>) -> Self {
        Merge {
            members: Vec::new(),
            returned_through: RecordId::last_at(after),
            through,
            has_ended: false,
            needed_tables: Some(FilterLists::default()),
            holders: Holders::default(),
            unheld_accepted_through: CommitTs::ZERO,
            returns_large: false,
            fingerprints: Fingerprints::default(),
        }
    }

    /// Sets the [tables to wait for](crate::StreamOptions::needed_tables).
    #[must_use]
    pub fn needing(self, needed_tables: Option<FilterLists>) -> Self {
        Merge { needed_tables, holders: Holders::default(), ..self }
    }

    /// Adds a member, and returns the position after which to read its records. A new member starts
    /// at the merge's position. A member that left and joins again continues where it stopped.
    pub fn add_member(&mut self, id: &NodeId) -> RecordId {
        self.admit(id).received_through
    }

    fn admit(&mut self, id: &NodeId) -> &mut MemberQueue {
        self.holders = Holders::default();
        let index = self.index_of(id).unwrap_or_else(|index| {
            self.members.insert(index, MemberQueue::new(id.clone(), self.returned_through));
            index
        });
        let member = &mut self.members[index];
        member.is_live = true;
        member.is_replica = false;
        member.failure = None;
        member
    }

    fn index_of(&self, id: &NodeId) -> Result<usize, usize> {
        self.members.binary_search_by(|member| member.id.cmp(id))
    }

    /// Stops waiting for a member. Its records are still returned in order. If it joins again, it
    /// continues where it stopped.
    pub(crate) fn remove_member(&mut self, id: &NodeId) {
        if let Ok(index) = self.index_of(id) {
            self.members[index].is_live = false;
            self.members[index].failure = None;
            self.holders = Holders::default();
        }
    }

    /// Adds what a member has sent since the last call.
    ///
    /// # Errors
    /// [`Error::LateRecord`] for a record that the stream has passed, [`Error::InvalidResponse`]
    /// for one out of order.
    pub fn add_received(&mut self, id: &NodeId, received: Received) -> Result<(), Error> {
        let Received { records, gaps, announcements, through } = received;
        if !(gaps.is_empty() && announcements.is_empty())
            && let Ok(index) = self.index_of(id)
        {
            let member = &mut self.members[index];
            member.add_gaps(gaps, self.returned_through.complete_through());
            member.add_announcements(announcements);
            self.holders = Holders::default();
        }
        self.add_records(id, records, through)
    }

    fn add_records(
        &mut self,
        id: &NodeId,
        records: impl IntoIterator<Item = BudgetedRecord>,
        received_through: RecordId,
    ) -> Result<(), Error> {
        let Ok(index) = self.index_of(id) else { return Ok(()) };
        let member = &mut self.members[index];
        for budgeted in records {
            let record_id = budgeted.record.id();
            if record_id <= self.returned_through && member.is_replica {
                self.fingerprints.compare(id, &budgeted)?;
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
    /// position. Returns `None` if the stream has ended, or cannot advance until the members send
    /// more.
    ///
    /// # Errors
    /// [`Error::PayloadConflict`] if two pumps have different payloads for one transaction.
    pub fn next_batch(&mut self, max_bytes: usize) -> Result<Option<RecordBatch>, Error> {
        self.update_holders();
        let Some(returnable_through) = self.returnable_through() else { return Ok(None) };
        if self.has_ended || returnable_through < self.returned_through {
            return Ok(None);
        }
        let previous_through = self.returned_through;
        let mut batch =
            RecordBatch { is_captured: self.live_replica_count() > 0, ..RecordBatch::default() };
        let takes_all = !batch.is_captured || self.is_in_accepted_gap();
        let mut parts = Vec::new();
        let mut bytes = 0;
        let mut batch_through = returnable_through;
        while let Some(next) = self.next_record(returnable_through) {
            if bytes >= max_bytes {
                batch_through = RecordId::last_at(next.commit_ts.ts().prev().into());
                break;
            }
            self.take_parts(next, takes_all, &mut parts);
            if parts.is_empty() {
                continue;
            }
            let budgeted = self.make_record(&mut parts)?;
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
            self.members.iter().filter(|member| member.is_live && !member.is_replica);
        let lowest = non_replicas
            .map(|member| member.received_through)
            .chain(self.replicas_through())
            .min()?;
        Some(self.through.map_or(lowest, |through| lowest.min(RecordId::last_at(through))))
    }

    /// The next record up to `through`.
    fn next_record(&self, through: RecordId) -> Option<RecordId> {
        let first_records = self.members.iter().filter_map(|member| member.records.front());
        first_records.map(|first| first.record.id()).min().filter(|next| *next <= through)
    }

    /// Moves the record `id` from all queues to `parts`. Without `takes_all`, drops the parts of
    /// replicas that have no wanted table: the merge does not wait for them.
    fn take_parts(&mut self, id: RecordId, takes_all: bool, parts: &mut Vec<Part>) {
        for (index, member) in self.members.iter_mut().enumerate() {
            if let Some(sent) = member.records.pop_front_if(|first| first.record.id() == id)
                && (takes_all || !member.is_replica || self.holders.includes(index))
            {
                parts.push(Part { member: index, sent });
            }
        }
    }

    /// Makes one record of all `parts`.
    fn make_record(&mut self, parts: &mut Vec<Part>) -> Result<BudgetedRecord, Error> {
        let members = &self.members;
        if parts.iter().all(|part| members[part.member].is_replica) {
            if self.holders.may_overlap {
                for part in parts.iter() {
                    self.fingerprints.remember(&members[part.member].id, &part.sent)?;
                }
            }
            return join(parts, self.returns_large, |member| members[member].id.clone());
        }
        // TiDB has sent the same binlog to several pumps.
        let first = &parts[0];
        for other in &parts[1..] {
            let is_same = same_payload(first.sent.payload(), other.sent.payload());
            if !is_same.map_err(Error::spool_failed)? {
                return Err(Error::PayloadConflict {
                    first_pump: members[first.member].id.clone(),
                    second_pump: members[other.member].id.clone(),
                    commit_ts: first.sent.record.commit_ts,
                    start_ts: first.sent.record.start_ts,
                });
            }
        }
        Ok(take_only(parts, 0))
    }
}

#[cfg(test)]
mod sharing_tests;
#[cfg(test)]
mod tests;

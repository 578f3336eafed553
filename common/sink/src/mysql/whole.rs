//! Plans jobs that preserve transaction atomicity, so that the downstream only passes through
//! states that existed upstream. See docs/design/applying.md.
//!
//! **Invariant:** all rows of a commit_ts commit atomically, together with their position.

use std::mem::take;

use binlog_catalog::{Chunk, Event, Transaction};
use binlog_types::{CommitTs, RecordId};

use crate::Error;
use crate::mysql::sink::MySqlSink;
use crate::mysql::work::job::{Job, PlannedJob};
use crate::mysql::work::large::{LargeStep, LargeTransaction};
use crate::mysql::work::progress_transaction::{ProgressTransaction, TxnPart};
use crate::mysql::work::transactions::parts_of;
use crate::schedule::Claim;

impl MySqlSink {
    /// Whether some submitted rows commit only after another submission.
    pub(crate) fn holds_events(&self) -> bool {
        !self.held.is_empty() || self.open_large.is_some()
    }

    /// See [`Sink::repeat_after_checkpoint`](crate::Sink::repeat_after_checkpoint).
    pub(crate) async fn forget_exact_progress(&mut self) -> Result<(), Error> {
        let Some(state) = &mut self.saved_state else { return Ok(()) };
        state.forget_exact_progress(&mut self.main_connection).await
    }

    /// Returns the events to plan now. Several transactions may share a commit_ts, so the events of
    /// the last commit_ts wait until it is complete.
    pub(super) fn hold_back_incomplete(
        &mut self,
        mut events: Vec<Event>,
        complete_through: CommitTs,
    ) -> Vec<Event> {
        if !self.options.keep_transactions_whole {
            return events;
        }
        events.splice(..0, take(&mut self.held));
        let incomplete =
            events.last().map(Event::commit_ts).filter(|last| *last > complete_through);
        let must_wait = |event: &&Event| match event {
            Event::Transaction(txn) => {
                txn.chunk == Chunk::WHOLE && Some(txn.commit_ts) == incomplete
            }
            Event::Ddl(_) => false,
        };
        let waiting = events.iter().rev().take_while(must_wait).count();
        self.held = events.split_off(events.len() - waiting);
        events
    }

    pub(super) fn plan_whole(
        &mut self,
        mut transactions: Vec<&Transaction>,
        jobs: &mut Vec<PlannedJob>,
    ) -> Result<(), Error> {
        if let Some(state) = &self.saved_state {
            transactions.retain(|txn| !state.has_committed_all_rows(record_of(txn)));
        }
        let mut small = Vec::new();
        for group in transactions.chunk_by(|one, next| one.commit_ts == next.commit_ts) {
            jobs.extend(self.end_large(group[0].commit_ts.ts().prev().into()));
            if self.open_large.is_none() && group.iter().all(|txn| txn.chunk == Chunk::WHOLE) {
                small.extend_from_slice(group);
            } else {
                jobs.extend(self.plan_small(take(&mut small))?);
                self.plan_chunks(group.to_vec(), jobs)?;
            }
        }
        jobs.extend(self.plan_small(small)?);
        Ok(())
    }

    fn plan_small(&mut self, transactions: Vec<&Transaction>) -> Result<Option<PlannedJob>, Error> {
        let planned = self.plan_together(transactions)?;
        Ok(planned.map(|planned| (Job::ProgressTransaction(planned), Claim::Everything)))
    }

    fn plan_chunks(
        &mut self,
        chunks: Vec<&Transaction>,
        jobs: &mut Vec<PlannedJob>,
    ) -> Result<(), Error> {
        let Some(rows) = self.plan_together(chunks)? else { return Ok(()) };
        if self.open_large.is_none() {
            let is_for_tidb = self.server.dialect.is_tidb();
            let large = LargeTransaction { location: rows.location.clone(), is_for_tidb };
            jobs.push(job_of(LargeStep::Begin(large.clone())));
            self.open_large = Some(large);
        }
        jobs.push(job_of(LargeStep::Rows(rows)));
        Ok(())
    }

    /// Returns the COMMIT of the open transaction, if that is complete. Its last chunk cannot tell,
    /// because a filter may have removed it.
    pub(super) fn end_large(&mut self, complete_through: CommitTs) -> Option<PlannedJob> {
        let large =
            self.open_large.take_if(|large| large.location.commit_ts <= complete_through)?;
        Some(job_of(LargeStep::Commit(large)))
    }

    /// `None`: there is nothing to write.
    fn plan_together(
        &mut self,
        transactions: Vec<&Transaction>,
    ) -> Result<Option<ProgressTransaction>, Error> {
        let Some(last) = transactions.last().copied().map(record_of) else { return Ok(None) };
        let mut jobs = Vec::new();
        self.plan_rows(transactions, &mut jobs)?;
        let parts = parts_of(jobs);
        let progress_after =
            self.saved_state.as_ref().and_then(|state| state.progress_after_whole(last));
        let location = parts.last().map(TxnPart::location);
        Ok(location.map(|location| ProgressTransaction { parts, location, progress_after }))
    }
}

fn job_of(step: LargeStep) -> PlannedJob {
    (Job::Large(step), Claim::Everything)
}

fn record_of(txn: &Transaction) -> RecordId {
    RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts }
}

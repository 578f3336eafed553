//! Reads from all pumps, and checks the merged stream.

use std::collections::BTreeSet;
use std::time::Duration;

use binlog_pump_client::RecordBatch;
use binlog_pump_client::internals::Merge;
use binlog_types::{CommitTs, Range, RecordId};

use crate::scheduler::Scheduler;
use crate::source::Source;
use crate::stream::Stream;
use crate::truth::Truth;

pub(crate) struct Reader {
    pub(crate) stream: Stream,
    returned: BTreeSet<RecordId>,
    checked_through: CommitTs,
}

impl Reader {
    pub(crate) fn new(
        source: &dyn Source,
        after: CommitTs,
        through: Option<CommitTs>,
        scheduler: &mut Scheduler,
    ) -> Self {
        let merge = Merge::new(after, through);
        let stream =
            Stream::new(merge, through, source.pump_count(), source.has_replicas(), scheduler);
        Reader { stream, returned: BTreeSet::new(), checked_through: after }
    }

    /// See [`Stream::pull`].
    pub(crate) fn pull(
        &mut self,
        pump: usize,
        source: &dyn Source,
        scheduler: &mut Scheduler,
    ) -> Duration {
        self.stream.pull(pump, source.log(pump), scheduler)
    }

    pub(crate) fn next_batch(
        &mut self,
        truth: &Truth,
        scheduler: &mut Scheduler,
    ) -> Option<RecordBatch> {
        let batch = self.stream.next_batch(scheduler).unwrap()?;
        self.check(&batch, truth);
        Some(batch)
    }

    /// The stream must have only committed transactions, in order, and all of them except in gaps.
    fn check(&mut self, batch: &RecordBatch, truth: &Truth) {
        for record in &batch.records {
            let id = record.id();
            let is_next = id.commit_ts > self.checked_through && self.returned.last() < Some(&id);
            assert!(is_next, "the stream has the record at {id} twice, or out of order");
            assert_eq!(
                Some(&record.payload),
                truth.records.get(&id),
                "the record at {id} is wrong"
            );
            self.returned.insert(id);
        }
        let range = Range { after: self.checked_through, through: batch.complete_through };
        assert!(range.after <= range.through, "the stream goes back: {range}");
        for id in truth.records_in(range) {
            let is_accounted_for =
                self.returned.contains(&id) || truth.may_lack(id, &self.stream.gaps);
            assert!(is_accounted_for, "the stream lacks the record at {id}, and names no gap");
        }
        self.checked_through = range.through;
    }
}

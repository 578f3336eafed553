//! Reads some shares from the sharing pumps, and keeps what it gets for the checks.

use std::collections::BTreeMap;
use std::time::Duration;

use binlog_pump_client::internals::Merge;
use binlog_pump_client::{Error, Record, RecordBatch};
use binlog_types::{CommitTs, Range, RecordId};

use super::pump::Pump;
use super::shares::Shares;
use crate::scheduler::Scheduler;
use crate::stream::Stream;

pub(super) struct Reader {
    pub(super) wanted: Shares,
    pub(super) stream: Stream,
    /// The stream has called this range complete.
    pub(super) read: Range,
    pub(super) records: BTreeMap<RecordId, Record>,
    /// Whether it has ended with the error that no pump has captured a table.
    pub(super) has_failed: bool,
    pub(super) through: Option<CommitTs>,
    pub(super) is_running: bool,
}

impl Reader {
    pub(super) fn new(
        wanted: Shares,
        after: CommitTs,
        through: Option<CommitTs>,
        pumps: usize,
        scheduler: &mut Scheduler,
    ) -> Self {
        let merge = Merge::new(after, through).needing(Some(wanted.list().lists()));
        Reader {
            wanted,
            stream: Stream::new(merge, through, pumps, true, scheduler),
            read: Range { after, through: after },
            records: BTreeMap::new(),
            has_failed: false,
            through,
            is_running: true,
        }
    }

    /// Returns when to call this again.
    pub(super) fn pull(
        &mut self,
        number: usize,
        pump: &Pump,
        scheduler: &mut Scheduler,
    ) -> Duration {
        let pause = self.stream.pull(number, pump.is_up().then_some(&pump.log), scheduler);
        while self.is_running {
            match self.stream.next_batch(scheduler) {
                Ok(Some(batch)) => self.add(&batch),
                Ok(None) => break,
                Err(error @ Error::NotCaptured { .. }) => {
                    scheduler.note(|| error.to_string());
                    self.has_failed = true;
                    self.is_running = false;
                }
                Err(error) => panic!("the stream fails: {error}"),
            }
        }
        pause
    }

    fn add(&mut self, batch: &RecordBatch) {
        for record in &batch.records {
            let id = record.id();
            let is_next =
                id.commit_ts > self.read.through && self.records.keys().next_back() < Some(&id);
            assert!(is_next, "the stream has the record at {id} twice, or out of order");
            assert!(self.through.is_none_or(|end| id.commit_ts <= end), "{id} is after the end");
            self.records.insert(id, record.clone());
        }
        assert!(batch.complete_through >= self.read.through, "the stream goes back");
        self.read.through = batch.complete_through;
        if batch.is_last {
            assert_eq!(Some(self.read.through), self.through, "the range ends elsewhere");
            self.is_running = false;
        }
    }
}

//! A pump that captures. Its change feed is real. The recorder and the store are a model.
//!
//! Whatever happens, the change feed must return each committed transaction once, whole, and in
//! order.

use std::time::Duration;

use binlog_capture::{Change, ChangeFeed, Error};
use binlog_types::{CommitTs, Gap, GapReason, Range, RecordId};

use super::subscriber::Subscriber;
use super::tikv::Tikv;
use super::tikv::transactions::Sent;
use crate::log::Log;
use crate::rows;
use crate::scheduler::Scheduler;

#[derive(Debug)]
pub(super) struct Replica {
    pub(super) log: Log,
    /// A crash loses the records above this.
    flushed_through: CommitTs,
    /// When the pump starts again. `None`: it runs.
    pub(super) down_until: Option<Duration>,
}

impl Replica {
    pub(super) fn new() -> Self {
        Replica {
            log: Log { captured_after: Some(CommitTs::ZERO), ..Log::default() },
            flushed_through: CommitTs::ZERO,
            down_until: None,
        }
    }

    pub(super) fn crash(&mut self, subscriber: &mut Subscriber, scheduler: &mut Scheduler) {
        subscriber.disconnect();
        if !self.log.records.split_off(&RecordId::last_at(self.flushed_through)).is_empty() {
            scheduler.reach("a replica loses records that were not flushed");
        }
        self.log.watermark = self.flushed_through;
        self.down_until = Some(scheduler.now + scheduler.up_to(Duration::from_secs(3)));
    }

    /// Continues at the watermark. After a long outage, TiKV no longer has those versions, or the
    /// store is new.
    fn start(&mut self, subscriber: &mut Subscriber, tikv: &mut Tikv, scheduler: &mut Scheduler) {
        if scheduler.faults.has_long_outages && scheduler.chance(0.7) {
            let range = Range {
                after: self.log.watermark,
                through: CommitTs::new(tikv.transactions.read()),
            };
            if scheduler.chance(0.3) {
                self.log.records.clear();
                self.log.captured_after = Some(range.through);
            }
            self.log.gaps.push(Gap { range, reason: GapReason::NotCaptured });
            self.log.watermark = range.through;
            self.flushed_through = range.through;
        }
        self.log.incarnation += 1;
        subscriber.begin(tikv.ranges.clone(), self.log.watermark);
        self.down_until = None;
    }

    /// Does one random thing. Returns what TiKV has to send to all pumps because of it.
    pub(super) fn work(
        &mut self,
        subscriber: &mut Subscriber,
        tikv: &mut Tikv,
        scheduler: &mut Scheduler,
    ) -> Vec<Sent> {
        match self.down_until {
            Some(until) if scheduler.now < until => return Vec::new(),
            Some(_) => self.start(subscriber, tikv, scheduler),
            None => {}
        }
        if scheduler.chance(0.3) {
            subscriber.act(tikv, scheduler);
        }
        if scheduler.chance(0.1)
            && let Err(error) = self.record(&mut subscriber.client, tikv, scheduler)
        {
            let is_ambiguous = matches!(error, Error::AmbiguousWrites { .. });
            assert!(is_ambiguous && !tikv.transactions.sends_generations, "{error}");
            scheduler.reach("a replica restarts its capture after ambiguous prewrites");
            subscriber.disconnect();
            subscriber.begin(tikv.ranges.clone(), self.log.watermark);
        }
        subscriber.work(tikv, scheduler, || self.flushed_through = self.log.watermark)
    }

    /// Takes the client's changes, compares them with those of TiKV, and stores them as records.
    fn record(
        &mut self,
        client: &mut ChangeFeed,
        tikv: &Tikv,
        scheduler: &mut Scheduler,
    ) -> Result<(), Error> {
        let range = Range { after: self.log.watermark, through: client.resolved() };
        assert!(range.after <= range.through, "the resolved timestamp goes back: {range}");
        let changes: Vec<Change> =
            std::iter::from_fn(|| client.next_change(range.through).transpose())
                .collect::<Result<_, _>>()?;
        let returned: Vec<_> = changes
            .iter()
            .map(|change| (&change.transaction, &change.key, &change.images))
            .collect();
        let committed = tikv
            .transactions
            .committed
            .range(RecordId::last_at(range.after)..RecordId::last_at(range.through));
        let committed = committed
            .flat_map(|(id, changes)| changes.iter().map(move |(key, images)| (id, key, images)));
        let expected: Vec<_> =
            committed.filter(|(_, key, images)| tikv.row_change(key, images).is_some()).collect();
        assert!(
            returned == expected,
            "in {range}, the change feed returns {returned:?}, not {expected:?}"
        );
        for transaction in changes.chunk_by(|a, b| a.transaction == b.transaction) {
            let rows: Vec<_> =
                transaction.iter().filter_map(|c| tikv.row_change(&c.key, &c.images)).collect();
            self.log.records.insert(transaction[0].transaction, rows::encode(&rows));
        }
        if !range.is_empty() {
            scheduler.note(|| format!("captured {} changes in {range}", changes.len()));
        }
        self.log.watermark = range.through;
        Ok(())
    }
}

//! A pump that captures some tables. Its change feed, its recorder and its list of periods are
//! real. The loop around them and the store are a model.

use std::collections::BTreeMap;
use std::time::Duration;

use binlog_capture::internals::Recording;
use binlog_catalog::CapturedTables;
use binlog_types::{CommitTs, Gap, GapReason, Range, RecordId};

use super::shares::{Share, Shares};
use super::tidb::Tidb;
use crate::capture::subscriber::Subscriber;
use crate::capture::tikv::Tikv;
use crate::capture::tikv::transactions::Sent;
use crate::log::Log;
use crate::scheduler::Scheduler;

/// Captures one period.
struct Capture {
    recording: Recording,
    through: CommitTs,
}

pub(super) struct Pump {
    /// The flags of the last start, or of the next if the pump is down.
    pub(super) flags: Shares,
    /// What the pump has selected after each commit_ts. Only the checks use this.
    pub(super) selections: BTreeMap<CommitTs, Shares>,
    pub(super) log: Log,
    capture: Option<Capture>,
    /// A crash loses the records above this.
    flushed_through: CommitTs,
    killed_at: CommitTs,
    /// When the pump starts again. `None`: it runs.
    pub(super) down_until: Option<Duration>,
}

impl Pump {
    pub(super) fn new(flags: Shares) -> Self {
        let mut log = Log { captured_after: Some(CommitTs::ZERO), ..Log::default() };
        log.tables.switch_at(&flags.list(), CommitTs::ZERO);
        Pump {
            selections: BTreeMap::from([(CommitTs::ZERO, flags.clone())]),
            flags,
            log,
            capture: None,
            flushed_through: CommitTs::ZERO,
            killed_at: CommitTs::ZERO,
            down_until: None,
        }
    }

    pub(super) fn is_up(&self) -> bool {
        self.down_until.is_none()
    }

    pub(super) fn selects(&self, share: Share, at: CommitTs) -> bool {
        self.selections.range(..at).next_back().is_some_and(|(_, shares)| shares.contains(share))
    }

    /// Whether the pump has these rows, or will get them.
    pub(super) fn has(&self, share: Share, at: CommitTs) -> bool {
        self.selects(share, at)
            && Some(at) > self.log.captured_after
            && !self.log.gaps.iter().any(|gap| gap.range.contains(at))
    }

    pub(super) fn crash(&mut self, now: CommitTs, scheduler: &mut Scheduler) {
        if !self.log.records.split_off(&RecordId::last_at(self.flushed_through)).is_empty() {
            scheduler.reach("a pump loses records that were not flushed");
        }
        if self.log.tables.list_after(self.flushed_through).through < self.log.watermark {
            scheduler.reach("a crash takes a pump back to an earlier selection");
        }
        self.log.watermark = self.flushed_through;
        self.capture = None;
        self.killed_at = now;
        self.down_until = Some(scheduler.now + scheduler.up_to(Duration::from_secs(2)));
    }

    fn start(&mut self, tikv: &mut Tikv, tidb: &Tidb, scheduler: &mut Scheduler) {
        // Any moment since the kill could be that of the start. Mistakes show best at a commit_ts.
        let now = CommitTs::new(tikv.transactions.read());
        let last_commit = tikv.transactions.committed.keys().rfind(|id| id.commit_ts <= now);
        let at = last_commit.map_or(now, |id| id.commit_ts.max(self.killed_at));
        if scheduler.faults.has_long_outages && !tidb.is_in_ddl() && scheduler.chance(0.5) {
            self.continue_after_gap(at, scheduler);
        }
        scheduler.note(|| format!("a pump starts with {:?} after {at}", self.flags));
        self.log.tables.switch_at(&self.flags.list(), at);
        self.selections.insert(at, self.flags.clone());
        self.log.incarnation += 1;
        self.down_until = None;
    }

    /// TiKV no longer has the versions, or the store is new.
    fn continue_after_gap(&mut self, through: CommitTs, scheduler: &mut Scheduler) {
        if scheduler.chance(0.2) {
            scheduler.reach("a pump loses its store");
            self.log.records.clear();
            self.log.tables = CapturedTables::default();
            self.log.captured_after = Some(through);
        }
        let range = Range { after: self.log.watermark, through };
        self.log.gaps.push(Gap { range, reason: GapReason::NotCaptured });
        self.log.watermark = through;
        self.flushed_through = through;
    }

    /// Does one random thing. Returns what TiKV has to send to all pumps because of it.
    pub(super) fn work(
        &mut self,
        subscriber: &mut Subscriber,
        tikv: &mut Tikv,
        tidb: &Tidb,
        scheduler: &mut Scheduler,
    ) -> Vec<Sent> {
        match self.down_until {
            Some(until) if scheduler.now < until => return Vec::new(),
            Some(_) => self.start(tikv, tidb, scheduler),
            None => {}
        }
        if self.capture.is_none() {
            self.begin_period(subscriber, tidb, scheduler);
        }
        if scheduler.chance(0.3) {
            subscriber.act(tikv, scheduler);
        }
        if scheduler.chance(0.1) {
            self.record(subscriber, scheduler);
        }
        subscriber.work(tikv, scheduler, || self.flushed_through = self.log.watermark)
    }

    fn begin_period(
        &mut self,
        subscriber: &mut Subscriber,
        tidb: &Tidb,
        scheduler: &mut Scheduler,
    ) {
        let after = self.log.watermark;
        let list = self.log.tables.list_after(after);
        if list.tables.has_exclusions() {
            scheduler.reach("a pump has exclusions");
        }
        let mut recording =
            Recording::new(&tidb.snapshot(after), list.tables.filter(), std::env::temp_dir())
                .unwrap();
        subscriber.begin(recording.first_ranges(), after);
        self.capture = Some(Capture { recording, through: list.through });
    }

    fn record(&mut self, subscriber: &mut Subscriber, scheduler: &mut Scheduler) {
        let Capture { recording, through } = self.capture.as_mut().unwrap();
        let resolved = subscriber.client.resolved().min(*through);
        if resolved <= self.log.watermark {
            return;
        }
        let batch = recording.next_batch(&mut subscriber.client, resolved, scheduler.now).unwrap();
        for fragment in batch.fragments {
            let id = RecordId { commit_ts: fragment.commit_ts, start_ts: fragment.start_ts };
            let is_next = id.commit_ts > self.log.watermark
                && self.log.records.keys().next_back() < Some(&id);
            assert!(is_next && fragment.last, "the record at {id} is out of order, or not whole");
            if id.commit_ts == *through {
                scheduler.reach("a transaction commits at the end of a selection");
            }
            self.log.records.insert(id, fragment.payload);
            self.log.schema_versions.insert(id, fragment.schema_version);
        }
        assert!(batch.complete_through >= self.log.watermark, "the watermark goes back");
        self.log.watermark = batch.complete_through;
        if self.log.watermark == *through {
            self.capture = None;
        }
    }
}

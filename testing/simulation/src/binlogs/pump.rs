//! A pump that crashes. The pairing and the resolver's schedule are real. The tasks around them are
//! a model.

use std::time::Duration;

use binlog_server::internals::{HOPELESS_AFTER, OutcomeQuery, OutcomeReply, Schedule};
use binlog_storage::{Commit, Error, Write, WriteResult};
use binlog_types::{CommitTs, StartTs, Ts};
use bytes::Bytes;

use super::disk::Disk;
use super::resolver::{self, Location};
use super::store::Store;
use super::tikv::Tikv;
use crate::event::{Call, Event, PumpEvent, Query, TidbEvent};
use crate::faults::GIVES_UP;
use crate::log::Log;
use crate::scheduler::{MAX_OUTAGE, Scheduler};

const TIMESTAMP_INTERVAL: Duration = Duration::from_secs(3);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How many seconds a pump waits for the answers of other pumps.
const ANSWER_SECONDS: u32 = 10;

/// Who waits for the result of a write.
#[derive(Debug)]
enum Caller {
    Tidb(Call),
    Resolver(Query),
}

/// What a crash loses, and the store.
#[derive(Debug)]
struct Process {
    number: usize,
    store: Store,
    queue: Vec<(Caller, Write)>,
    /// The batch that is being synced. Empty: the writer is idle.
    syncing: Vec<(Caller, Write, WriteResult)>,
    schedule: Schedule,
    is_check_scheduled: bool,
    /// The number of the newest request for a timestamp.
    ts_request: u64,
}

#[derive(Debug)]
pub(super) struct Pump {
    number: usize,
    starts: u64,
    process: Option<Process>,
    /// The disk while the pump is down.
    disk: Disk,
}

impl Pump {
    pub(super) fn new(number: usize, scheduler: &mut Scheduler) -> Self {
        scheduler.after(Duration::ZERO, Event::Pump(number, PumpEvent::Start));
        Pump { number, starts: 0, process: None, disk: Disk::default() }
    }

    pub(super) fn log(&self) -> Option<&Log> {
        self.process.as_ref().map(|process| &process.store.log)
    }

    /// Whether the watermark has reached `through`, and no prewrite is unresolved.
    pub(super) fn has_resolved_through(&self, through: CommitTs) -> bool {
        self.process.as_ref().is_some_and(|Process { store, syncing, .. }| {
            syncing.is_empty()
                && store.log.watermark >= through
                && store.pairing.unresolved(1, Duration::ZERO).is_empty()
        })
    }

    pub(super) fn handle(&mut self, event: PumpEvent, tikv: &mut Tikv, scheduler: &mut Scheduler) {
        let may_crash =
            matches!(event, PumpEvent::Binlog(..) | PumpEvent::Synced | PumpEvent::Flushed);
        match &mut self.process {
            Some(process) => process.handle(event, tikv, scheduler),
            None if matches!(event, PumpEvent::Start) => self.start(scheduler),
            None => return,
        }
        if may_crash && scheduler.chance(scheduler.faults.pump_crash) {
            self.crash(scheduler);
        }
    }

    fn start(&mut self, scheduler: &mut Scheduler) {
        self.starts += 1;
        let mut process = Process {
            number: self.number,
            store: Store::open(std::mem::take(&mut self.disk), self.starts, scheduler.now),
            queue: Vec::new(),
            syncing: Vec::new(),
            schedule: Schedule::default(),
            is_check_scheduled: false,
            ts_request: 0,
        };
        process.request_ts(Duration::ZERO, scheduler);
        process.schedule_check(scheduler);
        self.process = Some(process);
    }

    fn crash(&mut self, scheduler: &mut Scheduler) {
        let Store { disk, log, .. } = self.process.take().unwrap().store;
        self.disk = disk;
        self.disk.lose_power(scheduler);
        let goes_back = self.disk.current.watermark < log.watermark;
        scheduler.reach(if goes_back {
            "a crash lowers a pump's watermark"
        } else {
            "a pump crashes"
        });
        scheduler.cancel(|event| matches!(event, Event::Pump(number, _) if *number == self.number));
        let is_long = scheduler.faults.has_long_outages && scheduler.chance(0.5);
        let outage = if is_long {
            MAX_OUTAGE - scheduler.up_to(MAX_OUTAGE / 2)
        } else {
            scheduler.up_to(scheduler.faults.max_delay)
        };
        scheduler.after(outage, Event::Pump(self.number, PumpEvent::Start));
    }

    /// Decides about a prewrite whose commit is too late for this pump.
    pub(super) fn other_pumps_answered(
        &mut self,
        query: Query,
        commit: Commit,
        seconds: u32,
        location: Location,
        scheduler: &mut Scheduler,
    ) {
        let process = self.process.as_mut().unwrap();
        match location {
            Location::Found => {
                scheduler.reach("another pump has the transaction of a late prewrite");
                process.write(Caller::Resolver(query), Write::Rollback(commit.start_ts), scheduler);
            }
            Location::Unknown if seconds < ANSWER_SECONDS => {
                let again = PumpEvent::AskOtherPumps(query, commit, seconds + 1);
                scheduler.after(Duration::from_secs(1), Event::Pump(self.number, again));
            }
            Location::Unknown if query.prewrite.age < HOPELESS_AFTER => {
                process.end_query(&query, OutcomeReply::Unknown, scheduler)
            }
            Location::Unknown | Location::Nowhere => {
                if location == Location::Unknown {
                    scheduler.reach(GIVES_UP);
                }
                process.write(Caller::Resolver(query), Write::Commit(commit), scheduler)
            }
        }
    }
}

impl Process {
    fn own(&self, event: PumpEvent) -> Event {
        Event::Pump(self.number, event)
    }

    fn handle(&mut self, event: PumpEvent, tikv: &mut Tikv, scheduler: &mut Scheduler) {
        match event {
            PumpEvent::Binlog(call, Write::Rollback(start_ts)) => {
                self.confirm_rollback(call, start_ts, scheduler)
            }
            PumpEvent::Binlog(call, write) => self.write(Caller::Tidb(call), write, scheduler),
            PumpEvent::Synced => self.finish_batch(scheduler),
            PumpEvent::Flushed => self.store.end_flush(),
            PumpEvent::FetchTs(request) if request == self.ts_request => {
                let ts = tikv.next_ts(scheduler.now);
                scheduler.send(self.own(PumpEvent::OfferTs(ts.into())));
                self.request_ts(TIMESTAMP_INTERVAL, scheduler);
            }
            PumpEvent::FetchTs(_) => {}
            PumpEvent::OfferTs(ts) => {
                self.store.pairing.offer(ts);
                if self.syncing.is_empty() {
                    self.store.advance();
                }
            }
            PumpEvent::CheckUnresolved => self.check_unresolved(tikv, scheduler),
            PumpEvent::TikvAsked(query, watermark) => {
                let reply = resolver::ask_tikv(tikv, &query, watermark, scheduler.now);
                let reply = if scheduler.loses_message() { OutcomeReply::Unknown } else { reply };
                scheduler.soon(self.own(PumpEvent::TikvAnswered(query, reply)));
            }
            PumpEvent::TikvAnswered(query, reply) => self.store_reply(query, reply, scheduler),
            other @ (PumpEvent::Start | PumpEvent::AskOtherPumps(..)) => {
                panic!("{other:?} is not for a process")
            }
        }
    }

    /// Replaces the next request for a timestamp.
    fn request_ts(&mut self, pause: Duration, scheduler: &mut Scheduler) {
        self.ts_request += 1;
        let delay = pause + scheduler.delay();
        scheduler.after(delay, self.own(PumpEvent::FetchTs(self.ts_request)));
    }

    fn write(&mut self, caller: Caller, write: Write, scheduler: &mut Scheduler) {
        self.queue.push((caller, write));
        self.begin_batch(scheduler);
    }

    fn begin_batch(&mut self, scheduler: &mut Scheduler) {
        if !self.syncing.is_empty() || self.queue.is_empty() {
            return;
        }
        let ahead_before = self.store.pairing.commits_ahead();
        for (caller, write) in self.queue.drain(..) {
            let result = self.store.add(write.clone(), scheduler);
            self.syncing.push((caller, write, result));
        }
        self.store.write_batch();
        scheduler.soon(self.own(PumpEvent::Synced));
        if self.store.pairing.commits_ahead() > ahead_before {
            self.request_ts(Duration::ZERO, scheduler);
        }
        self.schedule_check(scheduler);
    }

    fn finish_batch(&mut self, scheduler: &mut Scheduler) {
        self.store.disk.sync();
        self.store.pairing.mark_acknowledged();
        for finished in std::mem::take(&mut self.syncing) {
            match finished {
                (Caller::Tidb(_), Write::Prewrite(_), Err(_)) => {}
                (Caller::Tidb(call), ..) => scheduler.send(Event::Tidb(TidbEvent::Answered(call))),
                (
                    Caller::Resolver(query),
                    Write::CommitUnlessLate(commit),
                    Err(Error::LateCommit { .. }),
                ) => {
                    scheduler.soon(self.own(PumpEvent::AskOtherPumps(query, commit, 0)));
                }
                (Caller::Resolver(query), ..) => {
                    self.end_query(&query, OutcomeReply::Unknown, scheduler)
                }
            }
        }
        self.store.advance();
        if scheduler.chance(0.2) && self.store.begin_flush() {
            scheduler.soon(self.own(PumpEvent::Flushed));
        }
        self.begin_batch(scheduler);
    }

    fn schedule_check(&mut self, scheduler: &mut Scheduler) {
        if !std::mem::replace(&mut self.is_check_scheduled, true) {
            scheduler.after(CHECK_INTERVAL, self.own(PumpEvent::CheckUnresolved));
        }
    }

    /// Holds back TiKV's GC, and asks about the prewrites that are due.
    fn check_unresolved(&mut self, tikv: &mut Tikv, scheduler: &mut Scheduler) {
        let now = scheduler.now;
        let unresolved = self.store.pairing.unresolved(usize::MAX, scheduler.now);
        let old = unresolved.iter().filter(|prewrite| prewrite.age >= Duration::from_secs(10));
        tikv.set_service_safe_point(
            self.number,
            old.map(|prewrite| prewrite.start_ts.ts().prev()).min(),
            now,
        );
        let oracle_time = Ts::compose(now.as_millis() as u64, 0);
        for (prewrite, kind) in
            self.schedule.take_due(&unresolved, now, Some(oracle_time), usize::MAX)
        {
            self.ask_tikv(Query { prewrite, kind, report: None }, scheduler);
        }
        self.is_check_scheduled = false;
        if !unresolved.is_empty() {
            self.schedule_check(scheduler);
        }
    }

    fn confirm_rollback(&mut self, call: Call, start_ts: StartTs, scheduler: &mut Scheduler) {
        let Some(prewrite) = self.store.pairing.report_rollback(start_ts, scheduler.now) else {
            return self.write(Caller::Tidb(call), Write::Rollback(start_ts), scheduler);
        };
        let kind = OutcomeQuery::Status { rollback_if_not_exist: false };
        self.ask_tikv(Query { prewrite, kind, report: Some(call) }, scheduler);
    }

    fn ask_tikv(&self, query: Query, scheduler: &mut Scheduler) {
        scheduler.soon(self.own(PumpEvent::TikvAsked(query, self.store.log.watermark)));
    }

    fn store_reply(&mut self, query: Query, reply: OutcomeReply, scheduler: &mut Scheduler) {
        let start_ts = query.prewrite.start_ts;
        let write = match reply {
            OutcomeReply::Committed(commit_ts) => {
                Write::CommitUnlessLate(Commit { start_ts, commit_ts, extra: Bytes::new() })
            }
            OutcomeReply::RolledBack | OutcomeReply::NeverBegan => Write::Rollback(start_ts),
            OutcomeReply::Lost { through } => Write::OutcomeLost { start_ts, through },
            OutcomeReply::Locked { .. } | OutcomeReply::NotFound | OutcomeReply::Unknown => {
                return self.end_query(&query, reply, scheduler);
            }
        };
        self.write(Caller::Resolver(query), write, scheduler);
    }

    fn end_query(&mut self, query: &Query, reply: OutcomeReply, scheduler: &mut Scheduler) {
        match query.report {
            Some(call) => scheduler.send(Event::Tidb(TidbEvent::Answered(call))),
            None => self.schedule.record_reply(query.prewrite.start_ts, reply, scheduler.now),
        }
    }
}

//! A cluster whose TiDB servers write binlogs to several pumps.

mod disk;
mod pump;
mod resolver;
mod store;
mod tidb;
mod tikv;

use std::time::Duration;

use binlog_server::internals::HOPELESS_AFTER;
use rand::RngExt as _;

use self::pump::Pump;
use self::tidb::Tidb;
use self::tikv::Tikv;
use crate::event::{Event, PumpEvent};
use crate::log::Log;
use crate::scheduler::{MAX_OUTAGE, Scheduler};
use crate::source::Source;
use crate::truth::Truth;

const GC_INTERVAL: Duration = Duration::from_secs(30);

pub(crate) struct Binlogs {
    tidb: Tidb,
    tikv: Tikv,
    pumps: Vec<Pump>,
}

impl Binlogs {
    pub(crate) fn new(scheduler: &mut Scheduler) -> Self {
        let pump_count = scheduler.rng.random_range(1..=3);
        scheduler.after(GC_INTERVAL, Event::TikvGc);
        let pumps = (0..pump_count).map(|number| Pump::new(number, scheduler)).collect();
        Binlogs { tidb: Tidb::new(pump_count, scheduler), tikv: Tikv::default(), pumps }
    }

    /// A pump must have each transaction up to its watermark that it has acknowledged, or name a
    /// gap.
    fn check_watermark(&self, pump: usize) {
        let Some(log) = self.log(pump) else { return };
        for id in self.tidb.commits_through(pump, log.watermark) {
            let is_right = log.accounts_for(id) || self.tikv.has_rolled_back(id.start_ts);
            assert!(
                is_right,
                "pump {pump} has the watermark {}, but neither the record at {id} nor a gap",
                log.watermark
            );
        }
    }
}

impl Source for Binlogs {
    fn handle(&mut self, event: Event, scheduler: &mut Scheduler, truth: &mut Truth) {
        match event {
            Event::Tidb(event) => self.tidb.handle(event, &mut self.tikv, scheduler, truth),
            Event::TikvGc => {
                self.tikv.collect_garbage(scheduler.now);
                scheduler.after(GC_INTERVAL, Event::TikvGc);
            }
            Event::Pump(number, PumpEvent::AskOtherPumps(query, commit, seconds)) => {
                let others = (0..self.pumps.len()).filter(|other| *other != number);
                let location =
                    resolver::find_transaction(others.map(|other| self.log(other)), &commit);
                self.pumps[number]
                    .other_pumps_answered(query, commit, seconds, location, scheduler);
            }
            Event::Pump(number, event) => {
                let state =
                    |this: &Self| this.log(number).map(|log| (log.watermark, log.gaps.len()));
                let before = state(self);
                self.pumps[number].handle(event, &mut self.tikv, scheduler);
                if state(self) != before {
                    scheduler.note(|| {
                        format!("pump {number} has the watermark and the gaps {:?}", state(self))
                    });
                    self.check_watermark(number);
                }
            }
            other => panic!("{other:?} is not for this source"),
        }
    }

    /// A pump may be down, and then waits until it may roll back the prewrite of a dead TiDB.
    fn longest_wait(&self) -> Duration {
        MAX_OUTAGE + HOPELESS_AFTER
    }

    fn pump_count(&self) -> usize {
        self.pumps.len()
    }

    fn has_replicas(&self) -> bool {
        false
    }

    fn log(&self, pump: usize) -> Option<&Log> {
        self.pumps[pump].log()
    }

    fn is_finished(&self, truth: &Truth) -> bool {
        self.tidb.is_finished()
            && self.pumps.iter().all(|pump| pump.has_resolved_through(truth.last_commit_ts()))
    }

    fn check(&self, truth: &Truth) {
        let logs: Vec<&Log> = self.pumps.iter().filter_map(Pump::log).collect();
        for id in truth.records.keys() {
            assert!(
                logs.iter().any(|log| log.accounts_for(*id)),
                "no pump has the record at {id}, or a gap"
            );
        }
        for (id, payload) in logs.iter().flat_map(|log| &log.records) {
            assert_eq!(Some(payload), truth.records.get(id), "a pump has a wrong record at {id}");
        }
    }
}

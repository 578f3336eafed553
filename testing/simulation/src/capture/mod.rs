//! A cluster whose pumps capture from TiKV, while regions split, merge and move, stores fail, and
//! messages arrive late.

pub(crate) mod cluster;
mod replica;
pub(crate) mod subscriber;
pub(crate) mod tikv;

use std::time::Duration;

use binlog_types::{CommitTs, RecordId, StartTs};
use rand::RngExt as _;

use self::cluster::Cluster;
use self::replica::Replica;
use self::tikv::transactions::Sent;
use crate::event::Event;
use crate::log::Log;
use crate::scheduler::Scheduler;
use crate::source::Source;
use crate::truth::Truth;

const STEPS_WITH_FAULTS: usize = 6_000;

#[derive(Debug)]
pub(crate) struct Capture {
    cluster: Cluster,
    replicas: Vec<Replica>,
    steps: usize,
}

impl Capture {
    pub(crate) fn new(scheduler: &mut Scheduler) -> Self {
        let mut cluster = Cluster::new(1..=2, scheduler);
        // Half of the schedules with pipelined DML have no generations.
        cluster.tikv.transactions.sends_generations = scheduler.seed % 4 != 3;
        let replicas = cluster.subscribers.iter().map(|_| Replica::new()).collect();
        scheduler.after(Duration::ZERO, Event::CaptureStep);
        Capture { cluster, replicas, steps: 0 }
    }

    /// Begins a transaction or a fault, or does nothing.
    fn disturb(&mut self, scheduler: &mut Scheduler) {
        let replica = scheduler.rng.random_range(0..self.replicas.len());
        let tikv = &mut self.cluster.tikv;
        match scheduler.rng.random_range(0..1000) {
            0..50 => {
                // Half of the schedules have pipelined DML.
                let may_pipeline = scheduler.seed % 2 == 1;
                tikv.transactions.begin(&tikv.keys, may_pipeline, &mut scheduler.rng);
            }
            50..60 => self.cluster.change_region(scheduler),
            60..62 => self.cluster.fail_store(scheduler),
            62 => self.cluster.subscribers[replica].feed.silence(&mut scheduler.rng),
            63 => self.replicas[replica].crash(&mut self.cluster.subscribers[replica], scheduler),
            _ => {}
        }
    }

    /// Does what goes on without faults, too.
    fn work(&mut self, scheduler: &mut Scheduler, truth: &mut Truth) {
        if scheduler.chance(0.4) {
            let tikv = &mut self.cluster.tikv;
            let sent = tikv.transactions.step(&tikv.regions, &mut scheduler.rng);
            self.send(sent, scheduler, truth);
        }
        self.cluster.heartbeat(scheduler);
        for replica in 0..self.replicas.len() {
            let Cluster { tikv, subscribers, .. } = &mut self.cluster;
            let sent = self.replicas[replica].work(&mut subscribers[replica], tikv, scheduler);
            self.send(sent, scheduler, truth);
        }
    }

    /// Sends new changes to all pumps, and notes the committed ones in the truth.
    fn send(&mut self, sent: Vec<Sent>, scheduler: &mut Scheduler, truth: &mut Truth) {
        for (region, rows) in sent {
            let id = rows.first().map(|row| RecordId {
                commit_ts: CommitTs::new(row.commit_ts),
                start_ts: StartTs::new(row.start_ts),
            });
            if let Some((id, changes)) =
                id.and_then(|id| self.cluster.tikv.transactions.committed.get_key_value(&id))
            {
                let changes: Vec<_> = changes
                    .iter()
                    .filter_map(|(key, images)| self.cluster.tikv.row_change(key, images))
                    .collect();
                if !changes.is_empty() {
                    truth.commit(*id, &changes);
                }
            }
            self.cluster.send(region, &rows, scheduler);
        }
    }
}

impl Source for Capture {
    fn handle(&mut self, _: Event, scheduler: &mut Scheduler, truth: &mut Truth) {
        self.cluster.set_time(scheduler.now);
        self.steps += 1;
        if self.steps < STEPS_WITH_FAULTS {
            self.disturb(scheduler);
        } else if self.steps == STEPS_WITH_FAULTS {
            scheduler.end_faults();
        }
        self.work(scheduler, truth);
        let pause = scheduler.up_to(Duration::from_millis(if self.steps < STEPS_WITH_FAULTS {
            20
        } else {
            200
        }));
        scheduler.after(pause, Event::CaptureStep);
    }

    /// A pump waits up to an hour for a scan that TiKV has forgotten.
    fn longest_wait(&self) -> Duration {
        Duration::from_secs(3600)
    }

    fn pump_count(&self) -> usize {
        self.replicas.len()
    }

    fn has_replicas(&self) -> bool {
        true
    }

    fn log(&self, pump: usize) -> Option<&Log> {
        let replica = &self.replicas[pump];
        replica.down_until.is_none().then_some(&replica.log)
    }

    fn is_finished(&self, truth: &Truth) -> bool {
        let has_passed =
            |pump| self.log(pump).is_some_and(|log| log.watermark >= truth.last_commit_ts());
        self.cluster.tikv.transactions.running() == 0 && (0..self.replicas.len()).all(has_passed)
    }

    fn check(&self, truth: &Truth) {
        for Replica { log, .. } in &self.replicas {
            for (id, payload) in
                truth.records.iter().filter(|(id, _)| Some(id.commit_ts) > log.captured_after)
            {
                let is_right =
                    log.records.get(id).map_or(log.accounts_for(*id), |stored| stored == payload);
                assert!(is_right, "a replica has neither the right record at {id} nor a gap");
            }
        }
    }
}

//! A cluster whose pumps capture from TiKV, while regions split, merge and move, stores fail, and
//! messages arrive late.

mod replica;
mod tikv;

use std::time::Duration;

use binlog_types::{CommitTs, RecordId, StartTs};
use rand::Rng as _;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};

use self::replica::Replica;
use self::tikv::regions::encode;
use self::tikv::transactions::Sent;
use self::tikv::{STORES, Tikv};
use crate::event::Event;
use crate::log::Log;
use crate::scheduler::Scheduler;
use crate::source::Source;
use crate::truth::Truth;

const STEPS_WITH_FAULTS: usize = 6_000;

#[derive(Debug)]
pub(crate) struct Capture {
    tikv: Tikv,
    replicas: Vec<Replica>,
    steps: usize,
    /// The probability that PD learns of a region in a step.
    heartbeat: f64,
}

impl Capture {
    pub(crate) fn new(scheduler: &mut Scheduler) -> Self {
        let tikv = Tikv::new(&mut scheduler.rng);
        let replicas = (0..scheduler.rng.random_range(1..=2))
            .map(|_| Replica::new(&tikv, scheduler))
            .collect();
        scheduler.after(Duration::ZERO, Event::CaptureStep);
        Capture {
            tikv,
            replicas,
            steps: 0,
            heartbeat: *[0.05, 0.5].choose(&mut scheduler.rng).unwrap(),
        }
    }

    /// Begins a transaction or a fault, or does nothing.
    fn disturb(&mut self, scheduler: &mut Scheduler) {
        let replica = scheduler.rng.random_range(0..self.replicas.len());
        match scheduler.rng.random_range(0..1000) {
            0..50 => self.tikv.transactions.begin(&self.tikv.keys, &mut scheduler.rng),
            50..60 => self.change_region(scheduler),
            60..62 => {
                let store = scheduler.rng.random_range(1..=STORES);
                let now = scheduler.now;
                self.tikv.down.insert(store, now + scheduler.up_to(Duration::from_secs(5)));
                self.replicas.iter_mut().for_each(|replica| replica.stream_broken(store, now));
            }
            62 => self.replicas[replica].feed.silence(&mut scheduler.rng),
            63 => self.replicas[replica].crash(scheduler),
            _ => {}
        }
    }

    fn change_region(&mut self, scheduler: &mut Scheduler) {
        let rng = &mut scheduler.rng;
        let regions = &mut self.tikv.regions;
        let key = encode(self.tikv.keys.choose(rng).unwrap());
        let changed: Vec<u64> = match rng.random_range(0..4) {
            0 | 1 => regions.split(key, rng.random()).into_iter().collect(),
            2 => regions.merge(&key, rng.random()).into_iter().flatten().collect(),
            _ => {
                let region = regions.of_key(&key).id;
                return self.move_leader(region, scheduler);
            }
        };
        for region in changed {
            self.replicas.iter_mut().for_each(|replica| replica.feed.region_changed(region, None));
        }
    }

    fn move_leader(&mut self, region: u64, scheduler: &mut Scheduler) {
        let store = scheduler.rng.random_range(1..=STORES);
        if self.tikv.regions.get(region).is_some_and(|region| region.store != store) {
            self.tikv.regions.transfer(region, store);
            self.replicas
                .iter_mut()
                .for_each(|replica| replica.feed.region_changed(region, Some(store)));
        }
    }

    /// Does what goes on without faults, too.
    fn work(&mut self, scheduler: &mut Scheduler, truth: &mut Truth) {
        if scheduler.chance(0.4) {
            let sent = self.tikv.transactions.step(&self.tikv.regions, &mut scheduler.rng);
            self.send(sent, scheduler, truth);
        }
        if scheduler.chance(self.heartbeat) {
            let region = self.tikv.regions.all().choose(&mut scheduler.rng).unwrap().clone();
            if self.tikv.down.contains_key(&region.store) {
                self.move_leader(region.id, scheduler);
            } else {
                self.tikv.regions.heartbeat(region.id);
            }
        }
        for replica in 0..self.replicas.len() {
            let sent = self.replicas[replica].work(&mut self.tikv, scheduler);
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
                id.and_then(|id| self.tikv.transactions.committed.get_key_value(&id))
            {
                let changes: Vec<_> = changes
                    .iter()
                    .filter_map(|(key, images)| self.tikv.row_change(key, images))
                    .collect();
                if !changes.is_empty() {
                    truth.commit(*id, &changes);
                }
            }
            for replica in &mut self.replicas {
                replica.feed.send(region, rows.clone(), &self.tikv.regions, &mut scheduler.rng);
            }
        }
    }
}

impl Source for Capture {
    fn handle(&mut self, _: Event, scheduler: &mut Scheduler, truth: &mut Truth) {
        self.tikv.transactions.set_time(scheduler.now);
        self.tikv.down.retain(|_, until| *until > scheduler.now);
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
        self.tikv.transactions.running() == 0 && (0..self.replicas.len()).all(has_passed)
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

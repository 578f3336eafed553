//! TiKV together with its subscribers, who all learn of its changes and its faults.

use std::ops::RangeInclusive;
use std::time::Duration;

use rand::RngExt as _;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};

use super::subscriber::Subscriber;
use super::tikv::regions::encode;
use super::tikv::wire::Row;
use super::tikv::{STORES, Tikv};
use crate::scheduler::Scheduler;

#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) tikv: Tikv,
    /// One for each pump.
    pub(crate) subscribers: Vec<Subscriber>,
    /// The probability that PD learns of a region in a step.
    heartbeat: f64,
}

impl Cluster {
    pub(crate) fn new(pumps: RangeInclusive<i32>, scheduler: &mut Scheduler) -> Self {
        let tikv = Tikv::new(&mut scheduler.rng);
        let subscribers = (0..scheduler.rng.random_range(pumps))
            .map(|_| Subscriber::new(&tikv, scheduler))
            .collect();
        Cluster { tikv, subscribers, heartbeat: *[0.05, 0.5].choose(&mut scheduler.rng).unwrap() }
    }

    pub(crate) fn set_time(&mut self, now: Duration) {
        self.tikv.transactions.set_time(now);
        self.tikv.down.retain(|_, until| *until > now);
    }

    /// Sends new changes of a region to all pumps.
    pub(crate) fn send(&mut self, region: u64, rows: &[Row], scheduler: &mut Scheduler) {
        for subscriber in &mut self.subscribers {
            subscriber.feed.send(region, rows.to_vec(), &self.tikv.regions, &mut scheduler.rng);
        }
    }

    pub(crate) fn heartbeat(&mut self, scheduler: &mut Scheduler) {
        if scheduler.chance(self.heartbeat) {
            let region = self.tikv.regions.all().choose(&mut scheduler.rng).unwrap().clone();
            if self.tikv.down.contains_key(&region.store) {
                self.move_leader(region.id, scheduler);
            } else {
                self.tikv.regions.heartbeat(region.id);
            }
        }
    }

    pub(crate) fn fail_store(&mut self, scheduler: &mut Scheduler) {
        let store = scheduler.rng.random_range(1..=STORES);
        let now = scheduler.now;
        self.tikv.down.insert(store, now + scheduler.up_to(Duration::from_secs(5)));
        self.subscribers.iter_mut().for_each(|subscriber| subscriber.stream_broken(store, now));
    }

    pub(crate) fn change_region(&mut self, scheduler: &mut Scheduler) {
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
            self.subscribers
                .iter_mut()
                .for_each(|subscriber| subscriber.feed.region_changed(region, None));
        }
    }

    fn move_leader(&mut self, region: u64, scheduler: &mut Scheduler) {
        let store = scheduler.rng.random_range(1..=STORES);
        if self.tikv.regions.get(region).is_some_and(|region| region.store != store) {
            self.tikv.regions.transfer(region, store);
            self.subscribers
                .iter_mut()
                .for_each(|subscriber| subscriber.feed.region_changed(region, Some(store)));
        }
    }
}

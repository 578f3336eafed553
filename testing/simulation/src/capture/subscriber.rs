//! Carries the messages between TiKV and the real change feed of one pump.

use std::time::Duration;

use binlog_capture::{Action, ChangeFeed, KeyRange, MemoryLimit};
use binlog_types::CommitTs;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;

use super::tikv::feed::Feed;
use super::tikv::transactions::Sent;
use super::tikv::{STORES, Tikv};
use crate::scheduler::Scheduler;

/// An answer that is still on its way.
#[derive(Debug)]
enum Answer {
    Regions(KeyRange),
    Locks { region: u64, range: KeyRange, through: u64 },
}

#[derive(Debug)]
pub(crate) struct Subscriber {
    /// TiKV's side of the subscriptions.
    pub(crate) feed: Feed,
    pub(crate) client: ChangeFeed,
    limit: MemoryLimit,
    answers: Vec<Answer>,
}

impl Subscriber {
    pub(crate) fn new(tikv: &Tikv, scheduler: &mut Scheduler) -> Self {
        let max_bytes = *[2_000, 50_000, 100_000_000].choose(&mut scheduler.rng).unwrap();
        let limit = MemoryLimit { max_bytes, directory: std::env::temp_dir() };
        Subscriber {
            feed: Feed::new(scheduler.rng.random()),
            client: ChangeFeed::new(tikv.ranges.clone(), CommitTs::ZERO, limit.clone()),
            limit,
            answers: Vec::new(),
        }
    }

    /// Replaces the change feed.
    pub(crate) fn begin(&mut self, ranges: Vec<KeyRange>, after: CommitTs) {
        self.disconnect();
        self.client = ChangeFeed::new(ranges, after, self.limit.clone());
    }

    pub(crate) fn disconnect(&mut self) {
        (1..=STORES).for_each(|store| self.feed.close_stream(store));
        self.answers.clear();
    }

    pub(crate) fn stream_broken(&mut self, store: u64, now: Duration) {
        self.feed.close_stream(store);
        self.client.store_failed(store, now);
    }

    /// Does one random thing, which may be to `flush` the pump's store. Returns what TiKV has to
    /// send to all pumps because of it.
    pub(crate) fn work(
        &mut self,
        tikv: &mut Tikv,
        scheduler: &mut Scheduler,
        flush: impl FnOnce(),
    ) -> Vec<Sent> {
        let now = scheduler.now;
        let rng = &mut scheduler.rng;
        let store = rng.random_range(1..=STORES);
        let Tikv { regions, transactions, down, .. } = tikv;
        match rng.random_range(0..100) {
            0..10 => {
                self.feed.begin_scan(regions, |range, after| transactions.scan(range, after), rng)
            }
            10..15 if !self.answers.is_empty() => return self.answer(tikv, scheduler),
            15 => flush(),
            _ if down.contains_key(&store) => {}
            20..25 => {
                let read_ts = transactions.read();
                let resolved =
                    |region| transactions.resolved(&regions.get(region).unwrap().range, read_ts);
                self.feed.resolve(store, resolved, rng);
            }
            25..60 => {
                if let Some(message) = self.feed.next_message(store, rng) {
                    self.client.receive(store, message, now).unwrap();
                }
            }
            _ => {}
        }
        Vec::new()
    }

    fn answer(&mut self, tikv: &mut Tikv, scheduler: &mut Scheduler) -> Vec<Sent> {
        let now = scheduler.now;
        let rng = &mut scheduler.rng;
        match self.answers.swap_remove(rng.random_range(0..self.answers.len())) {
            Answer::Regions(range) => {
                self.client.regions_found(tikv.regions.scan(&range, rng.random_range(0..6)), now);
                Vec::new()
            }
            Answer::Locks { region, range, through } => {
                let (any_alive, sent) =
                    tikv.transactions.resolve_locks(&range, through, &tikv.regions, rng);
                self.client.locks_resolved(region, any_alive, now);
                sent
            }
        }
    }

    /// Executes what the client asks for.
    pub(crate) fn act(&mut self, tikv: &Tikv, scheduler: &mut Scheduler) {
        let now = scheduler.now;
        while let Some(action) = self.client.next_action(now) {
            scheduler.note(|| format!("{action:?}"));
            match action {
                Action::FindRegions(range) => self.answers.push(Answer::Regions(range)),
                Action::ResolveLocks { region, range, through } => {
                    self.answers.push(Answer::Locks { region, range, through: through.raw() });
                }
                Action::Subscribe(request) if tikv.down.contains_key(&request.store) => {
                    self.stream_broken(request.store, now);
                }
                Action::Subscribe(request) => {
                    let is_forgotten = scheduler.chance(scheduler.faults.forgotten_request);
                    self.feed.subscribe(request, &tikv.regions, is_forgotten, &mut scheduler.rng);
                }
                Action::Unsubscribe { store, .. } if !self.feed.knows_deregister() => {
                    self.stream_broken(store, now)
                }
                Action::Unsubscribe { store, region, request_id } => {
                    self.feed.unsubscribe(store, region, request_id)
                }
            }
        }
    }
}

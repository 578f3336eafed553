//! A pump that captures. Its change feed is real. The recorder and the store are a model.
//!
//! Whatever happens, the change feed must return each committed transaction once, whole, and in
//! order.

use std::time::Duration;

use binlog_capture::{Action, Change, ChangeFeed, KeyRange, MemoryLimit};
use binlog_types::{CommitTs, Gap, GapReason, Range, RecordId};
use rand::Rng as _;
use rand::seq::IndexedRandom as _;

use super::tikv::feed::Feed;
use super::tikv::transactions::Sent;
use super::tikv::{STORES, Tikv};
use crate::log::Log;
use crate::rows;
use crate::scheduler::Scheduler;

/// An answer that is still on its way.
#[derive(Debug)]
enum Answer {
    Regions(KeyRange),
    Locks { region: u64, range: KeyRange, through: u64 },
}

#[derive(Debug)]
pub(super) struct Replica {
    /// TiKV's side of the subscriptions.
    pub(super) feed: Feed,
    client: ChangeFeed,
    limit: MemoryLimit,
    answers: Vec<Answer>,
    pub(super) log: Log,
    /// A crash loses the records above this.
    flushed_through: CommitTs,
    /// When the pump starts again. `None`: it runs.
    pub(super) down_until: Option<Duration>,
}

impl Replica {
    pub(super) fn new(tikv: &Tikv, scheduler: &mut Scheduler) -> Self {
        let max_bytes = *[2_000, 50_000, 100_000_000].choose(&mut scheduler.rng).unwrap();
        let limit = MemoryLimit { max_bytes, directory: std::env::temp_dir() };
        Replica {
            feed: Feed::new(scheduler.rng.random()),
            client: ChangeFeed::new(tikv.ranges.clone(), CommitTs::ZERO, limit.clone()),
            limit,
            answers: Vec::new(),
            log: Log { captured_after: Some(CommitTs::ZERO), ..Log::default() },
            flushed_through: CommitTs::ZERO,
            down_until: None,
        }
    }

    pub(super) fn stream_broken(&mut self, store: u64, now: Duration) {
        self.feed.close_stream(store);
        self.client.store_failed(store, now);
    }

    pub(super) fn crash(&mut self, scheduler: &mut Scheduler) {
        (1..=STORES).for_each(|store| self.feed.close_stream(store));
        self.answers.clear();
        if !self.log.records.split_off(&RecordId::last_at(self.flushed_through)).is_empty() {
            scheduler.reach("a replica loses records that were not flushed");
        }
        self.log.watermark = self.flushed_through;
        self.down_until = Some(scheduler.now + scheduler.up_to(Duration::from_secs(3)));
    }

    /// Continues at the watermark. After a long outage, TiKV no longer has those versions, or the
    /// store is new.
    fn start(&mut self, tikv: &mut Tikv, scheduler: &mut Scheduler) {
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
        self.client = ChangeFeed::new(tikv.ranges.clone(), self.log.watermark, self.limit.clone());
        self.down_until = None;
    }

    /// Does one random thing. Returns what TiKV has to send to all pumps because of it.
    pub(super) fn work(&mut self, tikv: &mut Tikv, scheduler: &mut Scheduler) -> Vec<Sent> {
        match self.down_until {
            Some(until) if scheduler.now < until => return Vec::new(),
            Some(_) => self.start(tikv, scheduler),
            None => {}
        }
        if scheduler.chance(0.3) {
            self.act(tikv, scheduler);
        }
        if scheduler.chance(0.1) {
            self.record(tikv, scheduler);
        }
        let now = scheduler.now;
        let rng = &mut scheduler.rng;
        let store = rng.random_range(1..=STORES);
        let Tikv { regions, transactions, down, .. } = tikv;
        match rng.random_range(0..100) {
            0..10 => {
                self.feed.begin_scan(regions, |range, after| transactions.scan(range, after), rng)
            }
            10..15 if !self.answers.is_empty() => return self.answer(tikv, scheduler),
            15 => self.flushed_through = self.log.watermark,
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
    fn act(&mut self, tikv: &Tikv, scheduler: &mut Scheduler) {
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

    /// Takes the client's changes, compares them with those of TiKV, and stores them as records.
    fn record(&mut self, tikv: &Tikv, scheduler: &mut Scheduler) {
        let range = Range { after: self.log.watermark, through: self.client.resolved() };
        assert!(range.after <= range.through, "the resolved timestamp goes back: {range}");
        let changes: Vec<Change> =
            std::iter::from_fn(|| self.client.next_change(range.through).unwrap()).collect();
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
    }
}

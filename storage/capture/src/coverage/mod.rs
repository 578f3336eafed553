//! Decides which regions to subscribe, when, and from which timestamp. Does no I/O: it returns
//! [`Action`]s.
//!
//! [`Coverage`] keeps one `subscription` for each region. `pieces` tracks which of the wanted keys
//! have a subscription, `tally` keeps the lowest resolved timestamp of the subscriptions, and
//! `backoff` computes the backoff after a failure.
//!
//! **Invariant:** every wanted key belongs to a subscription, or waits for one. Subscriptions and
//! waiting keys each have a resolved timestamp, and the capture uses the lowest. So the capture
//! never advances past the changes of a key without a subscription.
//!
//! A region that splits, merges or moves ends its subscription. Its keys then wait until PD has
//! named their region. The next subscription starts at the resolved timestamp of the last one.

mod backoff;
mod pieces;
mod subscription;
mod tally;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::time::Duration;

use binlog_proto::metapb::RegionEpoch;
use binlog_types::{CommitTs, StartTs, Ts};

use self::backoff::retry_pause;
use self::pieces::{Pieces, Waiting};
pub use self::subscription::Region;
use self::subscription::{LockCheck, State, Subscription};
use self::tally::Tally;
use crate::key_range::KeyRange;

/// How many scans to request from a store at once. TiKV runs six at a time, and refuses them if too
/// many wait.
const MAX_SCANS: usize = 32;
/// After this time without progress, a subscription counts as lost. After failures, wait up to six
/// times as long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The idle timeout while a scan is queued or runs. It is long, because a new request would have to
/// queue again.
const SCAN_IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// After this time without progress, look for locks of dead transactions.
const LOCK_AGE: Duration = Duration::from_secs(4);
/// The pause before looking for locks again.
const LOCK_PAUSE: Duration = Duration::from_secs(10);
/// How many regions are searched for locks at once.
const MAX_LOCK_CHECKS: usize = 16;

/// How often to look for new actions.
const PLAN_INTERVAL: Duration = Duration::from_millis(20);
/// A sweep visits all regions to find idle subscriptions and old locks. The pause between two
/// sweeps is this time multiplied by the number of regions.
const SWEEP_PAUSE_PER_REGION: Duration = Duration::from_micros(10);

/// What the caller must do.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Ask PD for the first regions of this range, 1024 at most. Pass the answer to
    /// [`ChangeFeed::regions_found`](crate::ChangeFeed::regions_found).
    FindRegions(KeyRange),
    /// Subscribe a region.
    Subscribe(Request),
    /// End a subscription. If the store does not know `Deregister`, close its stream.
    Unsubscribe {
        /// The store.
        store: u64,
        /// The region's id.
        region: u64,
        /// The id of the request that started the subscription.
        request_id: u64,
    },
    /// Resolve the region's locks of expired transactions. Pass the result to
    /// [`ChangeFeed::locks_resolved`](crate::ChangeFeed::locks_resolved).
    ResolveLocks {
        /// The region's id.
        region: u64,
        /// The keys to search.
        range: KeyRange,
        /// Ignore locks of transactions that started after this.
        through: Ts,
    },
}

/// A request for a subscription.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// The store to ask.
    pub store: u64,
    /// The region's id.
    pub region: u64,
    /// The region's version.
    pub epoch: RegionEpoch,
    /// The wanted keys.
    pub range: KeyRange,
    /// Distinguishes this subscription from earlier ones of the region. Many regions share the same
    /// id, so that TiKV sends one resolved timestamp for all of them.
    pub request_id: u64,
    /// Request only the changes above this commit_ts.
    pub after: CommitTs,
}

/// Why a subscription has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EndReason {
    /// Another store leads the region now.
    NewLeader { store: u64 },
    /// The store asks to try again later.
    Busy { pause: Duration },
    /// The region may have split, merged or moved.
    Moved,
}

/// The scans that a store runs, and the scans that wait.
#[derive(Debug, Default)]
struct Scans {
    running: usize,
    /// The waiting scans, as (due time, region id).
    planned: BTreeSet<(Duration, u64)>,
}

#[derive(Debug, Default)]
pub(crate) struct Coverage {
    pieces: Pieces,
    /// By the region's id.
    subscriptions: BTreeMap<u64, Subscription>,
    /// The last request id for each region.
    request_ids: HashMap<u64, u64>,
    /// The range whose regions PD is being asked for. There is one request at a time.
    pending_lookup: Option<KeyRange>,
    actions: VecDeque<Action>,
    /// When to look for new actions.
    plan_at: Duration,
    /// When to run the next sweep over all regions.
    sweep_at: Duration,
    /// By the store's id.
    scans: BTreeMap<u64, Scans>,
    tally: Tally,
}

impl Coverage {
    pub(crate) fn new(ranges: Vec<KeyRange>, after: CommitTs) -> Self {
        let mut coverage = Coverage::default();
        coverage.pieces.add(ranges, after);
        coverage
    }

    /// Adds sorted ranges, to be read from `after` on. A region can have only one subscription, so
    /// each region that overlaps a new range is subscribed again.
    pub(crate) fn add(&mut self, ranges: Vec<KeyRange>, after: CommitTs, now: Duration) {
        let has_new_keys = |region: &&Region| {
            let next = ranges.partition_point(|range| range.end <= region.range.start);
            ranges.get(next).is_some_and(|range| range.start < region.range.end)
        };
        let regions = self.subscriptions.values().map(|subscription| &subscription.region);
        let affected: Vec<u64> = regions.filter(has_new_keys).map(|region| region.id).collect();
        for region in affected {
            self.resubscribe(region, now);
        }
        self.pieces.add(ranges, after);
    }

    /// Returns the commit_ts up to which everything has arrived.
    pub(crate) fn resolved(&self) -> CommitTs {
        self.tally.lowest().into_iter().chain(self.pieces.resolved()).min().unwrap_or_default()
    }

    pub(crate) fn waits_for(&self) -> String {
        let resolved = self.resolved();
        let Some(slowest) = self.subscriptions.values().find(|s| s.resolved == resolved) else {
            return "PD to name the regions of some keys".to_owned();
        };
        let doing = match slowest.state {
            State::Planned { .. } => "is not subscribed yet",
            State::Scanning => "is being scanned for older changes",
            State::Live if slowest.has_open_transaction => {
                "has the lock of a transaction that may still commit. If its TiDB is dead, the \
                 transaction is rolled back when the lock has been expired for `rollback-after`"
            }
            State::Live => "probably has an open transaction",
        };
        format!("region {} on store {}, which {doing}", slowest.region.id, slowest.region.store)
    }

    /// Takes PD's answer to [`Action::FindRegions`]. An empty answer means that the request has
    /// failed.
    pub(crate) fn regions_found(&mut self, regions: Vec<Region>, now: Duration) {
        let Some(mut answered) = self.pending_lookup.take() else { return };
        if let Some(last) = regions.last().filter(|last| last.range.end > answered.start) {
            answered.end = last.range.end.clone().min(answered.end);
        }
        for region in regions {
            if self.subscriptions.contains_key(&region.id) {
                continue;
            }
            if let Some((range, waiting)) = self.pieces.take(&region.range) {
                self.plan(region, range, waiting, now);
            }
        }
        // PD may have old information: then keys are missing, or belong to a region that still has
        // a subscription.
        self.pieces.postpone(&answered, now);
        self.plan_at = now;
    }

    fn plan(&mut self, region: Region, range: KeyRange, waiting: Waiting, at: Duration) {
        let request_id = self.request_ids.entry(region.id).or_default();
        *request_id += 1;
        self.tally.add(waiting.resolved);
        self.scans.entry(region.store).or_default().planned.insert((at, region.id));
        let subscription = Subscription {
            range,
            request_id: *request_id,
            state: State::Planned { at },
            resolved: waiting.resolved,
            failures: waiting.failures,
            alive_at: at,
            locks: LockCheck::Due { at },
            has_open_transaction: false,
            region,
        };
        self.subscriptions.insert(subscription.region.id, subscription);
    }

    /// Notes that TiKV has sent changes of the region, some of them by the transaction `start_ts`.
    ///
    /// Outside a scan, only an old transaction resets the idle timeout, because the resolved
    /// timestamp will advance after its last row. New transactions prove nothing: they also arrive
    /// from a region whose resolved timestamp is stuck.
    pub(crate) fn changes_arrived(&mut self, region: u64, start_ts: StartTs, now: Duration) {
        let Some(subscription) = self.subscriptions.get_mut(&region) else { return };
        let ahead_millis =
            start_ts.ts().physical().saturating_sub(subscription.resolved.ts().physical());
        if subscription.state == State::Scanning
            || Duration::from_millis(ahead_millis) < IDLE_TIMEOUT
        {
            subscription.alive_at = now;
        }
    }

    /// Marks the subscription as live, because TiKV has sent all older changes of the region.
    pub(crate) fn scan_ended(&mut self, region: u64, now: Duration) {
        if let Some(subscription) = self.subscriptions.get_mut(&region) {
            release_scan_slot(&mut self.scans, subscription);
            subscription.state = State::Live;
            subscription.alive_at = now;
            subscription.locks = LockCheck::Due { at: now + LOCK_AGE };
        }
    }

    /// Raises the region's resolved timestamp to the one that TiKV has sent.
    pub(crate) fn advance(&mut self, region: u64, resolved: CommitTs, now: Duration) {
        if let Some(subscription) = self.subscriptions.get_mut(&region)
            && resolved > subscription.resolved
        {
            self.tally.remove(subscription.resolved);
            self.tally.add(resolved);
            subscription.resolved = resolved;
            subscription.failures = 0;
            subscription.has_open_transaction = false;
            subscription.alive_at = now;
            if subscription.locks != LockCheck::Running {
                subscription.locks = LockCheck::Due { at: now + LOCK_AGE };
            }
        }
    }

    /// Takes the result of [`Action::ResolveLocks`]: whether a lock remains that is still alive.
    pub(crate) fn locks_resolved(&mut self, region: u64, any_alive: bool, now: Duration) {
        if let Some(subscription) = self.subscriptions.get_mut(&region) {
            subscription.locks = LockCheck::Due { at: now + LOCK_PAUSE };
            subscription.has_open_transaction = any_alive;
            if any_alive {
                subscription.alive_at = now;
            }
        }
    }

    /// Removes a subscription that has ended, and schedules a retry for its keys.
    pub(crate) fn ended(&mut self, region: u64, end: EndReason, now: Duration) {
        let Some(subscription) = self.subscriptions.remove(&region) else { return };
        release_scan_slot(&mut self.scans, &subscription);
        self.tally.remove(subscription.resolved);
        let Subscription { mut region, range, resolved, failures, .. } = subscription;
        let failures = failures.saturating_add(1);
        let mut ask_at = now + retry_pause(failures, region.id);
        let waiting = Waiting { resolved, failures, ask_at };
        match end {
            EndReason::NewLeader { store } => region.store = store,
            EndReason::Busy { pause } => ask_at = ask_at.max(now + pause),
            EndReason::Moved => return self.pieces.release(&range, waiting),
        }
        self.plan(region, range, waiting, ask_at);
    }

    /// Ends a subscription that cannot continue, and starts another one.
    pub(crate) fn resubscribe(&mut self, region: u64, now: Duration) {
        if let Some(Subscription { region: Region { id, store, .. }, request_id, .. }) =
            self.subscriptions.get(&region)
        {
            self.actions.push_back(Action::Unsubscribe {
                store: *store,
                region: *id,
                request_id: *request_id,
            });
            self.ended(region, EndReason::Moved, now);
        }
    }

    /// Ends all subscriptions of a store whose stream has ended, or could not be opened. Returns
    /// the regions that have lost their subscription.
    pub(crate) fn store_failed(&mut self, store: u64, now: Duration) -> Vec<u64> {
        // This includes planned subscriptions. If the store is down, PD will soon name other
        // leaders for all of them.
        let lost =
            self.subscriptions.values().filter(|subscription| subscription.region.store == store);
        let lost: Vec<u64> = lost.map(|subscription| subscription.region.id).collect();
        for region in &lost {
            self.ended(*region, EndReason::Moved, now);
        }
        self.actions.retain(|action| match action {
            Action::Subscribe(request) => request.store != store,
            Action::Unsubscribe { store: of, .. } => *of != store,
            Action::FindRegions(_) | Action::ResolveLocks { .. } => true,
        });
        lost
    }

    /// Returns the next action.
    pub(crate) fn next_action(&mut self, now: Duration) -> Option<Action> {
        if self.actions.is_empty() && now >= self.plan_at {
            self.plan_at = now + PLAN_INTERVAL;
            self.plan_actions(now);
        } else if self.actions.is_empty() {
            // Refill the free scan slots at once. Otherwise the timer would limit a start to 1,600
            // regions per second and store.
            self.subscribe(now);
        }
        self.actions.pop_front()
    }

    fn plan_actions(&mut self, now: Duration) {
        if self.pending_lookup.is_none() {
            self.pending_lookup = self.pieces.next_lookup(now);
            if let Some(range) = &self.pending_lookup {
                self.actions.push_back(Action::FindRegions(range.clone()));
            }
        }
        if now < self.sweep_at {
            return self.subscribe(now);
        }
        self.sweep_at = now
            + SWEEP_PAUSE_PER_REGION * u32::try_from(self.subscriptions.len()).unwrap_or(u32::MAX);
        for region in self.silent_regions(now) {
            tracing::info!(
                region,
                "a region has sent nothing for a long time; subscribing it again"
            );
            self.resubscribe(region, now);
        }
        self.subscribe(now);
        self.check_locks(now);
    }

    fn silent_regions(&self, now: Duration) -> Vec<u64> {
        let is_silent = |subscription: &&Subscription| {
            let limit = match subscription.state {
                State::Planned { .. } => return false,
                State::Scanning => SCAN_IDLE_TIMEOUT,
                State::Live => IDLE_TIMEOUT,
            };
            // The limit grows with each failure. A message may take longer than the limit to
            // arrive, and subscribing again would only delay it further.
            now.saturating_sub(subscription.alive_at) >= limit * (1 + subscription.failures.min(5))
        };
        self.subscriptions
            .values()
            .filter(is_silent)
            .map(|subscription| subscription.region.id)
            .collect()
    }

    fn subscribe(&mut self, now: Duration) {
        for scans in self.scans.values_mut() {
            while scans.running < MAX_SCANS
                && scans.planned.first().is_some_and(|(at, _)| *at <= now)
            {
                let due = scans.planned.pop_first();
                let Some(subscription) = due.and_then(|(_, id)| self.subscriptions.get_mut(&id))
                else {
                    continue;
                };
                let Subscription { region, range, request_id, resolved, .. } = subscription;
                scans.running += 1;
                self.actions.push_back(Action::Subscribe(Request {
                    store: region.store,
                    region: region.id,
                    epoch: region.epoch,
                    range: range.clone(),
                    request_id: *request_id,
                    after: *resolved,
                }));
                subscription.state = State::Scanning;
                subscription.alive_at = now;
            }
        }
    }

    /// Looks for locks in the regions that have fallen behind most.
    fn check_locks(&mut self, now: Duration) {
        let running = self.subscriptions.values().filter(|s| s.locks == LockCheck::Running).count();
        let is_due = |subscription: &&mut Subscription| {
            let is_due = matches!(subscription.locks, LockCheck::Due { at } if at <= now);
            subscription.state == State::Live && is_due
        };
        let mut due: Vec<&mut Subscription> =
            self.subscriptions.values_mut().filter(is_due).collect();
        due.sort_by_key(|subscription| subscription.resolved);
        for subscription in due.into_iter().take(MAX_LOCK_CHECKS.saturating_sub(running)) {
            subscription.locks = LockCheck::Running;
            let age_millis = LOCK_AGE.as_millis() as u64;
            self.actions.push_back(Action::ResolveLocks {
                region: subscription.region.id,
                range: subscription.range.clone(),
                through: Ts::compose(subscription.resolved.ts().physical() + age_millis, 0),
            });
        }
    }
}

/// Removes a subscription from the planned or running scans of its store.
fn release_scan_slot(scans: &mut BTreeMap<u64, Scans>, subscription: &Subscription) {
    let scans = scans.entry(subscription.region.store).or_default();
    match subscription.state {
        State::Planned { at } => _ = scans.planned.remove(&(at, subscription.region.id)),
        State::Scanning => scans.running -= 1,
        State::Live => {}
    }
}

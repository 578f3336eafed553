//! A transaction and several resolvers, whose steps are mixed at random. Whatever happens, all keys
//! of the transaction must get the same outcome, and it must be what TiDB has told its client.

use std::time::Duration;

use binlog_types::{CommitTs, StartTs, Ts};
use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::{AsyncCommit, Lock, LockResolution, Outcome, PrimaryStatus, Question, SecondaryStatus};

const TTL_MS: u64 = 100;
const ROLLBACK_AFTER_MS: u64 = 150;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Key {
    Free,
    /// `min_commit_ts` exists only with async commit.
    Locked {
        min_commit_ts: Option<CommitTs>,
    },
    Ended(Outcome),
}

/// The keys of one transaction, as TiKV has them. The first is the primary key.
#[derive(Debug)]
struct Tikv {
    keys: Vec<Key>,
    start_ts: Ts,
    last_ts: Ts,
}

impl Tikv {
    fn next_ts(&mut self, rng: &mut SmallRng) -> Ts {
        let millis = if rng.random_bool(0.1) { rng.random_range(0..TTL_MS) } else { 0 };
        self.last_ts = Ts::compose(self.last_ts.physical() + millis, 0).max(self.last_ts.next());
        self.last_ts
    }

    /// Locks a key. Returns its `min_commit_ts`, which an async commit needs; or `None` if the
    /// transaction was rolled back.
    fn prewrite(&mut self, key: usize, is_async: bool) -> Option<CommitTs> {
        let min_commit_ts = CommitTs::from(self.last_ts.next());
        if self.keys[key] != Key::Free {
            return None;
        }
        self.keys[key] = Key::Locked { min_commit_ts: is_async.then_some(min_commit_ts) };
        Some(min_commit_ts)
    }

    /// Commits or rolls back a key. Returns whether it has this outcome now.
    fn end(&mut self, key: usize, outcome: Outcome) -> bool {
        match (self.keys[key], outcome) {
            (Key::Locked { min_commit_ts }, Outcome::Committed(commit_ts)) => {
                assert!(min_commit_ts.is_none_or(|min| commit_ts >= min));
                self.keys[key] = Key::Ended(outcome);
            }
            (Key::Locked { .. } | Key::Free, Outcome::RolledBack) => {
                self.keys[key] = Key::Ended(outcome)
            }
            _ => {}
        }
        self.keys[key] == Key::Ended(outcome)
    }

    fn check_primary(
        &mut self,
        rollback_if_not_exist: bool,
        force_sync_commit: bool,
        now: Ts,
    ) -> PrimaryStatus {
        let has_expired = now.physical() >= self.start_ts.physical() + TTL_MS;
        match self.keys[0] {
            Key::Locked { min_commit_ts }
                if (min_commit_ts.is_some() && !force_sync_commit) || !has_expired =>
            {
                let secondaries =
                    (1..self.keys.len()).map(|key| Bytes::from(vec![key as u8])).collect();
                let async_commit =
                    min_commit_ts.map(|min_commit_ts| AsyncCommit { min_commit_ts, secondaries });
                PrimaryStatus::Locked { ttl: Duration::from_millis(TTL_MS), async_commit }
            }
            Key::Free if !rollback_if_not_exist => PrimaryStatus::NotFound,
            Key::Free | Key::Locked { .. } => {
                self.end(0, Outcome::RolledBack);
                PrimaryStatus::RolledBack
            }
            Key::Ended(Outcome::Committed(commit_ts)) => PrimaryStatus::Committed(commit_ts),
            Key::Ended(_) => PrimaryStatus::RolledBack,
        }
    }

    fn check_secondaries(&mut self, keys: &[Bytes]) -> SecondaryStatus {
        let mut lowest = Some(CommitTs::ZERO);
        for key in keys.iter().map(|key| usize::from(key[0])) {
            match self.keys[key] {
                Key::Locked { min_commit_ts } => {
                    lowest = lowest.zip(min_commit_ts).map(|(highest, min)| highest.max(min));
                }
                Key::Ended(Outcome::Committed(commit_ts)) => {
                    return SecondaryStatus::Committed(commit_ts);
                }
                Key::Free | Key::Ended(_) => {
                    self.end(key, Outcome::RolledBack);
                    return SecondaryStatus::RolledBack;
                }
            }
        }
        SecondaryStatus::Locked { min_commit_ts: lowest }
    }
}

/// The TiDB that executes the transaction.
#[derive(Debug)]
struct Tidb {
    is_async: bool,
    /// The keys to prewrite, and later those to commit or to roll back. The last one is next.
    todo: Vec<usize>,
    min_commit_ts: CommitTs,
    /// What TiDB tries to reach.
    outcome: Option<Outcome>,
    /// What TiDB has told its client.
    told: Option<Outcome>,
}

impl Tidb {
    fn step(&mut self, tikv: &mut Tikv, rng: &mut SmallRng) {
        let Some(key) = self.todo.pop() else { return };
        if let Some(outcome) = self.outcome {
            let is_reached = tikv.end(key, outcome);
            if key == 0 && self.told.is_none() {
                self.told = Some(if is_reached { outcome } else { Outcome::RolledBack });
            }
            if self.told != Some(outcome) {
                self.todo.clear();
            }
            return;
        }
        // TiKV may refuse an async commit. The transaction then continues as usual.
        self.is_async &= rng.random_bool(0.9);
        match tikv.prewrite(key, self.is_async) {
            None => self.outcome = Some(Outcome::RolledBack),
            Some(min_commit_ts) => {
                self.min_commit_ts = self.min_commit_ts.max(min_commit_ts);
                if !self.todo.is_empty() {
                    return;
                }
                let outcome = match self.is_async {
                    true => Outcome::Committed(self.min_commit_ts),
                    false => Outcome::Committed(tikv.next_ts(rng).into()),
                };
                self.outcome = Some(outcome);
                self.told = self.is_async.then_some(outcome);
            }
        }
        // The primary key is next.
        self.todo = (0..tikv.keys.len()).rev().collect();
    }
}

#[derive(Debug, Default)]
struct Resolver {
    resolution: Option<LockResolution>,
    outcome: Option<Outcome>,
}

impl Resolver {
    fn step(&mut self, tikv: &mut Tikv, rng: &mut SmallRng) {
        let is_locked = |key: &Key| matches!(key, Key::Locked { .. });
        let Some(key) = tikv.keys.iter().position(is_locked) else { return };
        if let Some(outcome) = self.outcome.take() {
            if outcome != Outcome::Alive {
                tikv.end(key, outcome);
            }
            return;
        }
        let lock = Lock {
            start_ts: StartTs::from(tikv.start_ts),
            primary: Bytes::from_static(&[0]),
            ttl: Duration::from_millis(TTL_MS),
        };
        let mut resolution = self
            .resolution
            .take()
            .unwrap_or_else(|| LockResolution::new(lock, Duration::from_millis(ROLLBACK_AFTER_MS)));
        self.outcome = match resolution.question().clone() {
            Question::Primary { rollback_if_not_exist, force_sync_commit } => {
                let now = tikv.next_ts(rng);
                let status = tikv.check_primary(
                    rollback_if_not_exist,
                    force_sync_commit,
                    resolution.expiry_time(now),
                );
                resolution.primary_checked(status, now)
            }
            Question::Prewrites(keys) => resolution.prewrites_checked(
                keys.iter().all(|key| tikv.keys[usize::from(key[0])] != Key::Free),
            ),
            Question::Secondaries(mut keys) => {
                keys.shuffle(rng);
                let (one, other) = keys.split_at(rng.random_range(0..=keys.len()));
                let regions = [one, other].into_iter().filter(|keys| !keys.is_empty());
                let regions: Vec<SecondaryStatus> =
                    regions.map(|keys| tikv.check_secondaries(keys)).collect();
                resolution.secondaries_checked(&regions)
            }
        };
        if self.outcome.is_none() {
            self.resolution = Some(resolution);
        }
    }
}

fn run(seed: u64) -> Option<Outcome> {
    let mut rng = SmallRng::seed_from_u64(seed);
    let start_ts = Ts::compose(1_000, 0);
    let mut tikv =
        Tikv { keys: vec![Key::Free; rng.random_range(1..5)], start_ts, last_ts: start_ts };
    let mut todo: Vec<usize> = (0..tikv.keys.len()).collect();
    todo.shuffle(&mut rng);
    let min_commit_ts = CommitTs::ZERO;
    let mut tidb = Tidb { is_async: rng.random(), todo, min_commit_ts, outcome: None, told: None };
    let mut resolvers = [Resolver::default(), Resolver::default()];
    let dies_at = rng.random_range(0..60);
    for step in 0..1000 {
        let is_new =
            tidb.outcome.is_none() && tikv.last_ts.physical() < start_ts.physical() + TTL_MS;
        match rng.random_range(0..3) {
            0 if step < dies_at => tidb.step(&mut tikv, &mut rng),
            0 => _ = tikv.next_ts(&mut rng),
            number => resolvers[number - 1].step(&mut tikv, &mut rng),
        }
        let has_expired = tikv.last_ts.physical() >= start_ts.physical() + TTL_MS;
        let any_ended = tikv.keys.iter().any(|key| matches!(key, Key::Ended(_)));
        assert!(
            !is_new || has_expired || !any_ended,
            "a transaction was ended while it was alive: {tikv:?}"
        );
        let may_roll_back =
            tikv.last_ts.physical() >= start_ts.physical() + TTL_MS + ROLLBACK_AFTER_MS;
        let is_rolled_back = tikv.keys.contains(&Key::Ended(Outcome::RolledBack));
        assert!(
            may_roll_back || !is_rolled_back,
            "a transaction was rolled back while its TiDB may wait: {tikv:?}"
        );
    }
    let ended = tikv.keys.iter().filter(|key| **key != Key::Free);
    let mut outcomes: Vec<Outcome> = Vec::new();
    for key in ended {
        let Key::Ended(outcome) = key else { panic!("a lock remains: {tikv:?}") };
        outcomes.push(*outcome);
    }
    outcomes.dedup();
    assert!(outcomes.len() <= 1, "the keys have different outcomes: {tikv:?}");
    let outcome = outcomes.first().copied();
    assert!(tidb.told.is_none() || outcome.is_none() || tidb.told == outcome, "{tidb:?} {tikv:?}");
    assert!(
        !matches!(outcome, Some(Outcome::Committed(_))) || !tikv.keys.contains(&Key::Free),
        "{tikv:?}"
    );
    outcome
}

#[test]
fn all_keys_of_a_transaction_get_the_outcome_that_tidb_has_reported() {
    let first: u64 = match std::env::var("BINLOG_SEED") {
        Ok(seed) => seed.parse().unwrap(),
        Err(_) => rand::random(),
    };
    println!("to repeat: BINLOG_SEED={first}");
    let outcomes: Vec<_> = (0..20_000).map(|number| run(first.wrapping_add(number))).collect();
    let committed =
        outcomes.iter().filter(|outcome| matches!(outcome, Some(Outcome::Committed(_)))).count();
    let rolled_back =
        outcomes.iter().filter(|outcome| **outcome == Some(Outcome::RolledBack)).count();
    assert!(
        committed > 1000 && rolled_back > 1000,
        "{committed} committed, {rolled_back} rolled back"
    );
}

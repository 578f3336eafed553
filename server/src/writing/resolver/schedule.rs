//! Decides when to query TiKV about each unresolved prewrite, and with which request. Does no I/O.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use binlog_storage::Unresolved;
use binlog_types::{Backoff, CommitTs, StartTs, Ts};

/// The age at which the pump first asks about a prewrite. TiDB sends most outcomes earlier.
const FIRST_QUERY_AGE: Duration = Duration::from_secs(2);
/// The shortest pause between two queries about a prewrite. The pause doubles with each retry, up
/// to `MAX_PAUSE`.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause while TiKV has neither a lock nor an outcome. The pump has to find an outcome
/// within five seconds. If a lock appears and expires during a pause, two more queries are needed:
/// one finds the lock, and the next, [`MIN_PAUSE`] later, rolls it back.
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// The longest pause while the transaction is locked. It can exceed `MAX_PAUSE`, because a single
/// query resolves a known lock.
const MAX_LOCKED_PAUSE: Duration = Duration::from_secs(3);
/// If a transaction has not locked its primary key within this time after its prewrite binlog, it
/// never will.
pub const HOPELESS_AFTER: Duration = Duration::from_secs(600);
/// A shorter limit for prewrites that were recovered from the store at startup. Their arrival time
/// is unknown, so their start_ts must also be at least [`HOPELESS_AFTER`] old. TiDB does not try to
/// lock a key for longer than this.
const RECOVERED_HOPELESS_AFTER: Duration = Duration::from_secs(60);

/// A request that asks TiKV for an outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutcomeQuery {
    /// `MvccGetByKey`, which is read-only.
    Versions,
    /// `CheckTxnStatus`, which rolls back expired locks.
    Status {
        /// Also roll back a transaction that has neither a lock nor an outcome.
        rollback_if_not_exist: bool,
    },
}

/// TiKV's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutcomeReply {
    /// The transaction committed.
    Committed(CommitTs),
    /// The transaction was rolled back.
    RolledBack,
    /// PD has not handed out its start_ts yet, so there is no such transaction.
    NeverBegan,
    /// TiKV's GC may have deleted the outcome.
    Lost {
        /// The highest commit_ts that the transaction can have.
        through: CommitTs,
    },
    /// The transaction is still locked.
    Locked {
        /// A lower bound for the time until the lock expires.
        ends_in: Duration,
    },
    /// There is neither a lock nor an outcome.
    NotFound,
    /// The query failed.
    Unknown,
}

/// Tracks the query state and the retry time of each unresolved prewrite.
#[derive(Debug, Default)]
pub struct Schedule {
    queries: HashMap<StartTs, QueryState>,
}

#[derive(Debug)]
struct QueryState {
    next_at: Duration,
    backoff: Backoff,
    is_locked: bool,
    /// TiKV has not replied yet.
    in_flight: bool,
}

impl Schedule {
    /// Selects up to `max_queries` prewrites to ask about at the monotonic time `now`. Report each
    /// reply with [`Schedule::record_reply`]. `unresolved` must contain all unresolved prewrites,
    /// because the schedule drops the state of any prewrite that is not in the list. `oracle_time`
    /// is None if it is not known.
    pub fn take_due(
        &mut self,
        unresolved: &[Unresolved],
        now: Duration,
        oracle_time: Option<Ts>,
        max_queries: usize,
    ) -> Vec<(Unresolved, OutcomeQuery)> {
        if self.queries.len() > unresolved.len() {
            let unresolved: HashSet<StartTs> =
                unresolved.iter().map(|prewrite| prewrite.start_ts).collect();
            self.queries.retain(|start_ts, state| state.in_flight || unresolved.contains(start_ts));
        }
        let mut due = Vec::new();
        for prewrite in unresolved.iter().filter(|prewrite| prewrite.age >= FIRST_QUERY_AGE) {
            if due.len() >= max_queries {
                break;
            }
            let state = self.queries.entry(prewrite.start_ts).or_insert_with(|| QueryState {
                next_at: now,
                backoff: Backoff::new(MIN_PAUSE, MAX_PAUSE),
                is_locked: false,
                in_flight: false,
            });
            if state.in_flight || state.next_at > now {
                continue;
            }
            state.in_flight = true;
            let query = if state.is_locked || prewrite.rolled_back {
                OutcomeQuery::Status { rollback_if_not_exist: false }
            } else if is_hopeless(prewrite, oracle_time) {
                OutcomeQuery::Status { rollback_if_not_exist: true }
            } else {
                OutcomeQuery::Versions
            };
            due.push((prewrite.clone(), query));
        }
        due
    }

    /// Records a reply that came at `now`. Schedules a retry even after a final reply, in case
    /// storing the outcome failed.
    pub fn record_reply(&mut self, start_ts: StartTs, reply: OutcomeReply, now: Duration) {
        let Some(state) = self.queries.get_mut(&start_ts) else { return };
        state.in_flight = false;
        state.is_locked = matches!(reply, OutcomeReply::Locked { .. });
        let pause = match reply {
            OutcomeReply::Locked { ends_in } => ends_in.clamp(MIN_PAUSE, MAX_LOCKED_PAUSE),
            _ => state.backoff.next_pause(),
        };
        state.next_at = now + pause;
    }
}

/// Whether [`Schedule::take_due`] needs to know the oracle's time.
pub(super) fn needs_oracle_time(unresolved: &[Unresolved]) -> bool {
    let ages = RECOVERED_HOPELESS_AFTER..HOPELESS_AFTER;
    unresolved.iter().any(|prewrite| prewrite.recovered && ages.contains(&prewrite.age))
}

/// Whether the transaction will never lock its primary key. For a prewrite that arrived since
/// startup, uses only the monotonic clock, because the oracle's time can jump.
fn is_hopeless(prewrite: &Unresolved, oracle_time: Option<Ts>) -> bool {
    let started = prewrite.start_ts.ts().physical();
    let millis_since_start = oracle_time.map_or(0, |now| now.physical().saturating_sub(started));
    prewrite.age >= HOPELESS_AFTER
        || prewrite.recovered
            && prewrite.age >= RECOVERED_HOPELESS_AFTER
            && Duration::from_millis(millis_since_start) >= HOPELESS_AFTER
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const S: Duration = Duration::from_secs(1);
    const MS: Duration = Duration::from_millis(1);

    fn prewrite(age: Duration) -> Unresolved {
        Unresolved {
            start_ts: StartTs::new(5),
            has_key: true,
            age,
            recovered: false,
            rolled_back: false,
        }
    }

    fn query(schedule: &mut Schedule, age: Duration) -> Option<OutcomeQuery> {
        schedule.take_due(&[prewrite(age)], age, Some(Ts::MAX), 8).pop().map(|(_, query)| query)
    }

    #[test]
    fn a_lock_is_asked_about_until_it_ends() {
        let mut schedule = Schedule::default();
        assert_eq!(query(&mut schedule, S), None);
        assert_eq!(query(&mut schedule, S * 2), Some(OutcomeQuery::Versions));
        assert_eq!(query(&mut schedule, S * 20), None, "not while it is being asked about");
        schedule.record_reply(
            StartTs::new(5),
            OutcomeReply::Locked { ends_in: Duration::ZERO },
            S * 2,
        );
        assert_eq!(query(&mut schedule, S * 2), None);
        assert_eq!(
            query(&mut schedule, S * 3),
            Some(OutcomeQuery::Status { rollback_if_not_exist: false })
        );
        schedule.record_reply(StartTs::new(5), OutcomeReply::Locked { ends_in: S * 60 }, S * 3);
        assert_eq!(query(&mut schedule, S * 5), None);
        // The transaction may commit long before its lock expires.
        assert_eq!(
            query(&mut schedule, S * 6),
            Some(OutcomeQuery::Status { rollback_if_not_exist: false })
        );
    }

    #[test]
    fn only_a_hopeless_prewrite_may_be_rolled_back_unseen() {
        let mut schedule = Schedule::default();
        for age in [2_u32, 60, 599] {
            assert_eq!(query(&mut schedule, S * age), Some(OutcomeQuery::Versions));
            schedule.record_reply(StartTs::new(5), OutcomeReply::NotFound, S * age);
        }
        assert_eq!(
            query(&mut schedule, S * 620),
            Some(OutcomeQuery::Status { rollback_if_not_exist: true })
        );
    }

    #[test]
    fn a_reported_rollback_is_only_to_be_confirmed() {
        let reported = Unresolved { rolled_back: true, ..prewrite(S * 700) };
        let due = Schedule::default().take_due(&[reported], S, None, 8);
        assert_eq!(due[0].1, OutcomeQuery::Status { rollback_if_not_exist: false });
    }

    #[test]
    fn due_prewrites_are_limited_by_the_room() {
        let unresolved: Vec<Unresolved> =
            (1..=5).map(|n| Unresolved { start_ts: StartTs::new(n), ..prewrite(S * 2) }).collect();
        let mut schedule = Schedule::default();
        assert_eq!(schedule.take_due(&unresolved, S, None, 3).len(), 3);
        assert_eq!(schedule.take_due(&unresolved, S, None, 3).len(), 2);
        assert!(schedule.take_due(&unresolved, S, None, 3).is_empty());
    }

    #[test]
    fn recovered_prewrites_become_hopeless_sooner() {
        let began = Ts::compose(5_000_000, 0);
        let later = |seconds: u64| Some(Ts::compose(5_000_000 + seconds * 1000, 0));
        let recovered_prewrite =
            |age| Unresolved { start_ts: StartTs::from(began), recovered: true, ..prewrite(age) };
        assert!(
            !is_hopeless(&recovered_prewrite(S * 59), later(3_600)),
            "it may have come just before the restart"
        );
        assert!(is_hopeless(&recovered_prewrite(S * 60), later(3_600)));
        assert!(!is_hopeless(&recovered_prewrite(S * 60), later(599)));
        assert!(!is_hopeless(&recovered_prewrite(S * 60), None));
        assert!(is_hopeless(&recovered_prewrite(S * 600), None));
        for (age, needed) in [(S * 59, false), (S * 60, true), (S * 599, true), (S * 600, false)] {
            assert_eq!(needs_oracle_time(&[recovered_prewrite(age)]), needed);
        }
        assert!(!is_hopeless(
            &Unresolved { recovered: false, ..recovered_prewrite(S * 599) },
            later(3_600)
        ));
    }

    /// A transaction as TiKV sees it over time. Times count from the arrival of its prewrite
    /// binlog.
    #[derive(Clone, Copy, Debug)]
    struct Fate {
        locked_from: Duration,
        /// When the lock expires.
        ttl: Duration,
        /// None: its TiDB has died, so the lock stays until it is rolled back.
        committed_at: Option<Duration>,
    }

    impl Fate {
        fn reply(self, query: OutcomeQuery, now: Duration) -> OutcomeReply {
            if self.committed_at.is_some_and(|at| at <= now) {
                return OutcomeReply::Committed(CommitTs::new(9));
            }
            if now < self.locked_from {
                return OutcomeReply::NotFound;
            }
            match query {
                OutcomeQuery::Versions => OutcomeReply::Locked { ends_in: Duration::ZERO },
                OutcomeQuery::Status { .. } if now >= self.ttl => OutcomeReply::RolledBack,
                OutcomeQuery::Status { .. } => OutcomeReply::Locked { ends_in: self.ttl - now },
            }
        }
    }

    proptest! {
        /// An outcome is found within 5 s after it exists and the prewrite has arrived. An expired
        /// lock is ended within 5 s, and a living lock is never rolled back.
        #[test]
        fn outcomes_are_known_in_time(
            locked_from in 0_u32..20_000,
            ttl in 0_u32..60_000,
            commits in proptest::option::of(0_u32..40_000),
            latency in 1_u32..300,
            failures in 0_u32..2,
        ) {
            let ttl = ttl.max(locked_from + 100);
            let committed_at = commits.map(|after| MS * (locked_from + after));
            // The transaction commits while its lock is alive.
            let ttl = committed_at.map_or(MS * ttl, |at| at.max(MS * ttl) + S);
            let fate = Fate { locked_from: MS * locked_from, ttl, committed_at };
            let mut schedule = Schedule::default();
            let mut now = Duration::ZERO;
            let mut failures = failures;
            let known_at = loop {
                now += MS * 500;
                let mut due = schedule.take_due(&[prewrite(now)], now, None, 8);
                let Some((_, query)) = due.pop() else { continue };
                let reply = if failures > 0 {
                    failures -= 1;
                    OutcomeReply::Unknown
                } else {
                    fate.reply(query, now)
                };
                let answered_at = now + MS * latency;
                match reply {
                    OutcomeReply::Committed(_) => break answered_at,
                    OutcomeReply::RolledBack => {
                        prop_assert!(now >= fate.ttl && fate.committed_at.is_none());
                        break answered_at;
                    }
                    other => schedule.record_reply(StartTs::new(5), other, answered_at),
                }
                prop_assert!(now < S * 300, "never known");
            };
            let due = fate.committed_at.unwrap_or(fate.ttl) + S * 5;
            prop_assert!(known_at <= due.max(S * 7), "known at {:?}, due at {:?}", known_at, due);
        }
    }
}

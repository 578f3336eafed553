//! Determines the outcome of a transaction that has left a lock behind. This module does no I/O:
//! [`LockResolution`] returns each [`Question`], and `lock_resolver` sends it to TiKV.
//!
//! If a TiDB server dies between prewrite and commit, its locks hold back the resolved timestamp
//! until they are resolved. TiDB's readers resolve only the locks that they encounter, so the
//! capture has to resolve locks itself.
//!
//! Resolution starts at the transaction's primary key:
//!
//! - With regular two-phase commit, the transaction is committed if its primary key is. If the
//!   primary lock has been expired for long enough, TiKV rolls the transaction back.
//! - With async commit, the transaction is committed as soon as all its keys are prewritten, so all
//!   keys must be checked. TiKV's check rolls back a missing prewrite as a side effect. Until a
//!   rollback is allowed, the capture therefore first verifies with plain reads that all prewrites
//!   exist.
//!
//! **Invariant:** no transaction is rolled back until its lock has been expired for
//! `rollback_after`, because a live TiDB server may still commit it: see
//! [`ROLLBACK_AFTER`](binlog_cluster::ROLLBACK_AFTER).
//!
//! Pessimistic locks do not hold back the resolved timestamp. Do not pass them here.

#[cfg(test)]
mod tests;

use std::time::Duration;

use binlog_cluster::expiry_time;
use binlog_types::{CommitTs, StartTs, Ts};
use bytes::Bytes;

/// The lock of a prewrite.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lock {
    /// The start_ts of its transaction.
    pub start_ts: StartTs,
    /// The transaction's primary key.
    pub primary: Bytes,
    /// The lock's TTL, measured from the start of the transaction.
    pub ttl: Duration,
}

/// The next request to send to TiKV.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Question {
    /// `KvCheckTxnStatus` for the primary key, with the `current_ts` of
    /// [`LockResolution::expiry_time`]. Pass the answer to [`LockResolution::primary_checked`].
    Primary {
        /// Roll the transaction back if the primary key has neither a lock nor an outcome.
        rollback_if_not_exist: bool,
        /// Treat an async commit like any other transaction.
        force_sync_commit: bool,
    },
    /// Read whether each of these keys has a prewrite or an outcome of the transaction. Pass the
    /// answer to [`LockResolution::prewrites_checked`].
    Prewrites(Vec<Bytes>),
    /// `KvCheckSecondaryLocks` for these keys. Pass the answers of all regions to
    /// [`LockResolution::secondaries_checked`].
    Secondaries(Vec<Bytes>),
}

/// The status of a transaction's primary key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PrimaryStatus {
    /// The primary key still has its lock.
    Locked {
        /// The lock's TTL, measured from the start of the transaction.
        ttl: Duration,
        /// Only for async commits.
        async_commit: Option<AsyncCommit>,
    },
    /// The transaction has committed.
    Committed(CommitTs),
    /// The transaction was rolled back, now or earlier.
    RolledBack,
    /// The primary key has neither a lock nor an outcome.
    NotFound,
}

/// What the primary lock of an async commit contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AsyncCommit {
    /// A lower bound for the commit_ts.
    pub min_commit_ts: CommitTs,
    /// All other keys of the transaction.
    pub secondaries: Vec<Bytes>,
}

/// The status of the secondary keys in one region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecondaryStatus {
    /// Every key has a lock.
    Locked {
        /// The highest `min_commit_ts` of the locks, or `None` if any of them is not an async
        /// commit lock.
        min_commit_ts: Option<CommitTs>,
    },
    /// At least one key was committed.
    Committed(CommitTs),
    /// At least one key was rolled back, now or earlier.
    RolledBack,
}

/// What to do with the transaction's locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Leave the locks: the transaction may still commit.
    Alive,
    /// Commit the locks with `KvResolveLock`.
    Committed(CommitTs),
    /// Roll the locks back with `KvResolveLock`.
    RolledBack,
}

/// A state machine that determines the outcome of one transaction.
#[derive(Debug)]
pub struct LockResolution {
    lock: Lock,
    question: Question,
    min_commit_ts: CommitTs,
    rollback_after: Duration,
}

impl LockResolution {
    /// Starts with a lock that was found.
    pub fn new(lock: Lock, rollback_after: Duration) -> Self {
        let question = Question::Primary { rollback_if_not_exist: false, force_sync_commit: false };
        LockResolution { lock, question, min_commit_ts: CommitTs::ZERO, rollback_after }
    }

    /// Returns `now` minus `rollback_after`. Only a lock that had expired by then may be rolled
    /// back.
    pub fn expiry_time(&self, now: Ts) -> Ts {
        expiry_time(now, self.rollback_after)
    }

    /// What to ask next.
    pub fn question(&self) -> &Question {
        &self.question
    }

    /// Handles the response to [`Question::Primary`]. `now` is the TSO at the time of the request.
    /// Returns `None` if another request is needed.
    pub fn primary_checked(&mut self, status: PrimaryStatus, now: Ts) -> Option<Outcome> {
        let Question::Primary { force_sync_commit, .. } = self.question else {
            return Some(Outcome::Alive);
        };
        match status {
            PrimaryStatus::Committed(commit_ts) => return Some(Outcome::Committed(commit_ts)),
            PrimaryStatus::RolledBack => return Some(Outcome::RolledBack),
            // TiKV does not roll back an async commit by itself.
            PrimaryStatus::Locked { ttl, async_commit: Some(async_commit) }
                if !force_sync_commit && self.has_expired(ttl, now) =>
            {
                self.min_commit_ts = async_commit.min_commit_ts;
                let may_roll_back = self.has_expired(ttl, self.expiry_time(now));
                self.question = if may_roll_back {
                    Question::Secondaries(async_commit.secondaries)
                } else {
                    Question::Prewrites(async_commit.secondaries)
                };
            }
            PrimaryStatus::Locked { .. } => return Some(Outcome::Alive),
            // The transaction may still be about to lock its primary key.
            PrimaryStatus::NotFound if !self.has_expired(self.lock.ttl, self.expiry_time(now)) => {
                return Some(Outcome::Alive);
            }
            PrimaryStatus::NotFound => {
                self.question =
                    Question::Primary { rollback_if_not_exist: true, force_sync_commit };
            }
        }
        None
    }

    /// Handles the response to [`Question::Prewrites`]. Returns `None` if another request is
    /// needed.
    pub fn prewrites_checked(&mut self, all_exist: bool) -> Option<Outcome> {
        match &mut self.question {
            // A prewrite or an outcome never disappears, so the next request cannot roll anything
            // back.
            Question::Prewrites(keys) if all_exist => {
                self.question = Question::Secondaries(std::mem::take(keys))
            }
            _ => return Some(Outcome::Alive),
        }
        None
    }

    /// Handles the responses to [`Question::Secondaries`], one for each region that has some of the
    /// keys. Returns `None` if another request is needed.
    pub fn secondaries_checked(&mut self, regions: &[SecondaryStatus]) -> Option<Outcome> {
        let mut min_commit_ts = self.min_commit_ts;
        let mut ended = None;
        for status in regions {
            let outcome = match status {
                // The transaction fell back from async commit to regular two-phase commit, so the
                // primary key decides.
                SecondaryStatus::Locked { min_commit_ts: None } => {
                    self.question =
                        Question::Primary { rollback_if_not_exist: false, force_sync_commit: true };
                    return None;
                }
                SecondaryStatus::Locked { min_commit_ts: Some(min) } => {
                    min_commit_ts = min_commit_ts.max(*min);
                    continue;
                }
                SecondaryStatus::Committed(commit_ts) => Outcome::Committed(*commit_ts),
                SecondaryStatus::RolledBack => Outcome::RolledBack,
            };
            // Never guess: a wrong outcome destroys data.
            if ended.is_some_and(|ended| ended != outcome) {
                tracing::error!(start_ts = %self.lock.start_ts, "the keys of a transaction have \
                    different outcomes");
                return Some(Outcome::Alive);
            }
            ended = Some(outcome);
        }
        Some(ended.unwrap_or(Outcome::Committed(min_commit_ts)))
    }

    fn has_expired(&self, ttl: Duration, now: Ts) -> bool {
        let ttl_millis = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
        now.physical() >= self.lock.start_ts.ts().physical().saturating_add(ttl_millis)
    }
}

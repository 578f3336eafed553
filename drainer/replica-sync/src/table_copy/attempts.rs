//! The retry policy of a table copy: how long to back off after a failure, and when to give up.

use std::time::Duration;

use binlog_types::{Backoff, CommitTs};
use binlog_upstream::Failure;

/// With the backoff, this many attempts without progress last long enough for a server to restart.
const MAX_FAILURES: u32 = 30;
/// How often a copy may read the table from its start.
const MAX_SNAPSHOTS: u32 = 5;

/// How far a copy has come. A later step is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CopyStep {
    /// The number of rows copied from the snapshot.
    Rows(u64),
    /// The commit_ts that the copy has reached while catching up.
    Position(CommitTs),
    /// The copy has caught up. That it follows the replication from then on is no progress.
    Replication,
}

pub(super) struct Attempts {
    reached: CopyStep,
    failures: u32,
    snapshots: u32,
    backoff: Backoff,
}

impl Attempts {
    pub(super) fn new() -> Self {
        let backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(15));
        Attempts { reached: CopyStep::Rows(0), failures: 0, snapshots: 0, backoff }
    }

    /// Forgets the failures, if the copy has come further than before.
    pub(super) fn note(&mut self, reached: CopyStep) {
        if reached > self.reached {
            *self = Attempts { reached, snapshots: self.snapshots, ..Attempts::new() };
        }
    }

    /// Counts a failure. Returns the time until the next attempt, or `None` to give up.
    pub(super) fn delay_after(&mut self, failure: &Failure) -> Option<Duration> {
        match failure {
            // If the destination is full, the replication needs the copy's disk space.
            Failure::Permanent(_) | Failure::Full(_) => return None,
            Failure::Transient(_) => self.failures += 1,
            Failure::Outdated(_) => {
                self.snapshots += 1;
                self.reached = CopyStep::Rows(0);
            }
        }
        let may_go_on = self.failures < MAX_FAILURES && self.snapshots < MAX_SNAPSHOTS;
        may_go_on.then(|| self.backoff.next_pause())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts the retries, up to 100, if attempt number `n` gets to `rows(n)`.
    fn retries(failure: &Failure, rows: impl Fn(u64) -> u64) -> usize {
        let mut attempts = Attempts::new();
        let goes_on = |number: &u64| {
            attempts.note(CopyStep::Rows(rows(*number)));
            attempts.delay_after(failure).is_some()
        };
        (0..100).take_while(goes_on).count()
    }

    #[test]
    fn only_failures_without_progress_count() {
        let transient = Failure::Transient(String::new());
        assert_eq!(retries(&transient, |number| number / 10), 100);
        assert_eq!(retries(&transient, |_| 7), 29);
        assert_eq!(retries(&Failure::changed_by_ddl(), |number| number), 4);
    }
}

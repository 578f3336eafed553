//! Lets another task pause the replication at an exact position.

use binlog_types::CommitTs;
use tokio::sync::{oneshot, watch};

pub(crate) type PauseRequest = oneshot::Sender<Pause>;

/// A guard that keeps the replication paused. While it exists, the checkpoint is at `position`, and
/// this run has applied nothing above it.
#[derive(Debug)]
pub(crate) struct Pause {
    pub(crate) position: CommitTs,
    outcome: watch::Sender<PauseOutcome>,
}

/// What a pause has done to the destination's tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PauseOutcome {
    Untouched,
    /// A swap may be half done. The replication must not go on.
    Unknown,
    Swapped,
}

impl Pause {
    /// Answers a request, and waits until the pause is dropped.
    pub(crate) async fn grant(request: PauseRequest, position: CommitTs) -> PauseOutcome {
        let (outcome, mut changes) = watch::channel(PauseOutcome::Untouched);
        drop(request.send(Pause { position, outcome }));
        while changes.changed().await.is_ok() {}
        *changes.borrow()
    }

    pub(crate) fn set_outcome(&self, outcome: PauseOutcome) {
        self.outcome.send_replace(outcome);
    }
}

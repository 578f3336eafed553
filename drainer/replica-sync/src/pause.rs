//! Lets other tasks pause replication at an exact position, without starving it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use binlog_sql_client::writer::Writer;
use binlog_types::CommitTs;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};

/// After a pause, a replication that does not catch up runs this many times as long.
const BUSY_TURN_FACTOR: u32 = 4;
/// How long the first attempt to pause waits for a submission to finish.
const FIRST_PATIENCE: Duration = Duration::from_millis(400);

/// Whether other tasks may hold the same pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sharing {
    /// The holder opens a snapshot, or writes rows of a table that nobody else works on.
    Shared,
    /// The holder changes definitions, or takes locks that others would wait for.
    Alone,
}

/// A task's request to pause replication.
#[derive(Debug)]
pub struct PauseRequest {
    sharing: Sharing,
    reply: oneshot::Sender<Pause>,
}

/// A guard that keeps the replication paused. While it exists, the checkpoint is at `position`, and
/// this run has applied nothing above it.
#[derive(Debug)]
pub(crate) struct Pause {
    pub(crate) position: CommitTs,
    /// The replication's right to write. `None` for SQLite.
    pub(crate) writer: Option<Arc<Writer>>,
    outcome: watch::Sender<PauseOutcome>,
}

/// The effect of a pause on the downstream tables. When several outcomes are combined, the greatest
/// wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PauseOutcome {
    /// No table definition has changed.
    Untouched,
    /// A copy has replaced its table.
    Swapped,
    /// A swap or a repair may be incomplete. Replication must not resume.
    Unknown,
}

impl Pause {
    /// Waits for a pause. Cancel safe. Never returns if the drainer stops, which aborts the caller.
    pub(crate) async fn request(requests: &mpsc::Sender<PauseRequest>, sharing: Sharing) -> Pause {
        let (reply, pause) = oneshot::channel();
        drop(requests.send(PauseRequest { sharing, reply }).await);
        match pause.await {
            Ok(pause) => pause,
            Err(_) => std::future::pending().await,
        }
    }

    pub(crate) fn set_outcome(&self, outcome: PauseOutcome) {
        self.outcome.send_replace(outcome);
    }
}

/// The pending pause requests. Pauses alternate with periods of replication.
#[derive(Debug)]
pub struct PauseQueue {
    requests: mpsc::Receiver<PauseRequest>,
    waiting: VecDeque<PauseRequest>,
    resumed_at: Instant,
    /// How long the last pause has kept events waiting.
    last_delay: Duration,
    patience: Duration,
}

impl PauseQueue {
    /// Serves the requests from this channel.
    pub fn new(requests: mpsc::Receiver<PauseRequest>) -> Self {
        PauseQueue {
            requests,
            waiting: VecDeque::new(),
            resumed_at: Instant::now(),
            last_delay: Duration::ZERO,
            patience: FIRST_PATIENCE,
        }
    }

    /// Waits until replication has had its share of time and a pause has been requested. Cancel
    /// safe.
    pub async fn wait_until_due(&mut self, has_caught_up: bool) {
        let factor = if has_caught_up { 1 } else { BUSY_TURN_FACTOR };
        let due_at = self.resumed_at + self.last_delay * factor;
        if Instant::now() < due_at {
            sleep_until(due_at).await;
        }
        loop {
            self.update_waiting();
            if !self.waiting.is_empty() {
                return;
            }
            match self.requests.recv().await {
                Some(request) => self.waiting.push_back(request),
                None => std::future::pending().await,
            }
        }
    }

    fn update_waiting(&mut self) {
        while let Ok(request) = self.requests.try_recv() {
            self.waiting.push_back(request);
        }
        self.waiting.retain(|request| !request.reply.is_closed());
    }

    /// How long to wait for each submission before [`PauseQueue::postpone`].
    pub fn patience(&self) -> Duration {
        self.patience
    }

    /// Abandons an attempt to pause. The next attempt waits twice as long, so that pauses are also
    /// possible with a slow downstream.
    pub fn postpone(&mut self) {
        self.patience = self.patience.saturating_mul(2);
    }

    /// Grants the oldest request, and all others that can share its pause. Waits until all of them
    /// have released it.
    pub async fn grant(&mut self, position: CommitTs, writer: Option<Arc<Writer>>) -> PauseOutcome {
        self.patience = FIRST_PATIENCE;
        let mut holders = Vec::new();
        for request in self.take_next() {
            let (outcome, holder) = watch::channel(PauseOutcome::Untouched);
            drop(request.reply.send(Pause { position, writer: writer.clone(), outcome }));
            holders.push(holder);
        }
        let mut outcome = PauseOutcome::Untouched;
        for mut holder in holders {
            while holder.changed().await.is_ok() {}
            outcome = outcome.max(*holder.borrow());
        }
        outcome
    }

    fn take_next(&mut self) -> VecDeque<PauseRequest> {
        self.update_waiting();
        if let Some(first) = self.waiting.pop_front_if(|first| first.sharing == Sharing::Alone) {
            return VecDeque::from([first]);
        }
        let is_shared = |request: &PauseRequest| request.sharing == Sharing::Shared;
        let (shared, alone) = self.waiting.drain(..).partition(is_shared);
        self.waiting = alone;
        shared
    }

    /// Records that replication has resumed after its events were blocked for `delay`.
    pub fn resume(&mut self, delay: Duration) {
        self.resumed_at = Instant::now();
        self.last_delay = delay;
    }
}

#[cfg(test)]
mod tests {
    use super::Sharing::{Alone, Shared};
    use super::*;

    fn queue_of<const N: usize>(
        kinds: [Sharing; N],
    ) -> (PauseQueue, [oneshot::Receiver<Pause>; N]) {
        let (sender, requests) = mpsc::channel(N);
        let replies = kinds.map(|sharing| {
            let (reply, pause) = oneshot::channel();
            sender.try_send(PauseRequest { sharing, reply }).unwrap();
            pause
        });
        (PauseQueue::new(requests), replies)
    }

    #[tokio::test]
    async fn shared_requests_get_one_pause_and_its_worst_outcome_counts() {
        let (mut queue, [cancelled, first, mut swap, second]) =
            queue_of([Alone, Shared, Alone, Shared]);
        drop(cancelled);
        let holders = async {
            let first = first.await.unwrap();
            let second = second.await.unwrap();
            first.set_outcome(PauseOutcome::Unknown);
            second.set_outcome(PauseOutcome::Untouched);
            assert!(swap.try_recv().is_err());
        };
        let (outcome, ()) = tokio::join!(queue.grant(CommitTs::new(7), None), holders);
        assert_eq!(outcome, PauseOutcome::Unknown);
        assert_eq!(queue.take_next().len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn the_replication_gets_its_turn_while_requests_wait() {
        let (mut queue, _replies) = queue_of([Alone]);
        let delay = Duration::from_millis(20);
        for (has_caught_up, turn) in [(true, delay), (false, 4 * delay)] {
            let started_at = Instant::now();
            queue.resume(delay);
            queue.wait_until_due(has_caught_up).await;
            assert!(started_at.elapsed() >= turn);
        }
    }
}

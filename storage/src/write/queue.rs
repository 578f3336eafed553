//! The command queue of the writer thread.
//!
//! The writer dequeues all commands at once, so it locks the queue once per batch, not once per
//! write.

use std::collections::VecDeque;
use std::sync::mpsc::SyncSender;
use std::time::Duration;

use binlog_types::{CommitTs, Fragment};
use parking_lot::{Condvar, Mutex};

use crate::Error;
use crate::write::acks::WriteGroup;

/// A task for the writer thread, which executes commands in order of arrival.
pub(crate) enum WriterCommand {
    /// Store these writes.
    Writes(WriteGroup),
    /// Store captured records, advance the watermark to `complete_through`, and send the result.
    Captured {
        fragments: Vec<Fragment>,
        complete_through: CommitTs,
        reply: SyncSender<Result<(), Error>>,
    },
    /// Try to advance the watermark, because a timestamp was offered or a worker has finished a job.
    Advance,
    /// Forget the gaps at or below this commit_ts, the new safe point.
    ForgetGaps(CommitTs),
    /// Flush all memtables, and send the result.
    Flush(SyncSender<Result<(), Error>>),
}

#[derive(Default)]
struct State {
    commands: VecDeque<WriterCommand>,
    /// The number of writes in `commands`.
    writes: usize,
    is_closed: bool,
    /// Set while the writer sleeps. Wake the writer once this many writes are queued, or for an
    /// urgent command. Waking it earlier would waste a system call.
    wake_at_writes: Option<usize>,
}

#[derive(Default)]
pub(crate) struct Queue {
    state: Mutex<State>,
    ready: Condvar,
}

impl Queue {
    /// Appends a command. Returns it if the queue is closed.
    pub(crate) fn push(&self, command: WriterCommand) -> Result<(), WriterCommand> {
        let mut state = self.state.lock();
        if state.is_closed {
            return Err(command);
        }
        let is_urgent = match &command {
            WriterCommand::Writes(group) => {
                state.writes += group.len();
                false
            }
            // Do not interrupt the wait for more writes: the next batch advances the watermark
            // anyway.
            WriterCommand::Advance => state.wake_at_writes == Some(1),
            WriterCommand::Captured { .. }
            | WriterCommand::ForgetGaps(_)
            | WriterCommand::Flush(_) => true,
        };
        state.commands.push_back(command);
        if state.wake_at_writes.is_some_and(|writes| is_urgent || state.writes >= writes) {
            state.wake_at_writes = None;
            drop(state);
            self.ready.notify_one();
        }
        Ok(())
    }

    /// Waits for commands, and takes all of them. The result is empty once the queue is closed and
    /// empty.
    ///
    /// If there are only writes, this may wait a little longer for more of them. `group_wait`
    /// decides how long.
    pub(crate) fn take(&self, group_wait: &mut GroupCommitWait) -> VecDeque<WriterCommand> {
        let mut state = self.state.lock();
        let WaitPlan { in_flight, max_wait } = group_wait.plan_wait(state.writes);
        while state.commands.is_empty() && !state.is_closed {
            state.wake_at_writes = Some(1);
            self.ready.wait(&mut state);
        }
        if let Some(max_wait) = max_wait
            && !state.is_closed
            && state.writes < in_flight
            && state.writes > 0
            && state
                .commands
                .iter()
                .all(|command| matches!(command, WriterCommand::Writes(_) | WriterCommand::Advance))
        {
            state.wake_at_writes = Some(in_flight);
            let timed_out = self.ready.wait_for(&mut state, max_wait).timed_out();
            group_wait.record_wait(!timed_out);
        }
        state.wake_at_writes = None;
        if state.writes > 0 {
            group_wait.last_batch_writes = std::mem::take(&mut state.writes);
        }
        std::mem::take(&mut state.commands)
    }

    /// Refuses further commands. The writer still gets the queued ones.
    pub(crate) fn close(&self) {
        self.state.lock().is_closed = true;
        self.ready.notify_one();
    }
}

/// Decides how long the writer delays a group commit to collect more writes.
///
/// Clients that were just acknowledged often write again immediately. Waiting for them doubles the
/// batch size and halves the number of fsyncs. The writer waits until the queue holds as many
/// writes as were last in flight, but no longer than two to six fsyncs take, and at most 4 ms.
/// After repeated timeouts, it backs off and skips the wait for up to 62 batches.
#[derive(Debug, Default)]
pub(crate) struct GroupCommitWait {
    last_batch_writes: usize,
    pub(crate) last_sync_duration: Duration,
    /// The number of consecutive waits that have timed out.
    recent_timeouts: u32,
    /// How many batches to take without waiting.
    batches_to_skip: u32,
}

/// How many writes the writer waits for, and how long.
#[derive(Debug, PartialEq, Eq)]
struct WaitPlan {
    /// The number of writes in the last batch, plus the writes that have arrived since.
    in_flight: usize,
    /// The timeout of the wait, or `None` to take the batch at once.
    max_wait: Option<Duration>,
}

impl GroupCommitWait {
    const MAX_WAIT: Duration = Duration::from_millis(4);

    /// Plans the wait before the next batch. `queued` is the number of writes in the queue.
    fn plan_wait(&mut self, queued: usize) -> WaitPlan {
        let in_flight = self.last_batch_writes + queued;
        if in_flight < 2 {
            return WaitPlan { in_flight, max_wait: None };
        }
        if self.batches_to_skip > 0 {
            self.batches_to_skip -= 1;
            return WaitPlan { in_flight, max_wait: None };
        }
        // The more writes share an fsync, the longer it pays to wait.
        let syncs = u32::try_from(in_flight / 10).unwrap_or(u32::MAX).clamp(2, 6);
        let max_wait = (syncs * self.last_sync_duration).min(Self::MAX_WAIT);
        WaitPlan { in_flight, max_wait: Some(max_wait) }
    }

    fn record_wait(&mut self, all_arrived: bool) {
        if all_arrived {
            self.recent_timeouts = 0;
        } else {
            self.recent_timeouts = (self.recent_timeouts + 1).min(6);
            // Do not back off after the first timeout, which may be a one-off.
            self.batches_to_skip = (1 << self.recent_timeouts) - 2;
        }
    }
}

impl std::fmt::Debug for Queue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Queue")
            .field("commands", &self.state.lock().commands.len())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wake_up_without_writes_does_not_reset_the_expected_batch_size() {
        let queue = Queue::default();
        let mut group_wait = GroupCommitWait { last_batch_writes: 64, ..Default::default() };
        assert!(queue.push(WriterCommand::Advance).is_ok());
        assert_eq!(queue.take(&mut group_wait).len(), 1);
        assert_eq!(group_wait.plan_wait(0).in_flight, 64);
    }

    #[test]
    fn large_batches_wait_longer_and_repeated_timeouts_stop_the_waits() {
        let last_sync_duration = Duration::from_micros(100);
        let group_wait = |last_batch_writes| GroupCommitWait {
            last_batch_writes,
            last_sync_duration,
            ..GroupCommitWait::default()
        };
        let plan = |in_flight, max_wait| WaitPlan { in_flight, max_wait };
        assert_eq!(group_wait(0).plan_wait(1), plan(1, None));
        assert_eq!(group_wait(3).plan_wait(2), plan(5, Some(2 * last_sync_duration)));
        assert_eq!(group_wait(30).plan_wait(10), plan(40, Some(4 * last_sync_duration)));
        assert_eq!(group_wait(900).plan_wait(100), plan(1000, Some(6 * last_sync_duration)));
        assert_eq!(
            GroupCommitWait { last_sync_duration: 100 * last_sync_duration, ..group_wait(9) }
                .plan_wait(1)
                .max_wait,
            Some(GroupCommitWait::MAX_WAIT)
        );
        let mut group_wait = group_wait(9);
        let mut waits = 0;
        for _ in 0..1000 {
            if group_wait.plan_wait(1).max_wait.is_some() {
                waits += 1;
                group_wait.record_wait(false);
            }
        }
        assert!(waits < 25, "{waits} of 1000");
    }
}

//! Slows the copy of a backlog while clients write.
//!
//! At full speed, the copy takes a whole processor. The flusher and all readers follow at the same
//! speed, and take more. So after each slice of the copy, the writes have a *turn*.

use std::time::{Duration, Instant};

use crate::Error;
use crate::write::log_writer::READ_BACK_BYTES;

/// A turn ends after so many bytes, so the copy is about three times as fast as the writes.
const TURN_BYTES: usize = READ_BACK_BYTES as usize / 3;
/// Tiny writes must not hold a backlog for long: a turn lasts at most so many times its slice.
const MAX_TURN_FACTOR: u32 = 8;
/// After this time without a write, the copy runs at full speed. A short pause says nothing: on a
/// busy machine, writes come in bursts, and a faster copy would make these bursts worse.
const IDLE_AFTER: Duration = Duration::from_millis(100);

/// Remembers the writes of earlier turns.
#[derive(Default)]
pub(super) struct Pace {
    last_write_at: Option<Instant>,
}

/// What the writer has found in its queue.
pub(super) struct Arrivals {
    /// The size of the small writes, which are committed now.
    pub(super) committed_bytes: usize,
    /// Whether a write waits for the end of the step. Nothing may slow the step down then.
    pub(super) has_deferred_writes: bool,
}

impl Pace {
    /// Whether clients write, so that the copy must not run at full speed.
    pub(super) fn has_writers(&self) -> bool {
        self.last_write_at.is_some_and(|at| at.elapsed() < IDLE_AFTER)
    }

    pub(super) fn note_writes(&mut self, committed_bytes: usize) {
        if committed_bytes > 0 {
            self.last_write_at = Some(Instant::now());
        }
    }

    /// Gives the writes their turn after a slice that took `slice`, and returns their size.
    ///
    /// `commit` waits up to the given time for writes, and commits the small ones.
    pub(super) fn turn_of_writes(
        &mut self,
        slice: Duration,
        mut commit: impl FnMut(Duration) -> Result<Arrivals, Error>,
    ) -> Result<usize, Error> {
        let latest_end = Instant::now() + MAX_TURN_FACTOR * slice;
        let mut bytes = 0;
        let mut timeout = Duration::ZERO;
        loop {
            let Arrivals { committed_bytes, has_deferred_writes } = commit(timeout)?;
            self.note_writes(committed_bytes);
            bytes += committed_bytes;
            let now = Instant::now();
            let end = self.last_write_at.map_or(now, |at| latest_end.min(at + IDLE_AFTER));
            timeout = end.saturating_duration_since(now);
            if timeout.is_zero() || bytes >= TURN_BYTES || has_deferred_writes {
                return Ok(bytes);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    /// A pace whose last write is so recent that no slow test outlasts it.
    fn busy() -> Pace {
        Pace { last_write_at: Some(Instant::now() + LONG) }
    }

    /// How many of these batches one turn commits or waits for.
    fn batches_in_turn(mut pace: Pace, slice: Duration, sizes: &[usize]) -> usize {
        let mut rest = sizes.iter();
        let commit =
            |_| Ok(Arrivals { committed_bytes: *rest.next().unwrap(), has_deferred_writes: false });
        pace.turn_of_writes(slice, commit).unwrap();
        sizes.len() - rest.len()
    }

    #[test]
    fn a_turn_ends_by_bytes_or_time() {
        assert_eq!(batches_in_turn(Pace::default(), LONG, &[TURN_BYTES - 1, 1, 100]), 2);
        assert_eq!(batches_in_turn(busy(), Duration::ZERO, &[100, 100]), 1);
    }

    #[test]
    fn a_turn_outlasts_the_pause_between_two_bursts() {
        assert_eq!(batches_in_turn(busy(), LONG, &[0, 0, TURN_BYTES, 100]), 3);
        assert_eq!(batches_in_turn(Pace::default(), LONG, &[100, TURN_BYTES, 100]), 2);
    }

    #[test]
    fn an_idle_store_does_not_wait() {
        let idle = Pace { last_write_at: Instant::now().checked_sub(IDLE_AFTER) };
        for pace in [Pace::default(), idle] {
            assert_eq!(batches_in_turn(pace, LONG, &[0, 100]), 1);
        }
    }

    #[test]
    fn a_large_prewrite_ends_the_turn() {
        let mut calls = 0;
        let commit = |_| {
            calls += 1;
            Ok(Arrivals { committed_bytes: 0, has_deferred_writes: calls == 2 })
        };
        busy().turn_of_writes(LONG, commit).unwrap();
        assert_eq!(calls, 2);
    }
}

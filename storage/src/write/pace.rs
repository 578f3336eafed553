//! Slows the copy of a backlog while clients keep the writer busy.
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
/// If no write arrives for this long, the writer has time to spare.
const MAX_SILENCE: Duration = Duration::from_millis(2);

/// Gives the writes their turn after a slice that took `slice`, and returns their size.
///
/// `commit` waits up to the given time for small writes, commits them, and returns their size.
pub(super) fn turn_of_writes(
    slice: Duration,
    mut commit: impl FnMut(Duration) -> Result<usize, Error>,
) -> Result<usize, Error> {
    let end = Instant::now() + MAX_TURN_FACTOR * slice;
    let mut last_bytes = commit(Duration::ZERO)?;
    let mut bytes = last_bytes;
    while last_bytes > 0 && bytes < TURN_BYTES && Instant::now() < end {
        last_bytes = commit(MAX_SILENCE)?;
        bytes += last_bytes;
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of these batches one turn commits or waits for.
    fn batches_in_turn(slice: Duration, sizes: &[usize]) -> usize {
        let mut rest = sizes.iter();
        turn_of_writes(slice, |_| Ok(*rest.next().unwrap())).unwrap();
        sizes.len() - rest.len()
    }

    #[test]
    fn a_turn_lasts_while_writes_arrive_and_ends_by_bytes_or_time() {
        let long = Duration::from_secs(60);
        assert_eq!(batches_in_turn(long, &[0, 100]), 1, "an idle store does not wait");
        assert_eq!(batches_in_turn(long, &[100, 100, 0, 100]), 3);
        assert_eq!(batches_in_turn(long, &[TURN_BYTES - 1, 1, 100]), 2);
        assert_eq!(batches_in_turn(Duration::ZERO, &[100, 100]), 1);
    }
}

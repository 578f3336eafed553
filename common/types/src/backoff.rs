//! Exponential backoff for retries.

use std::time::Duration;

/// Exponential backoff: each pause is twice the previous one, up to a maximum. The caller sleeps,
/// and decides when to give up.
///
/// ```
/// use std::time::Duration;
///
/// use binlog_types::Backoff;
///
/// let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_millis(300));
/// assert_eq!([(); 5].map(|()| backoff.next_pause().as_millis()), [50, 100, 200, 300, 300]);
/// backoff.reset();
/// assert_eq!(backoff.next_pause(), Duration::from_millis(50));
/// ```
#[derive(Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    next: Duration,
}

impl Backoff {
    /// Creates a backoff whose delay starts at `first` and is capped at `max`.
    pub fn new(first: Duration, max: Duration) -> Self {
        Backoff { first, max, next: first }
    }

    /// Returns the delay before the next attempt.
    pub fn next_pause(&mut self) -> Duration {
        let pause = self.next.min(self.max);
        self.next = pause.saturating_mul(2);
        pause
    }

    /// Resets the delay to its initial value. Call this when an attempt has made progress.
    pub fn reset(&mut self) {
        self.next = self.first;
    }
}

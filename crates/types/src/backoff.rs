//! The pauses between the attempts of a retry.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};

/// Pauses that double up to a maximum, without an end. The caller waits, and decides when to give up.
///
/// ```
/// use std::time::Duration;
///
/// let mut backoff = binlog_types::Backoff::new(Duration::from_millis(50), Duration::from_millis(300));
/// assert_eq!([(); 5].map(|()| backoff.next_pause().as_millis()), [50, 100, 200, 300, 300]);
/// backoff.reset();
/// assert_eq!(backoff.next_pause(), Duration::from_millis(50));
/// ```
#[derive(Debug)]
pub struct Backoff {
    policy: ExponentialBuilder,
    pauses: ExponentialBackoff,
}

impl Backoff {
    /// Begins with the pause `first`.
    pub fn new(first: Duration, max: Duration) -> Self {
        let policy = ExponentialBuilder::new().with_min_delay(first).with_max_delay(max).without_max_times();
        Backoff { policy, pauses: policy.build() }
    }

    /// Returns how long to wait now.
    pub fn next_pause(&mut self) -> Duration {
        // The library multiplies as `f32`, which is a few nanoseconds off.
        let seconds = self.pauses.next().unwrap_or_default().as_secs_f64();
        Duration::from_millis((seconds * 1000.0).round() as u64)
    }

    /// Begins again with the first pause. Call it when an attempt has made progress.
    pub fn reset(&mut self) {
        self.pauses = self.policy.build();
    }
}

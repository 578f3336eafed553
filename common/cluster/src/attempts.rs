//! Backs off between the retries of a call until its deadline.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Doubles the pause after each attempt, up to `max_pause`, until `timeout` expires.
#[derive(Debug)]
pub(crate) struct Attempts {
    started: Instant,
    timeout: Duration,
    backoff: binlog_types::Backoff,
}

impl Attempts {
    /// Starts the timer. No attempt is scheduled after `timeout` has expired.
    pub(crate) fn new(first_pause: Duration, max_pause: Duration, timeout: Duration) -> Self {
        Attempts {
            started: Instant::now(),
            timeout,
            backoff: binlog_types::Backoff::new(first_pause, max_pause),
        }
    }

    /// Waits before the next attempt, for at least `min_pause`. Returns false at once if no time is
    /// left.
    pub(crate) async fn wait(&mut self, min_pause: Duration) -> bool {
        let pause = self.backoff.next_pause().max(min_pause);
        if self.started.elapsed() + pause >= self.timeout {
            return false;
        }
        sleep(pause).await;
        true
    }

    /// The time since the first attempt began.
    pub(crate) fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn backoff_ends_at_its_limit() {
        let limit = Duration::from_millis(200);
        let mut backoff = Attempts::new(Duration::from_millis(2), Duration::from_millis(20), limit);
        let mut attempts = 0;
        while backoff.wait(Duration::ZERO).await {
            attempts += 1;
        }
        // 2 + 4 + 8 + 16 + n * 20 < 200
        assert!((1..=12).contains(&attempts), "{attempts}");
        assert!(!backoff.wait(limit).await);
    }
}

//! The retry policy and backoff for failed statements.

use std::time::Duration;

use crate::error_class::{ErrorClass, classify};

/// Maximum number of attempts. With backoff they span over four minutes, enough for a server to
/// restart.
const MAX_ATTEMPTS: u32 = 60;
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// Decides whether a failed statement is retried.
#[derive(Debug)]
pub struct Retries {
    attempts: u32,
    backoff: binlog_types::Backoff,
}

impl Default for Retries {
    fn default() -> Self {
        Retries { attempts: 0, backoff: binlog_types::Backoff::new(FIRST_PAUSE, MAX_PAUSE) }
    }
}

impl Retries {
    /// Waits before the next attempt. Returns false if the error is permanent or the attempts are
    /// exhausted.
    pub async fn wait(&mut self, error: &sqlx::Error) -> bool {
        self.attempts += 1;
        if classify(error) == ErrorClass::Permanent || self.attempts >= MAX_ATTEMPTS {
            return false;
        }
        if self.attempts > 3 {
            tracing::warn!(attempt = self.attempts, %error, "the downstream is unavailable; \
                trying again");
        }
        tokio::time::sleep(self.backoff.next_pause()).await;
        true
    }
}

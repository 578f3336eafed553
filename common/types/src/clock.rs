//! An injectable clock, so that tests can control time.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// A source of time. Library code uses this trait, and never reads the system clock directly.
pub trait Clock: Send + Sync + fmt::Debug {
    /// Milliseconds since the Unix epoch.
    fn unix_millis(&self) -> u64;
    /// Time elapsed since an arbitrary fixed point. It never decreases.
    fn monotonic(&self) -> Duration;
}

/// A shared [`Clock`].
pub type ClockHandle = Arc<dyn Clock>;

/// The system's clock.
#[derive(Debug)]
pub struct SystemClock {
    start: Instant,
}

impl SystemClock {
    /// Creates the clock that programs use.
    pub fn handle() -> ClockHandle {
        Arc::new(SystemClock { start: Instant::now() })
    }
}

impl Clock for SystemClock {
    #[expect(
        clippy::disallowed_methods,
        reason = "this is the one place that reads the wall clock"
    )]
    fn unix_millis(&self) -> u64 {
        std::time::SystemTime::now()
            .duration_since(std::time::UNIX_EPOCH)
            .map_or(0, |d| u64::try_from(d.as_millis()).unwrap_or(u64::MAX))
    }

    fn monotonic(&self) -> Duration {
        self.start.elapsed()
    }
}

/// A fake clock for tests, which advances only when [`ManualClock::advance`] is called.
#[derive(Debug)]
pub struct ManualClock {
    start_unix_millis: u64,
    elapsed_millis: AtomicU64,
}

impl ManualClock {
    /// Creates a clock set to `unix_millis`.
    pub fn new(unix_millis: u64) -> Arc<Self> {
        Arc::new(ManualClock { start_unix_millis: unix_millis, elapsed_millis: AtomicU64::new(0) })
    }

    /// Moves the clock forward.
    pub fn advance(&self, by: Duration) {
        self.elapsed_millis
            .fetch_add(u64::try_from(by.as_millis()).unwrap_or(u64::MAX), Ordering::SeqCst);
    }
}

impl Clock for ManualClock {
    fn unix_millis(&self) -> u64 {
        self.start_unix_millis + self.elapsed_millis.load(Ordering::SeqCst)
    }

    fn monotonic(&self) -> Duration {
        Duration::from_millis(self.elapsed_millis.load(Ordering::SeqCst))
    }
}

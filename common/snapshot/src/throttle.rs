//! Rate-limits table copies and consistency checks, and throttles them further while replication
//! lags.

use std::fmt;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

const STEPS_PER_SECOND: u32 = 4;
/// Work that gives way rests this many times as long as it has run. It never stops altogether,
/// because it may hold TiKV's GC, and the lag may have another cause.
const REST_FACTOR: u32 = 9;
const MAX_REST: Duration = Duration::from_secs(5);

/// A throttle on rows per second. Clones share the same rate limit. The default is unlimited.
#[derive(Clone, Default)]
pub struct Pace {
    rate: Option<NonZeroU32>,
    /// The time at which the rate allows all rows so far.
    booked_until: Arc<Mutex<Option<Instant>>>,
    is_lagging: Option<Arc<dyn Fn() -> bool + Send + Sync>>,
}

impl Pace {
    /// Allows `rate` rows per second. `None`: unlimited.
    pub fn new(rate: Option<NonZeroU32>) -> Self {
        Pace { rate, ..Pace::default() }
    }

    /// Throttles the work whenever `is_lagging` returns true.
    #[must_use]
    pub fn giving_way(self, is_lagging: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Pace { is_lagging: Some(Arc::new(is_lagging)), ..self }
    }

    /// Returns a throttle that reacts to lag like this one, but has its own rate limit.
    #[must_use]
    pub fn with_rate(&self, rate: Option<NonZeroU32>) -> Self {
        Pace { is_lagging: self.is_lagging.clone(), ..Pace::new(rate) }
    }

    /// The recommended maximum number of rows per step.
    pub fn max_step_rows(&self) -> u64 {
        self.rate.map_or(u64::MAX, |rate| rate.get().div_ceil(STEPS_PER_SECOND).into())
    }

    /// Whether the work is being throttled because replication lags.
    pub fn is_giving_way(&self) -> bool {
        self.is_lagging.as_ref().is_some_and(|is_lagging| is_lagging())
    }

    /// Accounts for a step that has just finished, and returns how long to sleep before the next
    /// one.
    pub fn delay(&self, rows: u64, worked: Duration) -> Duration {
        let for_rate = self.book(rows, worked);
        if self.is_giving_way() {
            for_rate.max(MAX_REST.min(worked * REST_FACTOR))
        } else {
            for_rate
        }
    }

    /// Sleeps for [`Pace::delay`].
    pub async fn rest(&self, rows: u64, worked: Duration) {
        let delay = self.delay(rows, worked);
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
    }

    fn book(&self, rows: u64, worked: Duration) -> Duration {
        let Some(rate) = self.rate else { return Duration::ZERO };
        let now = Instant::now();
        let started_at = now.checked_sub(worked).unwrap_or(now);
        let mut booked_until = self.booked_until.lock();
        // Idle time earns no credit, so no burst follows it.
        let start = booked_until.map_or(started_at, |until| until.max(started_at));
        let end = start + Duration::from_secs(rows) / rate.get();
        *booked_until = Some(end);
        end.saturating_duration_since(now)
    }
}

impl fmt::Debug for Pace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pace").field("rate", &self.rate).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn clones_share_the_rate_and_idle_time_earns_nothing() {
        let pace = Pace::new(NonZeroU32::new(100));
        let other = pace.clone();
        let seconds = |delay: Duration| delay.as_secs_f64().round() as u64;
        assert_eq!(seconds(pace.delay(300, SECOND)), 2);
        assert_eq!(seconds(other.delay(100, SECOND)), 3);
        *pace.booked_until.lock() = Some(Instant::now() - 5 * SECOND);
        assert_eq!(seconds(pace.delay(300, SECOND)), 2);
    }

    #[test]
    fn lag_slows_the_work_but_does_not_stop_it() {
        assert_eq!(Pace::default().giving_way(|| false).delay(1, SECOND), Duration::ZERO);
        let pace = Pace::default().giving_way(|| true);
        assert_eq!(pace.delay(1, SECOND / 10), 9 * SECOND / 10);
        assert_eq!(pace.delay(1, 60 * SECOND), MAX_REST);
    }
}

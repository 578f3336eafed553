//! The source of timestamps: PD, another pump, or this pump if it runs the timestamp oracle of an
//! embedded cluster.
//!
//! An embedded cluster has no PD, so one of its pumps runs the oracle, which allocates `max(clock,
//! last timestamp + 1)`. Timestamps never exceed a ceiling that is persisted in the cluster
//! directory, and the next oracle, whether after a restart or in another pump, starts above that
//! ceiling. Timestamps are therefore unique even if a clock goes backward.

use std::sync::Arc;
use std::time::Duration;

use binlog_cluster::OracleLock;
use binlog_storage::Store;
use binlog_types::{ClockHandle, Ts};
use parking_lot::RwLock;
use tokio::sync::Mutex;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// How far the ceiling is set ahead of the last timestamp when it is raised.
const CEILING_STEP_MS: u64 = 3_000;
/// How long a stopping pump waits for a timestamp from a remote oracle. The pump can stop without
/// the timestamp.
const TIMEOUT_WHILE_STOPPING: Duration = Duration::from_secs(1);

/// Provides timestamps to this process.
#[derive(Debug)]
pub(crate) struct TimeSource {
    /// PD or another pump.
    other_oracle: binlog_cluster::Oracle,
    /// Set while this pump runs the oracle.
    embedded: RwLock<Option<Arc<EmbeddedOracle>>>,
    /// Once this is canceled, the pump stops waiting for another pump's oracle, which may have
    /// stopped too.
    stop: CancellationToken,
}

/// Why no timestamp is available.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OracleError {
    /// The ceiling cannot be saved.
    #[error("cannot save the highest timestamp in the cluster directory: {0}")]
    SaveCeiling(binlog_cluster::Error),
    /// The caller asked for more than `MAX_TIMESTAMPS` timestamps.
    #[error("cannot give out {0} timestamps at once; the limit is {max}", max = MAX_TIMESTAMPS)]
    TooMany(u32),
    /// PD or the other pump did not answer.
    #[error(transparent)]
    Remote(#[from] binlog_cluster::Error),
    /// The pump is stopping.
    #[error("the pump is shutting down")]
    Stopped,
}

/// The maximum number of timestamps per call: half the range of the logical counter.
const MAX_TIMESTAMPS: u32 = 1 << 17;

impl TimeSource {
    /// Creates a source that uses `other_oracle` until [`TimeSource::start_oracle`] is called.
    pub(crate) fn new(other_oracle: binlog_cluster::Oracle, stop: CancellationToken) -> Self {
        TimeSource { other_oracle, embedded: RwLock::new(None), stop }
    }

    /// Fetches a new timestamp.
    ///
    /// # Errors
    /// When no timestamp is available. A stopping pump returns an error instead of waiting for
    /// another program.
    pub(crate) async fn now(&self) -> Result<Ts, OracleError> {
        match self.embedded() {
            Some(oracle) => oracle.allocate(1).await,
            None => match self.stop.run_until_cancelled(self.other_oracle.now()).await {
                Some(now) => Ok(now?),
                None => Err(OracleError::Stopped),
            },
        }
    }

    /// Fetches a timestamp during shutdown. Returns `None` on failure, or if a remote oracle takes
    /// over a second.
    pub(crate) async fn now_while_stopping(&self) -> Option<Ts> {
        match self.embedded() {
            Some(oracle) => oracle.allocate(1).await.ok(),
            None => timeout(TIMEOUT_WHILE_STOPPING, self.other_oracle.now()).await.ok()?.ok(),
        }
    }

    /// The embedded oracle, while this pump runs it.
    pub(crate) fn embedded(&self) -> Option<Arc<EmbeddedOracle>> {
        self.embedded.read().clone()
    }

    /// Makes this pump run the embedded oracle.
    pub(crate) fn start_oracle(&self, oracle_lock: OracleLock, store: &Store, clock: &ClockHandle) {
        *self.embedded.write() =
            Some(Arc::new(EmbeddedOracle::new(oracle_lock, store, clock.clone())));
    }

    /// Releases the oracle, so that another pump can run it.
    pub(crate) fn stop_oracle(&self) {
        *self.embedded.write() = None;
    }
}

/// The oracle of an embedded cluster.
#[derive(Debug)]
pub(crate) struct EmbeddedOracle {
    clock: ClockHandle,
    allocator: Mutex<Allocator>,
    /// Locked to read or raise the ceiling, and only by the task that holds `allocator`.
    oracle_lock: Arc<parking_lot::Mutex<OracleLock>>,
    /// The main runtime. The caller's blocking pool may run at the readers' low priority.
    runtime: tokio::runtime::Handle,
}

/// Computes timestamps. Contains the last one that was allocated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Allocator {
    last_ts: Ts,
}

impl Allocator {
    /// Returns the last of the next `count` consecutive timestamps, without allocating them.
    fn last_of_next(&self, now_ms: u64, count: u32) -> Ts {
        let first = self.last_ts.next().max(Ts::compose(now_ms, 0));
        let last = Ts::new(first.raw() + u64::from(count) - 1);
        // All timestamps of one call must be in the same millisecond. If they do not fit into the
        // current one, take the next.
        if last.physical() == first.physical() {
            last
        } else {
            Ts::new(Ts::compose(first.physical() + 1, 0).raw() + u64::from(count) - 1)
        }
    }
}

impl EmbeddedOracle {
    /// Creates an oracle that starts above every timestamp of earlier oracles.
    fn new(oracle_lock: OracleLock, store: &Store, clock: ClockHandle) -> Self {
        // A store that was copied from elsewhere can be ahead of the clock and of the ceiling.
        let last_ts = oracle_lock.ceiling().max(store.watermark().ts());
        let oracle_lock = Arc::new(parking_lot::Mutex::new(oracle_lock));
        let runtime = tokio::runtime::Handle::current();
        EmbeddedOracle { clock, allocator: Mutex::new(Allocator { last_ts }), oracle_lock, runtime }
    }

    /// Allocates `count` consecutive timestamps. Returns the highest.
    pub(crate) async fn allocate(&self, count: u32) -> Result<Ts, OracleError> {
        let count = count.max(1);
        if count > MAX_TIMESTAMPS {
            return Err(OracleError::TooMany(count));
        }
        let mut allocator = self.allocator.lock().await;
        let last_ts = allocator.last_of_next(self.clock.unix_millis(), count);
        if last_ts > self.oracle_lock.lock().ceiling() {
            let oracle_lock = Arc::clone(&self.oracle_lock);
            let ceiling = Ts::compose(last_ts.physical() + CEILING_STEP_MS, 0);
            self.runtime
                .spawn_blocking(move || oracle_lock.lock().raise_ceiling(ceiling))
                .await
                .map_err(|_| OracleError::Stopped)?
                .map_err(OracleError::SaveCeiling)?;
        }
        allocator.last_ts = last_ts;
        Ok(last_ts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_rise_even_when_the_clock_does_not() {
        let mut state = Allocator { last_ts: Ts::ZERO };
        let mut previous = Ts::ZERO;
        for now in [1_000, 1_000, 900, 1_001] {
            let ts = state.last_of_next(now, 1);
            assert!(ts > previous, "at {now}");
            previous = ts;
            state.last_ts = ts;
        }
        assert_eq!(previous.physical(), 1_001);
    }

    #[test]
    fn timestamps_of_one_call_share_a_millisecond() {
        let state = Allocator { last_ts: Ts::compose(1_000, (1 << 18) - 10) };
        let last = state.last_of_next(1_000, 100);
        assert_eq!((last.physical(), last.logical()), (1_001, 99));
    }
}

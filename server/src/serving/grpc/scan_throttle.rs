//! Throttles scans while writes need the CPU. A *rest* is the pause after a batch.
//!
//! A low scheduling priority alone is not enough. A write passes through several threads, and Linux
//! wakes each of them on an idle CPU if there is one, but a CPU that is running a reader does not
//! count as idle. Two threads of the write path then queue behind each other while the reader has
//! the other CPU to itself.
//!
//! A reader therefore pauses after a batch, but only if it had to wait for a CPU while writes were
//! arriving. On a machine with spare CPUs, or in a pump without writes, it runs at full speed.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use binlog_types::CommitTs;
use prometheus::CounterVec;
use rustix::time::{ClockId, clock_gettime};

use crate::context::Context;

/// A reader that lags the watermark by less than this is tailing the writes in small batches, and
/// is never throttled.
const MIN_LAG: Duration = Duration::from_secs(1);
/// A reader pauses for this multiple of the time that it spent waiting for a CPU.
const REST_PER_WAIT: u32 = 8;
/// Caps the pause per concurrent write. With few writes, the CPU contention comes from other
/// processes, and throttling would not help.
const MAX_REST_PER_WRITE: Duration = Duration::from_millis(1);
/// Caps a batch's total time at this multiple of its CPU time, so a throttled reader keeps a tenth
/// of a CPU.
const TIME_PER_WORK: u32 = 10;
/// Throttling never slows a reader below this many seconds of binlogs per second. It therefore
/// catches up even if a tenth of a CPU is not enough, as with gzip.
const CATCH_UP_SPEED: u32 = 4;

/// Measures one batch of a reader. It must not move between threads.
pub(super) struct BatchMeter<'a> {
    writes: &'a AtomicU64,
    writes_before: u64,
    position: CommitTs,
    begun: Instant,
    times: ThreadTimes,
}

impl<'a> BatchMeter<'a> {
    /// Starts measuring a batch after `position`. Returns `None` if the reader is tailing the
    /// writes, or if the kernel does not report scheduler wait time.
    pub(super) fn start(context: &'a Context, position: CommitTs) -> Option<Self> {
        let is_behind = time_between(position, context.store.watermark()) > MIN_LAG;
        is_behind.then(|| Self::counting(&context.counts.writes, position))?
    }

    fn counting(writes: &'a AtomicU64, position: CommitTs) -> Option<Self> {
        let times = ThreadTimes::now()?;
        let writes_before = writes.load(Ordering::Relaxed);
        Some(BatchMeter { writes, writes_before, position, begun: Instant::now(), times })
    }

    /// Ends the batch at `position`. Returns how long the reader must pause before the next one.
    pub(super) fn rest(self, context: &Context, position: CommitTs) -> Duration {
        self.end(position).count_rest(&context.metrics.reader_seconds)
    }

    fn end(self, position: CommitTs) -> Batch {
        let now = ThreadTimes::now().unwrap_or(self.times);
        Batch {
            elapsed: self.begun.elapsed(),
            running: now.running.saturating_sub(self.times.running),
            waiting: now.waiting.saturating_sub(self.times.waiting),
            writes: self.writes.load(Ordering::Relaxed) - self.writes_before,
            progress: time_between(self.position, position),
        }
    }
}

fn time_between(earlier: CommitTs, later: CommitTs) -> Duration {
    Duration::from_millis(later.ts().physical().saturating_sub(earlier.ts().physical()))
}

/// The measurements of one batch.
#[derive(Clone, Copy, Debug)]
struct Batch {
    /// Wall-clock time, including waits for the disk and the archive.
    elapsed: Duration,
    running: Duration,
    /// Time spent waiting for a CPU.
    waiting: Duration,
    writes: u64,
    /// The time span covered by the batch's binlogs.
    progress: Duration,
}

impl Batch {
    fn rest(&self) -> Duration {
        let max_time = (TIME_PER_WORK * self.running).min(self.progress / CATCH_UP_SPEED);
        (REST_PER_WAIT * self.waiting)
            .min(MAX_REST_PER_WRITE * u32::try_from(self.writes).unwrap_or(u32::MAX))
            .min(max_time.saturating_sub(self.elapsed))
    }

    fn count_rest(&self, seconds: &CounterVec) -> Duration {
        let rest = self.rest();
        for (state, time) in
            [("running", self.running), ("waiting", self.waiting), ("resting", rest)]
        {
            seconds.with_label_values(&[state]).inc_by(time.as_secs_f64());
        }
        rest
    }
}

/// A thread's CPU time, and the time that it has spent waiting for a CPU.
#[derive(Clone, Copy, Debug)]
struct ThreadTimes {
    running: Duration,
    waiting: Duration,
}

impl ThreadTimes {
    /// See <https://docs.kernel.org/scheduler/sched-stats.html#proc-pid-schedstat>. The CPU time in
    /// that file omits everything since the last tick, so it is read from the thread's clock
    /// instead.
    fn now() -> Option<Self> {
        let line = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
        Some(ThreadTimes {
            running: clock_gettime(ClockId::ThreadCPUTime).try_into().ok()?,
            waiting: Duration::from_nanos(line.split(' ').nth(1)?.parse().ok()?),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicBool;

    use binlog_types::Ts;

    use super::*;
    use crate::reporting::metrics::Metrics;

    /// The times are in milliseconds.
    fn batch(running: u64, waiting: u64, on_disk: u64, writes: u64, progress: u64) -> Batch {
        let [running, waiting, on_disk, progress] =
            [running, waiting, on_disk, progress].map(Duration::from_millis);
        Batch { elapsed: running + waiting + on_disk, running, waiting, writes, progress }
    }

    #[test]
    fn a_reader_rests_only_if_it_competes_with_writes() {
        for (case, batch, rest) in [
            ("a spare processor", batch(2, 0, 5, 100, 1000), 0),
            ("no writes", batch(2, 1, 0, 0, 1000), 0),
            ("few writes", batch(2, 1, 0, 2, 1000), 2),
            ("a short wait", batch(2, 1, 0, u64::MAX, 1000), 8),
            ("it keeps a tenth", batch(2, 3, 1, 100, 1000), 14),
            ("it has less than a tenth", batch(2, 30, 0, 100, 1000), 0),
            ("it must catch up", batch(20, 10, 0, 100, 160), 10),
            ("it hardly keeps up", batch(70, 50, 0, 100, 160), 0),
        ] {
            assert_eq!(batch.rest().as_millis(), rest, "{case}");
        }
    }

    #[test]
    fn the_metric_shows_a_rest() {
        let seconds = Metrics::new().unwrap().reader_seconds;
        assert_eq!(batch(20, 5, 0, 100, 1000).count_rest(&seconds), Duration::from_millis(40));
        let shown = ["running", "waiting", "resting"]
            .map(|state| seconds.with_label_values(&[state]).get());
        assert_eq!(shown, [0.02, 0.005, 0.04]);
    }

    #[test]
    fn the_kernel_tells_that_a_thread_has_waited_for_a_processor() {
        let writes = AtomicU64::new(5);
        let has_ended = AtomicBool::new(false);
        let at = |millis| CommitTs::from(Ts::compose(millis, 0));
        let meter = BatchMeter::counting(&writes, at(1000)).unwrap();
        std::thread::scope(|scope| {
            for _ in 0..4 * std::thread::available_parallelism().unwrap().get() {
                scope.spawn(|| {
                    while !has_ended.load(Ordering::Relaxed) {
                        std::hint::spin_loop()
                    }
                });
            }
            let begun = Instant::now();
            while begun.elapsed() < Duration::from_millis(100) {}
            has_ended.store(true, Ordering::Relaxed);
        });
        writes.fetch_add(2, Ordering::Relaxed);
        let batch = meter.end(at(1300));
        assert!(!batch.running.is_zero() && !batch.waiting.is_zero(), "{batch:?}");
        assert_eq!((batch.writes, batch.progress), (2, Duration::from_millis(300)));
    }
}

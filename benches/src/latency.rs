//! Records operation latencies, both overall and per second.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use parking_lot::Mutex;
use serde::Serialize;

/// Percentiles, in microseconds.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Percentiles {
    pub(crate) p50: u64,
    pub(crate) p95: u64,
    pub(crate) p99: u64,
    pub(crate) p999: u64,
    pub(crate) max: u64,
}

impl Percentiles {
    pub(crate) fn of(times: impl IntoIterator<Item = Duration>) -> Self {
        let mut all = histogram(3);
        for time in times {
            all.saturating_record(time.as_micros() as u64);
        }
        percentiles(&all)
    }
}

/// One second of a benchmark.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Second {
    pub(crate) operations: u64,
    pub(crate) p50: u64,
    pub(crate) p99: u64,
    pub(crate) p999: u64,
    pub(crate) max: u64,
}

struct Totals {
    all: Histogram<u64>,
    seconds: Vec<Histogram<u64>>,
}

/// The latencies of one benchmark. Each thread records them by its own [`Recorder`].
pub(crate) struct Latencies {
    pub(crate) begun: Instant,
    totals: Mutex<Totals>,
}

impl Latencies {
    /// The first second starts now.
    pub(crate) fn new() -> Self {
        let totals = Totals { all: histogram(3), seconds: Vec::new() };
        Latencies { begun: Instant::now(), totals: Mutex::new(totals) }
    }

    /// A recorder for one thread. It adds its latencies here once a second, and when it is dropped.
    pub(crate) fn recorder(&self) -> Recorder<'_> {
        Recorder { latencies: self, second: 0, current: Vec::new() }
    }

    /// The percentiles of the whole benchmark, and of each second.
    pub(crate) fn summary(&self) -> (Percentiles, Vec<Second>) {
        let totals = self.totals.lock();
        let second = |h: &Histogram<u64>| Second {
            operations: h.len(),
            p50: h.value_at_quantile(0.5),
            p99: h.value_at_quantile(0.99),
            p999: h.value_at_quantile(0.999),
            max: h.max(),
        };
        (percentiles(&totals.all), totals.seconds.iter().map(second).collect())
    }

    /// The percentiles between two instants, rounded to whole seconds.
    pub(crate) fn between(&self, from: Instant, to: Instant) -> Percentiles {
        let second = |at: Instant| at.saturating_duration_since(self.begun).as_secs() as usize;
        let mut all = histogram(3);
        let totals = self.totals.lock();
        for one in totals.seconds.iter().take(second(to) + 1).skip(second(from)) {
            // Cannot fail: both histograms have the same bounds.
            let _ = all.add(one);
        }
        percentiles(&all)
    }
}

/// Records the latencies of one thread.
pub(crate) struct Recorder<'a> {
    latencies: &'a Latencies,
    second: usize,
    /// Raw samples in microseconds. Merging a whole histogram every second would itself delay the
    /// operations.
    current: Vec<u64>,
}

impl Recorder<'_> {
    /// Records an operation that began at `begun` and ends now.
    pub(crate) fn record_since(&mut self, begun: Instant) {
        let now = Instant::now();
        self.record(now, now.duration_since(begun));
    }

    fn record(&mut self, now: Instant, took: Duration) {
        let second = now.saturating_duration_since(self.latencies.begun).as_secs() as usize;
        if second != self.second {
            self.add_to_totals();
            self.second = second;
        }
        self.current.push(took.as_micros() as u64);
    }

    fn add_to_totals(&mut self) {
        if self.current.is_empty() {
            return;
        }
        let mut totals = self.latencies.totals.lock();
        while totals.seconds.len() <= self.second {
            totals.seconds.push(histogram(2));
        }
        for micros in self.current.drain(..) {
            totals.all.saturating_record(micros);
            totals.seconds[self.second].saturating_record(micros);
        }
    }
}

impl Drop for Recorder<'_> {
    fn drop(&mut self) {
        self.add_to_totals();
    }
}

/// A histogram of microseconds, up to a minute.
fn histogram(digits: u8) -> Histogram<u64> {
    Histogram::new_with_bounds(1, 60_000_000, digits).expect("the bounds are valid")
}

fn percentiles(histogram: &Histogram<u64>) -> Percentiles {
    let at = |quantile| histogram.value_at_quantile(quantile);
    Percentiles {
        p50: at(0.5),
        p95: at(0.95),
        p99: at(0.99),
        p999: at(0.999),
        max: histogram.max(),
    }
}

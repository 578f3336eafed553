//! The result of a benchmark: printed as a line, as db_bench does, or as a JSON object.

use std::collections::BTreeMap;
use std::fmt;
use std::io::Write as _;

use serde::Serialize;

use crate::latency::{Percentiles, Second};
use crate::process::Usage;

/// The result of a benchmark.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    pub(crate) name: &'static str,
    /// The name of the benchmark to compare this one with.
    #[serde(skip)]
    pub(crate) baseline: Option<&'static str>,
    pub(crate) operations: u64,
    pub(crate) seconds: f64,
    pub(crate) payload_bytes: u64,
    micros_per_op: f64,
    ops_per_second: f64,
    mb_per_second: f64,
    /// Latency of an operation in microseconds. `None` if operations are not timed one by one.
    pub(crate) latency_micros: Option<Percentiles>,
    pub(crate) cpu_micros_per_op: f64,
    cpu_seconds: f64,
    /// Bytes written by the process per byte of payload. `None` if it wrote nothing, or if the
    /// benchmark has no payload.
    pub(crate) written_per_payload_byte: Option<f64>,
    peak_memory_mb: f64,
    /// Benchmark-specific results, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) figures: BTreeMap<String, f64>,
    #[serde(skip_serializing_if = "String::is_empty")]
    note: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) timeline: Vec<Second>,
}

impl Report {
    /// A report of `operations` operations with `payload` bytes of payload together.
    pub(crate) fn new(name: &'static str, operations: u64, payload: u64, usage: &Usage) -> Self {
        let seconds = usage.elapsed.as_secs_f64().max(1e-9);
        let per_op = |x: f64| x / operations.max(1) as f64;
        Report {
            name,
            baseline: None,
            operations,
            seconds,
            payload_bytes: payload,
            micros_per_op: per_op(seconds * 1e6),
            ops_per_second: operations as f64 / seconds,
            mb_per_second: payload as f64 / seconds / 1e6,
            latency_micros: None,
            cpu_micros_per_op: per_op(usage.cpu * 1e6),
            cpu_seconds: usage.cpu,
            written_per_payload_byte: (usage.written > 0 && payload > 0)
                .then(|| usage.written as f64 / payload as f64),
            peak_memory_mb: usage.peak as f64 / 1e6,
            figures: BTreeMap::new(),
            note: String::new(),
            timeline: Vec::new(),
        }
    }

    pub(crate) fn with_latency(
        mut self,
        (percentiles, timeline): (Percentiles, Vec<Second>),
    ) -> Self {
        self.latency_micros = Some(percentiles);
        self.timeline = timeline;
        self
    }

    pub(crate) fn with_note(mut self, note: impl Into<String>) -> Self {
        self.note = note.into();
        self
    }

    pub(crate) fn with_baseline(mut self, name: Option<&'static str>) -> Self {
        self.baseline = name;
        self
    }

    /// Adds a benchmark-specific result.
    pub(crate) fn with(mut self, name: impl Into<String>, value: f64) -> Self {
        self.figures.insert(name.into(), value);
        self
    }

    /// Adds the CPU time per operation of each busy thread.
    pub(crate) fn with_cpu_of_threads(mut self, seconds: BTreeMap<String, f64>) -> Self {
        for (thread, cpu) in seconds {
            let micros = cpu * 1e6 / self.operations.max(1) as f64;
            self.figures
                .extend((micros >= 0.1).then(|| (format!("cpu us/op of {thread}"), micros)));
        }
        self
    }

    /// Adds the write amplification: the bytes written to disk, divided by the compressed size of
    /// the payload. `ratio` is the payload's compressed size divided by its uncompressed size.
    pub(crate) fn with_write_amplification(mut self, ratio: f64) -> Self {
        let amplification = self.written_per_payload_byte.map(|written| written / ratio);
        self.figures.extend(amplification.map(|value| ("write amplification".to_owned(), value)));
        self
    }

    /// The common and the benchmark-specific results, by name.
    pub(crate) fn all_figures(&self) -> impl Iterator<Item = (String, f64)> {
        let common = [
            ("ops/s", Some(self.ops_per_second)),
            ("MB/s", Some(self.mb_per_second)),
            ("p50 us", self.latency_micros.map(|latency| latency.p50 as f64)),
            ("p99 us", self.latency_micros.map(|latency| latency.p99 as f64)),
            ("cpu us/op", Some(self.cpu_micros_per_op)),
            ("written/payload", self.written_per_payload_byte),
            ("peak MB", Some(self.peak_memory_mb)),
        ];
        let common = common.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
        common.chain(self.figures.clone())
    }

    /// Payload per second; operations per second if there is no payload.
    fn speed(&self) -> f64 {
        if self.payload_bytes > 0 { self.mb_per_second } else { self.ops_per_second }
    }

    /// Adds the throughput of this benchmark relative to its baseline.
    pub(crate) fn add_ratio_to(&mut self, baseline: &Report) {
        self.figures.insert(format!("speed/{}", baseline.name), self.speed() / baseline.speed());
    }

    /// For a baseline that runs after its benchmark: adds the throughput of the benchmark relative
    /// to this baseline.
    pub(crate) fn add_ratio_of(&mut self, benchmark: &Report) {
        self.figures
            .insert(format!("speed of {}/this", benchmark.name), benchmark.speed() / self.speed());
    }

    pub(crate) fn json(&self) -> anyhow::Result<String> {
        Ok(serde_json::to_string(self)?)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:<17}: {:>9.2} micros/op {:>9.0} ops/s {:>8.1} MB/s",
            self.name, self.micros_per_op, self.ops_per_second, self.mb_per_second
        )?;
        if let Some(p) = self.latency_micros {
            write!(f, "; p50/p95/p99/p99.9 {}/{}/{}/{} us", p.p50, p.p95, p.p99, p.p999)?;
        }
        write!(f, "; cpu {:.1} us/op ({:.2} s)", self.cpu_micros_per_op, self.cpu_seconds)?;
        if let Some(written) = self.written_per_payload_byte {
            write!(f, "; written/payload {written:.3}")?;
        }
        write!(f, "; peak {:.0} MB", self.peak_memory_mb)?;
        for (name, value) in &self.figures {
            if value.fract() == 0.0 && value.abs() >= 10.0 {
                write!(f, "; {name} {value:.0}")?;
            } else {
                write!(f, "; {name} {value:.3}")?;
            }
        }
        if !self.note.is_empty() {
            write!(f, "; {}", self.note)?;
        }
        Ok(())
    }
}

/// Prints a line on standard output. Ignores errors, as when the reader of a pipe has ended.
pub(crate) fn print(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

/// Prints a line on standard error.
pub(crate) fn print_error(line: &str) {
    let _ = writeln!(std::io::stderr(), "{line}");
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn written_bytes_have_a_ratio_only_to_a_payload() {
        let usage = Usage { elapsed: Duration::from_secs(1), cpu: 1.0, written: 3000, peak: 0 };
        let ratio = |payload| Report::new("any", 1, payload, &usage).written_per_payload_byte;
        assert_eq!(ratio(1000), Some(3.0));
        assert_eq!(ratio(0), None);
    }
}

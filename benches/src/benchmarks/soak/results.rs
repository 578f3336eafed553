//! Turns the measurements of a run into ratios, and into a plot.

use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;

use super::phases::{Activity, CALM, MINUTES, PHASES, Phase, RETENTION_MINUTES, RunClock, stalls};
use super::samples::{FOLLOWERS, Sample};
use crate::latency::{Latencies, Percentiles};
use crate::plot::{self, Panel};
use crate::{report, summary};

/// The number of percentile points that the plot has per minute.
const POINTS_PER_MINUTE: f64 = 6.0;
/// Memory usage rises and falls with each flush, so it is averaged over this window.
const MEMORY_MINUTES: f64 = 2.0;
/// A backlog is copied once the watermark lags by less than this many seconds.
const CAUGHT_UP_SECONDS: f64 = 1.0;

pub(super) struct Results<'a> {
    pub(super) clock: RunClock,
    pub(super) latencies: &'a Latencies,
    pub(super) large_writes: Vec<(f64, Duration)>,
    pub(super) samples: Vec<Sample>,
}

fn millis(micros: u64) -> f64 {
    micros as f64 / 1000.0
}

fn max_of(values: impl Iterator<Item = f64>) -> f64 {
    values.fold(f64::NAN, f64::max)
}

impl Results<'_> {
    fn percentiles(&self, minutes: &Range<f64>) -> Percentiles {
        let last = self.clock.at(minutes.end) - Duration::from_millis(1);
        self.latencies.between(self.clock.at(minutes.start), last)
    }

    fn longest_large_write(&self, minutes: &Range<f64>) -> f64 {
        let some = self.large_writes.iter().filter(|(minute, _)| minutes.contains(minute));
        max_of(some.map(|(_, latency)| latency.as_secs_f64() * 1000.0))
    }

    fn samples_in(&self, minutes: Range<f64>) -> impl Iterator<Item = &Sample> {
        self.samples.iter().filter(move |sample| minutes.contains(&sample.minute))
    }

    fn memory_before(&self, minute: f64) -> f64 {
        let samples = || self.samples_in(minute - MEMORY_MINUTES..minute);
        samples().map(|sample| sample.memory_bytes).sum::<f64>() / samples().count() as f64
    }

    /// The compressed size of the records within the retention, estimated from the record size
    /// before any GC.
    fn retained_bytes(&self, at: &Sample) -> f64 {
        let sizes = self.samples.iter().rev().map(|sample| sample.bytes_per_record);
        // A file may have been counted before its records.
        let size = sizes.filter(|size| size.is_finite()).take(5).fold(f64::NAN, f64::min);
        let expired = self.samples_in(0.0..at.minute - RETENTION_MINUTES).last();
        size * (at.written_transactions - expired.map_or(0.0, |sample| sample.written_transactions))
    }

    /// The minute at which the backlog of a stall is copied. `None`: the run has ended first.
    fn end_of_backlog(&self, stall: &Phase) -> Option<f64> {
        let mut later = self.samples_in(stall.minutes.end..MINUTES);
        // The Go pump does not report its watermark, so its reader's lag stands in.
        let lag = |sample: &Sample| sample.watermark_lag.min(sample.lags[0]);
        later.find(|sample| lag(sample) < CAUGHT_UP_SECONDS).map(|sample| sample.minute)
    }

    /// A slow copy can outlast the phases that are planned for it.
    fn has_backlog(&self, phase: &Phase) -> bool {
        let lasts_into_phase = |stall: &Phase| {
            stall.minutes.end <= phase.minutes.start
                && self.end_of_backlog(stall).is_none_or(|end| end > phase.minutes.start)
        };
        phase.activity == Activity::CatchUp || stalls().any(lasts_into_phase)
    }

    /// The worst p99 of the phases that copy a backlog, divided by the median p99 of all others.
    fn backlog_penalty(&self) -> f64 {
        let p99s = |has_backlog| {
            let phases = PHASES.iter().filter(move |phase| self.has_backlog(phase) == has_backlog);
            phases.map(|phase| millis(self.percentiles(&phase.minutes).p99))
        };
        max_of(p99s(true)) / summary::median(p99s(false).collect())
    }

    pub(super) fn figures(&self) -> Vec<(String, f64)> {
        let calm = millis(self.percentiles(&CALM.minutes).p99);
        let mut figures = Vec::new();
        for Phase { name, minutes, activity } in &PHASES {
            let Percentiles { p50, p99, p999, max, .. } = self.percentiles(minutes);
            let mut add = |what: &str, value| figures.push((format!("{name}: {what}"), value));
            for (what, micros) in
                [("p50 ms", p50), ("p99 ms", p99), ("p99.9 ms", p999), ("max ms", max)]
            {
                add(what, millis(micros));
            }
            add("p99/calm", millis(p99) / calm);
            let longest = self.longest_large_write(minutes);
            add("longest 5 MB ms", longest);
            if *activity == Activity::CatchUp {
                let as_long = CALM.minutes.end - (minutes.end - minutes.start)..CALM.minutes.end;
                add("longest 5 MB/before", longest / self.longest_large_write(&as_long));
            }
            let samples = self.samples_in(minutes.clone());
            add(
                "disk/retained",
                max_of(samples.map(|one| one.disk_bytes / self.retained_bytes(one))),
            );
        }
        for stall in stalls() {
            let Some(end) = self.end_of_backlog(stall) else {
                report::print_error(&format!("the backlog of the {} outlasts the run", stall.name));
                continue;
            };
            let seconds = (end - stall.minutes.end) * self.clock.minute.as_secs_f64();
            figures.push((format!("{}: s to copy the backlog", stall.name), seconds));
        }
        let memory = self.memory_before(CALM.minutes.end);
        figures.extend([
            ("backlog p99/median p99 of the other phases".to_owned(), self.backlog_penalty()),
            ("memory MB at minute 10".to_owned(), memory / 1e6),
            ("memory at the end/at minute 10".to_owned(), self.memory_before(MINUTES) / memory),
            ("most WAL MB".to_owned(), max_of(self.samples.iter().map(|one| one.wal_bytes / 1e6))),
        ]);
        let lags = self.samples.last().into_iter().flat_map(|last| FOLLOWERS.iter().zip(last.lags));
        figures.extend(lags.map(|(name, lag)| (format!("last lag s of {name}"), lag)));
        figures.retain(|(_, value)| value.is_finite());
        figures
    }

    pub(super) fn draw(&self, path: &Path) -> Result<()> {
        let latency = |pick: fn(Percentiles) -> u64| {
            let starts = (0..(MINUTES * POINTS_PER_MINUTE) as u32)
                .map(|at| f64::from(at) / POINTS_PER_MINUTE);
            let step = 1.0 / POINTS_PER_MINUTE;
            Vec::from_iter(
                starts
                    .map(|at| (at + step / 2.0, millis(pick(self.percentiles(&(at..at + step)))))),
            )
        };
        let sampled = |pick: &dyn Fn(&Sample) -> f64| {
            Vec::from_iter(self.samples.iter().step_by(3).map(|one| (one.minute, pick(one))))
        };
        let large =
            self.large_writes.iter().map(|(at, latency)| (*at, latency.as_secs_f64() * 1000.0));
        let panels = [
            Panel {
                caption: "latency of a write from the moment when it was due, ms",
                is_logarithmic: true,
                lines: vec![
                    ("p50", latency(|all| all.p50)),
                    ("p99", latency(|all| all.p99)),
                    ("p99.9", latency(|all| all.p999)),
                    ("5 MB", large.collect()),
                ],
            },
            Panel {
                caption: "disk and memory, MB",
                is_logarithmic: false,
                lines: vec![
                    ("disk without WAL", sampled(&|one| one.disk_bytes / 1e6)),
                    ("retained records", sampled(&|one| self.retained_bytes(one) / 1e6)),
                    ("memory", sampled(&|one| one.memory_bytes / 1e6)),
                ],
            },
            Panel {
                caption: "seconds behind the writes",
                is_logarithmic: false,
                lines: FOLLOWERS
                    .into_iter()
                    .zip(0..)
                    .map(|(name, at)| (name, sampled(&|one| one.lags[at])))
                    .collect(),
            },
        ];
        let is_marked = |phase: &&Phase| {
            matches!(
                phase.activity,
                Activity::ColdScans | Activity::Searches | Activity::Hold | Activity::Stall
            )
        };
        let marks =
            PHASES.iter().filter(is_marked).map(|phase| (phase.name, phase.minutes.clone()));
        plot::draw_course(path, MINUTES, &panels, &Vec::from_iter(marks))
    }
}

//! Soak test: a complete pump under a fixed write load, with all its concurrent activities.
//!
//! `traffic` writes, while the readers and operators of the `site` go through the `phases`.
//! `samples` monitors the pump, and `results` compares the phases.

mod phases;
mod results;
mod samples;
mod site;
mod traffic;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use tokio::runtime::Runtime;

use self::phases::{MINUTES, RunClock};
use self::results::Results;
use self::site::{Position, Site, elsewhere};
use self::traffic::Traffic;
use crate::latency::Latencies;
use crate::process::Meter;
use crate::report::{self, Report};
use crate::rpc;
use crate::session::Session;

const CAPACITY_MINUTES: f64 = 0.25;

pub(super) fn run(session: &mut Session) -> Result<Report> {
    let minute =
        session.options.duration.map_or(Duration::from_mins(1), |all| all.div_f64(MINUTES));
    let site = Site::start(session, minute)?;
    let runtime = rpc::runtime()?;
    let traffic = runtime.block_on(Traffic::connect(&session.options, &site.target))?;
    let reader = Position { commit_ts: traffic.oracle.next().into(), ..Position::default() };
    let end = AtomicU64::new(u64::MAX);
    let run = Run { session, site: &site, runtime, traffic, reader: &reader, end: &end };
    let report = std::thread::scope(|scope| {
        let following =
            scope.spawn(|| elsewhere(|| rpc::runtime()?.block_on(site.read(&reader, &end))));
        let report = run.measure(minute);
        end.fetch_min(run.traffic.oracle.next(), Ordering::Relaxed);
        report.and_then(|report| joined(following).map(|()| report))
    })?;
    let [written, read] = [&run.traffic.transactions, &reader.transactions]
        .map(|count| count.load(Ordering::Relaxed));
    ensure!(read == written, "the reader has got {read} of {written} transactions");
    drop(run);
    site.own.map(|own| own.process.stop()).transpose()?;
    Ok(report)
}

fn joined<T>(thread: ScopedJoinHandle<'_, Result<T>>) -> Result<T> {
    thread.join().map_err(|_| anyhow!("a thread panicked"))?
}

struct Run<'a> {
    session: &'a Session,
    site: &'a Site,
    /// The writers run here.
    runtime: Runtime,
    traffic: Arc<Traffic>,
    reader: &'a Position,
    /// Where the reader ends. 0: the writers have failed.
    end: &'a AtomicU64,
}

impl Run<'_> {
    /// The throughput in txn/s if the writers never pause.
    fn capacity(&self, minute: Duration) -> Result<u64> {
        let begun = Instant::now();
        let end = begun + minute.mul_f64(CAPACITY_MINUTES);
        self.runtime.block_on(self.traffic.write_small(None, end, &Arc::new(Latencies::new())))?;
        Ok((self.totals()[0] as f64 / begun.elapsed().as_secs_f64()) as u64)
    }

    fn totals(&self) -> [u64; 2] {
        [&self.traffic.transactions, &self.traffic.bytes].map(|sum| sum.load(Ordering::Relaxed))
    }

    fn measure(&self, minute: Duration) -> Result<Report> {
        let Run { site, ref traffic, reader, end, .. } = *self;
        let capacity = self.capacity(minute)?;
        let rate = self.session.options.rate.unwrap_or(capacity.div_ceil(2).max(1));
        report::print_error(&format!("{rate} transactions a second, of a capacity of {capacity}"));
        let before = self.totals();
        let meter = Meter::start(site.target.pid)?;
        let latencies = &Arc::new(Latencies::new());
        let clock = RunClock { begun: latencies.begun, minute };
        let (results, passes) = std::thread::scope(|scope| {
            let sampling = scope.spawn(|| samples::collect(site, traffic, reader, clock, end));
            let disturbing = scope.spawn(|| {
                elsewhere(|| rpc::runtime()?.block_on(site.disturb(clock, &traffic.oracle, end)))
            });
            let small = traffic.write_small(Some(rate), clock.at(MINUTES), latencies);
            let writing =
                futures::future::try_join3(traffic.write_large(clock), small, traffic.stall(clock));
            let (large_writes, ..) =
                self.runtime.block_on(writing).inspect_err(|_| end.store(0, Ordering::Relaxed))?;
            let results = Results { clock, latencies, large_writes, samples: joined(sampling)? };
            anyhow::Ok((results, joined(disturbing)?))
        })?;
        let usage = meter.usage()?;
        let [transactions, bytes] = [0, 1].map(|at| self.totals()[at] - before[at]);
        let mut report = Report::new("soak", transactions, bytes, &usage)
            .with_latency(latencies.summary())
            .with("capacity ops/s", capacity as f64)
            .with_cpu_of_threads(meter.cpu_by_thread()?);
        report.figures.extend(results.figures().into_iter().chain(passes));
        if let Some(dir) = &self.session.options.plot {
            std::fs::create_dir_all(dir)?;
            results.draw(&dir.join("soak-phases.svg"))?;
        }
        Ok(report)
    }
}

//! The baseline of the fill benchmarks: as many writers append the same payloads to one file.
//! Batches have the size that they had in the last fill benchmark, and are compressed and synced as
//! in the store.

use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::sync::Arc;
use std::time::Instant;

use anyhow::anyhow;
use parking_lot::{Condvar, Mutex};
use rustix::fs::{FallocateFlags, fallocate};
use zstd::zstd_safe::{self, CCtx, CParameter};

use crate::compression;
use crate::latency::Latencies;
use crate::load;
use crate::process::Meter;
use crate::report::Report;
use crate::session::Session;

/// The compression level of the store.
const LEVEL: i32 = 1;
const PREALLOCATE: u64 = 64 << 20;

/// Lets one writer wait until its write is synced.
#[derive(Default)]
struct Ticket {
    outcome: Mutex<Option<Result<(), String>>>,
    wake: Condvar,
}

impl Ticket {
    fn complete(&self, outcome: Result<(), String>) {
        *self.outcome.lock() = Some(outcome);
        self.wake.notify_one();
    }

    fn wait(&self) -> anyhow::Result<()> {
        let mut outcome = self.outcome.lock();
        loop {
            match outcome.take() {
                Some(result) => return result.map_err(|reason| anyhow!("append: {reason}")),
                None => self.wake.wait(&mut outcome),
            }
        }
    }
}

#[derive(Default)]
struct State {
    waiting: Vec<(Vec<u8>, Arc<Ticket>)>,
    /// The appender sleeps until this many writes wait.
    wake_at: usize,
    /// Running writers. A batch never waits for more writes than this.
    writers: usize,
    failed: Option<String>,
}

#[derive(Default)]
struct Group {
    state: Mutex<State>,
    arrived: Condvar,
}

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let options = &session.options;
    let like = session.reports.iter().rev().find_map(|report| report.figures.get("writes/batch"));
    let batch = like.map_or(options.writers() / 2, |mean| mean.round() as usize).max(1);
    let path = session.store_dir()?.join("rawappend.tmp");
    let mut log = Log::create(&path)?;
    let group = Group::default();
    group.state.lock().writers = options.writers();
    let meter = Meter::start(None)?;
    let latencies = Latencies::new();
    let (done, appended) = std::thread::scope(|scope| {
        let appender = scope.spawn(|| append(&group, &mut log, batch));
        let done = load::run_threads(options, |number, mut quota| {
            let mut payloads = load::payloads(options, number);
            let mut recorder = latencies.recorder();
            let ticket = Arc::new(Ticket::default());
            let mut transactions = 0;
            let mut bytes = 0;
            let mut outcome = Ok(());
            while outcome.is_ok() && quota.take() {
                let start = (transactions << 16) + number as u64;
                let payload = payloads.payload(start).to_vec();
                transactions += 1;
                bytes += payload.len() as u64;
                for data in [payload, start.to_be_bytes().to_vec()] {
                    let begun = Instant::now();
                    outcome = outcome.and_then(|()| group.write(data, &ticket));
                    recorder.record_since(begun);
                }
            }
            group.leave();
            outcome.map(|()| (transactions, bytes))
        });
        (done, appender.join())
    });
    std::fs::remove_file(&path)?;
    let batches = appended.map_err(|_| anyhow!("the appender panicked"))??;
    let (transactions, bytes) = done?.into_iter().fold((0, 0), |(a, b), (c, d)| (a + c, b + d));
    let report = Report::new("rawappend", transactions, bytes, &meter.usage()?);
    Ok(report
        .with_write_amplification(compression::ratio(options)?)
        .with_latency(latencies.summary())
        .with("writes/batch", 2.0 * transactions as f64 / batches.max(1) as f64))
}

impl Group {
    /// Adds `data` to the next batch and waits until it is synced.
    fn write(&self, data: Vec<u8>, ticket: &Arc<Ticket>) -> anyhow::Result<()> {
        let mut state = self.state.lock();
        if let Some(reason) = &state.failed {
            return Err(anyhow!("append: {reason}"));
        }
        state.waiting.push((data, Arc::clone(ticket)));
        let enough = state.waiting.len() >= state.wake_at;
        drop(state);
        if enough {
            self.arrived.notify_one();
        }
        ticket.wait()
    }

    /// Call this when a writer ends.
    fn leave(&self) {
        self.state.lock().writers -= 1;
        self.arrived.notify_one();
    }

    /// Waits for the next batch: `size` writes, or one of each running writer if they are fewer.
    /// Empty after the last writer has ended.
    fn take(&self, size: usize) -> Vec<(Vec<u8>, Arc<Ticket>)> {
        let mut state = self.state.lock();
        loop {
            let wanted = size.min(state.writers).max(1);
            if state.waiting.len() >= wanted || state.writers == 0 {
                return std::mem::take(&mut state.waiting);
            }
            state.wake_at = wanted;
            self.arrived.wait(&mut state);
        }
    }

    /// Refuses all waiting and later writes.
    fn fail(&self, reason: &str) {
        let mut state = self.state.lock();
        state.failed = Some(reason.to_owned());
        for (_, ticket) in state.waiting.drain(..) {
            ticket.complete(Err(reason.to_owned()));
        }
    }
}

/// Appends batches until the last writer has ended. Returns the number of batches.
fn append(group: &Group, log: &mut Log, size: usize) -> anyhow::Result<u64> {
    let mut batches = 0;
    let mut joined = Vec::new();
    loop {
        let batch = group.take(size);
        if batch.is_empty() {
            return Ok(batches);
        }
        batches += 1;
        joined.clear();
        for (data, _) in &batch {
            joined.extend_from_slice(data);
        }
        let outcome = log.append(&joined);
        let result = outcome.as_ref().map(|_| ()).map_err(|error| format!("{error:#}"));
        for (_, ticket) in batch {
            ticket.complete(result.clone());
        }
        if let Err(error) = outcome {
            group.fail(&format!("{error:#}"));
            return Err(error);
        }
    }
}

struct Log {
    file: File,
    context: CCtx<'static>,
    compressed: Vec<u8>,
    length: u64,
    allocated: u64,
}

impl Log {
    fn create(path: &std::path::Path) -> anyhow::Result<Self> {
        let file = OpenOptions::new().create(true).truncate(true).write(true).open(path)?;
        let mut context = CCtx::create();
        for parameter in [CParameter::CompressionLevel(LEVEL), CParameter::ChecksumFlag(true)] {
            context.set_parameter(parameter).map_err(zstd)?;
        }
        Ok(Log { file, context, compressed: Vec::new(), length: 0, allocated: 0 })
    }

    fn append(&mut self, batch: &[u8]) -> anyhow::Result<()> {
        self.compressed.resize(zstd_safe::compress_bound(batch.len()), 0);
        let length = self.context.compress2(&mut self.compressed[..], batch).map_err(zstd)?;
        while self.length + length as u64 > self.allocated {
            fallocate(&self.file, FallocateFlags::KEEP_SIZE, self.allocated, PREALLOCATE)?;
            self.allocated += PREALLOCATE;
        }
        self.file.write_all(&self.compressed[..length])?;
        self.length += length as u64;
        Ok(self.file.sync_data()?)
    }
}

fn zstd(code: usize) -> anyhow::Error {
    anyhow!("zstd: {}", zstd_safe::get_error_name(code))
}

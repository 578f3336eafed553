//! GC of the older half of the records, while writers write.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::ensure;
use binlog_storage::Store;
use binlog_types::CommitTs;

use crate::fill::{run_writers, write_transactions};
use crate::latency::Latencies;
use crate::load::Oracle;
use crate::process::Meter;
use crate::report::Report;
use crate::session::Session;
use crate::store;

/// How long GC may take to free the disk space.
const GC_TIMEOUT: Duration = Duration::from_secs(120);
/// The time between two GC calls.
const PAUSE: Duration = Duration::from_millis(500);
const POLL: Duration = Duration::from_millis(100);
/// GC counts as finished when only this much of the older half is left. One file also holds newer
/// records, and keeps the older ones until it is compacted.
const RESIDUE: u64 = 80 << 20;

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let dir = session.store_dir()?;
    let store = store::open(&dir)?;
    let oracle = Oracle::above(&store);
    let latencies = Latencies::new();
    let started = Instant::now();
    let first = run_writers(session, &store, &oracle, &latencies, write_transactions)?;
    store::wait_for_watermark(&store, oracle.last())?;
    store.flush()?;
    let before = occupied(&dir)?;
    let older = store.expired_file_bytes(oracle.last())?;
    let point = oracle.last();
    let meter = Meter::start(None)?;
    let begun = Instant::now();
    let (freed, second) = std::thread::scope(|scope| {
        let collector = scope.spawn(|| run_gc(&store, &dir, point));
        let second = run_writers(session, &store, &oracle, &latencies, write_transactions);
        (collector.join(), second)
    });
    let (calls, freed) = freed.map_err(|_| anyhow::anyhow!("the GC thread panicked"))??;
    let second = second?;
    store::wait_for_watermark(&store, oracle.last())?;
    store.flush()?;
    let after = occupied(&dir)?;
    let left = store.expired_file_bytes(point)?;
    store.close()?;
    ensure!(before > 0, "nothing was written");
    let usual = latencies.between(started, begun);
    let during = latencies.between(begun, begun + freed);
    let report = Report::new("gc", second.transactions, second.bytes, &meter.usage()?);
    Ok(report
        .with_latency(latencies.summary())
        .with("payload deleted MB", first.bytes as f64 / 1e6)
        .with("files deleted MB", older as f64 / 1e6)
        .with("files left MB", left as f64 / 1e6)
        .with("disk before MB", before as f64 / 1e6)
        .with("disk after MB", after as f64 / 1e6)
        .with("gc call s", calls.as_secs_f64())
        .with("space free after s", freed.as_secs_f64())
        .with("p99 us before", usual.p99 as f64)
        .with("p99 us during", during.p99 as f64)
        .with("max us before", usual.max as f64)
        .with("max us during", during.max as f64)
        .with_note(
            "an op is a transaction written during GC; latencies are of one write; during: from \
             the first GC call until the space is free",
        ))
}

/// Moves the safe point to `point` in ten steps. Returns how long the GC calls took, and after
/// which time the space was free.
fn run_gc(store: &Store, dir: &Path, point: CommitTs) -> anyhow::Result<(Duration, Duration)> {
    const STEPS: u64 = 10;
    let begun = Instant::now();
    let low = store.safe_point().raw().max(store::FIRST_TS);
    let mut calls = Duration::ZERO;
    for step in 1..=STEPS {
        let call = Instant::now();
        store.gc(CommitTs::new(low + (point.raw() - low) * step / STEPS))?;
        calls += call.elapsed();
        std::thread::sleep(PAUSE);
    }
    loop {
        let left = store.expired_file_bytes(point)?;
        if left <= RESIDUE {
            return Ok((calls, begun.elapsed()));
        }
        ensure!(begun.elapsed() < GC_TIMEOUT, "GC did not free {left} bytes in {}", dir.display());
        std::thread::sleep(POLL);
    }
}

/// Bytes of all files in a directory.
fn occupied(dir: &Path) -> anyhow::Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(dir)? {
        // A file may be deleted between the listing and this call.
        bytes += entry?.metadata().map_or(0, |metadata| metadata.len());
    }
    Ok(bytes)
}

//! Writers, while GC deletes all records older than `--retention`.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use binlog_storage::Store;
use binlog_types::CommitTs;

use crate::compression;
use crate::fill::{run_writers, write_transactions};
use crate::latency::Latencies;
use crate::load::Oracle;
use crate::process::Meter;
use crate::report::Report;
use crate::session::Session;
use crate::store;

/// GC runs this often in one retention period.
const RUNS: u32 = 20;

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let retention = session.options.retention;
    let store = store::open_with(&session.store_dir()?, |settings| {
        settings.retention = retention;
        // As a pump does: rewrite files some GC runs after their records have expired.
        settings.tuning.rewrite_after = Some(retention + (3 * retention / RUNS).max(retention / 8));
    })?;
    let oracle = Oracle::above(&store);
    let latencies = Latencies::new();
    let meter = Meter::start(None)?;
    let begun = Instant::now();
    let stop = AtomicBool::new(false);
    let (gc, written) = std::thread::scope(|scope| {
        let collector = scope.spawn(|| run_gc(&store, &oracle, retention, &stop));
        let written = run_writers(session, &store, &oracle, &latencies, write_transactions);
        stop.store(true, Ordering::Relaxed);
        (collector.join(), written)
    });
    let periods = begun.elapsed().as_secs_f64() / retention.as_secs_f64();
    gc.map_err(|_| anyhow::anyhow!("the GC thread panicked"))??;
    let written = written?;
    store::wait_for_watermark(&store, oracle.last())?;
    let rewritten = store::figure(&store, "rocksdb_compact_write_bytes");
    let left = store.expired_file_bytes(oracle.last())?;
    store.close()?;
    let report = Report::new("fillgc", written.transactions, written.bytes, &meter.usage()?);
    Ok(report
        .with_write_amplification(compression::ratio(&session.options)?)
        .with_latency(latencies.summary())
        .with("periods", periods)
        .with("written by compaction/payload", rewritten as f64 / written.bytes.max(1) as f64)
        .with("files left MB", left as f64 / 1e6)
        .with_note(
            "an op is a prewrite and a commit; latencies are of one write; measured until \
             everything is in files",
        ))
}

/// Keeps the safe point `retention` behind the oracle.
fn run_gc(
    store: &Store,
    oracle: &Oracle,
    retention: Duration,
    stop: &AtomicBool,
) -> anyhow::Result<()> {
    let mut history: VecDeque<(Instant, CommitTs)> = VecDeque::new();
    while !stop.load(Ordering::Relaxed) {
        history.push_back((Instant::now(), oracle.last()));
        let mut point = None;
        while history.front().is_some_and(|(at, _)| at.elapsed() >= retention) {
            point = history.pop_front();
        }
        if let Some((_, point)) = point {
            store.gc(point)?;
        }
        std::thread::sleep(retention / RUNS);
    }
    Ok(())
}

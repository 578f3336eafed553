//! A reader that scans all records again and again while writers add new ones.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::fill::{run_writers, write_transactions};
use crate::latency::Latencies;
use crate::load::Oracle;
use crate::process::Meter;
use crate::report::Report;
use crate::session::Session;
use crate::store;

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let store = store::open(&session.store_dir()?)?;
    let oracle = Oracle::above(&store);
    let latencies = Latencies::new();
    let stop = AtomicBool::new(false);
    let meter = Meter::start(None)?;
    let (read, written) = std::thread::scope(|scope| {
        let reader = scope.spawn(|| -> anyhow::Result<(u64, u64)> {
            let mut records = 0;
            let mut bytes = 0;
            // Read at least once: this thread may begin after a short run of the writers.
            loop {
                let (n, b) = store::scan(&store, store::readable(&store))?;
                records += n;
                bytes += b;
                if stop.load(Ordering::Relaxed) {
                    return Ok((records, bytes));
                }
            }
        });
        let written = run_writers(session, &store, &oracle, &latencies, write_transactions);
        stop.store(true, Ordering::Relaxed);
        (reader.join(), written)
    });
    let mut usage = meter.usage()?;
    let (records, bytes) = read.map_err(|_| anyhow::anyhow!("the reader panicked"))??;
    let written = written?;
    store::wait_for_watermark(&store, oracle.last())?;
    store.close()?;
    let seconds = usage.elapsed.as_secs_f64();
    // The written bytes belong to the writers, not to the records read.
    usage.written = 0;
    let report = Report::new("readwhilewriting", records, bytes, &usage);
    Ok(report
        .with_latency(latencies.summary())
        .with("transactions written/s", written.transactions as f64 / seconds)
        .with_note("an op is a record read; latencies are of one write"))
}

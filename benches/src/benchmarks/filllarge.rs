//! Writers of small transactions: first alone, then concurrently with a writer of 100 MB
//! transactions.

use std::sync::Arc;
use std::time::Instant;

use crate::fill::{run_writers, write_transactions};
use crate::latency::Latencies;
use crate::load::{Oracle, commit, prewrite};
use crate::payload::Payloads;
use crate::process::Meter;
use crate::report::Report;
use crate::session::Session;
use crate::store::{self, Waiter};

const LARGE: usize = 100 << 20;
/// Number of large transactions, one after the other.
const LARGE_TRANSACTIONS: u64 = 3;

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let store = store::open(&session.store_dir()?)?;
    let oracle = Oracle::above(&store);
    let latencies = Latencies::new();
    let usual_meter = Meter::start(None)?;
    let started = Instant::now();
    run_writers(session, &store, &oracle, &latencies, write_transactions)?;
    let usual_peak = usual_meter.usage()?.peak;
    let payload = Payloads::new(session.options.payload, session.options.seed, LARGE).payload(1);
    let meter = Meter::start(None)?;
    let begun = Instant::now();
    let (done, written) = std::thread::scope(|scope| {
        let large = scope.spawn(|| {
            let waiter: Arc<Waiter> = Arc::default();
            for _ in 0..LARGE_TRANSACTIONS {
                let start = oracle.next();
                waiter.write(&store, vec![prewrite(start, payload.clone())])?;
                let at = oracle.next();
                waiter.write(&store, vec![commit(start, at)])?;
                store::wait_for_watermark(&store, binlog_types::CommitTs::new(at))?;
            }
            anyhow::Ok(Instant::now())
        });
        let written = run_writers(session, &store, &oracle, &latencies, write_transactions);
        (large.join(), written)
    });
    let done = done.map_err(|_| anyhow::anyhow!("the writer of large transactions panicked"))??;
    let written = written?;
    let usage = meter.usage()?;
    store.close()?;
    let usual = latencies.between(started, begun);
    let during = latencies.between(begun, done);
    let report = Report::new("filllarge", written.transactions, written.bytes, &usage);
    Ok(report
        .with_latency(latencies.summary())
        .with("large s", (done - begun).as_secs_f64() / LARGE_TRANSACTIONS as f64)
        .with("p99 us before", usual.p99 as f64)
        .with("p99 us during", during.p99 as f64)
        .with(
            "extra memory/large transaction",
            (usage.peak.saturating_sub(usual_peak)) as f64 / LARGE as f64,
        )
        .with_note(
            "an op is a small transaction beside the large ones; latencies are of one write of \
             them",
        ))
}

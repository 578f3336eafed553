//! Concurrent writers, shared by all benchmarks that write to a store. Their commits arrive out of
//! order, as TiDB's do.

use std::sync::Arc;
use std::time::Instant;

use binlog_storage::{Store, Write};

use crate::compression;
use crate::latency::{Latencies, Recorder};
use crate::load::{self, Oracle, Quota, commit, prewrite};
use crate::payload::Payloads;
use crate::process::Meter;
use crate::report::Report;
use crate::session::Session;
use crate::store::{self, Waiter};

/// One writer thread.
pub(crate) struct Writer<'a> {
    pub(crate) store: &'a Store,
    pub(crate) oracle: &'a Oracle,
    pub(crate) payloads: Payloads,
    /// From 0.
    pub(crate) number: usize,
    pub(crate) quota: Quota,
    waiter: Arc<Waiter>,
    recorder: Recorder<'a>,
    pub(crate) transactions: u64,
    pub(crate) bytes: u64,
}

impl Writer<'_> {
    /// Writes, waits for the acknowledgement, and records how long that took.
    pub(crate) fn write(&mut self, writes: Vec<Write>) -> anyhow::Result<()> {
        let begun = Instant::now();
        self.waiter.write(self.store, writes)?;
        self.recorder.record_since(begun);
        Ok(())
    }

    /// Starts a transaction. Returns its start_ts and its prewrite.
    pub(crate) fn new_prewrite(&mut self) -> (u64, Write) {
        let start = self.oracle.next();
        let payload = self.payloads.payload(start);
        self.transactions += 1;
        self.bytes += payload.len() as u64;
        (start, prewrite(start, payload))
    }

    /// The commit of a transaction. Call this after its prewrite is acknowledged, as TiDB does.
    pub(crate) fn new_commit(&self, start: u64) -> Write {
        commit(start, self.oracle.next())
    }
}

/// Writes one transaction after the other until the quota is used up.
pub(crate) fn write_transactions(writer: &mut Writer<'_>) -> anyhow::Result<()> {
    while writer.quota.take() {
        let (start, prewrite) = writer.new_prewrite();
        writer.write(vec![prewrite])?;
        let commit = writer.new_commit(start);
        writer.write(vec![commit])?;
    }
    Ok(())
}

/// What all writers wrote.
pub(crate) struct Written {
    pub(crate) transactions: u64,
    pub(crate) bytes: u64,
}

/// Runs `body` in `--threads` writers.
pub(crate) fn run_writers(
    session: &Session,
    store: &Store,
    oracle: &Oracle,
    latencies: &Latencies,
    body: impl Fn(&mut Writer<'_>) -> anyhow::Result<()> + Sync,
) -> anyhow::Result<Written> {
    let options = &session.options;
    let done = load::run_threads(options, |number, quota| {
        let mut writer = Writer {
            store,
            oracle,
            payloads: load::payloads(options, number),
            number,
            quota,
            waiter: Arc::default(),
            recorder: latencies.recorder(),
            transactions: 0,
            bytes: 0,
        };
        body(&mut writer)?;
        Ok((writer.transactions, writer.bytes))
    })?;
    let sum = |(a, b), (c, d)| (a + c, b + d);
    let (transactions, bytes) = done.into_iter().fold((0, 0), sum);
    Ok(Written { transactions, bytes })
}

/// Runs a write-only benchmark. It ends when everything is flushed and the store is closed.
pub(crate) fn fill(
    name: &'static str,
    session: &Session,
    body: impl Fn(&mut Writer<'_>) -> anyhow::Result<()> + Sync,
) -> anyhow::Result<Report> {
    let store = store::open(&session.store_dir()?)?;
    let oracle = Oracle::above(&store);
    let meter = Meter::start(None)?;
    let latencies = Latencies::new();
    let written = run_writers(session, &store, &oracle, &latencies, body)?;
    store::wait_for_watermark(&store, oracle.last())?;
    let batches = store::figure(&store, "batches").max(1) as f64;
    let writes = store::figure(&store, "writes") as f64;
    store.flush()?;
    let share = |figure| store::figure(&store, figure) as f64 / written.bytes.max(1) as f64;
    let parts = [
        ("in the write-ahead log", share("rocksdb_wal_bytes")),
        ("in new files", share("rocksdb_flush_write_bytes")),
        ("in rewritten files", share("rocksdb_compact_write_bytes")),
    ];
    let by_thread = meter.cpu_by_thread()?;
    store.close()?;
    let report = Report::new(name, written.transactions, written.bytes, &meter.usage()?)
        .with_write_amplification(compression::ratio(&session.options)?);
    let report = report.with_latency(latencies.summary()).with("writes/batch", writes / batches);
    let report = parts.into_iter().fold(report, |report, (name, share)| report.with(name, share));
    Ok(report.with_cpu_of_threads(by_thread).with_note(
        "an op is a prewrite and a commit; latencies are of one write; measured until everything \
         is in files",
    ))
}

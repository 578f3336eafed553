//! The drainer's metrics, named as in the Go implementation.

use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::{ChangeKind, Event};
use binlog_cli::RuntimeMetrics;
use binlog_pump_client::ReceiveObserver;
use binlog_sql_client::{NotApplied, StatementKind, StatementObserver};
use binlog_types::{ClockHandle, CommitTs, NodeId};
use prometheus::{
    Encoder as _, Gauge, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter,
    IntCounterVec, Opts, Registry, TextEncoder, exponential_buckets,
};

use crate::Error;

/// The Go implementation's names for its worker queues.
const WORKER_QUEUES: [&str; 10] = [
    "worker_0", "worker_1", "worker_2", "worker_3", "worker_4", "worker_5", "worker_6", "worker_7",
    "worker_8", "worker_9",
];

#[derive(Debug)]
pub(crate) struct Metrics {
    registry: Registry,
    pub(crate) pump_position: GaugeVec,
    pub(crate) errors: IntCounterVec,
    pub(crate) skipped_events: IntCounter,
    ddl_jobs: IntCounter,
    events: IntCounterVec,
    checkpoint: Gauge,
    checkpoint_delay: Histogram,
    pub(crate) apply_duration: Histogram,
    queue_sizes: GaugeVec,
    /// Always 0. The Go implementation counts skipped relay log records here, and its dashboards
    /// expect the metric.
    corrupt_files: IntCounter,
    pumps: Arc<PumpMetrics>,
    queries: Arc<QueryMetrics>,
    pub(crate) runtime: RuntimeMetrics,
}

/// Measures the binlogs that pumps send.
#[derive(Debug)]
struct PumpMetrics {
    binlog_bytes: HistogramVec,
    receive_delay: HistogramVec,
    clock: ClockHandle,
}

impl ReceiveObserver for PumpMetrics {
    fn record_received(&self, pump: &NodeId, commit_ts: CommitTs, bytes: usize) {
        self.binlog_bytes.with_label_values(&[pump.as_str()]).observe(bytes as f64);
        let delay = self.clock.unix_millis().saturating_sub(commit_ts.ts().physical());
        self.receive_delay.with_label_values(&[pump.as_str()]).observe(delay as f64 / 1000.0);
    }
}

/// Measures the statements executed downstream.
#[derive(Debug)]
struct QueryMetrics {
    durations: HistogramVec,
    not_applied: IntCounterVec,
}

impl StatementObserver for QueryMetrics {
    fn statement_finished(&self, kind: StatementKind, duration: Duration) {
        let kind = match kind {
            StatementKind::WriteRows => "exec",
            StatementKind::Commit => "commit",
            StatementKind::UpdateLoopbackMark => "update_mark_table",
        };
        self.durations.with_label_values(&[kind]).observe(duration.as_secs_f64());
    }

    fn change_skipped(&self, change: NotApplied) {
        let kind = match change {
            NotApplied::Ddl => "ddl",
            NotApplied::Row => "row",
        };
        self.not_applied.with_label_values(&[kind]).inc();
    }
}

impl Metrics {
    pub(crate) fn new(clock: ClockHandle) -> Result<Self, Error> {
        let opts =
            |name: &str, help: &str| Opts::new(name, help).namespace("binlog").subsystem("drainer");
        let delay_options = HistogramOpts::from(opts(
            "checkpoint_delay_seconds",
            "seconds from the checkpoint until now, when the checkpoint advances",
        ))
        .buckets(exponential_buckets(0.001, 2.0, 22)?);
        let apply_options = HistogramOpts::from(opts(
            "execute_duration_time",
            "seconds that the downstream takes for a batch",
        ))
        .buckets(exponential_buckets(0.000_05, 2.0, 18)?);
        let histogram_vec = |name: &str, help: &str, label: &str, buckets: Vec<f64>| {
            HistogramVec::new(HistogramOpts::from(opts(name, help)).buckets(buckets), &[label])
        };
        let time_buckets = exponential_buckets(0.000_05, 2.0, 18)?;
        let pumps = PumpMetrics {
            binlog_bytes: histogram_vec(
                "read_binlog_size",
                "bytes of the binlogs received",
                "nodeID",
                exponential_buckets(16.0, 2.0, 25)?,
            )?,
            receive_delay: histogram_vec(
                "binlog_reach_duration_time",
                "seconds from commit_ts until the binlog is received",
                "nodeID",
                time_buckets.clone(),
            )?,
            clock,
        };
        let queries = histogram_vec(
            "query_duration_time",
            "seconds of a statement that writes rows to the downstream",
            "type",
            time_buckets,
        )?;
        for kind in ["exec", "commit"] {
            // Create the series now, so that they exist before the first statement.
            queries.with_label_values(&[kind]);
        }
        let metrics = Metrics {
            registry: Registry::new(),
            pump_position: GaugeVec::new(
                opts(
                    "pump_position",
                    "milliseconds: physical time up to which a pump has been read",
                ),
                &["nodeID"],
            )?,
            errors: IntCounterVec::new(opts("error_count", "errors by type"), &["type"])?,
            skipped_events: IntCounter::with_opts(opts(
                "skipped_total",
                "transactions and DDLs skipped, because of a filter or their kind",
            ))?,
            ddl_jobs: IntCounter::with_opts(opts("ddl_jobs_total", "DDLs applied"))?,
            events: IntCounterVec::new(
                opts("event", "row changes and DDLs applied, checkpoints saved, by type"),
                &["type"],
            )?,
            checkpoint: Gauge::with_opts(opts(
                "checkpoint_tso",
                "milliseconds: physical time of the checkpoint",
            ))?,
            checkpoint_delay: Histogram::with_opts(delay_options)?,
            apply_duration: Histogram::with_opts(apply_options)?,
            queue_sizes: GaugeVec::new(
                opts("queue_size", "batches before the sink (syncer_input), jobs inside (workers)"),
                &["name"],
            )?,
            corrupt_files: IntCounter::with_opts(
                Opts::new("corruption_binlog_count", "damaged binlog files")
                    .namespace("binlog")
                    .subsystem("binlogfile"),
            )?,
            pumps: Arc::new(pumps),
            queries: Arc::new(QueryMetrics {
                durations: queries,
                not_applied: IntCounterVec::new(
                    opts(
                        "left_out_total",
                        "changes not applied, because the downstream does not have what they \
                         change",
                    ),
                    &["type"],
                )?,
            }),
            runtime: RuntimeMetrics::new()?,
        };
        metrics.register()?;
        Ok(metrics)
    }

    fn register(&self) -> Result<(), Error> {
        let collectors: [Box<dyn prometheus::core::Collector>; 15] = [
            Box::new(self.runtime.clone()),
            Box::new(self.pump_position.clone()),
            Box::new(self.errors.clone()),
            Box::new(self.skipped_events.clone()),
            Box::new(self.ddl_jobs.clone()),
            Box::new(self.events.clone()),
            Box::new(self.checkpoint.clone()),
            Box::new(self.checkpoint_delay.clone()),
            Box::new(self.apply_duration.clone()),
            Box::new(self.queue_sizes.clone()),
            Box::new(self.corrupt_files.clone()),
            Box::new(self.pumps.binlog_bytes.clone()),
            Box::new(self.pumps.receive_delay.clone()),
            Box::new(self.queries.durations.clone()),
            Box::new(self.queries.not_applied.clone()),
        ];
        for collector in collectors {
            self.registry.register(collector)?;
        }
        let process = prometheus::process_collector::ProcessCollector::for_self();
        self.registry.register(Box::new(process))?;
        Ok(())
    }

    /// Returns an observer that measures each binlog from a pump.
    pub(crate) fn receive_observer(&self) -> Arc<dyn ReceiveObserver> {
        Arc::<PumpMetrics>::clone(&self.pumps)
    }

    /// Returns an observer that measures each statement executed downstream.
    pub(crate) fn statement_observer(&self) -> Arc<dyn StatementObserver> {
        Arc::<QueryMetrics>::clone(&self.queries)
    }

    /// Reports the number of batches waiting for the sink, and the number of jobs in the sink. The
    /// Go implementation has one queue per worker and reports up to ten. Our workers share one
    /// queue, so its length is split evenly among them.
    pub(crate) fn set_queue_sizes(&self, batches: usize, jobs: usize, workers: usize) {
        self.queue_sizes.with_label_values(&["syncer_input"]).set(batches as f64);
        self.queue_sizes.with_label_values(&["workers"]).set(jobs as f64);
        for (worker, name) in WORKER_QUEUES.iter().enumerate().take(workers) {
            let worker_jobs = jobs / workers + usize::from(worker < jobs % workers);
            self.queue_sizes.with_label_values(&[name]).set(worker_jobs as f64);
        }
    }

    pub(crate) fn count_events(&self, events: &[Event]) {
        let mut inserts = 0;
        let mut updates = 0;
        let mut deletes = 0;
        for event in events {
            match event {
                Event::Transaction(txn) => {
                    for change in &txn.changes {
                        match change.kind {
                            ChangeKind::Insert(_) => inserts += 1,
                            ChangeKind::Update { .. } => updates += 1,
                            ChangeKind::Delete(_) => deletes += 1,
                        }
                    }
                }
                // An early index drop is not a DDL of the stream.
                Event::Ddl(ddl) if ddl.early_index_drop => {}
                Event::Ddl(_) => {
                    self.ddl_jobs.inc();
                    self.events.with_label_values(&["DDL"]).inc();
                }
            }
        }
        for (name, count) in [("Insert", inserts), ("Update", updates), ("Delete", deletes)] {
            self.events.with_label_values(&[name]).inc_by(count);
        }
    }

    pub(crate) fn checkpoint_saved(&self, ts: CommitTs, now_millis: u64) {
        let physical = ts.ts().physical();
        self.checkpoint.set(physical as f64);
        self.checkpoint_delay.observe(now_millis.saturating_sub(physical) as f64 / 1000.0);
        self.events.with_label_values(&["savepoint"]).inc();
    }

    /// All metrics in Prometheus' text format.
    pub(crate) fn text(&self) -> String {
        let mut out = Vec::new();
        match TextEncoder::new().encode(&self.registry.gather(), &mut out) {
            Ok(()) => binlog_cli::with_go_bucket_bounds(&String::from_utf8_lossy(&out)),
            Err(error) => format!("# {error}\n"),
        }
    }
}

#[cfg(test)]
mod tests {
    use binlog_types::SystemClock;

    use super::*;

    #[test]
    fn queues_are_shown_as_dashboards_ask_for_them() {
        let metrics = Metrics::new(SystemClock::handle()).unwrap();
        metrics.set_queue_sizes(3, 35, 16);
        let text = metrics.text();
        for (name, value) in [
            ("syncer_input", 3),
            ("workers", 35),
            ("worker_0", 3),
            ("worker_2", 3),
            ("worker_3", 2),
            ("worker_9", 2),
        ] {
            let line = format!("binlog_drainer_queue_size{{name=\"{name}\"}} {value}\n");
            assert!(text.contains(&line), "{line}: {text}");
        }
        assert!(
            !text.contains("worker_10")
                && text.contains("binlog_binlogfile_corruption_binlog_count 0\n"),
            "{text}"
        );
        metrics.set_queue_sizes(0, 1, 1);
        assert!(metrics.text().contains("name=\"worker_0\"} 1\n"));
    }
}

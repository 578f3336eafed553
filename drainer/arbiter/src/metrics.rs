//! The arbiter's metrics. They have the same names as in the Go implementation.

use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::{ChangeKind, Event};
use binlog_cli::RuntimeMetrics;
use binlog_sql_client::{NotApplied, StatementKind, StatementObserver};
use binlog_types::{ClockHandle, CommitTs};
use prometheus::core::Collector;
use prometheus::process_collector::ProcessCollector;
use prometheus::{
    Gauge, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounterVec, Opts, Registry,
    TextEncoder, exponential_buckets,
};

#[derive(Debug)]
pub(crate) struct Metrics {
    registry: Registry,
    clock: ClockHandle,
    checkpoint: Gauge,
    events: IntCounterVec,
    queries: HistogramVec,
    queue_sizes: GaugeVec,
    latency: Histogram,
    pub(crate) runtime: RuntimeMetrics,
}

/// The numbers of row changes and transactions in a submission.
#[derive(Default)]
pub(crate) struct Tally {
    inserts: u64,
    updates: u64,
    deletes: u64,
    /// The commit_ts of each transaction that ends in the events.
    commits: Vec<CommitTs>,
}

impl Tally {
    pub(crate) fn of(events: &[Event]) -> Self {
        let mut tally = Tally::default();
        for event in events {
            let Event::Transaction(txn) = event else { continue };
            if txn.chunk.through.is_none() {
                tally.commits.push(txn.commit_ts);
            }
            for change in &txn.changes {
                match change.kind {
                    ChangeKind::Insert(_) => tally.inserts += 1,
                    ChangeKind::Update { .. } => tally.updates += 1,
                    ChangeKind::Delete(_) => tally.deletes += 1,
                }
            }
        }
        tally
    }
}

impl Metrics {
    pub(crate) fn new(clock: ClockHandle) -> Result<Self, prometheus::Error> {
        let opts =
            |name: &str, help: &str| Opts::new(name, help).namespace("binlog").subsystem("arbiter");
        let histogram_opts = |name: &str, help: &str, count: usize| {
            exponential_buckets(0.000_05, 2.0, count)
                .map(|bounds| HistogramOpts::from(opts(name, help)).buckets(bounds))
        };
        let metrics = Metrics {
            registry: Registry::new(),
            clock,
            checkpoint: Gauge::with_opts(opts(
                "checkpoint_tso",
                "milliseconds: physical time of the checkpoint",
            ))?,
            events: IntCounterVec::new(
                opts("event", "row changes, DDLs and messages (Txn) applied"),
                &["type"],
            )?,
            queries: HistogramVec::new(
                histogram_opts(
                    "query_duration_time",
                    "seconds of a statement that writes rows to the downstream",
                    18,
                )?,
                &["type"],
            )?,
            queue_sizes: GaugeVec::new(
                opts(
                    "queue_size",
                    "batches before the sink (kafka_reader), jobs inside (loader_input)",
                ),
                &["name"],
            )?,
            latency: Histogram::with_opts(histogram_opts(
                "txn_latency_seconds",
                "seconds from commit_ts until a message is applied",
                20,
            )?)?,
            runtime: RuntimeMetrics::new()?,
        };
        let collectors: [Box<dyn Collector>; 7] = [
            Box::new(metrics.checkpoint.clone()),
            Box::new(metrics.events.clone()),
            Box::new(metrics.queries.clone()),
            Box::new(metrics.queue_sizes.clone()),
            Box::new(metrics.latency.clone()),
            Box::new(metrics.runtime.clone()),
            Box::new(ProcessCollector::for_self()),
        ];
        collectors.into_iter().try_for_each(|collector| metrics.registry.register(collector))?;
        // Create the series now, so that they exist before the first message.
        metrics.count(&Tally::default());
        metrics.events.with_label_values(&["DDL"]);
        metrics.queries.with_label_values(&["exec"]);
        metrics.queries.with_label_values(&["commit"]);
        metrics.set_queue_sizes(0, 0);
        Ok(metrics)
    }

    pub(crate) fn statement_observer(self: &Arc<Self>) -> Arc<dyn StatementObserver> {
        Arc::<Self>::clone(self)
    }

    pub(crate) fn set_queue_sizes(&self, batches: usize, jobs: usize) {
        self.queue_sizes.with_label_values(&["kafka_reader"]).set(batches as f64);
        self.queue_sizes.with_label_values(&["loader_input"]).set(jobs as f64);
    }

    pub(crate) fn set_checkpoint(&self, commit_ts: CommitTs) {
        self.checkpoint.set(commit_ts.ts().physical() as f64);
    }

    pub(crate) fn count(&self, Tally { inserts, updates, deletes, commits }: &Tally) {
        let counts = [
            ("Insert", *inserts),
            ("Update", *updates),
            ("Delete", *deletes),
            ("Txn", commits.len() as u64),
        ];
        for (kind, count) in counts {
            self.events.with_label_values(&[kind]).inc_by(count);
        }
        let now_millis = self.clock.unix_millis();
        for commit_ts in commits {
            self.latency
                .observe(now_millis.saturating_sub(commit_ts.ts().physical()) as f64 / 1000.0);
        }
    }

    /// Counts a DDL. Also moves the checkpoint gauge, because each DDL saves a checkpoint.
    pub(crate) fn count_ddl(&self, commit_ts: CommitTs) {
        self.events.with_label_values(&["DDL"]).inc();
        self.count(&Tally { commits: vec![commit_ts], ..Tally::default() });
        self.set_checkpoint(commit_ts);
    }

    /// All metrics in Prometheus' text format.
    pub(crate) fn text(&self) -> String {
        match TextEncoder::new().encode_to_string(&self.registry.gather()) {
            Ok(text) => binlog_cli::with_go_bucket_bounds(&text),
            Err(error) => format!("# {error}\n"),
        }
    }
}

impl StatementObserver for Metrics {
    fn statement_finished(&self, kind: StatementKind, duration: Duration) {
        let kind = if kind == StatementKind::Commit { "commit" } else { "exec" };
        self.queries.with_label_values(&[kind]).observe(duration.as_secs_f64());
    }

    /// Does nothing: the sink logs each skipped change, and the arbiter has no metric for them.
    fn change_skipped(&self, _: NotApplied) {}
}

#[cfg(test)]
mod tests {
    use binlog_testkit::{fixtures, missing_metrics};
    use binlog_types::SystemClock;

    use super::*;

    #[tokio::test]
    async fn no_metric_of_the_original_is_missing() {
        let original =
            std::fs::read_to_string(fixtures::testdata_dir().join("surface/arbiter-metrics.txt"))
                .unwrap();
        let metrics = Metrics::new(SystemClock::handle()).unwrap();
        metrics.runtime.add_runtime(tokio::runtime::Handle::current());
        assert_eq!(missing_metrics(&original, &metrics.text()), [""; 0]);
    }
}

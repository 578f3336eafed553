//! The pump's metrics, named as in the Go implementation. The store's own metrics are exported as
//! `binlog_pump_storage_*`.

use binlog_cli::{RuntimeMetrics, with_go_bucket_bounds};
use binlog_storage::{BatchObserver, BatchReport, Store};
use binlog_types::CommitTs;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{
    CounterVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge,
    IntGaugeVec, Opts, Registry, TextEncoder, exponential_buckets,
};

use crate::reporting::task_metrics::TaskMetrics;
use crate::serving::budget::Budget;

const ACCIDENT_LABELS: [&str; 6] =
    ["cluster_id", "node_id", "table", "accident", "commit_ts", "command"];

/// All metrics. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Metrics {
    registry: Registry,
    pub(crate) write_succeeded: Histogram,
    pub(crate) write_failed: Histogram,
    pub(crate) rpc_duration: HistogramVec,
    pub(crate) failed_binlogs: IntCounter,
    pub(crate) purged_for_drainer: IntCounterVec,
    pub(crate) write_size: Histogram,
    pub(crate) gc_target_ts: IntGauge,
    pub(crate) done_gc_ts: IntGauge,
    pub(crate) deleted_records: IntCounter,
    pub(crate) hold_end: IntGauge,
    pub(crate) accidents: IntGaugeVec,
    pub(crate) incidents: IntGaugeVec,
    pub(crate) saved_bytes: IntGauge,
    pub(crate) last_unsaved: IntGauge,
    pub(crate) last_eviction: IntGauge,
    pub(crate) archive_lag: IntGauge,
    pub(crate) archive_errors: IntCounter,
    pub(crate) reader_seconds: CounterVec,
    pub(crate) max_commit_ts: IntGauge,
    pub(crate) storage_size: IntGaugeVec,
    pub(crate) tikv_queries: IntCounter,
    pub(crate) store_errors: IntCounterVec,
    pub(crate) write_duration: Histogram,
    batch_histograms: BatchHistograms,
    pub(crate) runtime: RuntimeMetrics,
    pub(crate) tasks: TaskMetrics,
}

/// Metrics of the store's group commits. The Go implementation times three separate steps; we have
/// only one, and report its duration under all three labels.
#[derive(Clone, Debug)]
struct BatchHistograms {
    size: Histogram,
    durations: [Histogram; 3],
}

impl Metrics {
    pub(crate) fn new() -> Result<Self, prometheus::Error> {
        let registry = Registry::new();
        let counter = |name: &str, help: &str| IntCounter::with_opts(Opts::new(name, help));
        let gauge = |name: &str, help: &str| IntGauge::with_opts(Opts::new(name, help));
        let histograms = |name: &str, help: &str, start: f64, count: usize, labels: &[&str]| {
            HistogramVec::new(
                HistogramOpts::new(name, help).buckets(exponential_buckets(start, 2.0, count)?),
                labels,
            )
        };
        let rpc_duration = histograms(
            "binlog_pump_rpc_duration_seconds",
            "Bucketed histogram of processing time (s) of rpc queries.",
            0.000_05,
            18,
            &["method", "label"],
        )?;
        let sizes = histograms(
            "binlog_pump_storage_write_binlog_size",
            "write binlog size",
            16.0,
            25,
            &["type"],
        )?;
        let durations = histograms(
            "binlog_pump_storage_write_binlog_duration_time",
            "Bucketed histogram of write time (s) of  binlog.",
            0.000_05,
            20,
            &["type"],
        )?;
        let metrics = Metrics {
            write_succeeded: rpc_duration.with_label_values(&["WriteBinlog", "succ"]),
            write_failed: rpc_duration.with_label_values(&["WriteBinlog", "fail"]),
            failed_binlogs: counter("binlog_pump_loss_binlog_count", "Total loss binlog count")?,
            purged_for_drainer: IntCounterVec::new(
                Opts::new(
                    "binlog_pump_detected_drainer_binlog_purge_count",
                    "binlog purge count of drainer",
                ),
                &["id"],
            )?,
            write_size: sizes.with_label_values(&["single"]),
            gc_target_ts: gauge("binlog_pump_storage_gc_ts", "gc ts of storage")?,
            done_gc_ts: gauge(
                "binlog_pump_storage_done_gc_ts",
                "the metadata and vlog after this gc ts has been collected",
            )?,
            deleted_records: counter("binlog_pump_storage_deleted_kv_total", "deleted kv number")?,
            hold_end: gauge(
                "binlog_pump_hold_end_timestamp_seconds",
                "When the hold ends that keeps GC from deleting binlogs, in seconds since 1970. 0: \
                 there is none.",
            )?,
            accidents: IntGaugeVec::new(
                Opts::new(
                    "binlog_pump_accident_timestamp_seconds",
                    "When each accident of the last hour committed, unless it was undone.",
                ),
                &ACCIDENT_LABELS,
            )?,
            incidents: IntGaugeVec::new(
                Opts::new(
                    "binlog_pump_incident_timestamp_seconds",
                    "When each loop or migration of the last hour began that has no accident.",
                ),
                &ACCIDENT_LABELS,
            )?,
            saved_bytes: gauge("binlog_pump_saved_bytes", "The size of the saved copies.")?,
            last_unsaved: gauge(
                "binlog_pump_unsaved_timestamp_seconds",
                "When the pump last gave up a copy, or now if it cannot save any. 0: never.",
            )?,
            last_eviction: gauge(
                "binlog_pump_eviction_timestamp_seconds",
                "When the pump last evicted a saved copy. 0: never.",
            )?,
            archive_lag: gauge(
                "binlog_pump_archive_lag_seconds",
                "How far the archive is behind the watermark. 0 without an archive.",
            )?,
            archive_errors: counter(
                "binlog_pump_archive_errors_total",
                "How many uploads to the archive have failed.",
            )?,
            reader_seconds: CounterVec::new(
                Opts::new(
                    "binlog_pump_reader_seconds_total",
                    "How long the scans and pulls that are behind have run, waited for a processor, \
                     or rested for the writes.",
                ),
                &["state"],
            )?,
            max_commit_ts: gauge("binlog_pump_storage_max_commit_ts", "max commit ts of storage")?,
            storage_size: IntGaugeVec::new(
                Opts::new("binlog_pump_storage_storage_size_bytes", "storage size info"),
                &["type"],
            )?,
            tikv_queries: counter(
                "binlog_pump_storage_query_tikv_count",
                "Total count that queried tikv.",
            )?,
            store_errors: IntCounterVec::new(
                Opts::new("binlog_pump_storage_error_count", "Total count of error in storage"),
                &["type"],
            )?,
            write_duration: durations.with_label_values(&["single"]),
            batch_histograms: BatchHistograms {
                size: sizes.with_label_values(&["batch"]),
                durations: ["batch", "to_disk", "fsync"]
                    .map(|kind| durations.with_label_values(&[kind])),
            },
            runtime: RuntimeMetrics::new()?,
            tasks: TaskMetrics::register(&registry)?,
            rpc_duration,
            registry,
        };
        // We have no slow chaser, but the Go implementation's dashboards expect these metrics. The
        // "drainer" in the second name is a mistake inherited from it.
        let chaser_steps = IntCounterVec::new(
            Opts::new(
                "binlog_pump_storage_slow_chaser_count",
                "How many times the slow chaser took each step.",
            ),
            &["type"],
        )?;
        let chaser_time = Histogram::with_opts(
            HistogramOpts::new(
                "binlog_drainer_slow_chaser_catchup_time_seconds",
                "How long the catch up step takes to run.",
            )
            .buckets(exponential_buckets(0.001, 2.0, 22)?),
        )?;
        let all: [Box<dyn Collector>; 24] = [
            Box::new(metrics.reader_seconds.clone()),
            Box::new(metrics.saved_bytes.clone()),
            Box::new(metrics.last_unsaved.clone()),
            Box::new(metrics.last_eviction.clone()),
            Box::new(metrics.incidents.clone()),
            Box::new(metrics.accidents.clone()),
            Box::new(metrics.archive_lag.clone()),
            Box::new(metrics.archive_errors.clone()),
            Box::new(metrics.deleted_records.clone()),
            Box::new(chaser_steps),
            Box::new(chaser_time),
            Box::new(metrics.runtime.clone()),
            Box::new(metrics.rpc_duration.clone()),
            Box::new(metrics.failed_binlogs.clone()),
            Box::new(metrics.purged_for_drainer.clone()),
            Box::new(sizes),
            Box::new(durations),
            Box::new(metrics.gc_target_ts.clone()),
            Box::new(metrics.done_gc_ts.clone()),
            Box::new(metrics.hold_end.clone()),
            Box::new(metrics.max_commit_ts.clone()),
            Box::new(metrics.storage_size.clone()),
            Box::new(metrics.tikv_queries.clone()),
            Box::new(metrics.store_errors.clone()),
        ];
        for collector in all {
            metrics.registry.register(collector)?;
        }
        metrics
            .registry
            .register(Box::new(prometheus::process_collector::ProcessCollector::for_self()))?;
        Ok(metrics)
    }

    /// Returns an observer that records each batch of the store in the metrics.
    pub(crate) fn batch_observer(&self) -> BatchObserver {
        let batch_histograms = self.batch_histograms.clone();
        BatchObserver::new(move |BatchReport { bytes, duration }| {
            batch_histograms.size.observe(bytes as f64);
            for histogram in &batch_histograms.durations {
                histogram.observe(duration.as_secs_f64());
            }
        })
    }

    /// Registers the store's own metrics and the memory used by requests. They are collected at
    /// each scrape.
    pub(crate) fn register_store(
        &self,
        store: Store,
        budget: Budget,
    ) -> Result<(), prometheus::Error> {
        let max_commit_ts = self.max_commit_ts.clone();
        self.registry.register(Box::new(StoreMetrics { store, budget, max_commit_ts }))
    }

    /// All metrics in Prometheus' text format.
    pub(crate) fn to_text(&self) -> Result<String, prometheus::Error> {
        Ok(with_go_bucket_bounds(&TextEncoder::new().encode_to_string(&self.registry.gather())?))
    }
}

/// Converts a timestamp to milliseconds for a gauge, as the Go implementation does.
pub(crate) fn as_gauge(ts: CommitTs) -> i64 {
    i64::try_from(ts.ts().physical()).unwrap_or(i64::MAX)
}

/// Reads the store's metrics and the memory of requests at each scrape.
#[derive(Debug)]
struct StoreMetrics {
    store: Store,
    budget: Budget,
    max_commit_ts: IntGauge,
}

impl Collector for StoreMetrics {
    fn desc(&self) -> Vec<&Desc> {
        Vec::new()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.max_commit_ts.set(as_gauge(self.store.watermark()));
        let counters = self.store.counters();
        let mut gauges = self.store.metrics();
        gauges.retain(|(name, _)| !counters.iter().any(|(counter, _)| counter == name));
        // The gauge inherited from the Go implementation already has this name, and a Pushgateway
        // rejects duplicate series.
        gauges.retain(|(name, _)| name != "max_commit_ts");
        gauges.push(("queued_bytes".to_owned(), self.budget.reserved_bytes()));
        let mut families = Vec::new();
        for (name, value) in counters {
            if let Ok(counter) = IntCounter::with_opts(store_metric_opts(&name)) {
                counter.inc_by(value);
                families.extend(counter.collect());
            }
        }
        for (name, value) in gauges {
            if let Ok(gauge) = IntGauge::with_opts(store_metric_opts(&name)) {
                gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
                families.extend(gauge.collect());
            }
        }
        families
    }
}

fn store_metric_opts(name: &str) -> Opts {
    let name: String =
        name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();
    Opts::new(format!("binlog_pump_storage_{name}"), "a metric of the pump's store")
}

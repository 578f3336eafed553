//! Reports memory and thread statistics under Go's metric names, so that dashboards for the Go
//! implementation keep working.
//!
//! Metrics with no equivalent in Rust, such as the garbage collector's metrics, are always 0.

use std::fs;
use std::sync::Arc;

use parking_lot::Mutex;
use prometheus::core::{Collector, Desc};
use prometheus::proto::{Metric, MetricFamily, MetricType, Quantile, Summary};
use prometheus::{Counter, Gauge, GaugeVec, Opts};
use tikv_jemalloc_ctl::{Access, AsName as _, Mib, epoch, stats};
use tokio::runtime::Handle;

use crate::version::build_info;

/// jemalloc's pseudo arena index for statistics summed over all arenas.
const ALL_ARENAS: usize = 4096;

/// Names and help texts of the metrics that are always 0.
const GO_ONLY_METRICS: [(&str, &str); 10] = [
    ("go_memstats_buck_hash_sys_bytes", "Number of bytes used by the profiling bucket hash table."),
    ("go_memstats_gc_sys_bytes", "Number of bytes used for garbage collection system metadata."),
    (
        "go_memstats_last_gc_time_seconds",
        "Number of seconds since 1970 of last garbage collection.",
    ),
    ("go_memstats_mcache_inuse_bytes", "Number of bytes in use by mcache structures."),
    (
        "go_memstats_mcache_sys_bytes",
        "Number of bytes used for mcache structures obtained from system.",
    ),
    ("go_memstats_mspan_inuse_bytes", "Number of bytes in use by mspan structures."),
    (
        "go_memstats_mspan_sys_bytes",
        "Number of bytes used for mspan structures obtained from system.",
    ),
    (
        "go_memstats_next_gc_bytes",
        "Number of heap bytes when next garbage collection will take place.",
    ),
    ("go_memstats_stack_inuse_bytes", "Number of bytes of the heap in use by stacks."),
    ("go_memstats_stack_sys_bytes", "Number of bytes of the heap obtained from system for stacks."),
];

/// Counts the tasks of runtimes, and reads the allocator's statistics. Cheap to clone.
#[derive(Clone, Debug)]
pub struct RuntimeMetrics {
    runtimes: Arc<Mutex<Vec<Handle>>>,
    tasks: Gauge,
}

impl RuntimeMetrics {
    /// Creates the metrics. Add runtimes with [`RuntimeMetrics::add_runtime`].
    pub fn new() -> Result<Self, prometheus::Error> {
        let tasks = Opts::new("go_goroutines", "Number of tasks that currently exist.");
        Ok(RuntimeMetrics { runtimes: Arc::default(), tasks: Gauge::with_opts(tasks)? })
    }

    /// Includes the tasks of `runtime` in `go_goroutines`.
    pub fn add_runtime(&self, runtime: Handle) {
        self.runtimes.lock().push(runtime);
    }

    fn alive_tasks(&self) -> usize {
        self.runtimes.lock().iter().map(|runtime| runtime.metrics().num_alive_tasks()).sum()
    }
}

impl Collector for RuntimeMetrics {
    fn desc(&self) -> Vec<&Desc> {
        // The registry identifies the collector by this one metric.
        self.tasks.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.tasks.set(self.alive_tasks() as f64);
        let mut families = self.tasks.collect();
        let mut gauge = |name: &str, help: &str, value: f64| {
            if let Ok(gauge) = Gauge::with_opts(Opts::new(name, help)) {
                gauge.set(value);
                families.extend(gauge.collect());
            }
        };
        gauge("go_threads", "Number of OS threads.", thread_count() as f64);
        // jemalloc updates its statistics only on request.
        let _ = epoch::advance();
        let as_gauge = |read: Result<usize, tikv_jemalloc_ctl::Error>| read.unwrap_or(0) as f64;
        let allocated = as_gauge(stats::allocated::read());
        let active = as_gauge(stats::active::read());
        let resident = as_gauge(stats::resident::read());
        let mapped = as_gauge(stats::mapped::read());
        let retained = as_gauge(stats::retained::read());
        let totals = AllocationTotals::read().unwrap_or_default();
        gauge("go_memstats_alloc_bytes", "Number of bytes allocated and still in use.", allocated);
        gauge(
            "go_memstats_heap_alloc_bytes",
            "Number of heap bytes allocated and still in use.",
            allocated,
        );
        gauge("go_memstats_heap_inuse_bytes", "Number of heap bytes that are in use.", active);
        let idle = (mapped - active).max(0.0);
        gauge("go_memstats_heap_idle_bytes", "Number of heap bytes waiting to be used.", idle);
        gauge("go_memstats_heap_released_bytes", "Number of heap bytes released to OS.", retained);
        gauge("go_memstats_heap_sys_bytes", "Number of heap bytes obtained from system.", mapped);
        gauge("go_memstats_sys_bytes", "Number of bytes obtained from system.", resident);
        let live = totals.allocations.saturating_sub(totals.frees);
        gauge("go_memstats_heap_objects", "Number of allocated objects.", live as f64);
        gauge(
            "go_memstats_other_sys_bytes",
            "Number of bytes used for other system allocations.",
            as_gauge(stats::metadata::read()),
        );
        gauge(
            "process_virtual_memory_max_bytes",
            "Maximum amount of virtual memory available in bytes.",
            virtual_memory_limit(),
        );
        for (name, help) in GO_ONLY_METRICS {
            gauge(name, help, 0.0);
        }
        let mut counter = |name: &str, help: &str, value: u64| {
            if let Ok(counter) = Counter::with_opts(Opts::new(name, help)) {
                counter.inc_by(value as f64);
                families.extend(counter.collect());
            }
        };
        counter("go_memstats_lookups_total", "Total number of pointer lookups.", 0);
        counter("go_memstats_mallocs_total", "Total number of mallocs.", totals.allocations);
        counter("go_memstats_frees_total", "Total number of frees.", totals.frees);
        let bytes = totals.bytes;
        counter(
            "go_memstats_alloc_bytes_total",
            "Total number of bytes allocated, even if freed.",
            bytes,
        );
        families.push(gc_summary());
        let rust = concat!("rust", env!("CARGO_PKG_RUST_VERSION"));
        for (name, help, version) in [
            ("go_info", "Information about the environment; this program is not in Go.", rust),
            ("binlog_build_info", "The version of this program.", build_info().release),
        ] {
            if let Ok(info) = GaugeVec::new(Opts::new(name, help), &["version"]) {
                info.with_label_values(&[version]).set(1.0);
                families.extend(info.collect());
            }
        }
        families
    }
}

/// The allocator's counters since the start of the process.
#[derive(Debug, Default)]
struct AllocationTotals {
    allocations: u64,
    frees: u64,
    bytes: u64,
}

impl AllocationTotals {
    fn read() -> Result<Self, tikv_jemalloc_ctl::Error> {
        let mut totals = AllocationTotals::default();
        let small_classes: u32 = "arenas.nbins\0".name().read()?;
        let size_name = "arenas.bin.0.size\0".name().mib()?;
        let counter_names = ["stats.arenas.0.bins.0.nmalloc\0", "stats.arenas.0.bins.0.ndalloc\0"];
        totals.add_size_classes(small_classes, size_name, counter_names)?;
        let large_classes: u32 = "arenas.nlextents\0".name().read()?;
        let size_name = "arenas.lextent.0.size\0".name().mib()?;
        let counter_names =
            ["stats.arenas.0.lextents.0.nmalloc\0", "stats.arenas.0.lextents.0.ndalloc\0"];
        totals.add_size_classes(large_classes, size_name, counter_names)?;
        Ok(totals)
    }

    /// Adds the counters of the first `classes` size classes. The class index is the third
    /// component of `size_name`, and the fifth component of each of `counter_names`.
    fn add_size_classes(
        &mut self,
        classes: u32,
        mut size_name: Mib<[usize; 4]>,
        counter_names: [&str; 2],
    ) -> Result<(), tikv_jemalloc_ctl::Error> {
        let mut allocations: Mib<[usize; 6]> = counter_names[0].name().mib()?;
        let mut frees: Mib<[usize; 6]> = counter_names[1].name().mib()?;
        allocations[2] = ALL_ARENAS;
        frees[2] = ALL_ARENAS;
        for class in 0..classes as usize {
            size_name[2] = class;
            allocations[4] = class;
            frees[4] = class;
            let size: usize = size_name.read()?;
            let allocated: u64 = allocations.read()?;
            let freed: u64 = frees.read()?;
            self.allocations += allocated;
            self.frees += freed;
            self.bytes = self.bytes.saturating_add(allocated.saturating_mul(size as u64));
        }
        Ok(())
    }
}

/// An empty `go_gc_duration_seconds` summary, as Go reports it before its first collection.
fn gc_summary() -> MetricFamily {
    let quantile = |rank| {
        let mut quantile = Quantile::default();
        quantile.set_quantile(rank);
        quantile
    };
    let mut summary = Summary::default();
    summary.set_quantile([0.0, 0.25, 0.5, 0.75, 1.0].map(quantile).to_vec());
    let mut metric = Metric::default();
    metric.set_summary(summary);
    let mut family = MetricFamily::default();
    family.set_name("go_gc_duration_seconds".to_owned());
    family.set_help("A summary of the pause duration of garbage collection cycles.".to_owned());
    family.set_field_type(MetricType::SUMMARY);
    family.set_metric(vec![metric]);
    family
}

fn thread_count() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("Threads:"));
    line.and_then(|count| count.trim().parse().ok()).unwrap_or(0)
}

/// The address space limit in bytes; `u64::MAX` if unlimited, as in Go.
fn virtual_memory_limit() -> f64 {
    rustix::process::getrlimit(rustix::process::Resource::As).current.unwrap_or(u64::MAX) as f64
}

//! The state of the pump, second by second.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result};
use binlog_types::Ts;

use super::phases::{MINUTES, RunClock};
use super::site::{Position, Site, files_in};
use super::traffic::Traffic;

/// Values that the pump does not report are NaN.
pub(super) struct Sample {
    pub(super) minute: f64,
    pub(super) memory_bytes: f64,
    /// The data directory, without the write-ahead log.
    pub(super) disk_bytes: f64,
    pub(super) wal_bytes: f64,
    pub(super) written_transactions: f64,
    /// The compressed size of a record in the files of `log`.
    pub(super) bytes_per_record: f64,
    /// In seconds. It grows during a stall, and shrinks while the backlog is copied.
    pub(super) watermark_lag: f64,
    /// Seconds behind the writes, for each of [`FOLLOWERS`].
    pub(super) lags: [f64; 4],
}

pub(super) const FOLLOWERS: [&str; 4] = ["reader", "watcher", "archive", "index"];

pub(super) fn collect(
    site: &Site,
    traffic: &Traffic,
    reader: &Position,
    clock: RunClock,
    end: &AtomicU64,
) -> Result<Vec<Sample>> {
    let port = site.target.addr.rsplit(':').next().context("no port")?.parse()?;
    let mut samples = Vec::new();
    while clock.now() < MINUTES && end.load(Ordering::Relaxed) > 0 {
        let metrics = binlog_testkit::http::fetch(port, "GET", "/metrics")?;
        let metric = |name: &str| {
            let mut values =
                metrics.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
            values.next().and_then(|text| text.parse().ok()).unwrap_or(f64::NAN)
        };
        let files = site.own.as_ref().map(|own| files_in(&own.dir.join("data")));
        let bytes = |is_wal: bool| {
            let Some(files) = &files else { return f64::NAN };
            let some = files
                .iter()
                .filter(|(path, _)| path.extension().is_some_and(|end| end == "log") == is_wal);
            some.map(|(_, bytes)| *bytes as f64).sum()
        };
        let seconds = |ts: u64| Ts::new(ts).physical() as f64 / 1000.0;
        let stalled = metric("binlog_pump_storage_watermark_lag_ms") / 1000.0;
        samples.push(Sample {
            minute: clock.now(),
            memory_bytes: metric("process_resident_memory_bytes"),
            disk_bytes: bytes(false),
            wal_bytes: bytes(true),
            written_transactions: traffic.transactions.load(Ordering::Relaxed) as f64,
            bytes_per_record: match metric("binlog_pump_storage_safe_point") {
                0.0 => {
                    metric("binlog_pump_storage_log_file_bytes")
                        / metric("binlog_pump_storage_covered_records")
                }
                _ => f64::NAN,
            },
            watermark_lag: stalled,
            lags: [
                seconds(traffic.oracle.next()) - seconds(reader.commit_ts.load(Ordering::Relaxed)),
                stalled + metric("binlog_pump_task_lag_seconds{task=\"watcher\"}"),
                stalled + metric("binlog_pump_archive_lag_seconds"),
                stalled + metric("binlog_pump_task_lag_seconds{task=\"indexer\"}"),
            ],
        });
        std::thread::sleep(clock.minute.min(Duration::from_secs(1)));
    }
    Ok(samples)
}

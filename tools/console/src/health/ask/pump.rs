//! Queries a pump of this or the Go implementation.

use std::time::Duration;

use binlog_cluster::{NodeState, NodeStatus};
use binlog_pump_client::{ConnectOptions, PumpClient};
use binlog_types::{ClusterId, CommitTs, Gap, Ts};

use super::server::{Asker, read_metrics};
use crate::health::failure::Failure;
use crate::health::http::Reply;
use crate::health::metrics::Metrics;
use crate::health::state::{Disk, Pump, Server};

/// The shortest history from which the growth of a store can be estimated.
const MIN_SPAN: Duration = Duration::from_secs(600);
/// If the history exceeds the retention by more than this, something blocks GC, which runs hourly.
const GC_DELAY: Duration = Duration::from_secs(7200);

pub(super) async fn ask(asker: &Asker, entry: &NodeStatus) -> Server<Pump> {
    let ask_more = |reply: Reply| async move {
        let metrics = read_metrics(&reply)?;
        if metrics.value("binlog_pump_storage_gc_ts").is_none() {
            return Err(Failure::other("the program at this address is not a pump"));
        }
        match entry.owner() {
            None => Ok(original_pump(entry, &metrics)),
            Some(_) => our_pump(asker, entry, &metrics).await,
        }
    };
    asker.ask(&entry.host, "/metrics", ask_more).await
}

fn disk(metrics: &Metrics) -> Option<Disk> {
    let size = |label| metrics.sum("binlog_pump_storage_storage_size_bytes", &[label]);
    let available = size("type=\"available\"")?;
    let capacity = size("type=\"capacity\"")?;
    Some(Disk { available, capacity, ..Disk::default() })
}

/// Describes a pump of the Go implementation, which offers only metrics and a registry entry.
fn original_pump(entry: &NodeStatus, metrics: &Metrics) -> Pump {
    let position = |name| CommitTs::from(Ts::compose(metrics.value(name).unwrap_or(0), 0));
    let writes =
        metrics.sum("binlog_pump_rpc_duration_seconds_count", &["\"WriteBinlog\"", "\"succ\""]);
    let started = metrics.value("process_start_time_seconds").unwrap_or(0);
    Pump {
        watermark: CommitTs::new(u64::try_from(entry.max_commit_ts).unwrap_or(0)),
        safe_point: position("binlog_pump_storage_gc_ts"),
        began_at: Ts::compose(started.saturating_mul(1000), 0),
        disk: disk(metrics),
        // A transaction has a prewrite and a commit.
        transactions: writes.map(|writes| writes / 2),
        bytes: metrics.sum("binlog_pump_storage_write_binlog_size_sum", &["type=\"single\""]),
        ..Pump::default()
    }
}

async fn our_pump(asker: &Asker, entry: &NodeStatus, metrics: &Metrics) -> Result<Pump, Failure> {
    let options = ConnectOptions { tls: asker.http.tls.clone(), ..ConnectOptions::default() };
    let client =
        PumpClient::connect_with(&entry.node_id, &entry.host, ClusterId(0), &options).await;
    let client = client.map_err(Failure::other)?;
    let hello = client.hello().await.map_err(Failure::other)?;
    if hello.node_id != entry.node_id.as_str() {
        return Err(Failure::other(format!("pump {} answers at this address", hello.node_id)));
    }
    let stats = client.stats().await.map_err(Failure::other)?;
    let captured = client.captured_tables(&hello).await.map_err(Failure::other)?;
    let saved = client.saved_copies().await.map_err(Failure::other)?;
    // Only an online pump has to be ready. During a shutdown, it refuses prewrites on purpose.
    let is_online = hello.state == NodeState::Online.as_str();
    let paths: &[&str] = if is_online { &["/health", "/ready"] } else { &["/health"] };
    let mut refusal = None;
    for path in paths {
        let reply = asker.get(&entry.host, path).await?;
        if !reply.status.is_success() {
            refusal.get_or_insert_with(|| String::from_utf8_lossy(&reply.body).trim().to_owned());
        }
    }
    let number = |name: &str| stats.numbers.get(name).copied();
    let retention = number("retention_ms").map(Duration::from_millis);
    let began_at = Ts::new(hello.captured_after.unwrap_or(hello.registration_ts));
    let disk = disk(metrics).map(|disk| {
        let reserve = number("min_free_bytes").unwrap_or(0);
        let files = stats.numbers.iter().filter(|(name, _)| name.ends_with("_file_bytes"));
        let stored = files.fold(0, |sum: u64, (_, bytes)| sum.saturating_add(*bytes));
        // A pump that returns from offline registers again, but keeps its older binlogs.
        let history_start = metrics.value("binlog_pump_history_start_timestamp_seconds");
        let start =
            history_start.map_or(began_at, |seconds| Ts::compose(seconds.saturating_mul(1000), 0));
        // The safe point of the store alone, without the archive.
        let oldest = start.max(Ts::new(number("safe_point").unwrap_or(0)));
        let span = Duration::from_millis(
            Ts::new(stats.watermark).physical().saturating_sub(oldest.physical()),
        );
        let room = disk.available.saturating_sub(reserve);
        let full_in =
            retention.and_then(|retention| time_until_full(room, stored, span, retention));
        Disk {
            stored,
            reserve,
            full_in,
            is_past_retention: retention.is_some_and(|retention| span > retention),
            ..disk
        }
    });
    Ok(Pump {
        cluster: Some(ClusterId(hello.cluster_id)),
        version: metrics.version("binlog_build_info"),
        watermark: CommitTs::new(stats.watermark),
        safe_point: CommitTs::new(stats.safe_point),
        began_at,
        captured: captured.beginning_after(CommitTs::new(hello.captured_after.unwrap_or(0))),
        gaps: stats.gaps.iter().map(Gap::from).collect(),
        oldest_unresolved: (stats.oldest_pending_ts != 0)
            .then_some(Ts::new(stats.oldest_pending_ts)),
        refusal,
        disk,
        retention,
        retention_limit: number("retention_limit_ms").map(Duration::from_millis),
        archive_lag: Duration::from_secs(
            metrics.value("binlog_pump_archive_lag_seconds").unwrap_or(0),
        ),
        last_undecodable: number("last_undecodable_ts").map(CommitTs::new),
        saved_copies: saved.copies,
        saves_dropped: saved.room_bytes > 0,
        saving_problem: Some(saved.problem).filter(|text| !text.is_empty()),
        transactions: number("settled_records"),
        bytes: number("settled_bytes"),
    })
}

/// Estimates when the `room` bytes are used up, for a store that grew to `stored` bytes during
/// `span`. Returns `None` if GC stops the growth first, or if there is too little data.
fn time_until_full(
    room: u64,
    stored: u64,
    span: Duration,
    retention: Duration,
) -> Option<Duration> {
    let full_in =
        Duration::try_from_secs_f64(span.as_secs_f64() * room as f64 / stored as f64).ok()?;
    let is_held_back = span > retention.saturating_add(GC_DELAY);
    (span >= MIN_SPAN && (is_held_back || span.saturating_add(full_in) < retention))
        .then_some(full_in)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_fills_up_only_if_gc_comes_too_late() {
        let days = |days: u64| Duration::from_secs(days * 86_400);
        assert_eq!(time_until_full(100, 200, days(2), days(7)), Some(days(1)));
        assert_eq!(time_until_full(600, 200, days(2), days(7)), None, "GC begins in time");
        assert_eq!(time_until_full(1, 700, days(7), days(7)), None, "GC keeps the size");
        assert_eq!(
            time_until_full(200, 900, days(9), days(7)),
            Some(days(2)),
            "something holds GC back"
        );
        assert_eq!(time_until_full(100, 0, days(2), days(7)), None);
        assert_eq!(time_until_full(1, 200, Duration::from_secs(5), days(7)), None);
    }
}

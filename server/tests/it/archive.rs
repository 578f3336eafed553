//! A pump with an archive in a real S3 server.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use binlog_proto::detail_of;
use binlog_proto::store::error_detail::Kind;
use binlog_proto::store::{ScanRequest, StatsRequest, StatsResponse};
use binlog_server::{Config, FreeSpace, SpaceProbe};
use binlog_testkit::{S3Fault, S3Server};
use binlog_types::ByteSize;
use tokio::time::{sleep, timeout};
use tonic::Code;

use crate::harness::{Root, TestPump, config};
use crate::http::request;
use crate::scan::scan;

const PATIENCE: Duration = Duration::from_secs(60);

fn with_archive(root: &Root, server: &S3Server) -> Config {
    Config {
        archive: server.url("pumps"),
        archive_interval: "1s".to_owned(),
        gc: "10ms".to_owned(),
        ..config(root)
    }
}

async fn metric(pump: &TestPump, name: &str) -> f64 {
    let metrics = request(&pump.addr, "GET", "/metrics").await;
    metrics.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).unwrap()
}

/// Runs GC again and again, until `is_done`.
async fn collect_until(pump: &TestPump, is_done: impl AsyncFn() -> bool) {
    let collect = async {
        while !is_done().await {
            request(&pump.addr, "POST", "/debug/gc/trigger").await;
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(PATIENCE, collect).await.unwrap();
}

/// Whether the store has deleted the binlog at `commit_ts`.
async fn is_deleted(pump: &TestPump, commit_ts: i64) -> bool {
    metric(pump, "binlog_pump_storage_done_gc_ts").await > (commit_ts >> 18) as f64
}

async fn stats(pump: &TestPump) -> StatsResponse {
    pump.client.store.clone().stats(StatsRequest::default()).await.unwrap().into_inner()
}

fn up_to(through: i64) -> ScanRequest {
    ScanRequest { through: through as u64, wait_millis: 30_000, ..Default::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_find_what_gc_has_deleted_and_gc_waits_for_the_archive() {
    let root = Root::new();
    let server = S3Server::start();
    let settings = with_archive(&root, &server);
    let mut pump = TestPump::start_with(root, settings).await;
    let (first, one) = pump.client.transaction(1, 3 << 20).await;
    collect_until(&pump, async || is_deleted(&pump, first).await).await;

    server.set_fault(S3Fault::Down);
    let (second, two) = pump.client.transaction(1, 10).await;
    let has_failed = async || {
        metric(&pump, "binlog_pump_archive_errors_total").await > 0.0
            && metric(&pump, "binlog_pump_archive_lag_seconds").await >= 3.0
    };
    collect_until(&pump, has_failed).await;
    assert!(!is_deleted(&pump, second).await);

    // The pump starts without the bucket, and does not call the archived binlogs purged.
    let root = pump.stop().await;
    let settings = with_archive(&root, &server);
    let mut pump = TestPump::start_with(root, settings).await;
    assert_eq!(scan(&mut pump.client, up_to(second)).await.unwrap_err().code(), Code::Unavailable);
    let recent = ScanRequest { after: second as u64 - 1, ..up_to(second) };
    assert_eq!(scan(&mut pump.client, recent).await.unwrap(), [second as u64]);

    server.set_fault(S3Fault::FailEvery(5));
    collect_until(&pump, async || is_deleted(&pump, second).await).await;
    let (third, three) = pump.client.transaction(1, 10).await;
    assert_eq!(
        scan(&mut pump.client, up_to(third)).await.unwrap(),
        [first, second, third].map(|ts| ts as u64)
    );
    assert!(pump.client.pull(0, third).await == [one, two, three]);
    assert!(server.fault_hits() > 0, "no request has failed");
    let StatsResponse { safe_point, gaps, .. } = stats(&pump).await;
    assert_eq!((safe_point, gaps), (0, vec![]));
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_a_full_disk_gc_passes_the_archive_and_records_a_gap() {
    let root = Root::new();
    let server = S3Server::start();
    let available = Arc::new(AtomicU64::new(1000));
    let mut settings = with_archive(&root, &server);
    settings.storage.stop_write_at_available_space = ByteSize(50);
    let told = Arc::clone(&available);
    settings.space_probe = SpaceProbe::new(move |_| {
        Ok(FreeSpace { available: told.load(Ordering::Relaxed), capacity: 1000 })
    });
    let mut pump = TestPump::start_with(root, settings).await;
    let (archived, _) = pump.client.transaction(1, 10).await;
    collect_until(&pump, async || is_deleted(&pump, archived).await).await;
    server.set_fault(S3Fault::ReadOnly);
    let (lost, _) = pump.client.transaction(1, 10).await;
    available.store(0, Ordering::Relaxed);
    collect_until(&pump, async || !stats(&pump).await.gaps.is_empty()).await;
    let status = scan(&mut pump.client, up_to(lost)).await.unwrap_err();
    let Some(Kind::Gap(gap)) = detail_of(&status) else { panic!("{status}") };
    assert!(
        archived as u64 <= gap.after && gap.after < lost as u64 && lost as u64 <= gap.through,
        "{gap:?}"
    );
    assert_eq!(gap.reason, "GC deleted the binlogs before they were archived");
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_forgets_binlogs_after_its_days() {
    let root = Root::new();
    let server = S3Server::start();
    let settings = Config { archive_days: "1s".to_owned(), ..with_archive(&root, &server) };
    let mut pump = TestPump::start_with(root, settings).await;
    let (old, _) = pump.client.transaction(1, 10).await;
    collect_until(&pump, async || stats(&pump).await.safe_point >= old as u64).await;
    assert_eq!(scan(&mut pump.client, up_to(old)).await.unwrap_err().code(), Code::OutOfRange);
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bucket_without_write_permission_is_found_at_the_start() {
    let root = Root::new();
    let server = S3Server::start();
    server.set_fault(S3Fault::ReadOnly);
    let error = binlog_server::start(with_archive(&root, &server)).await.unwrap_err().to_string();
    assert!(
        error.starts_with("archive: no permission to write s3://binlog/pumps/store-"),
        "{error}"
    );
}

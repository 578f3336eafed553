//! What runs beside the writes gives way to them, and shows how far it is.

use std::time::Duration;

use binlog_cluster::{EmbeddedCluster, Hold};
use binlog_proto::store::ScanRequest;
use binlog_testkit::FarServer;
use binlog_types::Ts;
use tokio::time::{sleep, timeout};

use crate::harness::{Client, TestPump, prewrite, rollback};
use crate::http::{request, storage_metric};
use crate::scan::scan;

const PATIENCE: Duration = Duration::from_secs(60);

async fn until(what: &str, is_done: impl AsyncFn() -> bool) {
    let poll = async {
        while !is_done().await {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(PATIENCE, poll).await.expect(what);
}

#[tokio::test(flavor = "multi_thread")]
async fn gc_compacts_tombstones_during_a_hold() {
    let mut pump = TestPump::start().await;
    let registry = EmbeddedCluster::open_or_create(&pump.root.cluster_dir()).unwrap().registry();
    registry.extend_hold(Hold::new("anna", Ts::MAX)).await.unwrap();
    // Each stop flushes: first the prewrite, and then its tombstone.
    let large = prewrite(pump.client.ts().await, 1, 100 << 10);
    for binlog in [&large, &rollback(&large)] {
        pump.client.send(binlog).await.unwrap();
        pump = pump.restart().await;
    }
    assert!(storage_metric(&pump.addr, "pending_file_bytes").await > 0);
    request(&pump.addr, "POST", "/debug/gc/trigger").await;
    until("the files stay", async || storage_metric(&pump.addr, "pending_file_bytes").await == 0)
        .await;
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watcher_that_waits_for_a_schema_shows_its_lag_and_has_a_low_priority() {
    let mut pump = TestPump::start().await;
    pump.client.transaction(1, 10).await;
    let lag = async |task: &str| {
        let series = format!("binlog_pump_task_lag_seconds{{task=\"{task}\"}} ");
        let metrics = request(&pump.addr, "GET", "/metrics").await;
        metrics.lines().find_map(|line| line.strip_prefix(&series)?.parse::<u64>().ok())
    };
    until("the watcher has no lag", async || matches!(lag("watcher").await, Some(3..100))).await;
    until("the indexer has no lag", async || matches!(lag("indexer").await, Some(120..200))).await;
    let threads = std::fs::read_dir("/proc/self/task").unwrap().flatten();
    let mut stats = threads.flat_map(|one| std::fs::read_to_string(one.path().join("stat")));
    let stat = stats.find(|stat| stat.contains("(watcher)")).unwrap();
    assert!(stat.split(' ').nth(18).unwrap().parse::<i32>().unwrap() >= 10, "{stat}");
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn scans_and_pulls_count_their_time_and_do_not_rest_without_writes() {
    for is_pull in [false, true] {
        let mut pump = TestPump::start().await;
        let (commit_ts, _) = pump.client.transaction(1, 4 << 20).await;
        let seconds = async |state: &str| {
            let series = format!("binlog_pump_reader_seconds_total{{state=\"{state}\"}} ");
            let metrics = request(&pump.addr, "GET", "/metrics").await;
            metrics.lines().find_map(|line| line.strip_prefix(&series)?.parse::<f64>().ok())
        };
        let has_run = async || {
            let mut client = Client::connect(&pump.addr).await;
            if is_pull {
                client.pull(0, commit_ts).await;
            } else {
                let through = commit_ts.cast_unsigned();
                let request = ScanRequest { through, wait_millis: 60_000, ..Default::default() };
                scan(&mut client, request).await.unwrap();
            }
            seconds("running").await > Some(0.0)
        };
        until("no time is counted", has_run).await;
        assert_eq!(seconds("resting").await, Some(0.0));
        pump.stop().await;
    }
}

/// TiDB waits 15 s, or 750 round trips of 20 ms. The memory budget admits two transactions of 100 MB
/// at a time, so for six to succeed, each needs well under 250 round trips. The limit here is 175.
/// This link is slower, so that the CPU does not decide.
#[tokio::test(flavor = "multi_thread")]
async fn a_large_transaction_needs_few_round_trips() {
    const ROUND_TRIP: Duration = Duration::from_millis(300);
    let pump = TestPump::start().await;
    let port = pump.addr.rsplit(':').next().unwrap().parse().unwrap();
    let link = FarServer::before_port(port, ROUND_TRIP).unwrap();
    let mut client = Client::connect(&format!("127.0.0.1:{}", link.client().port())).await;
    let large = prewrite(client.ts().await, 1, 16_000_000);
    timeout(28 * ROUND_TRIP, client.send(&large)).await.expect("it is too slow").unwrap();
    drop(client);
    pump.stop().await;
}

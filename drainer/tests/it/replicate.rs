//! Rows and DDLs are replicated while drainers and pumps stop, crash and return.

use std::fs;
use std::time::Duration;

use binlog_cluster::{NodeKind, NodeState};
use binlog_testkit::{fixtures::testdata_dir, missing_metrics};
use binlog_workload::{Limit, Options, Workload};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::site::Site;

pub(crate) async fn http(addr: &str, request: &str) -> String {
    let mut stream = TcpStream::connect(addr).await.unwrap();
    let text = format!(
        "{request} HTTP/1.1\r\nHost: {addr}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
    );
    stream.write_all(text.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}

async fn state(site: &Site) -> NodeState {
    site.cluster().registry().list_readable(NodeKind::Drainer).await.unwrap()[0].state
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_workload_arrives_through_crashes_and_restarts() {
    let site = Site::new();
    let a = site.pump("pump-a").await;
    let b = site.pump("pump-b").await;
    let cluster = site.cluster();
    let seed = 42;
    let mut workload =
        Workload::connect(&cluster, Options { seed, accounts: 50, ..Options::default() })
            .await
            .unwrap();
    let drainer = site.drainer().await;
    workload.create_schema().await.unwrap();
    workload.run(4, Limit::Transactions(50), |_| ()).await.unwrap();
    let first = workload.snapshot().await.unwrap();
    site.expect(&first).await;

    // A crash during the workload. Rows of the keyless table must not be applied twice.
    workload.run(4, Limit::Transactions(100), |_| ()).await.unwrap();
    drainer.crash().await;
    assert_eq!(state(&site).await, NodeState::Online, "nobody was told");
    workload.run(4, Limit::Transactions(50), |_| ()).await.unwrap();
    let second = workload.snapshot().await.unwrap();
    // Unlike in a real crash, the task of the sink may still be committing.
    let file = site.path("down.db").canonicalize().unwrap();
    let is_closed = || {
        let mut open = fs::read_dir("/proc/self/fd").unwrap().flatten();
        !open.any(|fd| fs::read_link(fd.path()).is_ok_and(|path| path == file))
    };
    assert!(tokio::task::block_in_place(|| binlog_testkit::wait_until(
        Duration::from_secs(40),
        is_closed
    )));
    let drainer = site.drainer().await;
    site.expect(&second).await;

    // An orderly stop.
    drainer.stop().await;
    assert_eq!(state(&site).await, NodeState::Paused);
    workload.run(2, Limit::Transactions(20), |_| ()).await.unwrap();
    workload.delete_all("audit").await.unwrap();
    let third = workload.snapshot().await.unwrap();
    let drainer = site.drainer().await;
    site.expect(&third).await;

    // The checkpoint moves although nothing is committed.
    let before = site.checkpoint().await;
    let start = std::time::Instant::now();
    while site.checkpoint().await <= before {
        assert!(start.elapsed() < Duration::from_secs(40), "the checkpoint stands still");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    drainer.stop().await;
    a.run_until(async {}).await.unwrap();
    b.run_until(async {}).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drainer_waits_for_its_first_pump_and_takes_a_new_one_before_it_is_online() {
    let site = Site::new();
    site.cluster();
    let drainer = site.drainer().await;
    let mut status = http(&drainer.addr, "GET /status").await;
    // The drainer serves before it has looked for pumps.
    for _ in 0..1000 {
        if !status.contains("\"WaitsFor\":\"starting\"") {
            break;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
        status = http(&drainer.addr, "GET /status").await;
    }
    assert!(
        status.contains("\"PumpPos\":{}") && status.contains("no pump is registered"),
        "{status}"
    );
    assert!(http(&drainer.addr, "GET /health").await.starts_with("HTTP/1.1 200"));
    assert!(http(&drainer.addr, "GET /ready").await.starts_with("HTTP/1.1 503"));
    let a = site.pump("pump-a").await;
    let mut workload =
        Workload::connect(&site.cluster(), Options { seed: 7, accounts: 10, ..Options::default() })
            .await
            .unwrap();
    workload.create_schema().await.unwrap();
    let snapshot = workload.snapshot().await.unwrap();
    site.expect(&snapshot).await;
    let b = site.pump("pump-b").await;
    let status = http(&drainer.addr, "GET /status").await;
    assert!(status.contains("\"pump-a\":") && status.contains("\"pump-b\":"), "{status}");
    assert!(http(&drainer.addr, "GET /ready").await.starts_with("HTTP/1.1 200"));
    assert!(http(&drainer.addr, "GET /commit_ts").await.contains("\"code\": 200"));
    let metrics = http(&drainer.addr, "GET /metrics").await;
    for name in [
        "checkpoint_tso",
        "event",
        "queue_size{name=\"syncer_input\"}",
        "read_binlog_size_count{nodeID=\"pump-a\"}",
        "binlog_reach_duration_time_count{nodeID=\"pump-a\"}",
    ] {
        assert!(metrics.contains(&format!("binlog_drainer_{name}")), "no {name}: {metrics}");
    }
    drainer.stop().await;
    a.run_until(async {}).await.unwrap();
    b.run_until(async {}).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_pauses_and_closes() {
    let site = Site::new();
    let pump = site.pump("pump-a").await;
    let drainer = site.drainer().await;
    let wrong = http(&drainer.addr, "PUT /state/other/pause").await;
    assert!(wrong.contains("\"code\": 3") && wrong.contains("drainer-1"), "{wrong}");
    assert!(http(&drainer.addr, "PUT /state/drainer-1/dance").await.contains("\"code\": 3"));
    assert!(http(&drainer.addr, "PUT /state/drainer-1/pause").await.contains("\"code\": 200"));
    drainer.ends().await.unwrap();
    assert_eq!(state(&site).await, NodeState::Paused);
    let drainer = site.drainer().await;
    assert!(http(&drainer.addr, "PUT /state/drainer-1/close").await.contains("\"code\": 200"));
    drainer.ends().await.unwrap();
    assert_eq!(state(&site).await, NodeState::Offline);
    pump.run_until(async {}).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stranger_cannot_make_it_skip_a_transaction() {
    let site = Site::new();
    site.cluster();
    let drainer = site.drainer().await;
    let outside = binlog_testkit::relay_from_outside(&drainer.addr).unwrap().to_string();
    let refused = http(&outside, "PUT /skip/20").await;
    assert!(refused.starts_with("HTTP/1.1 403"), "{refused}");
    // The original's binlogctl sends no token.
    assert!(http(&outside, "GET /status").await.contains("\"Skips\":[]"));
    assert!(http(&outside, "PUT /state/drainer-1/dance").await.contains("invalide action dance"));
    drainer.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_metric_of_the_original_is_there() {
    let site = Site::new();
    let pump = site.pump("pump0").await;
    let mut workload =
        Workload::connect(&site.cluster(), Options { seed: 5, accounts: 20, ..Options::default() })
            .await
            .unwrap();
    workload.create_schema().await.unwrap();
    workload.run(2, Limit::Transactions(50), |_| ()).await.unwrap();
    workload.delete_all("audit").await.unwrap();
    let drainer = site.drainer().await;
    site.expect(&workload.snapshot().await.unwrap()).await;
    let original = fs::read_to_string(testdata_dir().join("surface/drainer-metrics.txt")).unwrap();
    let ours = http(&drainer.addr, "GET /metrics").await;
    let missing = missing_metrics(&original, ours.split_once("\r\n\r\n").unwrap().1);
    assert!(missing.is_empty(), "{missing:#?}");
    drainer.stop().await;
    pump.run_until(async {}).await.unwrap();
}

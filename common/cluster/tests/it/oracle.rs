//! The oracle of an embedded cluster.

use std::time::Duration;

use binlog_cluster::{EmbeddedCluster, Error, Oracle};
use binlog_testkit::FakePump;
use binlog_types::NodeId;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timestamps_come_from_the_pump_that_hosts_the_oracle() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = EmbeddedCluster::open_or_create(dir.path()).unwrap();
    let pump = FakePump::of_cluster("pump", cluster.cluster_id().0).await;
    pump.state.lock().last_ts = 0;
    let node = NodeId::new("pump:1").unwrap();
    let oracle = Oracle::embedded(&cluster);

    // No pump runs the oracle yet, so the first call waits.
    let early = tokio::spawn({
        let oracle = oracle.clone();
        async move { oracle.now().await }
    });
    tokio::time::sleep(Duration::from_millis(100)).await;
    let seat = cluster.claim_oracle(&node, &pump.host()).unwrap().unwrap();
    assert_eq!(early.await.unwrap().unwrap().raw(), 1);

    let mut callers = tokio::task::JoinSet::new();
    for _ in 0..500 {
        let oracle = oracle.clone();
        callers.spawn(async move { oracle.now().await.unwrap() });
    }
    let mut all = callers.join_all().await;
    all.sort();
    assert!(all.iter().map(|ts| ts.raw()).eq(2..=501), "each once");
    let calls = pump.state.lock().tso_calls;
    assert!(calls < 200, "{calls} requests");

    let many = oracle.timestamps(25_000).await.unwrap();
    assert!(many.iter().map(|ts| ts.raw()).eq(502..=25_501));

    // Another pump takes over the oracle.
    let other = FakePump::of_cluster("other", cluster.cluster_id().0).await;
    other.state.lock().last_ts = 25_501;
    drop(seat);
    let _seat = cluster.claim_oracle(&node, &other.host()).unwrap().unwrap();
    assert_eq!(oracle.now().await.unwrap().raw(), 25_502);
}

#[tokio::test]
async fn without_a_host_the_error_says_what_to_do() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = EmbeddedCluster::open_or_create(dir.path()).unwrap();
    std::fs::write(dir.path().join("oracle.json"), "{}").unwrap();
    let error = Oracle::embedded(&cluster).now().await.unwrap_err();
    assert!(matches!(error, Error::InvalidEntry { .. }), "{error}");
}

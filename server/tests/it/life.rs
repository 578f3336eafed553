//! The life cycle of a pump: names, closing, the oracle of an embedded cluster, the unix socket and
//! GC.

use std::time::{Duration, Instant};

use binlog_cluster::{
    EmbeddedCluster, Hold, LeaseHolder, NodeKind, NodeState, NodeStatus, Registry,
};
use binlog_proto::binlog::{Pos, PullBinlogReq};
use binlog_proto::detail_of;
use binlog_proto::store::error_detail::Kind;
use binlog_proto::store::store_client::StoreClient;
use binlog_proto::store::{HelloRequest, TsoRequest};
use binlog_testkit::FakeCluster;
use binlog_types::{NodeId, TlsConfig, Ts};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tonic::Code;

use crate::harness::{Root, TestPump, config, text};
use crate::http::request;

const PATIENCE: Duration = Duration::from_secs(60);

fn embedded(root: &Root) -> EmbeddedCluster {
    EmbeddedCluster::open_or_create(&root.cluster_dir()).unwrap()
}

/// Registers a drainer that has read nothing.
async fn add_drainer(root: &Root) {
    let drainer = NodeStatus::new(NodeId::new("late").unwrap(), "127.0.0.1:1", NodeState::Paused);
    embedded(root).registry().put(NodeKind::Drainer, &drainer).await.unwrap();
}

/// Starts GC as soon as the last one has ended.
async fn trigger_gc(addr: &str) {
    let started = async {
        while !request(addr, "POST", "/debug/gc/trigger").await.ends_with("trigger gc success\n") {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(PATIENCE, started).await.expect("GC does not start");
}

async fn state(root: &Root) -> NodeState {
    embedded(root).registry().list_readable(NodeKind::Pump).await.unwrap()[0].state
}

#[tokio::test(flavor = "multi_thread")]
async fn a_close_lists_lagging_drainers_and_can_be_forced() {
    let mut pump = TestPump::start().await;
    add_drainer(&pump.root).await;
    pump.client.transaction(1, 10).await;
    assert!(request(&pump.addr, "GET", "/debug/drain").await.ends_with("null\n"));
    request(&pump.addr, "PUT", "/state/pump-1/close").await;
    let named = async {
        loop {
            let waiting = request(&pump.addr, "GET", "/debug/drain").await;
            if waiting.contains("\"nodeId\":\"late\",\"state\":\"paused\",\"checkpoint\":0") {
                return;
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(PATIENCE, named).await.expect("nobody says who blocks");
    let published = async {
        while state(&pump.root).await != NodeState::Closing {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(PATIENCE, published).await.expect("not visible while it waits");
    assert!(request(&pump.addr, "GET", "/status").await.contains("\"state\":\"closing\""));
    let reply = request(&pump.addr, "PUT", "/state/pump-1/close?force=true").await;
    assert!(reply.contains("apply action close success!"), "{reply}");
    timeout(PATIENCE, pump.running).await.expect("it still waits").unwrap().unwrap();
    assert_eq!(state(&pump.root).await, NodeState::Offline);
}

/// An unreadable entry may belong to a drainer that has read nothing.
#[tokio::test(flavor = "multi_thread")]
async fn an_unreadable_drainer_entry_blocks_gc_and_close() {
    let root = Root::new();
    let mut settings = config(&root);
    settings.gc = "10ms".to_owned();
    let mut pump = TestPump::start_with(root, settings).await;
    let (first, one) = pump.client.transaction(1, 10).await;
    pump.client.transaction(1, 10).await;
    let folder = pump.root.cluster_dir().join("drainers");
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join("odd.json"), "no status").unwrap();
    sleep(Duration::from_millis(300)).await;
    assert!(
        request(&pump.addr, "POST", "/debug/gc/trigger").await.ends_with("trigger gc success\n")
    );
    sleep(Duration::from_millis(500)).await;
    assert_eq!(pump.client.pull(0, first).await, [one]);
    request(&pump.addr, "PUT", "/state/pump-1/close").await;
    let named = async {
        while !request(&pump.addr, "GET", "/debug/drain").await.contains("odd.json") {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(PATIENCE, named).await.expect("nobody says who blocks");
    std::fs::remove_file(folder.join("odd.json")).unwrap();
    timeout(PATIENCE, pump.running).await.expect("it still waits").unwrap().unwrap();
    assert_eq!(state(&pump.root).await, NodeState::Offline);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_close_that_times_out_ends_as_paused() {
    let root = Root::new();
    let mut config = config(&root);
    config.drain_timeout = "1s".to_owned();
    let mut pump = TestPump::start_with(root, config).await;
    add_drainer(&pump.root).await;
    pump.client.transaction(1, 10).await;
    request(&pump.addr, "PUT", "/state/pump-1/close").await;
    timeout(PATIENCE, pump.running).await.expect("it still waits").unwrap().unwrap();
    assert_eq!(state(&pump.root).await, NodeState::Paused);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_pump_of_the_same_name_is_refused() {
    let pump = TestPump::start().await;
    let mut twin = config(&pump.root);
    twin.data_dir = pump.root.0.path().join("twin");
    let error = binlog_server::start(twin).await.unwrap_err().to_string();
    assert!(error.contains("node id pump-1 is taken by a process at"), "{error}");
    assert!(error.contains(&pump.addr), "{error}");
    assert_eq!(state(&pump.root).await, NodeState::Online);
    let pump = pump.restart().await;
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_pump_takes_over_the_oracle() {
    let mut first = TestPump::start().await;
    let mut other = config(&first.root);
    other.node_id = "pump-2".to_owned();
    other.data_dir = first.root.0.path().join("pump-2");
    let second = binlog_server::start(other).await.unwrap();
    let addr = second.addr();
    let cluster_id = first.client.hello.cluster_id;
    let running = tokio::spawn(second.run_until(std::future::pending()));
    let last = first.client.ts().await as u64;
    let root = first.stop().await;
    let mut store = StoreClient::connect(format!("http://{addr}")).await.unwrap();
    let moved = async {
        loop {
            match store.tso(TsoRequest { cluster_id, count: 1 }).await {
                Ok(ts) => return ts.into_inner().last,
                Err(_) => sleep(Duration::from_millis(50)).await,
            }
        }
    };
    let next = timeout(PATIENCE, moved).await.expect("nobody hands out timestamps");
    assert!(next > last, "{next} after {last}");
    // The first pump returns and uses the other one's oracle.
    let config = config(&root);
    let first = TestPump::start_with(root, config).await;
    assert!(!first.running.is_finished());
    first.stop().await;
    running.abort();
}

/// A pump also stops at once if the pump with the oracle has stopped before.
#[tokio::test(flavor = "multi_thread")]
async fn pumps_stop_in_any_order() {
    let first = TestPump::start().await;
    let mut other = config(&first.root);
    other.node_id = "pump-2".to_owned();
    other.data_dir = first.root.0.path().join("pump-2");
    let second = binlog_server::start(other).await.unwrap();
    let (stop, stopped) = oneshot::channel::<()>();
    let second = tokio::spawn(second.run_until(async move {
        let _ = stopped.await;
    }));
    let root = first.stop().await;
    // No other pump has taken over the oracle yet.
    stop.send(()).unwrap();
    let began = Instant::now();
    timeout(PATIENCE, second).await.expect("it goes on").unwrap().unwrap();
    assert!(began.elapsed() < Duration::from_secs(4), "{:?}", began.elapsed());
    let cluster = EmbeddedCluster::open(&root.cluster_dir()).unwrap();
    let nodes = cluster.registry().list_readable(NodeKind::Pump).await.unwrap();
    assert_eq!(nodes.iter().map(|node| node.state).collect::<Vec<_>>(), [NodeState::Paused; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_unix_socket_is_served_next_to_tcp() {
    let root = Root::new();
    let path = root.0.path().join("pump.sock");
    let mut settings = config(&root);
    settings.socket = format!("unix://{}", text(&path));
    // A killed process left this socket.
    drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
    let pump = TestPump::start_with(root, settings.clone()).await;
    let mut store = StoreClient::connect(format!("unix://{}", text(&path))).await.unwrap();
    let hello = store.hello(HelloRequest { cluster_id: 0 }).await.unwrap().into_inner();
    assert_eq!(hello.node_id, "pump-1");
    // A socket that is in use is not replaced.
    settings.data_dir = pump.root.0.path().join("twin");
    settings.node_id = "twin".to_owned();
    let error = binlog_server::start(settings).await.unwrap_err().to_string();
    assert!(error.contains("pump.sock"), "{error}");
    pump.stop().await;
    assert!(!path.exists());
}

/// Retention, drainers and the retention limit, and the answer to readers that ask for deleted
/// binlogs.
#[tokio::test(flavor = "multi_thread")]
async fn gc_keeps_unread_binlogs_and_readers_learn_of_purged_ones() {
    for (purged_pull, refused) in
        [(binlog_server::PurgedPull::Error, true), (binlog_server::PurgedPull::Clamp, false)]
    {
        let root = Root::new();
        let mut settings = config(&root);
        settings.gc = "10ms".to_owned();
        settings.gc_hard_cap = "0".to_owned();
        settings.purged_pull = purged_pull;
        let mut pump = TestPump::start_with(root, settings).await;
        add_drainer(&pump.root).await;
        let (first, one) = pump.client.transaction(1, 10).await;
        let (last, _) = pump.client.transaction(1, 10).await;
        // An old transaction, and a drainer that has not read it.
        let settled = async |pump: &mut TestPump| {
            while (pump
                .client
                .store
                .hello(HelloRequest { cluster_id: 0 })
                .await
                .unwrap()
                .into_inner()
                .watermark
                >> 18)
                < (last as u64 >> 18) + 100
            {
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(PATIENCE, settled(&mut pump)).await.unwrap();
        let collect = async |pump: &TestPump| {
            trigger_gc(&pump.addr).await;
            sleep(Duration::from_millis(500)).await;
        };
        collect(&pump).await;
        assert_eq!(pump.client.pull(0, first).await, [one]);
        // An offline drainer no longer counts.
        let mut gone =
            NodeStatus::new(NodeId::new("late").unwrap(), "127.0.0.1:1", NodeState::Offline);
        gone.max_commit_ts = 0;
        embedded(&pump.root).registry().put(NodeKind::Drainer, &gone).await.unwrap();
        let purged = async |pump: &mut TestPump| {
            loop {
                collect(pump).await;
                let hello = pump
                    .client
                    .store
                    .hello(HelloRequest { cluster_id: 0 })
                    .await
                    .unwrap()
                    .into_inner();
                if hello.safe_point >= last as u64 {
                    return hello.safe_point;
                }
            }
        };
        let safe_point = timeout(PATIENCE, purged(&mut pump)).await.expect("nothing is collected");
        let start_from = Some(Pos { suffix: 0, offset: 0 });
        let request = PullBinlogReq { cluster_id: pump.client.hello.cluster_id, start_from };
        let answer = pump.client.pump.pull_binlogs(request).await;
        if refused {
            let status = answer.unwrap_err();
            assert_eq!(status.code(), Code::OutOfRange);
            assert!(
                matches!(detail_of(&status), Some(Kind::Purged(p)) if p.safe_point == safe_point),
                "{status}"
            );
        } else {
            let entity =
                answer.unwrap().into_inner().message().await.unwrap().unwrap().entity.unwrap();
            assert!(entity.meta.unwrap().commit_ts as u64 > safe_point);
        }
        pump.stop().await;
    }
}

/// The pump did not reach etcd for longer than its lease lasts, and another process took the name.
/// Drainers still need this pump's binlogs.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_pump_without_its_name_serves_and_takes_the_name_back() {
    let mut cluster = FakeCluster::start().unwrap();
    let registry = Registry::etcd(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    let root = Root::new();
    let mut settings = config(&root);
    settings.cluster_dir = String::new();
    settings.pd_urls = vec![cluster.url()];
    let pump = binlog_server::start(settings).await.unwrap();
    let addr = pump.addr().to_string();
    let (stop, stopped) = oneshot::channel::<()>();
    let running = tokio::spawn(pump.run_until(async { stopped.await.unwrap() }));

    let own = registry.live_nodes(NodeKind::Pump).await.unwrap();
    cluster.etcd().unwrap().expire_leases().await.unwrap();
    let other =
        LeaseHolder { owner: "other".to_owned(), host: "127.0.0.1:1".to_owned(), ..own[0].clone() };
    let lease =
        registry.acquire_name(NodeKind::Pump, other, Duration::from_secs(60)).await.unwrap();
    // The pump renews its lease every 3.3 seconds.
    sleep(Duration::from_secs(5)).await;
    assert!(request(&addr, "GET", "/ready").await.ends_with("ok\n"));
    lease.release().await.unwrap();
    let has_it_back = async {
        while registry.live_nodes(NodeKind::Pump).await.unwrap() != own {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(PATIENCE, has_it_back).await.expect("the name stays free");
    stop.send(()).unwrap();
    running.await.unwrap().unwrap();
    assert_eq!(registry.live_nodes(NodeKind::Pump).await.unwrap(), []);
}

/// During a hold, pumps keep binlogs beyond the retention limit, also after a restart and while the
/// hold is unreadable.
#[tokio::test(flavor = "multi_thread")]
async fn gc_deletes_nothing_until_a_hold_ends_or_is_released() {
    let settings = |root: &Root| {
        let mut settings = config(root);
        settings.gc = "10ms".to_owned();
        settings
    };
    let run_gc = async |pump: &mut TestPump| {
        trigger_gc(&pump.addr).await;
        sleep(Duration::from_millis(500)).await;
        let hello =
            pump.client.store.hello(HelloRequest { cluster_id: 0 }).await.unwrap().into_inner();
        (Ts::new(hello.safe_point), Ts::new(hello.watermark))
    };
    let wait_for_gc = async |pump: &mut TestPump, through: Ts| {
        let deleted = async {
            loop {
                let (safe_point, watermark) = run_gc(pump).await;
                if safe_point >= through {
                    return watermark;
                }
            }
        };
        timeout(PATIENCE, deleted).await.expect("GC deletes nothing")
    };
    let hold_until = |end_ts: Ts| Hold::new("anna", end_ts);
    let root = Root::new();
    let first_settings = settings(&root);
    let mut pump = TestPump::start_with(root, first_settings).await;
    let registry = embedded(&pump.root).registry();
    let (commit_ts, _) = pump.client.transaction(1, 10).await;
    let commit_ts = Ts::new(commit_ts as u64);
    let end = Ts::compose(commit_ts.physical() + 3_600_000, 0);
    registry.extend_hold(hold_until(end)).await.unwrap();
    for _ in 0..2 {
        sleep(Duration::from_millis(500)).await;
        assert!(run_gc(&mut pump).await.0 < commit_ts);
        let gauge = format!("binlog_pump_hold_end_timestamp_seconds {}\n", end.physical() / 1000);
        let metrics = request(&pump.addr, "GET", "/metrics").await;
        assert!(metrics.contains(&gauge), "{metrics}");
        let root = pump.stop().await;
        let same_settings = settings(&root);
        pump = TestPump::start_with(root, same_settings).await;
        let shown_before_gc = async {
            while !request(&pump.addr, "GET", "/metrics").await.contains(&gauge) {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(PATIENCE, shown_before_gc).await.expect("the metrics show no hold after a restart");
    }
    std::fs::write(pump.root.cluster_dir().join("hold.json"), "{").unwrap();
    sleep(Duration::from_millis(500)).await;
    assert!(run_gc(&mut pump).await.0 < commit_ts);
    registry.release_hold(None, end).await.unwrap();
    wait_for_gc(&mut pump, commit_ts).await;

    let (commit_ts, _) = pump.client.transaction(1, 10).await;
    let commit_ts = Ts::new(commit_ts as u64);
    let end = Ts::compose(commit_ts.physical() + 3_000, 0);
    registry.extend_hold(hold_until(end)).await.unwrap();
    assert!(wait_for_gc(&mut pump, commit_ts).await >= end, "GC did not wait for the end");
    pump.stop().await;
}

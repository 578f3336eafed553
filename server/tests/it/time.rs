//! Timestamps that the oracle never handed out, and an oracle whose clock jumps.

use std::time::Duration;

use binlog_cluster::{NodeKind, NodeState, NodeStatus, Registry};
use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_proto::store::HelloRequest;
use binlog_testkit::FakeCluster;
use binlog_types::{NodeId, TlsConfig, Ts};
use tokio::time::{sleep, timeout};

use crate::harness::{Root, TestPump, commit, config, joined, prewrite};
use crate::http::request;

const PATIENCE: Duration = Duration::from_secs(30);

async fn hello(pump: &mut TestPump) -> (u64, u64) {
    let hello = pump.client.store.hello(HelloRequest { cluster_id: 0 }).await.unwrap().into_inner();
    (hello.watermark, hello.safe_point)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_ts_from_the_future_does_not_move_the_watermark() {
    let mut pump = TestPump::start().await;
    let mut last = pump.client.ts().await;
    let alone = Binlog {
        tp: BinlogType::Commit as i32,
        start_ts: 1,
        commit_ts: i64::MAX,
        ..Binlog::default()
    };
    pump.client.send(&alone).await.unwrap();
    let ahead = last + (3_600_000 << 18);
    let filler =
        Binlog { tp: BinlogType::Rollback as i32, start_ts: ahead, commit_ts: ahead, ..alone };
    pump.client.send(&filler).await.unwrap();
    for _ in 0..2 {
        for _ in 0..3 {
            let (at, binlog) = pump.client.transaction(1, 10).await;
            let pulled = timeout(PATIENCE, pump.client.pull(last, at))
                .await
                .expect("the watermark stands still");
            assert_eq!(pulled, [binlog]);
            last = at;
        }
        let watermark = hello(&mut pump).await.0;
        let now = pump.client.ts().await as u64;
        assert!(watermark <= now, "{watermark} is ahead of {now}");
        pump = pump.restart().await;
    }
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn gc_ignores_a_jump_of_the_oracle() {
    let cluster = FakeCluster::start().unwrap();
    let root = Root::new();
    let settings = |root: &Root| {
        let mut settings = config(root);
        settings.cluster_dir = String::new();
        settings.pd_urls = vec![cluster.url()];
        settings
    };
    let first = settings(&root);
    let mut pump = TestPump::start_with(root, first).await;
    let p = prewrite(cluster.now().as_i64(), 1, 10);
    pump.client.send(&p).await.unwrap();
    let c = commit(&p, cluster.now().as_i64());
    pump.client.send(&c).await.unwrap();
    // A drainer that has read nothing.
    let registry = Registry::etcd(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    let drainer = NodeStatus::new(NodeId::new("late").unwrap(), "127.0.0.1:1", NodeState::Paused);
    registry.put(NodeKind::Drainer, &drainer).await.unwrap();

    let jump = Ts::compose(cluster.now().physical() + 15 * 86_400_000, 0);
    cluster.set_tso_floor(jump);
    for _ in 0..2 {
        let caught_up = async {
            while hello(&mut pump).await.0 < jump.raw() {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(PATIENCE, caught_up).await.expect("the watermark does not follow the oracle");
        let reply = request(&pump.addr, "POST", "/debug/gc/trigger").await;
        assert!(reply.ends_with("trigger gc success\n"), "{reply}");
        sleep(Duration::from_millis(500)).await;
        assert_eq!(pump.client.pull(0, c.commit_ts).await, [joined(&p, &c)]);
        // The new process has no earlier time to compare with.
        let root = pump.stop().await;
        let again = settings(&root);
        pump = TestPump::start_with(root, again).await;
    }
    pump.stop().await;
}

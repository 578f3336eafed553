//! The registry in a real etcd and in a directory.

use std::time::Duration;

use binlog_cluster::{
    Error, Hold, ImportTask, LeaseHolder, NodeKind, NodeState, NodeStatus, Registry,
};
use binlog_testkit::{Etcd, FakeCluster, free_port};
use binlog_types::{ActionEntry, ActionResult, ClusterId, CommitTs, NodeId, TlsConfig, Ts};
use etcd_client::Client;

const PUMP: &str = "/tidb-binlog/v1/pumps/pump0";

fn id(name: &str) -> NodeId {
    NodeId::new(name).unwrap()
}

fn status(name: &str, update_ts: i64) -> NodeStatus {
    NodeStatus { update_ts, ..NodeStatus::new(id(name), "127.0.0.1:18250", NodeState::Online) }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn etcd_holds_what_an_original_pump_would_write() {
    let cluster = FakeCluster::start().unwrap();
    let registry = Registry::etcd(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    assert_eq!(registry.list_readable(NodeKind::Pump).await.unwrap(), []);
    assert_eq!(registry.get(NodeKind::Pump, &id("pump0")).await.unwrap(), None);

    let mut pump = status("pump0", 470_641_433_747_128_323);
    pump.max_commit_ts = 470_641_433_616_318_465;
    registry.put(NodeKind::Pump, &pump).await.unwrap();
    let mut etcd = Client::connect([cluster.url()], None).await.unwrap();
    let raw = etcd.get(PUMP, None).await.unwrap();
    assert_eq!(
        raw.kvs()[0].value_str().unwrap(),
        r#"{"nodeId":"pump0","host":"127.0.0.1:18250","state":"online","isAlive":false,"score":0,"label":null,"maxCommitTS":470641433616318465,"updateTS":470641433747128323}"#
    );
    pump.state = NodeState::Paused;
    registry.put(NodeKind::Pump, &pump).await.unwrap();
    registry.put(NodeKind::Drainer, &status("d:1", 2)).await.unwrap();
    assert_eq!(registry.get(NodeKind::Pump, &id("pump0")).await.unwrap(), Some(pump.clone()));
    assert_eq!(registry.list_readable(NodeKind::Pump).await.unwrap(), [pump]);
    assert_eq!(registry.list_readable(NodeKind::Drainer).await.unwrap(), [status("d:1", 2)]);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn actions_are_logged_once_and_in_order() {
    let etcd = Etcd::start().unwrap();
    let dir = tempfile::tempdir().unwrap();
    let in_etcd = Registry::etcd(&[etcd.url()], &TlsConfig::default()).await.unwrap();
    for registry in [in_etcd, Registry::directory(dir.path()).unwrap()] {
        assert_eq!(registry.actions().await.unwrap(), []);
        let action = |name: &str| ActionEntry {
            id: name.to_owned(),
            time: Ts::compose(1_795_000_000_000, 0),
            after: Some(CommitTs::new(470_641_433_747_128_323)),
            ..ActionEntry::default()
        };
        let first = action("first");
        let mut second = action("second");
        registry.log_action(&second).await.unwrap();
        registry.log_action(&first).await.unwrap();
        second.end(Ts::compose(1_795_000_005_000, 0), ActionResult::Done, "");
        registry.log_action(&second).await.unwrap();
        assert_eq!(registry.actions().await.unwrap(), [second, first]);
        // Two operators at the same time.
        let third = action("third");
        let fourth = action("fourth");
        let (one, other) = tokio::join!(registry.log_action(&third), registry.log_action(&fourth));
        assert!(one.is_ok() && other.is_ok());
        assert_eq!(registry.actions().await.unwrap().len(), 4);
        assert_eq!(registry.list_all(NodeKind::Pump).await.unwrap(), [], "an action is not a node");
    }
}

/// Pumps that are down or join later read the hold, too.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_hold_lasts_until_nobody_needs_it() {
    let mut etcd = Etcd::start().unwrap();
    let dir = tempfile::tempdir().unwrap();
    let in_etcd = Registry::etcd(&[etcd.url()], &TlsConfig::default()).await.unwrap();
    let in_directory = Registry::directory(dir.path()).unwrap();
    let end = Ts::new(470_641_433_747_128_323);
    let hold = Hold { paused_drainers: vec![id("d:1")], ..Hold::new("anna", end) };
    let both = Hold {
        paused_drainers: vec![id("d:1"), id("d:2")],
        holders: [("anna".to_owned(), end), ("carl".to_owned(), end.prev())].into(),
        ..hold.clone()
    };
    for registry in [&in_etcd, &in_directory] {
        assert_eq!(registry.hold().await.unwrap(), None);
        // Two operators at the same time: the longer hold counts, and all paused drainers are
        // known.
        let shorter = Hold { paused_drainers: vec![id("d:2")], ..Hold::new("carl", end.prev()) };
        let (longest, other) =
            tokio::join!(registry.extend_hold(hold.clone()), registry.extend_hold(shorter.clone()));
        assert!([longest.unwrap(), other.unwrap()].contains(&both));
        assert_eq!(registry.hold().await.unwrap().as_ref(), Some(&both));
        assert_eq!(registry.list_all(NodeKind::Pump).await.unwrap(), [], "a hold is not a node");
    }
    etcd.restart().unwrap();
    let mut raw = Client::connect([etcd.url()], None).await.unwrap();
    let entry = raw.get("/tidb-binlog/v1/hold", None).await.unwrap();
    assert_eq!(
        entry.kvs()[0].value_str().unwrap(),
        r#"{"endTs":470641433747128323,"pausedDrainers":["d:1","d:2"],"holders":{"anna":470641433747128323,"carl":470641433747128322}}"#
    );
    for registry in [&in_etcd, &in_directory] {
        assert_eq!(registry.hold().await.unwrap(), Some(both.clone()));
        // Carl still needs it.
        let rest = registry.release_hold(Some("anna"), end.prev().prev()).await.unwrap();
        assert_eq!((rest.end_ts, rest.holders.len()), (end.prev(), 1));
        // Nobody else can shorten it by releasing it again.
        assert_eq!(registry.release_hold(Some("anna"), end.prev().prev()).await.unwrap(), rest);
        let released = registry.release_hold(None, end.prev().prev()).await.unwrap();
        assert!(
            !released.is_active(Ts::new(1)) && released.paused_drainers.len() == 2,
            "{released:?}"
        );
        // A hold that has ended does not keep the others from ending theirs.
        registry.extend_hold(both.clone()).await.unwrap();
        assert!(
            !registry.release_hold(Some("anna"), end.prev()).await.unwrap().is_active(Ts::new(1))
        );
    }
    raw.put("/tidb-binlog/v1/hold", "{", None).await.unwrap();
    std::fs::write(dir.path().join("hold.json"), "{").unwrap();
    for registry in [&in_etcd, &in_directory] {
        assert!(matches!(registry.hold().await, Err(Error::InvalidEntry { .. })));
        registry.release_hold(Some("anna"), end).await.unwrap();
        assert_eq!(registry.hold().await.unwrap(), Some(Hold::default()));
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn one_bad_entry_does_not_hide_the_others() {
    let etcd = Etcd::start().unwrap();
    let registry = Registry::etcd(&[etcd.url()], &TlsConfig::default()).await.unwrap();
    registry.put(NodeKind::Pump, &status("good", 1)).await.unwrap();
    let mut raw = Client::connect([etcd.url()], None).await.unwrap();
    raw.put("/tidb-binlog/v1/pumps/bad", "{", None).await.unwrap();
    raw.put("/tidb-binlog/v1/pumps/null", "null", None).await.unwrap();
    raw.put("/tidb-binlog/v1/pumps/good/deeper", "anything", None).await.unwrap();
    raw.put("/tidb-binlog/v1/pumpsy", "anything", None).await.unwrap();
    assert_eq!(registry.list_readable(NodeKind::Pump).await.unwrap(), [status("good", 1)]);
    let listing = registry.listing(NodeKind::Pump).await.unwrap();
    assert_eq!(listing.invalid_entries.len(), 1);
    assert_eq!(listing.invalid_entries[0].0, "/tidb-binlog/v1/pumps/bad");
    let error = registry.get(NodeKind::Pump, &id("bad")).await.unwrap_err();
    assert!(matches!(error, Error::InvalidEntry { .. }), "{error}");
    // The node writes its entry again, which repairs it.
    registry.put(NodeKind::Pump, &status("bad", 2)).await.unwrap();
    assert_eq!(registry.list_readable(NodeKind::Pump).await.unwrap().len(), 2);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_dead_endpoint_and_a_restart_cost_nothing_but_time() {
    let mut etcd = Etcd::start().unwrap();
    let dead = format!("http://127.0.0.1:{}", free_port());
    for urls in [[dead.clone(), etcd.url()], [etcd.url(), dead]] {
        let registry = Registry::etcd(&urls, &TlsConfig::default()).await.unwrap();
        for n in 0..50 {
            registry.put(NodeKind::Pump, &status("a", n)).await.unwrap();
        }
    }
    let registry = Registry::etcd(&[etcd.url()], &TlsConfig::default()).await.unwrap();
    registry.put(NodeKind::Pump, &status("a", 1)).await.unwrap();
    etcd.kill9();
    let during = tokio::spawn({
        let registry = registry.clone();
        async move { registry.put(NodeKind::Pump, &status("b", 2)).await }
    });
    let _running =
        tokio::task::spawn_blocking(move || etcd.restart().map(|()| etcd)).await.unwrap().unwrap();
    during.await.unwrap().unwrap();
    assert_eq!(registry.list_readable(NodeKind::Pump).await.unwrap().len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_is_never_seen_half_written() {
    let dir = tempfile::tempdir().unwrap();
    let registry = Registry::directory(&dir.path().join("cluster")).unwrap();
    assert_eq!(registry.list_readable(NodeKind::Pump).await.unwrap(), []);
    let mut writers = tokio::task::JoinSet::new();
    for n in 0..8i64 {
        let registry = registry.clone();
        writers.spawn(async move {
            for round in 0..10 {
                // All tasks write one common node, and each one its own.
                registry.put(NodeKind::Pump, &status("shared", n * 100 + round)).await.unwrap();
                registry.put(NodeKind::Pump, &status(&format!("host:{n}"), round)).await.unwrap();
                let listing = registry.listing(NodeKind::Pump).await.unwrap();
                assert_eq!(listing.invalid_entries, []);
            }
        });
    }
    while let Some(done) = writers.join_next().await {
        done.unwrap();
    }
    let nodes = registry.list_readable(NodeKind::Pump).await.unwrap();
    assert_eq!(nodes.len(), 9);
    assert!(nodes.is_sorted_by_key(|node| node.node_id.clone()));
    assert_eq!(
        registry.get(NodeKind::Pump, &id("host:3")).await.unwrap(),
        Some(status("host:3", 9))
    );
    assert_eq!(registry.list_readable(NodeKind::Drainer).await.unwrap(), []);
    std::fs::write(dir.path().join("cluster/pumps/x.json"), "{").unwrap();
    assert_eq!(registry.listing(NodeKind::Pump).await.unwrap().invalid_entries.len(), 1);
}

fn holder(owner: &str, incarnation: u64) -> LeaseHolder {
    LeaseHolder {
        node_id: id("pump0"),
        host: format!("{owner}:1"),
        owner: owner.to_owned(),
        incarnation,
    }
}

/// The rules for name leases in both kinds of registry.
async fn a_name_has_one_owner(registry: &Registry) {
    let ttl = Duration::from_secs(60);
    assert_eq!(registry.live_nodes(NodeKind::Pump).await.unwrap(), []);
    let mut first = registry.acquire_name(NodeKind::Pump, holder("a", 1), ttl).await.unwrap();
    assert_eq!(registry.live_nodes(NodeKind::Pump).await.unwrap(), [holder("a", 1)]);
    assert_eq!(registry.live_nodes(NodeKind::Drainer).await.unwrap(), []);
    let taken = registry.acquire_name(NodeKind::Pump, holder("b", 1), ttl).await.unwrap_err();
    assert!(matches!(&taken, Error::NameInUse { host, .. } if host == "a:1"), "{taken}");
    // The lease is not where the original would list it.
    assert_eq!(registry.listing(NodeKind::Pump).await.unwrap(), Default::default());
    first.renew().await.unwrap();
    first.release().await.unwrap();
    let second = registry.acquire_name(NodeKind::Pump, holder("b", 1), ttl).await.unwrap();
    second.release().await.unwrap();
    assert_eq!(registry.live_nodes(NodeKind::Pump).await.unwrap(), []);
}

#[tokio::test]
async fn a_name_has_one_owner_in_a_directory() {
    let dir = tempfile::tempdir().unwrap();
    a_name_has_one_owner(&Registry::directory(&dir.path().join("cluster")).unwrap()).await;
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_name_has_one_owner_in_etcd() {
    let mut cluster = FakeCluster::start().unwrap();
    let registry = Registry::etcd(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    a_name_has_one_owner(&registry).await;

    // A killed process starts again. It can take over its own old lease.
    let ttl = Duration::from_secs(60);
    let killed = registry.acquire_name(NodeKind::Pump, holder("a", 1), ttl).await.unwrap();
    let mut again = registry.acquire_name(NodeKind::Pump, holder("a", 2), ttl).await.unwrap();
    // The old process cannot renew its lease any more.
    let mut killed = killed;
    let mut raw = Client::connect([cluster.url()], None).await.unwrap();
    let leases = raw.leases().await.unwrap().leases().len();
    assert_eq!(leases, 2);
    again.renew().await.unwrap();

    // etcd was down for longer than the lease, so the name is taken again.
    cluster.etcd().unwrap().expire_leases().await.unwrap();
    assert_eq!(registry.live_nodes(NodeKind::Pump).await.unwrap(), []);
    again.renew().await.unwrap();
    assert_eq!(registry.live_nodes(NodeKind::Pump).await.unwrap(), [holder("a", 2)]);
    assert!(matches!(killed.renew().await, Err(Error::NameInUse { .. })));
    cluster.etcd().unwrap().restart().unwrap();
    again.renew().await.unwrap();

    // Without renewal the lease expires.
    registry.acquire_name(NodeKind::Pump, holder("a", 3), Duration::from_secs(5)).await.unwrap();
    for _ in 0..300 {
        if registry.live_nodes(NodeKind::Pump).await.unwrap().is_empty() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!("the mark of a dead node stays");
}

/// PD compacts its etcd about every hour.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_compaction_is_not_noticed() {
    let etcd = Etcd::start().unwrap();
    let registry = Registry::etcd(&[etcd.url()], &TlsConfig::default()).await.unwrap();
    let mut mark = registry
        .acquire_name(NodeKind::Pump, holder("a", 1), Duration::from_secs(60))
        .await
        .unwrap();
    let mut raw = Client::connect([etcd.url()], None).await.unwrap();
    for n in 0..10 {
        registry.put(NodeKind::Pump, &status("pump0", n)).await.unwrap();
        let revision = raw.get(PUMP, None).await.unwrap().header().unwrap().revision();
        raw.compact(revision, None).await.unwrap();
        assert_eq!(registry.list_readable(NodeKind::Pump).await.unwrap(), [status("pump0", n)]);
        mark.renew().await.unwrap();
    }
}

/// etcd has three members, and the leader is killed.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_loss_of_etcds_leader_costs_nothing_but_time() {
    let mut members = Etcd::start_three().unwrap();
    let urls: Vec<String> = members.iter().map(Etcd::url).collect();
    let registry = Registry::etcd(&urls, &TlsConfig::default()).await.unwrap();
    let mut mark = registry
        .acquire_name(NodeKind::Pump, holder("a", 1), Duration::from_secs(60))
        .await
        .unwrap();
    registry.put(NodeKind::Pump, &status("pump0", 1)).await.unwrap();
    let mut leader = None;
    for (n, url) in urls.iter().enumerate() {
        let status = Client::connect([url], None).await.unwrap().status().await.unwrap();
        if status.header().unwrap().member_id() == status.leader() {
            leader = Some(n);
        }
    }
    members[leader.expect("none of them leads")].kill9();
    registry.put(NodeKind::Pump, &status("pump0", 2)).await.unwrap();
    assert_eq!(registry.list_readable(NodeKind::Pump).await.unwrap(), [status("pump0", 2)]);
    mark.renew().await.unwrap();
    assert_eq!(registry.live_nodes(NodeKind::Pump).await.unwrap(), [holder("a", 1)]);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_watch_that_timed_out_before_its_start_skips_no_import() {
    let etcd = Etcd::start().unwrap();
    let registry = Registry::etcd(&[etcd.url()], &TlsConfig::default()).await.unwrap();
    let mut watch = registry.watch_imports(ClusterId(1)).unwrap();
    watch.running().await.unwrap();
    let mut client = Client::connect([etcd.url()], None).await.unwrap();
    client.put("/tidb/brie/import/lightning/short", "", None).await.unwrap();
    client.delete("/tidb/brie/import/lightning/short", None).await.unwrap();
    assert_eq!(watch.running().await.unwrap(), []);
    let mut seen = watch.changed(Duration::ZERO).await.unwrap();
    if seen.is_empty() {
        seen = watch.changed(Duration::from_secs(30)).await.unwrap();
    }
    assert_eq!(seen.first(), ImportTask::registered("lightning/short").as_ref());
}

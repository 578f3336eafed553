//! The life of a node in the registry, in a real etcd and in a directory.

use std::future::{pending, ready};
use std::time::Duration;

use binlog_cluster::{Action, Error, LeaseHolder, NodeKind, NodeState, Registry, RunningNode};
use binlog_testkit::Etcd;
use binlog_types::{CommitTs, NodeId, TlsConfig, Ts};

const HEARTBEAT: Duration = Duration::from_secs(1);

fn node(registry: &Registry, owner: &str) -> RunningNode {
    let holder = LeaseHolder {
        node_id: NodeId::new("n").unwrap(),
        host: format!("{owner}:1"),
        owner: owner.to_owned(),
        incarnation: 1,
    };
    RunningNode::new(registry.clone(), NodeKind::Drainer, holder, NodeState::Online)
}

async fn the_last_request_decides_the_final_state(registry: &Registry) {
    for (action, stopping, end) in [
        (Action::Pause, NodeState::Pausing, NodeState::Paused),
        (Action::Close, NodeState::Closing, NodeState::Offline),
    ] {
        let node = node(registry, "a");
        let mut lease = node.claim_name(HEARTBEAT, Ts::new(1)).await.unwrap();
        assert_eq!(node.publish(CommitTs::new(5), Ts::new(6)).await.unwrap(), None);
        let changes = node.state_changes();
        node.request(action).unwrap();
        assert!(changes.has_changed().unwrap());
        assert_eq!(
            node.request(Action::Close),
            Err(stopping),
            "only an online node accepts a request"
        );
        lease.hold(ready(())).await.unwrap();
        drop(lease);
        assert_eq!(registry.live_nodes(NodeKind::Drainer).await.unwrap(), [], "the name is free");
        node.finish(CommitTs::new(7), Ts::new(8)).await;
        let entry = registry.get(NodeKind::Drainer, node.id()).await.unwrap().unwrap();
        assert_eq!((entry.state, entry.max_commit_ts, entry.update_ts), (end, 7, 8));
    }
    let unasked = node(registry, "a");
    unasked.finish(CommitTs::new(7), Ts::new(8)).await;
    assert_eq!(unasked.state(), NodeState::Paused);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn the_last_request_decides_the_final_state_in_etcd() {
    let etcd = Etcd::start().unwrap();
    let registry = Registry::etcd(&[etcd.url()], &TlsConfig::default()).await.unwrap();
    the_last_request_decides_the_final_state(&registry).await;
}

#[tokio::test]
async fn the_last_request_decides_the_final_state_in_a_directory() {
    let dir = tempfile::tempdir().unwrap();
    the_last_request_decides_the_final_state(&Registry::directory(dir.path()).unwrap()).await;
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_node_notices_that_another_process_has_its_name() {
    let etcd = Etcd::start().unwrap();
    let registry = Registry::etcd(&[etcd.url()], &TlsConfig::default()).await.unwrap();
    let other = node(&registry, "b");
    let node = node(&registry, "a");
    let mut lease = node.claim_name(HEARTBEAT, Ts::new(1)).await.unwrap();
    etcd.expire_leases().await.unwrap();
    let mut others = other.claim_name(HEARTBEAT, Ts::new(1)).await.unwrap();
    let ended = lease.hold(pending()).await;
    assert!(matches!(&ended, Err(Error::NameInUse { host, .. }) if host == "b:1"), "{ended:?}");

    // Both write the same entry, and each finds that of the other one.
    let publish = async |node: &RunningNode| {
        node.publish(CommitTs::ZERO, Ts::new(2)).await.unwrap().map(|replaced| replaced.host)
    };
    assert_eq!(publish(&node).await, None);
    assert_eq!(publish(&other).await.as_deref(), Some("a:1"));
    assert_eq!(publish(&node).await.as_deref(), Some("b:1"));

    others.hold(ready(())).await.unwrap();
    lease.renew().await.unwrap();
    assert_eq!(registry.live_nodes(NodeKind::Drainer).await.unwrap()[0].owner, "a");
}

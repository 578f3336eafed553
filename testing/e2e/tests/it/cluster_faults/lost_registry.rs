//! etcd loses all its data: the entries of the nodes, their name leases, and the hold.

use std::time::Duration;

use binlog_cluster::NodeKind;
use binlog_testkit::wait_until;
use tokio::time::sleep;

use super::site::{EAGER_GC, LIMIT, Site, eventually};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn running_nodes_register_again_and_put_the_hold_back() {
    let mut site = Site::new();
    let mut pumps = [0, 1].map(|pump| site.start_pump(pump, &EAGER_GC));
    let mut drainer = site.start_drainer();
    let before = site.send(0, 0).await;
    site.run("binlogctl", &["hold", "-for=36500"]).unwrap();
    let hold = site.registry().await.hold().await.unwrap();
    site.wait_for_checkpoint(&mut drainer, before);
    site.run_gc(0).await;
    pumps[0].wait_for_output("an operator holds", LIMIT).unwrap();

    site.cluster.etcd().unwrap().restart_empty().unwrap();
    site.send(1, 1).await;
    site.send(2, 0).await;
    site.assert_replicated(&mut drainer).await;
    site.wait_for_nodes(NodeKind::Pump, 2).await;
    site.wait_for_nodes(NodeKind::Drainer, 1).await;
    assert_eq!(site.run_gc(0).await, 0);
    assert_eq!(site.registry().await.hold().await.unwrap(), hold);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_restarted_drainer_waits_for_a_pump_that_was_down() {
    let mut site = Site::new();
    let mut pumps = [0, 1].map(|pump| site.start_pump(pump, &[]));
    let mut drainer = site.start_drainer();
    let before = site.send(0, 0).await;
    site.wait_for_checkpoint(&mut drainer, before);
    drainer.kill9();
    let of_second = site.send(1, 1).await;
    let last = site.send(2, 0).await;
    for pump in &mut pumps {
        pump.kill9();
    }

    site.cluster.etcd().unwrap().restart_empty().unwrap();
    // No pump runs, so only the drainer can remember the second one.
    drainer = site.start_drainer();
    let registry = site.registry().await;
    let knows_both = async || registry.list_all(NodeKind::Pump).await.unwrap().len() == 2;
    eventually("the drainer reads the registry", async || {
        knows_both().await || drainer.output().contains("no pump is registered")
    })
    .await;
    pumps[0] = site.start_pump(0, &[]);
    site.wait_for_watermark(0, last).await;
    // The drainer tries to connect every three seconds, and saves its checkpoint every second.
    sleep(Duration::from_secs(4)).await;
    assert!(site.checkpoint() < of_second);

    pumps[1] = site.start_pump(1, &[]);
    site.assert_replicated(&mut drainer).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_restarted_pump_remembers_the_nodes_that_were_down() {
    let mut site = Site::new();
    let mut pumps = [0, 1].map(|pump| site.start_pump(pump, &EAGER_GC));
    let mut drainer = site.start_drainer();
    let before = site.send(0, 0).await;
    site.wait_for_checkpoint(&mut drainer, before);
    assert!(drainer.stop(LIMIT).unwrap().success());
    site.send(1, 1).await;
    let last = site.send(2, 0).await;
    site.wait_for_watermark(0, last).await;
    pumps[0].wait_for_output("[pumps=pump1] [drainers=drainer]", LIMIT).unwrap();
    pumps[1].kill9();
    assert!(pumps[0].stop(LIMIT).unwrap().success());

    site.cluster.etcd().unwrap().restart_empty().unwrap();
    pumps[0] = site.start_pump(0, &EAGER_GC);
    site.wait_for_watermark(0, site.cluster.now().raw()).await;
    assert!(site.run_gc(0).await <= site.checkpoint());
    let into = format!("-into=sqlite:{}", site.path("restored.db").display());
    let refused = site.run("reparo", &["restore", &into, &format!("-stop={last}")]).unwrap_err();
    assert!(refused.contains("A complete range needs all pumps"), "{refused}");
    site.run("binlogctl", &["offline-pump", "-node-id=pump0"]).unwrap();
    assert!(wait_until(LIMIT, || site
        .http(0, "GET", "/debug/drain")
        .contains(r#""nodeId":"drainer""#)));

    pumps[1] = site.start_pump(1, &EAGER_GC);
    site.assert_replicated(&mut site.start_drainer()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_pump_that_is_gone_for_good_can_be_taken_offline() {
    let mut site = Site::new();
    let mut pumps = [0, 1].map(|pump| site.start_pump(pump, &[]));
    let mut drainer = site.start_drainer();
    let before = site.send(0, 0).await;
    site.wait_for_checkpoint(&mut drainer, before);
    pumps[1].kill9();

    site.cluster.etcd().unwrap().restart_empty().unwrap();
    site.send(1, 0).await;
    site.send(2, 0).await;
    let take_offline =
        || site.run("binlogctl", &["update-pump", "-node-id=pump1", "-state=offline"]).is_ok();
    assert!(wait_until(LIMIT, take_offline));
    site.assert_replicated(&mut drainer).await;
}

//! PD has no leader, TiKV does not serve a region, or the drainer cannot read the list of pumps.
//!
//! An outage of PD lasts a little longer than the name leases, or five minutes with
//! `BINLOG_TEST_LONG`. `BINLOG_OUTAGE_SECONDS` sets another length.

use std::time::Duration;

use binlog_cluster::NodeKind;
use binlog_proto::binlog::{Binlog, BinlogType, PrewriteValue};
use binlog_testkit::{Outcome, RegionFault};
use binlog_types::StartTs;
use prost::Message as _;
use tokio::time::sleep;

use super::site::{LIMIT, Site};

fn outage() -> Duration {
    let default = if std::env::var_os("BINLOG_TEST_LONG").is_some() { 300 } else { 12 };
    Duration::from_secs(
        std::env::var("BINLOG_OUTAGE_SECONDS").map_or(default, |text| text.parse().unwrap()),
    )
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn without_a_leader_of_pd_pumps_take_binlogs_and_the_drainer_waits() {
    let mut site = Site::new();
    let _pumps = [0, 1].map(|pump| site.start_pump(pump, &[]));
    let mut drainer = site.start_drainer();
    let before = site.send(0, 0).await;
    site.wait_for_checkpoint(&mut drainer, before);

    site.cluster.elect("nobody");
    site.cluster.etcd().unwrap().kill9();
    sleep(outage()).await;
    let during = site.send(1, 1).await;
    assert_eq!([0, 1].map(|pump| site.http(pump, "GET", "/ready")), ["ok\n"; 2]);
    assert!(drainer.is_running() && site.checkpoint() < during);

    let etcd = site.cluster.etcd().unwrap();
    etcd.restart().unwrap();
    etcd.expire_leases().await.unwrap();
    site.cluster.elect(&site.cluster.url());
    site.send(2, 0).await;
    site.assert_replicated(&mut drainer).await;
    site.wait_for_nodes(NodeKind::Pump, 2).await;
    site.wait_for_nodes(NodeKind::Drainer, 1).await;
}

/// The pump needs TiKV for the schema, and for the outcome of a transaction whose TiDB has died.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn without_tikv_pumps_take_binlogs_and_the_drainer_waits() {
    let site = Site::new();
    let mut pump = site.start_pump(0, &[]);
    let mut drainer = site.start_drainer();
    let before = site.send(0, 0).await;
    site.wait_for_checkpoint(&mut drainer, before);

    let faults = [
        RegionFault::NotLeader { hint: false },
        RegionFault::Unavailable,
        RegionFault::RegionNotFound,
    ];
    site.cluster.fail_regions(faults.into_iter().cycle().take(1_000_000));
    let start_ts = before - 1;
    site.cluster.set_txn("orphan", StartTs::new(start_ts), Outcome::RolledBack);
    let orphan = Binlog {
        tp: BinlogType::Prewrite as i32,
        start_ts: start_ts as i64,
        prewrite_key: Some("orphan".into()),
        prewrite_value: Some(
            PrewriteValue { schema_version: 1, mutations: Vec::new() }.encode_to_vec().into(),
        ),
        ..Binlog::default()
    };
    site.client(0).await.send(&orphan).await.unwrap();
    let during = site.send(1, 0).await;
    sleep(outage()).await;
    pump.wait_for_output("cannot ask TiKV whether a transaction committed", LIMIT).unwrap();
    site.send(2, 0).await;
    assert!(drainer.is_running() && site.checkpoint() < during);

    site.cluster.repair_regions();
    site.assert_replicated(&mut drainer).await;
}

/// The drainer still reaches the first pump. If it read on, it would pass the binlogs of the
/// second.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_drainer_that_cannot_list_the_pumps_misses_no_new_pump() {
    const INVALID_ENTRY: &str = "/tidb-binlog/v1/pumps/invalid";
    let mut site = Site::new();
    let _first = site.start_pump(0, &[]);
    let mut drainer = site.start_drainer();
    let before = site.send(0, 0).await;
    site.wait_for_checkpoint(&mut drainer, before);

    let mut etcd =
        etcd_client::Client::connect([site.cluster.etcd().unwrap().url()], None).await.unwrap();
    etcd.put(INVALID_ENTRY, "{", None).await.unwrap();
    let _second = site.start_pump(1, &[]);
    let of_second = site.send(1, 1).await;
    site.wait_for_watermark(0, site.send(2, 0).await).await;
    // The drainer saves its checkpoint every second.
    sleep(Duration::from_secs(2)).await;
    assert!(site.checkpoint() < of_second);

    etcd.delete(INVALID_ENTRY, None).await.unwrap();
    site.assert_replicated(&mut drainer).await;
}

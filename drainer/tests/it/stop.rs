//! Faults that occur while a drainer stops.

use std::time::Duration;

use binlog_cluster::{LeaseHolder, NodeKind, NodeState, Registry};
use binlog_drainer::{Config, Drainer, Error};
use binlog_testkit::{FakeCluster, Mariadb, eventually};
use binlog_types::{CommitTs, TlsConfig};
use sqlx::Connection as _;
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection};

use crate::site::Site;

/// The drainer notices the restart only when it saves its last checkpoint. It must not start again
/// then.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_drainer_that_stops_does_not_start_again_after_a_failover() {
    let site = Site::new();
    let _pump = site.pump("pump").await;
    let mut server = Mariadb::start().unwrap();
    let mut config = site.config();
    config.syncer.db_type = "mysql".to_owned();
    let to = &mut config.syncer.to;
    to.path = String::new();
    to.host = "127.0.0.1".to_owned();
    to.port = server.port().into();
    to.user = "root".to_owned();
    // The sink tells a restart by the server's uptime.
    let is_ready = "SELECT 1 FROM tidb_binlog.checkpoint, information_schema.global_status \
                    WHERE variable_name = 'UPTIME' AND variable_value > 8";
    let shutdown = async {
        while !server.sql(is_ready).is_ok_and(|rows| !rows.is_empty()) {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        server.restart().unwrap();
    };
    let running = binlog_drainer::run(config, shutdown);
    let result = tokio::time::timeout(Duration::from_secs(120), running).await.expect("it goes on");
    assert!(
        matches!(&result, Err(Error::ApplyFailed { source, .. }) if source.may_have_lost_rows()),
        "{result:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_drainer_that_loses_its_name_while_it_stops_writes_nothing_more() {
    let site = Site::new();
    let mut cluster = FakeCluster::start().unwrap();
    let registry = Registry::etcd(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    let config = Config {
        cluster_dir: String::new(),
        pd_urls: vec![cluster.url()],
        initial_commit_ts: None,
        ..site.config()
    };
    let drainer = Drainer::start(config).await.unwrap();
    let id = drainer.node_id().clone();
    let state = async || registry.get(NodeKind::Drainer, &id).await.unwrap().unwrap().state;
    eventually("no checkpoint", async || drainer.checkpoint() > CommitTs::ZERO).await;

    // A lock in the downstream blocks the last checkpoint.
    let options = SqliteConnectOptions::new().filename(site.path("down.db"));
    let mut blocker = SqliteConnection::connect_with(&options).await.unwrap();
    sqlx::query("BEGIN IMMEDIATE").execute(&mut blocker).await.unwrap();
    let stopping = tokio::spawn(drainer.run_until(std::future::ready(())));
    eventually("the drainer does not stop", async || state().await == NodeState::Pausing).await;

    let holder = registry.live_nodes(NodeKind::Drainer).await.unwrap().remove(0);
    cluster.etcd().unwrap().expire_leases().await.unwrap();
    let other = LeaseHolder { owner: "other".to_owned(), host: "127.0.0.1:2".to_owned(), ..holder };
    let _lease =
        registry.acquire_name(NodeKind::Drainer, other, Duration::from_secs(60)).await.unwrap();
    let ended = tokio::time::timeout(Duration::from_secs(20), stopping).await;
    assert!(matches!(ended, Ok(Ok(Err(Error::NameTaken(_))))), "{ended:?}");
    assert_eq!(state().await, NodeState::Pausing, "the entry belongs to the other drainer now");
}

//! The drainer replaces an original one, in a cluster with PD, etcd, TiKV, original pumps and
//! MariaDB.

use std::time::{Duration, Instant};

use binlog_cluster::{LeaseHolder, NodeKind, NodeState, NodeStatus, Registry};
use binlog_drainer::{Config, Drainer, Error};
use binlog_proto::binlog::Binlog;
use binlog_testkit::{Comparison, FakeCluster, OriginalPump, SqlServer, assert_same, fixtures};
use binlog_types::{NodeId, TlsConfig, Ts};
use prost::Message as _;
use tokio::sync::oneshot;

/// The Go implementation has no name lease. Only its entry, which it writes every second, shows
/// that it runs.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn an_original_that_runs_keeps_its_name() {
    let cluster = FakeCluster::start().unwrap();
    let registry = Registry::etcd(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    let id = NodeId::new("drainer").unwrap();
    let write = async |state, age_millis| {
        let mut entry = NodeStatus::new(id.clone(), "127.0.0.1:1", state);
        entry.update_ts = cluster.now().minus_millis(age_millis).as_i64();
        registry.put(NodeKind::Drainer, &entry).await.unwrap()
    };
    write(NodeState::Online, 500).await;
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    let mut config = Config {
        addr: "127.0.0.1:0".to_owned(),
        node_id: id.to_string(),
        pd_urls: vec![cluster.url()],
        data_dir: path("data"),
        ..Config::default()
    };
    config.syncer.db_type = "sqlite".to_owned();
    config.syncer.to.path = path("down.db");
    let starting = tokio::spawn(Drainer::start(config));
    for _ in 0..3 {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let before = write(NodeState::Online, 0).await.unwrap();
        assert_eq!(before.host, "127.0.0.1:1", "both run");
    }
    assert!(
        !dir.path().join("down.db").exists(),
        "the checkpoint was read while the original still applied"
    );
    // The entry as it looks some time after the original has stopped.
    write(NodeState::Paused, 20_000).await;
    let drainer =
        tokio::time::timeout(Duration::from_secs(10), starting).await.unwrap().unwrap().unwrap();
    assert_eq!(
        registry.get(NodeKind::Drainer, &id).await.unwrap().unwrap().host,
        drainer.addr().to_string()
    );
    drainer.run_until(std::future::ready(())).await.unwrap();
}

/// A drainer that was cut off from etcd for too long must not write beside the one that has its
/// name now.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn a_drainer_stops_when_another_process_has_its_name() {
    let mut cluster = FakeCluster::start().unwrap();
    let registry = Registry::etcd(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    let mut config = Config {
        addr: "127.0.0.1:0".to_owned(),
        node_id: "drainer".to_owned(),
        pd_urls: vec![cluster.url()],
        data_dir: path("data"),
        ..Config::default()
    };
    config.syncer.db_type = "sqlite".to_owned();
    config.syncer.to.path = path("down.db");
    let drainer = Drainer::start(config).await.unwrap();
    let running = tokio::spawn(drainer.run_until(std::future::pending()));

    let holder = registry.live_nodes(NodeKind::Drainer).await.unwrap().remove(0);
    cluster.etcd().unwrap().expire_leases().await.unwrap();
    let other = LeaseHolder { owner: "other".to_owned(), host: "127.0.0.1:2".to_owned(), ..holder };
    let _lease = registry
        .acquire_name(NodeKind::Drainer, other.clone(), Duration::from_secs(60))
        .await
        .unwrap();
    let ended = tokio::time::timeout(Duration::from_secs(10), running).await.unwrap().unwrap();
    assert!(matches!(ended, Err(Error::NameTaken(_))), "{ended:?}");
    assert_eq!(registry.live_nodes(NodeKind::Drainer).await.unwrap(), [other]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn pumps_of_the_original_are_replicated_with_the_schema_from_tikv() {
    for server in SqlServer::both().unwrap() {
        let dir = tempfile::tempdir().unwrap();
        let cluster = FakeCluster::for_fixture("txn").unwrap();
        cluster.show_all();
        cluster.release_tso();
        let registry = Registry::etcd(&[cluster.url()], &TlsConfig::default()).await.unwrap();
        let mut last = 0;
        for number in 0..3 {
            for payload in fixtures::pulled("txn", number).unwrap() {
                last = last.max(Binlog::decode(payload).unwrap().commit_ts);
            }
        }
        for number in 0..3 {
            let pump =
                OriginalPump::captured("txn", number).unwrap().with_fake_binlogs(last).gzip_only();
            let host = pump.serve().await.unwrap();
            let id = NodeId::new(&format!("original-{number}")).unwrap();
            registry
                .put(NodeKind::Pump, &NodeStatus::new(id, host, NodeState::Online))
                .await
                .unwrap();
        }
        server.sql("CREATE USER drainer@'127.0.0.1' IDENTIFIED BY 'secret'").unwrap();
        server.sql("GRANT ALL ON *.* TO drainer@'127.0.0.1'").unwrap();

        let mut config = Config {
            addr: "127.0.0.1:0".to_owned(),
            node_id: "in-place".to_owned(),
            pd_urls: vec![cluster.url()],
            data_dir: dir.path().join("data").to_str().unwrap().to_owned(),
            compressor: "gzip".to_owned(),
            initial_commit_ts: Some(0),
            ..Config::default()
        };
        config.syncer.loopback_control = true;
        config.syncer.channel_id = 7;
        config.syncer.to.host = "127.0.0.1".to_owned();
        config.syncer.to.port = i64::from(server.port());
        config.syncer.to.user = "drainer".to_owned();
        config.syncer.to.encrypted_password =
            binlog_cli::secret_key(|_| None).unwrap().encrypt("secret");
        let drainer = Drainer::start(config).await.unwrap();
        let (stop, stopped) = oneshot::channel::<()>();
        let addr = drainer.addr().to_string();
        let running = tokio::spawn(drainer.run_until(async {
            let _ = stopped.await;
        }));
        let begun = Instant::now();
        let id = NodeId::new("in-place").unwrap();
        loop {
            let status = registry.get(NodeKind::Drainer, &id).await.unwrap().unwrap();
            if status.max_commit_ts >= last {
                break;
            }
            assert!(
                !running.is_finished() && begun.elapsed() < Duration::from_secs(120),
                "stuck at {status:?}"
            );
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let status = crate::replicate::http(&addr, "GET /status").await;
        assert!(
            status.contains("original-0") && status.contains("\"AcceptedGaps\":[]"),
            "{status}"
        );
        let marks = server
            .sql("SELECT COUNT(*) FROM retl._drainer_repl_mark WHERE channel_id = 7 AND val > 1")
            .unwrap();
        assert_ne!(marks.trim(), "0", "transactions carry the mark");
        stop.send(()).unwrap();
        running.await.unwrap().unwrap();
        let mut actual = server.dump_all().unwrap();
        actual.tables.retain(|(schema, _), _| schema != "retl");
        assert_same(&fixtures::contents("txn", "end").unwrap(), &actual, &Comparison::exact());
        // The original reads these when it returns.
        let row = server.sql("SELECT checkPoint FROM tidb_binlog.checkpoint").unwrap();
        assert!(row.trim().starts_with("{\"consistent\":true,\"commitTS\":"), "{row}");
        assert!(row.contains("\"ts-map\":{},\"schema-version\":"), "{row}");
        let status = registry.get(NodeKind::Drainer, &id).await.unwrap().unwrap();
        assert_eq!(status.state, NodeState::Paused);
        assert!(Ts::new(status.max_commit_ts as u64) >= Ts::new(last as u64));
    }
}

//! Tests `hold` and `release` against a fake PD, etcd and an embedded cluster.

use binlog_testkit::FakeCluster;
use binlog_types::{SystemClock, TlsConfig};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;

const DAY_SECONDS: i64 = 86_400;

/// Answers one request as a drainer that pauses. Returns its address.
async fn pausing_drainer() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut request = vec![0; 4096];
        let length = stream.read(&mut request).await.unwrap();
        assert!(request[..length].starts_with(b"PUT /state/d1/pause "));
        let body = r#"{"message":"ok","code":200,"data":null}"#;
        let reply = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        stream.write_all(reply.as_bytes()).await.unwrap();
    });
    address
}

fn node(name: &str, host: &str) -> NodeStatus {
    NodeStatus::new(NodeId::new(name).unwrap(), host, NodeState::Online)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_hold_reaches_pd_pumps_and_drainers() {
    let cluster = FakeCluster::start().unwrap();
    // TiDB's GC is about to delete everything up to here.
    let gc_target = cluster.now();
    let pd = PdClient::connect(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    pd.update_service_safe_point("gc_worker", Duration::MAX, gc_target).await.unwrap();
    let registry = Registry::etcd(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    registry.put(NodeKind::Pump, &node("p1", "127.0.0.1:1").owned_by("store")).await.unwrap();
    registry.put(NodeKind::Drainer, &node("d1", &pausing_drainer().await)).await.unwrap();
    let clock = SystemClock::handle();
    let config = Config {
        pd_urls: vec![cluster.url()],
        hold_length: "24h".to_owned(),
        pause_drainers: true,
        ..Config::default()
    };
    let report = hold(&registry, &config, &clock).await.unwrap();
    assert_eq!(report.failures, [""; 0]);
    assert_eq!(report.done.len(), 3, "{report:?}");
    assert!(report.done[2].contains(&local_time(gc_target)), "{report:?}");
    assert_eq!(cluster.service_safe_points()[SERVICE], gc_target);
    assert_eq!(cluster.service_safe_point_ttl(SERVICE), Some(DAY_SECONDS));
    let first = registry.hold().await.unwrap().unwrap();
    let seconds_left = (first.end_ts.physical() - cluster.now().physical()) / 1000;
    assert!(
        (DAY_SECONDS as u64 - 60..=DAY_SECONDS as u64).contains(&seconds_left),
        "{seconds_left}"
    );
    assert_eq!(first.paused_drainers, [NodeId::new("d1").unwrap()]);

    // An earlier run has paused this drainer, and ended before it recorded that.
    let d2 = NodeStatus { state: NodeState::Paused, ..node("d2", "127.0.0.1:4") };
    registry.put(NodeKind::Drainer, &d2).await.unwrap();
    // A shorter hold does not shorten the first one. Nobody answers at the drainer's address
    // any more, and a pump of the original has joined.
    registry.put(NodeKind::Pump, &node("old", "127.0.0.1:2")).await.unwrap();
    let config = Config { hold_length: "1h".to_owned(), ..config };
    let report = hold(&registry, &config, &clock).await.unwrap();
    assert_eq!(report.failures.len(), 2, "{report:?}");
    assert!(report.failures[0].contains("d1") && report.failures[1].contains("old"), "{report:?}");
    let error = report.print().unwrap_err();
    assert!(error.to_string().contains("drainer d1 is not paused"), "{error}");
    let second = registry.hold().await.unwrap().unwrap();
    assert_eq!((second.end_ts, second.paused_drainers.len()), (first.end_ts, 2));
    assert!(cluster.service_safe_point_ttl(SERVICE).unwrap() > DAY_SECONDS - 60);

    let paused = NodeStatus { state: NodeState::Paused, ..node("d1", "127.0.0.1:3") };
    registry.put(NodeKind::Drainer, &paused).await.unwrap();
    registry.put(NodeKind::Drainer, &NodeStatus { state: NodeState::Offline, ..d2 }).await.unwrap();
    let report = release(&registry, &config, &clock).await.unwrap();
    assert_eq!((report.next_steps.len(), report.failures.len()), (1, 0), "{report:?}");
    assert!(report.next_steps[0].contains("d1 on 127.0.0.1:3"), "{report:?}");
    assert!(!registry.hold().await.unwrap().unwrap().is_active(cluster.now()));
    assert_eq!(cluster.service_safe_points().into_keys().collect::<Vec<_>>(), ["gc_worker"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_release_does_not_end_the_hold_of_others() {
    let cluster = FakeCluster::start().unwrap();
    let registry = Registry::etcd(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    let clock = SystemClock::handle();
    let mut config =
        Config { pd_urls: vec![cluster.url()], hold_length: "24h".to_owned(), ..Config::default() };
    let end = Ts::compose(clock.unix_millis() + 3_600_000, 0);
    registry.extend_hold(Hold::new("carl on db2", end)).await.unwrap();
    assert!(hold(&registry, &config, &clock).await.unwrap().failures.is_empty());
    let report = release(&registry, &config, &clock).await.unwrap();
    assert!(report.failures.is_empty() && report.done.len() == 1, "{report:?}");
    assert!(
        report.done[0].contains("carl on db2 until") && report.next_steps[1].contains("-force")
    );
    assert_eq!(registry.hold().await.unwrap().unwrap().end_ts, end);
    assert!((3500..=3600).contains(&cluster.service_safe_point_ttl(SERVICE).unwrap()));
    // There is nothing left that this person could end.
    let report = release(&registry, &config, &clock).await.unwrap();
    assert!(report.failures[0].contains("you have no hold"), "{report:?}");
    config.force = true;
    let report = release(&registry, &config, &clock).await.unwrap();
    assert!(report.failures.is_empty() && report.done.len() == 2, "{report:?}");
    assert_eq!(cluster.service_safe_point_ttl(SERVICE), None);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn only_a_forced_release_ends_the_hold_of_a_rescue() {
    let cluster = FakeCluster::start().unwrap();
    let registry = Registry::etcd(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    let pd = PdClient::connect(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    // The name that released versions of reparo use.
    pd.keep_old_versions("reparo-rescue", Duration::from_hours(3)).await.unwrap();
    for force in [false, true] {
        let config = Config { pd_urls: vec![cluster.url()], force, ..Config::default() };
        let report = release(&registry, &config, &SystemClock::handle()).await.unwrap();
        assert_eq!(report.failures, [""; 0]);
        assert_eq!(cluster.service_safe_point_ttl("reparo-rescue").is_none(), force);
        assert_eq!(report.done.concat().contains("reparo rescue"), !force, "{report:?}");
    }
}

#[test]
fn suggested_commands_have_the_tls_flags_and_a_start_that_tikv_has() {
    let tls = TlsConfig { ssl_ca: "/ca.pem".to_owned(), ..TlsConfig::default() };
    let config = Config { pd_urls: vec!["https://a:1".to_owned()], tls, ..Config::default() };
    assert_eq!(cluster_flags(&config), "-from pd://a:1 -ssl-ca /ca.pem");
    let now = Ts::compose(1_700_000_000_000, 0);
    let with_versions_of =
        |minutes: u64| activity_command(&config, false, now.minus_millis(minutes * 60_000), now);
    assert_eq!(with_versions_of(10), "reparo activity -from tikv://a:1 -ssl-ca /ca.pem");
    assert!(with_versions_of(61).contains(" -start "));
}

#[tokio::test]
async fn an_embedded_cluster_is_held_without_a_running_pump() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = EmbeddedCluster::open_or_create(dir.path()).unwrap();
    let mut config = Config { cluster_dir: dir.path().display().to_string(), ..Config::default() };
    let report = hold(&cluster.registry(), &config, &SystemClock::handle()).await.unwrap();
    assert!(report.failures.is_empty() && report.done.len() == 1, "{report:?}");
    assert!(cluster.registry().hold().await.unwrap().is_some());
    let clock = SystemClock::handle();
    for invalid_length in ["", "0", "10ms", "soon"] {
        config.hold_length = invalid_length.to_owned();
        let error = hold(&cluster.registry(), &config, &clock).await.unwrap_err();
        assert!(error.to_string().contains("is not a duration"), "{error}");
    }
    assert!(release(&cluster.registry(), &config, &clock).await.unwrap().failures.is_empty());
    assert_eq!(cluster.registry().hold().await.unwrap(), Some(Hold::default()));
}

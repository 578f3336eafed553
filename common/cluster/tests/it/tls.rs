//! PD, etcd and TiKV with TLS, which ask for a client certificate.

use std::path::Path;
use std::time::Duration;

use binlog_cluster::{
    LeaseHolder, NodeKind, NodeState, NodeStatus, PdClient, Registry, TikvClient,
};
use binlog_testkit::{Authority, CertFiles, Etcd, FakeCluster};
use binlog_types::{NodeId, TlsConfig};

fn text(path: &Path) -> String {
    path.display().to_string()
}

fn config(authority: &Authority, own: &CertFiles) -> TlsConfig {
    TlsConfig {
        ssl_ca: text(&authority.ca()),
        ssl_cert: text(&own.cert),
        ssl_key: text(&own.key),
        ..TlsConfig::default()
    }
}

fn node(name: &str) -> NodeStatus {
    NodeStatus::new(NodeId::new(name).unwrap(), "h:1", NodeState::Online)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn etcd_is_used_with_a_certificate_that_may_be_renewed() {
    let authority = Authority::new("ca").unwrap();
    let mut etcd = Etcd::start_tls(&authority).unwrap();
    let own = authority.issue("client", "pump").unwrap();
    let tls = config(&authority, &own);
    let registry = Registry::etcd(&[etcd.url()], &tls).await.unwrap();
    registry.put(NodeKind::Pump, &node("p")).await.unwrap();
    let life = LeaseHolder {
        node_id: NodeId::new("p").unwrap(),
        host: "h:1".to_owned(),
        owner: "o".to_owned(),
        incarnation: 1,
    };
    let mut mark =
        registry.acquire_name(NodeKind::Pump, life, Duration::from_secs(60)).await.unwrap();

    // A client without a certificate is refused.
    let anonymous = TlsConfig { ssl_cert: String::new(), ssl_key: String::new(), ..tls.clone() };
    let refused = Registry::etcd(&[etcd.url()], &anonymous).await.unwrap();
    let error = refused.list_readable(NodeKind::Pump).await.unwrap_err().to_string();
    assert!(error.contains(&etcd.url()), "{error}");

    // While the file is unreadable, the old certificate stays in use. The next connection uses the
    // renewed one.
    std::fs::write(&own.cert, "torn").unwrap();
    etcd.restart().unwrap();
    assert_eq!(registry.list_readable(NodeKind::Pump).await.unwrap(), [node("p")]);

    authority.issue("client", "pump").unwrap();
    etcd.restart().unwrap();
    registry.put(NodeKind::Pump, &node("q")).await.unwrap();
    assert_eq!(registry.list_readable(NodeKind::Pump).await.unwrap(), [node("p"), node("q")]);
    mark.renew().await.unwrap();
}

/// The servers do not use ALPN, like older versions.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn pd_and_tikv_are_used_behind_tls_through_a_change_of_leader() {
    let authority = Authority::new("ca").unwrap();
    let mut cluster = FakeCluster::start_tls(&authority).unwrap();
    let tls = config(&authority, &authority.issue("client", "pump").unwrap());
    let first = cluster.url();
    let second = cluster.add_member().unwrap();
    assert!(first.starts_with("https://") && second.starts_with("https://"));
    let pd = PdClient::connect(std::slice::from_ref(&first), &tls).await.unwrap();
    let before = pd.ts().await.unwrap();
    let tikv = TikvClient::new(pd.clone());
    assert!(tikv.mvcc_get_by_key(b"k").await.unwrap().writes.is_empty());
    let registry = Registry::etcd(&[first], &tls).await.unwrap();
    registry.put(NodeKind::Drainer, &node("d")).await.unwrap();
    cluster.elect(&second);
    assert!(pd.ts().await.unwrap() > before);
    assert_eq!(registry.list_readable(NodeKind::Drainer).await.unwrap(), [node("d")]);
    let plain = cluster.url().replace("https", "http");
    assert!(PdClient::connect(&[plain], &tls).await.unwrap_err().to_string().contains("https"));
}

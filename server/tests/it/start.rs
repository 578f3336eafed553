//! A pump during its start, as others see it.

use std::time::Duration;

use binlog_cluster::{NodeKind, NodeState, NodeStatus, Registry};
use binlog_proto::binlog::cistern_server::{Cistern, CisternServer};
use binlog_proto::binlog::pump_client::PumpClient;
use binlog_proto::binlog::{NotifyReq, NotifyResp, Pos, PullBinlogReq};
use binlog_testkit::{FakeCluster, free_port};
use binlog_types::{NodeId, TlsConfig};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};

use crate::harness::{Root, config};

const PATIENCE: Duration = Duration::from_secs(60);

/// A free address.
fn free_addr() -> String {
    format!("127.0.0.1:{}", free_port())
}

/// The registry may still show the pump as online. If the pump refuses the connection, TiDB uses
/// another pump at once. If it accepts too early, TiDB waits in vain.
#[tokio::test(flavor = "multi_thread")]
async fn connections_are_refused_until_the_pump_can_answer() {
    // A PD that accepts connections and never answers.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let root = Root::new();
    let mut settings = config(&root);
    settings.cluster_dir = String::new();
    settings.pd_urls = vec![format!("http://{}", silent.local_addr().unwrap())];
    settings.addr = free_addr();
    let addr = settings.addr.clone();
    let named = root.data_dir().join(".node");
    let starting = tokio::spawn(binlog_server::start(settings.clone()));
    let has_its_address = async {
        while !named.exists() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, has_its_address).await.expect("it does not get as far as PD");
    let refused = TcpStream::connect(&addr).await.unwrap_err();
    assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
    assert!(!starting.is_finished());
    starting.abort();
}

/// One drainer died while it was online, and the pump takes long to notify it. The living drainers
/// know the pump already, and need its watermark meanwhile.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_starting_pump_serves_drainers_while_it_notifies_a_dead_one() {
    let cluster = FakeCluster::start().unwrap();
    let registry = Registry::etcd(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    let dead = NodeStatus::new(NodeId::new("dead").unwrap(), free_addr(), NodeState::Online);
    registry.put(NodeKind::Drainer, &dead).await.unwrap();
    let root = Root::new();
    let mut settings = config(&root);
    settings.cluster_dir = String::new();
    settings.pd_urls = vec![cluster.url()];
    settings.addr = free_addr();
    // The original's default.
    settings.gen_binlog_interval = 3;
    let addr = settings.addr.clone();
    let starting = tokio::spawn(binlog_server::start(settings));
    let before = cluster.now();
    let heard = async {
        let mut client = loop {
            match PumpClient::connect(format!("http://{addr}")).await {
                Ok(client) => break client,
                Err(_) => sleep(Duration::from_millis(20)).await,
            }
        };
        // From now on the living drainers wait for this pump.
        while registry.list_readable(NodeKind::Pump).await.unwrap().is_empty() {
            sleep(Duration::from_millis(20)).await;
        }
        let start_from = Some(Pos { suffix: 0, offset: before.as_i64() });
        let request = PullBinlogReq { cluster_id: cluster.cluster_id().0, start_from };
        let mut stream = client.pull_binlogs(request).await.unwrap().into_inner();
        stream.message().await.unwrap().unwrap()
    };
    timeout(PATIENCE, heard).await.expect("it says nothing");
    let state = registry.list_readable(NodeKind::Pump).await.unwrap()[0].state;
    assert_eq!(state, NodeState::Paused, "still being announced");
    starting.abort();
}

/// A Go drainer reads the registry when a pump notifies it, and otherwise every few seconds. If the
/// pump is `paused` then, the drainer reads nothing from it until the next time.
struct OriginalDrainer {
    registry: Registry,
    looks: mpsc::UnboundedSender<NodeState>,
}

#[tonic::async_trait]
impl Cistern for OriginalDrainer {
    async fn notify(&self, _: Request<NotifyReq>) -> Result<Response<NotifyResp>, Status> {
        let pumps = self.registry.list_readable(NodeKind::Pump).await.unwrap();
        self.looks.send(pumps[0].state).unwrap();
        Ok(Response::new(NotifyResp {}))
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn an_original_drainer_reads_a_pump_as_soon_as_it_is_online() {
    let cluster = FakeCluster::start().unwrap();
    let registry = Registry::etcd(&[cluster.url()], &TlsConfig::default()).await.unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let host = listener.local_addr().unwrap().to_string();
    let (looks, mut looked) = mpsc::unbounded_channel();
    let drainer = CisternServer::new(OriginalDrainer { registry: registry.clone(), looks });
    let server = tonic::transport::Server::builder().add_service(drainer);
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    let drainer = NodeStatus::new(NodeId::new("drainer").unwrap(), host, NodeState::Online);
    registry.put(NodeKind::Drainer, &drainer).await.unwrap();

    let root = Root::new();
    let mut settings = config(&root);
    settings.cluster_dir = String::new();
    settings.pd_urls = vec![cluster.url()];
    let pump = binlog_server::start(settings).await.unwrap();
    let reads = async { while looked.recv().await.unwrap() != NodeState::Online {} };
    timeout(Duration::from_secs(3), reads).await.expect("it waits until it looks again");
    pump.run_until(std::future::ready(())).await.unwrap();
}

/// The Go implementation cannot read our store, so it may use the directory only after every
/// drainer has read everything.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn the_original_is_kept_out_until_the_pump_is_offline() {
    let cluster = FakeCluster::start().unwrap();
    let root = Root::new();
    let mut settings = config(&root);
    settings.cluster_dir = String::new();
    settings.pd_urls = vec![cluster.url()];
    // The original parses the names of all files with this ending, and its start fails if one of
    // them is not a number.
    let keeps_out = || {
        let files = std::fs::read_dir(root.data_dir().join("value")).unwrap();
        let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
        names
            .filter_map(|name| name.strip_suffix(".vlog").map(|stem| stem.parse::<u32>().is_err()))
            .any(|odd| odd)
    };
    let pump = binlog_server::start(settings.clone()).await.unwrap();
    assert!(keeps_out(), "also beside a pump that is killed");
    pump.run_until(std::future::ready(())).await.unwrap();
    assert!(keeps_out());
    let pump = binlog_server::start(settings).await.unwrap();
    let addr = pump.addr().to_string();
    let running = tokio::spawn(pump.run_until(std::future::pending()));
    crate::http::request(&addr, "PUT", "/state/pump-1/close").await;
    timeout(PATIENCE, running).await.expect("it does not go offline").unwrap().unwrap();
    assert!(!keeps_out());
}

#[tokio::test]
async fn a_dropped_pump_has_closed_its_store() {
    let root = Root::new();
    let data_dir = root.data_dir();
    let has_open_store = || {
        let descriptors = std::fs::read_dir("/proc/self/fd").unwrap();
        let mut files = descriptors.filter_map(|entry| entry.ok()?.path().read_link().ok());
        files.any(|file| file.starts_with(&data_dir) && file.to_string_lossy().contains("MANIFEST"))
    };
    let pump = binlog_server::start(config(&root)).await.unwrap();
    assert!(has_open_store());
    drop(pump);
    assert!(!has_open_store());
}

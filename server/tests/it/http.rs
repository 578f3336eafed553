//! The HTTP endpoints, as scripts use them.

use std::time::{Duration, Instant};

use binlog_cluster::{EmbeddedCluster, NodeKind, NodeState};
use binlog_server::Config;
use binlog_testkit::relay_from_outside;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::harness::{Client, Root, TestPump, config, text};

/// Sends an HTTP/1.1 request. Returns the whole reply with its head.
pub(crate) async fn request(addr: &str, method: &str, path: &str) -> String {
    request_with(addr, method, path, "").await
}

/// One of the store's metrics.
pub(crate) async fn storage_metric(addr: &str, name: &str) -> usize {
    let reply = request(addr, "GET", "/metrics").await;
    let name = format!("binlog_pump_storage_{name} ");
    let value = reply.lines().find_map(|line| line.strip_prefix(&*name)).unwrap();
    value.parse::<f64>().unwrap() as usize
}

/// Sends a request with more header lines.
async fn request_with(addr: &str, method: &str, path: &str, headers: &str) -> String {
    let mut stream = TcpStream::connect(addr).await.unwrap();
    let head = format!(
        "{method} {path} HTTP/1.1\r\nHost: {addr}\r\nConnection: close\r\nContent-Length: 0\r\n\
         {headers}\r\n"
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut reply = String::new();
    stream.read_to_string(&mut reply).await.unwrap();
    reply
}

/// Asks for `path` until the reply has `text`.
pub(crate) async fn reply_with(pump: &TestPump, path: &str, text: &str) -> String {
    let start = Instant::now();
    loop {
        let reply = request(&pump.addr, "GET", path).await;
        if reply.contains(text) {
            return reply;
        }
        assert!(start.elapsed() < Duration::from_secs(60), "no {text:?} in {reply}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

fn body(reply: &str) -> &str {
    reply.split_once("\r\n\r\n").unwrap().1
}

async fn state_of(root: &Root) -> NodeState {
    let cluster = EmbeddedCluster::open(&root.cluster_dir()).unwrap();
    let nodes = cluster.registry().list_readable(NodeKind::Pump).await.unwrap();
    assert_eq!(nodes.len(), 1);
    nodes[0].state
}

#[tokio::test(flavor = "multi_thread")]
async fn status_and_drainers_have_the_originals_shape() {
    let pump = TestPump::start().await;
    let reply = request(&pump.addr, "GET", "/status").await;
    assert!(reply.to_lowercase().contains("content-type: text/plain; charset=utf-8"), "{reply}");
    let json = body(&reply);
    let head = format!(
        "{{\"status\":{{\"pump-1\":{{\"nodeId\":\"pump-1\",\"host\":\"{}\",\"state\":\"online\",\"isAlive\":false,\"score\":0,\"label\":null,\"maxCommitTS\":",
        pump.addr
    );
    assert!(json.starts_with(&head), "{json}");
    assert!(json.ends_with(",\"Checkpoint\":{},\"ErrMsg\":\"\"}\n"), "{json}");
    assert_eq!(body(&request(&pump.addr, "GET", "/drainers").await), "null\n");
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_paths_and_bad_orders() {
    let pump = TestPump::start().await;
    let reply = request(&pump.addr, "GET", "/nothing").await;
    assert!(reply.starts_with("HTTP/1.1 404 Not Found"), "{reply}");
    assert_eq!(body(&reply), "404 page not found\n");
    assert!(request(&pump.addr, "GET", "/state/pump-1/pause").await.starts_with("HTTP/1.1 405"));
    let reply = request(&pump.addr, "PUT", "/state/wrong/pause").await;
    assert!(
        reply.to_lowercase().contains("content-type: application/json; charset=utf-8"),
        "{reply}"
    );
    let expected = "{\n  \"message\": \"invalide nodeID wrong, this pump's nodeID is pump-1\",\n  \
                    \"code\": 3,\n  \"data\": null\n}\n";
    assert_eq!(body(&reply), expected);
    let reply = request(&pump.addr, "PUT", "/state/pump-1/nonsense").await;
    assert_eq!(
        body(&reply),
        "{\n  \"message\": \"invalide action nonsense\",\n  \"code\": 3,\n  \"data\": null\n}\n"
    );
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_ends_the_pump_as_paused() {
    let pump = TestPump::start().await;
    assert_eq!(state_of(&pump.root).await, NodeState::Online);
    let reply = request(&pump.addr, "PUT", "/state/pump-1/pause").await;
    assert_eq!(
        body(&reply),
        "{\n  \"message\": \"apply action pause success!\",\n  \"code\": 200,\n  \"data\": null\n\
         }\n"
    );
    pump.running.await.unwrap().unwrap();
    assert_eq!(state_of(&pump.root).await, NodeState::Paused);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_close_ends_offline_and_a_signal_paused() {
    let pump = TestPump::start().await;
    request(&pump.addr, "PUT", "/state/pump-1/close").await;
    let root = pump.root;
    pump.running.await.unwrap().unwrap();
    assert_eq!(state_of(&root).await, NodeState::Offline);
    let config = config(&root);
    let root = TestPump::start_with(root, config).await.stop().await;
    assert_eq!(state_of(&root).await, NodeState::Paused);
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_health_and_gc() {
    let mut pump = TestPump::start().await;
    pump.client.transaction(1, 10).await;
    // The pump measures its disk in the background.
    let metrics = reply_with(&pump, "/metrics", "binlog_node_disk_room_bytes").await;
    for name in [
        "binlog_pump_rpc_duration_seconds_bucket{label=\"succ\",method=\"WriteBinlog\",le=\"5e-05\"}",
        "binlog_pump_rpc_duration_seconds_count{label=\"succ\",method=\"WriteBinlog\"} 2",
        "binlog_pump_loss_binlog_count 0",
        "binlog_pump_storage_max_commit_ts ",
        "binlog_pump_storage_storage_size_bytes{type=\"available\"}",
        "binlog_pump_storage_write_binlog_size_bucket{type=\"single\",le=\"16\"}",
        "process_resident_memory_bytes",
    ] {
        assert!(metrics.contains(name), "{name} is missing in\n{metrics}");
    }
    let mut series = std::collections::HashSet::new();
    for (name, _) in body(&metrics)
        .lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.rsplit_once(' '))
    {
        assert!(series.insert(name), "{name} is there twice");
    }
    assert_eq!(body(&request(&pump.addr, "GET", "/health").await), "ok\n");
    assert_eq!(body(&request(&pump.addr, "GET", "/ready").await), "ok\n");
    assert_eq!(
        body(&request(&pump.addr, "POST", "/debug/gc/trigger").await),
        "trigger gc success\n"
    );
    assert_eq!(
        body(&request(&pump.addr, "GET", "/debug/binlog/x").await),
        "invalid parameter ts: x"
    );
    // The endpoint leaves out the rows of a very large transaction, to save memory.
    for (bytes, shown) in [(3_000_000, true), (6_000_000, false)] {
        let (commit_ts, _) = pump.client.transaction(1, bytes).await;
        pump.client.pull(commit_ts - 1, commit_ts).await;
        let binlog = request(&pump.addr, "GET", &format!("/debug/binlog/{commit_ts}")).await;
        assert!(
            binlog.contains(&format!(" commit_ts:{commit_ts} "))
                && binlog.contains("PrewriteValue: \n")
        );
        assert_eq!(
            (binlog.len() > bytes, binlog.contains("binlog-tools dump-range")),
            (shown, !shown)
        );
    }
    pump.stop().await;
}

/// Any client may read binlogs over gRPC and use the Go implementation's endpoints. It may neither
/// read rows as plain text nor force a close.
#[tokio::test(flavor = "multi_thread")]
async fn guarded_paths_need_the_token() {
    let root = Root::new();
    let token = root.0.path().join("token");
    std::fs::write(&token, "s3cret\n").unwrap();
    let settings = Config { http_token_file: text(&token), ..config(&root) };
    let pump = TestPump::start_with(root, settings).await;
    let outside = relay_from_outside(&pump.addr).unwrap().to_string();
    let guarded = [
        ("GET", "/debug/binlog/5"),
        ("GET", "/debug/drain"),
        ("PUT", "/state/pump-1/close?force=true"),
    ];
    for (method, path) in guarded {
        let refused = request(&outside, method, path).await;
        assert!(
            refused.starts_with("HTTP/1.1 403") && refused.contains("\"code\": 3"),
            "{path}: {refused}"
        );
    }
    let open = [
        ("GET", "/"),
        ("GET", "/status"),
        ("GET", "/drainers"),
        ("GET", "/metrics"),
        ("GET", "/health"),
        ("GET", "/ready"),
    ];
    for (method, path) in
        open.into_iter().chain([("POST", "/debug/gc/trigger"), ("PUT", "/state/pump-1/dance")])
    {
        let answer = request(&outside, method, path).await;
        assert!(answer.starts_with("HTTP/1.1 200"), "{path}: {answer}");
    }
    Client::connect(&outside).await;
    let with_token = async |token: &str| {
        request_with(&outside, "GET", "/debug/drain", &format!("Authorization: Bearer {token}\r\n"))
            .await
    };
    assert!(with_token("wrong").await.starts_with("HTTP/1.1 403"));
    assert!(with_token("s3cret").await.starts_with("HTTP/1.1 200"));
    assert!(request(&pump.addr, "GET", "/debug/drain").await.starts_with("HTTP/1.1 200"));
    let root = pump.stop().await;

    let settings = Config { http_guard_all: true, ..config(&root) };
    let pump = TestPump::start_with(root, settings).await;
    let outside = relay_from_outside(&pump.addr).unwrap().to_string();
    for (method, path) in [
        ("GET", "/"),
        ("GET", "/status"),
        ("PUT", "/state/pump-1/close"),
        ("POST", "/debug/gc/trigger"),
    ] {
        let refused = request(&outside, method, path).await;
        assert!(refused.starts_with("HTTP/1.1 403"), "{path}: {refused}");
    }
    for path in ["/metrics", "/health", "/ready"] {
        assert!(request(&outside, "GET", path).await.starts_with("HTTP/1.1 200"), "{path}");
    }
    assert_eq!(state_of(&pump.root).await, NodeState::Online);
    pump.stop().await;
}

//! The commands that list nodes, change them, or send them requests.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use binlog_cluster::{NodeKind, NodeState, NodeStatus, PdClient, Registry, capture_service};
use binlog_console::health::{HttpClient, silent_for};
use binlog_types::{ClockHandle, CommitTs, NodeId, Ts};
use hyper::Method;
use serde::Deserialize;

use super::Config;

/// Wait this long for an answer. A node answers at once, and then carries out the request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

fn kind_name(kind: NodeKind) -> &'static str {
    match kind {
        NodeKind::Pump => "pump",
        NodeKind::Drainer => "drainer",
    }
}

/// Logs one line for each node, sorted by node id. Offline nodes need `-show-offline-nodes`.
pub(super) async fn list(
    registry: &Registry,
    kind: NodeKind,
    config: &Config,
    clock: &ClockHandle,
) -> anyhow::Result<()> {
    let mut nodes = registry.list_readable(kind).await?;
    nodes.sort_by(|a, b| a.node_id.cmp(&b.node_id));
    for node in
        nodes.iter().filter(|node| config.show_offline_nodes || node.state != NodeState::Offline)
    {
        tracing::info!(r#type = kind_name(kind), node = describe(node), "query node");
        if let Some(tables) = node.captured_tables() {
            tracing::info!(pump = %node.node_id, tables, "the pump captures these tables");
        }
        if let Some(seconds) =
            silent_for(node, clock.unix_millis()).map(|silence| silence.as_secs())
        {
            tracing::warn!(
                NodeID = %node.node_id, seconds,
                "the node has not updated its entry in the registry for `seconds`; if it is dead, \
                 start it again, or correct its state with update-pump or update-drainer"
            );
        }
    }
    Ok(())
}

/// Describes a node as the Go implementation does, because scripts read this text.
fn describe(node: &NodeStatus) -> String {
    let updated = Ts::new(node.update_ts as u64).physical() / 1000;
    let time =
        jiff::Timestamp::from_second(i64::try_from(updated).unwrap_or(0)).unwrap_or_default();
    let local = time.to_zoned(jiff::tz::TimeZone::system());
    format!(
        "{{NodeID: {}, Addr: {}, State: {}, MaxCommitTS: {}, UpdateTime: {}}}",
        node.node_id,
        node.host,
        node.state,
        node.max_commit_ts,
        local.strftime("%Y-%m-%d %H:%M:%S %z %Z"),
    )
}

pub(super) async fn find(
    registry: &Registry,
    kind: NodeKind,
    id: &str,
) -> anyhow::Result<NodeStatus> {
    let node_id = NodeId::new(id)?;
    let found = registry.get(kind, &node_id).await?;
    found
        .with_context(|| format!("key /tidb-binlog/v1/{}s/{id} in etcd not found", kind_name(kind)))
}

/// Changes the state in the registry. The node does not learn of it.
///
/// If a capturing pump is set to offline, its service safe point is removed, too.
pub(super) async fn update(
    registry: &Registry,
    kind: NodeKind,
    config: &Config,
) -> anyhow::Result<()> {
    let mut node = find(registry, kind, &config.node_id).await?;
    node.state = match config.state.as_str() {
        "online" => NodeState::Online,
        "pausing" => NodeState::Pausing,
        "paused" => NodeState::Paused,
        "closing" => NodeState::Closing,
        "offline" => NodeState::Offline,
        other => bail!("state {other} is illegal"),
    };
    registry.put(kind, &node).await?;
    if node.state == NodeState::Offline && node.captures() {
        let pd =
            PdClient::connect(&config.urls().map_err(anyhow::Error::msg)?, &config.tls).await?;
        let removed = pd
            .update_service_safe_point(&capture_service(&node.node_id), Duration::ZERO, Ts::ZERO)
            .await;
        removed.context(
            "the pump is offline, but TiKV still keeps old versions for it; run the command again",
        )?;
    }
    Ok(())
}

#[derive(Deserialize)]
pub(super) struct Answer {
    pub(super) message: String,
    code: i64,
    #[serde(default)]
    pub(super) data: serde_json::Value,
}

/// Asks a node to pause or close. Fails if the node refuses. The Go implementation ignores the
/// node's answer.
pub(super) async fn send_action(
    registry: &Registry,
    kind: NodeKind,
    config: &Config,
    action: &str,
) -> anyhow::Result<()> {
    let node = find(registry, kind, &config.node_id).await?;
    let force = if config.force && action == "close" { "?force=true" } else { "" };
    put(config, &node, &format!("/state/{}/{action}{force}", node.node_id)).await?;
    tracing::info!(action, NodeID = %node.node_id, "Apply action on node success");
    Ok(())
}

/// Asks a drainer to skip the transaction or DDL at `-commit-ts`.
pub(super) async fn skip(registry: &Registry, config: &Config) -> anyhow::Result<()> {
    let commit_ts: u64 = config
        .commit_ts
        .parse()
        .with_context(|| format!("-commit-ts {:?} is not a commit_ts", config.commit_ts))?;
    let node = find(registry, NodeKind::Drainer, &config.node_id).await?;
    // A drainer that an error has stopped is paused. One that was killed is still online, but
    // nothing listens at its port.
    let is_running = node.state == NodeState::Online && !refuses_connections(&node.host).await;
    let message = if is_running {
        put(config, &node, &format!("/skip/{commit_ts}")).await?
    } else {
        let checkpoint = node.max_commit_ts.unsigned_abs();
        ensure!(
            commit_ts > checkpoint,
            "cannot skip commit_ts {commit_ts}: the checkpoint is {checkpoint}, so it is already \
             applied"
        );
        registry.order_skip(&node.node_id, CommitTs::new(commit_ts)).await?;
        format!(
            "the drainer does not run. After its next start, it will skip the transaction or DDL \
             at {commit_ts}"
        )
    };
    tracing::info!(NodeID = %node.node_id, "{message}");
    Ok(())
}

async fn refuses_connections(host: &str) -> bool {
    let connected =
        tokio::time::timeout(REQUEST_TIMEOUT, tokio::net::TcpStream::connect(host)).await;
    matches!(connected, Ok(Err(error)) if error.kind() == std::io::ErrorKind::ConnectionRefused)
}

/// Tells a drainer that the table of `-table` is no longer suspect.
pub(super) async fn trust(registry: &Registry, config: &Config) -> anyhow::Result<()> {
    ensure!(config.table.contains('.'), "name the table as the doctor does: -table DB.TABLE");
    let node = find(registry, NodeKind::Drainer, &config.node_id).await?;
    let message = put(config, &node, &endpoint_path("trust", &config.table)).await?;
    tracing::info!(NodeID = %node.node_id, "{message}");
    Ok(())
}

/// Builds `/ENDPOINT/NAME`, with the name unquoted and then percent-encoded.
pub(super) fn endpoint_path(endpoint: &str, name: &str) -> String {
    let name = binlog_cli::split_name(name, '.').join(".");
    format!("/{endpoint}/{}", name.bytes().map(|byte| format!("%{byte:02X}")).collect::<String>())
}

/// Sends a request to a node, and returns its message.
pub(super) async fn put(config: &Config, node: &NodeStatus, path: &str) -> anyhow::Result<String> {
    Ok(request(config, node, Method::PUT, path).await?.message)
}

/// Sends a request to a node. Fails if the node refuses it.
pub(super) async fn request(
    config: &Config,
    node: &NodeStatus,
    method: Method,
    path: &str,
) -> anyhow::Result<Answer> {
    let url = format!("{}://{}{path}", config.tls.scheme(), node.host);
    let http = HttpClient { tls: config.tls.clone(), token: config.token()? };
    let body = tokio::time::timeout(REQUEST_TIMEOUT, http.send(method.clone(), &node.host, path))
        .await
        .with_context(|| format!("{url} did not answer within {} s", REQUEST_TIMEOUT.as_secs()))?
        .with_context(|| format!("{method} {url}"))?
        .body;
    let answer: Answer = serde_json::from_slice(&body).with_context(|| {
        format!("{url} sent an unexpected answer: {}", String::from_utf8_lossy(&body))
    })?;
    if answer.code != 200 {
        bail!("{} refused: {}", node.node_id, answer.message);
    }
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_described_as_scripts_expect_it() {
        let node = NodeStatus {
            node_id: NodeId::new("pump0").unwrap(),
            host: "127.0.0.1:18250".to_owned(),
            state: NodeState::Online,
            is_alive: false,
            score: 0,
            label: None,
            max_commit_ts: 470_641_433_616_318_465,
            update_ts: 470_641_433_616_318_465,
        };
        let text = describe(&node);
        let head = "{NodeID: pump0, Addr: 127.0.0.1:18250, State: online, MaxCommitTS: \
                    470641433616318465, UpdateTime: 2026-11-2";
        assert!(text.starts_with(head), "{text}");
        assert!(text.ends_with('}'), "{text}");
        let updated = Ts::new(470_641_433_616_318_465).physical();
        assert_eq!(silent_for(&node, updated + 30_000), None);
        assert_eq!(silent_for(&node, updated + 61_000), Some(Duration::from_secs(61)));
        let paused = NodeStatus { state: NodeState::Paused, ..node };
        assert_eq!(silent_for(&paused, updated + 61_000), None);
    }
}

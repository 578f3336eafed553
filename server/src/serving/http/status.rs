//! `GET /status` and `GET /drainers`: the registry as JSON.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::response::Response;
use binlog_cluster::{NodeKind, NodeStatus};
use serde::Serialize;

use crate::context::SharedContext;

/// The Go implementation's reply, with the fields in the same order.
#[derive(Debug, Serialize)]
struct StatusReply {
    status: Option<BTreeMap<String, NodeStatus>>,
    #[serde(rename = "CommitTS")]
    commit_ts: i64,
    /// Always empty.
    #[serde(rename = "Checkpoint")]
    checkpoint: BTreeMap<(), ()>,
    #[serde(rename = "ErrMsg")]
    error: String,
}

pub(super) async fn status(State(context): State<SharedContext>) -> Response {
    let reply = match read_pumps(&context).await {
        Ok((nodes, commit_ts)) => StatusReply {
            status: Some(nodes),
            commit_ts,
            checkpoint: BTreeMap::new(),
            error: String::new(),
        },
        Err(error) => {
            StatusReply { status: None, commit_ts: 0, checkpoint: BTreeMap::new(), error }
        }
    };
    json_line(&reply)
}

async fn read_pumps(
    context: &SharedContext,
) -> Result<(BTreeMap<String, NodeStatus>, i64), String> {
    let nodes = list_nodes(context, NodeKind::Pump).await.map_err(|e| e.to_string())?;
    let now = context.time.now().await.map_err(|e| e.to_string())?;
    Ok((nodes.into_iter().map(|node| (node.node_id.to_string(), node)).collect(), now.as_i64()))
}

pub(super) async fn drainers(State(context): State<SharedContext>) -> Response {
    let nodes = match list_nodes(&context, NodeKind::Drainer).await {
        Ok(nodes) => nodes,
        Err(error) => {
            tracing::error!(%error, "get drainers failed");
            Vec::new()
        }
    };
    json_line(&(!nodes.is_empty()).then_some(nodes))
}

/// Reads the registry. Removes the owner from each entry, because the Go implementation's entries
/// have none.
async fn list_nodes(
    context: &SharedContext,
    kind: NodeKind,
) -> Result<Vec<NodeStatus>, binlog_cluster::Error> {
    let nodes = context.registry.list_readable(kind).await?;
    Ok(nodes.into_iter().map(|node| NodeStatus { label: None, ..node }).collect())
}

/// Returns compact JSON and a newline, as plain text like the Go implementation.
pub(super) fn json_line<T: Serialize>(value: &T) -> Response {
    match serde_json::to_string(value) {
        Ok(mut json) => {
            json.push('\n');
            super::text::text(json)
        }
        Err(error) => super::text::text(format!("cannot encode the reply: {error}\n")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_status_is_the_originals() {
        let reply = StatusReply {
            status: None,
            commit_ts: 0,
            checkpoint: BTreeMap::new(),
            error: "e".to_owned(),
        };
        assert_eq!(
            serde_json::to_string(&reply).unwrap(),
            r#"{"status":null,"CommitTS":0,"Checkpoint":{},"ErrMsg":"e"}"#
        );
    }
}

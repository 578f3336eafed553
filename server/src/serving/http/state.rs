//! `PUT /state/{node}/{action}`, with which binlogctl pauses or closes the pump.
//! `…/close?force=true` does not wait for drainers. It also aborts a drain that is in progress.

use axum::Extension;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use binlog_cli::tls::Caller;
use binlog_cluster::{Action, NodeState};
use serde::{Deserialize, Serialize};

use crate::context::SharedContext;

const SUCCESS_CODE: i32 = 200;
const FAILURE_CODE: i32 = 3;

/// The Go implementation's reply, with the fields in the same order.
#[derive(Debug, Serialize)]
struct Reply {
    message: String,
    code: i32,
    data: Option<()>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct StateQuery {
    force: bool,
}

pub(super) async fn apply(
    State(context): State<SharedContext>,
    Path((node, action)): Path<(String, String)>,
    Query(query): Query<StateQuery>,
    caller: Option<Extension<Caller>>,
    headers: HeaderMap,
) -> Response {
    // `force` always requires authorization. The Go implementation never sends it, so this breaks
    // no existing client.
    if query.force
        && let Err(refused) =
            context.settings.http_guard.check(caller.map(|Extension(caller)| caller), &headers)
    {
        return refused.into_response();
    }
    let (message, code) = match change_state(&context, &node, &action, query.force) {
        Ok(()) => (format!("apply action {action} success!"), SUCCESS_CODE),
        Err(message) => {
            tracing::warn!(%message, "apply action failed");
            (message, FAILURE_CODE)
        }
    };
    let reply = Reply { message, code, data: None };
    match serde_json::to_string_pretty(&reply) {
        Ok(json) => ([(header::CONTENT_TYPE, "application/json; charset=UTF-8")], json + "\n")
            .into_response(),
        Err(error) => super::text::text(format!("cannot encode the reply: {error}\n")),
    }
}

/// Changes the node's state. [`crate::Pump::run_until`] then stops the pump. The HTTP reply does
/// not wait for the stop.
fn change_state(
    context: &SharedContext,
    node: &str,
    action: &str,
    force: bool,
) -> Result<(), String> {
    let own_id = context.node.id();
    if node != own_id.as_str() {
        return Err(format!("invalide nodeID {node}, this pump's nodeID is {own_id}"));
    }
    let state = context.node.state();
    let skips_drain = force && action == "close";
    if skips_drain && state == NodeState::Closing {
        tracing::warn!(
            "an operator ended the wait for drainers; they lose the binlogs that they have not read"
        );
        context.drain.force();
        return Ok(());
    }
    let wrong_state = |state| format!("this pump's state is {}, apply {action} failed!", state);
    if state != NodeState::Online {
        return Err(wrong_state(state));
    }
    let Some(request) = Action::parse(action) else {
        return Err(format!("invalide action {action}"));
    };
    if skips_drain {
        context.drain.force();
    }
    context.node.request(request).map_err(wrong_state)?;
    tracing::info!(action, forced = skips_drain, "an operator changed the pump's state");
    Ok(())
}

/// `GET /debug/drain`: what a closing pump waits for. `null` while it is not closing.
pub(super) async fn drain(State(context): State<SharedContext>) -> Response {
    super::status::json_line(&context.drain.status())
}

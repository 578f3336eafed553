//! The HTTP endpoints, compatible with the Go implementation. They share a port with gRPC.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, put};
use binlog_catalog::names::QualifiedName;
use binlog_cluster::Action;
use binlog_replica_sync::{Detail, requests};
use binlog_status_page::{doubt_without_values, without_values};
use binlog_types::{CommitTs, DoubtCause, SourceGap};
use binlog_upstream::Failure;
use serde::Serialize;

use crate::context::Context;
use crate::replica_sync_context::replica_sync_context;
use crate::serving::{consistency, report};

type ArcContext = Arc<Context>;

const SUCCESS: i32 = 200;
const FAILURE: i32 = 3;

/// Returns all endpoints. `/metrics`, `/health` and `/ready` require no authorization.
pub(crate) fn router(context: ArcContext) -> Router {
    let guard = context.settings.http_guard.clone();
    let original_routes = Router::new()
        .route("/", get(page))
        .route("/status", get(status))
        .route("/commit_ts", get(commit_ts))
        .route("/state/{node}/{action}", put(state));
    let guarded_routes = Router::new()
        .route("/skip/{commit_ts}", put(skip))
        .route("/trust/{table}", put(trust))
        .route("/tables", get(tables))
        .route("/locate/{place}", get(locate))
        .route("/copy/{table}", put(copy))
        .route("/compare", put(compare))
        .route("/compare/{table}", put(compare))
        .route("/cancel", put(cancel))
        .route("/cancel/{table}", put(cancel));
    Router::new()
        .route("/metrics", get(metrics))
        // A drainer that cannot continue exits, so one that responds is healthy.
        .route("/health", get(async || "ok\n"))
        .route("/ready", get(ready))
        .merge(binlog_status_page::assets())
        .merge(guard.protect_originals(original_routes))
        .merge(guard.protect(guarded_routes))
        .fallback(not_found)
        .with_state(context)
}

/// `GET /ready`: 200 if the drainer is online and reads from its pumps, otherwise 503 with the
/// reason.
async fn ready(State(context): State<ArcContext>) -> (StatusCode, String) {
    let reason = match (context.node.state(), context.stream_status()) {
        (binlog_cluster::NodeState::Online, Some(_)) => return (StatusCode::OK, "ok\n".to_owned()),
        (binlog_cluster::NodeState::Online, None) => {
            "the drainer does not read from pumps yet: see /status\n".to_owned()
        }
        (state, _) => format!("the drainer is {state}\n"),
    };
    (StatusCode::SERVICE_UNAVAILABLE, reason)
}

/// `GET /`: the human-readable status page.
async fn page(State(context): State<ArcContext>) -> Response {
    report::current(&context).page()
}

/// The reply to `GET /status`: the Go implementation's fields, followed by new ones.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Status {
    pump_pos: BTreeMap<String, u64>,
    synced: bool,
    #[serde(rename = "LastTS")]
    last_ts: u64,
    ts_map: &'static str,
    state: &'static str,
    /// A description of the downstream.
    destination: String,
    /// What the drainer is waiting for, such as the downstream or the pump that is furthest behind.
    waits_for: String,
    /// For each unreachable pump, the seconds that it has been unreachable. Replication cannot
    /// advance past the position of any of these pumps.
    unreachable: BTreeMap<String, u64>,
    /// Missing binlogs that the drainer has skipped, because `accept-gap` allows it.
    accepted_gaps: Vec<SourceGap>,
    /// Transactions that operators have skipped with `PUT /skip/…`.
    skips: Vec<crate::reader_state::SkippedCommit>,
    /// The suspect tables, which may be inconsistent with the upstream.
    tables_in_doubt: Vec<TableInDoubt>,
    /// The tables with a past, running or pending copy or consistency check.
    tables: Vec<binlog_status_page::TableReport>,
    /// Whether readers see a state that existed upstream. Only for a database downstream.
    #[serde(skip_serializing_if = "Option::is_none")]
    consistent: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    consistency_exceptions: Option<Vec<consistency::Exception>>,
    /// Whether the downstream is the MySQL binlog.
    writes_mysql_binlog: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    failed_handshake: Option<std::net::IpAddr>,
    /// Why that binlog has halted. Null unless it has.
    halt: Option<String>,
    /// Null unless the initial load is running.
    first_copy: Option<binlog_status_page::FirstCopyProgress>,
    /// Only with `-mysql-addr`.
    #[serde(skip_serializing_if = "Option::is_none")]
    mysql_port: Option<binlog_status_page::MysqlPortReport>,
}

#[derive(Debug, Serialize)]
struct TableInDoubt {
    /// `DATABASE.TABLE`.
    table: String,
    since: CommitTs,
    cause: DoubtCause,
    reason: String,
}

async fn status(State(context): State<ArcContext>) -> Response {
    let members = context.stream_status().map(|status| status.members()).unwrap_or_default();
    let unreachable = members
        .iter()
        .filter_map(|m| {
            let seconds = m.unreachable_for?.as_secs();
            (seconds > 0).then(|| (m.id.to_string(), seconds))
        })
        .collect();
    let consistency_exceptions = consistency::exceptions(&context);
    let status = Status {
        pump_pos: members
            .into_iter()
            .map(|m| (m.id.to_string(), m.complete_through.raw()))
            .collect(),
        synced: context.is_synced(),
        last_ts: context.position().raw(),
        ts_map: "",
        state: context.node.state().as_str(),
        destination: report::describe_destination(
            &context.settings.destination,
            context.cluster.id,
        ),
        waits_for: without_values(&context.waits_for()),
        unreachable,
        accepted_gaps: context.reader_state.accepted_gaps(),
        skips: context.reader_state.skips(),
        tables: context.tables.reports(Detail::Summary),
        consistent: consistency_exceptions.as_ref().map(Vec::is_empty),
        consistency_exceptions,
        writes_mysql_binlog: context.settings.binlog.is_some(),
        failed_handshake: context.mysql_clients.failed_handshake(),
        halt: context.halt().as_deref().map(without_values),
        first_copy: context.running_first_copy(),
        mysql_port: report::mysql_port(&context),
        tables_in_doubt: context
            .tables_in_doubt()
            .into_iter()
            .map(doubt_without_values)
            .map(|doubt| TableInDoubt {
                table: doubt.name(),
                since: doubt.since,
                cause: doubt.cause,
                reason: doubt.reason,
            })
            .collect(),
    };
    json_response(serde_json::to_string(&status))
}

/// The reply of the other endpoints, with the fields in the Go implementation's order.
#[derive(Debug, Serialize)]
struct Reply<T> {
    message: String,
    code: i32,
    data: Option<T>,
}

#[derive(Debug, Serialize)]
struct CommitTsReply {
    ts: u64,
}

async fn commit_ts(State(context): State<ArcContext>) -> Response {
    let message = "get drainer's latest ts success!".to_owned();
    let reply = Reply {
        message,
        code: SUCCESS,
        data: Some(CommitTsReply { ts: context.position().raw() }),
    };
    json_response(serde_json::to_string_pretty(&reply))
}

async fn state(
    State(context): State<ArcContext>,
    Path((node, action)): Path<(String, String)>,
) -> Response {
    let (message, code) = match request_action(&context, &node, &action) {
        Ok(()) => (format!("apply action {action} success!"), SUCCESS),
        Err(message) => {
            tracing::warn!(%message, "apply action failed");
            (message, FAILURE)
        }
    };
    json_response(serde_json::to_string_pretty(&Reply::<()> { message, code, data: None }))
}

async fn skip(State(context): State<ArcContext>, Path(commit_ts): Path<String>) -> Response {
    let result = match commit_ts.parse() {
        Ok(commit_ts) => context.skip(CommitTs::new(commit_ts)),
        Err(_) => Err(format!("{commit_ts:?} is not a commit_ts")),
    };
    let (message, code) = match result {
        Ok(()) => {
            tracing::warn!(commit_ts, "an operator skips the transaction or DDL at this commit_ts");
            let message = format!(
                "the drainer will skip the transaction or DDL at {commit_ts}. If the drainer is \
                 already applying it, it skips it only after the next start"
            );
            (message, SUCCESS)
        }
        Err(message) => {
            tracing::warn!(%message, "cannot skip a transaction or DDL");
            (message, FAILURE)
        }
    };
    json_response(serde_json::to_string_pretty(&Reply::<()> { message, code, data: None }))
}

async fn trust(State(context): State<ArcContext>, Path(table): Path<String>) -> Response {
    let (message, code) = match context.trust(&table).await {
        Ok(()) => {
            tracing::warn!(table, "an operator has marked a suspect table as consistent");
            (format!("{table} is no longer in doubt"), SUCCESS)
        }
        Err(message) => (message, FAILURE),
    };
    json_response(serde_json::to_string_pretty(&Reply::<()> { message, code, data: None }))
}

/// `GET /tables`: `Tables` of the status, with the keys that differ.
async fn tables(State(context): State<ArcContext>) -> Response {
    let reply = Reply {
        message: context.waits_for(),
        code: SUCCESS,
        data: Some(context.tables.reports(Detail::WithKeys)),
    };
    json_response(serde_json::to_string(&reply))
}

async fn copy(State(context): State<ArcContext>, Path(table): Path<String>) -> Response {
    let Some(context) = replica_sync_context(&context) else {
        return request_response("copy", Err(requests::needs_source()));
    };
    request_response("copy", requests::copy(&context, &table).await)
}

async fn compare(State(context): State<ArcContext>, table: Option<Path<String>>) -> Response {
    let Some(context) = replica_sync_context(&context) else {
        return request_response("comparison", Err(requests::needs_source()));
    };
    request_response(
        "comparison",
        requests::compare(&context, table.as_ref().map(|table| table.as_str())).await,
    )
}

async fn cancel(State(context): State<ArcContext>, table: Option<Path<String>>) -> Response {
    let table = table.as_ref().map(|table| table.as_str());
    let Some(context) = replica_sync_context(&context) else {
        return request_response("cancellation", Err(requests::needs_source()));
    };
    request_response("cancellation", requests::cancel(&context, table))
}

async fn locate(State(context): State<ArcContext>, Path(place): Path<String>) -> Response {
    let found =
        tokio::task::spawn_blocking(move || crate::mysql_port::locate(&context, &place)).await;
    let reply = match found.unwrap_or_else(|panic| Err(panic.to_string())) {
        Ok(data) => Reply { message: "found".to_owned(), code: SUCCESS, data: Some(data) },
        Err(message) => Reply { message, code: FAILURE, data: None },
    };
    json_response(serde_json::to_string_pretty(&reply))
}

fn request_response(work: &str, tables: Result<Vec<QualifiedName>, Failure>) -> Response {
    let reply = match tables {
        Ok(tables) => Reply {
            message: format!("the {work} is ordered"),
            code: SUCCESS,
            data: Some(Vec::from_iter(tables.iter().map(QualifiedName::to_string))),
        },
        Err(error) => Reply { message: error.to_string(), code: FAILURE, data: None },
    };
    json_response(serde_json::to_string_pretty(&reply))
}

/// Changes the node's state. The HTTP reply does not wait until the drainer has reacted.
fn request_action(context: &Context, node: &str, action: &str) -> Result<(), String> {
    let own_id = context.node.id();
    if node != own_id.as_str() {
        return Err(format!("invalide nodeID {node}, this drainer's nodeID is {own_id}"));
    }
    let Some(parsed_action) = Action::parse(action) else {
        return Err(format!("invalide action {action}"));
    };
    context
        .node
        .request(parsed_action)
        .map_err(|state| format!("this drainer's state is {state}, apply {action} failed!"))?;
    tracing::info!(action, "an operator changed the drainer's state");
    Ok(())
}

async fn metrics(State(context): State<ArcContext>) -> Response {
    (
        [(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")],
        report::metrics_text(&context),
    )
        .into_response()
}

/// Handles unknown paths. A gRPC client gets `Unimplemented`; other clients get the Go
/// implementation's 404 response.
async fn not_found(headers: HeaderMap) -> Response {
    let content_type = headers.get(header::CONTENT_TYPE);
    if content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc")) {
        return tonic::Status::unimplemented("unknown service or method")
            .into_http::<axum::body::Body>();
    }
    (StatusCode::NOT_FOUND, "404 page not found\n").into_response()
}

fn json_response(encoded: serde_json::Result<String>) -> Response {
    match encoded {
        Ok(text) => ([(header::CONTENT_TYPE, "application/json; charset=UTF-8")], text + "\n")
            .into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

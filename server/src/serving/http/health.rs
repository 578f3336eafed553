//! Monitoring endpoints: the status page, metrics, health and readiness.

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};

use super::text::text;
use crate::context::SharedContext;
use crate::reporting::report;

/// `GET /`: the human-readable status page.
pub(super) async fn page(State(context): State<SharedContext>) -> Response {
    report::current(&context).page()
}

pub(super) async fn metrics(State(context): State<SharedContext>) -> Response {
    // Some metrics read properties of RocksDB, which blocks.
    let encoded = tokio::task::spawn_blocking(move || report::metrics_text(&context)).await;
    match encoded {
        Ok(Ok(body)) => {
            ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], body)
                .into_response()
        }
        Ok(Err(error)) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
        Err(_) => StatusCode::SERVICE_UNAVAILABLE.into_response(),
    }
}

/// `GET /health`: 200 if the store accepts writes and, in capture mode, capture is advancing.
/// Otherwise 503 with the reason.
pub(super) async fn health(State(context): State<SharedContext>) -> Response {
    let reason = if let Some(reason) = context.store.poison_reason() {
        format!("the pump refuses writes until it is restarted: {reason}\n")
    } else if let Some(problem) = context.capture_problem.lock().as_ref() {
        format!("the capture does not advance: {problem}\n")
    } else {
        return text("ok\n");
    };
    (StatusCode::SERVICE_UNAVAILABLE, text(reason)).into_response()
}

/// `GET /ready`: 200 if the pump accepts prewrites, otherwise 503 with the reason.
pub(super) async fn ready(State(context): State<SharedContext>) -> Response {
    match context.why_not_ready() {
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, text(reason + "\n")).into_response(),
        None => text("ok\n"),
    }
}

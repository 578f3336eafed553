//! The HTTP endpoints, served on the same port as gRPC. Paths, messages and JSON match the Go
//! implementation.
//!
//! This file defines the routes and their authorization. The handlers are in `health` (monitoring),
//! `status` (the registry), `state` (pause and close), `saved` (saved copies) and `debug`. `text`
//! builds their plain-text responses.

mod debug;
mod health;
mod saved;
mod state;
mod status;
mod text;

use axum::Router;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post, put};

use crate::context::SharedContext;
use crate::serving::http::text::TEXT_TYPE;

/// Returns all endpoints. The monitoring endpoints need no authorization.
pub(crate) fn router(context: SharedContext) -> Router {
    let guard = context.settings.http_guard.clone();
    let originals = Router::new()
        .route("/", get(health::page))
        .route("/status", get(status::status))
        .route("/drainers", get(status::drainers))
        .route("/state/{node}/{action}", put(state::apply))
        .route("/debug/gc/trigger", post(debug::trigger_gc));
    let protected = Router::new()
        .route("/debug/binlog/{ts}", get(debug::binlog))
        .route("/saved", get(saved::list))
        .route("/saved/{commit_ts}", delete(saved::remove))
        .route("/debug/drain", get(state::drain));
    Router::new()
        .route("/metrics", get(health::metrics))
        .route("/health", get(health::health))
        .route("/ready", get(health::ready))
        .merge(binlog_status_page::assets())
        .merge(guard.protect_originals(originals))
        .merge(guard.protect(protected))
        .fallback(not_found)
        .with_state(context)
}

/// Handles unknown paths. A gRPC client gets `Unimplemented`, so that it can fall back to another
/// protocol. Other clients get the Go implementation's 404 response.
async fn not_found(headers: HeaderMap) -> Response {
    let is_grpc = headers
        .get(header::CONTENT_TYPE)
        .is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"));
    if is_grpc {
        return tonic::Status::unimplemented("unknown service or method")
            .into_http::<axum::body::Body>();
    }
    let nosniff = [(header::CONTENT_TYPE, TEXT_TYPE), (header::X_CONTENT_TYPE_OPTIONS, "nosniff")];
    (StatusCode::NOT_FOUND, nosniff, "404 page not found\n").into_response()
}

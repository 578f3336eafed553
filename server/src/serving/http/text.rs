//! Plain-text responses.

use axum::http::header;
use axum::response::{IntoResponse as _, Response};

pub(super) const TEXT_TYPE: &str = "text/plain; charset=utf-8";

/// Returns plain text, with the same headers as the Go implementation.
pub(super) fn text(body: impl Into<String>) -> Response {
    ([(header::CONTENT_TYPE, TEXT_TYPE)], body.into()).into_response()
}

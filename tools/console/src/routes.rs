//! The URL routes of all pages.

use std::sync::Arc;

use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::middleware::from_fn_with_state;
use axum::routing::get;

use crate::access::{self, Access};
use crate::console::Console;
use crate::{now, rescue, row, script, transaction, transactions, undo, when, window};

/// All routes. Every request passes `access` first, also one for an unknown path.
pub(crate) fn router(console: Console, access: Access) -> Router {
    let style = ([(CONTENT_TYPE, "text/css; charset=utf-8")], include_str!("console.css"));
    let script = ([(CONTENT_TYPE, "text/javascript; charset=utf-8")], include_str!("console.js"));
    Router::new()
        .merge(now::router())
        .route("/", get(when::page))
        .route("/transactions", get(transactions::page))
        .route("/transaction", get(transaction::page))
        .route("/row", get(row::page))
        .route("/rescue", get(rescue::page))
        .route("/undo", get(undo::page))
        .route("/undo.sql", get(script::download))
        .route("/window", get(window::page))
        .route("/console.css", get(style))
        .route("/console.js", get(script))
        .merge(binlog_status_page::page::assets())
        .layer(from_fn_with_state(Arc::new(access), access::check))
        .with_state(Arc::new(console))
}

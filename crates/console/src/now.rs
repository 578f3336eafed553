//! The page Now: the state of the cluster.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use maud::html;

use crate::console::Console;

pub(crate) async fn page(State(console): State<Arc<Console>>) -> Response {
    let has_cluster = console.settings.window.range.cluster.has_registry();
    console.page("Now").respond(&html! {
        h1 { "Now" }
        @if !has_cluster { p.dim { "This source has no running cluster." } }
    })
}

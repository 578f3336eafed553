//! Queries a drainer of this or the Go implementation.

use hyper::{Method, StatusCode};

use super::server::{Asker, read_metrics};
use crate::health::failure::Failure;
use crate::health::http::{HttpClient, Reply};
use crate::health::state::{Drainer, Server};

pub(super) async fn ask(asker: &Asker, host: &str, token: Option<String>) -> Server<Drainer> {
    let ask_more = |reply: Reply| async move {
        let metrics = read_metrics(&reply)?;
        if metrics.value("binlog_drainer_checkpoint_tso").is_none() {
            return Err(Failure::other("the program at this address is not a drainer"));
        }
        let reply =
            HttpClient { token, ..asker.http.clone() }.send(Method::GET, host, "/status").await?;
        let status = match reply.status {
            StatusCode::FORBIDDEN => None,
            _ => serde_json::from_slice(reply.body_if_ok("/status")?).map_err(|error| {
                Failure::other(format!("GET /status returns no status: {error}"))
            })?,
        };
        let kinds = ["type=\"Insert\"", "type=\"Update\"", "type=\"Delete\""];
        let rows = kinds.iter().filter_map(|kind| metrics.sum("binlog_drainer_event", &[kind]));
        let rows = Some(rows.fold(0, u64::saturating_add));
        Ok(Drainer { version: metrics.version("binlog_build_info"), rows, status })
    };
    asker.ask(host, "/metrics", ask_more).await
}

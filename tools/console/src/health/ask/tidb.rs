//! Queries a TiDB server on its status port.
//!
//! Never request `/binlog/recover`: older versions ignore `op=status` on that endpoint, and stop
//! skipping binlogs.

use super::server::{Asker, read_metrics};
use crate::health::failure::Failure;
use crate::health::http::Reply;
use crate::health::state::{Server, Tidb};

pub(super) async fn ask(asker: &Asker, host: &str) -> Server<Tidb> {
    let ask_more = |reply: Reply| async move {
        let settings: serde_json::Value = serde_json::from_slice(reply.body_if_ok("/settings")?)
            .map_err(|error| Failure::other(format!("GET /settings returns no JSON: {error}")))?;
        let has_binlog = settings["binlog"]["enable"] == true;
        let ignores_errors = has_binlog && settings["binlog"]["ignore-error"] == true;
        // The metrics of TiDB are large. Only a server that ignores errors can have skipped
        // binlogs.
        let skipped = if ignores_errors { count_skipped(asker, host).await } else { Some(0) };
        Ok(Tidb { has_binlog, ignores_errors, skipped })
    };
    asker.ask(host, "/settings", ask_more).await
}

async fn count_skipped(asker: &Asker, host: &str) -> Option<u64> {
    // Handle the timeout here. Otherwise slow metrics would fail the whole query, and discard the
    // settings that are already read.
    let reply = asker.deadline.limit(asker.get(host, "/metrics")).await.ok()?;
    read_metrics(&reply).ok()?.value("tidb_server_critical_error_total")
}

//! The "Now" page: whether a restore is possible, the health check findings, and the replication
//! topology.
//!
//! `samples` caches the health checks' view of the cluster. `summary` renders the verdict and the
//! findings, and `flow` a card for each node. Without a registry, `source` describes the binlogs
//! instead. `tikv` is the page of a console that reads TiKV.

mod flow;
mod samples;
mod source;
mod summary;
#[cfg(test)]
mod tests;
mod tikv;

use std::sync::Arc;

use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::Response;
use axum::routing::get;
use axum::{Extension, Router};
use binlog_range::{RangeFeed, Source};
use binlog_status_page::page::refreshing;
use maud::{Html, html};

use self::samples::{Sample, Samples};
use crate::console::Console;
use crate::health::{DEFAULT_TIMEOUT, Doctor, Report, time_text};
use crate::query;

/// The routes of the page and of its style sheet.
pub(crate) fn router() -> Router<Arc<Console>> {
    let style = ([(CONTENT_TYPE, "text/css; charset=utf-8")], include_str!("now/now.css"));
    let samples = Extension(Arc::new(Samples::default()));
    Router::new().route("/now", get(page)).route("/now.css", get(style)).layer(samples)
}

async fn page(
    State(console): State<Arc<Console>>,
    Extension(samples): Extension<Arc<Samples>>,
) -> Response {
    let settings = &console.settings.window.range;
    if matches!(settings.source, Source::Tikv) {
        return page_of_tikv(console, samples);
    }
    let content = if settings.cluster.has_registry() {
        let sample = samples.get_or_refresh(&doctor(&console)).await;
        let timeout_notice =
            "The console does not answer. This is the last known state of the cluster.";
        // Each of the health checks' three steps may use up the timeout. The fourth is a margin.
        let content = refreshing(&cluster_now(&sample), timeout_notice, DEFAULT_TIMEOUT * 4);
        html! {
            @if settings.source.has_stores() || !matches!(settings.source, Source::Pumps { .. }) {
                div.notice.plain {
                    "This page counts only the running pumps. The other pages read all sources of "
                    code { "-from" } "."
                }
            }
            (content)
        }
    } else {
        source::describe(&RangeFeed::open(settings).await)
    };
    let mut page = console.page("Now");
    page.head = page.head.map(|head| html! { (head) link rel="stylesheet" href="/now.css"; });
    page.respond(&html! {
        div.now {
            h1 { "Now" }
            (content)
            p.dim {
                "A restore also needs a full backup: "
                a href="/window" { "Recovery window" }
                " shows backups and binlogs together."
                @if settings.cluster.has_registry() {
                    " " code { "binlogctl doctor" } " makes the same checks in a terminal."
                }
            }
        }
    })
}

/// Opening TiKV captures its changes. So this page is a query, and does not refresh itself.
fn page_of_tikv(console: Arc<Console>, samples: Arc<Samples>) -> Response {
    let top = html! { link rel="stylesheet" href="/now.css"; h1 { "Now" } };
    query::respond(console, "Now", &top, async move |console| {
        let feed = RangeFeed::open(&console.settings.window.range).await;
        let sample = samples.get_or_refresh(&doctor(console)).await;
        Ok(html! { div.now { (tikv::describe(&feed, &sample)) } })
    })
}

fn doctor(console: &Console) -> Doctor {
    Doctor {
        cluster: console.settings.window.range.cluster.clone(),
        token: None,
        timeout: DEFAULT_TIMEOUT,
        clock: console.clock.clone(),
    }
}

/// Renders the part that refreshes itself. It has no links, which would lose the keyboard focus.
fn cluster_now(sample: &Sample) -> Html {
    let report = Report::of(&sample.state);
    html! {
        (summary::verdict(&report.restore))
        p.dim { (report.summary()) " As of " (time_text(report.time)) "." }
        (summary::findings(&report.findings))
        @if sample.state.registry_failure.is_none() { (flow::flow(sample, &report)) }
    }
}

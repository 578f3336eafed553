//! The replication topology: TiDB, pumps, drainers and their downstreams.

use std::time::Duration;

use binlog_cluster::{BinlogStatus, NodeState};
use binlog_status_page::page::{Tone, badge, facts, meter};
use binlog_types::{ByteSize, CommitTs};
use maud::{Html, ToHtml, html};

use super::samples::Sample;
use super::summary::tone;
use crate::health::{
    Answer, Disk, Drainer, Node, Pump, Report, Severity, State, TidbNode, counted, duration_text,
    first_few, time_text,
};

/// An unresolved prewrite is shown from this age on. A younger one is just a commit in progress.
const OLD_PREWRITE: Duration = Duration::from_secs(3);

type Facts = Vec<(&'static str, Html)>;

pub(super) fn flow(sample: &Sample, report: &Report) -> Html {
    let state = &*sample.state;
    html! {
        div.flow {
            section {
                h2 { @if state.captures() { "TiDB and TiKV" } @else { "TiDB" } }
                @for node in &state.tidb { (tidb_card(state, report, node)) }
                @if state.tidb.is_empty() {
                    p.card.dim {
                        @if state.pd.is_empty() {
                            "A cluster without PD does not list its writers."
                        } @else {
                            "No server runs."
                        }
                    }
                }
            }
            section {
                h2 { "Pumps" }
                @for node in &state.pumps { (pump_card(sample, report, node)) }
                @if state.pumps.is_empty() { p.card.dim { "There is no pump." } }
            }
            section.replication {
                h2 { "Drainers" }
                h2.destinations { "Destinations" }
                @for node in &state.drainers {
                    (drainer_card(sample, report, node)) (destination_card(node))
                }
                @if state.drainers.is_empty() {
                    p.card.dim { "There is no drainer. A restore needs none." }
                }
            }
        }
    }
}

/// Renders the card of a node, coloured by the worst finding about `subject`.
fn card(report: &Report, subject: &str, status: &str, host: &str, lines: Facts) -> Html {
    let own = report.findings.iter().filter(|finding| finding.subject == subject);
    let worst =
        own.map(|finding| finding.severity).max().filter(|severity| *severity > Severity::Note);
    let tone = worst.map_or(Tone::Good, tone);
    let status = worst.map_or(status.to_owned(), |severity| format!("{status} · {severity}"));
    html! {
        div class={ "card node " (tone.class()) } {
            h3 { span { (subject) } " " (badge(tone, &status)) }
            p.dim { (host) }
            (facts(lines))
        }
    }
}

fn node_card<T>(
    report: &Report,
    kind: &str,
    node: &Node<T>,
    version: Option<&String>,
    lines: Facts,
) -> Html {
    let status = if node.server.answer.failure().is_some() {
        "no answer"
    } else {
        node.entry.state.as_str()
    };
    let version =
        if node.is_original() { Some("Go implementation") } else { version.map(String::as_str) };
    let host = version
        .map_or(node.entry.host.clone(), |version| format!("{} · {version}", node.entry.host));
    card(report, &format!("{kind} {}", node.entry.node_id), status, &host, lines)
}

fn tidb_card(state: &State, report: &Report, node: &TidbNode) -> Html {
    let binlogs = match (node.entry.binlog_status, node.has_binlog()) {
        (BinlogStatus::Skipping, _) => "skipped",
        (_, Some(true)) => "sent",
        _ if state.captures() => "not needed",
        (_, Some(false)) => "off",
        (_, None) => "not known",
    };
    let mut lines = vec![("Binlogs", binlogs.to_html())];
    if let Some(tidb) = node.server.answer.given().filter(|tidb| tidb.has_binlog) {
        lines.push((
            "On error",
            if tidb.ignores_errors { "skips binlogs" } else { "fails the commit" }.to_html(),
        ));
    }
    card(report, &format!("TiDB {}", node.entry.address()), "runs", &node.entry.version, lines)
}

fn pump_card(sample: &Sample, report: &Report, node: &Node<Pump>) -> Html {
    let state = &*sample.state;
    let Answer::Given(pump) = &node.server.answer else {
        return node_card(report, "pump", node, None, vec![("Lag", lag(state, node.position()))]);
    };
    let rate = |counter| sample.rate(|state| &state.pumps, node, counter);
    let bytes = rate(|pump| pump.bytes).map(|bytes| format!("{}/s", ByteSize(bytes as u64)));
    let start = if node.is_original() {
        pump.safe_point.ts()
    } else {
        pump.safe_point.ts().max(pump.began_at)
    };
    let mut lines = vec![
        (
            "Rate",
            html! {
                (per_second(rate(|pump| pump.transactions), "transactions"))
                @if let Some(bytes) = bytes { div.dim { (bytes) } }
            },
        ),
        ("Lag", lag(state, Some(pump.watermark))),
        (
            "History",
            html! {
                @if start.physical() == 0 {
                    "not known"
                } @else {
                    (duration_text(state.age(start)))
                }
                @if let Some(retention) = pump.retention {
                    span.dim { " · gc " (duration_text(retention)) }
                }
            },
        ),
    ];
    if let Some(tables) = node.entry.captured_tables() {
        let entries: Vec<_> = tables.split(',').map(|entry| entry.trim().to_owned()).collect();
        lines.push(("Tables", html! { span title=(tables) { (first_few(&entries)) } }));
    }
    if !pump.archive_lag.is_zero() {
        lines.push(("Archive", html! { (duration_text(pump.archive_lag)) " behind" }));
    }
    let gaps = pump.retained_gaps().count();
    let gaps = html! {
        @if node.is_original() { "not known" }
        @else if gaps == 0 { "none" }
        @else { strong { (gaps) } }
    };
    lines.push(("Gaps", gaps));
    if let Some(found) = pump.disk {
        lines.push(("Disk", disk(found)));
    }
    if !node.is_original() {
        lines.push(("Waits for", pump_waits_for(state, node, pump).to_html()));
    }
    node_card(report, "pump", node, pump.version.as_ref(), lines)
}

fn pump_waits_for(state: &State, node: &Node<Pump>, pump: &Pump) -> String {
    if pump.refusal.is_some() {
        return "a repair".to_owned();
    }
    let prewrite_age = pump.oldest_unresolved.map(|start_ts| state.age(start_ts));
    match prewrite_age.filter(|age| *age >= OLD_PREWRITE) {
        Some(age) => format!("the outcome of a transaction that began {} ago", duration_text(age)),
        None if node.entry.state == NodeState::Closing => "the drainers".to_owned(),
        None if node.entry.captures() => "changes from TiKV".to_owned(),
        None => "the next binlog".to_owned(),
    }
}

fn disk(disk: Disk) -> Html {
    html! {
        (ByteSize(disk.available)) " free"
        @if let Some(full_in) = disk.full_in { ", full in " (duration_text(full_in)) }
        (meter(Tone::Plain, 1.0 - disk.available as f64 / disk.capacity.max(1) as f64))
    }
}

fn drainer_card(sample: &Sample, report: &Report, node: &Node<Drainer>) -> Html {
    let state = &*sample.state;
    let drainer = node.server.answer.given();
    let mut lines = Facts::new();
    if drainer.is_some() {
        lines.push((
            "Rate",
            per_second(sample.rate(|state| &state.drainers, node, |drainer| drainer.rows), "rows"),
        ));
    }
    lines.push(("Lag", lag(state, node.position())));
    if let Some(left) = node.position().and_then(|checkpoint| state.time_until_gc(checkpoint)) {
        lines.push((
            "Time left",
            html! { (duration_text(left)) span.dim { " until GC deletes unread binlogs" } },
        ));
    }
    let status = drainer.and_then(|drainer| drainer.status.as_ref());
    if let Some(status) = status.filter(|status| !status.waits_for.is_empty()) {
        lines.push(("Waits for", status.waits_for.to_html()));
    }
    node_card(report, "drainer", node, drainer.and_then(|drainer| drainer.version.as_ref()), lines)
}

fn destination_card(node: &Node<Drainer>) -> Html {
    let status = node.server.answer.given().and_then(|drainer| drainer.status.as_ref());
    let mut lines = Facts::new();
    if let Some(checkpoint) = node.position() {
        lines.push(("Checkpoint", time_text(checkpoint.ts()).to_html()));
    }
    if let Some(status) =
        status.filter(|status| !(status.accepted_gaps.is_empty() && status.skips.is_empty()))
    {
        let gaps = counted(status.accepted_gaps.len(), "gap");
        let skips = counted(status.skips.len(), "transaction");
        lines.push(("Skipped", html! { (gaps) ", " (skips) }));
    }
    for doubt in status.iter().flat_map(|status| &status.tables_in_doubt).take(5) {
        lines.push(("In doubt", html! { span title=(doubt.reason) { (doubt.table) } }));
    }
    html! {
        div.card {
            @match status.map(|status| &status.destination).filter(|name| !name.is_empty()) {
                Some(name) => p { (name) },
                None => p.dim { "Its name is not known." },
            }
            (facts(lines))
        }
    }
}

fn lag(state: &State, position: Option<CommitTs>) -> Html {
    let position = position.filter(|position| *position != CommitTs::ZERO);
    position
        .map_or("not known".to_owned(), |position| duration_text(state.age(position.ts())))
        .to_html()
}

fn per_second(rate: Option<f64>, unit: &str) -> Html {
    match rate {
        Some(rate) => {
            let decimals: usize = if rate > 0.0 && rate < 10.0 { 1 } else { 0 };
            html! { (format!("{rate:.decimals$}")) " " (unit) "/s" }
        }
        None => html! { span.dim { "not measured yet" } },
    }
}

//! The web page of a node.

use std::time::Duration;

use axum::response::Response;
use binlog_cluster::NodeState;
use binlog_types::{ByteSize, CommitTs, Ts, utc};
use maud::{Html, html};

use crate::mysql_port::{ClientReport, ClientState, MysqlPortReport};
use crate::page::{Link, Page, Tone, badge, facts, meter, refreshing};
use crate::{Disk, DrainerReport, GapList, PumpReport, Report, Role, TableReport};

/// A lag above this gets the badge "behind". It allows for a drainer that writes to a bucket, which
/// lags by a minute by default.
const MAX_LAG: Duration = Duration::from_secs(120);
/// After this time without an answer, the page says that it is out of date.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(5);

impl Report {
    /// Renders the node's page, which refreshes itself.
    pub fn page(&self) -> Response {
        let link = |label, href: &str| Link { label, href: href.to_owned() };
        let page = Page {
            title: format!("{} {}", self.kind(), self.id),
            subject: format!("cluster {}", self.cluster),
            links: vec![link("JSON", "/status"), link("Metrics", "/metrics")],
            head: Some(html! { noscript { meta http-equiv="refresh" content="5"; } }),
        };
        let timeout_notice = format!(
            "The {} does not answer. This is its last known state. If it has stopped, its log says \
             why.",
            self.kind()
        );
        page.respond(&refreshing(&self.content(), &timeout_notice, REFRESH_TIMEOUT))
    }

    fn content(&self) -> Html {
        let state_tone = if self.state == NodeState::Online { Tone::Good } else { Tone::Warning };
        html! {
            h1 {
                span.dim { (self.kind()) }
                " " (self.id) " " (badge(state_tone, self.state.as_str()))
                @if !self.problems.is_empty() { " " (badge(Tone::Bad, "needs attention")) }
            }
            @for problem in &self.problems { p.notice.bad { (problem) } }
            @match &self.role {
                Role::Pump(pump) => (self.pump_sections(pump)),
                Role::Drainer(drainer) => (self.drainer_sections(drainer)),
            }
            p.dim { "As of " (utc(self.now)) ". All times are in UTC." }
        }
    }

    fn pump_sections(&self, pump: &PumpReport) -> Html {
        let source = match (pump.captures, pump.is_ready) {
            (true, _) => html! { "captured from TiKV" },
            (false, true) => badge(Tone::Good, "accepted"),
            (false, false) => badge(Tone::Bad, "refused"),
        };
        let mut progress = vec![("Writes", source)];
        if let Some(tables) = &pump.tables {
            progress.push(("Tables", html! { (tables.replace(',', ", ")) }));
        }
        progress.extend(self.position_facts("Watermark"));
        let mut history = Vec::new();
        if let Some(store) = &pump.store {
            progress.push(("Unresolved", html! { (store.unresolved) }));
            history.push(("Length", self.age_text(store.begins_after)));
            history.push(("Begins after", time(store.begins_after)));
            history.push(("Gaps", gap_count(&store.gaps)));
        }
        history.push((
            "Retention",
            html! { (pump.retention.map_or("for ever".to_owned(), duration_text)) },
        ));
        let archive = pump
            .archive_lag
            .map_or("none".to_owned(), |lag| format!("{} behind", duration_text(lag)));
        history.push(("Archive", html! { (archive) }));
        if let Some(end) = pump.hold_end {
            history.push(("Hold until", time(end.into())));
        }
        let peers: Vec<_> =
            pump.peers.iter().filter(|peer| peer.state != NodeState::Offline).collect();
        html! {
            (self.cards(progress, "History", history))
            @if let Some(store) = &pump.store { (gap_table("Gaps", &store.gaps)) }
            h2 { "Other nodes in the registry" }
            @if peers.is_empty() { p.dim { "None." } } @else {
                table {
                    tr {
                        th { "Node" }
                        th { "Address" }
                        th { "Last state" }
                        th { "Position" }
                        th.number { "Lag" }
                    }
                    @for peer in peers {
                        tr {
                            td { span.dim { (peer.kind) } " " (peer.id) }
                            td { (peer.host) }
                            td { (peer.state) }
                            td { (time(peer.position)) }
                            td.number { (self.lag(peer.position)) }
                        }
                    }
                }
            }
        }
    }

    fn drainer_sections(&self, drainer: &DrainerReport) -> Html {
        let destination = vec![
            ("Writes to", html! { (drainer.destination) }),
            ("Accepted gaps", gap_count(&drainer.gaps)),
            ("Orders to skip", html! { (drainer.skips) }),
        ];
        html! {
            (self.cards(self.position_facts("Checkpoint").into(), "Destination", destination))
            @if !drainer.doubts.is_empty() {
                h2 { "Tables in doubt" }
                table {
                    tr { th { "Table" } th { "Since" } th { "Reason" } }
                    @for doubt in &drainer.doubts {
                        tr {
                            td { (doubt.name()) } td { (time(doubt.since)) } td { (doubt.reason) }
                        }
                    }
                }
            }
            @if !drainer.tables.is_empty() {
                h2 { "Copies and comparisons" }
                table {
                    tr { th { "Table" } th { "Result" } th { "Now" } }
                    @for table in &drainer.tables {
                        @let now = table_status(table);
                        tr { td { (table.table) } td { (table.result()) } td { (now) } }
                    }
                }
            }
            @if let Some(port) = &drainer.mysql_port { (self.client_table(port)) }
            (gap_table("Accepted gaps", &drainer.gaps))
            h2 { "Pumps" }
            @if drainer.sources.is_empty() { p.dim { "None." } } @else {
                table style="white-space: nowrap" {
                    tr {
                        th { "Pump" }
                        th { "Address" }
                        th { "Connection" }
                        th { "Received up to" }
                        th.number { "Lag" }
                        th { "Activity" }
                    }
                    @for source in &drainer.sources {
                        tr {
                            td { (source.id) }
                            td { (source.host) }
                            td {
                                @match source.unreachable_for {
                                    None => (badge(Tone::Good, "connected")),
                                    Some(time) => {
                                        @let text = format!("none for {}", duration_text(time));
                                        (badge(Tone::Bad, &text))
                                    }
                                }
                            }
                            td { (time(source.position)) }
                            td.number { (self.lag(source.position)) }
                            td.dim style="white-space: normal" { (source.activity) }
                        }
                    }
                }
            }
        }
    }

    fn client_table(&self, port: &MysqlPortReport) -> Html {
        html! {
            h2 { "MySQL clients" }
            @if port.clients.is_empty() { p.dim { "None." } } @else {
                table style="white-space: nowrap" {
                    tr {
                        th.number { "Id" }
                        th { "Client" }
                        th { "State" }
                        th { "Sent up to" }
                        th.number { "Lag" }
                        th.number { "GC hold" }
                        th { "Last refusal" }
                    }
                    @for client in &port.clients { (self.client_row(client)) }
                }
            }
        }
    }

    fn client_row(&self, client: &ClientReport) -> Html {
        let state_time = duration_text(Duration::from_secs(client.state_seconds));
        html! {
            tr {
                td.number { (client.id) }
                td {
                    (client.address)
                    @if let Some(id) = client.server_id { div.dim { "server id " (id) } }
                }
                td {
                    @match client.state {
                        ClientState::Left => span.dim { "left " (state_time) " ago" },
                        state => { (state.as_str()) " for " (state_time) }
                    }
                    @if client.has_read_lock { " " (badge(Tone::Warning, "read lock")) }
                }
                td { (client.position.as_deref().unwrap_or_default()) }
                td.number {
                    @if let Some(lag) = client.lag_seconds.map(Duration::from_secs) {
                        (duration_text(lag))
                        @if lag > MAX_LAG { " " (badge(Tone::Warning, "behind")) }
                    }
                }
                td.number { @if let Some(hold) = client.hold { (self.age_text(hold)) } }
                td style="white-space: normal" {
                    @if let Some(refusal) = &client.last_refusal {
                        "Error " (refusal.code) ": " (refusal.message)
                        div.dim { (time(Ts::compose(refusal.unix_millis, 0).into())) }
                    }
                }
            }
        }
    }

    fn cards(&self, progress: Vec<(&str, Html)>, title: &str, more: Vec<(&str, Html)>) -> Html {
        html! {
            div.cards {
                section.card { h3 { "Progress" } (facts(progress)) }
                section.card { h3 { (title) } (facts(more)) }
                section.card {
                    h3 { "Disk" }
                    @for place in &self.disks { (disk(place)) }
                    @if self.disks.is_empty() { span.dim { "Not measured yet." } }
                }
            }
            h2 { "Waits for" }
            p.notice.plain { (self.waits_for) }
        }
    }

    fn position_facts(&self, name: &'static str) -> [(&'static str, Html); 3] {
        [
            ("Lag", self.lag(self.position)),
            (name, time(self.position)),
            ("As TSO", html! { (self.position) }),
        ]
    }

    fn lag(&self, position: CommitTs) -> Html {
        let is_late = position > CommitTs::ZERO && self.age(position) > MAX_LAG;
        html! { (self.age_text(position)) @if is_late { " " (badge(Tone::Warning, "behind")) } }
    }

    fn age_text(&self, ts: CommitTs) -> Html {
        html! { @if ts == CommitTs::ZERO { "not known" } @else { (duration_text(self.age(ts))) } }
    }
}

/// What the drainer is doing with a table, or else what keeps the table unequal.
fn table_status(table: &TableReport) -> &str {
    if let Some(activity) = &table.activity {
        return activity;
    }
    if table.awaits_copy || table.awaits_comparison.is_some() {
        return "waits for its turn";
    }
    table.advice.as_deref().or(table.problem.as_deref()).unwrap_or_default()
}

fn disk(disk: &Disk) -> Html {
    let available = disk.space.available;
    let capacity = disk.space.capacity;
    let (tone, note) = match disk.room() {
        0 => (Tone::Bad, Some("full")),
        room if room < capacity / 10 => (Tone::Warning, Some("nearly full")),
        _ => (Tone::Good, None),
    };
    let mut lines = vec![
        ("Path", html! { code { (disk.path.display()) } }),
        (
            "Free",
            html! {
                (ByteSize(available)) " of " (ByteSize(capacity))
                @if let Some(note) = note { " " (badge(tone, note)) }
            },
        ),
    ];
    if disk.reserve > 0 {
        lines.push(("Stops at", html! { (ByteSize(disk.reserve)) " free" }));
    }
    html! { (facts(lines)) (meter(tone, 1.0 - available as f64 / capacity.max(1) as f64)) }
}

fn gap_count(gaps: &GapList) -> Html {
    html! {
        @if gaps.count == 0 {
            "none"
        } @else {
            (gaps.count) " " (badge(Tone::Bad, "binlogs are missing"))
        }
    }
}

fn gap_table(title: &str, gaps: &GapList) -> Html {
    html! {
        @if gaps.count > 0 {
            h2 {
                (title)
                @if gaps.count > gaps.newest.len() {
                    ": the newest " (gaps.newest.len()) " of " (gaps.count)
                }
            }
            table {
                tr { th { "After" } th { "Through" } th { "Pump" } th { "Reason" } }
                @for gap in &gaps.newest {
                    tr {
                        @for end in [gap.gap.range.after, gap.gap.range.through] {
                            td {
                                @if end == CommitTs::ZERO {
                                    "the beginning"
                                } @else {
                                    (utc(end.ts()))
                                }
                                br;
                                code.dim { (end) }
                            }
                        }
                        td { (gap.holder) }
                        td { (gap.gap.reason) }
                    }
                }
            }
        }
    }
}

fn time(ts: CommitTs) -> Html {
    html! { @if ts == CommitTs::ZERO { "none yet" } @else { (utc(ts.ts())) } }
}

/// A duration in its two largest units.
fn duration_text(duration: Duration) -> String {
    match duration.as_secs() {
        0..60 => format!("{:.1} s", duration.as_secs_f64()),
        seconds @ 60..3600 => format!("{} min {} s", seconds / 60, seconds % 60),
        seconds @ 3600..86_400 => format!("{} h {} min", seconds / 3600, seconds % 3600 / 60),
        seconds => format!("{} d {} h", seconds / 86_400, seconds % 86_400 / 3600),
    }
}

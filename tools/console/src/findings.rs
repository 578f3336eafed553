//! The anomalies in a range: incidents, new update groups, bursts of small transactions, and the
//! largest delete.

use binlog_anomaly::incidents::Incident;
use binlog_anomaly::{Accident, AccidentKind, Undone};
use binlog_inspect::{Activity, TransactionSummary, UpdateGroup};
use binlog_status_page::page::Tone;
use binlog_types::CommitTs;
use maud::{Html, html};

use crate::axis::Axis;
use crate::console::Console;
use crate::peaks::{Kind, MIN_ROWS, Peak};
use crate::scope::Scope;
use crate::{author, groups, incident, parts, text};

const MAX_PEAKS: usize = 4;
/// How many findings are visible at first. Further ones are collapsed.
const MAX_SHOWN: usize = 12;

struct Finding {
    tone: Tone,
    at: CommitTs,
    what: Html,
    detail: String,
    links: Html,
    /// What stands below the first line.
    body: Option<Html>,
}

/// Lists the findings, the newest first. Small deletes and undone accidents come last.
pub(crate) fn list(
    console: &Console,
    activity: &Activity,
    peaks: &[Peak<'_>],
    axis: &Axis,
    scope: &Scope,
) -> Html {
    let mut findings = Vec::new();
    // A rescue does not read binlog files.
    let is_files = console.settings.window.range.source.is_files();
    let incidents = if is_files { &[] } else { &activity.incidents[..] };
    findings
        .extend(incidents.iter().map(|one| incident_finding(console, one, activity, axis, scope)));
    let has_card = |commit_ts| incidents.iter().any(|one| one.has_member(commit_ts));
    for accident in activity.accidents.iter().filter(|one| !has_card(one.record.commit_ts)) {
        let links = accident_links(console, accident, activity, scope);
        findings.push(accident_finding(accident, activity, links));
    }
    let groups = new_groups(activity).filter(|group| !has_only_accidents(group, activity));
    let groups = groups.filter(|group| !has_card(group.first) || !has_card(group.last));
    findings.extend(groups.take(MAX_SHOWN).map(|group| group_finding(group, activity)));
    let peaks = peaks.iter().filter(|peak| !is_explained(peak, activity));
    let peaks = peaks.filter(|peak| !incidents.iter().any(|one| has_peak(one, peak, axis)));
    findings.extend(peaks.take(MAX_PEAKS).map(|peak| peak_finding(peak, axis, scope)));
    findings.extend(largest_delete_finding(activity, scope).filter(|delete| !has_card(delete.at)));
    findings.sort_by_key(|finding| std::cmp::Reverse((finding.tone != Tone::Plain, finding.at)));
    let (shown, folded) = findings.split_at(findings.len().min(MAX_SHOWN));
    html! {
        @if shown.is_empty() {
            p.dim { "Nothing stands out: no deleted rows, no DROP or TRUNCATE, and no unusual \
                     peak." }
        }
        (items(shown))
        @if !folded.is_empty() {
            details {
                summary { (text::count(folded.len() as u64, "more finding")) } (items(folded))
            }
        }
    }
}

fn items(findings: &[Finding]) -> Html {
    html! {
        ul.findings {
            @for Finding { tone, at, what, detail, links, body } in findings {
                li class=(tone.class()) {
                    div { strong { (what) } " at " (text::time(at.ts())) br; span.dim { (detail) } }
                    div.actions { (links) }
                    @if let Some(body) = body { (body) }
                }
            }
        }
    }
}

fn new_groups(activity: &Activity) -> impl Iterator<Item = &UpdateGroup> {
    activity.update_groups().iter().filter(|group| group.is_new)
}

/// Whether each transaction of `group` has a finding of its own.
fn has_only_accidents(group: &UpdateGroup, activity: &Activity) -> bool {
    let is_in_group = |accident: &&Accident| {
        accident.kind == AccidentKind::Update
            && accident.table == group.table
            && (group.first..=group.last).contains(&accident.record.commit_ts)
    };
    activity.accidents.iter().filter(is_in_group).count() as u64 >= group.transactions
}

/// Whether an accident or a new group in the same table has more than half as many rows as `peak`.
/// Such a peak is the mistake itself, or the script that undid it.
fn is_explained(peak: &Peak<'_>, activity: &Activity) -> bool {
    let explains = |table: &str, rows: u64| table == peak.table && rows > peak.rows / 2;
    let is_group = new_groups(activity).any(|group| explains(&group.table, group.rows));
    activity.accidents.iter().any(|accident| explains(&accident.table, accident.rows))
        || peak.kind == Kind::Update && is_group
}

fn has_peak(incident: &Incident, peak: &Peak<'_>, axis: &Axis) -> bool {
    let cell = axis.range_of(axis.column(peak.start));
    let runs = incident.ddls.iter().map(|harmful| &harmful.load).chain([&incident.run]);
    let mut tables = runs.flat_map(|run| &run.rows).filter(|(_, rows)| **rows > peak.rows / 2);
    tables.any(|(effect, _)| effect.table.to_string() == peak.table)
        && incident.members().any(|member| cell.contains(member.commit_ts))
}

impl Finding {
    /// Says how much of the change is undone. A fully undone change gets no links.
    fn with_state(self, undone: Undone) -> Self {
        match undone {
            Undone::No => self,
            Undone::Partly => Finding { detail: "A part of this was undone.".to_owned(), ..self },
            Undone::Yes => {
                let detail = "This was undone.".to_owned();
                Finding { tone: Tone::Plain, detail, links: html! {}, ..self }
            }
        }
    }
}

fn incident_finding(
    console: &Console,
    found: &Incident,
    activity: &Activity,
    axis: &Axis,
    scope: &Scope,
) -> Finding {
    let mut accidents =
        activity.accidents.iter().filter(|one| found.has_member(one.record.commit_ts));
    let author = accidents.find_map(|accident| activity.author_of(accident));
    let body = html! {
        @if found.undone != Undone::Yes { (incident::body(console, found, axis.range)) }
        @if let Some(author) = author { (author::describe(author)) }
    };
    let finding = Finding {
        tone: Tone::Bad,
        at: found.first(),
        what: incident::headline(found),
        detail: incident::extent(found),
        links: incident::links(console, found, scope, axis.range),
        body: Some(body),
    };
    finding.with_state(found.undone)
}

fn accident_finding(accident: &Accident, activity: &Activity, links: Html) -> Finding {
    let Accident { record, kind, table, rows, usual_rows, statement, undone } = accident;
    let what = if kind.can_be_undone() {
        html! { (text::count(*rows, kind.name())) " in " code { (table) } }
    } else {
        html! { code { (statement.chars().take(160).collect::<String>()) } }
    };
    let detail = match usual_rows {
        _ if !kind.can_be_undone() => {
            "The removed data can be recovered from TiKV's MVCC versions, or from a backup."
                .to_owned()
        }
        0 => "One transaction did this. Those of this table are usually much smaller.".to_owned(),
        _ => format!("One transaction did this. Usual are up to {}.", text::number(*usual_rows)),
    };
    let body = activity.author_of(accident).map(author::describe);
    let finding = Finding { tone: Tone::Bad, at: record.commit_ts, what, detail, links, body };
    finding.with_state(*undone)
}

/// Links to the undo of an accident. Binlog files allow only a restore.
fn accident_links(
    console: &Console,
    accident: &Accident,
    activity: &Activity,
    scope: &Scope,
) -> Html {
    let commit_ts = accident.record.commit_ts;
    let start_ts = accident.record.start_ts;
    if accident.kind.can_be_undone() {
        let mut largest = activity.largest_transactions.iter().chain(&activity.largest_delete);
        let known =
            largest.find(|other| other.commit_ts == commit_ts && other.start_ts == start_ts);
        let without_tables = TransactionSummary { commit_ts, start_ts, ..Default::default() };
        return transaction_links(known.unwrap_or(&without_tables), scope);
    }
    html! {
        @if !console.settings.window.range.source.is_files() {
            a.button.main href=(Scope::at(commit_ts).href("/undo")) { "Recover it" }
        } @else if let Some(command) = activity.command_for(accident) {
            details { summary { "How to restore" } (parts::command(command)) }
        }
    }
}

fn group_finding(group: &UpdateGroup, activity: &Activity) -> Finding {
    let scope = groups::scope_of(group);
    let finding = Finding {
        tone: Tone::Warning,
        at: group.first,
        what: html! {
            (text::count(group.rows, "update")) " of " code { (group.columns) }
            " in " code { (group.table) }
        },
        detail: format!(
            "No earlier update in this range changed just these columns. The last was at {}.",
            text::time(group.last.ts())
        ),
        links: html! {
            a.button href=(scope.href("/transactions")) { "Show the transactions" }
            (groups::undo_link(group, activity, Some("button main")))
        },
        body: activity.author_of_group(group).map(author::describe),
    };
    finding.with_state(group.undone)
}

/// Returns `None` if the largest delete is an accident, which has a finding already.
fn largest_delete_finding(activity: &Activity, scope: &Scope) -> Option<Finding> {
    let delete = activity.largest_delete.as_ref()?;
    if activity.accidents.iter().any(|accident| accident.record.commit_ts == delete.commit_ts) {
        return None;
    }
    Some(Finding {
        tone: if delete.rows >= MIN_ROWS { Tone::Warning } else { Tone::Plain },
        at: delete.commit_ts,
        what: html! {
            (text::count(delete.rows, "delete"))
            @if delete.tables.len() > 1 { " in a transaction on " } @else { " in " }
            code { (delete.tables.join(", ")) }
        },
        detail: "No other transaction in this range deleted more.".to_owned(),
        links: transaction_links(delete, scope),
        body: None,
    })
}

fn peak_finding(peak: &Peak<'_>, axis: &Axis, scope: &Scope) -> Finding {
    let range = axis.range_of(axis.column(peak.start));
    let cell = scope.within(range).with_table(peak.table);
    Finding {
        tone: if peak.kind == Kind::Delete { Tone::Bad } else { Tone::Warning },
        at: range.after.ts().next().into(),
        what: html! { (text::count(peak.rows, peak.kind.name())) " in " code { (peak.table) } },
        detail: match peak.usual {
            0 => format!("This table usually has no {}s.", peak.kind.name()),
            rows => format!(
                "Usual are up to {} in {}.",
                text::number(rows),
                text::duration(axis.interval)
            ),
        },
        links: html! {
            @if axis.interval.as_secs() > 1 { a.button href=(cell.href("/")) { "Zoom in" } }
            @if peak.kind == Kind::Update && scope.table.trim().is_empty() {
                a.button href=(scope.with_table(peak.table).href("/")) { "Group the updates" }
            }
            a.button href=(cell.href("/transactions")) { "Show the transactions" }
        },
        body: None,
    }
}

/// Links to the rows and to the undo of a whole transaction. `scope` is the current page's.
pub(crate) fn transaction_links(transaction: &TransactionSummary, scope: &Scope) -> Html {
    let rows = Scope::of_transaction(transaction.commit_ts, transaction.start_ts);
    // With a filter, the page does not know all tables of the transaction, such as the tables that
    // its cascades changed.
    let undo = if scope.table.trim().is_empty() {
        rows.with_tables(&transaction.tables)
    } else {
        rows.clone()
    };
    html! {
        a.button href=(rows.href("/transaction")) { "Show the rows" }
        a.button.main href=(undo.href("/undo")) { "Undo" }
    }
}

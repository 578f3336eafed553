//! What stands out in a range: accidents, peaks of many small transactions, and the largest delete.

use binlog_catalog::accidents::{Accident, AccidentKind, Undone};
use binlog_monitor::page::Tone;
use binlog_recovery::{Activity, TransactionSummary};
use binlog_types::CommitTs;
use maud::{Markup, html};

use crate::axis::Axis;
use crate::peaks::{Kind, MIN_ROWS, Peak};
use crate::scope::Scope;
use crate::{parts, text};

const MAX_PEAKS: usize = 4;
/// How many findings are visible at first. Further ones are collapsed.
const MAX_SHOWN: usize = 12;

struct Finding {
    tone: Tone,
    at: CommitTs,
    what: Markup,
    detail: String,
    links: Markup,
}

/// Lists the findings, the newest first. Small deletes and undone accidents come last.
pub(crate) fn list(activity: &Activity, peaks: &[Peak<'_>], axis: &Axis, scope: &Scope) -> Markup {
    let mut findings: Vec<Finding> =
        activity.accidents.iter().map(|accident| of_accident(accident, activity, scope)).collect();
    let accident_commits: Vec<CommitTs> =
        activity.accidents.iter().map(|accident| accident.record.commit_ts).collect();
    // Omit a peak if an accident in the same table has more than half as many rows. Such a peak is
    // the accident itself, or its undo.
    let is_explained = |peak: &Peak<'_>| {
        activity
            .accidents
            .iter()
            .any(|accident| accident.table == peak.table && accident.rows > peak.rows / 2)
    };
    findings.extend(
        peaks
            .iter()
            .filter(|peak| !is_explained(peak))
            .take(MAX_PEAKS)
            .map(|peak| of_peak(peak, axis, scope)),
    );
    if let Some(delete) = activity
        .largest_delete
        .as_ref()
        .filter(|delete| !accident_commits.contains(&delete.commit_ts))
    {
        findings.push(Finding {
            tone: if delete.rows >= MIN_ROWS { Tone::Warning } else { Tone::Plain },
            at: delete.commit_ts,
            what: html! {
                (text::count(delete.rows, "delete"))
                @if delete.tables.len() > 1 { " in a transaction on " } @else { " in " }
                code { (delete.tables.join(", ")) }
            },
            detail: "No other transaction in this range deleted more.".to_owned(),
            links: transaction_links(delete, scope),
        });
    }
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

fn items(findings: &[Finding]) -> Markup {
    html! {
        ul.findings {
            @for Finding { tone, at, what, detail, links } in findings {
                li class=(tone.class()) {
                    div { strong { (what) } " at " (text::time(at.ts())) br; span.dim { (detail) } }
                    div.actions { (links) }
                }
            }
        }
    }
}

fn of_accident(accident: &Accident, activity: &Activity, scope: &Scope) -> Finding {
    let Accident { record, kind, table, rows, usual_rows, statement, undone } = accident;
    let what = if kind.can_be_undone() {
        html! { (text::count(*rows, kind.name())) " in " code { (table) } }
    } else {
        html! { code { (statement.chars().take(160).collect::<String>()) } }
    };
    let detail = match (undone, kind, usual_rows) {
        (Undone::Yes, ..) => "This was undone.".to_owned(),
        (Undone::Partly, ..) => "A part of this was undone.".to_owned(),
        (_, AccidentKind::DropColumn, _) => "Its values are gone. They need a restore.".to_owned(),
        _ if !kind.can_be_undone() => "Its rows are in no binlog. They need a restore.".to_owned(),
        (.., 0) => {
            "One transaction did this. Those of this table are usually much smaller.".to_owned()
        }
        _ => format!("One transaction did this. Usual are up to {}.", text::number(*usual_rows)),
    };
    let is_undone = *undone == Undone::Yes;
    let links = if is_undone {
        html! {}
    } else {
        accident_links(accident, activity, scope)
    };
    Finding {
        tone: if is_undone { Tone::Plain } else { Tone::Bad },
        at: record.commit_ts,
        what,
        detail,
        links,
    }
}

/// Links to the undo of an accident, or explains the restore if no undo is possible.
fn accident_links(accident: &Accident, activity: &Activity, scope: &Scope) -> Markup {
    let commit_ts = accident.record.commit_ts;
    let start_ts = accident.record.start_ts;
    match accident.kind {
        AccidentKind::Delete | AccidentKind::Update => {
            let mut largest = activity.largest_transactions.iter().chain(&activity.largest_delete);
            let known =
                largest.find(|other| other.commit_ts == commit_ts && other.start_ts == start_ts);
            let without_tables = TransactionSummary { commit_ts, start_ts, ..Default::default() };
            transaction_links(known.unwrap_or(&without_tables), scope)
        }
        AccidentKind::DropColumn => html! {
            @if let Some(command) = activity.command_for(accident) {
                details { summary { "How to restore" } (parts::command(command)) }
            }
        },
        _ => html! { a.button href=(Scope::at(commit_ts).href("/undo")) { "How to restore" } },
    }
}

fn of_peak(peak: &Peak<'_>, axis: &Axis, scope: &Scope) -> Finding {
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
            a.button href=(cell.href("/transactions")) { "Show the transactions" }
        },
    }
}

/// Links to the rows and to the undo of a whole transaction. `scope` is the current page's.
pub(crate) fn transaction_links(transaction: &TransactionSummary, scope: &Scope) -> Markup {
    let rows = Scope::of_transaction(transaction.commit_ts, transaction.start_ts);
    // With a filter, the page does not know all tables of the transaction.
    let undo = if scope.table.trim().is_empty() {
        rows.with_tables(&transaction.tables)
    } else {
        rows.clone()
    };
    html! {
        a.button href=(rows.href("/transaction")) { "Show the rows" }
        a.button.main href=(undo.href("/undo")) { "Take it back" }
    }
}

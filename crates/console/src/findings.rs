//! What stands out in a range: peaks, the largest delete, and DROP and TRUNCATE statements.

use binlog_monitor::page::Tone;
use binlog_reparo::{Activity, DdlSummary, TransactionSummary};
use binlog_types::CommitTs;
use maud::{Markup, html};

use crate::axis::Axis;
use crate::peaks::{Kind, MIN_ROWS, Peak};
use crate::scope::Scope;
use crate::text;

/// The most peaks in the list, and the most statements.
const MAX_FINDINGS: usize = 4;

struct Finding {
    tone: Tone,
    at: CommitTs,
    what: Markup,
    detail: String,
    links: Markup,
}

/// Lists the findings, the newest first. A small delete comes last.
pub(crate) fn list(activity: &Activity, peaks: &[Peak<'_>], axis: &Axis, scope: &Scope) -> Markup {
    let (mut findings, mut causes) = (Vec::new(), Vec::new());
    for peak in peaks.iter().take(MAX_FINDINGS) {
        let cause = cause(activity, peak, axis);
        causes.extend(cause.map(|transaction| transaction.commit_ts));
        findings.push(of_peak(peak, cause, axis, scope));
    }
    if let Some(delete) =
        activity.largest_delete.as_ref().filter(|delete| !causes.contains(&delete.commit_ts))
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
    findings.extend(activity.destructive_ddls.iter().rev().take(MAX_FINDINGS).map(of_ddl));
    findings.sort_by_key(|finding| std::cmp::Reverse((finding.tone != Tone::Plain, finding.at)));
    let more = activity.destructive_ddls.len().saturating_sub(MAX_FINDINGS);
    html! {
        @if findings.is_empty() {
            p.dim { "Nothing stands out: no deleted rows, no DROP or TRUNCATE, and no unusual peak." }
        }
        ul.findings {
            @for Finding { tone, at, what, detail, links } in findings {
                li class=(tone.class()) {
                    div { strong { (what) } " at " (text::time(at.ts())) br; span.dim { (detail) } }
                    div.actions { (links) }
                }
            }
        }
        @if more > 0 { p.dim { "The line DDL below has " (text::count(more as u64, "more statement")) " like these." } }
    }
}

/// The transaction that made most of a peak.
fn cause<'a>(activity: &'a Activity, peak: &Peak<'_>, axis: &Axis) -> Option<&'a TransactionSummary> {
    let range = axis.range_of(axis.column(peak.start));
    activity.largest_transactions.iter().chain(&activity.largest_delete).find(|transaction| {
        range.contains(transaction.commit_ts)
            && transaction.tables.iter().any(|table| table == peak.table)
            && peak.kind.of(&transaction.kinds) > peak.rows / 2
    })
}

fn of_peak(peak: &Peak<'_>, cause: Option<&TransactionSummary>, axis: &Axis, scope: &Scope) -> Finding {
    let range = axis.range_of(axis.column(peak.start));
    let usual = match peak.usual {
        0 => format!("This table usually has no {}s.", peak.kind.name()),
        rows => format!("Usual are up to {} in {}.", text::number(rows), text::duration(axis.interval)),
    };
    let by_others = cause.map_or(peak.rows, |cause| peak.rows.saturating_sub(peak.kind.of(&cause.kinds)));
    // The usual work of the same interval is not part of the accident.
    let has_others = by_others > peak.usual.saturating_mul(2);
    let cell = scope.within(range).of_table(peak.table);
    Finding {
        tone: if peak.kind == Kind::Delete { Tone::Bad } else { Tone::Warning },
        at: cause.map_or(range.after.ts().next().into(), |transaction| transaction.commit_ts),
        what: html! { (text::count(peak.rows, peak.kind.name())) " in " code { (peak.table) } },
        detail: match cause {
            Some(transaction) => {
                let rows = text::count(transaction.kinds.total(), "row");
                let others =
                    format!(" Other transactions made {}.", text::count(by_others, peak.kind.name()));
                format!("One transaction changed {rows}.{} {usual}", if has_others { &others } else { "" })
            }
            None => usual,
        },
        links: html! {
            @if cause.is_none() && axis.interval.as_secs() > 1 { a.button href=(cell.href("/")) { "Zoom in" } }
            @if cause.is_none() || has_others { a.button href=(cell.href("/transactions")) { "Show the transactions" } }
            @if let Some(transaction) = cause { (transaction_links(transaction, scope)) }
        },
    }
}

fn of_ddl(ddl: &DdlSummary) -> Finding {
    Finding {
        tone: Tone::Bad,
        at: ddl.commit_ts,
        what: html! { code { (ddl.statement.chars().take(160).collect::<String>()) } },
        detail: "Its rows are in no binlog. They need a restore.".to_owned(),
        links: html! { a.button href=(Scope::at(ddl.commit_ts).href("/undo")) { "How to restore" } },
    }
}

/// Links to the rows and to the undo of a whole transaction. `scope` is that of the page that has found it.
pub(crate) fn transaction_links(transaction: &TransactionSummary, scope: &Scope) -> Markup {
    let rows = Scope::of_transaction(transaction.commit_ts, transaction.start_ts);
    // With a filter, the page does not know all tables of the transaction.
    let undo = if scope.table.trim().is_empty() { rows.of_tables(&transaction.tables) } else { rows.clone() };
    html! {
        a.button href=(rows.href("/transaction")) { "Show the rows" }
        a.button.main href=(undo.href("/undo")) { "Take it back" }
    }
}

//! The transactions and DDLs of a range, in commit order (`reparo look`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Query, State};
use axum::response::Response;
use binlog_anomaly::Detector;
use binlog_catalog::Event;
use binlog_hints::shell::Subcommand;
use binlog_inspect::SeenEvent;
use binlog_runner::counts::RowCounts;
use binlog_selection::request::Histogram;
use binlog_status_page::page::{Tone, badge};
use binlog_types::{CommitTs, Range, RecordId};
use maud::{Html, html};

use crate::command::Command;
use crate::console::Console;
use crate::extent::Extent;
use crate::parts::{field, range_fields, remarks, row_counts, same_in_terminal};
use crate::scope::Scope;
use crate::{changes, findings, query, text, when};

const PER_PAGE: usize = 100;
/// A transaction with fewer rows is not listed as a large one.
const LARGE_ROWS: u64 = 20;

/// A line of the list.
enum Entry {
    Ddl { query: String, is_accident: bool },
    Transaction { tables: BTreeMap<String, RowCounts>, is_undo: bool },
}

pub(crate) async fn page(
    State(console): State<Arc<Console>>,
    Query(scope): Query<Scope>,
) -> Response {
    let top = html! {
        h1 { "Transactions" }
        form.fields action="/transactions" {
            (field("Tables", "table", &scope.table, "all, or shop.*"))
            (range_fields(&scope, console.now()))
            (field("Rows where", "where", &scope.condition, "old.state = 'open'"))
            (field("Changed columns", "changed", &scope.changed, "any, or price,currency"))
            button { "Show" }
        }
    };
    query::respond(console, "When", &top, async move |console| answer(console, &scope).await)
}

async fn answer(console: &Console, scope: &Scope) -> anyhow::Result<Html> {
    let extent = Extent::read(console, scope).await?;
    let (range, limited) = extent.limit(console, scope)?;
    let mut entries = BTreeMap::new();
    let mut next = None;
    let command = Command::of_changes(console, &limited)?;
    let each = |seen: &SeenEvent<'_>| {
        let event = &seen.event;
        // The next page starts at a commit_ts, so entries that share one must stay on the same
        // page.
        let is_new_commit_ts = entries
            .last_key_value()
            .is_none_or(|(id, _): (&RecordId, _)| id.commit_ts < event.commit_ts());
        if entries.len() >= PER_PAGE && is_new_commit_ts {
            next = Some(event.commit_ts());
        } else {
            add(&mut entries, seen);
        }
        next.is_none()
    };
    let summary = command.look_with_undos(each).await?;

    // Large transactions are hard to spot in a list of several pages, so show them at the top.
    let without_condition = scope.within(range).with_all_changes();
    let mut largest = Vec::new();
    if next.is_some() && !scope.filters_rows() && scope.txn.is_empty() && scope.offset == 0 {
        let by_day =
            Histogram { interval: Duration::from_secs(86_400), top: when::TOP_TRANSACTIONS };
        let activity = command.activity(by_day).await?;
        largest.clone_from(&activity.largest_transactions);
        largest
            .retain(|transaction| transaction.rows >= LARGE_ROWS && !activity.is_undo(transaction));
    }
    let next_page = |next: CommitTs| {
        let rest = scope.within(Range { after: next.ts().prev().into(), ..range });
        Scope { offset: scope.offset.saturating_add(entries.len()), ..rest }
    };
    Ok(html! {
        (extent.warning(range)) (remarks(&summary))
        div.bar {
            strong { (text::range(range)) }
            div.actions {
                a.button href=(without_condition.href("/")) { "Zoom to this range" }
                // Nobody wants to undo the whole history.
                @if range.after > extent.range.after {
                    a.button href=(scope.within(range).href("/undo")) {
                        @if scope.filters_rows() { "Undo these changes" }
                        @else { "Undo all changes in this range" }
                    }
                }
            }
        }
        @if !largest.is_empty() {
            h2 { "The largest" }
            table.list {
                @for transaction in &largest {
                    tr {
                        td.time { (text::commit_time(transaction.commit_ts)) }
                        td {
                            code { (transaction.tables.join(", ")) } " "
                            (text::count(transaction.rows, "row"))
                        }
                        td.actions { (findings::transaction_links(transaction, scope)) }
                    }
                }
            }
            h2 { "In commit order" }
        }
        @if entries.is_empty() { p.dim { "No change matches." } } @else { (list(&entries)) }
        @if let Some(next) = next {
            p.actions {
                a.button href=(next_page(next).href("/transactions")) data-key="ArrowRight" {
                    "Later transactions"
                }
            }
        }
        (same_in_terminal(command.for_shell(&Subcommand::Look)))
    })
}

fn add(entries: &mut BTreeMap<RecordId, Entry>, seen: &SeenEvent<'_>) {
    match &*seen.event {
        Event::Ddl(ddl) => {
            let id = RecordId { commit_ts: ddl.commit_ts, start_ts: ddl.start_ts };
            let query = ddl.query.chars().take(2000).collect();
            entries.insert(id, Entry::Ddl { query, is_accident: is_accident(&seen.event) });
        }
        Event::Transaction(txn) => {
            let id = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
            let empty = Entry::Transaction { tables: BTreeMap::new(), is_undo: seen.is_undo };
            if let Entry::Transaction { tables, .. } = entries.entry(id).or_insert(empty) {
                for change in &txn.changes {
                    tables.entry(changes::table_name(change)).or_default().add(&change.kind);
                }
            }
        }
    }
}

/// Whether a DDL removes rows or columns of the user, and not a table of reparo's own.
fn is_accident(ddl: &Event) -> bool {
    let mut detector = Detector::default();
    detector.add_event(ddl);
    !detector.accidents().is_empty()
}

fn list(entries: &BTreeMap<RecordId, Entry>) -> Html {
    html! {
        form action="/undo" {
            table.list {
                tr { th { "Committed" } th { "Changes" } th {} }
                @for (RecordId { commit_ts, start_ts }, entry) in entries {
                    @let time = text::commit_time(*commit_ts);
                    @match entry {
                        Entry::Ddl { query, is_accident } => tr {
                            td.time { span.ddl {} (time) }
                            td { code { (query) } }
                            td.actions {
                                @if *is_accident {
                                    a href=(Scope::at(*commit_ts).href("/undo")) { "Recover it" }
                                }
                            }
                        },
                        Entry::Transaction { tables, is_undo } => tr {
                            @let transaction = Scope::of_transaction(*commit_ts, *start_ts);
                            td.time {
                                label {
                                    input type="checkbox" name="chosen"
                                        value={ (commit_ts) "-" (start_ts) };
                                    (time)
                                }
                            }
                            td { (row_counts(tables)) @if *is_undo { (badge(Tone::Good, "undo")) } }
                            td.actions {
                                a href=(transaction.href("/transaction")) { "Show the rows" }
                                @if !is_undo {
                                    a href=(transaction.href("/undo")) { "Undo" }
                                }
                            }
                        },
                    }
                }
            }
            p.chosen { button.button.main { "Undo the selected transactions" } }
        }
    }
}

//! The transactions and DDLs of a range, in commit order (`reparo look`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Query, State};
use axum::response::Response;
use binlog_catalog::Event;
use binlog_recovery::{Histogram, RowCounts, Subcommand};
use binlog_types::{CommitTs, Range, RecordId};
use maud::{Markup, html};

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
    Ddl(String),
    /// The changed rows by table.
    Transaction(BTreeMap<String, RowCounts>),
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
            button { "Show" }
        }
    };
    query::respond(console, "When", &top, async move |console| answer(console, &scope).await)
}

async fn answer(console: &Console, scope: &Scope) -> anyhow::Result<Markup> {
    let extent = Extent::read(console).await?;
    let (range, limited) = extent.limit(console, scope)?;
    let mut entries = BTreeMap::new();
    let mut next = None;
    let command = Command::new(console, &limited)?;
    let each = |event: &Event| {
        // The next page starts at a commit_ts, so entries that share one must stay on the same
        // page.
        let is_new_commit_ts = entries
            .last_key_value()
            .is_none_or(|(id, _): (&RecordId, _)| id.commit_ts < event.commit_ts());
        if entries.len() >= PER_PAGE && is_new_commit_ts {
            next = Some(event.commit_ts());
        } else {
            add(&mut entries, event);
        }
        next.is_none()
    };
    let summary = command.look(each).await?;

    // Large transactions are hard to spot in a list of several pages, so show them at the top.
    let without_condition = Scope { condition: String::new(), ..scope.within(range) };
    let mut largest = Vec::new();
    if next.is_some() && scope.condition.trim().is_empty() && scope.offset == 0 {
        let by_day =
            Histogram { interval: Duration::from_secs(86_400), top: when::TOP_TRANSACTIONS };
        largest = command.activity(by_day).await?.largest_transactions;
        largest.retain(|transaction| transaction.rows >= LARGE_ROWS);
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
                // Nobody wants to take back the whole history.
                @if range.after > extent.range.after {
                    a.button href=(scope.within(range).href("/undo")) {
                        "Take back all changes of this range"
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

fn add(entries: &mut BTreeMap<RecordId, Entry>, event: &Event) {
    match event {
        Event::Ddl(ddl) => {
            let id = RecordId { commit_ts: ddl.commit_ts, start_ts: ddl.start_ts };
            entries.insert(id, Entry::Ddl(ddl.query.chars().take(2000).collect()));
        }
        Event::Transaction(txn) => {
            let id = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
            if let Entry::Transaction(tables) =
                entries.entry(id).or_insert(Entry::Transaction(BTreeMap::new()))
            {
                for change in &txn.changes {
                    tables.entry(changes::table_name(change)).or_default().add(&change.kind);
                }
            }
        }
    }
}

fn list(entries: &BTreeMap<RecordId, Entry>) -> Markup {
    html! {
        form action="/undo" {
            table.list {
                tr { th { "Committed" } th { "Changes" } th {} }
                @for (RecordId { commit_ts, start_ts }, entry) in entries {
                    @let time = text::commit_time(*commit_ts);
                    @match entry {
                        Entry::Ddl(query) => tr {
                            td.time { span.ddl {} (time) }
                            td colspan="2" { code { (query) } }
                        },
                        Entry::Transaction(tables) => tr {
                            @let transaction = Scope::of_transaction(*commit_ts, *start_ts);
                            td.time {
                                label {
                                    input type="checkbox" name="chosen"
                                        value={ (commit_ts) "-" (start_ts) };
                                    (time)
                                }
                            }
                            td { (row_counts(tables)) }
                            td.actions {
                                a href=(transaction.href("/transaction")) { "Show the rows" }
                                a href=(transaction.href("/undo")) { "Take it back" }
                            }
                        },
                    }
                }
            }
            p.chosen { button.button.main { "Take back the chosen transactions" } }
        }
    }
}

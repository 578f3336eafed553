//! The rows of one transaction (`reparo look -txn`).

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::ensure;
use axum::extract::{Query, State};
use axum::response::Response;
use binlog_catalog::Event;
use binlog_hints::shell::Subcommand;
use binlog_inspect::SeenEvent;
use binlog_runner::counts::RowCounts;
use binlog_status_page::page::Tone;
use binlog_types::RecordId;
use maud::{Html, html};

use crate::changes::{self, Change};
use crate::command::Command;
use crate::console::Console;
use crate::parts::{notice, remarks, row_counts, same_in_terminal};
use crate::scope::Scope;
use crate::{author, query, text};

const PER_PAGE: usize = 100;

pub(crate) async fn page(
    State(console): State<Arc<Console>>,
    Query(scope): Query<Scope>,
) -> Response {
    let top = html! { h1 { "The rows of a transaction" } };
    query::respond(console, "When", &top, async move |console| answer(console, &scope).await)
}

async fn answer(console: &Console, scope: &Scope) -> anyhow::Result<Html> {
    ensure!(!scope.txn.trim().is_empty(), "choose a transaction on the page When");
    let mut shown = Vec::new();
    let mut seen = 0;
    let mut tables = BTreeMap::<String, RowCounts>::new();
    let end = scope.offset.saturating_add(PER_PAGE);
    let command = Command::of_changes(console, scope)?;
    let mut has_undo = false;
    let each = |SeenEvent { event, is_undo }: &SeenEvent<'_>| {
        let Event::Transaction(txn) = &**event else { return true };
        has_undo |= is_undo;
        for change in &txn.changes {
            if (scope.offset..end).contains(&seen) {
                shown.push(Change::new(txn, change));
            }
            tables.entry(changes::table_name(change)).or_default().add(&change.kind);
            seen += 1;
        }
        true
    };
    let summary = command.look_with_undos(each).await?;
    let author = match shown.first() {
        Some(&Change { commit_ts, start_ts, .. }) => {
            author::describe(&command.who_ran(RecordId { commit_ts, start_ts }).await)
        }
        None => html! {},
    };
    let history = |change: &Change| {
        html! {
            @if let Some(key) = &change.key { a href=(key.history().href("/row")) { "History" } }
        }
    };
    let page = |offset: usize| Scope { offset, ..scope.clone() };
    Ok(html! {
        (remarks(&summary))
        @if let Some(first) = shown.first() {
            div.bar {
                div {
                    strong { "Committed " (text::commit_time(first.commit_ts)) }
                    span.dim { " · commit_ts " (first.commit_ts) " · start_ts " (first.start_ts) }
                }
                a.button.main[!has_undo] href=(scope.with_tables(tables.keys()).href("/undo")) {
                    @if has_undo { "Revert this undo" } @else { "Undo" }
                }
            }
            @if has_undo {
                (notice(Tone::Plain, "This is an undo by reparo. If you revert it, the rows \
                                      are as they were after the mistake."))
            }
            (author)
            p { (row_counts(&tables)) }
            (changes::tables(&shown, history))
            p.actions {
                span.dim {
                    "Rows " (text::number(scope.offset as u64 + 1)) " to "
                    (text::number((scope.offset + shown.len()) as u64)) " of "
                    (text::number(seen as u64))
                }
                @if scope.offset > 0 {
                    a.button href=(page(scope.offset.saturating_sub(PER_PAGE)).href("/transaction"))
                        data-key="ArrowLeft" {
                        "Previous rows"
                    }
                }
                @if seen > end {
                    a.button href=(page(end).href("/transaction")) data-key="ArrowRight" {
                        "Next rows"
                    }
                }
            }
        } @else {
            p.dim { "The binlogs have no such rows." }
        }
        (same_in_terminal(command.for_shell(&Subcommand::Look)))
    })
}

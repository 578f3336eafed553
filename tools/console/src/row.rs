//! The "This row" page: all versions of a row, newest first (`reparo look -key`).

use std::collections::VecDeque;
use std::sync::Arc;

use axum::extract::{Query, State};
use axum::response::Response;
use binlog_catalog::Event;
use binlog_hints::shell::Subcommand;
use binlog_inspect::{SeenEvent, deletes_rows};
use binlog_status_page::page::{Tone, badge};
use maud::{Html, html};

use crate::changes::{self, Change};
use crate::command::Command;
use crate::console::Console;
use crate::extent::Extent;
use crate::parts::{field, notice, remarks, same_in_terminal};
use crate::scope::Scope;
use crate::{query, text};

const TITLE: &str = "This row";
const PER_PAGE: usize = 100;

pub(crate) async fn page(
    State(console): State<Arc<Console>>,
    Query(scope): Query<Scope>,
) -> Response {
    let top = html! {
        div.top {
            h1 { "What happened to this row?" }
            form.fields action="/row" {
                (field("Table", "table", &scope.table, "shop.orders"))
                (field("Key", "key", &scope.key, "4711, or a=1,b=x"))
                (field("Or where", "where", &scope.condition, "owner = 'Ann'"))
                button { "Show" }
            }
        }
    };
    if scope.table.trim().is_empty()
        || scope.key.trim().is_empty() && scope.condition.trim().is_empty()
    {
        return console.page(TITLE).respond(&html! {
            (top)
            p.dim { "Name a table and the key of a row. The page shows all versions of the row, \
                     also if its key has changed." }
        });
    }
    query::respond(console, TITLE, &top, async move |console| answer(console, &scope).await)
}

/// Shows one page of the row's newest changes. To page back, a non-zero `scope.offset` cuts the
/// history off after that many changes.
async fn answer(console: &Console, scope: &Scope) -> anyhow::Result<Html> {
    let extent = Extent::read(console, scope).await?;
    let (range, limited) = extent.limit(console, scope)?;
    let end = if scope.offset == 0 { usize::MAX } else { scope.offset };
    let mut last = VecDeque::new();
    let mut seen = 0;
    // The first DROP or TRUNCATE after the last change.
    let mut later_ddl = None;
    let command = Command::of_changes(console, &limited)?;
    let each = |event: &Event| {
        let txn = match event {
            Event::Transaction(txn) => txn,
            Event::Ddl(ddl) => {
                if deletes_rows(ddl) {
                    later_ddl.get_or_insert_with(|| ddl.clone());
                }
                return true;
            }
        };
        later_ddl = None;
        let changes = &txn.changes;
        let changes = &changes[..changes.len().min(end - seen)];
        seen += changes.len();
        last.extend(
            changes[changes.len().saturating_sub(PER_PAGE)..]
                .iter()
                .map(|change| Change::new(txn, change)),
        );
        last.drain(..last.len().saturating_sub(PER_PAGE));
        seen < end
    };
    let summary = command.look(each).await?;
    let shown: Vec<Change> = last.into_iter().rev().collect();
    let older = seen - shown.len();
    let ends_with_undo = match shown.first() {
        Some(newest) => is_undo(console, scope, newest).await?,
        None => false,
    };
    Ok(html! {
        (extent.warning(range)) (remarks(&summary))
        @if let Some(ddl) = &later_ddl {
            (notice(Tone::Bad, html! {
                code { (ddl.query.chars().take(160).collect::<String>()) } " at "
                (text::time(ddl.commit_ts.ts()))
                " may have deleted this row. "
                a href=(Scope::at(ddl.commit_ts).href("/undo")) { "Recover it" }
            }))
        }
        @if let Some(newest) = shown.first() {
            @if scope.offset == 0 {
                div.bar {
                    div {
                        strong {
                            "Last change: " (newest.kind) " at " (text::time(newest.commit_ts.ts()))
                        }
                        span.dim { " · " (text::count(seen as u64, "change"))  }
                    }
                    @if ends_with_undo { (badge(Tone::Good, "an undo by reparo")) }
                    @else if later_ddl.is_none() { (undo_links(newest)) }
                }
            }
            (changes::tables(&shown, |change| html! {
                @let transaction = Scope::of_transaction(change.commit_ts, change.start_ts);
                a href=(transaction.href("/transaction"))
                    title={ "The transaction with commit_ts " (change.commit_ts) } {
                    (text::commit_time(change.commit_ts))
                }
            }))
            @if older == 0 { p.dim { "The page covers " (text::range(range)) "." } } @else {
                p.actions {
                    a.button href=(Scope { offset: older, ..scope.clone() }.href("/row")) {
                        (text::count(older as u64, "older change"))
                    }
                }
            }
        } @else {
            p.dim { "No change of this row from " (text::range(range)) "." }
        }
        (same_in_terminal(command.for_shell(&Subcommand::Look)))
    })
}

/// Reads the beginning of the change's transaction, because a search for a row finds no marks.
async fn is_undo(console: &Console, scope: &Scope, change: &Change) -> anyhow::Result<bool> {
    let transaction = Scope {
        table: scope.table.clone(),
        ..Scope::of_transaction(change.commit_ts, change.start_ts)
    };
    let mut is_undo = false;
    let first_chunk = |seen: &SeenEvent<'_>| {
        is_undo = seen.is_undo;
        false
    };
    Command::of_changes(console, &transaction)?.look_with_undos(first_chunk).await?;
    Ok(is_undo)
}

fn undo_links(change: &Change) -> Html {
    let transaction = Scope::of_transaction(change.commit_ts, change.start_ts);
    html! {
        div.actions {
            @if let Some(key) = &change.key {
                @let Scope { table, condition, .. } = key.condition.clone();
                a.button href=(Scope { table, condition, ..transaction.clone() }.href("/undo")) {
                    "Undo only this row"
                }
            }
            a.button.main href=(transaction.href("/undo")) { "Undo its transaction" }
        }
    }
}

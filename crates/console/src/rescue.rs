//! The page Rescue: the plan for a whole incident, as `reparo rescue -incident` shows it.

use std::sync::Arc;

use anyhow::Context as _;
use axum::extract::{Query, State};
use axum::response::Response;
use binlog_database::Destination;
use binlog_rescue::{Cluster, DEFAULT_BATCH_ROWS, Listing, Request, RescueSettings, preview};
use binlog_task::request::undo_options::UndoOptions;
use binlog_types::CommitTs;
use maud::{Markup, html};

use crate::command::Command;
use crate::console::Console;
use crate::scope::Scope;
use crate::{parts, query};

const TITLE: &str = "Rescue";

/// The search begins at `scope.start`. `scope.txn` is the commit_ts of a member of the incident.
pub(crate) async fn page(
    State(console): State<Arc<Console>>,
    Query(scope): Query<Scope>,
) -> Response {
    let top = html! { h1 { (TITLE) } };
    query::respond(console, TITLE, &top, async move |console| answer(console, &scope).await)
}

async fn answer(console: &Console, scope: &Scope) -> anyhow::Result<Markup> {
    let member = scope.txn.parse().ok().map(CommitTs::new).filter(|_| !scope.start.is_empty());
    let member = member.context("choose an incident on the page When")?;
    let command =
        Command::of_range(console, &Scope { start: scope.start.clone(), ..Scope::default() });
    let context = command.context();
    let mut cluster = Box::pin(Cluster::connect(settings(console, &command)?)).await?;
    let listing = Box::pin(Listing::search(&mut cluster, &context)).await?;
    let id = listing.id_with_member(member).context(
        "this does not stand out among the changes of all tables up to now. Go back, and choose \
         its transactions",
    )?;
    let plan = Box::pin(Request::rescue(&mut cluster, &listing, &[id])).await?;
    let lines = Box::pin(preview(&mut cluster, &plan, &context)).await?;
    Ok(html! {
        div.card #plan {
            @for line in &lines {
                @if line.trim_start().starts_with(&plan.command) {
                    (parts::command(line.trim_start()))
                } @else if line.starts_with(' ') {
                    div.detail { bdi { (line) } }
                } @else {
                    p { (line) }
                }
            }
        }
        h2 { "Run it " span.dim.aside { "This page changes nothing." } }
        p { "This command keeps TiKV from deleting old rows, shows the plan again, and asks:" }
        (parts::command(&plan.command))
    })
}

fn settings(console: &Console, command: &Command<'_>) -> anyhow::Result<RescueSettings> {
    let live = console.settings.live.clone();
    let live = live
        .context("a plan needs your TiDB: start the console with -live mysql://USER@HOST:PORT")?;
    let range = command.range()?;
    Ok(RescueSettings {
        live: Destination::MySql(live),
        command: console.settings.common_flags.rescue_command(range.bounds.after),
        bare_command: String::new(),
        range,
        has_source: true,
        condition: None,
        counters: Vec::new(),
        keep_newer: Vec::new(),
        new_ids: Vec::new(),
        batch_rows: DEFAULT_BATCH_ROWS,
        undo: UndoOptions::default(),
        memory: console.settings.memory.clone(),
    })
}

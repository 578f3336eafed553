//! The "Rescue" page: the incident list of `reparo rescue`, and the plan for one of its entries.

mod groups;

use std::sync::Arc;

use anyhow::Context as _;
use axum::extract::{Query, State};
use axum::response::Response;
use binlog_anomaly::Undone;
use binlog_cli::{shell_word, split_list};
use binlog_inspect::incidents::details;
use binlog_rescue::{
    Cluster, DEFAULT_BATCH_ROWS, GroupAnswers, Listing, Request, RescueSettings, preview,
};
use binlog_runner::Context;
use binlog_selection::request::undo_options::UndoOptions;
use binlog_selection::text_search::TextSearch;
use binlog_sql_client::Destination;
use binlog_status_page::page::Tone;
use binlog_types::CommitTs;
use maud::{Html, html};
use serde::Deserialize;
use url::form_urlencoded::Serializer;

use crate::command::Command;
use crate::console::Console;
use crate::parts::{field, range_fields};
use crate::scope::Scope;
use crate::{parts, query, text};

const TITLE: &str = "Rescue";
const SHOWN_GROUPS: usize = 30;

/// The query parameters that only this page has, named after reparo's flags.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct Choice {
    find: String,
    incident: String,
    also: String,
    except: String,
    as_of: Option<u64>,
}

/// In the place of an id, `scope.txn` may have the commit_ts of a member of the incident.
pub(crate) async fn page(
    State(console): State<Arc<Console>>,
    Query(scope): Query<Scope>,
    Query(choice): Query<Choice>,
) -> Response {
    let top = html! {
        div.top {
            h1 { (TITLE) }
            @if scope.txn.is_empty() && choice.incident.is_empty() {
                form.fields action="/rescue" {
                    (field("Text in a row", "find", &choice.find, "alice@example.com"))
                    (range_fields(&scope, console.now()))
                    button { "Find" }
                }
            }
        }
    };
    query::respond(console, TITLE, &top, async move |console| {
        Box::pin(answer(console, &scope, &choice)).await
    })
}

async fn answer(console: &Console, scope: &Scope, choice: &Choice) -> anyhow::Result<Html> {
    let command =
        Command::of_range(console, &Scope { table: String::new(), ..scope.with_all_changes() });
    let mut context = command.context();
    context.find = TextSearch::parse(choice.find.trim())?;
    let mut settings = settings(console, &command, choice)?;
    let mut ids = split_list(&choice.incident);
    settings.has_selection &= scope.txn.is_empty();
    settings.shown_groups = (context.find.is_some() || !ids.is_empty()).then_some(SHOWN_GROUPS);
    let mut cluster = Cluster::connect(settings).await?;
    let listing = Listing::search_for(&mut cluster, &ids, &context).await?;
    if !scope.txn.is_empty() {
        let member = scope.txn.parse().context("choose an incident on the page When")?;
        ids.push(listing.id_with_member(CommitTs::new(member)).context(
            "this does not stand out among the changes of all tables up to now. Go back, and \
             choose its transactions",
        )?);
    }
    if ids.is_empty() {
        return list(console, &listing, scope, choice);
    }
    plan(&mut cluster, &listing, &ids, &context).await
}

fn list(
    console: &Console,
    listing: &Listing,
    scope: &Scope,
    choice: &Choice,
) -> anyhow::Result<Html> {
    let page = scope.pinned(listing.range().through, console.now())?.href("/rescue");
    let href = |id: &str| {
        let pairs = [("find", choice.find.as_str()), ("incident", id)];
        format!("{page}&{}", Serializer::new(String::new()).extend_pairs(pairs).finish())
    };
    Ok(html! {
        p.dim { (text::range(listing.range())) }
        @for (title, incident) in listing.titled_incidents() {
            div.card {
                p.actions {
                    strong { bdi { (title) } }
                    @if incident.undone != Undone::Yes {
                        a.button.main href=(href(&incident.id())) { "Show the plan" }
                    }
                }
                @for line in details(incident, &console.masks) { div.detail { bdi { (line) } } }
            }
        }
        @if listing.incidents().next().is_none() { p { "Nothing was found in this range." } }
        @for note in listing.notes() { (parts::notice(Tone::Plain, note)) }
    })
}

async fn plan(
    cluster: &mut Cluster,
    listing: &Listing,
    ids: &[String],
    context: &Context,
) -> anyhow::Result<Html> {
    let mut request = Request::rescue(cluster, listing, ids, context).await?;
    request.add_samples(cluster, context).await?;
    let groups = groups::table(&request, &context.masks);
    let command = request.proposed_command();
    let preview = preview(cluster, &request, context).await?;
    let lines = |lines: &[String]| {
        html! {
            @for line in lines {
                @if line.trim_start().starts_with(&command) {
                    (parts::command(line.trim_start()))
                } @else if line.starts_with(' ') {
                    div.detail { bdi { (line) } }
                } @else {
                    p { (line) }
                }
            }
        }
    };
    Ok(html! {
        div.card { (lines(&preview.incidents)) }
        pre #plan { (preview.summary.join("\n")) }
        (groups)
        h2 { "Run it " span.dim.aside { "This page changes nothing." } }
        p { "This command keeps TiKV from deleting old rows, shows the plan again, and asks:" }
        (parts::command(&command))
        p #other-plan hidden { a.button { "Show the plan for this choice" } }
        div.card #steps { (lines(&preview.steps)) }
    })
}

fn settings(
    console: &Console,
    command: &Command<'_>,
    choice: &Choice,
) -> anyhow::Result<RescueSettings> {
    let live = console.settings.live.clone();
    let live = live
        .context("a plan needs your TiDB: start the console with -live mysql://USER@HOST:PORT")?;
    let range = command.range()?;
    let flags = &console.settings.common_flags;
    let mut first_words = match range.bounds.after {
        CommitTs::ZERO => flags.rescue_command_for_the_last_day(),
        after => flags.rescue_command(after),
    };
    if !choice.find.trim().is_empty() {
        first_words += &format!(" -find {}", shell_word(choice.find.trim()));
    }
    let [also, except] =
        [&choice.also, &choice.except].map(|ids| split_list(ids).into_iter().collect());
    Ok(RescueSettings {
        has_selection: range.bounds.after != CommitTs::ZERO || range.bounds.through.is_some(),
        shown_groups: None,
        is_verbose: true,
        dismissed: None,
        answers: GroupAnswers { also, except, as_of: choice.as_of.map(CommitTs::new) },
        live: Destination::MySql(live),
        command: first_words,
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

//! The undo page: what an undo does, what it cannot do, and how to run it (`reparo
//! undo`).
//!
//! `cascades` and `ddl` show the parts of an accident that need another undo.

mod cascades;
mod ddl;

use std::sync::Arc;

use axum::extract::{Query, State};
use axum::response::{IntoResponse as _, Redirect, Response};
use binlog_cli::{absolute_path, error_text, shell_word, tls_files};
use binlog_hints::shell::{Subcommand, Target};
use binlog_selection::request::undo_options::AppZone;
use binlog_sql_client::MySqlDestination;
use binlog_status_page::page::Tone;
use binlog_types::{RecordId, TransactionId};
use binlog_undo::{Conflict, UndoPlan, UndoReport, write_undo_script};
use maud::{Html, html};

use crate::command::Command;
use crate::console::Console;
use crate::parts::{self, failure, field, notice, range_fields};
use crate::scope::Scope;
use crate::{query, script, text};

const TITLE: &str = "Undo";
/// How much of the script the page shows.
const PREVIEW_BYTES: usize = 16 << 10;

pub(crate) async fn page(
    State(console): State<Arc<Console>>,
    Query(scope): Query<Scope>,
    Query(values): Query<Vec<(String, String)>>,
) -> Response {
    // The list of transactions sends a value for each one that the user has ticked.
    let chosen: Vec<_> = values
        .iter()
        .filter(|(name, _)| name == "chosen")
        .map(|(_, id)| parse_record_id(id))
        .collect();
    if !chosen.is_empty() {
        let chosen: Option<Vec<RecordId>> = chosen.into_iter().collect();
        return Redirect::to(&Scope::of_transactions(&chosen.unwrap_or_default()).href("/undo"))
            .into_response();
    }
    let form = html! {
        form.fields action="/undo" {
            (field("Transactions", "txn", &scope.txn, "all, or commit_ts,…"))
            (field("Tables", "table", &scope.table, "all, or shop.orders"))
            (range_fields(&scope, console.now()))
            (field("Rows where", "where", &scope.condition, "old.state = 'open'"))
            (field("Changed columns", "changed", &scope.changed, "any, or price,currency"))
            button { "Show" }
        }
    };
    let is_one_moment = !scope.start.is_empty() && scope.start == scope.stop;
    let top = html! {
        h1 { (TITLE) }
        @if scope.txn.is_empty() && !is_one_moment {
            (form)
        } @else {
            details.selection { summary { "Change the selection" } (form) }
        }
    };
    if scope.is_whole_history() && scope.condition.trim().is_empty() {
        return console.page(TITLE).respond(&html! {
            (top)
            @if !scope.table.trim().is_empty() {
                (notice(Tone::Warning, html! {
                    "Say from when. Without a start, the undo would also delete the rows that were \
                     inserted long before the mistake. "
                    a href=(scope.href("/")) { "See when this table changed." }
                }))
            }
            p.dim {
                "Choose a transaction, or a table and a range here, or "
                a href="/" { "find the mistake first" }
                ". You get the SQL that undoes it and keeps everything else. This page changes \
                 no database."
            }
        });
    }
    query::respond(console, TITLE, &top, async move |console| answer(console, &scope).await)
}

fn parse_record_id(text: &str) -> Option<RecordId> {
    if let Ok(TransactionId::Both(id)) = text.parse() { Some(id) } else { None }
}

async fn answer(console: &Console, scope: &Scope) -> anyhow::Result<Html> {
    let mut scope = Scope { by_column: scope.by_column.or(Some(true)), ..scope.clone() };
    // Pumps that capture only some tables refuse an undo of all.
    let mut captured = Vec::new();
    if scope.table.trim().is_empty() {
        // If the source cannot be opened, the plan fails, too, and says why.
        captured = Command::of_undo(console, &scope)?.captured_tables().await.unwrap_or_default();
        scope.table = captured.join(",");
    }
    let mut plan = match script::plan(console, &scope).await {
        Ok(plan) => plan,
        Err(error) if !scope.allow_gaps && error_text(&error).contains("-allow-gaps") => {
            let href = Scope { allow_gaps: true, ..scope.clone() }.href("/undo");
            return Ok(html! {
                (failure(&error))
                p { a.button href=(href) { "Continue without the missing binlogs" } }
            });
        }
        Err(error) => return Err(error),
    };
    let report = plan.report().clone();
    let ddl_offers = ddl::offers(console, &report, &scope).await?;
    // The script and the commands must not undo changes that arrive after this page.
    let mut scope = scope.pinned(report.range.through, console.now())?;
    if scope.overwrite || scope.with_dependents {
        scope = with_seen_tso(&report, &scope);
    }
    Ok(html! {
        (verdict(&report, &scope))
        @if let Some(warning) = plan.size_warning() {
            (notice(Tone::Warning, text::sentence(&warning)))
        }
        @if !captured.is_empty() {
            (notice(Tone::Plain, html! { "The pumps capture only " code { (scope.table) } "." }))
        }
        (cascades::left_out(&report, &scope))
        (problems(&report))
        (zone_switch(&report, &scope))
        (ddl_offers)
        @if report.changed_rows() > 0 { (effect(&report)) }
        (by_column_switch(&report, &scope))
        @if report.conflict_count > 0 { (conflicts(&report, &scope)) }
        (dependents(&report, &scope))
        @if report.changed_rows() > 0 { (ways_to_run(console, &report, &scope)?) }
        @if report.changed_rows() > 0 && !console.has_masks() { (preview(&mut plan)?) }
    })
}

/// Sets `-seen-tso`, so that the undo considers only the later changes that this page has shown.
/// The undo fails safely if a row has changed since.
fn with_seen_tso(report: &UndoReport, scope: &Scope) -> Scope {
    Scope { seen_tso: report.conflicts_through.to_string(), ..scope.clone() }
}

fn verdict(report: &UndoReport, scope: &Scope) -> Html {
    let rows = report.changed_rows();
    let checked = text::time(report.conflicts_through.ts());
    let has_ddl_undo = report.losses.iter().any(|loss| report.can_undo_ddl(loss));
    let tone = match (report.is_complete(), rows) {
        (true, 0) => Tone::Plain,
        (true, _) if !scope.overwrite && !scope.is_whole_history() => Tone::Good,
        (false, 0) if !has_ddl_undo => Tone::Bad,
        _ => Tone::Warning,
    };
    notice(
        tone,
        html! {
            strong.verdict {
                @match (report.is_complete(), rows) {
                    (true, 0) => { "There is nothing to undo." }
                    (true, _) => { "You can undo all of it: " (text::count(rows, "row")) "." }
                    (false, 0) if report.conflict_count > 0 => {
                        "These rows have changed again since."
                    }
                    (false, 0) if has_ddl_undo => { "This needs the undo of a DDL." }
                    (false, 0) => { "This cannot be undone." }
                    (false, _) => {
                        "You can undo only a part: " (text::count(rows, "row")) "."
                    }
                }
            }
            @if let Some(first) = report.first_selected {
                "Selected: " (text::count(report.selected_changes, "change"))
                @if first == report.last_selected {
                    " at "
                } @else {
                    " from " (text::commit_time(first)) " to "
                }
                (text::commit_time(report.last_selected))
                @if !scope.condition.trim().is_empty() { " where " code { (scope.condition) } }
                @if !scope.changed.trim().is_empty() { ", of exactly " code { (scope.changed) } }
                ". "
            }
            @if !report.losses.is_empty() {
                "Binlogs do not contain the data that a DDL removes, so no script can restore it. "
            }
            @if scope.is_whole_history() { "Without a start, these rows go back to the beginning \
                of the binlogs. " }
            @if report.unchanged_rows > 0 {
                "Already as before: " (text::count(report.unchanged_rows, "row")) ". "
            }
            @if scope.overwrite {
                @let keeping = Scope { overwrite: false, seen_tso: String::new(), ..scope.clone() };
                "Later changes of these rows are lost. "
                a href=(keeping.href("/undo")) { "Keep them." }
            } @else if report.conflict_count == 0 && rows > 0 {
                "No later change conflicts, up to " (checked) "."
            }
        },
    )
}

fn problems(report: &UndoReport) -> Html {
    html! {
        @for gap in &report.gaps { (parts::gap(gap)) }
        @for (reason, rows) in &report.impossible_rows {
            (notice(Tone::Bad, html! {
                (text::count(*rows, "row")) " cannot be undone: " (reason) "."
            }))
        }
        @for ddl in &report.ddls {
            @if report.changed_rows() == 0 && !report.losses.is_empty() {
                p { code { (ddl) } }
            } @else {
                (notice(Tone::Warning, html! { "This DDL is not undone: " code { (ddl) } }))
            }
        }
        @for note in &report.notes { (notice(Tone::Warning, html! { (note) "." })) }
    }
}

/// Renders the choice of `-app-zone`, if a note of the report speaks of it.
fn zone_switch(report: &UndoReport, scope: &Scope) -> Html {
    let href =
        |zone: AppZone| Scope { app_zone: zone.name().into(), ..scope.clone() }.href("/undo");
    html! {
        @if report.notes.iter().any(|note| note.contains("-app-zone")) {
            p.actions {
                span { "Your application writes in:" }
                a.button href=(href(AppZone::Server)) { "The zone of the server" }
                a.button href=(href(AppZone::Utc)) { "UTC" }
            }
        }
    }
}

fn effect(report: &UndoReport) -> Html {
    html! {
        h2 { "Net effect" }
        table {
            tr {
                th { "Table" }
                th.number { "Rows to reinsert" }
                th.number { "Rows to update" }
                th.number { "Rows to delete" }
            }
            @for (table, rows) in &report.tables {
                tr {
                    td { code { (table) } }
                    @for rows in [rows.inserted, rows.updated, rows.deleted] {
                        td.number.dim[rows == 0] { (text::number(rows)) }
                    }
                }
            }
        }
    }
}

/// Renders the link that switches between undoing changed columns and whole rows, if that matters.
fn by_column_switch(report: &UndoReport, scope: &Scope) -> Html {
    let by_column = scope.by_column == Some(true);
    let other = Scope { by_column: Some(!by_column), ..scope.clone() }.href("/undo");
    html! {
        @if !by_column {
            p.dim {
                "The undo restores whole rows. "
                a href=(other) { "Restore only the changed columns." }
            }
        } @else if report.tables.values().any(|rows| rows.updated > 0) {
            p.dim {
                "Only the changed columns get their old values. Later changes of the others stay. "
                a href=(other) { "Restore whole rows." }
            }
        }
    }
}

fn dependents(report: &UndoReport, scope: &Scope) -> Html {
    const MAX_SHOWN: usize = 100;
    let records: Vec<&RecordId> = if scope.with_dependents {
        report.included_dependents.iter().collect()
    } else {
        report.dependents.iter().collect()
    };
    let other = Scope {
        with_dependents: !scope.with_dependents,
        overwrite: false,
        seen_tso: String::new(),
        ..scope.clone()
    }
    .href("/undo");
    html! {
        @if !records.is_empty() {
            h2 {
                @if report.has_more_dependents { "More than " }
                (text::count(records.len() as u64, "dependent transaction"))
            }
            div.bar {
                span {
                    "They changed the same values later."
                    @if scope.with_dependents { " The undo reverts them completely." }
                }
                a.button href=(other) {
                    @if scope.with_dependents {
                        "Leave these transactions"
                    } @else {
                        "Include these transactions"
                    }
                }
            }
            div.wide.short tabindex="0" {
                table {
                    @for record in records.iter().take(MAX_SHOWN) {
                        @let rows = Scope::of_transaction(record.commit_ts, record.start_ts);
                        tr {
                            td { (text::commit_time(record.commit_ts)) }
                            td {
                                a href=(rows.href("/transaction")) {
                                    "commit_ts " (record.commit_ts)
                                }
                            }
                        }
                    }
                }
            }
            @if records.len() > MAX_SHOWN { p.dim { "The script names all of them." } }
        }
    }
}

fn conflicts(report: &UndoReport, scope: &Scope) -> Html {
    let more = report.conflict_count.saturating_sub(report.conflicts.len() as u64);
    let overwriting =
        Scope { overwrite: true, with_dependents: false, ..with_seen_tso(report, scope) };
    html! {
        h2 { (text::count(report.conflict_count, "conflict")) }
        div.bar {
            span { "The undo leaves rows as they are if they changed again later." }
            a.button href=(overwriting.href("/undo")) {
                "Undo them, too, and lose the later changes"
            }
        }
        div.wide.short tabindex="0" {
            table.conflicts {
                @for Conflict { row, history } in &report.conflicts {
                    tr { td { code { (row) } } td { (history) } }
                }
            }
        }
        @if more > 0 { p.dim { "And " (text::number(more)) " more." } }
    }
}

/// The ways to run the undo.
fn ways_to_run(console: &Console, report: &UndoReport, scope: &Scope) -> anyhow::Result<Html> {
    let download = with_seen_tso(report, scope);
    let file = script::file_name(report, &download);
    let into_file = Subcommand::Undo(Target::Redirect(file.clone()));
    let write = Command::of_undo(console, &download)?.for_shell(&into_file);
    let leave_conflicts = scope.leave_conflicts || report.conflict_count > 0;
    let into_database = Subcommand::Undo(console.settings.common_flags.database_target());
    let apply = Command::of_undo(console, &Scope { leave_conflicts, ..scope.clone() })?
        .for_shell(&into_database);
    let client = client_command(console.settings.live.as_ref());
    Ok(html! {
        h2 { "Run it " span.dim.aside { "This page changes nothing." } }
        div.cards {
            div.card {
                h3 { "As a script" }
                @if console.has_masks() {
                    p { "This console hides values (" code { "-mask" } "), so it writes no SQL." }
                } @else {
                    p {
                        a #download.button.main href=(download.href("/undo.sql")) {
                            "Download " (file)
                        }
                    }
                    @if scope.leave_conflicts {
                        p { "Then apply it. It skips and names the rows that have changed again." }
                    } @else {
                        @let lenient = Scope { leave_conflicts: true, ..scope.clone() };
                        p {
                            "Then apply it. It commits only if every row is as the binlogs say. "
                            a href=(lenient.href("/undo")) { "Skip the others instead." }
                        }
                    }
                    (parts::command(format!("{client} < {file}")))
                }
            }
            div.card #commands {
                h3 { "With reparo" }
                @if !console.has_masks() { p { "Write the same script:" } (parts::command(write)) }
                p { "Change the database directly:" }
                (parts::command(apply))
            }
        }
    })
}

/// The command of the MySQL client for the server of `-live`. The client asks for the password.
fn client_command(server: Option<&MySqlDestination>) -> String {
    let Some(server) = server else { return "mysql -h HOST -P 4000 -u USER -p".to_owned() };
    let host = shell_word(&server.host);
    let user = shell_word(&server.user);
    // For `localhost`, the client would otherwise use the socket of some other server.
    let mut command = format!("mysql --protocol=tcp -h {host} -P {} -u {user}", server.port);
    if !server.password.is_empty()
        || server.spare_password.as_ref().is_some_and(|one| one.is_accepted())
    {
        command += " -p";
    }
    if let Some(mode) = server.ssl_mode {
        command += &format!(" --ssl-mode={}", mode.name());
    }
    for (flag, file) in tls_files(&server.tls) {
        let file = absolute_path(file.as_ref()).display().to_string();
        command += &format!(" --{flag}={}", shell_word(&file));
    }
    command
}

fn preview(plan: &mut UndoPlan) -> anyhow::Result<Html> {
    let mut buffer = vec![0; PREVIEW_BYTES];
    let mut rest = buffer.as_mut_slice();
    let written = write_undo_script(plan, &mut rest, "the page");
    let length = PREVIEW_BYTES - rest.len();
    let is_cut = length == PREVIEW_BYTES;
    if !is_cut {
        written?;
    }
    Ok(html! {
        h2 { @if is_cut { "The beginning of the SQL" } @else { "The SQL" } }
        pre.short tabindex="0" { (String::from_utf8_lossy(&buffer[..length])) @if is_cut { "…" } }
    })
}

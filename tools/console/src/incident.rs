//! The components of an incident's card.

use binlog_anomaly::deletes_data;
use binlog_anomaly::incidents::{Incident, Verb};
use binlog_inspect::incidents::{details, search_start, statement_of};
use binlog_types::Range;
use maud::{Html, html};

use crate::console::Console;
use crate::scope::{MAX_LINKED_TRANSACTIONS, Scope};
use crate::{parts, text};

pub(crate) fn headline(incident: &Incident) -> Html {
    let lost = incident.run.rows.iter().filter(|(effect, _)| effect.verb != Verb::Insert);
    html! {
        @if let Some(first) = incident.ddls.first() {
            code { (statement_of(first)) }
        } @else if let Some((effect, rows)) = lost.max_by_key(|(_, rows)| **rows) {
            (text::count(*rows, if effect.verb == Verb::Delete { "delete" } else { "update" }))
            " in " code { (effect.table) }
        }
    }
}

pub(crate) fn extent(incident: &Incident) -> String {
    let members = match incident.ddls.len() {
        0 => text::count(incident.run.records.len() as u64, "transaction"),
        count => text::count(count as u64, "DDL"),
    };
    match &Vec::from_iter(incident.tables())[..] {
        [table] => format!("{members} on {table}."),
        tables => format!("{members} on {}.", text::count(tables.len() as u64, "table")),
    }
}

/// The lines of reparo's list. Without a TiDB for the plan, the command that shows it.
pub(crate) fn body(console: &Console, incident: &Incident, range: Range) -> Html {
    let lines = details(incident, &console.masks);
    let flags = &console.settings.common_flags;
    html! {
        @if lines.len() > 1 {
            div.detail { @for line in &lines { div { bdi { (line) } } } }
        }
        @if console.settings.live.is_none() {
            details.author {
                summary { "Rescue all of it in a terminal" }
                (parts::command(flags.rescue_command(search_start(incident, range))))
            }
        }
    }
}

/// `scope` and `range` are the current page's.
pub(crate) fn links(console: &Console, incident: &Incident, scope: &Scope, range: Range) -> Html {
    let has_plan = console.settings.live.is_some();
    let plan = Scope {
        txn: incident.first().to_string(),
        start: search_start(incident, range).ts().next().to_string(),
        ..Scope::default()
    };
    let records = &incident.run.records[..];
    let tables = Vec::from_iter(incident.tables().iter().map(ToString::to_string));
    let period = Scope::default().within(incident.range()).with_tables(&tables);
    let rows = Scope::of_transactions(records);
    // With a filter, the page does not know all tables, such as the tables that cascades changed.
    let undo = if scope.table.trim().is_empty() { rows.with_tables(&tables) } else { rows.clone() };
    html! {
        @if records.len() == 1 {
            a.button href=(rows.href("/transaction")) { "Show the rows" }
        } @else if incident.members().count() > 1 {
            a.button href=(period.href("/transactions")) { "Show the transactions" }
        }
        @if (1..=MAX_LINKED_TRANSACTIONS).contains(&records.len()) {
            a.button.main[!has_plan] href=(undo.href("/undo")) { "Undo" }
        } @else if matches!(&incident.ddls[..], [only] if deletes_data(&only.ddl.query)) {
            @let ddl = Scope::at(incident.first());
            a.button.main[!has_plan] href=(ddl.href("/undo")) { "Recover it" }
        }
        @if has_plan {
            a.button.main href=(plan.href("/rescue")) { "Show the plan" }
        }
    }
}

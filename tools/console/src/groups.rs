//! The updates of the selected tables, grouped by the columns that they change.

use binlog_anomaly::Undone;
use binlog_hints::common_flags::table_argument;
use binlog_inspect::{Activity, UpdateGroup};
use binlog_status_page::page::{Tone, badge};
use maud::{Html, html};

use crate::scope::{MAX_LINKED_TRANSACTIONS, Scope};
use crate::text;

const MAX_SHOWN: usize = 100;

/// Selects exactly the updates of `group`.
pub(crate) fn scope_of(group: &UpdateGroup) -> Scope {
    Scope {
        table: group.table_flag.clone(),
        changed: group.columns.to_string(),
        start: group.first.to_string(),
        stop: group.last.to_string(),
        ..Scope::default()
    }
}

/// Links to the undo of `group`. Changed columns cannot select the rows of cascades, so there the
/// link names the transactions. If they are too many, the page of the undo says what it leaves out.
pub(crate) fn undo_link(group: &UpdateGroup, activity: &Activity, class: Option<&str>) -> Html {
    match activity.cascade_of(group) {
        Some((tables, records)) if records.len() <= MAX_LINKED_TRANSACTIONS => {
            let tables: Vec<String> = tables.iter().map(|name| table_argument(name)).collect();
            let scope = Scope { table: tables.join(","), ..Scope::of_transactions(&records) };
            html! {
                a class=[class] href=(scope.href("/undo")) {
                    "Undo their transactions, with cascades"
                }
            }
        }
        _ => html! { a class=[class] href=(scope_of(group).href("/undo")) { "Undo them" } },
    }
}

/// Lists the groups, the new ones first. Without a table, reparo makes none.
pub(crate) fn list(activity: &Activity, scope: &Scope) -> Html {
    let groups = activity.update_groups();
    let (shown, omitted) = groups.split_at(groups.len().min(MAX_SHOWN));
    let omitted_updates: u64 = omitted.iter().map(|group| group.rows).sum();
    let other_updates = omitted_updates + activity.ungrouped_updates();
    html! {
        @if scope.table.trim().is_empty() && activity.summary.counts.rows.updated > 0 {
            p.dim { "Click the name of a table to group its updates by their changed columns." }
        }
        @if !shown.is_empty() {
            h2 { "Updates by changed columns" }
            table.list.groups {
                tr {
                    th { "Columns, and an example" }
                    th.number { "Updates" }
                    th { "First and last" }
                    th {}
                }
                @for group in shown { (line(group, activity)) }
            }
        }
        @if other_updates > 0 {
            p.dim {
                "Further groups have " (text::count(other_updates, "update"))
                ". To see them, choose fewer tables or a shorter range."
            }
        }
    }
}

fn line(group: &UpdateGroup, activity: &Activity) -> Html {
    let scope = scope_of(group);
    html! {
        tr {
            td {
                strong { code { (group.columns) } } " in " code { (group.table) } " "
                @match group.undone {
                    Undone::Yes => { (badge(Tone::Good, "undone")) }
                    Undone::Partly => { (badge(Tone::Warning, "partly undone")) }
                    Undone::No if group.is_new => { (badge(Tone::Warning, "new")) }
                    Undone::No => {}
                }
                div.dim { code { bdi { (group.example) } } }
            }
            td.number { (text::number(group.rows)) }
            td.time { (text::commit_time(group.first)) br; (text::commit_time(group.last)) }
            td.actions {
                a href=(scope.href("/transactions")) { "Show the transactions" }
                @if group.undone != Undone::Yes { (undo_link(group, activity, None)) }
            }
        }
    }
}

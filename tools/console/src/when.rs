//! The "When" page: anomalies, and each table's changes over time (`reparo activity`).

use std::sync::Arc;

use axum::extract::{Query, State};
use axum::response::Response;
use binlog_hints::shell::Subcommand;
use binlog_inspect::Activity;
use binlog_selection::request::Histogram;
use binlog_types::{CommitTs, Range, Ts};
use maud::{Html, html};

use crate::axis::Axis;
use crate::command::Command;
use crate::console::Console;
use crate::extent::Extent;
use crate::parts::{field, range_fields, remarks, same_in_terminal};
use crate::scope::Scope;
use crate::{findings, groups, heat_map, peaks, query, text};

/// How many of the largest transactions to find. The pumps read two blocks for each.
pub(crate) const TOP_TRANSACTIONS: usize = 4;

pub(crate) async fn page(
    State(console): State<Arc<Console>>,
    Query(scope): Query<Scope>,
) -> Response {
    let scope = scope.with_all_changes();
    let top = html! {
        div.top {
            h1 { "When did it happen?" }
            form.fields action="/" {
                (field("Tables", "table", &scope.table, "all, or shop.*"))
                (range_fields(&scope, console.now()))
                button { "Show" }
            }
        }
    };
    query::respond(console, "When", &top, async move |console| answer(console, &scope).await)
}

async fn answer(console: &Console, scope: &Scope) -> anyhow::Result<Html> {
    let extent = Extent::read(console, scope).await?;
    let (range, limited) = extent.limit(console, scope)?;
    let axis = Axis::new(range);
    let histogram = Histogram { interval: axis.interval, top: TOP_TRANSACTIONS };
    let command = Command::of_range(console, &limited);
    let activity = command.activity(histogram).await?;
    let peaks = peaks::find(&activity);
    let counts = activity.summary.counts;
    Ok(html! {
        (extent.warning(range)) (remarks(&activity.summary))
        (findings::list(console, &activity, &peaks, &axis, scope))
        div.bar {
            div {
                strong { (text::range(range)) }
                span.dim {
                    " · " (text::count(counts.transactions, "transaction")) " · "
                    (text::count(counts.rows.total(), "row"))
                }
            }
            (zoom_links(&extent, range, changed_range(&activity, &axis), scope))
        }
        (heat_map::draw(&activity, &peaks, &axis, scope))
        p.actions {
            a.button href=(scope.within(range).href("/transactions")) {
                "All transactions of this range"
            }
            span.dim.keys {
                kbd { "+" } kbd { "-" } " zoom " kbd { "←" } kbd { "→" }
                " move, or go from cell to cell " kbd { "0" } " all"
            }
        }
        (groups::list(&activity, scope))
        (same_in_terminal(command.for_shell(&Subcommand::Activity(Some(histogram)))))
    })
}

/// The range from the first column with changed rows to the last one.
fn changed_range(activity: &Activity, axis: &Axis) -> Range {
    let starts = || activity.tables.values().flat_map(|intervals| intervals.keys());
    let (Some(first), Some(last)) = (starts().min(), starts().max()) else { return axis.range };
    Range {
        after: axis.range_of(axis.column(*first)).after,
        through: axis.range_of(axis.column(*last)).through,
    }
}

fn zoom_links(extent: &Extent, range: Range, changed: Range, scope: &Scope) -> Html {
    // In whole seconds, so that the addresses are short.
    let seconds = |range: Range| {
        (range.after.ts().next().physical() / 1000, range.through.ts().physical() / 1000 + 1)
    };
    let (start, end) = seconds(range);
    let span = end.saturating_sub(start);
    let (_, newest) = seconds(extent.range);
    let (changed_start, changed_end) = seconds(changed);
    let link = |label: &str, key: &str, start: u64, end: u64| {
        let [after, through] =
            [start, end].map(|seconds| CommitTs::from(Ts::compose(seconds * 1000, 0).prev()));
        let wanted = Range { after, through };
        let shown = extent.clamp(wanted);
        let mut target = scope.within(wanted);
        // Without an end, the page shows newer changes after a reload.
        if end >= newest {
            target.before.clear();
        }
        if after <= extent.range.after {
            target.start.clear();
        }
        let href = (shown != range && !shown.is_empty()).then(|| target.href("/"));
        html! { a.button href=[href] data-key=(key) { (label) } }
    };
    let step = span.div_ceil(2);
    let third = span / 3;
    // At an edge of the binlogs, moving towards that edge must not shrink the range.
    let earlier_end = if range.after == extent.range.after { end } else { end - step };
    let later_start = if range.through == extent.range.through { start } else { start + step };
    html! {
        div.actions {
            span.group {
                (link("‹", "ArrowLeft", start.saturating_sub(step), earlier_end))
                (link("Zoom in", "+", start + third, end - third))
                (link("Zoom out", "-", start.saturating_sub(span), end + span))
                (link("›", "ArrowRight", later_start, end + step))
            }
            span.group {
                @for (label, length) in [("5 min", 300), ("Hour", 3600), ("Day", 86_400)] {
                    (link(label, "", newest.saturating_sub(length), newest))
                }
                (link("Changes", "", changed_start, changed_end))
                (link("All", "0", 0, newest))
            }
        }
    }
}

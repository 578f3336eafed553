//! The heat map, with one row per table and one column per interval.

use binlog_inspect::Activity;
use binlog_runner::counts::RowCounts;
use maud::{Html, html};

use crate::axis::Axis;
use crate::peaks::Peak;
use crate::scope::Scope;
use crate::text;

const TABLES_PER_PAGE: usize = 20;
/// The least colour strength of a cell with rows, in percent. One row must be visible.
const MIN_STRENGTH: f64 = 22.0;

/// Draws the tables from `scope.offset` on. The tables with a peak come first, and then the
/// busiest.
pub(crate) fn draw(activity: &Activity, peaks: &[Peak<'_>], axis: &Axis, scope: &Scope) -> Html {
    let mut tables = activity.busiest_tables();
    tables.sort_by_cached_key(|(name, _)| {
        peaks.iter().take(TABLES_PER_PAGE).all(|peak| peak.table != name.as_str())
    });
    let cells = activity.tables.values().flat_map(|intervals| intervals.values());
    let max_rows =
        cells.map(|rows| rows.inserted.max(rows.updated).max(rows.deleted)).max().unwrap_or(1);
    let strength = |rows: u64| match rows {
        0 => 0.0,
        _ => {
            (MIN_STRENGTH + (100.0 - MIN_STRENGTH) * (rows as f64 / max_rows as f64).sqrt()).round()
        }
    };
    let (start, end) = axis.ends();
    let gaps = || activity.summary.gaps.iter().filter(|gap| gap.gap.range.overlaps(axis.range));
    let next = scope.offset.saturating_add(TABLES_PER_PAGE);
    html! {
        div.chart.map data-start=(start) data-end=(end) data-columns=(axis.columns())
            style={ "--columns:" (axis.columns()) } {
            div.line { span {} (axis.labels()) span.total { "rows" } }
            (ddl_line(activity, axis))
            @if gaps().next().is_some() {
                div.line {
                    span.name { "Gaps" }
                    div.track {
                        @for gap in gaps() {
                            span.gap style=(axis.style_over(gap.gap.range))
                                title=(gap.gap.reason) {}
                        }
                    }
                }
            }
            @for (name, intervals) in tables.iter().skip(scope.offset).take(TABLES_PER_PAGE) {
                @let table_scope = scope.with_table(name);
                div.line {
                    a.name href=(table_scope.href("/")) title={ "Only " (name) } { (name) }
                    div.track.cells {
                        @for (start, rows) in intervals.iter() {
                            @let column = axis.column(*start);
                            @let RowCounts { inserted, updated, deleted } = *rows;
                            @let is_peak = peaks.iter().any(|peak| {
                                peak.start == *start && peak.table == name.as_str()
                            });
                            @let cell_scope = table_scope.within(axis.range_of(column));
                            a.cell.peak[is_peak]
                                href=(cell_scope.href("/transactions"))
                                style={
                                    "grid-column:" (column + 1) ";--i:" (strength(inserted))
                                    "%;--u:" (strength(updated)) "%;--d:" (strength(deleted)) "%"
                                }
                                title={
                                    (name) ", " (text::format_millis(*start, "%F %T")) ": "
                                    (text::number(inserted)) " inserted, "
                                    (text::number(updated)) " updated, "
                                    (text::number(deleted)) " deleted"
                                    @if is_peak { " (unusual)" }
                                } {}
                        }
                    }
                    span.total { (text::number(Activity::sum_rows(intervals).total())) }
                }
            }
            @if tables.is_empty() { p.dim { "No row changed in this range." } }
            p.readout aria-live="polite" { "Click a cell to see its transactions. Drag to zoom." }
        }
        p.legend.dim {
            span { "A cell is " (text::duration(axis.interval)) ". From top to bottom:" }
            span.kind.insert { "inserted" }
            span.kind.update { "updated" }
            span.kind.delete { "deleted" }
            span { "Full colour: " (text::count(max_rows, "row")) "." }
            span { span.cell.peak {} " unusual" }
            span { span.ddl {} " DDL" }
            span { span.ddl.drop {} " DROP, TRUNCATE" }
        }
        @if tables.len() > TABLES_PER_PAGE {
            p.actions {
                span.dim {
                    "Tables " (scope.offset.saturating_add(1)) " to " (next.min(tables.len()))
                    " of " (tables.len())
                }
                @if next < tables.len() {
                    a.button href=(Scope { offset: next, ..scope.clone() }.href("/")) {
                        "Next tables"
                    }
                }
            }
        }
    }
}

fn ddl_line(activity: &Activity, axis: &Axis) -> Html {
    let others = activity.other_ddls.iter().map(|ddl| (ddl, false));
    let ddls: Vec<_> =
        others.chain(activity.destructive_ddls.iter().map(|ddl| (ddl, true))).collect();
    let total = activity.summary.counts.ddls;
    html! {
        @if total > 0 {
            div.line {
                span.name {
                    "DDL" @if total > ddls.len() as u64 { ", only the first " (ddls.len()) }
                }
                div.track.marks {
                    @for (ddl, is_destructive) in &ddls {
                        a.ddl.drop[*is_destructive]
                            href=(Scope::at(ddl.commit_ts).href("/transactions"))
                            style=(axis.style_at(ddl.commit_ts))
                            title={
                                (text::time(ddl.commit_ts.ts())) ": "
                                (ddl.statement.chars().take(160).collect::<String>())
                            } {}
                    }
                }
                span.total { (text::number(total)) }
            }
        }
    }
}

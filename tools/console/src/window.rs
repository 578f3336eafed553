//! The "Recovery window" page: binlogs, gaps and backups on one timeline (`reparo window`).

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::response::Response;
use binlog_hints::shell::Subcommand;
use binlog_inspect::{BackupWindow, Window};
use binlog_status_page::page::Tone;
use binlog_types::{CommitTs, Range, SourceGap};
use maud::{Html, html};

use crate::axis::Axis;
use crate::command::Command;
use crate::console::Console;
use crate::extent::Extent;
use crate::parts::{self, notice, same_in_terminal};
use crate::scope::Scope;
use crate::{query, text};

pub(crate) async fn page(State(console): State<Arc<Console>>) -> Response {
    query::respond(console, "Recovery window", &html! { h1 { "Recovery window" } }, answer)
}

async fn answer(console: &Console) -> anyhow::Result<Html> {
    let settings = &console.settings.window;
    let mut window = binlog_inspect::window(&settings.range, &settings.backups).await?;
    window.source = console.settings.common_flags.restore_flags();
    let subcommand = Subcommand::Window(settings.backups.clone());
    let command = Command::of_range(console, &Scope::default()).for_shell(&subcommand);
    let beginning = Extent::of(console, &window).await?.range.after;
    Ok(html! { (report(&window, beginning)) (same_in_terminal(command)) })
}

/// Renders the page. `beginning` is the start of the binlogs, which `window` lacks for some
/// sources.
fn report(window: &Window, beginning: CommitTs) -> Html {
    let tone = match window.reaches_present() {
        true if window.verdict().contains("is possible") => Tone::Good,
        true => Tone::Warning,
        false => Tone::Bad,
    };
    html! {
        (notice(tone, html! {
            strong.verdict { (text::sentence(&window.verdict().to_lowercase())) }
            @if let Some(range) = window.complete_ranges.last() {
                "No binlog is missing from " (text::range(*range))
                @if range.after != CommitTs::ZERO { ": " (text::duration(length(*range))) }
                ". "
            }
            @if !window.names_backups {
                "A restore also needs a full backup from that time. To check yours, start the \
                 console with " code { "-full-backup DIR" } "."
            }
        }))
        @for holding in &window.holdings {
            @for gap in &holding.gaps {
                (parts::gap(&SourceGap { holder: holding.name.clone(), gap: gap.clone() }))
            }
        }
        @for note in &window.notes { (notice(Tone::Warning, text::sentence(note))) }
        (time_line(window, beginning))
        h2 { "Binlogs" }
        table {
            @for range in &window.complete_ranges {
                tr { td { strong { "Complete" } } td { (text::range(*range)) } }
            }
            @for holding in &window.holdings {
                tr { td { (holding.name) } td { (text::range(holding.range)) } }
            }
        }
        @if !window.backups.is_empty() {
            h2 { "Backups" }
            table {
                tr { th { "Path" } th { "Made" } th { "You can restore" } }
                @for BackupWindow { path, backup, range, problem } in &window.backups {
                    tr {
                        td { code { (path.display()) } }
                        td.time { @if let Some(backup) = backup { (text::time(backup.tso.ts())) } }
                        td {
                            @if let Some(range) = range {
                                "Any moment up to " (text::time(range.through.ts())) ". "
                            }
                            @else { strong { "The binlogs do not continue it. " } }
                            @if let Some(problem) = problem { (text::sentence(problem)) }
                        }
                    }
                }
            }
        }
        @if let Some(command) = window.restore_command() {
            h2 { "To restore" } (parts::command(command))
        }
    }
}

fn length(range: Range) -> Duration {
    Duration::from_millis(range.through.ts().physical().saturating_sub(range.after.ts().physical()))
}

fn time_line(window: &Window, beginning: CommitTs) -> Html {
    let backups =
        || window.backups.iter().filter_map(|found| Some((found, found.backup.as_ref()?.tso)));
    let ends =
        window.holdings.iter().flat_map(|holding| [holding.range.after, holding.range.through]);
    let ends = ends.chain([beginning]);
    let times =
        || ends.clone().chain(backups().map(|(_, tso)| tso)).filter(|ts| *ts != CommitTs::ZERO);
    let (Some(first), Some(through)) = (times().min(), times().max()) else { return html! {} };
    let axis = Axis::new(Range { after: first.ts().prev().into(), through });
    let bar = |class: &str, range: Range| {
        html! {
            span class=(class) style=(axis.style_over(range)) title=(text::range(range)) {}
        }
    };
    html! {
        div.chart {
            div.line { span {} (axis.labels()) }
            div.line {
                strong.name { "Complete" }
                div.track {
                    @for range in &window.complete_ranges { (bar("span complete", *range)) }
                }
            }
            @for holding in &window.holdings {
                div.line {
                    span.name title=(holding.name) { (holding.name) }
                    div.track {
                        (bar("span", holding.range))
                        @for gap in &holding.gaps { (bar("gap", gap.range)) }
                    }
                }
            }
            @for (BackupWindow { path, range, .. }, tso) in backups() {
                div.line {
                    span.name title=(path.display()) {
                        "backup " (path.file_name().unwrap_or_default().display())
                    }
                    div.track {
                        @if let Some(range) = range { (bar("span complete", *range)) }
                        span.backup style=(axis.style_at(tso)) title=(text::time(tso.ts())) {}
                    }
                }
            }
        }
        p.legend.dim {
            span { span.span.complete {} " nothing is missing" } span { span.span {} " binlogs" }
            span { span.gap {} " gap" } span { span.backup {} " full backup" }
        }
    }
}

#[cfg(test)]
mod tests {
    use binlog_range::Holding;
    use binlog_types::{Gap, Ts};

    use super::*;

    #[test]
    fn a_gap_is_drawn_and_named() {
        let hour = |hour: u64| CommitTs::from(Ts::compose(1_794_960_000_000 + hour * 3_600_000, 0));
        let range = |after, through| Range { after: hour(after), through: hour(through) };
        let gaps = vec![Gap::new(range(6, 12), "<lost>")];
        let window = Window {
            source: String::new(),
            holdings: vec![Holding { name: "pump p1".to_owned(), range: range(0, 12), gaps }],
            complete_ranges: vec![range(0, 6)],
            newest: hour(12),
            notes: Vec::new(),
            backups: Vec::new(),
            names_backups: false,
        };
        let page = report(&window, hour(0)).into_string();
        for expected in [
            "is not possible",
            "06:00:00 to 12:00:00 may be missing: &lt;lost&gt; (pump p1)",
            "\"gap\" style=\"left:49.",
        ] {
            assert!(page.contains(expected), "{expected}: {page}");
        }
    }
}

//! Components that several pages share: notices, commands and form fields.

use std::collections::BTreeMap;
use std::fmt::Display;

use binlog_cli::error_text;
use binlog_runner::counts::RowCounts;
use binlog_runner::summary::Summary;
use binlog_status_page::page::Tone;
use binlog_types::{GapReason, SourceGap, Ts};
use maud::{Html, ToHtml, html};

use crate::scope::{Scope, parse_time};
use crate::text;

pub(crate) fn notice(tone: Tone, content: impl ToHtml) -> Html {
    html! { div class={ "notice " (tone.class()) } { (content) } }
}

/// Says why a page has no answer.
pub(crate) fn failure(error: &anyhow::Error) -> Html {
    notice(Tone::Bad, html! { strong { "No answer. " } (text::sentence(&error_text(error))) })
}

pub(crate) fn gap(gap: &SourceGap) -> Html {
    let SourceGap { holder, gap } = gap;
    notice(
        Tone::Bad,
        html! {
            strong { "Gap. " }
            "Changes from " (text::range(gap.range)) " may be missing: " (gap.reason)
            " (" (holder) ")."
        },
    )
}

/// Renders the gaps and notes of a page's range. Binlogs that GC has purged get only a plain
/// notice, because that is how a history normally begins.
pub(crate) fn remarks(summary: &Summary) -> Html {
    let (purged, gaps): (Vec<_>, Vec<_>) =
        summary.gaps.iter().partition(|gap| gap.gap.reason == GapReason::Purged);
    html! {
        @for missing in gaps { (gap(missing)) }
        @if let Some(through) = purged.iter().map(|gap| gap.gap.range.through).max() {
            @let time = text::time(through.ts());
            (notice(Tone::Plain, format!("GC has deleted the binlogs up to {time}.")))
        }
        @for note in &summary.notes { (notice(Tone::Warning, text::sentence(note))) }
    }
}

/// A command for a shell, with a button that copies it.
pub(crate) fn command(command: impl Display) -> Html {
    html! {
        div.command {
            // Each word is a span, so that lines break between words and not at dashes.
            code { @for word in command.to_string().split_inclusive(' ') { span { (word) } } }
            button.copy type="button" hidden { "Copy" }
        }
    }
}

/// The command that gives the answer of a page.
pub(crate) fn same_in_terminal(text: impl Display) -> Html {
    html! { details.terminal { summary { "The same in a terminal" } (command(text)) } }
}

/// The numbers of inserted, updated and deleted rows of each table. Leaves out zeros.
pub(crate) fn row_counts(tables: &BTreeMap<String, RowCounts>) -> Html {
    let kinds = |rows: &RowCounts| {
        [
            ("insert", "inserted", rows.inserted),
            ("update", "updated", rows.updated),
            ("delete", "deleted", rows.deleted),
        ]
    };
    html! {
        @for (name, rows) in tables {
            span.counts {
                code { (name) }
                @for (class, word, rows) in kinds(rows) {
                    @if rows > 0 {
                        " " span class={ "kind " (class) } { (text::number(rows)) " " (word) }
                    }
                }
            }
        }
    }
}

pub(crate) fn field(label: &str, name: &str, value: &str, example: &str) -> Html {
    html! {
        label {
            (label)
            input name=(name) value=(value) placeholder=(example) autocomplete="off"
                spellcheck="false";
        }
    }
}

/// The fields for the start and the end of the range.
pub(crate) fn range_fields(scope: &Scope, now: Ts) -> Html {
    // A shorter form is easier to edit. Use it only if it means the same TSO.
    let shown = |value: &str| {
        let Ok(Some(ts)) = parse_time(value, now) else { return value.to_owned() };
        let short = text::format_millis(ts.physical(), "%F %T%.f");
        if parse_time(&short, now).is_ok_and(|read| read == Some(ts)) {
            short
        } else {
            value.to_owned()
        }
    };
    html! {
        (field("From", "start", &shown(&scope.start), "the beginning, or 12:30"))
        @if scope.stop.is_empty() {
            (field("Before", "before", &shown(&scope.before), "now, or 12:35:20"))
        }
        @else { (field("Through", "stop", &shown(&scope.stop), "")) }
    }
}

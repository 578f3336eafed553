//! The top of the page: whether a restore is possible, and the findings.

use binlog_status_page::page::{Tone, badge};
use maud::{Html, html};

use crate::health::{Finding, Restore, Severity, Verdict};

pub(super) fn verdict(restore: &Restore) -> Html {
    let tone = match restore.verdict {
        Verdict::Yes => Tone::Good,
        Verdict::Partly | Verdict::Unknown => Tone::Warning,
        Verdict::No => Tone::Bad,
    };
    html! {
        div class={ "notice restore " (tone.class()) } {
            strong { (restore.verdict.headline()) } " " (restore.text)
        }
    }
}

pub(super) fn tone(severity: Severity) -> Tone {
    match severity {
        Severity::Note => Tone::Plain,
        Severity::Warning => Tone::Warning,
        Severity::Problem => Tone::Bad,
    }
}

pub(super) fn findings(findings: &[Finding]) -> Html {
    html! {
        @if !findings.is_empty() {
            table.checks aria-label="Findings" {
                @for Finding { severity, subject, text, advice, .. } in findings {
                    tr {
                        td { (badge(tone(*severity), &severity.to_string())) }
                        th scope="row" { (subject) }
                        td { @for line in text.lines() { div { (line) } } div.dim { (with_commands(advice)) } }
                    }
                }
            }
        }
    }
}

/// Marks what is between backticks as code.
pub(super) fn with_commands(text: &str) -> Html {
    html! {
        @for (index, part) in text.split('`').enumerate() {
            @if index % 2 == 1 { code { (part) } } @else { (part) }
        }
    }
}

//! The table of a plan's groups. `console.js` builds the command from its checkboxes.

use binlog_inspect::incidents::{sample_text, summary_of};
use binlog_render::masks::Masks;
use binlog_rescue::{GroupAnswers, Request, time_of};
use binlog_status_page::page::Tone;
use binlog_txn_correlation::{Group, Label, Reason};
use maud::{Html, html};

use crate::text;

/// An open question shows its proposed answer. An undecided one has none until the user clicks.
pub(super) fn table(request: &Request, masks: &Masks) -> Html {
    let as_of = request.answers.as_of;
    let command =
        GroupAnswers { as_of, ..GroupAnswers::default() }.command(&request.unanswered_command);
    html! {
        @for period in request.proposal.periods() { p.dim { (period) } }
        table.list #groups data-command=(command) data-as-of=[as_of] {
            thead { tr { th { "Revert" } th { "Time" } th { "Transactions" } th { "Changes" } th { "Why" } } }
            tbody { @for group in request.proposal.groups() { (row(group, masks)) } }
        }
    }
}

fn row(group: &Group, masks: &Masks) -> Html {
    let (tone, label, is_checked) = match group.label {
        Label::Mistake => (Tone::Bad, "mistake", true),
        Label::Question if group.is_undecided() => (Tone::Warning, "undecided", false),
        Label::Question => (Tone::Warning, "question", group.proposal == Some(true)),
        Label::Kept => (Tone::Plain, "kept", false),
    };
    // The state for which the command needs no answer.
    let implied = match group.reason {
        Reason::Named => Some("true"),
        Reason::Usual | Reason::Rescued | Reason::OtherIncident => Some("false"),
        _ => None,
    };
    html! {
        tr {
            td {
                label {
                    input type="checkbox" value=(group.id) checked[is_checked] data-implied=[implied]
                        data-undecided[group.is_undecided()] autocomplete="off" disabled;
                    span class={ "badge " (tone.class()) } { (label) }
                }
            }
            td { (time_of(group)) }
            td { (text::number(group.run.records.len() as u64)) }
            td {
                bdi { (summary_of(&group.run)) }
                @for change in &group.run.samples {
                    @let sample = sample_text(change, masks);
                    div.detail.dim title=(sample) { bdi { (sample) } }
                }
            }
            td { bdi { (group.evidence()) } }
        }
    }
}

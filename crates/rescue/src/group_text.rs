//! Shows the groups of a request, and its questions.

use std::cmp::Reverse;

use binlog_cli::text::{TEXT_WIDTH, counted, truncated};
use binlog_groups::{Group, Label, Reason};
use binlog_inspect::incidents::{sample_text, summary_of};
use binlog_task::output::masks::Masks;
use binlog_types::local_time;
use serde_json::{Value, json};

use crate::proposal::Question;
use crate::request::Request;

/// Without `-v`, each question shows this many groups with a proposal. Undecided ones all appear.
const SHOWN_PROPOSALS: usize = 3;
const MAX_COMMITS_IN_JSON: usize = 10_000;

/// What the printed command does with a group.
pub fn action_of(group: &Group) -> &'static str {
    match (group.label, group.proposal) {
        (Label::Question, None) => "?",
        (Label::Mistake, _) | (Label::Question, Some(true)) => "revert",
        (Label::Kept, _) | (Label::Question, Some(false)) => "keep",
    }
}

/// When the first transaction of a group committed, without the date.
pub fn time_of(group: &Group) -> String {
    let time = local_time(group.run.records[0].commit_ts.ts());
    time.get("2000-01-01T".len().."2000-01-01T00:00:00.000".len()).unwrap_or(&time).to_owned()
}

/// A line with the id, the action, the time and a sample, and a line with the evidence. Between
/// them are the row counts, unless the sample says it all.
pub fn group_lines(group: &Group, masks: &Masks) -> Vec<String> {
    let Group { id, run, .. } = group;
    let sample = sample_of(group, masks);
    let has_more = sample.is_some() && run.rows.values().sum::<u64>() > run.records.len() as u64;
    let first = format!(
        "  {id}  {:6}  {}  {} × {}",
        action_of(group),
        time_of(group),
        run.records.len(),
        sample.unwrap_or_else(|| summary_of(run))
    );
    let indented = |text: String| format!("{:12}{text}", "");
    let mut lines = vec![truncated(&first, TEXT_WIDTH)];
    lines.extend(has_more.then(|| truncated(&indented(summary_of(run)), TEXT_WIDTH)));
    lines.push(indented(group.evidence()));
    lines
}

fn sample_of(group: &Group, masks: &Masks) -> Option<String> {
    group.run.samples.first().map(|change| sample_text(change, masks))
}

pub(crate) fn transactions_of<'a>(groups: impl IntoIterator<Item = &'a Group>) -> usize {
    groups.into_iter().map(|group| group.run.records.len()).sum()
}

/// The open questions, and how to answer them.
pub(crate) fn question_lines(request: &Request, masks: &Masks, is_verbose: bool) -> Vec<String> {
    let mut lines = Vec::new();
    for (Question { topic, mut groups }, number) in
        request.proposal.questions().into_iter().zip(1..)
    {
        lines.push(format!("Question {number}: {topic}."));
        let shows_all =
            is_verbose || groups[0].is_undecided() || groups.len() <= SHOWN_PROPOSALS + 1;
        groups.sort_by_key(|group| Reverse(group.run.rows.values().sum::<u64>()));
        let others = groups.split_off(if shows_all { groups.len() } else { SHOWN_PROPOSALS });
        lines.extend(groups.iter().flat_map(|group| group_lines(group, masks)));
        if !others.is_empty() {
            let reverted = others.iter().filter(|group| group.proposal == Some(true)).count();
            lines.push(format!(
                "  and {} smaller groups: {reverted} to revert, {} to keep. -v lists them.",
                others.len(),
                others.len() - reverted
            ));
        }
    }
    if request.proposal.groups().any(Group::is_undecided) {
        lines.push(
            "For each ?, add -also GROUP to revert it, or -except GROUP to keep it. Until then, the \
             exit code is 1."
                .to_owned(),
        );
    } else if !lines.is_empty() {
        lines.push("In the command, -also reverts a group, and -except keeps it.".to_owned());
    }
    lines
}

/// The groups that are no question. Kept ones without a sample are only counted.
pub(crate) fn settled_lines(request: &Request, masks: &Masks) -> Vec<String> {
    let proposal = &request.proposal;
    let with = |label| proposal.groups().filter(move |group| group.label == label);
    let (shown, others): (Vec<_>, Vec<_>) = with(Label::Kept)
        .partition(|one| one.reason != Reason::Usual || !one.run.samples.is_empty());
    let mut lines = Vec::from_iter(proposal.periods());
    lines.extend(with(Label::Mistake).chain(shown).flat_map(|group| group_lines(group, masks)));
    if !others.is_empty() {
        lines.push(format!(
            "  and {} more to keep, with {}. -groups {} lists them.",
            counted(others.len(), "group"),
            counted(transactions_of(others), "transaction"),
            with(Label::Kept).count()
        ));
    }
    lines
}

fn answer_word(is_mistake: bool) -> &'static str {
    if is_mistake { "mistake" } else { "kept" }
}

pub(crate) fn groups_json(request: &Request, masks: &Masks) -> Value {
    let group_json = |group: &Group| {
        let records = &group.run.records;
        json!({
            "id": group.id,
            "label": match group.label {
                Label::Question => "question",
                label => answer_word(label == Label::Mistake),
            },
            "proposed": answer_word(group.proposal == Some(true)),
            "undecided": group.is_undecided(),
            "basis": group.basis.to_string(),
            "time": local_time(records[0].commit_ts.ts()),
            "reason": group.evidence(),
            "transactions": records.len(),
            "summary": summary_of(&group.run),
            "sample": sample_of(group, masks),
            "commit_ts": Vec::from_iter(records.iter().take(MAX_COMMITS_IN_JSON).map(|one| one.commit_ts.to_string())),
        })
    };
    request.proposal.groups().map(group_json).collect()
}

pub(crate) fn questions_json(request: &Request) -> Value {
    let question_json = |question: &Question<'_>| {
        let first = question.groups[0];
        let is_mixed = question.groups.iter().any(|group| group.proposal != first.proposal);
        json!({
            "reason": question.topic.to_string(),
            "groups": Vec::from_iter(question.groups.iter().map(|group| &group.id)),
            "proposed": if is_mixed { "mixed" } else { answer_word(first.proposal == Some(true)) },
            "undecided": first.is_undecided(),
        })
    };
    request.proposal.questions().iter().map(question_json).collect()
}

//! Formats the groups of a rescue, and its questions about them, for the plan and the final report.
//! A *group* is a set of similar transactions within one period. A *question* asks the user whether
//! some groups are part of the mistake.

use std::cmp::Reverse;

use binlog_cli::text::{TEXT_WIDTH, counted, truncated};
use binlog_inspect::incidents::{sample_text, summary_of};
use binlog_render::masks::Masks;
use binlog_txn_correlation::{Group, Label, Reason};
use binlog_types::local_time;
use serde_json::{Value, json};

use crate::proposal::Question;
use crate::request::Request;

/// Without `-v`, a question shows at most this many groups.
const SHOWN_GROUPS: usize = 8;
const MAX_COMMITS_IN_JSON: usize = 10_000;

/// What the printed command does with a group.
pub fn action_of(group: &Group) -> &'static str {
    match (group.label, group.proposal) {
        (Label::Question, None) => "?",
        (Label::Mistake, _) | (Label::Question, Some(true)) => "revert",
        (Label::Kept, _) | (Label::Question, Some(false)) => "keep",
    }
}

/// The time of day at which the first transaction of a group committed.
pub fn time_of(group: &Group) -> String {
    let time = local_time(group.run.records[0].commit_ts.ts());
    time.get("2000-01-01T".len().."2000-01-01T00:00:00.000".len()).unwrap_or(&time).to_owned()
}

/// Formats a line with the ID, action, time and a sample, and a line with the evidence. A line of
/// row counts goes between them, unless the sample is representative on its own.
pub fn group_lines(group: &Group, masks: &Masks) -> Vec<String> {
    lines_within(TEXT_WIDTH, group, masks)
}

fn lines_within(width: usize, group: &Group, masks: &Masks) -> Vec<String> {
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
    let mut lines = vec![truncated(&first, width)];
    lines.extend(has_more.then(|| truncated(&indented(summary_of(run)), width)));
    lines.push(indented(group.evidence()));
    lines
}

fn sample_of(group: &Group, masks: &Masks) -> Option<String> {
    group.run.samples.first().map(|change| sample_text(change, masks))
}

pub(crate) fn transactions_of<'a>(groups: impl IntoIterator<Item = &'a Group>) -> usize {
    groups.into_iter().map(|group| group.run.records.len()).sum()
}

/// The open questions in progressively shorter forms. The first shows every group with its full
/// sample, and the last shows only counts.
pub(crate) fn question_forms(request: &Request, masks: &Masks) -> Vec<Vec<String>> {
    // Undecided groups need an answer, so groups with a proposal are omitted first.
    let limits = (1..=SHOWN_GROUPS).rev().map(|proposed| [proposed, SHOWN_GROUPS]);
    let limits = limits.chain((1..SHOWN_GROUPS).rev().map(|undecided| [1, undecided]));
    let limits = [[usize::MAX; 2]].into_iter().chain(limits).chain([[0, 1], [0, 0]]);
    let abridged = limits.map(|limits| question_lines(request, masks, limits, TEXT_WIDTH));
    [question_lines(request, masks, [usize::MAX; 2], usize::MAX)]
        .into_iter()
        .chain(abridged)
        .collect()
}

/// The open questions, and how to answer them. Each shows up to `proposed` or `undecided` groups.
fn question_lines(
    request: &Request,
    masks: &Masks,
    [proposed, undecided]: [usize; 2],
    width: usize,
) -> Vec<String> {
    let mut lines = Vec::new();
    for (Question { topic, mut groups }, number) in
        request.proposal.questions().into_iter().zip(1..)
    {
        lines.push(format!("Question {number}: {topic}."));
        let is_undecided = groups[0].is_undecided();
        groups.sort_by_key(|group| Reverse(group.run.rows.values().sum::<u64>()));
        let others =
            groups.split_off(groups.len().min(if is_undecided { undecided } else { proposed }));
        lines.extend(groups.iter().flat_map(|group| lines_within(width, group, masks)));
        let count =
            counted(others.len(), if groups.is_empty() { "group" } else { "smaller group" });
        let reverted = others.iter().filter(|group| group.proposal == Some(true)).count();
        match others.len() {
            0 => {}
            _ if is_undecided => lines.push(format!("  {count}, which -v lists.")),
            all => lines.push(format!(
                "  {count}, which -v lists: {reverted} to revert, {} to keep.",
                all - reverted
            )),
        }
    }
    if request.proposal.groups().any(Group::is_undecided) {
        lines.push(match undecided {
            0 => "Rerun with -v to see each undecided group, and answer for it with -also or -except.",
            _ => "For each ?, add -also GROUP to revert it or -except GROUP to keep it, or the exit code stays 1.",
        }.to_owned());
    } else if !lines.is_empty() {
        lines.push("In the command, -also reverts a group, and -except keeps it.".to_owned());
    }
    lines
}

/// Formats the groups that are not questions. Kept groups without a sample are only counted.
pub(crate) fn settled_lines(request: &Request, masks: &Masks) -> Vec<String> {
    let proposal = &request.proposal;
    let with = |label| proposal.groups().filter(move |group| group.label == label);
    let (shown, others): (Vec<_>, Vec<_>) = with(Label::Kept)
        .partition(|one| one.reason != Reason::Usual || !one.run.samples.is_empty());
    let mut lines = Vec::from_iter(proposal.periods());
    lines.extend(
        with(Label::Mistake).chain(shown).flat_map(|group| lines_within(usize::MAX, group, masks)),
    );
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

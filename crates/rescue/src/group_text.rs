//! Shows the groups of a request, and its questions.

use binlog_groups::{Group, Label, Reason};
use binlog_inspect::incidents::{sample_text, summary_of};
use binlog_task::output::masks::Masks;
use serde_json::{Value, json};

use crate::proposal::Question;
use crate::request::Request;

const MAX_SAMPLE_CHARS: usize = 90;
const MAX_COMMITS_IN_JSON: usize = 10_000;

/// The evidence for a group.
pub fn reason_text(group: &Group) -> String {
    match group.usual {
        0 => group.reason.to_string(),
        usual => format!("{}, but about {usual} would be usual", group.reason),
    }
}

/// The id of a group, its number of transactions, a sample and its reason. A second line counts the
/// rows, unless each transaction has one.
pub fn group_lines(group: &Group, masks: &Masks) -> Vec<String> {
    let Group { id, run, .. } = group;
    let sample = sample_of(group, masks).unwrap_or_default();
    let cut = if sample.chars().count() > MAX_SAMPLE_CHARS { "…" } else { "" };
    let first = format!(
        "  {id} {:>5} × {sample:.MAX_SAMPLE_CHARS$}{cut} [{}]",
        run.records.len(),
        reason_text(group)
    );
    let has_more = sample.is_empty() || run.rows.values().sum::<u64>() > run.records.len() as u64;
    [first].into_iter().chain(has_more.then(|| format!("{:19}{}", "", summary_of(run)))).collect()
}

fn sample_of(group: &Group, masks: &Masks) -> Option<String> {
    group.run.samples.first().map(|change| sample_text(change, masks))
}

fn section<'a>(
    title: String,
    groups: impl IntoIterator<Item = &'a Group>,
    masks: &Masks,
) -> Vec<String> {
    let mut lines = vec![title];
    lines.extend(groups.into_iter().flat_map(|group| group_lines(group, masks)));
    if lines.len() > 1 { lines } else { Vec::new() }
}

/// The open questions, and the command with the proposed answers.
pub(crate) fn question_lines(request: &Request, masks: &Masks) -> Vec<String> {
    let mut lines = Vec::new();
    for (question, number) in request.proposal.questions().into_iter().zip(1..) {
        lines.push(format!("Question {number}: {}.", question.topic));
        for (is_likely, title) in [(true, " Proposed: take back"), (false, " Proposed: keep")] {
            let groups = question.groups.iter().filter(|group| group.is_likely == is_likely);
            lines.extend(section(title.to_owned(), groups.copied(), masks));
        }
    }
    if !lines.is_empty() {
        lines.push(
            "-also takes a group back, and -except keeps it. This gives the proposed answers:"
                .to_owned(),
        );
        lines.push(format!("    {}", request.proposed_command()));
    }
    lines
}

/// All groups that have a sample, and a count of the others.
pub(crate) fn lines(request: &Request, masks: &Masks) -> Vec<String> {
    let proposal = &request.proposal;
    let with = |label| proposal.groups().filter(move |group| group.label == label);
    let mut lines = Vec::from_iter(proposal.periods());
    let title = "Mistakes, by id, number of transactions, sample and reason:";
    lines.extend(section(title.to_owned(), with(Label::Mistake), masks));
    let (shown, others): (Vec<_>, Vec<_>) = with(Label::Kept)
        .partition(|one| one.reason != Reason::Usual || !one.run.samples.is_empty());
    lines.extend(section("Kept:".to_owned(), shown, masks));
    if !others.is_empty() {
        lines.push(format!(
            "  and {} more groups with {} transactions. -groups {} shows them",
            others.len(),
            others.iter().map(|group| group.run.records.len()).sum::<usize>(),
            with(Label::Kept).count()
        ));
    }
    lines.extend(question_lines(request, masks));
    lines
}

fn answer_word(is_likely: bool) -> &'static str {
    if is_likely { "mistake" } else { "kept" }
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
            "proposed": answer_word(group.is_likely),
            "reason": reason_text(group),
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
        json!({
            "reason": question.topic.to_string(),
            "groups": Vec::from_iter(question.groups.iter().map(|group| &group.id)),
            "proposed": if question.groups.iter().all(|one| one.is_likely == question.is_likely()) { answer_word(question.is_likely()) } else { "mixed" },
        })
    };
    request.proposal.questions().iter().map(question_json).collect()
}

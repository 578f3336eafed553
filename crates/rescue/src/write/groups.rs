//! Tells the verdict what the groups of a request leave open.

use binlog_accidents::incidents::Effect;
use binlog_groups::{Label, Reason};
use binlog_inspect::incidents::summary_of;
use binlog_task::output::masks::Masks;

use crate::group_text;
use crate::proposal::Question;
use crate::request::Request;
use crate::settings::OTHER_GROUPS;
use crate::verdict::{Questions, Verdict};

/// Adds the open questions, and says how much is kept. Call this after [`Verdict::add_rows`].
pub(super) fn add_to(verdict: &mut Verdict, request: &Request, masks: &Masks) {
    let proposal = &request.proposal;
    verdict.notes.extend(proposal.notes.clone());
    for group in proposal.groups().filter(|one| one.label == Label::Mistake) {
        *verdict.basis.entry(group.basis).or_default() += group.run.records.len();
    }
    for limit in proposal.limits.iter().filter(|_| !request.answers.keeps_others()) {
        verdict.differences.push(format!(
            "perhaps more of the incident: {limit}. If you know that there is no more, add \
             -except {OTHER_GROUPS}"
        ));
    }
    for group in proposal.groups().filter(|one| one.label == Label::Mistake && one.usual > 0) {
        verdict.differences.push(format!(
            "perhaps {} transactions of the application. They look like the rest of the group {}, \
             and were taken back with it. Check or recount these: {}",
            group.usual,
            group.id,
            summary_of(&group.run)
        ));
    }
    let is_harmed =
        |effect: &Effect| request.plans.iter().any(|plan| plan.tables.contains(&effect.table));
    let kept =
        proposal.groups().filter(|one| one.label == Label::Kept && one.reason != Reason::Rescued);
    let (in_tables, elsewhere): (Vec<_>, _) =
        kept.partition(|one| one.run.rows.keys().any(is_harmed));
    let [in_tables, elsewhere] = [in_tables, elsewhere]
        .map(|groups| groups.iter().map(|one| one.run.records.len()).sum::<usize>());
    if in_tables + elsewhere > 0 {
        verdict.notes.push(format!(
            "Kept transactions: {in_tables} in these tables, {elsewhere} in others. -dry-run -v lists them."
        ));
    }
    if request.is_partial() && !request.is_revert() {
        verdict.notes.push(
            "NOTE: only the plan for a whole incident looks for what else its action has done"
                .to_owned(),
        );
    }
    let open = proposal.questions();
    if open.is_empty() {
        return;
    }
    let mut lines = group_text::question_lines(request, masks, verdict.is_verbose());
    let command = request.proposed_command();
    lines.push(match command == request.command {
        true => format!("Add your answers to: {command}"),
        false => format!("This gives the proposed answers:\n    {command}"),
    });
    verdict.differences.push(format!(
        "{} question(s) are open, and their groups were left.\n{}",
        open.len(),
        lines.join("\n")
    ));
    verdict.needs_another_run = true;
    verdict.open_groups = Some((group_text::questions_json(request), command));
    // An open group may be the cause of a conflict.
    if open.iter().any(Question::is_likely) {
        verdict.questions = Questions::default();
    }
}

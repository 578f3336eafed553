//! Adds to a rescue's final report (its *verdict*) what remains uncertain about its *groups* of
//! similar transactions: the unanswered questions, and the application transactions that may have
//! been reverted along with a group.

use binlog_anomaly::incidents::Effect;
use binlog_cli::shell_word;
use binlog_cli::text::{counted, counted_as};
use binlog_hints::common_flags::CommonFlags;
use binlog_inspect::incidents::summary_of;
use binlog_runner::Context;
use binlog_txn_correlation::{Group, Label, Reason};

use crate::cluster::Cluster;
use crate::group_text;
use crate::proposal::Question;
use crate::request::Request;
use crate::settings::OTHER_GROUPS;
use crate::verdict::Verdict;

/// Adds the open questions, and reports how much is kept. Call this after [`Verdict::add_rows`].
pub(super) fn add_to(
    verdict: &mut Verdict,
    request: &Request,
    cluster: &Cluster,
    context: &Context,
) {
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
        add_bystanders(verdict, group, &CommonFlags::of_report(&cluster.settings.range, context));
    }
    let is_harmed =
        |effect: &Effect| request.plans.iter().any(|plan| plan.tables.contains(&effect.table));
    let kept =
        proposal.groups().filter(|one| one.label == Label::Kept && one.reason != Reason::Rescued);
    let (in_tables, elsewhere): (Vec<_>, _) =
        kept.partition(|one| one.run.rows.keys().any(is_harmed));
    let [in_tables, elsewhere] = [in_tables, elsewhere]
        .map(|groups| groups.iter().map(|one| one.run.records.len()).sum::<usize>());
    verdict.kept_transactions = in_tables + elsewhere;
    if in_tables + elsewhere > 0 {
        verdict.add_detail(format!(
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
    let command = request.proposed_command();
    let advice = match command == request.command {
        true => format!("Add your answers to: {command}"),
        false => format!("This gives the proposed answers:\n    {command}"),
    };
    let mut forms = group_text::question_forms(request, &context.masks).into_iter().map(|lines| {
        let lines = lines.join("\n");
        format!(
            "{} open. The groups below were left.\n{lines}\n{advice}",
            counted_as(open.len(), "question is", "questions are")
        )
    });
    verdict.add_difference(forms.next().unwrap_or_default(), forms.collect());
    verdict.needs_another_run = true;
    verdict.open_groups = Some((group_text::questions_json(request), command));
    // An open group may be the cause of a conflict.
    if open.iter().any(Question::is_likely) {
        verdict.questions.clear();
    }
}

/// Reports that a reverted group may contain application transactions, and how to keep them.
fn add_bystanders(verdict: &mut Verdict, group: &Group, flags: &CommonFlags) {
    let Group { id, run, usual, .. } = group;
    let (Some(first), Some(last)) = (run.records.first(), run.records.last()) else { return };
    let Some(effect) = run.rows.keys().next() else { return };
    let brief =
        format!("perhaps {} of the application, in the group {id}", counted(*usual, "transaction"));
    let look = format!(
        "reparo look {} -table {} -start {} -stop {}",
        flags.source,
        shell_word(&effect.table.to_string()),
        first.commit_ts,
        last.commit_ts
    );
    let advice = format!("To keep one, add -except with its commit_ts. This shows them: {look}");
    let full = format!("{brief}. They were reverted with it: {}\n  {advice}", summary_of(run));
    verdict.add_difference(
        full.clone(),
        vec![full, format!("{brief}. {advice}"), brief + " (see -v)"],
    );
}

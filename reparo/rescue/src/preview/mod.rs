//! Shows what the printed command of a request would do, without changing anything.
//!
//! As in `terraform plan`, the `changes` come first, by table and with a total, followed by the
//! notes and the open questions. The counts assume the proposed answers, because the command that
//! the plan prints contains them.
//!
//! There are two kinds of question. One asks whether a *group* (transactions in one period that
//! modify the same tables and columns in the same way) is part of the mistake. The other asks how
//! to resolve a *conflict* with a later change. A row's *target* is the state that it would have
//! without the mistake.

mod changes;

use anyhow::Result;
use binlog_anomaly::incidents::HarmfulDdl;
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_cli::text::{TEXT_WIDTH, counted, height, truncated};
use binlog_hints::loss::ttl_warning;
use binlog_inspect::incidents::{details, statement_of};
use binlog_render::masks::Masks;
use binlog_runner::Context;
use binlog_txn_correlation::Group;
use binlog_undo_ddl::OldRowCount;
use serde_json::{Value, json};

use self::changes::Changes;
use crate::cluster::Cluster;
use crate::group_text::{self, action_of, transactions_of};
use crate::list::{title_of, warning_of_choice};
use crate::plans::Plans;
use crate::reading;
use crate::request::{Request, may_give_new_ids, mistake_of};
use crate::verdict::Questions;
use crate::verdict::tally::Tally;
use crate::write::DEFINITIONS_STAY;
use crate::write::ddls::{DdlUndos, dry_run, foresee_rows};
use crate::write::rows::source_for;

/// Without `-v`, the questions are abridged to fit the plan into this many lines.
const MAX_LINES: usize = 40;
/// Without `-v`, an incident with more than this many lines of row counts and samples shows only
/// its sample.
const SHOWN_DETAILS: usize = 3;
/// Without `-v`, a plan shows the steps of up to this many DDLs. With more DDLs, it shows only the
/// warnings.
const SHOWN_DDLS: usize = 2;

/// The lines of a plan.
#[derive(Debug, Default)]
pub struct Preview {
    /// What the user has selected.
    pub incidents: Vec<String>,
    /// The aligned table of the changes, with its heading and its total.
    pub summary: Vec<String>,
    /// The steps of the DDLs, the notes, and the conflicts.
    pub steps: Vec<String>,
    /// The questions about groups. With `-v`, the settled groups precede them.
    groups: Vec<String>,
    changes: Changes,
    conflicts: Questions,
}

impl Preview {
    /// All lines of the plan.
    pub fn lines(&self) -> Vec<String> {
        [&self.incidents[..], &self.summary, &self.steps, &self.groups].concat()
    }

    /// The report for scripts.
    pub fn to_json(&self, request: &Request, masks: &Masks) -> Value {
        json!({
            "plan": self.lines(),
            "rescue": format!("{} -yes", request.command),
            "command": request.command,
            "proposed_command": request.proposed_command(),
            "changes": self.changes.to_json(),
            "groups": group_text::groups_json(request, masks),
            "questions": group_text::questions_json(request),
            "counters": self.conflicts.columns.counters,
            "keep_newer": self.conflicts.columns.keep_newer,
            "new_ids": self.conflicts.new_ids,
        })
    }
}

/// Returns the plan.
///
/// # Errors
/// If the binlogs or the database cannot be read.
pub async fn preview(
    cluster: &mut Cluster,
    request: &Request,
    context: &Context,
) -> Result<Preview> {
    let is_verbose = cluster.settings.is_verbose;
    let mut plan = Preview {
        incidents: incident_lines(request, &context.masks, is_verbose),
        steps: request.proposal.notes.clone(),
        conflicts: Questions::new(&request.proposed_command(), &cluster.settings),
        ..Preview::default()
    };
    plan.steps.extend(request.proposal.limits.iter().map(|limit| format!("WARNING: {limit}")));
    plan.add_steps(cluster, &request.as_proposed(), context).await?;
    plan.changes.attribute(&request.proposal);
    plan.summary = summary(request, &plan.changes, is_verbose);
    // An undecided group may be the cause of a conflict.
    let comes_first = |group: &Group| group.is_undecided() && (group.is_likely || !is_verbose);
    if !request.proposal.groups().any(comes_first) {
        plan.steps.extend(plan.conflicts.lines());
    }
    if is_verbose {
        plan.steps.push(
            "Later changes stay. No binlog shows a write that changed nothing, or a value that was \
             computed from the damaged rows."
                .to_owned(),
        );
        plan.groups = group_text::settled_lines(request, &context.masks);
    }
    let room = MAX_LINES.saturating_sub(height(&plan.lines()));
    let forms = group_text::question_forms(request, &context.masks);
    let fitting = match is_verbose {
        true => forms.first(),
        false => forms[1..].iter().find(|lines| height(*lines) <= room),
    };
    // Even a long plan shows one group of each question.
    let shortest = &forms[forms.len() - 3];
    plan.groups
        .extend_from_slice(fitting.filter(|one| one.len() >= shortest.len()).unwrap_or(shortest));
    Ok(plan)
}

fn incident_lines(request: &Request, masks: &Masks, is_verbose: bool) -> Vec<String> {
    let mut lines = Vec::new();
    for (listed, selected) in request.listed.iter().zip(&request.incidents) {
        let title = |incident| title_of(incident, request.dismissed_ids.contains(&listed.id()));
        if listed.ddls.is_empty() {
            lines.push(title(listed));
            let mut details = details(listed, masks);
            // The table of changes follows, so the sample in the last line is enough.
            if !is_verbose && details.len() > SHOWN_DETAILS {
                details.drain(..details.len() - 1);
            }
            lines.extend(details.into_iter().map(|line| truncated(&indented(line), TEXT_WIDTH)));
            lines.extend(warning_of_choice(listed).map(indented));
        } else {
            lines.push(title(selected));
        }
    }
    lines
}

fn summary(request: &Request, changes: &Changes, is_verbose: bool) -> Vec<String> {
    let proposal = &request.proposal;
    let has_proposals = proposal.questions().iter().any(|one| !one.groups[0].is_undecided());
    let heading = match &request.plans[..] {
        _ if request.is_revert() => "This revert repeats the mistake. It will change:".to_owned(),
        [plan] if let Some(part) = &plan.part => {
            format!("For {part}, with the children of these rows, this rescue will change:")
        }
        _ if has_proposals => "With the proposed answers, this rescue will change:".to_owned(),
        _ => "This rescue will change:".to_owned(),
    };
    let mut total = changes.total();
    for (action, label) in [("keep", "Kept"), ("?", "Undecided")] {
        let groups = proposal.groups().filter(|group| action_of(group) == action);
        if let count @ 1.. = transactions_of(groups) {
            total += &format!(" {label}: {}.", counted(count, "transaction"));
        }
    }
    if !is_verbose {
        total += " -v shows more.";
    }
    [heading].into_iter().chain(changes.table(is_verbose)).chain([total]).collect()
}

fn indented(mut line: String) -> String {
    line.insert_str(0, "  ");
    line
}

impl Preview {
    async fn add_steps(
        &mut self,
        cluster: &mut Cluster,
        request: &Request,
        context: &Context,
    ) -> Result<()> {
        let shows_all = cluster.settings.is_verbose || request.ddls().count() <= SHOWN_DDLS;
        let mut old_rows = Vec::new();
        for harmful in request.ddls().rev() {
            let mut lines = of_ddl(cluster, harmful, &mut old_rows, context).await;
            lines.retain(|line| shows_all || is_warning(line));
            if !lines.is_empty() {
                self.steps.push(truncated(&format!("Undo {}", statement_of(harmful)), TEXT_WIDTH));
                self.steps.extend(lines.into_iter().map(indented));
            }
        }
        if !shows_all {
            self.steps.push(format!(
                "It undoes {}. -v lists them.",
                counted(request.ddls().count(), "DDL")
            ));
        }
        let mut plans = Plans::read(&mut cluster.session).await?;
        let waiting = DdlUndos::of(cluster, request, &plans).await?.all.into_iter();
        let waiting = waiting.filter(|undo| undo.other_plan.is_some());
        self.steps.extend(waiting.map(|undo| format!("Then it goes on with {}.", undo.title)));

        match self.add_rows(cluster, request, &mut plans, &mut old_rows, context).await {
            // The DDL plans report their own obstacles, and their undos may need fewer binlogs.
            Err(error) if request.ddls().next().is_some() => self.steps.push(format!(
                "WARNING: this plan cannot say which rows are in the way: {error:#}"
            )),
            result => result?,
        }
        old_rows.iter().for_each(|count| self.changes.add_old_rows(count));
        Ok(())
    }

    /// Adds the row changes, and removes from `old_rows` the counts that the targets supersede.
    async fn add_rows(
        &mut self,
        cluster: &mut Cluster,
        request: &Request,
        plans: &mut Plans,
        old_rows: &mut Vec<OldRowCount>,
        context: &Context,
    ) -> Result<()> {
        let own = request.apply_to(plans, &cluster.settings);
        cluster.settings.range.source = source_for(cluster, plans, &own).await?;
        let now = cluster.now().await?;
        let ddls = Vec::from_iter(request.ddls().filter(|harmful| harmful.loses_data));
        let mut collected = reading::collect(cluster, plans, &own, &ddls, now, context).await?;
        let lines = &mut self.steps;
        let history = &mut collected.history;
        for harmful in &ddls {
            if !history.has_only_mistaken_ddls()
                && !foresee_rows(cluster, &mistake_of(harmful), history, context).await?
            {
                lines.push(format!(
                    "WARNING: only the rescue can read the old rows of {}, and see what is in \
                     their way",
                    statement_of(harmful)
                ));
            }
        }
        let mut reading = collected.into_reading(context)?;
        let tally = Tally::of(&mut reading.targets, false, &context.masks)?;
        let mut renumbered = 0;
        for rows in &tally.tables {
            self.changes.add_targets(rows);
            let name = QualifiedName::of(&rows.table);
            old_rows.retain(|count| !rows.has_old_rows || count.table != name);
            let text = name.to_string();
            if rows.reused_ids > 0
                && cluster.settings.new_ids.iter().any(|one| one.is_same_name(&text))
            {
                renumbered += rows.reused_ids;
                // Only the undo itself finds out which of these rows can move.
                self.changes.add_old_rows(&OldRowCount {
                    table: name,
                    rows: None,
                    are_columns: false,
                });
            } else if rows.reused_ids > 0 && may_give_new_ids(&request.incidents, &text) {
                self.conflicts.new_ids.insert(text);
            }
            // The undo of a DDL has a warning of its own.
            if ddls.is_empty() || rows.inserts + rows.updates + rows.deletes > 0 {
                lines.extend(ttl_warning(&rows.table));
            }
        }
        if request.is_revert() {
            reading.check_revert()?;
            let has_ddls = request.plans.iter().any(|plan| !plan.ddls.is_empty());
            lines.extend(has_ddls.then(|| DEFINITIONS_STAY.to_owned()));
        } else {
            let remarks = reading.targets.remarks;
            lines.extend(remarks.notes.into_iter().chain(remarks.doubts).chain(tally.notes()));
        }
        if let rows @ 1.. = tally.answered {
            let rows = counted(rows, "row");
            lines.push(format!("Your answers resolve the later changes of {rows}."));
        }
        if let rows @ 1.. = tally.left {
            let rows = counted(rows, "row");
            lines.push(match renumbered {
                0 => format!(
                    "Conflicts: {rows} will be skipped in all columns. The old values are saved"
                ),
                _ => format!(
                    "Conflicts: {rows}, of which -new-ids will restore up to {renumbered}. The old \
                     values of any others are saved"
                ),
            });
            lines.extend(tally.samples(cluster.settings.is_verbose).cloned().map(indented));
            let extent = if tally.writes() > 0 { "only partially" } else { "no further" };
            lines.extend(
                ddls.is_empty().then(|| format!("  so the incident would be reverted {extent}")),
            );
        }
        let suspects = tally.suspects.iter();
        lines.extend(
            suspects.map(|(text, rows)| format!("WARNING: {} {text}", counted(*rows, "row"))),
        );
        self.conflicts.columns = tally.questions;
        self.conflicts.deletes_old_values = !ddls.is_empty();
        Ok(())
    }
}

fn is_warning(line: &str) -> bool {
    ["NOT UNDONE", "NOTE", "ASSUMED", "WARNING"].iter().any(|marker| line.starts_with(marker))
}

/// Returns the steps of its undo, and adds its row counts to `old_rows`.
async fn of_ddl(
    cluster: &Cluster,
    harmful: &HarmfulDdl,
    old_rows: &mut Vec<OldRowCount>,
    context: &Context,
) -> Vec<String> {
    let loads = harmful.load.rows.iter().map(|(effect, rows)| {
        format!(
            "{}: would revert the {rows} loaded rows, but not their later changes",
            effect.table
        )
    });
    let mut lines = Vec::from_iter(loads);
    if harmful.sets_ttl {
        let table = QualifiedName::of(&harmful.tables[0]);
        old_rows.push(OldRowCount { table, rows: None, are_columns: false });
        lines
            .push("would stop the TTL, and restore the rows that its jobs have deleted".to_owned());
    }
    if harmful.loses_data {
        match dry_run(cluster, &mistake_of(harmful), context).await {
            Ok(report) => {
                lines.extend_from_slice(report.lines());
                old_rows.extend(report.old_rows);
            }
            Err(error) => lines = vec![format!("NOT UNDONE: {error:#}")],
        }
    } else {
        lines.extend(harmful.lost_parts.iter().filter(|part| !part.is_unenforced_key()).map(
            |part| {
                format!(
                    "{}: would add {} again, after all rows",
                    QualifiedName::of(&part.table),
                    part.name
                )
            },
        ));
    }
    lines
}

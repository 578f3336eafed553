//! Says what a request would do. Changes nothing.

use anyhow::Result;
use binlog_accidents::incidents::HarmfulDdl;
use binlog_catalog::internals::QualifiedName;
use binlog_inspect::incidents::{details, statement_of, title};
use binlog_task::Context;
use binlog_task::advice::loss::ttl_warning;
use binlog_task::output::masks::Masks;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::list::warning_of_choice;
use crate::plans::Plans;
use crate::proposal::Question;
use crate::request::{Request, mistake_of};
use crate::verdict::Questions;
use crate::verdict::tally::{TableTally, Tally};
use crate::write::DEFINITIONS_STAY;
use crate::write::ddls::{DdlUndos, dry_run, foresee_rows};
use crate::write::rows::source_for;
use crate::{group_text, reading};

/// The lines of a plan.
#[derive(Debug)]
pub struct Preview {
    /// What the user has named.
    pub incidents: Vec<String>,
    groups: Vec<String>,
    /// What would be written.
    pub steps: Vec<String>,
}

impl Preview {
    /// All of them.
    pub fn lines(&self) -> Vec<String> {
        [&self.incidents[..], &self.groups, &self.steps].concat()
    }

    /// The report for scripts.
    pub fn to_json(&self, request: &Request, masks: &Masks) -> Value {
        json!({
            "plan": self.lines(),
            "rescue": format!("{} -yes", request.command),
            "command": request.command,
            "proposed_command": request.proposed_command(),
            "groups": group_text::groups_json(request, masks),
            "questions": group_text::questions_json(request),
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
    let mut incidents = Vec::new();
    for (listed, selected) in request.listed.iter().zip(&request.incidents) {
        if listed.ddls.is_empty() {
            incidents.push(title(listed));
            incidents.extend(details(listed, &context.masks).into_iter().map(indented));
            incidents.extend(warning_of_choice(listed).map(indented));
        } else {
            incidents.push(title(selected));
        }
    }
    let steps = steps(cluster, request, context).await?;
    Ok(Preview { incidents, groups: group_text::lines(request, &context.masks), steps })
}

async fn steps(cluster: &mut Cluster, request: &Request, context: &Context) -> Result<Vec<String>> {
    let mut lines = request.proposal.notes.clone();
    lines.extend(request.proposal.limits.iter().map(|limit| format!("WARNING: {limit}")));
    let open = request.proposal.questions();
    for harmful in request.ddls().rev() {
        lines.push(format!("The plan for {}:", statement_of(harmful)));
        lines.extend(of_ddl(cluster, harmful, context).await.into_iter().map(indented));
    }
    let mut plans = Plans::read(&mut cluster.session).await?;
    let waiting = DdlUndos::of(cluster, request, &plans).await?.all.into_iter();
    let waiting = waiting.filter(|undo| undo.other_plan.is_some());
    lines.extend(waiting.map(|undo| format!("Then it goes on with {}.", undo.title)));

    let mut questions = Questions::new(&request.proposed_command(), &cluster.settings.counters);
    let rows = match of_rows(cluster, request, &mut plans, &mut questions, context).await {
        // The plans of the DDLs name their own obstacles, and their undos may need fewer binlogs.
        Err(error) if request.ddls().next().is_some() => {
            vec![format!("WARNING: this plan cannot say which rows are in the way: {error:#}")]
        }
        rows => rows?,
    };
    if !rows.is_empty() || request.ddls().next().is_none() {
        lines.push(match &request.plans[..] {
            _ if request.is_revert() => "The plan, which repeats the mistake:".to_owned(),
            [plan] if let Some(part) = &plan.part => {
                format!("The plan for {part}, with the children of these rows:")
            }
            _ if !open.is_empty() => "The plan, without the open questions:".to_owned(),
            _ => "The plan:".to_owned(),
        });
        lines.extend(rows.into_iter().map(indented));
    }
    lines.push(
        "Later changes stay. No binlog shows a write that changed nothing, or a value that was \
         computed from the damaged rows."
            .to_owned(),
    );
    // An open group may be the cause of a conflict.
    if !open.iter().any(Question::is_likely) {
        lines.extend(questions.lines());
    }
    Ok(lines)
}

fn indented(mut line: String) -> String {
    line.insert_str(0, "  ");
    line
}

async fn of_rows(
    cluster: &mut Cluster,
    request: &Request,
    plans: &mut Plans,
    questions: &mut Questions,
    context: &Context,
) -> Result<Vec<String>> {
    let own = request.apply_to(plans, &cluster.settings);
    cluster.settings.range.source = source_for(cluster, plans, &own).await?;
    let now = cluster.now().await?;
    let ddls = Vec::from_iter(request.ddls().filter(|harmful| harmful.loses_data));
    let mut collected = reading::collect(cluster, plans, &own, &ddls, now, context).await?;
    let mut lines = Vec::new();
    let history = &mut collected.history;
    for harmful in &ddls {
        if !history.has_only_mistaken_ddls()
            && !foresee_rows(cluster, &mistake_of(harmful), history, context).await?
        {
            lines.push(format!(
                "WARNING: only the rescue can read the old rows of {}, and see what is in their way",
                statement_of(harmful)
            ));
        }
    }
    let mut reading = collected.into_reading(context)?;
    let tally = Tally::of(&mut reading.targets, false, &context.masks)?;
    for TableTally { table, inserts, updates, deletes, .. } in &tally.tables {
        let name = QualifiedName::of(table);
        // The plan of its DDL has counted the old rows.
        if !ddls.is_empty() && inserts + updates + deletes == 0 {
            continue;
        }
        lines.push(format!(
            "{name}: insert {inserts} rows again, reset {updates}, delete {deletes}"
        ));
        lines.extend(ttl_warning(table));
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
        lines.push(format!("correct {rows} rows that have changed since, by your answers"));
    }
    if let rows @ 1.. = tally.left {
        lines.push(format!("leave {rows} rows that have changed since, and save their values"));
        lines.extend(tally.samples().cloned());
        let extent = if tally.writes() > 0 { "only in part" } else { "no further" };
        lines.extend(ddls.is_empty().then(|| format!("so its transactions would return {extent}")));
    }
    questions.columns = tally.questions;
    questions.deletes_old_values = !ddls.is_empty();
    Ok(lines)
}

async fn of_ddl(cluster: &Cluster, harmful: &HarmfulDdl, context: &Context) -> Vec<String> {
    let loads = harmful.load.rows.iter().map(|(effect, rows)| {
        format!(
            "{}: would take the {rows} loaded rows back, but not their later changes",
            effect.table
        )
    });
    let mut lines = Vec::from_iter(loads);
    if harmful.sets_ttl {
        lines.push(
            "would stop the TTL, and bring back the rows that its jobs have deleted".to_owned(),
        );
    }
    if harmful.loses_data {
        match dry_run(cluster, &mistake_of(harmful), context).await {
            Ok(report) => lines.extend_from_slice(report.lines()),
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

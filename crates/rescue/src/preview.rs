//! Says what a rescue would do. Changes nothing.

use anyhow::Result;
use binlog_accidents::incidents::HarmfulDdl;
use binlog_catalog::internals::QualifiedName;
use binlog_catalog::{ChangeKind, RowChange};
use binlog_inspect::incidents::{details, statement_of, title};
use binlog_task::Context;
use binlog_task::bookkeeping::action_log::ActionLog;
use binlog_task::output::row_text::{change_text, values_text};
use binlog_undo::{Hindrance, OpenRow};
use binlog_undo_ddl::{DdlUndoReport, undo_ddl};

use crate::cluster::Cluster;
use crate::counters;
use crate::left_rows::{corrected_rows, hash_of, rest_of};
use crate::listing::warning_of_choice;
use crate::past;
use crate::plan::{Plan, check_reversals, undo_of_ddl};
use crate::verdict::Questions;

const MAX_SAMPLES: usize = 3;

/// Returns the lines of the plan.
///
/// # Errors
/// If the binlogs or the database cannot be read.
pub async fn preview(cluster: &mut Cluster, plan: &Plan, context: &Context) -> Result<Vec<String>> {
    let incident = &plan.incident;
    check_reversals(&past::read(&mut cluster.session).await?.of(&plan.id, incident))?;
    let mut lines = vec![title(incident)];
    let mut questions = Questions { command: plan.command.clone(), ..Questions::default() };
    if incident.ddls.is_empty() {
        lines.extend(details(incident, &context.masks).into_iter().map(indented));
        lines.extend(warning_of_choice(&incident.run).map(indented));
        lines.push(plan.part.as_ref().map_or("The plan:".to_owned(), |part| {
            format!("The plan for {part}, with the children of these rows:")
        }));
        lines.extend(
            Box::pin(of_run(cluster, plan, &mut questions, context))
                .await?
                .into_iter()
                .map(indented),
        );
    }
    for harmful in incident.ddls.iter().rev() {
        lines.push(format!("The plan for {}:", statement_of(harmful)));
        lines.extend(Box::pin(of_ddl(cluster, harmful, context)).await.into_iter().map(indented));
    }
    lines.push(
        "Later changes stay. No binlog shows a write that changed nothing, or a value that was \
         computed from the damaged rows."
            .to_owned(),
    );
    lines.extend(questions.lines());
    Ok(lines)
}

fn indented(mut line: String) -> String {
    line.insert_str(0, "  ");
    line
}

async fn of_run(
    cluster: &mut Cluster,
    plan: &Plan,
    questions: &mut Questions,
    context: &Context,
) -> Result<Vec<String>> {
    let undo = plan.undo_of_run(cluster, &plan.incident.run, context).await?;
    let mut rest = rest_of(cluster, &undo).await?;
    let mut lines = Vec::new();
    for (table, rows) in &rest.report().tables {
        lines.push(format!(
            "{table}: insert {} rows again, reset {}, delete {}",
            rows.inserted, rows.updated, rows.deleted
        ));
    }
    lines.extend_from_slice(plan.notes());
    lines.extend(rest.report().notes.iter().cloned());
    let mut counted = 0_u64;
    let mut left = 0;
    let mut samples = Vec::new();
    let corrected = corrected_rows(cluster, plan.first).await?;
    rest.for_each_open_row(|row| {
        if !corrected.is_empty() && corrected.contains(&hash_of(&row, plan.first)) {
            return Ok(());
        }
        if counters::correction(&row, &cluster.settings).is_some() {
            counted += 1;
        } else if row.hindrance != Hindrance::Unknown {
            left += row.copies;
            counters::ask(&row, &cluster.settings, &mut questions.columns);
            if samples.len() < MAX_SAMPLES {
                samples.extend(later_update(row, context));
            }
        }
        Ok(())
    })?;
    if counted > 0 {
        lines.push(format!("correct {counted} rows that have changed since, by your answers"));
    }
    if left > 0 {
        lines.push(format!("leave {left} rows that have changed since, and save their values"));
    }
    lines.extend(samples);
    Ok(lines)
}

fn later_update(row: OpenRow, context: &Context) -> Option<String> {
    let update = |before, after| RowChange {
        table: row.table.clone(),
        kind: ChangeKind::Update { before, after },
    };
    let mistake = update(row.before?, row.after.clone()?);
    let later = update(row.after?, row.now?);
    let masks = &context.masks;
    let text = format!(
        "such as {} {}; since then {}",
        change_text(&mistake, masks),
        values_text(&mistake, masks),
        values_text(&later, masks)
    );
    Some(text.chars().take(300).collect())
}

pub(crate) async fn try_ddl(
    cluster: &Cluster,
    harmful: &HarmfulDdl,
    context: &Context,
) -> Result<DdlUndoReport> {
    let mut undo = undo_of_ddl(cluster, harmful, context)?;
    undo.settings.dry_run = true;
    Ok(Box::pin(undo_ddl(&undo.settings, &undo.context, &mut ActionLog::new(None))).await?)
}

async fn of_ddl(cluster: &Cluster, harmful: &HarmfulDdl, context: &Context) -> Vec<String> {
    let loads = harmful.load.rows.iter();
    let mut lines: Vec<String> = loads
        .map(|(effect, rows)| {
            format!(
                "{}: would delete the {rows} loaded rows, unless they have changed since",
                effect.table
            )
        })
        .collect();
    if harmful.sets_ttl {
        lines.push(
            "would stop the TTL, and bring back the rows that its jobs have deleted".to_owned(),
        );
    }
    if harmful.loses_data {
        match try_ddl(cluster, harmful, context).await {
            Ok(report) => lines.extend_from_slice(report.lines()),
            Err(error) => lines = vec![format!("NOT UNDONE: {error:#}")],
        }
    } else {
        lines.extend(harmful.lost_parts.iter().map(|part| {
            format!(
                "{}: would add {} again, after all rows",
                QualifiedName::of(&part.table),
                part.name
            )
        }));
    }
    lines
}

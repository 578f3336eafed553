//! Runs the undo of each DDL, newest first: once for the definitions, and then for the old rows
//! that have no history of their own.

use std::cmp::Reverse;
use std::path::PathBuf;

use anyhow::Result;
use binlog_catalog::names::QualifiedName;
use binlog_cli::shell_word;
use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_inspect::incidents::statement_of;
use binlog_row_changes::side_table::CopiedTable;
use binlog_row_history::{DdlMistake, History, Plan, Remarks};
use binlog_runner::Context;
use binlog_types::{Range, TransactionId};
use binlog_undo::UndoSettings;
use binlog_undo_ddl::{
    DdlUndoReport, Goal, RescueStep, read_copied_tables, read_old_rows, undo_ddl_in_rescue,
};

use crate::cluster::{Cluster, filter_of};
use crate::plans::Plans;
use crate::request::{Request, may_give_new_ids, mistake_of};
use crate::verdict::Verdict;

pub(crate) struct DdlUndo {
    mistake: DdlMistake,
    pub(crate) title: String,
    /// The index of another plan that was waiting for this command's DDLs to be undone.
    pub(crate) other_plan: Option<usize>,
    has_load: bool,
    /// The result of the last call. An error explains why the old rows are unavailable.
    outcome: Option<Result<DdlUndoReport, String>>,
}

/// Newest first.
#[derive(Default)]
pub(crate) struct DdlUndos {
    pub(crate) all: Vec<DdlUndo>,
    step: RescueStep,
    returned_rows: u64,
    warnings: Vec<String>,
}

fn share_a_table(one: &DdlMistake, other: &DdlMistake) -> bool {
    let folded = |ddl: &DdlMistake| Vec::from_iter(ddl.tables.iter().map(QualifiedName::folded));
    let others = folded(other);
    folded(one).iter().any(|name| others.contains(name))
}

fn has_begun(ddl: &DdlMistake, copies: &[CopiedTable]) -> bool {
    copies.iter().filter(|copy| copy.job == ddl.job).count() >= ddl.tables.len()
}

impl DdlUndos {
    pub(crate) async fn of(
        cluster: &mut Cluster,
        request: &Request,
        plans: &Plans,
    ) -> Result<Self> {
        let own = request.ddls().filter(|harmful| harmful.loses_data).map(|harmful| DdlUndo {
            mistake: mistake_of(harmful),
            title: statement_of(harmful),
            other_plan: None,
            has_load: !harmful.load.records.is_empty(),
            outcome: None,
        });
        let mut undos = DdlUndos { all: own.collect(), ..DdlUndos::default() };
        if !undos.all.is_empty() {
            undos.add_waiting(&plans.all, &read_copied_tables(&mut cluster.session).await?);
        }
        undos.all.sort_by_key(|undo| Reverse((undo.mistake.commit_ts, undo.mistake.job)));
        undos.step.new_ids.clone_from(&cluster.settings.new_ids);
        undos.step.keep_newer.clone_from(&cluster.settings.keep_newer);
        Ok(undos)
    }

    /// Adds the pending DDLs of other plans. A column cannot be restored while its table is
    /// dropped, so its rescue resumes with that of the table.
    fn add_waiting(&mut self, plans: &[Plan], copies: &[CopiedTable]) {
        for (at, plan) in plans.iter().enumerate().filter(|(_, plan)| !plan.is_reverted) {
            for ddl in plan.ddls.iter().filter(|ddl| !has_begun(ddl, copies)) {
                let known = || self.all.iter().map(|undo| &undo.mistake);
                let blocks =
                    |own: &DdlMistake| own.commit_ts > ddl.commit_ts && share_a_table(own, ddl);
                if known().any(blocks) && known().all(|own| own.job != ddl.job) {
                    self.all.push(DdlUndo {
                        mistake: ddl.clone(),
                        title: format!("a DDL of the earlier rescue {}", plan.id),
                        other_plan: Some(at),
                        has_load: false,
                        outcome: None,
                    });
                }
            }
        }
    }

    /// Restores the definitions. Returns the indexes of the other plans that can now proceed.
    pub(super) async fn define(
        &mut self,
        cluster: &mut Cluster,
        context: &Context,
        announce: &dyn Fn(&str),
    ) -> Result<Vec<usize>> {
        // The application uses a table as soon as it exists, and must not reuse the ID of any old
        // row.
        for at in 0..self.all.len() {
            if self.all[..at]
                .iter()
                .any(|newer| share_a_table(&newer.mistake, &self.all[at].mistake))
            {
                self.call(at, Goal::Copy, cluster, context).await?;
            }
        }
        for at in 0..self.all.len() {
            let DdlUndo { mistake, title, .. } = &self.all[at];
            let table = mistake.tables.first().cloned().unwrap_or_default();
            announce(&format!("Reverting, for {table}: {title}"));
            self.call(at, Goal::Definitions, cluster, context).await?;
        }
        if self.all.iter().any(|undo| undo.other_plan.is_some()) {
            let copies = read_copied_tables(&mut cluster.session).await?;
            let is_ready = |undo: &DdlUndo| copies.iter().any(|copy| copy.job == undo.mistake.job);
            self.all.retain(|undo| undo.other_plan.is_none() || is_ready(undo));
        }
        Ok(self.all.iter().filter_map(|undo| undo.other_plan).collect())
    }

    /// With `is_repeat`, the undos that have already completed are skipped.
    pub(super) async fn move_rows(
        &mut self,
        cluster: &Cluster,
        context: &Context,
        is_repeat: bool,
    ) -> Result<()> {
        for at in 0..self.all.len() {
            let is_complete = matches!(&self.all[at].outcome, Some(Ok(last)) if last.is_complete());
            self.step.has_counters = is_complete || is_repeat;
            if !(is_complete && is_repeat) {
                self.call(at, Goal::Rows, cluster, context).await?;
            }
        }
        Ok(())
    }

    async fn call(
        &mut self,
        at: usize,
        goal: Goal,
        cluster: &Cluster,
        context: &Context,
    ) -> Result<()> {
        let undo = &mut self.all[at];
        if matches!(undo.outcome, Some(Err(_))) {
            return Ok(());
        }
        self.step.goal = goal;
        let settings = settings_of(cluster, &undo.mistake)?;
        let result =
            undo_ddl_in_rescue(&settings, cluster.settings.undo, &self.step, context).await;
        undo.outcome = Some(match result {
            Ok(mut report) => {
                self.returned_rows += report.returned_rows;
                self.warnings.append(&mut report.warnings);
                for (table, id) in report.next_ids.drain(..) {
                    let next = self.step.next_ids.entry(table).or_default();
                    *next = id.max(*next);
                }
                Ok(report)
            }
            // The old rows of the other DDLs may still be available.
            Err(error) if lacks_old_rows(&error) => Err(error.to_string()),
            Err(error) => return Err(error.into()),
        });
        Ok(())
    }

    pub(super) async fn add_to(
        self,
        verdict: &mut Verdict,
        request: &Request,
        cluster: &mut Cluster,
    ) -> Result<()> {
        verdict.returned_rows += self.returned_rows;
        verdict.notes.extend(self.warnings);
        for DdlUndo { mistake, title, has_load, outcome, .. } in self.all {
            match outcome {
                Some(Ok(report)) => {
                    verdict.left_rows += report.left_rows;
                    verdict.rows_in_side_tables += report.left_rows;
                    verdict.differences.extend(report.differences);
                    let questions = &mut verdict.questions;
                    questions.deletes_old_values = true;
                    questions.columns.keep_newer.extend(report.newer_columns);
                    let tables = report.tables_for_new_ids.into_iter();
                    questions
                        .new_ids
                        .extend(tables.filter(|one| may_give_new_ids(&request.incidents, one)));
                }
                Some(Err(why)) => verdict.differences.push(format!("{title}: {why}")),
                None => {}
            }
            if has_load && !has_begun(&mistake, &read_copied_tables(&mut cluster.session).await?) {
                let text = format!("{title}: the loaded rows stay until the old ones can return");
                verdict.differences.push(text);
            }
        }
        Ok(())
    }
}

/// Reports the tables whose old rows a revert cannot identify. `undo` is the start of the command
/// that reverts the transactions that restored them.
pub(super) fn rows_that_stay(remarks: &Remarks, undo: &str) -> Vec<String> {
    let finding = |table| {
        let command = remarks.returns.get(table).map(|commits| {
            let commits = Vec::from_iter(commits.iter().map(ToString::to_string)).join(",");
            let table = shell_word(&table.to_string());
            format!(". This removes them: {undo} -table {table} -txn {commits}")
        });
        let command = command.unwrap_or_default();
        format!(
            "the old rows of {table} stay, because the binlogs do not include their side \
             table{command}"
        )
    };
    remarks.unjudged.iter().map(finding).collect()
}

/// Reports what the undo of a DDL would do.
pub(crate) async fn dry_run(
    cluster: &Cluster,
    ddl: &DdlMistake,
    context: &Context,
) -> Result<DdlUndoReport> {
    let settings = UndoSettings { dry_run: true, ..settings_of(cluster, ddl)? };
    Ok(undo_ddl_in_rescue(&settings, cluster.settings.undo, &RescueStep::default(), context)
        .await?)
}

/// Adds the old rows of a DDL to `history`. Returns false if some of them are available only to the
/// undo itself.
pub(crate) async fn foresee_rows(
    cluster: &Cluster,
    ddl: &DdlMistake,
    history: &mut History,
    context: &Context,
) -> Result<bool> {
    let settings = UndoSettings { dry_run: true, ..settings_of(cluster, ddl)? };
    let mut add = |table: &_, row| history.foresee_row(ddl.job, table, &row);
    match read_old_rows(&settings, cluster.settings.undo, context, &mut add).await {
        Err(error) if lacks_old_rows(&error) => Ok(false),
        has_all => Ok(has_all?),
    }
}

fn settings_of(cluster: &Cluster, ddl: &DdlMistake) -> Result<UndoSettings> {
    let range = Range { after: ddl.commit_ts.ts().prev().into(), through: ddl.commit_ts };
    Ok(UndoSettings {
        range: cluster.range(range, filter_of(ddl.tables.clone())?),
        transactions: vec![TransactionId::Either(ddl.commit_ts.raw())],
        condition: None,
        database: Some(cluster.settings.live.clone()),
        script_path: PathBuf::new(),
        dry_run: false,
        overwrite_conflicts: false,
        skip_conflicts: true,
        conflicts_through: None,
        batch_rows: Some(cluster.settings.batch_rows),
        restart: false,
        undo_id: None,
        selection_text: String::new(),
        memory: cluster.settings.memory.clone(),
    })
}

fn lacks_old_rows(error: &Error) -> bool {
    matches!(
        error,
        Error::UndoDdl(DdlUndoError::NoOldRows { .. } | DdlUndoError::NoUsableCopy { .. })
    )
}

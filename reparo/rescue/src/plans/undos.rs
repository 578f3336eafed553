//! Reads the table of undos. It has a row for each run of a rescue, and for each `undo -of-undo`.

use anyhow::{Context as _, Result};
use binlog_anomaly::incidents::OF_UNDO;
use binlog_row_history::{Plan, Run};
use binlog_sql_client::Session;
use binlog_state_tables::own_tables::UNDO;
use binlog_types::CommitTs;

#[derive(Debug, Default)]
pub(crate) struct PastUndo {
    pub(crate) id: String,
    pub(crate) state: String,
    /// The text that describes which changes it selected.
    pub(super) selection: String,
    /// The commit_ts up to which it read the binlogs.
    pub(super) planned_at: CommitTs,
    pub(crate) has_changed_rows: bool,
    pub(crate) changed_rows: u64,
    /// It skipped rows, or was interrupted.
    pub(super) has_rest: bool,
    /// The command that reverts it.
    pub(crate) take_back: String,
}

/// Oldest first.
pub(super) async fn read(session: &mut Session) -> Result<Vec<PastUndo>> {
    let columns = "id, state, selection, conflicts_through_ts, total_changes, done_changes, \
                   skipped_changes, take_back";
    let parse = |row: Vec<Option<String>>| {
        let [id, state, selection, planned_at, total, done, skipped, take_back] =
            row.try_into().ok()?;
        let [total, done, skipped] = [total, done, skipped].map(|text| text?.parse::<u64>().ok());
        Some(PastUndo {
            id: id?,
            state: state?,
            selection: selection?,
            planned_at: CommitTs::new(planned_at?.parse().ok()?),
            has_changed_rows: done? > 0,
            changed_rows: done?.saturating_sub(skipped?),
            has_rest: done? < total? || skipped? > 0,
            take_back: take_back?,
        })
    };
    let rows = UNDO.select(session, columns, "ORDER BY conflicts_through_ts").await?;
    let undos = rows.into_iter().map(parse).collect::<Option<_>>();
    undos.with_context(|| format!("{} has a damaged row", UNDO.quoted(session)))
}

/// If `undo` reversed a run of `plan`, records that it reverted the plan, or reapplied it if that
/// run was itself a revert.
pub(super) fn add_reversal(plan: &mut Plan, undo: &PastUndo) {
    let Some((_, id)) = undo.selection.rsplit_once(OF_UNDO) else { return };
    let is_new = undo.has_changed_rows && plan.runs.iter().all(|run| run.id != undo.id);
    let Some(reversed) = plan.runs.iter().find(|run| is_new && run.id == id).cloned() else {
        return;
    };
    plan.is_reverted = !reversed.reverts;
    plan.ended_at = None;
    plan.runs.push(Run { id: undo.id.clone(), reverts: plan.is_reverted, ..reversed });
}

//! Checks all rows before an undo in parts changes the first one.

use std::collections::HashSet;

use binlog_catalog::Row;
use binlog_database::Session;
use binlog_sink::{GuardedChange, row_counts};

use super::differences::{ChangeChunks, find_differences};
use super::error::UndoError;
use super::part_plan::PartPlan;
use super::report::{Conflict, UndoReport};
use super::unique_values::unique_value_changes;
use crate::error::Error;

/// Checks the rows whose changes are not done yet, and returns the plan. With `skip_conflicts`, adds rows that cannot
/// be undone to the report.
///
/// # Errors
/// Without `skip_conflicts`, fails with [`UndoError::RowChanged`] at the first row that somebody has changed, or with
/// [`UndoError::UniqueValueTaken`] at the first row that needs a unique value held by another row.
pub(super) async fn check_plan(
    mut plan: PartPlan,
    session: &mut Session,
    done: u64,
    skip_conflicts: bool,
    report: &mut UndoReport,
) -> Result<PartPlan, Error> {
    let mut chunks = ChangeChunks::new(report.conflicts_through, move |each| {
        plan.for_each(done, |_, change| each(change))?;
        Ok(plan)
    });
    let mut taken_values = HashSet::new();
    let checked = async {
        while let Some(mut chunk) = chunks.next().await {
            let mut differences = find_differences(session, &chunk).await?;
            if !skip_conflicts && !differences.is_empty() {
                return Err(Error::from(differences.swap_remove(0).1));
            }
            for (position, _) in differences.iter().rev() {
                let change = chunk.remove(*position);
                report.skip(&change, "somebody has changed it, but no binlog shows it");
            }
            add_taken_values(session, &chunk, &mut taken_values).await?;
        }
        Ok(())
    };
    let checked: Result<(), Error> = checked.await;
    let finished = chunks.finish().await;
    checked?;
    let mut plan = finished?;
    if taken_values.is_empty() {
        return Ok(plan);
    }
    // Ignore values that the undo itself frees before it gives them to other rows.
    plan.for_each(done, |_, change| {
        for lost in unique_value_changes(&change).iter().filter_map(|value| value.lost) {
            taken_values.remove(&lost);
        }
        Ok(())
    })?;
    plan.for_each(done, |_, change| {
        let values = unique_value_changes(&change);
        let is_taken = |hash: u64| taken_values.contains(&hash);
        if let Some(taken) = values.iter().find(|value| value.gained.is_some_and(is_taken)) {
            let index = change.table.table.indexes.get(taken.index).map_or("", |index| &index.name);
            let history = format!("another row has its value in the unique index {index} now");
            if !skip_conflicts {
                return Err(Conflict::of_change(&change, &history).into_error().into());
            }
            report.skip(&change, &history);
        }
        Ok(())
    })?;
    Ok(plan)
}

/// Finds the unique values that rows of `chunk` need but other rows hold, and adds their hashes to `taken_values`.
async fn add_taken_values(
    session: &mut Session,
    chunk: &[GuardedChange],
    taken_values: &mut HashSet<u64>,
) -> Result<(), Error> {
    let Some(table) = chunk.first().map(|change| &change.table) else { return Ok(()) };
    let changes: Vec<_> = chunk.iter().map(|change| (change, unique_value_changes(change))).collect();
    for (position, index) in table.table.indexes.iter().enumerate() {
        // Skip prefix indexes, because the check would need a full table scan. The server reports such a conflict
        // later, when the undo changes the row.
        if index.columns.iter().any(|column| column.prefix.is_some()) {
            continue;
        }
        let gained_values = changes.iter().filter_map(|(change, values)| {
            let value = values.iter().find(|value| value.index == position)?;
            Some((value.gained?, change.wanted.as_ref()?))
        });
        let (hashes, rows): (Vec<u64>, Vec<&Row>) = gained_values.unzip();
        if rows.is_empty() {
            continue;
        }
        let offsets: Vec<usize> = index.columns.iter().map(|column| column.offset).collect();
        let counts = row_counts::count_by_columns(session, table, &offsets, &rows).await;
        let counts = counts.map_err(|source| UndoError::StatementFailed { source })?;
        taken_values
            .extend(hashes.into_iter().zip(counts).filter(|(_, count)| *count > 0).map(|(hash, _)| hash));
    }
    Ok(())
}

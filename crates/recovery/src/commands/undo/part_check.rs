//! Checks all rows before an undo in parts changes the first one.

use std::collections::HashSet;

use binlog_catalog::Row;
use binlog_cli::Progress;
use binlog_database::Session;
use binlog_sink::{GuardedChange, GuardedGroup, RowState, row_counts};

use super::differences::{Reading, find_differences, row_changed, rows_not_in};
use super::part_writer::show;
use super::parts::{Purpose, SharedPlan, parts};
use super::report::{Conflict, UndoReport};
use super::row_writer::OnConflict;
use super::unique_values::unique_value_changes;
use crate::error::Error;
use crate::error::undo::UndoError;

/// Checks the rows whose changes are not done yet. Adds the rows that the undo would leave to the
/// report.
///
/// # Errors
/// Unless it may skip them, fails with [`UndoError::RowChanged`] at the first row that somebody has
/// changed, or with [`UndoError::UniqueValueTaken`] at the first row that needs a unique value held
/// by another row.
pub(super) async fn check_plan(
    plan: &SharedPlan,
    session: &mut Session,
    done: u64,
    on_conflict: OnConflict,
    report: &mut UndoReport,
) -> Result<(), Error> {
    let (total, mut checked, mut taken_values) = (plan.lock().rows.total(), done, HashSet::new());
    let mut parts = parts(plan, session.kind(), Purpose::Check { done });
    let mut progress = Progress::start(done, total);
    while let Some(part) = parts.next().await {
        for group in &part.groups {
            let possible = check_group(session, group, on_conflict, report).await?;
            add_taken_values(session, &possible, &mut taken_values).await?;
            checked += group.row_count();
            show(&mut progress, checked, total, "checked");
        }
    }
    parts.finish().await?;
    if taken_values.is_empty() {
        return Ok(());
    }
    let mut plan = plan.lock();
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
            if on_conflict != OnConflict::Skip {
                return Err(Conflict::of_change(&change, &history, &report.masks)
                    .into_error()
                    .into());
            }
            report.skip(&change, &history);
        }
        Ok(())
    })
}

/// Returns the changes whose rows are as expected.
async fn check_group<'a>(
    session: &mut Session,
    group: &'a GuardedGroup,
    on_conflict: OnConflict,
    report: &mut UndoReport,
) -> Result<Vec<&'a GuardedChange>, Error> {
    let differences = find_differences(session, group).await?;
    let not_undone = match on_conflict == OnConflict::Stop || differences.is_empty() {
        true => None,
        false => Some(rows_not_in(session, group, RowState::Wanted, Reading::Plain).await?),
    };
    let mut possible: Vec<_> = group.changes().iter().map(Some).collect();
    for (index, found) in differences {
        let Some(change) = possible[index].take() else { continue };
        if not_undone.as_ref().is_some_and(|indexes| indexes.binary_search(&index).is_err()) {
            report.add_unchanged(change, 1);
        } else if on_conflict == OnConflict::Skip {
            report.skip(change, "somebody has changed it, but no binlog shows it");
        } else {
            return Err(row_changed(group, index, found, &report.masks));
        }
    }
    Ok(possible.into_iter().flatten().collect())
}

/// Finds the unique values that rows of `chunk` need but other rows hold, and adds their hashes to
/// `taken_values`.
async fn add_taken_values(
    session: &mut Session,
    chunk: &[&GuardedChange],
    taken_values: &mut HashSet<u64>,
) -> Result<(), Error> {
    let Some(table) = chunk.first().map(|change| &change.table) else { return Ok(()) };
    let changes: Vec<_> =
        chunk.iter().map(|change| (change, unique_value_changes(change))).collect();
    for (position, index) in table.table.indexes.iter().enumerate() {
        // Skip prefix indexes, because the check would need a full table scan. The server reports
        // such a conflict later, when the undo changes the row.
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
        taken_values.extend(
            hashes.into_iter().zip(counts).filter(|(_, count)| *count > 0).map(|(hash, _)| hash),
        );
    }
    Ok(())
}

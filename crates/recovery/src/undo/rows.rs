//! Decides how to undo the changes of one row.

use binlog_catalog::{Column, Row, Table};
use binlog_changes::codec::row_size;
use binlog_changes::{Image, NetChange, TableVersions};
use binlog_sink::GuardedChange;
use binlog_types::local_time;

use super::report::Conflict;
use super::tables::FollowedTables;
use crate::error::Error;
use crate::row_text::key_text;

/// The kinds of statements, in the order in which they run. Deletes come first, so that their keys are free for the
/// others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Delete,
    Update,
    Insert,
}

impl Phase {
    pub(super) const ALL: [Phase; 3] = [Phase::Delete, Phase::Update, Phase::Insert];
}

#[derive(Debug)]
pub(super) enum Action {
    Keep,
    Undo(Vec<(Phase, GuardedChange)>),
    /// The row changed again later, so it stays as it is.
    Conflict(Conflict),
    /// The row cannot be undone, for this reason.
    Impossible(String),
}

pub(super) fn action(
    versions: &TableVersions,
    tables: &mut FollowedTables,
    net: &NetChange,
    overwrite_conflicts: bool,
) -> Action {
    let Some(image) = net.after.as_ref().or(net.before.as_ref()) else { return Action::Keep };
    let Some(version) = versions.get(image.version) else { return Action::Keep };
    let table = match tables.present_version(version.table.table.id) {
        Ok(table) => table.clone(),
        Err(reason) => return Action::Impossible(reason.to_owned()),
    };
    let conflict = |later_changes: String| {
        let key = key_text(version.key.as_deref(), &version.table.table, &image.row);
        Action::Conflict(Conflict {
            row: format!("{}.{} {key}", table.schema, table.table.name),
            history: format!(
                "{later_changes}. The change to undo is of {}",
                local_time(net.last_commit_ts.ts())
            ),
        })
    };
    let change = |phase, expected, wanted, copies| {
        (phase, GuardedChange { table: table.clone(), expected, wanted, copies })
    };
    if version.key.is_none() {
        let row = match tables.convert_image(versions, image, net.added_copies > 0) {
            Ok(row) => row,
            Err(reason) => return Action::Impossible(reason),
        };
        let copies = net.added_copies.unsigned_abs();
        return match net.added_copies {
            0 => Action::Keep,
            // Copies are indistinguishable, so the later deletes may have removed the very copies that the undo would
            // delete.
            1.. if net.later_unselected.copies < 0 && !overwrite_conflicts => {
                conflict("other transactions have deleted copies of it since".to_owned())
            }
            // Somebody may have brought the deleted copies back already.
            ..0 if net.later_unselected.copies > 0 && !overwrite_conflicts => {
                conflict("other transactions have inserted copies of it since".to_owned())
            }
            1.. => Action::Undo(vec![change(Phase::Delete, Some(row), None, copies)]),
            _ => Action::Undo(vec![change(Phase::Insert, None, Some(row), copies)]),
        };
    }
    let mut present_row = |image: &Option<Image>, exists: bool| {
        image.as_ref().map(|image| tables.convert_image(versions, image, exists)).transpose()
    };
    let (expected, wanted) = match (present_row(&net.after, true), present_row(&net.before, false)) {
        (Ok(expected), Ok(wanted)) => (expected, wanted),
        (Err(reason), _) | (_, Err(reason)) => return Action::Impossible(reason),
    };
    let is_unchanged = match (&expected, &wanted) {
        (Some(now), Some(old)) => now.iter().zip(old).all(|(now, old)| old.is_none() || old == now),
        (now, old) => now.is_none() && old.is_none(),
    };
    if is_unchanged {
        return Action::Keep;
    }
    if net.later_unselected.count > 0 && !overwrite_conflicts {
        let verb = if expected.is_some() { "changed" } else { "deleted" };
        let (count, last) = (net.later_unselected.count, net.later_unselected.last_commit_ts);
        let times = if count == 1 { "once".to_owned() } else { format!("{count} times") };
        let time = local_time(last.ts());
        return conflict(format!(
            "{verb} by other transactions since, {times}, last at {time} (commit_ts {last})"
        ));
    }
    Action::Undo(match (expected, wanted) {
        (expected @ Some(_), None) => vec![change(Phase::Delete, expected, None, 1)],
        (None, wanted) => vec![change(Phase::Insert, None, wanted, 1)],
        // The restored unique value may still belong to another row, until that row is undone. So delete this row in
        // the first phase, and reinsert it in the last. Columns that were added later keep their values.
        (Some(expected), Some(wanted)) if changes_unique_key(&table.table, &expected, &wanted) => {
            let wanted =
                wanted.into_iter().zip(&expected).map(|(old, now)| old.or_else(|| now.clone())).collect();
            vec![change(Phase::Delete, Some(expected), None, 1), change(Phase::Insert, None, Some(wanted), 1)]
        }
        (expected, wanted) => vec![change(Phase::Update, expected, wanted, 1)],
    })
}

/// Whether a unique value other than the primary key differs between two images of a row. False if some values of
/// `expected` are not known, because then the row cannot be deleted and inserted again.
pub(crate) fn changes_unique_key(table: &Table, expected: &Row, wanted: &Row) -> bool {
    let is_known = |(column, definition): (usize, &Column)| {
        !definition.is_writable() || expected.get(column).is_some_and(Option::is_some)
    };
    let unique_indexes = table.indexes.iter().filter(|index| index.unique && !index.primary);
    let mut unique_columns =
        unique_indexes.flat_map(|index| index.columns.iter().map(|column| column.offset));
    // The images may lack generated columns. Assume that their values change.
    let changes = |column: usize| {
        expected.get(column) != wanted.get(column)
            || table.columns.get(column).is_some_and(Column::is_generated)
    };
    table.columns.iter().enumerate().all(is_known) && unique_columns.any(changes)
}

/// The approximate size limit for an INSERT of many copies of a row. Servers reject statements that are too long.
const MAX_INSERT_BYTES: usize = 512 << 10;

/// Splits `change` into pieces of at most `max_copies` copies that each fit into one statement. Calls `each` for every
/// piece.
pub(super) fn split_copies(
    mut change: GuardedChange,
    max_copies: u64,
    mut each: impl FnMut(GuardedChange) -> Result<(), Error>,
) -> Result<(), Error> {
    let row_bytes = change.wanted.as_ref().map_or(1, row_size).max(1);
    let max_copies = max_copies.min((MAX_INSERT_BYTES / row_bytes) as u64).max(1);
    while change.copies > max_copies {
        each(GuardedChange { copies: max_copies, ..change.clone() })?;
        change.copies -= max_copies;
    }
    each(change)
}

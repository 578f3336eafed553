//! Asks the database which rows are not as the undo expects or wants them.

use binlog_database::{Session, shorten_sql};
use binlog_sink::{GuardedGroup, RowState, row_counts};

use super::report::Conflict;
use crate::error::Error;
use crate::error::undo::UndoError;
use crate::output::masks::Masks;

pub(super) fn failed(source: impl Into<binlog_sink::Error>) -> Error {
    UndoError::StatementFailed { source: source.into() }.into()
}

/// How to read rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reading {
    /// Outside a transaction.
    Plain,
    /// In the open transaction. Without a lock, it would see the rows as they were at its start.
    Locking,
}

/// Returns the indexes of the changes whose rows are not in `state`. In a keyless table, these are
/// all.
pub(super) async fn rows_not_in(
    session: &mut Session,
    group: &GuardedGroup,
    state: RowState,
    reading: Reading,
) -> Result<Vec<usize>, Error> {
    let all = 0..group.changes().len();
    let Some(sql) = group.state_query(state) else { return Ok(all.collect()) };
    let rows = match reading {
        Reading::Plain => session.fetch_texts(&sql).await,
        Reading::Locking => session.fetch_in_transaction(&format!("{sql} FOR UPDATE")).await,
    };
    let bits = rows
        .map_err(failed)?
        .into_iter()
        .flatten()
        .flatten()
        .find_map(|text| text.parse().ok())
        .unwrap_or(u64::MAX);
    Ok(all.filter(|index| bits >> index & 1 == 1).collect())
}

/// Returns the indexes of the changes that cannot happen, each with the number of rows that it
/// finds. Locks nothing.
pub(super) async fn find_differences(
    session: &mut Session,
    group: &GuardedGroup,
) -> Result<Vec<(usize, u64)>, Error> {
    let changes = group.changes();
    let rows = group.rows(RowState::Expected);
    let table = &changes[0].table;
    if table.table.key_columns().is_some() {
        let indexes = rows_not_in(session, group, RowState::Expected, Reading::Plain).await?;
        return Ok(indexes.into_iter().map(|index| (index, u64::from(rows.is_empty()))).collect());
    }
    // Inserts into a keyless table have no expected rows, and cannot conflict.
    let is_enough = |index: usize, found: u64| found >= changes[index].copies;
    let counts =
        row_counts::count_keyless(session, table, &rows, is_enough).await.map_err(failed)?;
    Ok(counts.into_iter().enumerate().filter(|(index, found)| !is_enough(*index, *found)).collect())
}

pub(super) fn row_changed(group: &GuardedGroup, index: usize, found: u64, masks: &Masks) -> Error {
    let change = &group.changes()[index];
    let expected = if change.expected.is_some() { change.copies } else { 0 };
    let row = Conflict::of_change(change, "", masks).row;
    let statement = shorten_sql(group.only(index).statement());
    UndoError::RowChanged { row, expected, found, statement }.into()
}

//! Checks whether a statement of the undo has found its row. If not, the error names the row.

use binlog_database::{Session, shorten_sql};
use binlog_sink::{GuardedChange, GuardedStatement};

use super::error::UndoError;
use super::report::Conflict;
use crate::error::Error;

/// The reason given when a duplicate key prevents the undo of a row.
pub(super) const VALUE_TAKEN: &str = "a row with its key or one of its unique values exists already";

/// Runs the statement of one row.
///
/// # Errors
/// [`UndoError::RowChanged`] and [`UndoError::UniqueValueTaken`] if somebody else's changes are the cause, otherwise
/// [`UndoError::StatementFailed`].
pub(super) async fn run_statement(
    session: &mut Session,
    change: &GuardedChange,
    GuardedStatement { sql, changed_rows }: &GuardedStatement,
) -> Result<(), Error> {
    let result = session.execute(sql).await;
    check_result(result, *changed_rows, sql, || Conflict::of_change(change, VALUE_TAKEN).row)
}

/// Fails unless `sql` succeeded and changed exactly `expected` rows. `row` names the row in the error.
pub(super) fn check_result(
    result: Result<u64, binlog_database::Error>,
    expected: u64,
    sql: &str,
    row: impl FnOnce() -> String,
) -> Result<(), Error> {
    let error = match result {
        Ok(found) if found == expected => return Ok(()),
        Ok(found) => UndoError::RowChanged { row: row(), expected, found, statement: shorten_sql(sql) },
        Err(source) if source.is_duplicate_key() => {
            UndoError::UniqueValueTaken { row: row(), reason: VALUE_TAKEN.to_owned() }
        }
        Err(source) => UndoError::StatementFailed { source: source.into() },
    };
    Err(error.into())
}

/// Whether somebody else's changes caused the error.
pub(super) fn is_conflict(error: &Error) -> bool {
    matches!(error, Error::Undo(UndoError::RowChanged { .. })) || is_taken_value(error)
}

/// Whether another row has the key or the unique value that a statement writes.
pub(super) fn is_taken_value(error: &Error) -> bool {
    matches!(error, Error::Undo(UndoError::UniqueValueTaken { .. }))
}

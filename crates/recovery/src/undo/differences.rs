//! Finds rows whose current state differs from what the undo expects. Changes nothing and locks no rows.

use std::sync::Arc;

use binlog_catalog::Row;
use binlog_changes::codec::row_size;
use binlog_database::{Session, shorten_sql};
use binlog_sink::{GuardedChange, RowPattern, render_guarded_change, row_counts};
use binlog_types::CommitTs;
use tokio::sync::mpsc::{self, Receiver};
use tokio::task::JoinHandle;

use super::error::UndoError;
use super::report::Conflict;
use crate::error::Error;

/// Check this many rows in one query.
const ROWS_PER_QUERY: usize = 100;
/// Start a new query when the rows reach this size. The SQL is larger, because it repeats each value several times.
const MAX_QUERY_BYTES: usize = 1 << 20;
const MAX_WAITING_QUERIES: usize = 16;

/// A stream of changes in chunks, filled by a background thread. Each chunk belongs to one table, and one query can
/// check it.
pub(crate) struct ChangeChunks<T> {
    receiver: Receiver<Vec<GuardedChange>>,
    thread: JoinHandle<Result<T, Error>>,
    position: CommitTs,
}

impl<T: Send + 'static> ChangeChunks<T> {
    /// `read_all` must pass each change to the callback that it receives. `position` is only used in errors.
    pub(crate) fn new(
        position: CommitTs,
        read_all: impl FnOnce(&mut dyn FnMut(GuardedChange) -> Result<(), Error>) -> Result<T, Error>
        + Send
        + 'static,
    ) -> Self {
        let (sender, receiver) = mpsc::channel(MAX_WAITING_QUERIES);
        let thread = tokio::task::spawn_blocking(move || {
            let (mut chunk, mut chunk_bytes): (Vec<GuardedChange>, _) = (Vec::new(), 0);
            // A closed receiver means that the consumer has already failed with its own error.
            let send = |chunk| sender.blocking_send(chunk).map_err(|_| Error::ReceiverClosed);
            let result = read_all(&mut |change| {
                let is_full = chunk.len() >= ROWS_PER_QUERY || chunk_bytes >= MAX_QUERY_BYTES;
                if chunk.first().is_some_and(|first| is_full || !fit_one_query(first, &change)) {
                    chunk_bytes = 0;
                    send(std::mem::take(&mut chunk))?;
                }
                chunk_bytes += change.expected.as_ref().or(change.wanted.as_ref()).map_or(0, row_size);
                chunk.push(change);
                Ok(())
            })?;
            if !chunk.is_empty() {
                send(chunk)?;
            }
            Ok(result)
        });
        ChangeChunks { receiver, thread, position }
    }

    pub(crate) async fn next(&mut self) -> Option<Vec<GuardedChange>> {
        self.receiver.recv().await
    }

    /// Ends the thread, and returns the result of `read_all`.
    pub(crate) async fn finish(self) -> Result<T, Error> {
        drop(self.receiver);
        self.thread.await.unwrap_or(Err(Error::ReaderPanicked { position: self.position }))
    }
}

/// Whether one query can check both rows.
fn fit_one_query(one: &GuardedChange, other: &GuardedChange) -> bool {
    Arc::ptr_eq(&one.table.table, &other.table.table) && one.expected.is_some() == other.expected.is_some()
}

/// Returns the positions of the changes whose rows are not as expected, each with an error.
pub(super) async fn find_differences(
    session: &mut Session,
    chunk: &[GuardedChange],
) -> Result<Vec<(usize, UndoError)>, Error> {
    let mut differences = Vec::new();
    if chunk.first().is_some_and(|first| first.table.table.key_columns().is_none()) {
        for (position, found) in find_missing_copies(session, chunk).await? {
            differences.extend(chunk.get(position).map(|change| (position, row_changed(change, found))));
        }
        return Ok(differences);
    }
    let (expected, found) = count_keyed_rows(session, chunk).await?;
    if expected == found {
        return Ok(differences);
    }
    for (position, change) in chunk.iter().enumerate() {
        let (expected, found) = count_keyed_rows(session, std::slice::from_ref(change)).await?;
        if expected != found {
            differences.push((position, row_changed(change, found)));
        }
    }
    Ok(differences)
}

fn row_changed(change: &GuardedChange, found: u64) -> UndoError {
    let statement = render_guarded_change(change).map(|statement| statement.sql).unwrap_or_default();
    let expected = if change.expected.is_some() { change.copies } else { 0 };
    let row = Conflict::of_change(change, "").row;
    UndoError::RowChanged { row, expected, found, statement: shorten_sql(&statement) }
}

/// Returns the positions of the keyless rows that have fewer copies than the undo deletes, with the number of copies.
async fn find_missing_copies(
    session: &mut Session,
    chunk: &[GuardedChange],
) -> Result<Vec<(usize, u64)>, Error> {
    // Inserts into a keyless table cannot conflict, so they need no check.
    let rows: Option<Vec<RowPattern<'_>>> =
        chunk.iter().map(|change| change.expected.as_ref().map(RowPattern::from)).collect();
    let (Some(rows), Some(first)) = (rows, chunk.first()) else { return Ok(Vec::new()) };
    // Count all rows in one query, because each query is a full table scan.
    let copies = row_counts::count_copies(session, &first.table, &rows).await;
    let copies = copies.map_err(|source| UndoError::StatementFailed { source })?;
    let found = chunk.iter().zip(copies).enumerate();
    Ok(found
        .filter(|(_, (change, found))| *found < change.copies)
        .map(|(position, (_, found))| (position, found))
        .collect())
}

/// Returns how many of the rows should exist, and how many do.
async fn count_keyed_rows(session: &mut Session, changes: &[GuardedChange]) -> Result<(u64, u64), Error> {
    let Some(first) = changes.first() else { return Ok((0, 0)) };
    let present_rows: Vec<&Row> = changes.iter().filter_map(|change| change.expected.as_ref()).collect();
    let counted = if present_rows.is_empty() {
        // The undo inserts these rows, so their keys must be free.
        let rows: Vec<&Row> = changes.iter().filter_map(|change| change.wanted.as_ref()).collect();
        row_counts::count_by_key(session, &first.table, &rows).await
    } else {
        row_counts::count_equal(session, &first.table, &present_rows).await
    };
    Ok((present_rows.len() as u64, counted.map_err(|source| UndoError::StatementFailed { source })?))
}

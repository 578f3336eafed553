//! Reads changes on a dedicated thread, in chunks that a single query can verify.

use std::sync::Arc;

use binlog_error::Error;
use binlog_net_changes::codec::row_size;
use binlog_row_changes::guarded_change::GuardedChange;
use binlog_runner::producer::Producer;
use binlog_types::CommitTs;

/// Check this many rows in one query.
const ROWS_PER_QUERY: usize = 100;
/// Start a new query when the rows reach this size. The SQL is larger, because it repeats each
/// value several times.
const MAX_QUERY_BYTES: usize = 1 << 20;

/// A stream of chunks of changes. Each chunk belongs to one table.
pub(super) type ChangeChunks<T> = Producer<Vec<GuardedChange>, T>;

/// Runs `read_all` on a blocking thread, and groups its changes into chunks. `read_all` must pass
/// each change to the callback that it receives. `position` is only used in errors.
pub(super) fn in_chunks<T: Send + 'static>(
    position: CommitTs,
    read_all: impl FnOnce(&mut dyn FnMut(GuardedChange) -> Result<(), Error>) -> Result<T, Error>
    + Send
    + 'static,
) -> ChangeChunks<T> {
    Producer::start(position, move |send| {
        let mut chunk: Vec<GuardedChange> = Vec::new();
        let mut chunk_bytes = 0;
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
    })
}

/// Whether one query can check both rows.
fn fit_one_query(one: &GuardedChange, other: &GuardedChange) -> bool {
    Arc::ptr_eq(&one.table.table, &other.table.table)
        && one.expected.is_some() == other.expected.is_some()
}

//! Processes a side table in batches, with one transaction per batch.
//!
//! TiDB does not support savepoints while it writes binlogs: see `executeSavepoint` in
//! <https://github.com/pingcap/tidb/blob/v7.1.0/executor/simple.go>. A batch that fails is
//! therefore rolled back and bisected until the rejected row is isolated.

use std::time::Duration;

use binlog_cli::Progress;
use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_row_changes::side_table::{ROW, RowState};
use binlog_sql_client::error_class::{ErrorClass, classify, server_code};
use tokio::time::{Instant, sleep_until};

use super::run::{Run, TableUndo};

const DEFAULT_MAX_ROWS: usize = 2000;
/// The first batch is small, because rows may be large.
const FIRST_ROWS: usize = 250;
/// The batch size doubles only if the last batch held its locks for less than this.
const QUICK: Duration = Duration::from_millis(100);
/// A batch below this size doubles even on a slow server.
const SMALL_ROWS: usize = 128;
/// The maximum number of consecutive retries after a deadlock or another transient error.
const MAX_ATTEMPTS: u32 = 20;

/// The error codes with which the server rejects rows: NULL, a duplicate, a value that does not
/// fit, a row without a partition, invalid JSON, a failed CHECK, and TiDB's limits on transaction
/// size, row size and statement memory.
const REFUSALS: [u32; 19] = [
    1048, 1062, 1264, 1265, 1292, 1365, 1366, 1406, 1411, 1525, 1526, 1586, 1690, 3140, 3819, 4025,
    8004, 8025, 8175,
];

/// What to do with the rows of a side table.
pub(super) trait BatchWork {
    /// Processes `rows` in the open transaction, and updates the counters in the journal entry.
    async fn apply(
        &mut self,
        run: &mut Run<'_>,
        table: &mut TableUndo,
        rows: Vec<u64>,
    ) -> Result<(), Error>;
}

/// Applies `work` once to each row for which `condition` holds.
pub(super) async fn for_each_batch(
    run: &mut Run<'_>,
    table: &mut TableUndo,
    condition: &str,
    work: &mut impl BatchWork,
) -> Result<(), Error> {
    let max_rows = run.settings.batch_rows.unwrap_or(DEFAULT_MAX_ROWS).max(1);
    let mut size = FIRST_ROWS.min(max_rows);
    let mut position = 0;
    let mut attempts = 0;
    let mut progress = Progress::start(0, table.entry.copied_rows);
    loop {
        let rest = format!("{ROW} > {position} AND {condition}");
        let rows = table.entry.side.find(&mut run.server, &rest, size).await?;
        let Some(&last) = rows.last() else { return Ok(()) };
        let started = Instant::now();
        match commit_batch(run, table, &rows, work).await {
            Ok(()) if size < SMALL_ROWS || started.elapsed() < QUICK => {
                size = max_rows.min(size * 2);
            }
            Ok(()) => {}
            Err(error) if is_refusal(&error) && rows.len() == 1 => {
                tracing::debug!(%error, row = last, "the live table refuses a row");
                table.entry.side.mark(&mut run.server, &rows, RowState::Refused).await?;
            }
            Err(error) if is_refusal(&error) || (passes(&error) && attempts < MAX_ATTEMPTS) => {
                attempts += 1;
                size = rows.len().div_ceil(2);
                continue;
            }
            Err(error) => return Err(error),
        }
        position = last;
        attempts = 0;
        let text = format!("{}: at row {position} of {}", table.name(), table.entry.copied_rows);
        if let Some(time_left) = progress.update(position, || text.clone()) {
            tracing::info!("{text}{time_left}");
        }
        if let Some(rate) = run.options.rows_per_second {
            sleep_until(started + Duration::from_secs(rows.len() as u64) / rate.get()).await;
        }
    }
}

async fn commit_batch(
    run: &mut Run<'_>,
    table: &mut TableUndo,
    rows: &[u64],
    work: &mut impl BatchWork,
) -> Result<(), Error> {
    let committed = table.entry.clone();
    let transaction = async {
        table.entry.begin(&mut run.server).await?;
        work.apply(run, table, rows.to_vec()).await?;
        table.entry.commit(&mut run.server).await
    };
    let result = transaction.await;
    if result.is_err() {
        // If the batch did commit after all, this stale revision makes the next one fail.
        table.entry = committed;
        run.server.execute("ROLLBACK").await?;
    }
    result
}

/// Whether the database rejected a statement because of the rows in it.
pub(super) fn is_refusal(error: &Error) -> bool {
    match error {
        Error::UndoDdl(DdlUndoError::ValueChanged) => true,
        Error::UndoDdl(DdlUndoError::Database(error)) => {
            server_code(error.cause()).is_some_and(|code| REFUSALS.contains(&code))
        }
        _ => false,
    }
}

/// Whether the error is transient, so that a retry on the same connection may succeed. A new
/// connection would not hold the lock.
fn passes(error: &Error) -> bool {
    let Error::UndoDdl(DdlUndoError::Database(error)) = error else { return false };
    classify(error.cause()) == ErrorClass::Retry
}

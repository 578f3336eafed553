//! Commits a batch of rows exactly once.
//!
//! Each batch is committed together with a progress entry. If the connection is lost during COMMIT,
//! that entry shows whether the batch committed.

use std::time::Duration;

use binlog_sink::Error;
use binlog_sql_client::Session;

/// The most attempts per batch, for example after deadlocks. A single attempt may wait several
/// minutes if the server is down.
const MAX_ATTEMPTS: u32 = 20;
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Rows with their progress entry, which has a unique key.
pub(crate) trait Batch {
    /// Writes the rows and the progress entry in the open transaction. Must not retry a statement:
    /// after a reconnect, the statement would run outside the transaction.
    async fn write(&self, session: &mut Session) -> Result<(), Error>;

    /// Returns a query whose result is 1 if the progress entry is committed, and otherwise 0.
    fn count_entry_sql(&self) -> String;
}

/// Commits `batch`, and retries after transient errors.
pub(crate) async fn commit(session: &mut Session, batch: &impl Batch) -> Result<(), Error> {
    let mut attempts = 0;
    while let Err(error) = try_commit(session, batch).await {
        attempts += 1;
        // Ignore a failed ROLLBACK: if the connection is lost, the server rolls back anyway.
        let _ = session.execute("ROLLBACK").await;
        // If the connection was lost during COMMIT, the batch may have committed. That commit may
        // even complete during our next attempt, which then fails on the duplicate progress entry.
        match session.fetch_number(&batch.count_entry_sql()).await {
            Ok(0) if error.is_retryable() && attempts < MAX_ATTEMPTS => {}
            Ok(0) | Err(_) => return Err(error),
            Ok(_) => break,
        }
        tracing::debug!(%error, "trying to load a batch again");
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    Ok(())
}

async fn try_commit(session: &mut Session, batch: &impl Batch) -> Result<(), Error> {
    let begin = if session.is_sqlite() { "BEGIN IMMEDIATE" } else { "START TRANSACTION" };
    session.execute(begin).await?;
    batch.write(session).await?;
    session.execute("COMMIT").await?;
    Ok(())
}

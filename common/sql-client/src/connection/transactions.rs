//! Begins and ends transactions, and sends several of their statements in one round trip.
//!
//! **Invariant:** no statement reconnects while a transaction is open, because it would autocommit
//! in the new session.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::Connection;
use crate::error_class::is_refused_value;
use crate::time_limit::with_timeout;
use crate::{StatementKind, packet};

const BEGIN: &str = "START TRANSACTION";
/// A longer statement gets a packet of its own, because it may be near `max_allowed_packet`.
const MAX_SHARED_PACKET_BYTES: usize = 1 << 20;

impl Connection {
    /// Starts a transaction, and updates the loopback mark and the fence row if there are any.
    pub async fn begin(&mut self) -> sqlx::Result<()> {
        self.execute_once(BEGIN).await?;
        self.must_keep_session = true;
        if let Some(sql) = self.update_mark_statement.clone() {
            self.execute_observed(StatementKind::UpdateLoopbackMark, &sql).await?;
        }
        if let Some(fence) = self.fence_statement.clone() {
            let fence_rows = self.execute_once(&fence).await?;
            self.check_fence(fence_rows)?;
        }
        Ok(())
    }

    /// The statements that [`Connection::begin`] sends, without the fence update. The caller must
    /// instead update a row of its own that serves as the fence.
    pub fn begin_statements(&self) -> Vec<String> {
        let mark = self.update_mark_statement.as_deref().cloned();
        [BEGIN.to_owned()].into_iter().chain(mark).collect()
    }

    /// Writes rows in a transaction of their own, once. After an error, the caller rolls back.
    pub(super) async fn execute_and_commit(&mut self, sql: &Arc<String>) -> sqlx::Result<u64> {
        // One packet saves round trips.
        if self.update_mark_statement.is_none() && sql.len() <= MAX_SHARED_PACKET_BYTES {
            let parts = [Some(BEGIN), self.fence_statement.as_deref(), Some(sql.as_str())];
            let statements = Vec::from_iter(parts.into_iter().flatten()).join(";");
            match self.execute_packet(statements).await {
                Ok(counts) => {
                    if let [_, fence_rows, _] = counts[..] {
                        self.check_fence(fence_rows)?;
                    }
                    self.commit().await?;
                    return Ok(counts.last().copied().unwrap_or_default());
                }
                Err(error) if is_refused_value(&error) => self.rollback().await,
                Err(error) => return Err(error),
            }
        }
        self.begin().await?;
        let rows = self.execute_in_transaction(sql).await?;
        self.commit().await?;
        Ok(rows)
    }

    /// Without its fence row, the session counts as lost. The next one learns whether a later sink
    /// has taken over, or the server only lags behind its cluster.
    fn check_fence(&mut self, matched_rows: u64) -> sqlx::Result<()> {
        if matched_rows > 0 {
            return Ok(());
        }
        let why = "the fence row in the checkpoint's database is gone; a restart writes it again";
        self.drop_session_if_lost(Err(std::io::Error::other(why).into()))
    }

    /// Runs statements that leave a transaction open, and returns the matched rows of each.
    pub async fn execute_packet(&mut self, statements: String) -> sqlx::Result<Vec<u64>> {
        let started = Instant::now();
        self.session().await?;
        self.must_keep_session = true;
        let mut counts = Vec::new();
        let result =
            self.execute_each(statements, self.destination.read_timeout, &mut counts).await;
        if let Some(observer) = &self.observer {
            observer.statement_finished(StatementKind::WriteRows, started.elapsed());
        }
        result.map(|()| counts)
    }

    /// See [`packet::execute`].
    pub(crate) async fn execute_each(
        &mut self,
        statements: String,
        limit: Option<Duration>,
        counts: &mut Vec<u64>,
    ) -> sqlx::Result<()> {
        let statements = Arc::new(statements);
        let (session, watchdog) = self.open_session().ok_or(sqlx::Error::WorkerCrashed)?;
        let answers = packet::execute(session, Arc::clone(&statements), counts);
        let result = match limit {
            Some(_) => with_timeout(limit, answers).await,
            None => watchdog.wait(&statements, answers).await,
        };
        self.drop_session_if_lost(result)
    }

    /// Commits the open transaction.
    pub async fn commit(&mut self) -> sqlx::Result<()> {
        let result =
            self.execute_observed(StatementKind::Commit, &Arc::new("COMMIT".to_owned())).await;
        self.must_keep_session = false;
        result.map(drop)
    }

    /// Like [`Connection::commit`], without a timeout.
    pub async fn commit_long(&mut self) -> sqlx::Result<()> {
        let result = self.execute_long(&Arc::new("COMMIT".to_owned())).await;
        self.must_keep_session = false;
        result.map(drop)
    }

    /// Rolls the open transaction back. If that fails, drops the session, which has the same
    /// effect.
    pub async fn rollback(&mut self) {
        if self.session.is_some() && self.execute_once("ROLLBACK").await.is_err() {
            self.session = None;
        }
        self.must_keep_session = false;
    }
}

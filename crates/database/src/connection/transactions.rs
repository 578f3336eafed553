//! Begins and ends transactions, and sends many of their statements in one round trip.
//!
//! **Invariant:** while a transaction is open, no statement opens a new session. It would commit
//! by itself there.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::Connection;
use crate::time_limit::with_timeout;
use crate::{StatementKind, packet};

const BEGIN: &str = "START TRANSACTION";

impl Connection {
    /// Starts a transaction, and updates the loopback mark if there is one.
    pub async fn begin(&mut self) -> sqlx::Result<()> {
        self.execute_once(BEGIN).await?;
        self.must_keep_session = true;
        if let Some(sql) = self.update_mark_statement.clone() {
            self.execute_observed(StatementKind::UpdateLoopbackMark, &sql).await?;
        }
        Ok(())
    }

    /// What [`Connection::begin`] sends.
    pub fn begin_statements(&self) -> Vec<String> {
        let mark = self.update_mark_statement.as_deref().cloned();
        [BEGIN.to_owned()].into_iter().chain(mark).collect()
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

    /// Like [`Connection::commit`], without a time limit.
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

//! Runs statements without a time limit, and still notices a broken connection.

use std::sync::Arc;
use std::time::Duration;

use sqlx::AssertSqlSafe;
use sqlx::mysql::MySqlRow;

use super::Connection;
use crate::MySqlDestination;
use crate::opening::{self, SessionId};

/// How often to ask the server whether it still runs a long statement. A read timeout replaces this
/// interval.
const DEFAULT_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// How long to wait for an answer after the server says that it has finished the statement.
const LAST_ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

impl Connection {
    /// Runs a statement once, without a time limit. Periodically checks that the server is still
    /// running the statement, because a silently broken connection would otherwise hang forever.
    pub(super) async fn execute_long(&mut self, sql: &Arc<String>) -> sqlx::Result<u64> {
        let query = sqlx::raw_sql(AssertSqlSafe(Arc::clone(sql)));
        self.session().await?;
        let (Some(session), Some(session_id)) = (&mut self.session, &self.last_session_id) else {
            return Err(sqlx::Error::WorkerCrashed);
        };
        let result = wait_while_running(&self.destination, session_id, query.execute(session))
            .await
            .map(|d| d.rows_affected());
        self.drop_session_if_lost(result)
    }

    /// Runs a query as `Connection::execute_long` runs a statement.
    pub async fn fetch_long(&mut self, sql: &str) -> sqlx::Result<Vec<MySqlRow>> {
        let query = sqlx::raw_sql(AssertSqlSafe(sql.to_owned()));
        self.session().await?;
        let (Some(session), Some(session_id)) = (&mut self.session, &self.last_session_id) else {
            return Err(sqlx::Error::WorkerCrashed);
        };
        let result =
            wait_while_running(&self.destination, session_id, query.fetch_all(session)).await;
        self.drop_session_if_lost(result)
    }
}

/// Waits for a statement's result as long as the server is running it, plus `LAST_ANSWER_TIMEOUT`.
async fn wait_while_running<T>(
    destination: &MySqlDestination,
    session_id: &SessionId,
    answer: impl Future<Output = sqlx::Result<T>>,
) -> sqlx::Result<T> {
    let check_interval = destination.read_timeout.unwrap_or(DEFAULT_CHECK_INTERVAL);
    tokio::pin!(answer);
    loop {
        tokio::select! {
            result = &mut answer => return result,
            () = tokio::time::sleep(check_interval) => {}
        }
        if session_id.is_idle(destination).await {
            let result = tokio::time::timeout(LAST_ANSWER_TIMEOUT, &mut answer).await;
            let no_answer = "the server finished the statement, but its answer did not arrive";
            return result.unwrap_or_else(|_| Err(opening::timeout_error(no_answer.to_owned())));
        }
    }
}

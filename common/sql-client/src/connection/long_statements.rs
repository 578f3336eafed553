//! Runs statements without a timeout, while still detecting a broken connection.

use std::sync::Arc;

use sqlx::AssertSqlSafe;
use sqlx::mysql::{MySqlConnection, MySqlRow};

use super::Connection;
use crate::watchdog::Watchdog;

impl Connection {
    /// Runs a statement once, for as long as the server says that it is working on it.
    pub(super) async fn execute_long(&mut self, sql: &Arc<String>) -> sqlx::Result<u64> {
        let query = sqlx::raw_sql(AssertSqlSafe(Arc::clone(sql)));
        self.session().await?;
        let (session, watchdog) = self.open_session().ok_or(sqlx::Error::WorkerCrashed)?;
        let result = watchdog.wait(sql, query.execute(session)).await;
        self.drop_session_if_lost(result.map(|done| done.rows_affected()))
    }

    /// Runs a query as `Connection::execute_long` runs a statement.
    pub async fn fetch_long(&mut self, sql: &str) -> sqlx::Result<Vec<MySqlRow>> {
        let query = sqlx::raw_sql(AssertSqlSafe(sql.to_owned()));
        self.session().await?;
        let (session, watchdog) = self.open_session().ok_or(sqlx::Error::WorkerCrashed)?;
        let result = watchdog.wait(sql, query.fetch_all(session)).await;
        self.drop_session_if_lost(result)
    }

    /// The session and its watchdog, if it is open.
    pub(crate) fn open_session(&mut self) -> Option<(&mut MySqlConnection, Watchdog<'_>)> {
        let watchdog =
            Watchdog { server: &self.destination, session: self.last_session_id.as_ref()? };
        Some((self.session.as_mut()?, watchdog))
    }
}

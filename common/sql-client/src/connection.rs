//! A connection to a MySQL server that reconnects on the next statement after it is lost.

mod long_statements;
mod retries;
mod transactions;
mod view_definer;

use std::sync::Arc;

use binlog_types::Zone;
use sqlx::mysql::{MySqlConnection, MySqlRow};
use sqlx::{AssertSqlSafe, Connection as _};
use tokio::time::Instant;

use crate::definitions::Query;
use crate::error::Error;
use crate::error_class::{ErrorClass, classify, is_refused_value};
use crate::process_list::{self, SessionId};
use crate::server_identity::ServerInstance;
use crate::time_limit::with_timeout;
use crate::writer::Writer;
use crate::{
    MySqlDestination, NotApplied, StatementKind, StatementObserver, literal, opening, views,
};

pub use self::retries::Retries;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimeLimit {
    ReadTimeout,
    None,
}

/// A row of SHOW WARNINGS.
#[derive(Debug)]
pub(crate) struct Warning {
    pub(crate) code: u32,
    pub(crate) message: String,
}

/// A connection to a server. If it is lost, the next statement opens a new one.
#[derive(Debug)]
pub struct Connection {
    destination: MySqlDestination,
    /// The open session. `None`: not opened yet, or lost.
    session: Option<MySqlConnection>,
    /// Kept after the session is lost, because the server may still be running its last statement.
    last_session_id: Option<SessionId>,
    /// A lost session could not be ended.
    has_stray_session: bool,
    /// The server that each new session must reach. `None`: any server.
    required_server: Option<Arc<ServerInstance>>,
    /// Runs first in each transaction. Two clusters that replicate to each other recognise their
    /// own transactions by it.
    update_mark_statement: Option<Arc<String>>,
    observer: Option<Arc<dyn StatementObserver>>,
    /// Checks for each new session that no later sink has taken over. `None`: the sink keeps no
    /// checkpoint.
    writer: Option<Arc<Writer>>,
    /// A new session would run the rest of a transaction outside of it.
    pub(crate) must_keep_session: bool,
    /// See [`Connection::with_fence`].
    fence_statement: Option<String>,
    /// The server's warnings, if the server coerced values of the last statement.
    pub(super) changed_values: Vec<Warning>,
}

impl Connection {
    /// Prepares a connection. The first statement opens it.
    pub fn new(destination: &MySqlDestination) -> Self {
        Connection {
            destination: destination.clone(),
            session: None,
            last_session_id: None,
            has_stray_session: false,
            required_server: None,
            update_mark_statement: None,
            observer: None,
            writer: None,
            must_keep_session: false,
            fence_statement: None,
            changed_values: Vec::new(),
        }
    }

    /// Creates a connection that writes rows.
    pub fn for_rows(
        destination: &MySqlDestination,
        required_server: Arc<ServerInstance>,
        update_mark_statement: Option<String>,
        observer: Option<Arc<dyn StatementObserver>>,
    ) -> Self {
        let update_mark_statement = update_mark_statement.map(Arc::new);
        let required_server = Some(required_server);
        Connection { required_server, update_mark_statement, observer, ..Self::new(destination) }
    }

    /// Pins the connection to the current server. A later reconnect fails if the server may have
    /// lost commits. See [`ServerInstance::of`] for `has_checkpoint`.
    pub async fn pin_server(&mut self, has_checkpoint: bool) -> sqlx::Result<Arc<ServerInstance>> {
        let server = Arc::new(ServerInstance::of(self.session().await?, has_checkpoint).await?);
        self.required_server = Some(Arc::clone(&server));
        Ok(server)
    }

    /// Fences off all earlier sinks, so that only this connection's sink may write. See [`Writer`].
    pub async fn take_over(&mut self, table: &str, cluster: u64) -> sqlx::Result<Arc<Writer>> {
        let mut retries = Retries::default();
        loop {
            let result =
                async { Writer::take_over(self.session().await?, table, cluster).await }.await;
            match self.drop_session_if_lost(result) {
                Err(error) if retries.wait(&error).await => {}
                result => {
                    let writer = Arc::new(result?);
                    self.writer = Some(Arc::clone(&writer));
                    return Ok(writer);
                }
            }
        }
    }

    /// Makes each new session verify that `writer` is still the active writer.
    pub fn of_writer(self, writer: Option<Arc<Writer>>) -> Self {
        Connection { writer, ..self }
    }

    /// Makes each transaction include `fence_statement`, and commit only if that statement matches
    /// a row.
    pub fn with_fence(self, fence_statement: Option<String>) -> Self {
        Connection { fence_statement, ..self }
    }

    /// Whether the pinned server is part of a cluster in which other servers write the same data.
    pub fn has_peers(&self) -> bool {
        self.required_server.as_ref().is_some_and(|server| server.has_peers())
    }

    /// See [`MySqlDestination::ddl_time_zone`].
    pub fn ddl_time_zone(&self) -> Option<&str> {
        self.destination.ddl_time_zone.as_deref()
    }

    /// Tells the observer that a change was skipped.
    pub fn report_not_applied(&self, change: NotApplied) {
        if let Some(observer) = &self.observer {
            observer.change_skipped(change);
        }
    }

    /// Writes rows in their own transaction. Retries while the server is busy or down, so the
    /// statement may take effect twice.
    ///
    /// In a cluster, a lost session may be on a server where it cannot be killed. The COMMIT is
    /// therefore sent only after the statement's response has arrived. A delayed statement then
    /// never commits, and a delayed COMMIT conflicts on its fence row.
    pub async fn execute_rows(&mut self, sql: &Arc<String>) -> sqlx::Result<u64> {
        let mut retries = Retries::default();
        loop {
            let result = if self.update_mark_statement.is_some() || self.has_peers() {
                let result = self.execute_and_commit(sql).await;
                if result.is_err() {
                    self.rollback().await;
                }
                result
            } else {
                self.execute_in_transaction(sql).await
            };
            match result {
                Err(error) if retries.wait(&error).await => {}
                result => return result,
            }
        }
    }

    /// Runs a statement that writes rows, once and within the read timeout. Returns the number of
    /// matched rows.
    pub async fn execute_in_transaction(&mut self, sql: &Arc<String>) -> sqlx::Result<u64> {
        self.execute_row_statement(sql, TimeLimit::ReadTimeout).await
    }

    /// Like [`Connection::execute_in_transaction`], but without a timeout, for full table scans.
    pub async fn execute_without_timeout(&mut self, sql: &Arc<String>) -> sqlx::Result<u64> {
        self.execute_row_statement(sql, TimeLimit::None).await
    }

    async fn execute_row_statement(
        &mut self,
        sql: &Arc<String>,
        limit: TimeLimit,
    ) -> sqlx::Result<u64> {
        match self.execute_within(sql, limit).await {
            Err(error) if is_refused_value(&error) && !self.destination.is_strict() => {
                self.run_without_strict_mode(sql, limit).await
            }
            result => result,
        }
    }

    /// Runs a DDL once, without a timeout. By default, the server may coerce values that do not fit
    /// a new column type, because TiDB has done the same.
    pub async fn execute_ddl(&mut self, sql: &str) -> sqlx::Result<u64> {
        if let Some(for_invoker) = views::for_invoker(sql) {
            return self.create_view(sql, &for_invoker).await;
        }
        let sql = Arc::new(sql.to_owned());
        if self.destination.is_strict() {
            return self.execute_within(&sql, TimeLimit::None).await;
        }
        let result = self.run_without_strict_mode(&sql, TimeLimit::None).await;
        self.changed_values.clear();
        result
    }

    pub(crate) async fn execute_within(
        &mut self,
        sql: &Arc<String>,
        limit: TimeLimit,
    ) -> sqlx::Result<u64> {
        match limit {
            TimeLimit::ReadTimeout => self.execute_observed(StatementKind::WriteRows, sql).await,
            TimeLimit::None => self.execute_long(sql).await,
        }
    }

    /// Whether, since the last call, a lost session could not be killed. Its DDL may still reach
    /// the server.
    pub fn take_stray_session(&mut self) -> bool {
        std::mem::take(&mut self.has_stray_session)
    }

    pub(crate) fn is_open(&self) -> bool {
        self.session.is_some()
    }

    /// Runs a statement that writes rows: in the open transaction, or in its own one.
    pub async fn execute_single_row(
        &mut self,
        sql: &Arc<String>,
        in_transaction: bool,
    ) -> sqlx::Result<u64> {
        if in_transaction {
            self.execute_in_transaction(sql).await
        } else {
            self.execute_rows(sql).await
        }
    }

    async fn execute_observed(
        &mut self,
        kind: StatementKind,
        sql: &Arc<String>,
    ) -> sqlx::Result<u64> {
        let started = Instant::now();
        let result = self.execute_with_timeout(sql).await;
        if let Some(observer) = &self.observer {
            observer.statement_finished(kind, started.elapsed());
        }
        result
    }

    async fn execute_with_timeout(&mut self, sql: &Arc<String>) -> sqlx::Result<u64> {
        let limit = self.destination.read_timeout;
        if limit.is_none() {
            return self.execute_long(sql).await;
        }
        let result = match self.session().await {
            Ok(session) => {
                let query = sqlx::raw_sql(AssertSqlSafe(Arc::clone(sql)));
                with_timeout(limit, query.execute(session)).await.map(|d| d.rows_affected())
            }
            Err(error) => Err(error),
        };
        self.drop_session_if_lost(result)
    }

    /// Returns the open session, or tries once to open one.
    pub(crate) async fn session(&mut self) -> sqlx::Result<&mut MySqlConnection> {
        if self.session.is_none() {
            if self.must_keep_session {
                return Err(sqlx::Error::Io(std::io::ErrorKind::NotConnected.into()));
            }
            let (mut session, id) = opening::open(&self.destination).await?;
            // The previous session may still be running a statement.
            if let Some(previous) = &self.last_session_id {
                self.has_stray_session |= !previous.end(&mut session, &id).await;
            }
            if let Some(server) = &self.required_server {
                server.check(&mut session).await?;
            }
            if let Some(writer) = &self.writer {
                writer.admit(&mut session).await?;
            }
            self.session = Some(session);
            self.last_session_id = Some(id);
        }
        match self.session.as_mut() {
            Some(session) => Ok(session),
            None => Err(sqlx::Error::WorkerCrashed),
        }
    }

    /// Runs a statement once, within the read timeout. Returns the number of matched rows.
    pub async fn execute_once(&mut self, sql: &str) -> sqlx::Result<u64> {
        self.execute_with_timeout(&Arc::new(sql.to_owned())).await
    }

    /// Runs a statement. Retries while the server is busy or unavailable, so it may take effect
    /// twice.
    pub async fn execute(&mut self, sql: &str) -> sqlx::Result<u64> {
        let sql = Arc::new(sql.to_owned());
        let mut retries = Retries::default();
        loop {
            match self.execute_with_timeout(&sql).await {
                Err(error) if retries.wait(&error).await => {}
                result => return result,
            }
        }
    }

    /// Runs a query once, within the read timeout.
    pub async fn fetch_once(&mut self, sql: &str) -> sqlx::Result<Vec<MySqlRow>> {
        let limit = self.destination.read_timeout;
        if limit.is_none() {
            return self.fetch_long(sql).await;
        }
        let result = match self.session().await {
            Ok(session) => {
                let query = sqlx::raw_sql(AssertSqlSafe(sql.to_owned()));
                with_timeout(limit, query.fetch_all(session)).await
            }
            Err(error) => Err(error),
        };
        self.drop_session_if_lost(result)
    }

    /// Like [`Connection::fetch`], for a query of [`definitions`](crate::definitions). Bytes that
    /// are not valid text become U+FFFD.
    pub async fn read<T>(&mut self, query: Query<T>) -> sqlx::Result<T> {
        let rows = self.fetch(query.sql()).await?;
        query.parse_lossy(&rows)
    }

    /// Runs a query. Retries while the server is busy or unavailable.
    pub async fn fetch(&mut self, sql: &str) -> sqlx::Result<Vec<MySqlRow>> {
        let mut retries = Retries::default();
        loop {
            match self.fetch_once(sql).await {
                Err(error) if retries.wait(&error).await => {}
                result => return result,
            }
        }
    }

    /// Kills the statements that begin with `comment`, such as the statements of an earlier run,
    /// which could take effect after new ones. An account needs no privilege to kill its own
    /// sessions.
    pub async fn kill_old_statements(&mut self, comment: &str) -> sqlx::Result<()> {
        let mut retries = Retries::default();
        loop {
            let result =
                async { process_list::end_statements(self.session().await?, comment).await }.await;
            match self.drop_session_if_lost(result) {
                Err(error) if retries.wait(&error).await => {}
                result => return result,
            }
        }
    }

    /// Opens the connection. An error names the server.
    pub async fn open(&mut self) -> Result<(), Error> {
        match self.session().await {
            Ok(_) => Ok(()),
            Err(source) => {
                Err(Error::Connect { destination: self.destination.to_string(), source })
            }
        }
    }

    fn drop_session_if_lost<T>(&mut self, result: sqlx::Result<T>) -> sqlx::Result<T> {
        if let Err(error) = &result
            && matches!(classify(error), ErrorClass::ConnectionLost | ErrorClass::Reconnect)
        {
            self.session = None;
        }
        result
    }

    /// Drops the session, even in the middle of a statement. The next statement opens a new
    /// session, and kills the old one on the server.
    pub(crate) fn abandon_session(&mut self) {
        self.must_keep_session = false;
        self.session = None;
    }

    /// Sets the time zone in which the server converts TIMESTAMPs, until
    /// [`Connection::close_session`].
    pub async fn set_time_zone(&mut self, zone: &Zone) -> sqlx::Result<u64> {
        self.execute_once(&format!("SET SESSION time_zone = {}", literal::text(zone.name()))).await
    }

    /// Adds SQL modes, until [`Connection::close_session`].
    pub async fn add_sql_modes(&mut self, modes: &[&str]) -> sqlx::Result<u64> {
        self.execute_once(&format!(
            "SET SESSION sql_mode = CONCAT(@@SESSION.sql_mode, ',{}')",
            modes.join(",")
        ))
        .await
    }

    /// Closes the session. The next statement opens a new one with the default settings.
    pub async fn close_session(&mut self) {
        self.last_session_id = None;
        if let Some(session) = self.session.take() {
            // An error does no harm, because no transaction is open.
            let _ = session.close().await;
        }
    }

    /// Closes the connection.
    pub async fn close(self) {
        if let Some(session) = self.session {
            // An error does no harm, because no transaction is open.
            let _ = session.close().await;
        }
    }
}

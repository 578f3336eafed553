//! A downstream connection for queries, and for statements that are not part of the replication
//! stream.

mod fenced;
mod foreign_keys;

use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::Table;
use sqlx::mysql::{MySqlConnection, MySqlRow};
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection, SqliteRow};
use sqlx::{AssertSqlSafe, ConnectOptions, Connection as _, Row as _};

use crate::connection::{Connection, Retries, TimeLimit};
use crate::definitions::{self, Query};
use crate::error::Error;
use crate::error_class::{
    ALREADY_DONE, ErrorClass, MISSING_OBJECT, MULTIPLE_PRIMARY_KEYS, classify, server_code,
};
use crate::names::{backtick, mysql_table, sqlite_table, sqlite_table_name};
use crate::watchdog::Watchdog;
use crate::{DbKind, Destination, VERSION, describe, literal};

/// Error codes for a syntax error, an unknown statement or an unknown option.
const UNSUPPORTED_STATEMENT: [u32; 4] = [1064, 1235, 1289, 1478];

/// A connection with the same session settings as a sink's connections (UTC, utf8mb4, no foreign
/// key checks). If a statement fails, the error contains it.
#[derive(Debug)]
pub struct Session {
    backend: Backend,
    kind: DbKind,
    pub(crate) has_warned_of_locks: bool,
}

#[derive(Debug)]
enum Backend {
    MySql(Box<Connection>),
    Sqlite(Box<SqliteConnection>),
}

/// Error codes for a table without partitions, or without the named one.
const MISSING_PARTITION: [u32; 4] = [1505, 1507, 1735, 1747];

/// The result of [`Session::execute_ddl`]. All variants except `Done` have the server's message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StatementOutcome {
    /// The statement ran.
    Done,
    /// The statement had no effect, because it had already been applied.
    AlreadyDone(String),
    /// The server does not support the statement.
    Unsupported(String),
    /// The statement adds a primary key to a table that has one.
    HasPrimaryKey(String),
    /// The table does not have the partition that the statement names.
    NoPartition(String),
}

impl Session {
    /// Connects.
    ///
    /// # Errors
    /// If the downstream cannot be opened.
    pub async fn open(destination: &Destination) -> Result<Self, Error> {
        match destination {
            Destination::MySql(server) => {
                let mut connection = Connection::new(server);
                connection.open().await?;
                let backend = Backend::MySql(Box::new(connection));
                let mut session =
                    Session { backend, kind: DbKind::MySql, has_warned_of_locks: false };
                let version = session.fetch_texts(&format!("SELECT {VERSION}")).await?;
                let version =
                    version.first().and_then(|r| r.first().cloned().flatten()).unwrap_or_default();
                session.kind = DbKind::of_version(&version);
                Ok(session)
            }
            Destination::Sqlite(path) => {
                let settings = SqliteConnectOptions::new()
                    .filename(path)
                    .create_if_missing(true)
                    .foreign_keys(false)
                    .busy_timeout(Duration::from_secs(30))
                    .disable_statement_logging();
                let connect_error =
                    |source| Error::Connect { destination: path.display().to_string(), source };
                let backend =
                    Backend::Sqlite(Box::new(settings.connect().await.map_err(connect_error)?));
                Ok(Session { backend, kind: DbKind::Sqlite, has_warned_of_locks: false })
            }
        }
    }

    /// Like [`Session::open`], but waits while the server is unavailable.
    pub async fn open_with_retry(destination: &Destination) -> Result<Self, Error> {
        let mut retries = Retries::default();
        loop {
            match Session::open(destination).await {
                Err(Error::Connect { source, .. }) if retries.wait(&source).await => {}
                opened => return opened,
            }
        }
    }

    /// The database system.
    pub fn kind(&self) -> DbKind {
        self.kind
    }

    /// The connection to a SQLite file, for statements with bound values. `None` for a server.
    pub fn sqlite_connection(&mut self) -> Option<&mut SqliteConnection> {
        match &mut self.backend {
            Backend::Sqlite(connection) => Some(connection),
            Backend::MySql(_) => None,
        }
    }

    /// The open connection to a server, for streaming rows. `None` for SQLite, or if it is lost.
    pub fn server_connection(&mut self) -> Option<(&mut MySqlConnection, Watchdog<'_>)> {
        match &mut self.backend {
            Backend::MySql(connection) => connection.open_session(),
            Backend::Sqlite(_) => None,
        }
    }

    /// Whether the downstream has sequences.
    pub fn has_sequences(&self) -> bool {
        self.kind.has_sequences()
    }

    /// Whether the downstream is a SQLite file.
    pub fn is_sqlite(&self) -> bool {
        matches!(self.backend, Backend::Sqlite(_))
    }

    /// Whether the downstream is TiDB.
    pub fn is_tidb(&self) -> bool {
        self.kind == DbKind::TiDb
    }

    /// Returns the quoted name of a table, with its database.
    pub fn quoted_table_name(&self, schema: &str, table: &str) -> String {
        if self.is_sqlite() { sqlite_table(schema, table) } else { mysql_table(schema, table) }
    }

    /// Returns a string as a literal in this database's dialect.
    pub fn text_literal(&self, text: &str) -> String {
        if self.is_sqlite() { literal::sqlite_text(text) } else { literal::text(text) }
    }

    /// Runs a statement once. Returns the number of changed rows. There is no timeout while the
    /// server reports that the statement is running. A silently broken connection is detected by a
    /// periodic check, by default once a minute.
    pub async fn execute(&mut self, sql: &str) -> Result<u64, Error> {
        let changed_rows = match &mut self.backend {
            Backend::MySql(connection) => {
                connection.execute_within(&Arc::new(sql.to_owned()), TimeLimit::None).await
            }
            Backend::Sqlite(connection) => {
                let query = sqlx::raw_sql(AssertSqlSafe(sql.to_owned()));
                query.execute(&mut **connection).await.map(|d| d.rows_affected())
            }
        };
        changed_rows.map_err(Error::in_statement(sql))
    }

    /// Like [`Session::execute`] for each statement, in one round trip. Appends their row counts to
    /// `counts`, and stops at the first statement that fails.
    pub async fn execute_each(
        &mut self,
        statements: &[&str],
        counts: &mut Vec<u64>,
    ) -> Result<(), Error> {
        let Backend::MySql(connection) = &mut self.backend else {
            for sql in statements {
                counts.push(self.execute(sql).await?);
            }
            return Ok(());
        };
        let earlier = counts.len();
        let result = connection.execute_each(statements.join(";"), None, counts).await;
        let failed = statements.get(counts.len() - earlier).copied().unwrap_or_default();
        result.map_err(Error::in_statement(failed))
    }

    /// Like [`Session::execute`], but the server may coerce a value that it cannot store, so the
    /// caller must read the rows back.
    pub async fn execute_without_strict_mode(&mut self, sql: &str) -> Result<u64, Error> {
        let Backend::MySql(connection) = &mut self.backend else {
            return self.execute(sql).await;
        };
        connection.run_unchecked(&Arc::new(sql.to_owned())).await.map_err(Error::in_statement(sql))
    }

    /// Like [`Session::execute`], but retries while the server is busy or unavailable, so the
    /// statement may take effect twice.
    pub async fn execute_with_retry(&mut self, sql: &str) -> Result<u64, Error> {
        match &mut self.backend {
            Backend::MySql(connection) => {
                connection.execute(sql).await.map_err(Error::in_statement(sql))
            }
            Backend::Sqlite(_) => self.execute(sql).await,
        }
    }

    /// Runs a statement that writes rows of a table, without retries. As for a sink, the server may
    /// coerce a value that it cannot store. Returns the server's warning in that case.
    pub async fn write_rows(
        &mut self,
        schema: &str,
        table: &str,
        sql: String,
    ) -> Result<Option<String>, Error> {
        let Backend::MySql(connection) = &mut self.backend else {
            return self.execute(&sql).await.map(|_| None);
        };
        let sql = Arc::new(sql);
        connection.execute_without_timeout(&sql).await.map_err(Error::in_statement(&sql))?;
        Ok(connection.take_changed_value(schema, table).await)
    }

    /// Creates a database, unless it exists. Does nothing for SQLite.
    pub async fn create_database(&mut self, name: &str) -> Result<(), Error> {
        // Ask first: the account may lack the CREATE privilege, which even `IF NOT EXISTS` needs.
        let count = format!(
            "SELECT COUNT(*) FROM information_schema.schemata WHERE schema_name = {}",
            literal::text(name)
        );
        if !self.is_sqlite() && self.fetch_number(&count).await? == 0 {
            let create =
                format!("CREATE DATABASE IF NOT EXISTS {} CHARACTER SET utf8mb4", backtick(name));
            self.execute_with_retry(&create).await?;
        }
        Ok(())
    }

    /// Whether a table has a row.
    pub async fn has_rows(&mut self, schema: &str, table: &str) -> Result<bool, Error> {
        let sql = format!("SELECT 1 FROM {} LIMIT 1", self.quoted_table_name(schema, table));
        Ok(!self.fetch_texts(&sql).await?.is_empty())
    }

    /// Runs a query. Returns its rows, with all values as text. `None` is NULL.
    pub async fn fetch_texts(&mut self, sql: &str) -> Result<Vec<Vec<Option<String>>>, Error> {
        let rows = match &mut self.backend {
            Backend::MySql(connection) => connection.fetch(sql).await.and_then(texts),
            Backend::Sqlite(connection) => {
                let query = sqlx::raw_sql(AssertSqlSafe(sql.to_owned()));
                query.fetch_all(&mut **connection).await.and_then(|rows| {
                    rows.iter()
                        .map(|row: &SqliteRow| {
                            (0..row.len()).map(|i| row.try_get_unchecked(i)).collect()
                        })
                        .collect()
                })
            }
        };
        rows.map_err(Error::in_statement(sql))
    }

    /// Like [`Session::fetch_texts`], but without a read timeout and without retries. A retry could
    /// reconnect, and so run outside the open transaction.
    pub async fn fetch_in_transaction(
        &mut self,
        sql: &str,
    ) -> Result<Vec<Vec<Option<String>>>, Error> {
        match &mut self.backend {
            Backend::MySql(connection) => {
                connection.fetch_long(sql).await.and_then(texts).map_err(Error::in_statement(sql))
            }
            Backend::Sqlite(_) => self.fetch_texts(sql).await,
        }
    }

    /// Runs a query whose result is one number.
    ///
    /// # Errors
    /// If the statement fails, or its result is not a number.
    pub async fn fetch_number(&mut self, sql: &str) -> Result<u64, Error> {
        let rows = self.fetch_texts(sql).await?;
        let text = rows.first().and_then(|row| row.first().cloned().flatten());
        let number = text.and_then(|text| text.parse().ok());
        number.ok_or_else(|| Error::in_statement(sql)(sqlx::Error::RowNotFound))
    }

    /// Runs a DDL. Unqualified names belong to `database`. `unsure`: the DDL may have run before.
    ///
    /// # Errors
    /// If the statement fails for a reason that is not in [`StatementOutcome`], or the server is
    /// down for minutes.
    pub async fn execute_ddl(
        &mut self,
        database: Option<&str>,
        sql: &str,
        mut unsure: bool,
    ) -> Result<StatementOutcome, Error> {
        let mut retries = Retries::default();
        loop {
            let result = match &mut self.backend {
                Backend::Sqlite(_) => {
                    return self.execute(sql).await.map(|_| StatementOutcome::Done);
                }
                Backend::MySql(connection) => {
                    let mut result = Ok(0);
                    if let Some(database) = database {
                        result = connection.execute(&format!("USE {}", backtick(database))).await;
                    }
                    if result.is_ok() {
                        result = connection.execute_ddl(sql).await;
                    }
                    result
                }
            };
            let Err(error) = result else { return Ok(StatementOutcome::Done) };
            let code = server_code(&error);
            let code_in = |codes: &[u32]| code.is_some_and(|c| codes.contains(&c));
            if code == Some(MULTIPLE_PRIMARY_KEYS) {
                return Ok(StatementOutcome::HasPrimaryKey(error.to_string()));
            }
            if code_in(&MISSING_PARTITION) {
                return Ok(StatementOutcome::NoPartition(error.to_string()));
            }
            if code_in(&ALREADY_DONE) || (unsure && code_in(&MISSING_OBJECT)) {
                return Ok(StatementOutcome::AlreadyDone(error.to_string()));
            }
            if code_in(&UNSUPPORTED_STATEMENT) {
                return Ok(StatementOutcome::Unsupported(error.to_string()));
            }
            unsure |= classify(&error) == ErrorClass::ConnectionLost;
            if !retries.wait(&error).await {
                return Err(Error::in_statement(sql)(error));
            }
        }
    }

    /// Runs a query of [`definitions`].
    pub async fn read<T>(&mut self, query: Query<T>) -> Result<T, Error> {
        let mut rows = self.fetch_texts(query.sql()).await?;
        if let Some(wanted) = &query.keys
            && self.is_tidb()
        {
            rows = self.correct_keys(&rows, wanted).await?;
        }
        Ok(query.parse(rows))
    }

    /// Reads a table's columns and indexes. `None`: there is no such table. Not for SQLite.
    pub async fn describe(&mut self, schema: &str, table: &str) -> Result<Option<Table>, Error> {
        let columns = self.read(definitions::columns(schema, table)).await?;
        let indexes = self.read(definitions::index_parts(schema, table)).await?;
        Ok(describe::table_definition(table, columns, indexes))
    }

    /// Returns the databases that contain this table, excluding system databases and TiDB Binlog's
    /// own. Not for SQLite.
    pub async fn databases_with_table(&mut self, table: &str) -> Result<Vec<String>, Error> {
        let sql = format!(
            "SELECT table_schema FROM information_schema.tables WHERE table_name = {} AND \
             table_type = 'BASE TABLE' AND table_schema NOT IN ('mysql', 'sys') AND table_schema \
             NOT LIKE 'tidb\\_binlog%' ORDER BY table_schema",
            literal::text(table)
        );
        Ok(self.fetch_texts(&sql).await?.into_iter().flatten().flatten().collect())
    }

    /// Returns the names of the tables in a database, without the views.
    pub async fn table_names(&mut self, schema: &str) -> Result<Vec<String>, Error> {
        let sql = if self.is_sqlite() {
            let prefix = literal::sqlite_text(&sqlite_table_name(schema, ""));
            format!(
                "SELECT substr(name, length({prefix}) + 1) FROM sqlite_master \
                 WHERE type = 'table' AND instr(name, {prefix}) = 1"
            )
        } else {
            format!(
                "SELECT table_name FROM information_schema.tables \
                 WHERE table_schema = {} AND table_type <> 'VIEW'",
                literal::text(schema)
            )
        };
        Ok(self.fetch_texts(&sql).await?.into_iter().flatten().flatten().collect())
    }

    /// Whether the downstream has a table or view of this name.
    pub async fn has_table(&mut self, schema: &str, table: &str) -> Result<bool, Error> {
        if !self.is_sqlite() {
            return self.read(definitions::has_table(schema, table)).await;
        }
        let name = literal::sqlite_text(&sqlite_table_name(schema, table));
        let sql = format!(
            "SELECT COUNT(*) FROM sqlite_master WHERE type IN ('table', 'view') AND name = {name}"
        );
        Ok(self.fetch_number(&sql).await? > 0)
    }

    /// Abandons any statement still running on this connection, along with its transaction. The
    /// next statement opens a new connection, and first kills the old one on the server. Does
    /// nothing for SQLite.
    pub fn abandon_statement(&mut self) {
        if let Backend::MySql(connection) = &mut self.backend {
            connection.abandon_session();
        }
    }

    /// Closes the connection.
    pub async fn close(self) {
        match self.backend {
            Backend::MySql(connection) => connection.close().await,
            // An error does no harm, because no transaction is open.
            Backend::Sqlite(connection) => drop(connection.close().await),
        }
    }
}

fn texts(rows: Vec<MySqlRow>) -> sqlx::Result<Vec<Vec<Option<String>>>> {
    rows.iter().map(|row| (0..row.len()).map(|i| row.try_get_unchecked(i)).collect()).collect()
}

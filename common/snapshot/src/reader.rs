//! Reads a consistent snapshot of a server's tables. Never writes.
//!
//! [`SnapshotReader`] runs only queries. In addition, the server rejects writes in its session.

mod schema;
#[cfg(test)]
mod tests;

use binlog_catalog::{Row, TableRef};
use binlog_sink::{RowPattern, row_counts};
use binlog_sql_client::error_class::server_code;
use binlog_sql_client::names::mysql_table;
use binlog_sql_client::{DbKind, MySqlDestination, SessionId, Watchdog, definitions, opening};
use binlog_types::CommitTs;
use sqlx::mysql::{MySqlConnection, MySqlRow};
use sqlx::{AssertSqlSafe, Connection as _, Row as _};

use crate::error::Error;
use crate::text_rows::TextRows;

/// The session's `wait_timeout` and `net_write_timeout`. Set to the server's maximum, because this
/// program may be busy with other work between reads.
const MAX_TIMEOUT_SECONDS: u32 = 31_536_000;
/// TiDB's error for a snapshot before its first GC. It has no code of its own.
const NO_SAFE_POINT: &str = "can not get 'tikv_gc_safe_point'";
/// ProxySQL answers a bare `SELECT CONNECTION_ID()` itself, with a number of its own: see
/// <https://github.com/sysown/proxysql/blob/v2.7.1/lib/MySQL_Session.cpp>.
pub(crate) const SESSION_ID: &str = "SELECT CAST(CONNECTION_ID() AS UNSIGNED)";

/// A connection that reads one snapshot of a server. Choose the snapshot with
/// [`SnapshotReader::read_at`] or [`SnapshotReader::read_now`]. If the connection is lost, all
/// methods fail, because a new connection would not see the same snapshot.
#[derive(Debug)]
pub struct SnapshotReader {
    connection: MySqlConnection,
    server: Box<MySqlDestination>,
    session: SessionId,
    /// The id that TiDB's session had when it last set a snapshot.
    connection_id: u64,
    kind: DbKind,
    position: Option<CommitTs>,
    is_prepared_for_pages: bool,
}

/// The size of a table, as the server estimates it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TableSize {
    /// Number of rows.
    pub rows: u64,
    /// Bytes of rows and indexes.
    pub bytes: u64,
}

impl SnapshotReader {
    /// Connects.
    ///
    /// # Errors
    /// If the server cannot be reached, or rejects the session.
    pub async fn connect(server: &MySqlDestination) -> Result<Self, Error> {
        let connected = opening::open(server).await;
        let (connection, session) = connected.map_err(|source| {
            Error::live(binlog_sql_client::Error::Connect {
                destination: server.to_string(),
                source,
            })
        })?;
        let mut reader = SnapshotReader {
            connection,
            server: Box::new(server.clone()),
            connection_id: session.number(),
            session,
            kind: DbKind::MySql,
            position: None,
            is_prepared_for_pages: false,
        };
        let version = reader.fetch(&format!("SELECT {}", binlog_sql_client::VERSION)).await?;
        reader.kind = DbKind::of_version(&first_text(version).unwrap_or_default());
        for variable in ["net_write_timeout", "wait_timeout"] {
            if let Err(error) =
                reader.run(&format!("SET SESSION {variable} = {MAX_TIMEOUT_SECONDS}")).await
            {
                tracing::debug!(%error, "the server does not accept another {variable}");
            }
        }
        if !reader.is_tidb() {
            reader
                .run("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY")
                .await?;
        }
        Ok(reader)
    }

    /// Connects to TiDB, and pins all reads to `position`.
    ///
    /// # Errors
    /// As [`SnapshotReader::connect`], and if GC has passed `position`.
    pub async fn connect_at(server: &MySqlDestination, position: CommitTs) -> Result<Self, Error> {
        let mut reader = Self::connect(server).await?;
        if !reader.read_at(position).await? {
            return Err(Error::SnapshotCollected { time: binlog_types::local_time(position.ts()) });
        }
        Ok(reader)
    }

    /// The database system.
    pub fn kind(&self) -> DbKind {
        self.kind
    }

    /// Whether the server is TiDB.
    pub fn is_tidb(&self) -> bool {
        self.kind == DbKind::TiDb
    }

    /// Returns the commit_ts up to which the snapshot has all transactions. `None`: the server is
    /// not TiDB.
    pub fn position(&self) -> Option<CommitTs> {
        self.position
    }

    /// Pins all later reads to the snapshot at `position`. Returns false if GC has passed
    /// `position`, or if the server is not TiDB.
    ///
    /// # Errors
    /// If the server rejects the position, for example because it is in the future.
    pub async fn read_at(&mut self, position: CommitTs) -> Result<bool, Error> {
        if !self.is_tidb() {
            return Ok(false);
        }
        // From now on, TiDB refuses statements that write.
        match self.set_snapshot(position).await {
            Ok(()) => {
                self.position = Some(position);
                Ok(true)
            }
            Err(error) if error.is_too_old() => Ok(false),
            Err(Error::Live(source)) if source.to_string().contains(NO_SAFE_POINT) => {
                Err(Error::NoSafePoint { server: self.server.to_string(), source })
            }
            Err(error) => Err(error),
        }
    }

    /// Sets the snapshot again if a proxy has moved the session, because that may have been after it.
    async fn set_snapshot(&mut self, position: CommitTs) -> Result<(), Error> {
        let set = format!("SET SESSION tidb_snapshot = '{position}'");
        self.run(&set).await?;
        let row = self.query(SESSION_ID.to_owned(), None).collect().await?.pop();
        let id = row.ok_or(sqlx::Error::RowNotFound).and_then(|row| row.try_get_unchecked(0));
        let id = id.map_err(with_statement(SESSION_ID))?;
        if id != self.connection_id {
            self.run(&set).await?;
            self.connection_id = id;
        }
        Ok(())
    }

    /// Pins all later reads to a snapshot of the current state.
    ///
    /// # Errors
    /// If a statement fails.
    pub async fn read_now(&mut self) -> Result<(), Error> {
        if self.position.is_some() {
            self.release().await?;
        }
        self.run("START TRANSACTION WITH CONSISTENT SNAPSHOT").await?;
        if !self.is_tidb() {
            return Ok(());
        }
        // Switch to `tidb_snapshot`, because TiDB limits a transaction to an hour, but has no such
        // limit for a snapshot session.
        const PRESENT_TS: &str = "SELECT CAST(@@tidb_current_ts AS UNSIGNED)";
        let present = first_text(self.fetch(PRESENT_TS).await?).and_then(|text| text.parse().ok());
        self.run("ROLLBACK").await?;
        match present {
            Some(present) if self.read_at(CommitTs::new(present)).await? => Ok(()),
            _ => Err(with_statement(PRESENT_TS)(sqlx::Error::RowNotFound)),
        }
    }

    /// Ends the snapshot, and releases its locks. Choose another one before the next read.
    ///
    /// # Errors
    /// If a statement fails.
    pub async fn release(&mut self) -> Result<(), Error> {
        self.position = None;
        self.run(if self.is_tidb() { "SET SESSION tidb_snapshot = ''" } else { "ROLLBACK" }).await
    }

    /// Makes TiDB ask one region after the other, and each of them once. Otherwise, it would read
    /// the rows of a LIMIT from many regions at once, and return the rows that come first.
    pub(crate) async fn prepare_for_pages(&mut self) -> Result<(), Error> {
        if self.is_tidb() && !self.is_prepared_for_pages {
            self.set_if_known("tidb_distsql_scan_concurrency = 1").await?;
            self.set_if_known("tidb_enable_paging = 0").await?;
            self.is_prepared_for_pages = true;
        }
        Ok(())
    }

    /// Lets TiDB ask many regions at once again, for a query about a whole table.
    pub(crate) async fn prepare_for_scan(&mut self) -> Result<(), Error> {
        if std::mem::take(&mut self.is_prepared_for_pages) {
            self.set_if_known("tidb_distsql_scan_concurrency = DEFAULT").await?;
        }
        Ok(())
    }

    /// Applies `name = value` to the session, unless the server has no such variable.
    ///
    /// # Errors
    /// If the server rejects the value.
    pub async fn set_if_known(&mut self, setting: &str) -> Result<(), Error> {
        const UNKNOWN_VARIABLE: u32 = 1193;
        match self.run(&format!("SET SESSION {setting}")).await {
            Err(error) if error.cause().and_then(server_code) == Some(UNKNOWN_VARIABLE) => Ok(()),
            result => result,
        }
    }

    /// Returns the JSON of the DDL jobs that TiDB was running at the snapshot timestamp.
    ///
    /// # Errors
    /// Before TiDB 6.2, and if the account may not read `mysql.tidb_ddl_job`.
    pub async fn running_ddl_jobs(&mut self) -> Result<Vec<String>, Error> {
        Ok(self
            .fetch("SELECT job_meta FROM mysql.tidb_ddl_job")
            .await?
            .into_iter()
            .flatten()
            .flatten()
            .collect())
    }

    /// Counts the rows of `table` that equal one of `rows`, byte for byte. Skips columns without a
    /// value in `rows`.
    ///
    /// # Errors
    /// If the table cannot be read.
    pub async fn count_equal(&mut self, table: &TableRef, rows: &[&Row]) -> Result<u64, Error> {
        let patterns: Vec<RowPattern<'_>> = rows.iter().map(|row| RowPattern::from(*row)).collect();
        let sql = row_counts::count_any_query(table, self.kind, &patterns);
        self.fetch_number(&sql).await
    }

    /// Counts the rows of `table` that have the same key as one of `rows`, byte for byte.
    ///
    /// # Errors
    /// If the table cannot be read.
    pub async fn count_by_key(&mut self, table: &TableRef, rows: &[&Row]) -> Result<u64, Error> {
        let keys = row_counts::only_keys(&table.table, rows);
        self.count_equal(table, &keys.iter().collect::<Vec<_>>()).await
    }

    /// Counts the copies of each of `rows` in `table`, in a single scan.
    ///
    /// # Errors
    /// If the table cannot be read.
    pub async fn count_copies(
        &mut self,
        table: &TableRef,
        rows: &[&Row],
    ) -> Result<Vec<u64>, Error> {
        let patterns: Vec<RowPattern<'_>> = rows.iter().map(|row| RowPattern::from(*row)).collect();
        let sql = row_counts::count_copies_query(table, self.kind, &patterns);
        Ok(row_counts::copy_counts(rows.len(), self.fetch(&sql).await?))
    }

    /// Returns the addresses of the cluster's PD servers. Empty: the server is not TiDB, or does
    /// not report them.
    pub async fn pd_addresses(&mut self) -> Vec<String> {
        self.fetch_cluster_info(definitions::pd_addresses().sql()).await
    }

    /// Returns the id of the cluster. `None`: the server is not TiDB, or does not report it.
    pub async fn cluster_id(&mut self) -> Option<u64> {
        // Only newer versions of TiDB have this row.
        let sql = "SELECT VARIABLE_VALUE FROM mysql.tidb WHERE VARIABLE_NAME = 'cluster_id'";
        self.fetch_cluster_info(sql).await.first()?.parse().ok()
    }

    /// Returns the UUIDs of the cluster's running TiDB servers. Empty: the server is not TiDB, or
    /// does not report them.
    pub async fn server_ids(&mut self) -> Vec<String> {
        self.fetch_cluster_info("SELECT DDL_ID FROM information_schema.TIDB_SERVERS_INFO").await
    }

    /// Returns the first value of a sequence that no TiDB server has reserved.
    ///
    /// # Errors
    /// If there is no such sequence.
    pub async fn next_of_sequence(
        &mut self,
        schema: &str,
        name: &str,
    ) -> Result<Option<i64>, Error> {
        let rows =
            self.fetch(&format!("SHOW TABLE {} NEXT_ROW_ID", mysql_table(schema, name))).await?;
        Ok(rows.iter().find_map(|row| match row.as_slice() {
            [.., Some(next), Some(kind)] if kind == "SEQUENCE" => next.parse().ok(),
            _ => None,
        }))
    }

    /// Returns the first column of a query about TiDB's cluster. The result is empty if the server
    /// is not TiDB, or if the query fails.
    async fn fetch_cluster_info(&mut self, sql: &str) -> Vec<String> {
        if !self.is_tidb() {
            return Vec::new();
        }
        match self.fetch(sql).await {
            Ok(rows) => {
                rows.into_iter().filter_map(|row| row.into_iter().next().flatten()).collect()
            }
            Err(error) => {
                tracing::debug!(%error, "TiDB does not describe its cluster");
                Vec::new()
            }
        }
    }

    /// Returns the SQL type of each column of a query, such as `BIGINT UNSIGNED`.
    ///
    /// # Errors
    /// If the server rejects the query.
    pub async fn result_types(&mut self, sql: &str) -> Result<Vec<String>, Error> {
        use sqlx::{Column as _, Executor as _, SqlSafeStr as _, Statement as _, TypeInfo as _};
        let watchdog = Watchdog { server: &self.server, session: &self.session };
        let prepared = self.connection.prepare(AssertSqlSafe(sql).into_sql_str());
        let prepared = watchdog.wait(sql, prepared).await.map_err(with_statement(sql))?;
        watchdog
            .wait(sql, self.connection.clear_cached_statements())
            .await
            .map_err(with_statement(sql))?;
        Ok(prepared.columns().iter().map(|column| column.type_info().name().to_owned()).collect())
    }

    /// Runs a query, and streams its rows.
    pub fn stream(&mut self, statement: String) -> TextRows<'_> {
        self.query(statement, self.position.map(|_| self.connection_id))
    }

    fn query(&mut self, statement: String, expected_id: Option<u64>) -> TextRows<'_> {
        let watchdog = Watchdog { server: &self.server, session: &self.session };
        TextRows::new(&mut self.connection, watchdog, expected_id, statement)
    }

    async fn run(&mut self, sql: &str) -> Result<(), Error> {
        self.query(sql.to_owned(), None).collect().await.map(drop)
    }

    /// Runs a query with a small result. Returns all values as text.
    ///
    /// # Errors
    /// If the server rejects it.
    pub async fn fetch(&mut self, sql: &str) -> Result<Vec<Vec<Option<String>>>, Error> {
        let rows = self.stream(sql.to_owned()).collect().await?;
        let texts =
            |row: &MySqlRow| (0..row.len()).map(|index| row.try_get_unchecked(index)).collect();
        rows.iter().map(texts).collect::<sqlx::Result<_>>().map_err(with_statement(sql))
    }

    /// Runs a query whose result is one number.
    ///
    /// # Errors
    /// If the server rejects it, or the result is not a number.
    pub async fn fetch_number(&mut self, sql: &str) -> Result<u64, Error> {
        let number = first_text(self.fetch(sql).await?).and_then(|text| text.parse().ok());
        number.ok_or_else(|| with_statement(sql)(sqlx::Error::RowNotFound))
    }

    /// Closes the connection.
    pub async fn close(self) {
        // An error does no harm, because nothing was written.
        let _ = self.connection.close().await;
    }
}

fn with_statement(sql: &str) -> impl Fn(sqlx::Error) -> Error {
    move |source| Error::live(binlog_sql_client::Error::in_statement(sql)(source))
}

fn first_text(rows: Vec<Vec<Option<String>>>) -> Option<String> {
    rows.into_iter().next()?.into_iter().next()?
}

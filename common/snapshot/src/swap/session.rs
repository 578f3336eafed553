//! Reads definitions and runs DDL regardless of the server's settings, and without long lock waits.

use std::convert::Infallible;
use std::time::Duration;

use binlog_catalog::Table;
use binlog_sql_client::definitions::{self, Query};
use binlog_sql_client::error_class::server_code;
use binlog_sql_client::shown_table::ShownTable;
use binlog_sql_client::{DbKind, Destination, Error, Session};
use tokio::time::sleep;

use super::error::SwapError;
use super::names::TableName;

/// How long a DDL may wait for a reader. All other users of the table queue up behind it.
const LOCK_WAIT: Duration = Duration::from_millis(300);
const WATCH_INTERVAL: Duration = Duration::from_millis(30);
const LOCK_WAIT_TIMEOUT: u32 = 1205;
const DEADLOCK: u32 = 1213;
const INTERRUPTED: u32 = 1317;

/// A connection to the downstream for the steps of a swap.
#[derive(Debug)]
pub struct SwapSession {
    pub(super) sql: Session,
    destination: Destination,
}

/// How far a rename has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Renamed {
    Confirmed,
    /// TiDB shows the new names, but its statement still waits.
    Unconfirmed,
}

impl SwapSession {
    /// Connects.
    ///
    /// # Errors
    /// If the downstream cannot be opened.
    pub async fn open(destination: &Destination) -> Result<Self, Error> {
        let sql = Session::open(destination).await?;
        Ok(SwapSession { sql, destination: destination.clone() })
    }

    /// The database system.
    pub fn kind(&self) -> DbKind {
        self.sql.kind()
    }

    /// Closes the connection.
    pub async fn close(self) {
        self.sql.close().await;
    }

    /// Sets all that the statements depend on. A new connection or a trigger may have changed it.
    pub(super) async fn reset(&mut self) -> Result<(), Error> {
        const COMMON: &str = "SET NAMES utf8mb4, foreign_key_checks = 0, sql_mode = \
            'NO_ENGINE_SUBSTITUTION,NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES'";
        const MYSQL: &str = "sql_quote_show_create = 1, lock_wait_timeout = 1";
        let sql = match self.kind() {
            // Otherwise, views and foreign keys follow a renamed table:
            // <https://www.sqlite.org/lang_altertable.html#alter_table_rename>.
            DbKind::Sqlite => "PRAGMA legacy_alter_table = ON".to_owned(),
            DbKind::TiDb => COMMON.to_owned(),
            DbKind::MySql => format!("{COMMON}, {MYSQL}"),
            // MariaDB's DDL also takes InnoDB's locks, which the process list does not show. With a
            // limit of 0, the DDL of any other table can make a RENAME fail halfway.
            DbKind::MariaDb => format!("{COMMON}, {MYSQL}, innodb_lock_wait_timeout = 1"),
        };
        self.sql.execute(&sql).await.map(drop)
    }

    /// Runs a query. NULL becomes the empty text.
    pub(super) async fn rows(&mut self, sql: &str) -> Result<Vec<Vec<String>>, Error> {
        let rows = self.sql.fetch_texts(sql).await?.into_iter();
        Ok(rows.map(|row| row.into_iter().map(Option::unwrap_or_default).collect()).collect())
    }

    pub(super) async fn has(&mut self, table: &TableName) -> Result<bool, Error> {
        self.sql.has_table(&table.database, &table.name).await
    }

    pub(super) fn quoted(&self, table: &TableName) -> String {
        self.sql.quoted_table_name(&table.database, &table.name)
    }

    /// Runs a query of [`definitions`] about `table`.
    pub(super) async fn read<T>(
        &mut self,
        query: fn(&str, &str) -> Query<T>,
        table: &TableName,
    ) -> Result<T, Error> {
        self.sql.read(query(&table.database, &table.name)).await
    }

    /// A missing table has no columns.
    pub(super) async fn describe(&mut self, table: &TableName) -> Result<Table, Error> {
        Ok(self.sql.describe(&table.database, &table.name).await?.unwrap_or_default())
    }

    /// Returns `None` if the table is missing.
    pub(super) async fn show(
        &mut self,
        table: &TableName,
    ) -> Result<Option<ShownTable>, SwapError> {
        if !self.has(table).await? {
            return Ok(None);
        }
        self.reset().await?;
        let statement = self.read(definitions::create_table, table).await?;
        let shown = statement.as_deref().and_then(ShownTable::parse);
        let shown = shown.filter(|shown| !shown.is_temporary());
        let refusal = || format!("{table} is not a table in the downstream. Rename it there");
        shown.map(Some).ok_or_else(|| SwapError::CannotKeep(refusal()))
    }

    /// Runs a DDL once. MySQL and MariaDB give up after [`LOCK_WAIT`]. TiDB waits for as long as it
    /// takes, but blocks no rows meanwhile.
    pub(super) async fn run(&mut self, sql: &str) -> Result<(), SwapError> {
        self.run_after(&[], sql).await
    }

    /// Like [`SwapSession::run`], after statements that prepare the session.
    pub(super) async fn run_after(&mut self, setup: &[String], sql: &str) -> Result<(), SwapError> {
        self.reset().await?;
        let id = match self.kind() {
            DbKind::Sqlite | DbKind::TiDb => None,
            _ => self.rows(crate::reader::SESSION_ID).await?.concat().pop(),
        };
        for statement in setup {
            self.sql.execute(statement).await?;
        }
        let result = tokio::select! {
            result = self.sql.execute(sql) => result,
            never = limit_lock_wait(&self.destination, id, sql) => match never {},
        };
        result.map(drop).map_err(|error| match server_code(error.cause()) {
            Some(LOCK_WAIT_TIMEOUT | DEADLOCK | INTERRUPTED) => SwapError::reader(),
            _ => error.into(),
        })
    }

    /// Like [`SwapSession::run_after`], but outwaits readers. Returns the lasting error, if any.
    pub(super) async fn insist(
        &mut self,
        setup: &[String],
        sql: &str,
    ) -> Result<Option<SwapError>, SwapError> {
        let mut has_warned = false;
        loop {
            match self.run_after(setup, sql).await {
                Err(SwapError::Busy(_)) if has_warned => {}
                Err(SwapError::Busy(what)) => {
                    tracing::warn!(sql, "a swap cannot be put off any more, and waits for {what}");
                    has_warned = true;
                }
                Err(error) if error.is_retryable() => return Err(error),
                result => return Ok(result.err()),
            }
        }
    }

    /// Runs a statement that renames `from`.
    ///
    /// TiDB ignores `lock_wait_timeout`. But it publishes the new names first, and only then waits
    /// for the transactions that have used the old ones: see `onRenameTables` in
    /// <https://github.com/pingcap/tidb/blob/ad01574a71b3/ddl/table.go>.
    pub(super) async fn rename(
        &mut self,
        sql: &str,
        from: &TableName,
    ) -> Result<Renamed, SwapError> {
        if self.kind() != DbKind::TiDb {
            return self.run(sql).await.map(|()| Renamed::Confirmed);
        }
        let destination = self.destination.clone();
        let watcher = tokio::select! {
            result = self.run(sql) => return result.map(|()| Renamed::Confirmed),
            Ok(watcher) = wait_until_gone(&destination, from) => watcher,
        };
        // The job goes on without its connection. Later jobs for these tables queue up behind it.
        *self = watcher;
        Ok(Renamed::Unconfirmed)
    }
}

async fn wait_until_gone(
    destination: &Destination,
    table: &TableName,
) -> Result<SwapSession, Error> {
    sleep(LOCK_WAIT).await;
    let mut watcher = SwapSession::open(destination).await?;
    while watcher.has(table).await? {
        sleep(WATCH_INTERVAL).await;
    }
    Ok(watcher)
}

/// Interrupts the statement `sql` of the connection `id` if it waits for a lock. The server's own
/// limit counts in whole seconds, and for each lock.
async fn limit_lock_wait(destination: &Destination, id: Option<String>, sql: &str) -> Infallible {
    sleep(LOCK_WAIT).await;
    if let Some(id) = id
        && let Err(error) = interrupt_when_waiting(destination, &id, sql).await
    {
        tracing::warn!(%error, "cannot watch a DDL; it may wait a second for each lock");
    }
    std::future::pending().await
}

async fn interrupt_when_waiting(
    destination: &Destination,
    id: &str,
    sql: &str,
) -> Result<(), Error> {
    let mut watcher = SwapSession::open(destination).await?;
    let waiting = format!(
        "SELECT info FROM information_schema.processlist WHERE id = {id} \
         AND state LIKE 'Waiting for%lock'"
    );
    // Compare the statement, too: behind a proxy, the id may belong to another server's session.
    while watcher.rows(&waiting).await?.concat() != [sql] {
        sleep(WATCH_INTERVAL).await;
    }
    watcher.sql.execute(&format!("KILL QUERY {id}")).await?;
    watcher.close().await;
    Ok(())
}

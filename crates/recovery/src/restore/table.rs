//! The table in the destination that remembers the last restore: what it was, whether it is complete, and which gaps it
//! had.
//!
//! It is in a schema of its own, `tidb_binlog_reparo`, together with the checkpoint of the sink. So an interrupted
//! restore can resume.

mod row;

use std::fs::{File, TryLockError};
use std::path::Path;
use std::time::Duration;

use binlog_sink::{Destination, Session};
use binlog_types::{ClusterId, CommitTs};
use tokio::time::{Instant, sleep};

pub(crate) use self::row::{RestoreRow, Stage, without_backslashes};
use crate::error::Error;

/// The schema of everything that a restore saves in its destination.
pub(crate) const SCHEMA: &str = "tidb_binlog_reparo";
const RESTORE_TABLE: &str = "restore";
/// The sink's table with the tables in doubt.
const DOUBTS_TABLE: &str = "checkpoint_doubts";
/// The table that remembers undos with `-batch`. Restores leave it alone.
pub(crate) const UNDO_TABLE: &str = "undo";
/// The action log. Restores leave it alone, too.
pub(crate) const ACTIONS_TABLE: &str = "actions";
/// The table that remembers the databases of a drill. Restores leave it alone.
pub(crate) const DRILL_TABLE: &str = "drill";
/// The lock that a drill holds on its server.
pub(crate) const DRILL_LOCK: &str = "tidb_binlog_reparo_drill";
/// The tables that remember how much of a backup is loaded. Restores leave them alone.
pub(crate) const LOAD_TABLES: [&str; 3] = ["load", "load_files", "load_batches"];
/// Wait this long for the lock. After a restore was killed, the server releases the lock with a short delay.
pub(crate) const LOCK_TIMEOUT_SECONDS: u32 = 10;
/// The interval between attempts to lock a SQLite file.
const FILE_LOCK_INTERVAL: Duration = Duration::from_millis(100);
/// The keep-alive interval of the connection. A proxy may close an idle connection, which would release the lock.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// The session's `wait_timeout`, in seconds. We use the maximum, because this connection may be idle while the sink
/// runs a very long statement.
const WAIT_TIMEOUT: u32 = 31_536_000;

/// The table, open and locked while a restore runs.
#[derive(Debug)]
pub(crate) struct RestoreTable {
    session: Session,
    /// The quoted name of the table.
    name: String,
    last_used_at: Instant,
    _file_lock: Option<File>,
}

fn table_error(source: binlog_sink::Error) -> Error {
    Error::RestoreTable { source }
}

impl RestoreTable {
    /// Creates the table if there is none, and locks it.
    ///
    /// # Errors
    /// [`Error::RestoreInProgress`] if another restore is running into this destination.
    pub(crate) async fn open(destination: &Destination) -> Result<Self, Error> {
        let file_lock = match destination {
            Destination::Sqlite(path) => Some(lock_file(path).await?),
            _ => None,
        };
        let session = Session::open(destination).await.map_err(table_error)?;
        let name = session.quoted_table_name(SCHEMA, RESTORE_TABLE);
        let mut table = RestoreTable { session, name, last_used_at: Instant::now(), _file_lock: file_lock };
        table.create().await?;
        table.lock(LOCK_TIMEOUT_SECONDS).await?;
        Ok(table)
    }

    /// Reads the row without creating or locking anything.
    pub(crate) async fn read_unlocked(destination: &Destination) -> Result<Option<RestoreRow>, Error> {
        let Some(mut table) = Self::connect(destination).await? else { return Ok(None) };
        let row = if table.has_table(RESTORE_TABLE).await? { table.read_row().await } else { Ok(None) };
        table.close().await;
        row
    }

    /// Reads the checkpoint of the last restore of this cluster's binlogs, without creating or locking anything.
    pub(crate) async fn read_checkpoint(
        destination: &Destination,
        cluster: ClusterId,
    ) -> Result<Option<CommitTs>, Error> {
        let Some(mut restore_table) = Self::connect(destination).await? else { return Ok(None) };
        let mut position = None;
        if restore_table.has_table("checkpoint").await? {
            let table = restore_table.session.quoted_table_name(SCHEMA, "checkpoint");
            let sql = format!("SELECT checkPoint FROM {table} WHERE clusterID = '{cluster}'");
            let rows = restore_table.session.fetch_texts(&sql).await.map_err(table_error)?;
            if let Some(text) = rows.into_iter().flatten().flatten().next() {
                let checkpoint = binlog_sink::checkpoint_of_row(cluster.0, &text).map_err(table_error)?;
                position = checkpoint.map(|checkpoint| checkpoint.commit_ts);
            }
        }
        restore_table.close().await;
        Ok(position)
    }

    /// Connects to the database. `None` if it is a SQLite file that does not exist yet.
    async fn connect(destination: &Destination) -> Result<Option<Self>, Error> {
        if let Destination::Sqlite(path) = destination
            && !path.exists()
        {
            return Ok(None);
        }
        let session = Session::open(destination).await.map_err(table_error)?;
        let name = session.quoted_table_name(SCHEMA, RESTORE_TABLE);
        Ok(Some(RestoreTable { session, name, last_used_at: Instant::now(), _file_lock: None }))
    }

    async fn has_table(&mut self, table: &str) -> Result<bool, Error> {
        let sql = if self.session.is_sqlite() {
            format!("SELECT COUNT(*) FROM sqlite_master WHERE type = 'table' AND name = '{SCHEMA}.{table}'")
        } else {
            format!(
                "SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = '{SCHEMA}' AND table_name = '{table}'"
            )
        };
        self.session.fetch_number(&sql).await.map(|found| found > 0).map_err(table_error)
    }

    async fn create(&mut self) -> Result<(), Error> {
        // The row contains names of tables, which may have any characters.
        let charset = if self.session.is_sqlite() { "" } else { " CHARACTER SET utf8mb4" };
        if !self.session.is_sqlite() {
            self.execute(&format!("CREATE DATABASE IF NOT EXISTS `{SCHEMA}`{charset}")).await?;
        }
        let sql = format!(
            "CREATE TABLE IF NOT EXISTS {} (id INT PRIMARY KEY, identity MEDIUMTEXT NOT NULL, finished INT NOT NULL, through_ts BIGINT NOT NULL, \
             after_ts BIGINT, first_ts BIGINT, holes MEDIUMTEXT){charset}",
            self.name
        );
        self.execute(&sql).await?;
        // A table created by an older reparo lacks these columns.
        for (column, ty) in [("after_ts", "BIGINT"), ("first_ts", "BIGINT"), ("holes", "MEDIUMTEXT")] {
            if self.session.fetch_texts(&format!("SELECT COUNT({column}) FROM {}", self.name)).await.is_err()
            {
                self.execute(&format!("ALTER TABLE {} ADD COLUMN {column} {ty}", self.name)).await?;
            }
        }
        Ok(())
    }

    /// Locks the server against other restores and undos, if this connection does not have the lock yet. [`lock_file`]
    /// does this for SQLite files.
    async fn lock(&mut self, timeout_seconds: u32) -> Result<(), Error> {
        self.last_used_at = Instant::now();
        if self.session.is_sqlite() { Ok(()) } else { lock_server(&mut self.session, timeout_seconds).await }
    }

    /// Keeps the connection open while the sink uses other connections, and takes the lock again if it was lost. Call
    /// this often.
    ///
    /// # Errors
    /// [`Error::RestoreInProgress`] if another restore has taken the lock since.
    pub(crate) async fn keep_lock(&mut self) -> Result<(), Error> {
        if self.last_used_at.elapsed() < KEEP_ALIVE_INTERVAL { Ok(()) } else { self.renew_lock().await }
    }

    /// Takes the lock again. An outage is no error here, because the statements that write wait for the server.
    async fn renew_lock(&mut self) -> Result<(), Error> {
        match self.lock(0).await {
            Err(Error::RestoreTable { source }) if source.is_retryable() => Ok(()),
            result => result,
        }
    }

    async fn execute(&mut self, sql: &str) -> Result<(), Error> {
        self.session.execute(sql).await.map(drop).map_err(table_error)
    }

    pub(crate) async fn read_row(&mut self) -> Result<Option<RestoreRow>, Error> {
        let sql = format!("SELECT * FROM {} WHERE id = 1", self.name);
        let rows = self.session.fetch_texts(&sql).await.map_err(table_error)?;
        rows.first().map(|row| RestoreRow::from_row(row)).transpose()
    }

    /// Deletes everything that earlier restores saved, even if it is unreadable.
    pub(crate) async fn delete_all(&mut self) -> Result<(), Error> {
        self.drop_tables(&[]).await?;
        self.create().await
    }

    /// Records the start of a new restore, and deletes the progress of earlier ones. Writes the row first, so that
    /// `-continue` still finds the start after a crash between the two steps.
    pub(crate) async fn save_start(&mut self, row: &mut RestoreRow, keeps_doubts: bool) -> Result<(), Error> {
        self.forget_killed_drill().await?;
        row.stage = Stage::Requested;
        self.write_row(row).await?;
        self.drop_tables(if keeps_doubts { &[RESTORE_TABLE, DOUBTS_TABLE] } else { &[RESTORE_TABLE] })
            .await?;
        row.stage = Stage::Started;
        self.write_row(row).await
    }

    /// Drops the list of databases that a killed drill has left. The next drill would otherwise take the progress and
    /// the databases of this restore for that drill's, and delete them.
    pub(crate) async fn forget_killed_drill(&mut self) -> Result<(), Error> {
        let session = &mut self.session;
        if session.is_sqlite() || !session.has_table(SCHEMA, DRILL_TABLE).await.map_err(table_error)? {
            return Ok(());
        }
        if !session.lock(DRILL_LOCK, 0, WAIT_TIMEOUT).await.map_err(table_error)? {
            // This restore is the drill's own.
            return Ok(());
        }
        let table = session.quoted_table_name(SCHEMA, DRILL_TABLE);
        let names = session.fetch_texts(&format!("SELECT name FROM {table}")).await.map_err(table_error)?;
        let names: Vec<String> = names.into_iter().flatten().flatten().collect();
        tracing::warn!(
            "a killed drill may have left these databases, and no drill will drop them: {}",
            names.join(", ")
        );
        self.execute(&format!("DROP TABLE {table}")).await?;
        self.execute(&format!("DO RELEASE_LOCK('{DRILL_LOCK}')")).await
    }

    /// Drops the sink's tables. Also drops the restore table, unless it is `kept`.
    async fn drop_tables(&mut self, kept: &[&str]) -> Result<(), Error> {
        let sql = if self.session.is_sqlite() {
            format!(
                "SELECT substr(name, {}) FROM sqlite_master WHERE type = 'table' AND name LIKE '{SCHEMA}.%'",
                SCHEMA.len() + 2
            )
        } else {
            format!("SELECT table_name FROM information_schema.tables WHERE table_schema = '{SCHEMA}'")
        };
        let rows = self.session.fetch_texts(&sql).await.map_err(table_error)?;
        for name in rows.into_iter().filter_map(|row| row.into_iter().next().flatten()) {
            let is_of_restore = ![UNDO_TABLE, ACTIONS_TABLE, DRILL_TABLE].contains(&name.as_str())
                && !LOAD_TABLES.contains(&name.as_str());
            if is_of_restore && !kept.contains(&name.as_str()) {
                let table = self.session.quoted_table_name(SCHEMA, &name);
                self.execute(&format!("DROP TABLE {table}")).await?;
            }
        }
        Ok(())
    }

    /// Saves the row. If the server is not reachable, tries again.
    pub(crate) async fn write_row(&mut self, row: &RestoreRow) -> Result<(), Error> {
        let sql = format!("REPLACE INTO {} VALUES {}", self.name, row.to_values());
        self.session.execute_with_retry(&sql).await.map(drop).map_err(table_error)
    }

    /// Saves the row after the end of a restore, and closes the table.
    ///
    /// # Errors
    /// [`Error::RestoreInProgress`] if another restore has started since.
    pub(crate) async fn finish(mut self, row: &RestoreRow) -> Result<(), Error> {
        self.renew_lock().await?;
        self.write_row(row).await?;
        self.close().await;
        Ok(())
    }

    pub(crate) async fn close(self) {
        self.session.close().await;
    }
}

/// Locks the server against other restores and undos, until the connection ends. Does nothing if the connection has the
/// lock already.
///
/// # Errors
/// [`Error::RestoreInProgress`] if another connection keeps the lock for `timeout_seconds`.
pub(crate) async fn lock_server(session: &mut Session, timeout_seconds: u32) -> Result<(), Error> {
    if session.lock(SCHEMA, timeout_seconds, WAIT_TIMEOUT).await.map_err(table_error)? {
        Ok(())
    } else {
        Err(Error::RestoreInProgress)
    }
}

/// Locks a SQLite file against other restores. SQLite's own locks end with each transaction, so this locks an empty
/// file beside it. That file is never deleted.
async fn lock_file(path: &Path) -> Result<File, Error> {
    let mut path = path.as_os_str().to_owned();
    path.push(".lock");
    let lock_error = |source| Error::Output { path: path.display().to_string(), source };
    let file = File::create(&path).map_err(lock_error)?;
    let started = Instant::now();
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::Error(source)) => return Err(lock_error(source)),
            Err(TryLockError::WouldBlock) if started.elapsed().as_secs() >= LOCK_TIMEOUT_SECONDS.into() => {
                return Err(Error::RestoreInProgress);
            }
            Err(TryLockError::WouldBlock) => sleep(FILE_LOCK_INTERVAL).await,
        }
    }
}

#[cfg(test)]
mod tests;

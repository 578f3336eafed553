//! The downstream state table that records the last restore: its description, whether it completed,
//! and its gaps.
//!
//! The table is in a dedicated schema, `tidb_binlog_reparo`, together with the sink's checkpoint,
//! and allows an interrupted restore to resume.

mod row;

use std::path::Path;
use std::time::Duration;

use binlog_error::Error;
use binlog_fs::FileLock;
use binlog_sink::is_state_table;
use binlog_snapshot::SCHEMA;
use binlog_sql_client::{Destination, MAX_IDLE_SECONDS, OwnTable, Session, lock_file};
use binlog_state_tables::own_tables::{LOCK_TIMEOUT_SECONDS, lock_server};
use binlog_types::{ClusterId, CommitTs};
use tokio::time::{Instant, sleep};

use crate::own_tables::{DRILL, DRILL_LOCK, RESTORE, SELECTION};

pub(crate) use self::row::RestoreRow;
pub use self::row::Stage;

/// The sink's tables with the checkpoint, and with the suspect tables. Only the sink creates them.
const CHECKPOINT: OwnTable = OwnTable::new(SCHEMA, "checkpoint", "");
const DOUBTS_TABLE: &str = "checkpoint_doubts";

/// The keep-alive interval of the connection. A proxy may close an idle connection, which would
/// release the lock.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// What a new restore does with the list of suspect tables that earlier restores have saved.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SavedDoubts {
    Keep,
    Delete,
}

/// The restore table, open and locked while a restore runs.
#[derive(Debug)]
pub struct RestoreTable {
    session: Session,
    last_used_at: Instant,
    _file_lock: Option<FileLock>,
}

impl RestoreTable {
    /// Creates the table if there is none, and locks it.
    ///
    /// # Errors
    /// [`Error::RestoreInProgress`] if another restore is running into this destination.
    pub(crate) async fn open(destination: &Destination) -> Result<Self, Error> {
        let file_lock = match destination {
            Destination::Sqlite(path) => Some(lock_sqlite_file(path).await?),
            _ => None,
        };
        let session = Session::open(destination).await.map_err(Error::own_table)?;
        let mut table =
            RestoreTable { session, last_used_at: Instant::now(), _file_lock: file_lock };
        table.create().await?;
        table.lock(LOCK_TIMEOUT_SECONDS).await?;
        Ok(table)
    }

    /// Reads the row without creating or locking anything.
    pub async fn read_unlocked(destination: &Destination) -> Result<Option<RestoreRow>, Error> {
        let Some(mut table) = Self::connect(destination).await? else { return Ok(None) };
        let row = table.read_row().await;
        table.close().await;
        row
    }

    /// Reads the checkpoint of the last restore of this cluster's binlogs, without creating or
    /// locking anything.
    pub(crate) async fn read_checkpoint(
        destination: &Destination,
        cluster: ClusterId,
    ) -> Result<Option<CommitTs>, Error> {
        let Some(mut table) = Self::connect(destination).await? else { return Ok(None) };
        let of_cluster = format!("WHERE clusterID = '{cluster}'");
        let texts = CHECKPOINT.select_column(&mut table.session, "checkPoint", &of_cluster).await;
        table.close().await;
        let Some(text) = texts.map_err(Error::own_table)?.pop() else { return Ok(None) };
        let checkpoint =
            binlog_sink::checkpoint_of_row(cluster.0, &text).map_err(Error::own_table)?;
        Ok(checkpoint.map(|checkpoint| checkpoint.commit_ts))
    }

    /// Connects to the database. `None` if it is a SQLite file that does not exist yet.
    async fn connect(destination: &Destination) -> Result<Option<Self>, Error> {
        if let Destination::Sqlite(path) = destination
            && !path.exists()
        {
            return Ok(None);
        }
        let session = Session::open(destination).await.map_err(Error::own_table)?;
        Ok(Some(RestoreTable { session, last_used_at: Instant::now(), _file_lock: None }))
    }

    async fn create(&mut self) -> Result<(), Error> {
        RESTORE.create(&mut self.session).await.map_err(Error::own_table)?;
        let name = RESTORE.quoted(&self.session);
        // A table created by an older reparo lacks these columns.
        for (column, ty) in
            [("after_ts", "BIGINT"), ("first_ts", "BIGINT"), ("holes", "MEDIUMTEXT")]
        {
            let probe = format!("SELECT COUNT({column}) FROM {name}");
            if self.session.fetch_texts(&probe).await.is_err() {
                self.execute(&format!("ALTER TABLE {name} ADD COLUMN {column} {ty}")).await?;
            }
        }
        Ok(())
    }

    /// Locks the server against other restores and undos, if this connection does not have the lock
    /// yet. [`lock_sqlite_file`] does this for SQLite files.
    async fn lock(&mut self, timeout_seconds: u32) -> Result<(), Error> {
        self.last_used_at = Instant::now();
        if self.session.is_sqlite() {
            Ok(())
        } else {
            lock_server(&mut self.session, timeout_seconds).await
        }
    }

    /// Keeps the connection open while the sink uses other connections, and takes the lock again if
    /// it was lost. Call this often.
    ///
    /// # Errors
    /// [`Error::RestoreInProgress`] if another restore has taken the lock since.
    pub(crate) async fn keep_lock(&mut self) -> Result<(), Error> {
        if self.last_used_at.elapsed() < KEEP_ALIVE_INTERVAL {
            Ok(())
        } else {
            self.renew_lock().await
        }
    }

    /// Takes the lock again. Ignores retryable errors: during an outage, the restore's writes retry
    /// until the server is back.
    async fn renew_lock(&mut self) -> Result<(), Error> {
        match self.lock(0).await {
            Err(Error::RestoreTable { source }) if source.is_retryable() => Ok(()),
            result => result,
        }
    }

    /// Waits for `work`, which may take hours, and keeps the lock meanwhile.
    pub(crate) fn keep_lock_during<T, E: Into<Error>>(
        &mut self,
        work: impl Future<Output = Result<T, E>>,
    ) -> impl Future<Output = Result<T, Error>> {
        let mut work = Box::pin(work);
        async move {
            loop {
                tokio::select! {
                    result = &mut work => return result.map_err(Into::into),
                    () = sleep(Duration::from_secs(1)) => self.keep_lock().await?,
                }
            }
        }
    }

    async fn execute(&mut self, sql: &str) -> Result<(), Error> {
        self.session.execute(sql).await.map(drop).map_err(Error::own_table)
    }

    pub(crate) async fn read_row(&mut self) -> Result<Option<RestoreRow>, Error> {
        let rows = RESTORE
            .select(&mut self.session, "*", "WHERE id = 1")
            .await
            .map_err(Error::own_table)?;
        rows.first().map(|row| RestoreRow::from_row(row)).transpose()
    }

    /// Deletes everything that earlier restores saved, even if it is unreadable.
    pub(crate) async fn delete_all(&mut self) -> Result<(), Error> {
        self.drop_tables_except(&[]).await?;
        self.create().await
    }

    /// Records the start of a new restore, and deletes the progress of earlier ones. Writes the row
    /// first, so that `-continue` still finds the start after a crash between the two steps.
    pub(crate) async fn save_start(
        &mut self,
        row: &mut RestoreRow,
        doubts: SavedDoubts,
    ) -> Result<(), Error> {
        self.forget_killed_drill().await?;
        row.stage = Stage::Requested;
        self.write_row(row).await?;
        match doubts {
            SavedDoubts::Keep => self.drop_tables_except(&[RESTORE.name, DOUBTS_TABLE]).await?,
            SavedDoubts::Delete => self.drop_tables_except(&[RESTORE.name]).await?,
        }
        row.stage = Stage::Started;
        self.write_row(row).await
    }

    /// Drops the list of databases that a killed drill has left. Otherwise, the next drill would
    /// mistake this restore's progress and databases for leftovers, and delete them.
    pub(crate) async fn forget_killed_drill(&mut self) -> Result<(), Error> {
        let session = &mut self.session;
        if session.is_sqlite() || !DRILL.exists(session).await.map_err(Error::own_table)? {
            return Ok(());
        }
        if !session.lock(DRILL_LOCK, 0, MAX_IDLE_SECONDS).await.map_err(Error::own_table)? {
            // A running drill holds the lock, and this restore is part of it.
            return Ok(());
        }
        let names = DRILL.select_column(session, "name", "").await.map_err(Error::own_table)?;
        tracing::warn!(
            "a killed drill may have left these databases, and no drill will drop them: {}",
            names.join(", ")
        );
        DRILL.remove(session).await.map_err(Error::own_table)?;
        self.execute(&format!("DO RELEASE_LOCK('{DRILL_LOCK}')")).await
    }

    /// Drops the tables in which a restore and its sink save their state, except the tables in
    /// `kept`. All other tables in the database stay, such as the plans and saved rows of rescues.
    async fn drop_tables_except(&mut self, kept: &[&str]) -> Result<(), Error> {
        for name in self.session.table_names(SCHEMA).await.map_err(Error::own_table)? {
            let is_of_restore =
                [RESTORE.name, SELECTION.name].contains(&name.as_str()) || is_state_table(&name);
            if is_of_restore && !kept.contains(&name.as_str()) {
                let table = self.session.quoted_table_name(SCHEMA, &name);
                self.execute(&format!("DROP TABLE {table}")).await?;
            }
        }
        Ok(())
    }

    /// Saves the row. If the server is not reachable, tries again.
    pub(crate) async fn write_row(&mut self, row: &RestoreRow) -> Result<(), Error> {
        RESTORE.replace(&mut self.session, &row.to_values()).await.map_err(Error::own_table)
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

/// Locks a SQLite file against other restores, with a `.lock` file next to it.
async fn lock_sqlite_file(path: &Path) -> Result<FileLock, Error> {
    let path = path.with_added_extension("lock");
    let lock = lock_file(&path, LOCK_TIMEOUT_SECONDS).await;
    lock.map_err(|source| Error::Output { path: path.display().to_string(), source })?
        .ok_or(Error::RestoreInProgress)
}

#[cfg(test)]
mod tests;

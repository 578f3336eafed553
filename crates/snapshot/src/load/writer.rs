//! Writes batches of rows to the destination, over several connections.
//!
//! Each batch is committed together with a progress entry. If the connection is lost during COMMIT, that entry shows
//! whether the batch committed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use binlog_database::{Destination, Session};
use binlog_formats::backup::{Batch, TableName};
use binlog_sink::Error as SinkError;
use parking_lot::Mutex;
use tokio::sync::mpsc::Receiver;
use tokio::time::sleep;

use super::reader::Part;
use super::table::{LoadedParts, find_batch_sql, save_batch_sql, save_file_sql};
use crate::error::Error;

/// The most attempts per batch, for example after deadlocks. A single attempt may wait several minutes if the server is
/// down.
const MAX_ATTEMPTS: u32 = 20;
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// How much of each file is committed, shared by all writers.
#[derive(Debug, Default)]
pub(super) struct CommittedFiles(Mutex<BTreeMap<usize, CommittedFile>>);

#[derive(Clone, Copy, Debug, Default)]
struct CommittedFile {
    batches: u64,
    /// The file's total batch count and row count. None: the file is still being read.
    total: Option<(u64, u64)>,
}

impl CommittedFiles {
    pub(super) fn new(loaded: &LoadedParts) -> Self {
        let files = loaded
            .batches
            .iter()
            .map(|(file, batches)| (*file, CommittedFile { batches: batches.len() as u64, total: None }));
        CommittedFiles(Mutex::new(files.collect()))
    }

    /// Applies `change` to the file's state. Returns the file's row count if all of its batches are now committed.
    fn update(&self, file: usize, change: impl FnOnce(&mut CommittedFile)) -> Option<u64> {
        let mut files = self.0.lock();
        let state = files.entry(file).or_default();
        change(state);
        state.total.filter(|(batches, _)| *batches == state.batches).map(|(_, rows)| rows)
    }
}

/// A connection that writes batches.
pub(super) struct BatchWriter {
    session: Session,
    /// The names of the tables in the destination.
    tables: Arc<Vec<TableName>>,
    committed: Arc<CommittedFiles>,
}

impl BatchWriter {
    pub(super) async fn open(
        destination: &Destination,
        tables: Arc<Vec<TableName>>,
        committed: Arc<CommittedFiles>,
    ) -> Result<Self, Error> {
        let session =
            Session::open(destination).await.map_err(|source| Error::OwnTable { source: source.into() })?;
        Ok(BatchWriter { session, tables, committed })
    }

    /// Writes everything that the readers send.
    pub(super) async fn run(
        mut self,
        parts: Arc<tokio::sync::Mutex<Receiver<Result<Part, Error>>>>,
    ) -> Result<(), Error> {
        loop {
            let part = parts.lock().await.recv().await;
            let (file, complete_rows) = match part {
                None => break,
                Some(Err(error)) => return Err(error),
                Some(Ok(Part::Rows { file, number, table, batch })) => {
                    self.write(file, number, table, &batch).await?;
                    (file, self.committed.update(file, |state| state.batches += 1))
                }
                Some(Ok(Part::End { file, batches, rows })) => {
                    (file, self.committed.update(file, |state| state.total = Some((batches, rows))))
                }
            };
            if let Some(rows) = complete_rows {
                let sql = save_file_sql(&self.session, file, rows);
                let saved = self.session.execute_with_retry(&sql).await;
                saved.map_err(|source| Error::OwnTable { source: source.into() })?;
            }
        }
        self.session.close().await;
        Ok(())
    }

    async fn write(&mut self, file: usize, number: u64, table: usize, batch: &Batch) -> Result<(), Error> {
        let (database, table) = self.tables.get(table).cloned().unwrap_or_default();
        let name = self.session.quoted_table_name(&database, &table);
        let insert = format!("INSERT INTO {name} {} VALUES {}", batch.columns, batch.values);
        let save_batch = save_batch_sql(&self.session, file, number, batch.rows);
        let load_error = |source| Error::LoadFailed { object: format!("{database}.{table}"), source };
        let mut attempts = 0;
        while let Err(error) = self.try_write(&insert, &save_batch).await {
            attempts += 1;
            // Ignore a failed ROLLBACK: if the connection is lost, the server rolls back anyway.
            let _ = self.session.execute("ROLLBACK").await;
            // If the connection was lost during COMMIT, the batch may have committed. That commit may even complete
            // during our next attempt, which then fails on the duplicate progress entry.
            let query = find_batch_sql(&self.session, file, number);
            match self.session.fetch_number(&query).await {
                Ok(0) if error.is_retryable() && attempts < MAX_ATTEMPTS => {}
                Ok(0) | Err(_) => return Err(load_error(error)),
                Ok(_) => break,
            }
            tracing::debug!(%error, "trying to load a batch again");
            sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }

    /// Writes a batch and its progress entry in one transaction. Does not retry single statements, because a reconnect
    /// would lose the transaction.
    async fn try_write(&mut self, insert: &str, save_batch: &str) -> Result<(), SinkError> {
        for sql in ["START TRANSACTION", save_batch, insert, "COMMIT"] {
            self.session.execute(sql).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use binlog_database::MySqlDestination;
    use binlog_testkit::Mariadb;

    use super::*;
    use crate::load::table::LoadTable;

    #[tokio::test]
    async fn a_batch_that_a_lost_connection_has_committed_is_not_repeated() {
        let server = Mariadb::start().unwrap();
        server.sql("CREATE DATABASE d; CREATE TABLE d.t (id INT)").unwrap();
        let destination = Destination::MySql(MySqlDestination {
            host: "127.0.0.1".to_owned(),
            port: server.port(),
            user: "root".to_owned(),
            ..MySqlDestination::default()
        });
        LoadTable::connect(&destination).await.unwrap().save_start("x").await.unwrap();
        let tables = Arc::new(vec![("d".to_owned(), "t".to_owned())]);
        let mut writer = BatchWriter::open(&destination, tables, Arc::default()).await.unwrap();
        let batch = Batch { columns: String::new(), values: "(1)".to_owned(), rows: 1 };
        for _ in 0..2 {
            writer.write(0, 0, 0, &batch).await.unwrap();
        }
        assert_eq!(server.sql("SELECT COUNT(*) FROM d.t").unwrap().trim(), "1");
    }
}

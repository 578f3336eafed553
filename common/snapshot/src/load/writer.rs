//! Writes batches of rows to the downstream, over several connections.

use std::collections::BTreeMap;
use std::sync::Arc;

use binlog_catalog::names::QualifiedName;
use binlog_formats::backup::Batch;
use binlog_sink::Error as SinkError;
use binlog_sql_client::{Destination, Session};
use parking_lot::Mutex;
use tokio::sync::mpsc::Receiver;

use super::reader::Part;
use super::table::{LoadedParts, find_batch_sql, save_batch_sql, save_file_sql};
use crate::error::Error;

/// How much of each file is committed, shared by all writers.
#[derive(Debug, Default)]
pub(super) struct CommittedFiles(Mutex<BTreeMap<usize, CommittedFile>>);

#[derive(Clone, Copy, Debug, Default)]
struct CommittedFile {
    batches: u64,
    /// Known once the file has been read to its end.
    total: Option<FileTotal>,
}

#[derive(Clone, Copy, Debug)]
struct FileTotal {
    batches: u64,
    rows: u64,
}

impl CommittedFiles {
    pub(super) fn new(loaded: &LoadedParts) -> Self {
        let files = loaded.batches.iter().map(|(file, batches)| {
            (*file, CommittedFile { batches: batches.len() as u64, total: None })
        });
        CommittedFiles(Mutex::new(files.collect()))
    }

    /// Applies `change` to the file's state. Returns the file's row count if all of its batches are
    /// now committed.
    fn update(&self, file: usize, change: impl FnOnce(&mut CommittedFile)) -> Option<u64> {
        let mut files = self.0.lock();
        let state = files.entry(file).or_default();
        change(state);
        let total = state.total?;
        (total.batches == state.batches).then_some(total.rows)
    }
}

/// A connection that writes batches.
pub(super) struct BatchWriter {
    session: Session,
    /// The names of the tables in the destination.
    tables: Arc<Vec<QualifiedName>>,
    committed: Arc<CommittedFiles>,
}

impl BatchWriter {
    pub(super) async fn open(
        destination: &Destination,
        tables: Arc<Vec<QualifiedName>>,
        committed: Arc<CommittedFiles>,
    ) -> Result<Self, Error> {
        let session = Session::open(destination)
            .await
            .map_err(|source| Error::OwnTable { source: source.into() })?;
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
                    let total = FileTotal { batches, rows };
                    (file, self.committed.update(file, |state| state.total = Some(total)))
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

    async fn write(
        &mut self,
        file: usize,
        number: u64,
        table: usize,
        batch: &Batch,
    ) -> Result<(), Error> {
        let QualifiedName { database, table } = self.tables.get(table).cloned().unwrap_or_default();
        let name = self.session.quoted_table_name(&database, &table);
        let insert = format!("INSERT INTO {name} {} VALUES {}", batch.columns, batch.values);
        let save_batch = save_batch_sql(&self.session, file, number, batch.rows);
        let load_error =
            |source| Error::LoadFailed { object: format!("{database}.{table}"), source };
        let statements = Statements {
            save_batch,
            insert,
            find_batch: find_batch_sql(&self.session, file, number),
        };
        crate::batch::commit(&mut self.session, &statements).await.map_err(load_error)
    }
}

struct Statements {
    save_batch: String,
    insert: String,
    find_batch: String,
}

impl crate::batch::Batch for Statements {
    async fn write(&self, session: &mut Session) -> Result<(), SinkError> {
        session.execute(&self.save_batch).await?;
        session.execute(&self.insert).await?;
        Ok(())
    }

    fn count_entry_sql(&self) -> String {
        self.find_batch.clone()
    }
}

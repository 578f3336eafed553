//! Writes a snapshot into a directory or a bucket, in Dumpling's format.
//!
//! - Several connections read the same snapshot. Each connection reads one table at a time.
//! - `metadata` records the snapshot's binlog position. `checksums.json` lists each table's rows
//!   and files.
//! - The directory gets its final name only when the backup is complete.
//!
//! [`Dump`] distributes the tables among the connections. `table_files` writes the rows of one
//! table, and `directory` writes the definitions and the metadata.

mod directory;
mod table_files;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use binlog_catalog::{TableFilter, TableRef};
use binlog_cli::time_left;
use binlog_object_store::Location;
use binlog_sql_client::MySqlDestination;
use binlog_types::local_time;
use tokio::task::JoinSet;
use tokio::time::Instant;

use self::table_files::TableFiles;
use crate::error::Error;
use crate::reader::SnapshotReader;
use crate::schema_check::NewestDdls;
use crate::source_table::SourceTable;

pub use self::directory::BackupDirectory;
pub use self::table_files::{BackedUpTable, FileChecksum};

const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// What to write into a backup.
#[derive(Debug)]
pub struct Dump<'a> {
    /// The running database. It is only read.
    pub server: &'a MySqlDestination,
    /// Selects the databases and the views.
    pub selected: &'a TableFilter,
    /// Connections that read in parallel.
    pub connections: usize,
}

impl Dump<'_> {
    /// Writes the definitions and the rows. `reader` must already be pinned to the snapshot.
    pub async fn write_files(
        &self,
        directory: &mut BackupDirectory,
        mut reader: SnapshotReader,
        mut tables: Vec<SourceTable>,
    ) -> Result<Vec<BackedUpTable>, Error> {
        let position = reader.position();
        let newest_ddls = NewestDdls::of(&mut reader, &tables).await;
        newest_ddls.check(&mut reader).await?;
        // Include empty databases, because a later binlog may create a table in one.
        let mut databases = reader.database_names().await?;
        databases.retain(|database| self.selected.needs_database(database));
        directory.write_definitions(&mut reader, &databases, &tables).await?;
        let mut views = reader.view_names().await?;
        views.retain(|(schema, view)| self.selected.allows(schema, view));
        directory.write_views(&mut reader, &views).await?;
        for (schema, sequence) in reader.sequence_names().await? {
            if self.selected.allows(&schema, &sequence) {
                tracing::warn!("the sequence {schema}.{sequence} is not in the backup");
            }
        }
        // Start with the largest tables, so that all connections stay busy until the end.
        tables.sort_by_key(|table| std::cmp::Reverse(table.size.bytes));
        let expected_rows = tables.iter().map(|table| table.size.rows).sum();
        let queue = Arc::new(TableQueue {
            directory: directory.location().clone(),
            tables: Mutex::new(tables.into_iter().map(|table| table.definition).collect()),
            rows: AtomicU64::new(0),
        });
        let mut readers = vec![reader];
        match position {
            Some(position) => {
                while readers.len() < self.connections.min(queue.len()) {
                    let mut reader = SnapshotReader::connect(self.server).await?;
                    if !reader.read_at(position).await? {
                        return Err(Error::SnapshotCollected { time: local_time(position.ts()) });
                    }
                    // A balancer may have led to another server, with another cache.
                    newest_ddls.check(&mut reader).await?;
                    readers.push(reader);
                }
            }
            None => tracing::warn!(
                "the server is not TiDB. So one connection reads everything, and the backup does \
                 not say where binlogs continue"
            ),
        }
        let mut backed_up_tables = dump_all(&queue, readers, expected_rows).await?;
        backed_up_tables
            .sort_by(|one, other| (&one.db, &one.table).cmp(&(&other.db, &other.table)));
        Ok(backed_up_tables)
    }
}

/// The tables that no connection has read yet.
struct TableQueue {
    directory: Location,
    tables: Mutex<VecDeque<TableRef>>,
    /// The number of rows written so far.
    rows: AtomicU64,
}

impl TableQueue {
    fn len(&self) -> usize {
        self.tables.lock().unwrap_or_else(PoisonError::into_inner).len()
    }

    fn next(&self) -> Option<TableRef> {
        self.tables.lock().unwrap_or_else(PoisonError::into_inner).pop_front()
    }
}

/// Writes the files of all tables in the queue, with one task for each reader.
async fn dump_all(
    queue: &Arc<TableQueue>,
    readers: Vec<SnapshotReader>,
    expected_rows: u64,
) -> Result<Vec<BackedUpTable>, Error> {
    let started = Instant::now();
    let mut connections = JoinSet::new();
    for mut reader in readers {
        let queue = Arc::clone(queue);
        connections.spawn(async move {
            let mut tables = Vec::new();
            while let Some(table) = queue.next() {
                tables.push(dump_table(&queue, &mut reader, &table).await?);
            }
            reader.close().await;
            Ok::<_, Error>(tables)
        });
    }
    let mut tables = Vec::new();
    loop {
        tokio::select! {
            result = connections.join_next() => match result {
                None => return Ok(tables),
                Some(read) => {
                    tables.extend(read.map_err(|_| Error::Panicked)??);
                }
            },
            () = tokio::time::sleep(LOG_INTERVAL) => {
                let rows = queue.rows.load(Ordering::Relaxed);
                let left = time_left(started.elapsed(), rows, expected_rows);
                tracing::info!("{rows} of about {} rows{left}", expected_rows.max(rows));
            }
        }
    }
}

async fn dump_table(
    queue: &TableQueue,
    reader: &mut SnapshotReader,
    table: &TableRef,
) -> Result<BackedUpTable, Error> {
    let mut rows = reader.printed_rows(table);
    let mut files = TableFiles::new(&queue.directory, table, rows.columns());
    while let Some(row) = rows.next_raw().await? {
        files.write_row(&row)?;
        queue.rows.fetch_add(1, Ordering::Relaxed);
        // `next_raw` never yields if the server is faster than this loop. Yield here, or timers
        // and signals would be delayed until the end of the table.
        tokio::task::consume_budget().await;
    }
    files.finish()
}

//! Fills empty tables with the rows of a snapshot of TiDB.
//!
//! Each table or partition is read in the order in which TiKV stores it. So a row has the same *row
//! number* in every run, and a batch is a range of row numbers. `part` reads the batches, and
//! several writers commit them. `progress` saves each batch's range in the same transaction, so
//! that the next run can skip it.
//!
//! **Invariant:** however often a fill is interrupted, it writes each row once.

mod part;
mod progress;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use binlog_catalog::{Column, Row, Value, doubt_about, tp};
use binlog_database::{DbKind, Destination, MySqlDestination, Session};
use binlog_sink::bulk::{insert_rows, replicated_columns};
use binlog_types::{CommitTs, Doubt, DoubtCause};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

use self::part::{Part, RawBatch};
use self::progress::{CommittedRows, Entry, ProgressTable};
use crate::batch::{self, Batch};
use crate::error::Error;
use crate::reader::SnapshotReader;
use crate::table_pair::TablePair;
use crate::text_rows::parse_row;

/// Few readers are enough, because one reader keeps several writers busy.
const MAX_READERS: usize = 4;
/// Limits the memory, because each writer holds a batch.
const MAX_WRITERS: usize = 32;
/// The batches of one reader have adjacent keys. InnoDB gets slower if more writers insert them at
/// once.
const INNODB_WRITERS_PER_READER: usize = 2;

/// The settings of a fill.
#[derive(Clone, Debug)]
pub struct Fill {
    /// A TiDB server.
    pub source: MySqlDestination,
    /// The moment to read. The caller holds TiKV's GC.
    pub snapshot: CommitTs,
    /// The database that has the empty tables.
    pub destination: Destination,
    /// The schema in the destination for the progress table.
    pub own_schema: String,
    /// Connections that write in parallel.
    pub writers: usize,
    /// Whether somebody else writes to the destination meanwhile. If so, the fill leaves a SQLite
    /// file unlocked for half of the time.
    pub shares_destination: bool,
    /// Leave out the columns that a table of the destination lacks.
    pub skip_missing_columns: bool,
    /// Counts the rows that are committed, in this run and in earlier ones.
    pub rows: Arc<AtomicU64>,
}

impl Fill {
    /// Writes the rows that earlier runs have not written, and verifies the row counts. Returns a
    /// doubt for each table in which the destination has coerced a value.
    ///
    /// # Errors
    /// If a server fails. The next run resumes the fill, unless GC has passed the snapshot or the
    /// row count is wrong.
    pub async fn run(&self, tables: &[TablePair]) -> Result<Vec<Doubt>, Error> {
        let mut session = Session::open(&self.destination).await.map_err(Error::copy)?;
        let progress = ProgressTable::create(&mut session, &self.own_schema, self.snapshot).await?;
        let mut parts = Vec::new();
        let mut unfinished_parts = Vec::new();
        let mut rows = 0;
        for table in tables {
            let columns = self.columns_to_write(&mut session, table).await?;
            let table_parts = Part::all_of(table, &columns);
            for part in &table_parts {
                let committed = progress.read(&mut session, part.id).await?;
                rows += committed.rows();
                if !committed.is_complete() {
                    unfinished_parts.push((Arc::clone(part), committed));
                }
            }
            parts.push(table_parts);
        }
        self.rows.store(rows, Ordering::Relaxed);
        let max_writers = match session.kind() {
            DbKind::Sqlite => 1,
            DbKind::TiDb => MAX_WRITERS,
            DbKind::MySql | DbKind::MariaDb => {
                INNODB_WRITERS_PER_READER * unfinished_parts.len().clamp(1, MAX_READERS)
            }
        };
        let writers = self.writers.clamp(1, max_writers);
        self.copy_parts(unfinished_parts, writers, &progress).await?;
        let mut doubts = Vec::new();
        for (table, parts) in tables.iter().zip(parts) {
            if let Some(warning) = check_row_count(&mut session, &progress, table, &parts).await? {
                let reason = format!("the destination cannot store a value unchanged: {warning}");
                doubts.push(doubt_about(&table.target, self.snapshot, DoubtCause::Value, reason));
            }
        }
        session.close().await;
        Ok(doubts)
    }

    /// Drops the progress table of the fill at `snapshot`. A killed run may still have a batch in
    /// flight. That batch then fails, because it cannot write its progress entry.
    ///
    /// # Errors
    /// If the destination cannot be written.
    pub async fn forget(
        session: &mut Session,
        own_schema: &str,
        snapshot: CommitTs,
    ) -> Result<(), Error> {
        ProgressTable::remove(session, own_schema, snapshot).await
    }

    /// Returns the offsets of the columns to copy. Leaves out those that the destination generates.
    async fn columns_to_write(
        &self,
        session: &mut Session,
        TablePair { target, .. }: &TablePair,
    ) -> Result<Vec<usize>, Error> {
        let mut columns = replicated_columns(&target.table, session.kind());
        if !session.is_sqlite()
            && let Some(found) =
                session.describe(&target.schema, &target.table.name).await.map_err(Error::copy)?
        {
            let in_destination =
                |offset: usize| found.column(&target.table.columns.get(offset)?.name);
            columns.retain(|offset| {
                in_destination(*offset).map_or(!self.skip_missing_columns, Column::is_writable)
            });
        }
        Ok(columns)
    }

    async fn copy_parts(
        &self,
        parts: Vec<(Arc<Part>, CommittedRows)>,
        writers: usize,
        progress: &ProgressTable,
    ) -> Result<(), Error> {
        let readers = parts.len().min(writers).min(MAX_READERS);
        let (sender, receiver) = mpsc::channel(MAX_READERS);
        let parts = Arc::new(Mutex::new(parts));
        let receiver = Arc::new(tokio::sync::Mutex::new(receiver));
        let mut tasks = JoinSet::new();
        for sender in std::iter::repeat_n(sender, readers) {
            let fill = self.clone();
            let parts = Arc::clone(&parts);
            tasks.spawn(async move {
                let mut reader = SnapshotReader::connect_at(&fill.source, fill.snapshot).await?;
                let next_part = || parts.lock().pop();
                while let Some((part, committed)) = next_part() {
                    part.read(&mut reader, &committed, &sender).await?;
                }
                reader.close().await;
                Ok(())
            });
        }
        for _ in 0..writers {
            tasks.spawn(self.clone().write(Arc::clone(&receiver), progress.clone()));
        }
        while let Some(ended) = tasks.join_next().await {
            ended.map_err(|_| Error::Panicked)??;
        }
        Ok(())
    }

    async fn write(
        self,
        batches: Arc<tokio::sync::Mutex<mpsc::Receiver<RawBatch>>>,
        progress: ProgressTable,
    ) -> Result<(), Error> {
        let mut session = Session::open(&self.destination).await.map_err(Error::copy)?;
        loop {
            let Some(RawBatch { part, entry, rows }) = batches.lock().await.recv().await else {
                break;
            };
            let rows = rows
                .into_iter()
                .map(|row| parse_row(&row, &part.table.source, &part.columns, parse_value));
            let batch = ParsedBatch {
                part: &part,
                entry,
                rows: rows.collect::<Result<_, _>>()?,
                progress: &progress,
            };
            let started_at = Instant::now();
            batch::commit(&mut session, &batch).await.map_err(Error::copy)?;
            self.rows.fetch_add(batch.entry.rows, Ordering::Relaxed);
            if self.shares_destination && session.is_sqlite() {
                tokio::time::sleep(started_at.elapsed()).await;
            }
        }
        session.close().await;
        Ok(())
    }
}

/// Parses a value, except for JSON, which stays the text that TiDB prints.
fn parse_value(text: &[u8], column: &Column) -> Result<Value, binlog_catalog::Error> {
    if column.ty.tp == tp::JSON {
        Ok(Value::Text(text.to_vec().into()))
    } else {
        Value::from_text(text, column)
    }
}

struct ParsedBatch<'a> {
    part: &'a Part,
    entry: Entry,
    rows: Vec<Row>,
    progress: &'a ProgressTable,
}

impl Batch for ParsedBatch<'_> {
    async fn write(&self, session: &mut Session) -> Result<(), binlog_sink::Error> {
        let warning =
            insert_rows(session, &self.part.table.target, &self.part.columns, &self.rows).await?;
        Ok(self.progress.save(session, self.part.id, &self.entry, warning).await?)
    }

    fn count_entry_sql(&self) -> String {
        self.progress.count_entry_sql(self.part.id, &self.entry)
    }
}

/// Checks that a table has all rows, because a failover may lose commits. Returns the destination's
/// first warning about a coerced value.
async fn check_row_count(
    session: &mut Session,
    progress: &ProgressTable,
    table: &TablePair,
    parts: &[Arc<Part>],
) -> Result<Option<String>, Error> {
    let mut expected = 0;
    let mut warning = None;
    for part in parts {
        let committed = progress.read(session, part.id).await?;
        // Without a total, the last batch is lost. Expect one more row, so that the check fails.
        expected += committed.total.unwrap_or(committed.rows() + 1);
        warning = warning.or(committed.warning);
    }
    let name = session.quoted_table_name(&table.target.schema, &table.target.table.name);
    // Counting may take longer than the read timeout.
    let count = session
        .fetch_in_transaction(&format!("SELECT COUNT(*) FROM {name}"))
        .await
        .map_err(Error::copy)?;
    let found =
        count.into_iter().flatten().flatten().find_map(|text| text.parse().ok()).unwrap_or(0);
    if found == expected {
        Ok(warning)
    } else {
        Err(Error::CopyIncomplete { table: name, expected, found })
    }
}

//! `reparo backup`: writes a consistent copy of a running database into a directory, as Dumpling does.
//!
//! - Several connections read the same snapshot. Each connection reads one table at a time.
//! - `metadata` records the snapshot's binlog position. `checksums.json` lists each table's row count and files.
//! - The directory is renamed to its final name only when the backup is complete.

mod directory;
mod table_files;

use std::collections::VecDeque;
use std::fmt;
use std::future::Future;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use binlog_bucket::Location;
use binlog_catalog::TableRef;
use binlog_database::MySqlDestination;
use binlog_range::RangeSettings;
use binlog_sink::SnapshotReader;
use binlog_types::{ByteSize, ClockHandle, CommitTs, local_time};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::advice::quoted;
use crate::error::Error;
use crate::kept_versions::KeptVersions;
use directory::BackupDirectory;
use table_files::{BackedUpTable, TableFiles};

const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// What to back up, and where to.
#[derive(Clone, Debug)]
pub struct BackupSettings {
    /// The running database. It is only read.
    pub live: MySqlDestination,
    /// Selects the tables. The end of the range is the time of the snapshot. Without an end, the current state is
    /// backed up.
    pub range: RangeSettings,
    /// Describes the selected tables, for errors.
    pub tables_text: String,
    /// The new directory.
    pub directory: Location,
    /// Only show what would be written.
    pub dry_run: bool,
    /// Connections that read in parallel.
    pub connections: usize,
}

/// The result of a backup.
#[derive(Clone, Debug, Default)]
pub struct BackupReport {
    /// The directory.
    pub directory: PathBuf,
    /// The backup contains all transactions at or below this commit_ts. None: the server is not TiDB.
    pub position: Option<CommitTs>,
    /// The number of tables.
    pub tables: u64,
    /// The total number of rows.
    pub rows: u64,
    /// The total size of the data files.
    pub bytes: u64,
    /// Nothing was written.
    pub is_dry_run: bool,
    /// How long it took.
    pub elapsed: Duration,
}

/// Backs up the selected tables.
///
/// # Errors
/// [`Error::BackupExists`] if the directory exists. Any [`Error`] if the database cannot be read, or the directory cannot be written.
pub async fn backup(
    settings: &BackupSettings,
    clock: &ClockHandle,
    shutdown: impl Future<Output = ()>,
) -> Result<BackupReport, Error> {
    tokio::select! {
        () = shutdown => Err(Error::BackupInterrupted),
        report = Box::pin(write_backup(settings, clock)) => report,
    }
}

async fn write_backup(settings: &BackupSettings, clock: &ClockHandle) -> Result<BackupReport, Error> {
    let (started, started_millis) = (Instant::now(), clock.unix_millis());
    BackupDirectory::check_name(&settings.directory)?;
    let mut reader = SnapshotReader::connect(&settings.live).await.map_err(Error::live_database)?;
    let _kept_versions = KeptVersions::of(&mut reader, &settings.range.cluster.tls).await;
    match settings.range.bounds.through {
        None => reader.read_now().await.map_err(Error::live_database)?,
        Some(moment) => {
            if !reader.read_at(moment).await.map_err(Error::live_database)? {
                return Err(Error::BackupTooOld { time: local_time(moment.ts()) });
            }
        }
    }
    let position = reader.position();
    let mut tables = Vec::new();
    let (mut expected_rows, mut expected_bytes) = (0, 0);
    for (schema, table) in reader.table_names().await.map_err(Error::live_database)? {
        if settings.range.tables.allows(&schema, &table)
            && let Some(definition) = reader.describe(&schema, &table).await.map_err(Error::live_database)?
        {
            let size = reader.table_size(&schema, &table).await.map_err(Error::live_database)?;
            expected_rows += size.rows;
            expected_bytes += size.bytes;
            tables.push((size.bytes, definition));
        }
    }
    if tables.is_empty() {
        return Err(Error::NoSuchTable { tables: settings.tables_text.clone() });
    }
    let mut report = BackupReport {
        directory: settings.directory.full_path(),
        position,
        tables: tables.len() as u64,
        ..BackupReport::default()
    };
    tracing::info!(
        "backing up {} tables with about {expected_rows} rows. They take {} in the database, and less in the backup, which is compressed",
        tables.len(),
        ByteSize(expected_bytes)
    );
    if settings.dry_run {
        report.is_dry_run = true;
        return Ok(report);
    }
    let mut directory = BackupDirectory::create(&settings.directory)?;
    let path = directory.location().path().to_owned();
    let written = write_files(settings, &mut directory, reader, tables, expected_rows).await;
    let finished = written.and_then(|tables| {
        directory.finish(&tables, position, started_millis, clock.unix_millis())?;
        Ok(tables)
    });
    let backed_up_tables =
        finished.map_err(|source| Error::BackupFailed { path, source: Box::new(source) })?;
    report.rows = backed_up_tables.iter().map(|table| table.rows).sum();
    report.bytes = backed_up_tables.iter().flat_map(|table| &table.files).map(|file| file.bytes).sum();
    report.elapsed = started.elapsed();
    Ok(report)
}

/// Writes the definitions and the rows. Each entry of `tables` includes the server's estimate of its size in bytes.
async fn write_files(
    settings: &BackupSettings,
    directory: &mut BackupDirectory,
    mut reader: SnapshotReader,
    mut tables: Vec<(u64, TableRef)>,
    expected_rows: u64,
) -> Result<Vec<BackedUpTable>, Error> {
    let position = reader.position();
    // Include empty databases, because a later binlog may create a table in one.
    let mut databases = reader.database_names().await.map_err(Error::live_database)?;
    databases.retain(|database| settings.range.tables.needs_database(database));
    directory.write_definitions(&mut reader, &databases, tables.iter().map(|(_, table)| table)).await?;
    let is_selected = |(schema, name): &(String, String)| settings.range.tables.allows(schema, name);
    let mut views = reader.view_names().await.map_err(Error::live_database)?;
    views.retain(is_selected);
    directory.write_views(&mut reader, &views).await?;
    for (schema, sequence) in reader.sequence_names().await.map_err(Error::live_database)? {
        if is_selected(&(schema.clone(), sequence.clone())) {
            tracing::warn!("the sequence {schema}.{sequence} is not in the backup");
        }
    }
    // Start with the largest tables, so that all connections stay busy until the end.
    tables.sort_by_key(|(bytes, _)| std::cmp::Reverse(*bytes));
    let queue = Arc::new(TableQueue {
        directory: directory.location().clone(),
        tables: Mutex::new(tables.into_iter().map(|(_, table)| table).collect()),
        rows: AtomicU64::new(0),
    });
    let mut readers = vec![reader];
    match position {
        Some(position) => {
            while readers.len() < settings.connections.min(queue.len()) {
                let mut reader =
                    SnapshotReader::connect(&settings.live).await.map_err(Error::live_database)?;
                if !reader.read_at(position).await.map_err(Error::live_database)? {
                    return Err(Error::BackupTooOld { time: local_time(position.ts()) });
                }
                readers.push(reader);
            }
        }
        None => tracing::warn!(
            "the server is not TiDB. So one connection reads everything, and the backup does not say where binlogs continue"
        ),
    }
    let mut backed_up_tables = read_all(&queue, readers, expected_rows).await?;
    backed_up_tables.sort_by(|one, other| (&one.db, &one.table).cmp(&(&other.db, &other.table)));
    Ok(backed_up_tables)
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

/// Reads all tables of the queue with several connections.
async fn read_all(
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
                tables.push(read_table(&queue, &mut reader, &table).await?);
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
                    tables.extend(read.map_err(|_| Error::ReaderPanicked { position: CommitTs::ZERO })??);
                }
            },
            () = tokio::time::sleep(LOG_INTERVAL) => {
                let rows = queue.rows.load(Ordering::Relaxed);
                let seconds_per_row = started.elapsed().as_secs_f64() / rows.max(1) as f64;
                let seconds_left = expected_rows.saturating_sub(rows) as f64 * seconds_per_row;
                tracing::info!("{rows} of about {} rows, about {seconds_left:.0} s left", expected_rows.max(rows));
            }
        }
    }
}

async fn read_table(
    queue: &TableQueue,
    reader: &mut SnapshotReader,
    table: &TableRef,
) -> Result<BackedUpTable, Error> {
    let mut rows = reader.rows(table);
    let mut files = TableFiles::new(&queue.directory, table, rows.columns());
    while let Some(row) = rows.next_texts().await.map_err(Error::live_database)? {
        files.write_row(&row)?;
        queue.rows.fetch_add(1, Ordering::Relaxed);
        // `next_texts` never yields if the server is faster than this loop. Yield here, or timers and signals would be
        // delayed until the end of the table.
        tokio::task::consume_budget().await;
    }
    files.finish()
}

impl fmt::Display for BackupReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let directory = self.directory.display();
        if self.is_dry_run {
            return write!(f, "{directory} would have {} tables; nothing was written", self.tables);
        }
        writeln!(
            f,
            "{directory} has {} tables with {} rows, {}, written in {:.1} s",
            self.tables,
            self.rows,
            ByteSize(self.bytes),
            self.elapsed.as_secs_f64()
        )?;
        match self.position {
            Some(position) => write!(
                f,
                "binlogs continue after {position} ({}): reparo restore -full-backup {} …",
                local_time(position.ts()),
                quoted(&directory.to_string())
            ),
            None => write!(f, "the server is not TiDB, so the backup does not say where binlogs continue"),
        }
    }
}

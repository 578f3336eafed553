//! `reparo backup`: dumps a consistent snapshot of a running database into a directory, as Dumpling
//! does.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use binlog_cli::text::counted;
use binlog_error::Error;
use binlog_hints::suggestions;
use binlog_object_store::Location;
use binlog_range::RangeSettings;
use binlog_runner::Context;
use binlog_snapshot::{BackupDirectory, Dump, KeptVersions, SnapshotReader, SourceTable};
use binlog_sql_client::MySqlDestination;
use binlog_types::{ByteSize, ClockHandle, CommitTs, local_time};
use tokio::time::Instant;

/// What to back up, and where to.
#[derive(Clone, Debug)]
pub struct BackupSettings {
    /// The running database. It is only read.
    pub live: MySqlDestination,
    /// Selects the tables. The end of the range is the time of the snapshot. Without an end, the
    /// current state is backed up.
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
    /// The backup contains all transactions at or below this commit_ts. `None` if the server is not
    /// TiDB.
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
/// [`Error::BackupExists`] if the directory exists. Any [`Error`] if the database cannot be read,
/// or the directory cannot be written.
pub async fn backup(
    settings: &BackupSettings,
    clock: &ClockHandle,
    context: &Context,
) -> Result<BackupReport, Error> {
    tokio::select! {
        () = context.stopped() => Err(Error::BackupInterrupted),
        report = write_backup(settings, clock) => report,
    }
}

async fn write_backup(
    settings: &BackupSettings,
    clock: &ClockHandle,
) -> Result<BackupReport, Error> {
    let started = Instant::now();
    let started_millis = clock.unix_millis();
    BackupDirectory::check_name(&settings.directory)?;
    let mut reader = SnapshotReader::connect(&settings.live).await?;
    let cluster = &settings.range.cluster;
    let _kept_versions = KeptVersions::of(&mut reader, &cluster.pd_urls, &cluster.tls).await;
    match settings.range.bounds.through {
        None => reader.read_now().await?,
        Some(moment) => {
            if !reader.read_at(moment).await? {
                return Err(Error::BackupTooOld { time: local_time(moment.ts()) });
            }
        }
    }
    let position = reader.position();
    let tables = SourceTable::read_all(&mut reader, &settings.range.tables).await?;
    let expected_rows: u64 = tables.iter().map(|table| table.size.rows).sum();
    let expected_bytes: u64 = tables.iter().map(|table| table.size.bytes).sum();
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
        "backing up {} with about {expected_rows} rows: {} in the database, and less in the \
         backup, which is compressed",
        counted(tables.len(), "table"),
        ByteSize(expected_bytes)
    );
    if settings.dry_run {
        report.is_dry_run = true;
        return Ok(report);
    }
    let mut directory = BackupDirectory::create(&settings.directory)?;
    let path = directory.location().path().to_owned();
    let dump = Dump {
        server: &settings.live,
        selected: &settings.range.tables,
        connections: settings.connections,
    };
    let written = dump.write_files(&mut directory, reader, tables).await;
    let finished = written.and_then(|tables| {
        directory.finish(&tables, position, started_millis, clock.unix_millis())?;
        Ok(tables)
    });
    let backed_up_tables =
        finished.map_err(|source| Error::BackupFailed { path, source: Box::new(source.into()) })?;
    report.rows = backed_up_tables.iter().map(|table| table.rows).sum();
    report.bytes =
        backed_up_tables.iter().flat_map(|table| &table.files).map(|file| file.bytes).sum();
    report.elapsed = started.elapsed();
    Ok(report)
}

impl fmt::Display for BackupReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let directory = self.directory.display();
        if self.is_dry_run {
            return write!(
                f,
                "{directory} would have {}; nothing was written",
                counted(self.tables, "table")
            );
        }
        writeln!(
            f,
            "{directory} has {} with {}, {}, written in {:.1} s",
            counted(self.tables, "table"),
            counted(self.rows, "row"),
            ByteSize(self.bytes),
            self.elapsed.as_secs_f64()
        )?;
        match self.position {
            Some(position) => write!(
                f,
                "binlogs continue after {position} ({}): {} …",
                local_time(position.ts()),
                suggestions::restore_backup_prefix(&self.directory)
            ),
            None => write!(
                f,
                "the server is not TiDB, so the backup does not say where binlogs continue"
            ),
        }
    }
}

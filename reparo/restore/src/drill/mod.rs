//! `reparo drill`: rehearses a restore into a scratch database, and checks the result.
//!
//! - With a full backup, the drill loads it, and restores the binlogs after it.
//! - Without one, it restores the rows that changed in the last hours.
//!
//! The scratch database is a temporary SQLite file, or new databases on a server. The drill deletes
//! them at the end.
//!
//! `scratch_file` manages the SQLite file, and `scratch` the databases on a server. Without a
//! backup, `base_tables` creates the tables that predate the range. `metrics` writes the result for
//! Prometheus.

mod base_tables;
mod metrics;
mod scratch;
mod scratch_file;
mod settings;

use std::fmt;
use std::time::Duration;

use binlog_catalog::Event;
use binlog_error::Error;
use binlog_formats::backup::{Backup, BackupFiles, BackupKind};
use binlog_range::{CheckedRange, Error as RangeError, RangeSettings};
use binlog_runner::Context;
use binlog_runner::backup_to_load::BackupToLoad;
use binlog_runner::read_events::read_events;
use binlog_sql_client::{Destination, Session};
use binlog_state_tables::action_log::ActionLog;
use binlog_types::{CommitTs, Ts};
use tokio::time::Instant;

use self::base_tables::BaseTables;
use self::metrics::DrillMetrics;
use self::scratch::Scratch;
use self::scratch_file::ScratchFile;
use crate::check::{ProveReport, ProveSettings};
use crate::restore::load::restore_with_backup;
use crate::restore::settings::{DestinationSettings, RestoreSettings};

pub use self::settings::DrillSettings;

/// The default name prefix of scratch databases. `-rename` overrides the names.
const PREFIX: &str = "reparo_drill_";

/// The result of a drill.
#[derive(Clone, Debug)]
pub struct DrillReport {
    /// The comparison with the binlogs.
    pub comparison: ProveReport,
    /// The changed rows in the range.
    pub rows: u64,
    /// Keyless tables that were skipped, because their rows from before the range are unknown.
    pub skipped_tables: Vec<String>,
    /// How long it took.
    pub elapsed: Duration,
}

impl fmt::Display for DrillReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.skipped_tables.is_empty() {
            let tables = self.skipped_tables.join(", ");
            writeln!(
                f,
                "left out, because they have no key, and only a full backup has their earlier \
                 rows: {tables}"
            )?;
        }
        writeln!(f, "{}", self.comparison)?;
        write!(
            f,
            "the drill restored {} changed rows in {:.1} s",
            self.rows,
            self.elapsed.as_secs_f64()
        )
    }
}

/// Restores into a scratch database, verifies it against the binlogs, and deletes it. Writes the
/// metrics even if the drill fails. Adds an entry to `log` before modifying the downstream.
///
/// # Errors
/// Any [`Error`] that a restore can return. Differences are listed in the report, not returned as
/// errors.
pub async fn drill(
    settings: &DrillSettings,
    context: &Context,
    log: &mut ActionLog,
) -> Result<DrillReport, Error> {
    let started_at = Instant::now();
    let mut result = Box::pin(run(settings, context, log)).await;
    let duration = started_at.elapsed();
    let mut metrics = DrillMetrics {
        ended_at: Ts::compose(settings.now.physical() + duration.as_millis() as u64, 0),
        duration,
        ..DrillMetrics::default()
    };
    if let Ok(report) = &mut result {
        report.elapsed = duration;
        metrics.is_successful = report.comparison.matches();
        metrics.rows = report.rows;
        metrics.restored_through = report.comparison.summary.range.through.ts();
    }
    if !settings.metrics_path.as_os_str().is_empty() {
        let path = settings.metrics_path.display().to_string();
        let written =
            metrics.write(&settings.metrics_path).map_err(|source| Error::Output { path, source });
        // If the drill has failed, too, return the drill's error.
        if result.is_ok() {
            written?;
        }
    }
    result
}

async fn run(
    settings: &DrillSettings,
    context: &Context,
    log: &mut ActionLog,
) -> Result<DrillReport, Error> {
    let mut range = settings.range.clone();
    let checked_range = open_range(settings, &mut range).await?;
    let mut base = BaseTables::default();
    let mut reader = checked_range.open_reader().await?;
    let each = |event: &Event| {
        base.add_event(event);
        Ok(true)
    };
    read_events(checked_range.range, &mut reader, "reading", context, each).await?;
    drop(reader);
    // Pin the end, so that the restore and the comparison read the same range even if new binlogs
    // arrive.
    range.bounds.through = Some(checked_range.range.through);
    range.bounds.notes.clear();
    let rows = base.rows;
    tracing::info!("rehearsing a restore of {rows} changed rows, {}", checked_range.range);
    let mut skipped_tables = Vec::new();
    if settings.backup.is_none() {
        let tables = range.tables.clone().ignoring(&base.keyless);
        range.tables = tables.map_err(|error| Error::Config(error.to_string()))?;
        skipped_tables =
            base.keyless.iter().map(|(database, table)| format!("{database}.{table}")).collect();
    }
    let comparison = match &settings.server {
        None => {
            let directory = &settings.memory.temp_dir;
            let file = ScratchFile::create(directory)
                .map_err(|source| Error::TemporaryFile { directory: directory.clone(), source })?;
            let destination = Destination::Sqlite(file.path());
            rehearse(settings, range, base, destination, context).await?
        }
        Some(server) => {
            let mut databases = base.databases.clone();
            if let Some(backup) = &settings.backup {
                databases.extend(backup_databases(backup, range.bounds.after)?);
            }
            let selected =
                databases.iter().filter(|database| range.tables.needs_database(database));
            for database in selected {
                if range.renames.new_name(database).is_none() {
                    range.renames.add(database, &format!("{PREFIX}{database}"))?;
                }
            }
            let names: Vec<String> = databases
                .iter()
                .filter_map(|name| Some(range.renames.new_name(name)?.to_string()))
                .collect();
            let scratch = Scratch::reserve(server, &names).await?;
            log.begin(checked_range.range).await;
            let result = rehearse(settings, range, base, server.clone(), context).await;
            // If both the rehearsal and the cleanup fail, return the rehearsal's error.
            let removed = scratch.remove().await;
            let report = result?;
            removed?;
            report
        }
    };
    Ok(DrillReport { comparison, rows, skipped_tables, elapsed: Duration::ZERO })
}

/// Opens the range, and waits until it is complete. If the user gave no start, the range covers the
/// last `settings.length`. If the pumps started later than that, the range starts where their
/// binlogs begin.
async fn open_range(
    settings: &DrillSettings,
    range: &mut RangeSettings,
) -> Result<CheckedRange, Error> {
    let Some(length) = settings.length else { return Ok(CheckedRange::open(range).await?) };
    let start = settings.now.physical().saturating_sub(length.as_millis() as u64);
    range.bounds.after = Ts::compose(start, 0).into();
    match CheckedRange::open(range).await {
        Err(RangeError::StartsBeforePumps { begins_after, .. }) => {
            range.bounds.after = begins_after;
            Ok(CheckedRange::open(range).await?)
        }
        opened => Ok(opened?),
    }
}

/// Returns the databases of a backup that reparo can load.
fn backup_databases(backup: &BackupToLoad, tso: CommitTs) -> Result<Vec<String>, Error> {
    match Backup::read_with_tso(&backup.path, Some(tso))?.kind {
        BackupKind::Directory(dir) => {
            let databases = BackupFiles::read(&dir)?.databases.into_iter();
            Ok(databases.map(|database| database.name).collect())
        }
        BackupKind::OneFile | BackupKind::Br { .. } => Err(Error::CannotLoad {
            why: "a drill needs the directory of a backup by Dumpling, mydumper or `reparo backup`"
                .to_owned(),
        }),
    }
}

/// Restores into the scratch database, and compares it.
async fn rehearse(
    settings: &DrillSettings,
    range: RangeSettings,
    base: BaseTables,
    destination: Destination,
    context: &Context,
) -> Result<ProveReport, Error> {
    let database = DestinationSettings::Database(Box::new(destination.clone()));
    let restore = RestoreSettings {
        has_stop: true,
        // The scratch database is new. Without a backup, it lacks the rows from before the range.
        overwrite_live: true,
        backup: settings.backup.clone(),
        memory: settings.memory.clone(),
        workers: settings.workers,
        ..RestoreSettings::new(range.clone(), database)
    };
    if settings.backup.is_none() {
        refuse_tidb(&destination).await?;
        base.create(&destination, &range.renames, restore.source_compares_bytes().await?).await?;
    }
    restore_with_backup(&restore, context, &mut ActionLog::new(None)).await?;
    let comparison =
        ProveSettings { range, destination: Some(destination), memory: settings.memory.clone() };
    crate::check::prove(&comparison, context).await
}

/// Fails if the destination is TiDB. The sink sends TiDB the original DDL text. Without a full
/// backup, there is no such text for tables created before the range.
async fn refuse_tidb(destination: &Destination) -> Result<(), Error> {
    let session = Session::open(destination).await.map_err(Error::sink(CommitTs::ZERO))?;
    let is_tidb = session.is_tidb();
    session.close().await;
    if is_tidb {
        let why = "a drill into TiDB needs -full-backup. Without a backup, leave out -into, or use \
                   MariaDB or MySQL";
        return Err(Error::Config(why.to_owned()));
    }
    Ok(())
}

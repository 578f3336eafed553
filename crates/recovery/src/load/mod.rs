//! `reparo restore -full-backup`: loads a full backup, and then restores the binlogs after it.
//!
//! Reparo creates the tables, writes the rows over several connections, and verifies the row counts. Each committed
//! batch is recorded in the destination ([`table`]), so rerunning the command resumes an interrupted load. A new load
//! starts only if the destination has none of the backup's tables ([`decision`]).

mod br;
mod decision;
mod plan;
mod progress;
mod reader;
mod schema;
mod selection;
mod sequence_defaults;
mod table;
mod writer;

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use binlog_database::Destination;
use binlog_formats::backup::DumpForm;
use binlog_range::CheckedRange;
use binlog_sink::Doubts;
use binlog_types::{ByteSize, CommitTs, Range};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};

use self::decision::Decision;
use self::plan::LoadPlan;
use self::progress::LoadProgress;
use self::reader::FilesToRead;
use self::schema::SchemaWriter;
use self::selection::SelectedBackup;
use self::table::LoadTable;
use self::writer::{BatchWriter, CommittedFiles};
use crate::action_log::ActionLog;
use crate::error::Error;
use crate::live::LiveDataCheck;
use crate::restore::plan::Plan;
use crate::restore::run::restore_with_log;
use crate::restore::settings::RestoreSettings;
use crate::restore::table::RestoreTable;
use crate::summary::Summary;

/// More reader threads would not help: a single one parses rows faster than most servers can insert them.
const MAX_READERS: usize = 4;
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// Loads the full backup that the settings name, unless the destination has it already. Then restores the range, as [`crate::restore`] does.
///
/// # Errors
/// As [`crate::restore`]. After an error, the same command resumes the load.
pub async fn restore_with_backup(
    settings: &RestoreSettings,
    shutdown: impl Future<Output = ()>,
) -> Result<Summary, Error> {
    Box::pin(load_and_restore(settings, &DumpForm::default(), shutdown, &mut ActionLog::new(None))).await
}

/// Like [`restore_with_backup`], but adds an entry to `log` before changing the destination.
pub async fn load_and_restore(
    settings: &RestoreSettings,
    form: &DumpForm,
    shutdown: impl Future<Output = ()>,
    log: &mut ActionLog,
) -> Result<Summary, Error> {
    let (Some(backup), Some(destination)) = (&settings.backup, settings.database()) else {
        return Box::pin(restore_with_log(settings, shutdown, log)).await;
    };
    settings.check_stop()?;
    tokio::pin!(shutdown);
    let mut settings = settings.clone();
    let plan = LoadPlan::open(&settings, backup, destination).await?;
    tracing::info!("{}", plan.description());
    settings.loaded_tables = plan.table_names();
    let omissions = Doubts::default();
    if plan.loads() {
        log.begin(check_range(&settings).await?).await;
        // `check_range` has logged these notes. Do not log them again.
        settings.range.bounds.notes.clear();
        let form = tokio::select! {
            form = read_form(&plan, form.clone()) => form?,
            () = shutdown.as_mut() => return Err(Error::LoadInterrupted),
        };
        let job = Load { settings: &settings, plan: &plan, form, omissions: omissions.clone() };
        Box::pin(load(&job, destination, shutdown.as_mut())).await?;
        settings.is_newly_loaded = true;
    }
    let mut summary = match Box::pin(restore_with_log(&settings, shutdown, log)).await {
        Err(Error::LiveDestination { rows }) if settings.is_newly_loaded => {
            let why = format!(
                "it lacks rows that the binlogs change, or has other values: {rows}. Was it made with --no-data, --where or \
                 --consistency none? Drop its databases in the destination, and use a complete backup"
            );
            return Err(Error::CannotLoad { why });
        }
        restored => restored?,
    };
    summary.add_doubts(&omissions);
    let mut table = LoadTable::connect(destination).await?;
    table.forget().await?;
    table.close().await;
    Ok(summary)
}

/// Like [`crate::plan`], but also plans the load of the full backup.
///
/// # Errors
/// As [`crate::plan`].
pub async fn plan_with_backup(
    settings: &RestoreSettings,
    shutdown: impl Future<Output = ()>,
) -> Result<Plan, Error> {
    let (Some(backup), Some(destination)) = (&settings.backup, settings.database()) else {
        return Box::pin(crate::plan(settings, shutdown)).await;
    };
    let load = LoadPlan::open(settings, backup, destination).await;
    let mut settings = settings.clone();
    if let Ok(load) = &load {
        settings.loaded_tables = load.table_names();
    }
    let mut plan = Box::pin(crate::plan(&settings, shutdown)).await?;
    match load {
        Ok(load) => plan.backup_lines.push(load.description()),
        Err(refusal) => plan.refusals.insert(0, refusal.to_string()),
    }
    Ok(plan)
}

/// Checks that the binlogs after the backup are complete, and that the destination is not the source. Runs before the
/// load.
async fn check_range(settings: &RestoreSettings) -> Result<Range, Error> {
    let mut range = Box::pin(CheckedRange::open_unchecked(&settings.range)).await?;
    Box::pin(LiveDataCheck::open(settings, &range)).await?;
    let after = range.requested_range.after;
    range.check_and_wait(after, settings.range.allow_gaps).await?;
    Ok(range.range)
}

/// What all steps of a load need.
struct Load<'a> {
    settings: &'a RestoreSettings,
    plan: &'a LoadPlan,
    form: DumpForm,
    /// Collects the views, sequences and defaults that the destination does not get.
    omissions: Doubts,
}

/// Finds out how the backup writes its values, as far as the user has not said so.
async fn read_form(plan: &LoadPlan, given: DumpForm) -> Result<DumpForm, Error> {
    let Some(backup) = plan.backup.clone().filter(|backup| !backup.files.has_checksums) else {
        return Ok(given);
    };
    let (bytes_read, total) = (Arc::new(AtomicU64::new(0)), ByteSize(backup.bytes()));
    let counter = Arc::clone(&bytes_read);
    let (sender, mut result) = tokio::sync::oneshot::channel();
    // Not a task of the runtime, which would wait for it after a signal.
    std::thread::spawn(move || {
        sender.send(given.complete(backup.data_files().into_iter().map(|(_, file)| file), &counter))
    });
    loop {
        let Ok(form) = tokio::time::timeout(Duration::from_secs(5), &mut result).await else {
            let read = ByteSize(bytes_read.load(Ordering::Relaxed));
            tracing::info!(
                "finding out how the backup writes its values: {read} of {total}. -backup-escapes and -backup-null save this"
            );
            continue;
        };
        let form = form.map_err(|_| Error::ReaderPanicked { position: CommitTs::ZERO })??;
        if form.has_escapes == Some(false) {
            tracing::info!("the backup has no escapes, as with Dumpling's --escape-backslash=false");
        }
        return Ok(form);
    }
}

/// Loads the backup while the destination is locked against other restores.
async fn load(
    job: &Load<'_>,
    destination: &Destination,
    shutdown: Pin<&mut impl Future<Output = ()>>,
) -> Result<(), Error> {
    let Load { settings, plan, .. } = job;
    let Some(backup) = &plan.backup else { return Ok(()) };
    let mut lock = RestoreTable::open(destination).await?;
    let mut table = LoadTable::connect(destination).await?;
    // Decide again under the lock, because another command may have loaded the backup in the meantime.
    let decision = plan.decide(settings, &mut table).await?;
    if matches!(decision, Decision::Load | Decision::Resume) {
        if decision == Decision::Load {
            table.save_start(&plan.identity).await?;
        }
        let work = load_tables(job, backup, destination, &mut table);
        run_locked(Box::pin(work), &mut lock, shutdown).await?;
    }
    for file in &backup.files.unsupported_files {
        tracing::warn!("not loaded, because TiDB has no such objects: {file}");
    }
    table.close().await;
    lock.close().await;
    Ok(())
}

/// Loads everything that earlier runs have not loaded, and counts the rows.
async fn load_tables(
    job: &Load<'_>,
    backup: &Arc<SelectedBackup>,
    destination: &Destination,
    table: &mut LoadTable,
) -> Result<(), Error> {
    let started_at = Instant::now();
    let Load { settings, plan, .. } = job;
    create_tables(job, backup, destination, table).await?;
    load_rows(job, backup, destination, table).await?;
    let rows = check_rows(plan, backup, table).await?;
    let mut schema = SchemaWriter::open(settings, destination, job.omissions.clone()).await?;
    let created = schema.create_views(backup).await;
    schema.close().await;
    created?;
    table.save_end().await?;
    let seconds = started_at.elapsed().as_secs_f64();
    tracing::info!("loaded and counted {rows} rows of {} tables in {seconds:.1} s", plan.tables.len());
    Ok(())
}

/// Runs `work`, and keeps the lock alive until `work` ends.
async fn run_locked(
    mut work: Pin<Box<impl Future<Output = Result<(), Error>>>>,
    lock: &mut RestoreTable,
    mut shutdown: Pin<&mut impl Future<Output = ()>>,
) -> Result<(), Error> {
    loop {
        tokio::select! {
            result = &mut work => return result,
            () = shutdown.as_mut() => return Err(Error::LoadInterrupted),
            () = tokio::time::sleep(Duration::from_secs(1)) => lock.keep_lock().await?,
        }
    }
}

async fn create_tables(
    job @ Load { settings, plan, .. }: &Load<'_>,
    backup: &SelectedBackup,
    destination: &Destination,
    table: &mut LoadTable,
) -> Result<(), Error> {
    let names: Vec<String> = plan.tables.iter().map(|table| table.name.0.clone()).collect();
    let (databases, tables) = (table.databases().await?, table.existing_tables(&names).await?);
    let mut schema = SchemaWriter::open(settings, destination, job.omissions.clone()).await?;
    let created = schema.create_tables(backup, &databases, &tables).await;
    schema.close().await;
    created
}

/// Writes all rows that earlier runs have not written.
async fn load_rows(
    Load { settings, plan, form, .. }: &Load<'_>,
    backup: &Arc<SelectedBackup>,
    destination: &Destination,
    table: &mut LoadTable,
) -> Result<(), Error> {
    let loaded = table.read_parts().await?;
    let mut columns = Vec::with_capacity(plan.tables.len());
    for (target, definition) in plan.tables.iter().zip(&backup.files.tables) {
        // The column names are only needed to detect the header line of a CSV file.
        let has_csv = definition.files.iter().any(|file| file.is_csv);
        columns.push(if has_csv { table.columns(&target.name).await? } else { Vec::new() });
    }
    let committed = Arc::new(CommittedFiles::new(&loaded));
    let files = Arc::new(FilesToRead::new(Arc::clone(backup), columns, form.clone(), loaded));
    let mut progress = LoadProgress::new(files.bytes_read.load(Ordering::Relaxed), backup.bytes());
    let names = Arc::new(plan.tables.iter().map(|table| table.name.clone()).collect::<Vec<_>>());
    let destination = with_time_zone(destination, backup.time_zone.as_deref());
    let (sender, receiver) = mpsc::channel(settings.workers);
    let receiver = Arc::new(tokio::sync::Mutex::new(receiver));
    let mut writers = JoinSet::new();
    for _ in 0..settings.workers {
        let writer = BatchWriter::open(&destination, Arc::clone(&names), Arc::clone(&committed)).await?;
        writers.spawn(writer.run(Arc::clone(&receiver)));
    }
    drop(receiver);
    for _ in 0..settings.workers.min(MAX_READERS) {
        let (files, sender) = (Arc::clone(&files), sender.clone());
        tokio::task::spawn_blocking(move || files.read(&sender));
    }
    drop(sender);
    let mut ticks = interval(PROGRESS_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let result = loop {
        tokio::select! {
            _ = ticks.tick() => progress.update(files.bytes_read.load(Ordering::Relaxed)),
            ended = writers.join_next() => match ended {
                None => break Ok(()),
                Some(Ok(Ok(()))) => {}
                Some(Ok(Err(error))) => break Err(error),
                Some(Err(_)) => break Err(Error::ReaderPanicked { position: settings.range.bounds.after }),
            },
        }
    };
    progress.finish();
    result
}

/// Returns `destination`, configured so that every new session uses the time zone of the backup's TIMESTAMPs.
fn with_time_zone(destination: &Destination, time_zone: Option<&str>) -> Destination {
    let mut destination = destination.clone();
    if let (Destination::MySql(server), Some(time_zone)) = (&mut destination, time_zone) {
        server.session_variables.push(("time_zone".to_owned(), time_zone.to_owned()));
    }
    destination
}

/// Verifies each table's row count against the backup. Returns the total number of rows.
async fn check_rows(plan: &LoadPlan, backup: &SelectedBackup, table: &mut LoadTable) -> Result<u64, Error> {
    let parts = table.read_parts().await?;
    let mut rows_read: BTreeMap<usize, u64> = BTreeMap::new();
    for (file, (table_index, data_file)) in backup.data_files().into_iter().enumerate() {
        let Some(rows) = parts.files.get(&file) else {
            let why = format!("{} was not read to its end", data_file.location.path().display());
            return Err(Error::WrongRowCount { why });
        };
        *rows_read.entry(table_index).or_default() += rows;
    }
    for (index, (target, definition)) in plan.tables.iter().zip(&backup.files.tables).enumerate() {
        let (database, name) = &target.name;
        let read = rows_read.get(&index).copied().unwrap_or(0);
        if let Some(expected) = definition.rows.filter(|expected| *expected != read) {
            let why = format!(
                "the files of {database}.{name} have {read} rows, but checksums.json says {expected}"
            );
            return Err(Error::WrongRowCount { why });
        }
        let found = table.count_rows(database, name).await?;
        if found != read {
            let why = format!("{database}.{name} has {found} rows, but its files have {read}");
            return Err(Error::WrongRowCount { why });
        }
    }
    Ok(rows_read.values().sum())
}

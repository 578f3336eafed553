//! `reparo restore -live`: copies tables of a running database as of a point in time, without a
//! backup.
//!
//! - If TiDB still has the MVCC versions for that time, reparo reads them directly.
//! - Otherwise, reparo copies the current rows, and uses the binlogs to undo the later changes in
//!   the copy. Before copying, it checks that each changed row in the live table matches its last
//!   image in the binlogs.
//!
//! The live tables are never modified ([`SnapshotReader`]). A copy is renamed to its final name
//! only when it is complete.
//!
//! This file runs the copy that `settings` describes, and fills the `report`. `changes` reads and
//! checks the later changes, which `chunks` groups for the queries.

mod changes;
mod chunks;
mod report;
mod settings;

use std::collections::BTreeSet;

use binlog_catalog::names::SqlName as _;
use binlog_error::Error;
use binlog_render::masks::Masks;
use binlog_runner::Context;
use binlog_snapshot::{
    CopyTarget, CopyWriter, KeptVersions, RevertedRow, SnapshotReader, SourceTable, TableSize,
    check_schema, copy_names, read_before_drops,
};
use binlog_state_tables::action_log::ActionLog;
use binlog_types::{ByteSize, CommitTs, Range, local_time};
use tokio::time::Instant;

use crate::restore::table::RestoreTable;
use changes::LaterChanges;

pub use report::{CopiedTable, TableCopy, TableCopyReport};
pub use settings::TableCopySettings;

/// Used to estimate the time. The real speed depends on the servers.
const ASSUMED_ROWS_PER_SECOND: u64 = 50_000;

/// Copies the selected tables. If the copy is interrupted, the next run drops the incomplete
/// tables. Adds an entry to `log` before modifying the downstream.
///
/// # Errors
/// [`Error::TableReplaced`], [`Error::LiveTableDiffers`] and [`Error::NotTakenBack`] if the state
/// at the requested time cannot be reconstructed. [`Error::CopyExists`] if a table with the copy's
/// name exists. Any [`Error`] if a database or the binlogs cannot be read.
pub async fn copy_tables(
    settings: &TableCopySettings,
    context: &Context,
    log: &mut ActionLog,
) -> Result<TableCopy, Error> {
    tokio::select! {
        () = context.stopped() => Err(Error::CopyInterrupted),
        report = copy(settings, &context.masks, log) => report,
    }
}

/// The names without wildcards in `requested` that none of `tables` has.
fn unmatched_names<'a>(requested: &'a [String], tables: &[SourceTable]) -> Vec<&'a String> {
    let found = BTreeSet::from_iter(tables.iter().map(|table| table.name().folded()));
    let literal = requested.iter().filter(|name| !name.contains(['*', '?', '~']));
    literal.filter(|name| !found.contains(&name.folded())).collect()
}

async fn copy(
    settings: &TableCopySettings,
    masks: &Masks,
    log: &mut ActionLog,
) -> Result<TableCopy, Error> {
    let started = Instant::now();
    let mut reader = SnapshotReader::connect(&settings.live).await?;
    let cluster = &settings.range.cluster;
    let _kept_versions = KeptVersions::of(&mut reader, &cluster.pd_urls, &cluster.tls).await;
    let mut later_changes = None;
    let moment = settings.range.bounds.through;
    let snapshot = match moment {
        Some(moment) => read_before_drops(&mut reader, moment, &settings.range.tables).await?,
        None => None,
    };
    if let Some(asked) = moment
        && let Some(earlier) = snapshot.filter(|chosen| *chosen < asked)
    {
        tracing::warn!(
            "at {}, a DDL had begun to drop data or to rename a table. The copy has the tables as \
             they were just before that, at {}",
            local_time(asked.ts()),
            local_time(earlier.ts())
        );
    }
    let moment = snapshot.or(moment);
    let reads_moment = snapshot.is_some();
    if !reads_moment {
        reader.read_now().await?;
    }
    let mut tables = SourceTable::read_all(&mut reader, &settings.range.tables).await?;
    for table in tables.iter().filter(|_| reads_moment).map(|table| &table.definition) {
        check_schema(&mut reader, &table.schema, &table.table.name).await?;
    }
    let new_name = |name: &str| settings.range.renames.new_name(name).cloned();
    let target = CopyTarget {
        destination: &settings.destination,
        new_name: &new_name,
        workers: settings.workers,
        batch_rows: settings.batch_rows,
    };
    let has_tables = !tables.is_empty();
    // Detect name conflicts now, because reading the binlogs may take a long time.
    copy_names(&target, &tables).await?;
    if let Some(moment) = moment
        && !reads_moment
    {
        let changes = LaterChanges::read(settings, &mut reader, moment, masks).await?;
        tables.retain(|table| table.existed_before(&changes.created_tables));
        later_changes = Some(changes.check(&mut reader, masks).await?);
    }
    if tables.is_empty() {
        let mut tables = settings.tables_text.clone();
        if let Some(moment) = moment
            && has_tables
        {
            tables += &format!(" (created after {})", local_time(moment.ts()));
        }
        return Err(Error::NoSuchTable { tables });
    }
    for name in unmatched_names(&settings.range.required_names.tables, &tables) {
        tracing::warn!("{name} is not copied: there was no such table at that moment");
    }
    for table in &tables {
        table.check_members(&mut reader).await?;
    }
    let mut report = TableCopyReport { moment, reads_moment, ..TableCopyReport::default() };
    for (table, copy) in tables.iter().zip(copy_names(&target, &tables).await?) {
        let TableSize { rows, bytes } = table.size;
        let seconds = rows / ASSUMED_ROWS_PER_SECOND + 1;
        let size = match rows {
            0 => "it is empty, or has no statistics yet".to_owned(),
            _ => format!("about {rows} rows and {}, which take about {seconds} s", ByteSize(bytes)),
        };
        tracing::info!("{copy} becomes a copy of {}: {size}", table.name());
        report.tables.push(CopiedTable { source: table.name(), copy, rows: 0 });
    }
    let mut narrowed_columns = Vec::new();
    let mut imports = Vec::new();
    if let Some(changes) = &later_changes {
        imports.clone_from(&changes.imports);
        narrowed_columns.extend(changes.narrowed.iter().cloned());
        report.changes_to_take_back = changes.count();
        report.gaps.clone_from(&changes.gaps);
    }
    if settings.dry_run {
        report.is_dry_run = true;
        return Ok(TableCopy { report, narrowed_columns, imports });
    }
    log.begin(Range { after: CommitTs::ZERO, through: moment.unwrap_or_default() }).await;
    let mut lock = RestoreTable::open(&settings.destination).await?;
    let rows = lock.keep_lock_during(write_copies(&target, &tables, reader, later_changes)).await?;
    lock.close().await;
    for (copied, rows) in report.tables.iter_mut().zip(rows) {
        copied.rows = rows;
    }
    report.elapsed = started.elapsed();
    Ok(TableCopy { report, narrowed_columns, imports })
}

/// Copies the rows, and takes `later_changes` back in the copies. Returns the number of rows of
/// each copy.
async fn write_copies(
    target: &CopyTarget<'_>,
    tables: &[SourceTable],
    mut reader: SnapshotReader,
    later_changes: Option<LaterChanges>,
) -> Result<Vec<u64>, Error> {
    let mut writer = CopyWriter::start(target, tables).await?;
    for table in tables {
        writer.copy_rows(table, &mut reader).await?;
    }
    reader.close().await;
    if let Some(changes) = later_changes {
        writer.finish_rows().await?;
        if changes.count() > 0 {
            tracing::info!("taking {} later row changes back in the copy", changes.count());
        }
        let mut chunks = changes.into_chunks();
        while let Some(chunk) = chunks.next().await {
            let rows = chunk.into_iter().map(|change| RevertedRow {
                table: change.table,
                present: change.expected,
                earlier: change.wanted,
                copies: change.copies,
            });
            writer.take_back(rows.collect()).await?;
        }
        chunks.finish().await?;
    }
    Ok(writer.finish().await?)
}

//! `reparo check` (alias `prove`): verifies a database against the binlogs, or counts and digests a
//! range.
//!
//! Without a downstream, reparo counts the changes of each table and computes a digest of them.
//!
//! With a downstream, reparo collects the last image of each row in the range and has the server
//! count the matching rows. Tables that the range dropped must not exist. Extra rows are detected
//! only in tables that the range created, because only for those is the full set of rows known. The
//! report lists the rows that could not be compared.
//!
//! `expected` computes the expected state, `compare` queries the downstream, and `report` presents
//! the result with each table's `digest`. Binlog files have no table IDs or keys, so for them
//! `lineage` tracks tables by name, and `files` maps rows to the downstream tables.

mod compare;
mod digest;
mod expected;
mod files;
mod lineage;
mod report;

use binlog_catalog::{Event, TableFilter};
use binlog_error::Error;
use binlog_net_changes::MemoryLimits;
use binlog_pump_client::EventBatch;
use binlog_range::{CheckedRange, RangeSettings};
use binlog_runner::Context;
use binlog_runner::read_events::{read_batches, track_doubts};
use binlog_runner::summary::Summary;
use binlog_sink::Doubts;
use binlog_snapshot::SCHEMA;
use binlog_sql_client::{Destination, Session};
use binlog_types::Doubt;

use expected::ExpectedContents;
use files::FileMapper;
use lineage::Lineage;

pub use digest::TableDigest;
pub use report::{ProveReport, TableComparison};

/// The range, and the database to compare with it.
#[derive(Clone, Debug)]
pub struct ProveSettings {
    /// The range, and its tables.
    pub range: RangeSettings,
    /// The database to verify. If `None`, the changes are only counted.
    pub destination: Option<Destination>,
    /// Memory for rows.
    pub memory: MemoryLimits,
}

/// Reads the range, and verifies the downstream against it if one is given.
///
/// # Errors
/// [`Error`] if the range or the downstream cannot be read. Differences are not errors: the report
/// lists them.
pub async fn prove(settings: &ProveSettings, context: &Context) -> Result<ProveReport, Error> {
    if let Some(Destination::Sqlite(path)) = &settings.destination
        && !path.is_file()
    {
        return Err(Error::Config(format!("{}: there is no such file to compare", path.display())));
    }
    let range = CheckedRange::open(&settings.range).await?;
    let position = range.range.through;
    let mut report = ProveReport::new(Summary::new(&range));
    let Some(destination) = &settings.destination else {
        read_range(&range, context, &mut report, |_| Ok(())).await?;
        return Ok(report);
    };
    // With renames, do not filter again: the filter has the old database names, but the events have
    // the new ones. The reader has already applied the filter.
    let has_renames = !settings.range.renames.is_empty();
    let filter = if has_renames { TableFilter::default() } else { settings.range.tables.clone() };
    let mut expected = ExpectedContents::new(range.range, filter.clone(), settings.memory.clone());
    let mut session = Session::open(destination).await.map_err(Error::sink(position))?;
    if settings.range.source.may_lack_definitions() {
        // Binlog files identify tables only by name. The first pass finds out which name each table
        // has at the end.
        let mut lineage = Lineage::default();
        let each = |event: &Event| {
            files::add_to_lineage(&mut lineage, event);
            Ok(())
        };
        read_range(&range, context, &mut report, each).await?;
        let mapper = FileMapper::open(lineage, &mut session, &filter, &mut expected).await;
        let mut mapper = mapper.map_err(Error::sink(position))?;
        let each = |event: &Event| mapper.add_event(event, &mut expected);
        read_range(&range, context, &mut ProveReport::new(Summary::new(&range)), each).await?;
    } else {
        read_range(&range, context, &mut report, |event| expected.add_event(event)).await?;
    }
    // Also report the suspect tables that a restore or a drainer saved in the destination. The
    // range does not show suspect flags that predate it, or that arose when the destination ran a
    // DDL.
    for (schema, checkpoint) in [(SCHEMA, "checkpoint"), ("tidb_binlog", "checkpoint")] {
        let saved = Doubts::of_checkpoint(destination, schema, checkpoint, range.feed.cluster())
            .await
            .map_err(Error::sink(position))?;
        let selected = Doubts::default();
        let is_selected = |doubt: &Doubt| {
            doubt.database == Doubt::ANY || filter.allows(&doubt.database, &doubt.table)
        };
        saved.list().into_iter().filter(is_selected).for_each(|doubt| selected.add(doubt));
        report.summary.add_doubts(&selected);
    }
    let report = compare::compare(expected, &mut session, report, position, &context.masks).await;
    session.close().await;
    report
}

/// Calls `each` for every event of the range, and adds the event to the report.
async fn read_range(
    range: &CheckedRange,
    context: &Context,
    report: &mut ProveReport,
    mut each: impl FnMut(&Event) -> Result<(), Error>,
) -> Result<(), Error> {
    if range.range.is_empty() {
        return Ok(());
    }
    let mut reader = range.open_reader().await?;
    let doubts = Doubts::default();
    let add_batch = |batch: EventBatch| {
        track_doubts(&doubts, &batch);
        for event in &batch.events {
            report.add_event(event);
            each(event)?;
        }
        Ok(true)
    };
    read_batches(range.range, &mut reader, "reading", context, add_batch).await?;
    report.summary.add_doubts(&doubts);
    report.summary.gaps.extend_from_slice(reader.gaps());
    Ok(())
}

#[cfg(test)]
mod tests;

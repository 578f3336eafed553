//! Compares every changed row of the keyed tables with the downstream, however large the range is.
//!
//! The range is read in portions that fit in memory. A downstream row passes as soon as it matches
//! one of its states in any portion. Until then, the code calls it a *suspect* (unrelated to
//! suspect tables). Between portions, only the hash of each row's key stays in memory.

use std::collections::BTreeSet;

use binlog_catalog::Event;
use binlog_cli::text::counted_as;
use binlog_error::Error;
use binlog_range::CheckedRange;
use binlog_render::masks::Masks;
use binlog_runner::Context;
use binlog_runner::counts::Counts;
use binlog_runner::progress_bar::ProgressBar;
use binlog_sink::Error as SinkError;
use binlog_sql_client::Session;

use super::compare::{MAX_DIFFERENCES, ROWS_PER_QUERY, describe_mismatch, have_known_states};
use super::first_versions::FirstVersions;
use super::sample::Sample;
use super::table::{Precision, SampledRow, SampledTable};
use crate::restore::next_ddl::NextDdlFinder;

/// The maximum number of suspects per table that keep a description for the error message.
const MAX_DESCRIBED_SUSPECTS: usize = 1000;

/// Describes the rows of the destination that match none of their states in the range.
pub(super) async fn find_differences(
    session: &mut Session,
    range: &CheckedRange,
    mut check: AllRows,
    until_next_ddl: bool,
    context: &Context,
) -> Result<Vec<String>, Error> {
    let mut reader = range.open_reader().await?;
    let mut progress = ProgressBar::new(range.range, "comparing all changed rows");
    let mut counts = Counts::default();
    let mut next_ddl_finder = NextDdlFinder::new(until_next_ddl);
    let position = range.range.after;
    'range: loop {
        let batch = tokio::select! {
            () = context.stopped() => {
                return Err(Error::Interrupted { position, through: range.range.through });
            }
            batch = reader.next() => batch?,
        };
        for event in &batch.events {
            if next_ddl_finder.add_event(event) {
                break 'range;
            }
            counts.add(event);
            check.add_event(session, event, &context.masks).await.map_err(Error::sink(position))?;
        }
        progress.update(&counts, None, reader.position());
        if batch.is_last {
            break;
        }
    }
    progress.finish();
    check.finish(session, &context.masks).await.map_err(Error::sink(position))
}

/// Compares the changed rows with the destination, one portion at a time.
#[derive(Debug)]
pub(super) struct AllRows {
    /// The rows of the current portion.
    sample: Sample,
    /// Converts changes to the definitions that the destination has. `None` if these definitions
    /// are unknown: a table is then compared only up to its first DDL.
    first_versions: Option<FirstVersions>,
}

impl AllRows {
    pub(super) fn new(existing_tables: BTreeSet<String>) -> Self {
        AllRows { sample: Sample::new(existing_tables), first_versions: None }
    }

    /// Creates the check for tables that were restored from a backup into the source cluster. Such
    /// tables have their definitions from the start of the range, and no dump has rounded their
    /// values.
    pub(super) fn in_place(existing_tables: BTreeSet<String>) -> Self {
        let mut sample = Sample::new(existing_tables);
        sample.precision = Precision::Exact;
        AllRows { sample, first_versions: Some(FirstVersions::default()) }
    }

    pub(super) async fn add_event(
        &mut self,
        session: &mut Session,
        event: &Event,
        masks: &Masks,
    ) -> Result<(), SinkError> {
        match event {
            Event::Ddl(ddl) => match &mut self.first_versions {
                Some(first_versions) if !ddl.changes.is_empty() => {
                    ddl.changes.iter().for_each(|change| first_versions.follow(change));
                }
                _ => self.sample.add_ddl(ddl),
            },
            Event::Transaction(txn) => {
                for change in
                    txn.changes.iter().filter(|change| change.table.table.key_columns().is_some())
                {
                    if let Some(first_versions) = &self.first_versions {
                        let Some(change) = first_versions.convert(change) else { continue };
                        self.sample.add_change(txn.commit_ts, &change);
                    } else {
                        self.sample.add_change(txn.commit_ts, change);
                    }
                    if self.sample.is_nearly_full() {
                        self.compare_portion(session, masks).await?;
                    }
                }
            }
        }
        Ok(())
    }

    async fn compare_portion(
        &mut self,
        session: &mut Session,
        masks: &Masks,
    ) -> Result<(), SinkError> {
        for table in self.sample.tables.values_mut() {
            let rows: Vec<(u64, SampledRow)> = table.take_rows().into_iter().collect();
            for chunk in rows.chunks(ROWS_PER_QUERY) {
                compare_rows(session, table, chunk, masks).await?;
            }
        }
        self.sample.update_totals();
        Ok(())
    }

    pub(super) async fn finish(
        mut self,
        session: &mut Session,
        masks: &Masks,
    ) -> Result<Vec<String>, SinkError> {
        self.compare_portion(session, masks).await?;
        for table in self.first_versions.iter().flat_map(|versions| &versions.partly_compared) {
            tracing::warn!(
                table,
                "a DDL of the range removes rows of this table, or changes its key. Reparo cannot \
                 tell whether somebody has written to those rows since the backup was restored"
            );
        }
        let mut differences = Vec::new();
        for (name, table) in &self.sample.tables {
            let described: Vec<String> =
                table.suspects.values().flatten().take(MAX_DIFFERENCES).cloned().collect();
            if described.is_empty() && !table.suspects.is_empty() {
                differences.push(format!(
                    "{name}: {} no version in the binlogs",
                    counted_as(table.suspects.len(), "row matches", "rows match")
                ));
            }
            differences.extend(described);
        }
        differences.sort();
        differences.truncate(MAX_DIFFERENCES);
        Ok(differences)
    }
}

async fn compare_rows(
    session: &mut Session,
    table: &mut SampledTable,
    rows: &[(u64, SampledRow)],
    masks: &Masks,
) -> Result<(), SinkError> {
    let all: Vec<&SampledRow> = rows.iter().map(|(_, row)| row).collect();
    let are_all_known = have_known_states(session, table, &all).await?;
    for (hash, row) in rows {
        if are_all_known || have_known_states(session, table, &[row]).await? {
            table.suspects.remove(hash);
            table.matched.insert(*hash);
        } else {
            let text = (table.suspects.len() < MAX_DESCRIBED_SUSPECTS)
                .then(|| describe_mismatch(table, row, masks));
            table.suspects.entry(*hash).or_insert(text);
        }
    }
    Ok(())
}

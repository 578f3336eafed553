//! Checks that the pumps have the tables that a reader asks for.

use std::time::Duration;

use binlog_catalog::{CapturedTables, FilterLists, TableFilter};
use binlog_pull::{SchemaFetcher, SchemaStart};
use binlog_types::{CommitTs, Range, SchemaVersion};
use tokio::time::{Instant, sleep};

use super::Pumps;
use crate::error::Error;
use crate::names::{self, RequiredNames};

impl Pumps {
    /// Checks that the schema history knows all required names.
    ///
    /// A running pump reads the schema from TiKV about once a second. A new table may be missing
    /// until then, so this tries again for a while.
    pub(crate) async fn check_names(&self, required: &RequiredNames) -> Result<(), Error> {
        if self.running.is_empty() {
            let schema = self.stores.schema_history()?;
            let known = names::names_in_schema(schema.objects, schema.complete_version)?;
            return names::check_names(required, &known);
        }
        let fetcher = SchemaFetcher::new(self.cluster, self.members());
        let mut fetcher = fetcher
            .with_options(self.connect.clone(), SchemaStart::default(), self.schema_source.clone())
            .with_only_tables(required.to_wire());
        let started = Instant::now();
        let mut is_last_attempt = false;
        loop {
            let history =
                fetcher.versions(SchemaVersion(-1), SchemaVersion(0), names::SCHEMA_TIMEOUT).await;
            let (objects, known) =
                history.map_err(|source| Error::ReadFailed { position: CommitTs::ZERO, source })?;
            let checked = names::check_names(required, &names::names_in_schema(objects, known)?);
            if checked.is_ok() || is_last_attempt {
                return checked;
            }
            is_last_attempt = started.elapsed() > names::SCHEMA_TIMEOUT;
            if is_last_attempt {
                // The error suggests similar names, so fetch the names of all tables.
                fetcher = fetcher.with_only_tables(None);
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    fn captured_tables(&self) -> impl Iterator<Item = (String, &CapturedTables)> {
        let running = self.running.iter().map(|pump| &pump.captured);
        self.part_names().into_iter().zip(running.chain(self.stores.captured_tables()))
    }

    /// Whether a pump or a store has not captured the table throughout `range`.
    pub(crate) fn lacks_table(&self, database: &str, table: &str, range: Range) -> bool {
        let do_tables = vec![(database.to_owned(), table.to_owned())];
        let wanted = FilterLists { do_tables, ..FilterLists::default() };
        self.captured_tables().any(|(_, captured)| captured.check(&wanted, range).is_err())
    }

    pub(crate) fn captured_selection(&self, range: Range) -> Vec<String> {
        let pumps: Vec<_> = self.captured_tables().map(|(_, captured)| captured).collect();
        CapturedTables::common_entries(&pumps, range)
    }

    /// Tells the user which pumps and stores lack tables in `range`.
    pub(crate) fn notes_on_tables(&self, range: Range) -> impl Iterator<Item = String> {
        self.captured_tables().flat_map(move |(name, captured)| {
            captured.describe(range).map(move |text| format!("note: {name} {text}"))
        })
    }

    /// Checks that every pump and store has captured `tables` in `range`, and returns the filter's
    /// lists. Returns `None` without a check if the command only displays changes and names no
    /// tables.
    pub(crate) fn check_captured(
        &self,
        tables: &TableFilter,
        range: Range,
    ) -> Result<Option<FilterLists>, Error> {
        if self.is_display_only && names::to_wire(tables).is_none() {
            return Ok(None);
        }
        for (name, captured) in self.captured_tables() {
            captured
                .check(tables.lists(), range)
                .map_err(|why| Error::NotCaptured(format!("{name} {why}")))?;
        }
        Ok(Some(tables.lists().clone()))
    }
}

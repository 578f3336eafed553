//! Checks that the pumps have the tables that a reader asks for.

use std::time::Duration;

use binlog_catalog::names::QualifiedName;
use binlog_catalog::sql::backtick;
use binlog_catalog::{CapturedTables, FilterLists, SYSTEM_SCHEMAS, TableFilter};
use binlog_pump_client::{SchemaFetcher, SchemaStart};
use binlog_types::{CommitTs, Range, SchemaVersion};
use tokio::time::{Instant, sleep};

use super::Pumps;
use crate::error::Error;
use crate::names::{self, RequiredNames};

impl Pumps {
    /// Checks that the schema history contains all required names.
    ///
    /// A running pump reads the schema from TiKV about once a second. A new table may be missing
    /// until then, so this retries for a short time.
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
        if self.are_replicas() {
            // A table may have been dropped before the running pumps began.
            fetcher = fetcher.with_stored_histories(self.stores.schema_histories()?.into());
        }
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

    /// Makes subsequent completeness checks require every table that `tables` can select.
    pub(crate) fn require_tables(&mut self, tables: &TableFilter) {
        self.takes_any_tables = false;
        self.wanted = self.replicas.want(tables.lists());
    }

    /// Like [`Pumps::require_tables`], but a filter without names requires only the tables that the
    /// pumps of the cluster select.
    pub(crate) fn require_named_tables(&mut self, tables: &TableFilter) {
        if names::has_names(tables) {
            self.require_tables(tables);
        } else {
            self.takes_any_tables = true;
            self.wanted = self.replicas.want_captured(tables.lists());
        }
    }

    /// Whether transactions in `range` may be missing their rows of these tables.
    pub(crate) fn lacks_tables(&self, tables: &FilterLists, range: Range) -> bool {
        !self.replicas.have_all_tables()
            && !self.replicas.missing_tables(&self.replicas.want(tables), range).is_empty()
    }

    /// Whether each of the tables was in the selection of some pump throughout `range`.
    fn have_selected(&self, tables: &FilterLists, range: Range) -> bool {
        self.replicas.have_all_tables()
            || self.replicas.want(tables).never_captured(range).is_none()
    }

    /// See [`RangeFeed::captured_selection`](crate::RangeFeed::captured_selection).
    pub(crate) async fn captured_selection(&self, range: Range) -> Result<Vec<String>, Error> {
        // An undo must not omit the rows of a pump just because that pump is down.
        let mut unread = self.replicas.unread.iter();
        let end = Range { after: range.through.ts().prev().into(), ..range };
        if self.have_selected(&user_tables(), range)
            || unread.any(|pump| !self.have_selected(&pump.tables.lists(), end))
        {
            return Ok(Vec::new());
        }
        let pumps = self.replicas.selections();
        if pumps.iter().any(|pump| pump.has_exclusions()) {
            return self.captured_names(range).await;
        }
        Ok(CapturedTables::common_entries(&pumps, range))
    }

    /// Lists the captured databases and tables by name, because `-table` has no exclusions.
    async fn captured_names(&self, range: Range) -> Result<Vec<String>, Error> {
        let quoted = |name: &str| {
            let is_plain = name.chars().all(|c| c.is_alphanumeric() || c == '_');
            if is_plain { name.to_owned() } else { backtick(name) }
        };
        let mut values = Vec::new();
        let mut whole_database = String::new();
        for (database, table) in self.schema_history(range).await?.names() {
            let is_system = SYSTEM_SCHEMAS.contains(&database.to_lowercase().as_str());
            if is_system || table.is_empty() || database == whole_database {
                continue;
            }
            let one = QualifiedName::new(&database, &table).lists();
            let do_dbs = one.do_tables.iter().map(|(database, _)| database.clone()).collect();
            if self.have_selected(&FilterLists { do_dbs, ..FilterLists::default() }, range) {
                values.push(format!("{}.*", quoted(&database)));
                whole_database = database;
            } else if self.have_selected(&one, range) {
                values.push(format!("{}.{}", quoted(&database), quoted(&table)));
            }
        }
        Ok(values)
    }

    /// Describes what each pump and store captured, if together they do not cover all tables in
    /// `range`.
    pub(crate) fn notes_on_tables(&self, range: Range) -> Vec<String> {
        if !self.lacks_tables(&user_tables(), range) {
            return Vec::new();
        }
        let notes = self.replicas.read.iter().flat_map(|replica| {
            let name = &replica.holding.name;
            replica.captured.describe(range).map(move |text| format!("note: {name} {text}"))
        });
        notes.collect()
    }

    /// Checks that the pumps together selected `tables` throughout `range`. Returns the tables that
    /// a stream must require, or `None` if it accepts whatever is available.
    pub(crate) fn check_captured(
        &self,
        tables: &TableFilter,
        range: Range,
    ) -> Result<Option<FilterLists>, Error> {
        if self.replicas.have_all_tables() {
            return Ok(Some(tables.lists().clone()));
        }
        if self.is_display_only && self.takes_any_tables {
            return Ok(None);
        }
        if self.allows_missing_tables && self.lacks_tables(tables.lists(), range) {
            return Ok(None);
        }
        match self.replicas.want(tables.lists()).never_captured(range) {
            None => Ok(Some(tables.lists().clone())),
            Some(_) if self.allows_missing_tables => Ok(None),
            Some(hole) => Err(self.replicas.not_captured(&hole)),
        }
    }
}

fn user_tables() -> FilterLists {
    FilterLists { ignore_dbs: SYSTEM_SCHEMAS.map(str::to_owned).into(), ..FilterLists::default() }
}

//! Prevents a restore from overwriting live data.
//!
//! Before the first write, reparo reads the whole range and compares a sample of its rows with the
//! downstream. Each downstream row should match a state that the row had at some point in the
//! range, as it does after a backup has been loaded. Any other value means that the row has been
//! modified since, and that the restore would overwrite this change.
//!
//! A restore into the upstream cluster itself ([`in_place`]) or from a relay log compares all
//! changed rows instead of a sample ([`all_rows`]).
//!
//! - `sample` collects rows for each `table`, and `compare` looks them up downstream.
//!   `first_versions` converts rows that were written after a DDL.
//! - If the downstream is the upstream cluster, `changed_tables` selects the tables to restore,
//!   based on the DDL history that `dropped` reads.
//! - `saved_selection` and `table_positions` persist the selected tables and their progress.

mod all_rows;
mod changed_tables;
mod compare;
mod dropped;
mod first_versions;
mod in_place;
mod sample;
mod saved_selection;
mod table;
mod table_positions;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use binlog_catalog::ddl::{Statement, Subject};
use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Ddl, Event, SchemaChange, TableFilter};
use binlog_error::Error;
use binlog_formats::files::has_definition;
use binlog_range::{CheckedRange, Renames};
use binlog_runner::Context;
use binlog_runner::source_cluster::is_source;
use binlog_sql_client::definitions::{self, TableType};
use binlog_sql_client::{Destination, Session};
use binlog_types::CommitTs;

use self::all_rows::AllRows;
use self::sample::Sample;
use self::table::lowercase_name;
use crate::restore::settings::RestoreSettings;

pub(crate) use self::in_place::InPlace;
pub(crate) use self::table_positions::Position;

/// Checks whether a restore into a database would overwrite live data.
#[derive(Debug)]
pub(crate) struct LiveDataCheck {
    destination: Destination,
    start: CommitTs,
    renames: Renames,
    /// The selected tables that exist in the destination, formatted by [`lowercase_name`].
    existing_tables: BTreeSet<String>,
    is_source: bool,
    /// The user allows the restore to overwrite rows of the destination.
    overwrite_live: bool,
    /// The tables that reparo has just loaded from a backup.
    loaded_tables: BTreeSet<String>,
    /// The restore starts where the last one into this destination ended.
    continues_restore: bool,
    /// Databases in the range that `-rename` does not cover. Only tracked if the destination is the
    /// source cluster.
    unrenamed_databases: BTreeSet<String>,
    sample: Sample,
    /// Compares the tables with a key, if a sample is not enough.
    all_rows: Option<AllRows>,
    until_next_ddl: bool,
    reads_binlog_files: bool,
}

impl LiveDataCheck {
    /// Lists the destination's tables. Returns `None` if no check is needed: the restore cannot
    /// overwrite anything, or the user allows overwriting. As in the Go implementation, restores
    /// from its binlog files are not checked.
    ///
    /// # Errors
    /// [`Error::SourceCluster`] if the destination is the cluster that the binlogs come from, and
    /// neither `-rename` nor `in_place` is given.
    pub(crate) async fn open(
        settings: &RestoreSettings,
        range: &CheckedRange,
        in_place: Option<&InPlace>,
    ) -> Result<Option<Self>, Error> {
        let Some(destination) = settings.database().cloned() else { return Ok(None) };
        let new_file = matches!(&destination, Destination::Sqlite(path) if !path.exists());
        let is_relay_log = range.feed.is_relay_log();
        if new_file || range.feed.is_original_files() {
            return Ok(None);
        }
        let position = range.requested_range.after;
        let mut session = Session::open(&destination).await.map_err(Error::sink(position))?;
        let tls = &settings.range.cluster.tls;
        let is_source = is_source(&mut session, range.feed.cluster(), tls).await;
        let renames = settings.range.renames.clone();
        // The filter uses the old database names, but the destination uses the new ones. So with
        // renames, list all user tables.
        let filter = if renames.is_empty() {
            settings.range.tables.clone()
        } else {
            TableFilter::user_tables(&[], &[], &[], &[])
                .map_err(|error| Error::Config(error.to_string()))?
        };
        let existing_tables =
            read_tables(&mut session, &filter).await.map_err(Error::sink(position));
        session.close().await;
        if is_source.is_none() && in_place.is_none() {
            tracing::warn!(
                "cannot find out whether the downstream is the cluster that the binlogs come \
                 from; make sure that it is another one"
            );
        }
        let existing_tables = existing_tables?;
        // A relay log may not name its cluster. With `-rename`, assume the source cluster, because
        // users rename databases to restore them beside the live ones. Without `-rename`,
        // `InPlace::select` has already checked the destination.
        let is_source = is_source.unwrap_or(is_relay_log && !renames.is_empty());
        // A restore in place has selected only safe tables. Check them as in any other destination.
        let is_source = is_source && in_place.is_none();
        if is_source && renames.is_empty() {
            return Err(Error::SourceCluster { databases: "its databases".to_owned() });
        }
        if !is_source && (existing_tables.is_empty() || settings.overwrite_live) {
            return Ok(None);
        }
        let all_rows = match in_place {
            Some(_) => Some(AllRows::in_place(existing_tables.clone())),
            None => is_relay_log.then(|| AllRows::new(existing_tables.clone())),
        };
        Ok(Some(LiveDataCheck {
            destination,
            start: position,
            renames,
            sample: Sample::new(existing_tables.clone()),
            existing_tables,
            is_source,
            overwrite_live: settings.overwrite_live,
            loaded_tables: settings.loaded_tables.clone(),
            continues_restore: settings.continue_last,
            unrenamed_databases: BTreeSet::new(),
            all_rows,
            until_next_ddl: settings.until_next_ddl,
            reads_binlog_files: settings.range.source.is_files() && !is_relay_log,
        }))
    }

    /// Expects the result of the last restore in the destination, as `-continue` does.
    pub(crate) fn continuing(self) -> Self {
        LiveDataCheck { continues_restore: true, ..self }
    }

    pub(crate) fn add_event(&mut self, event: &Event) {
        match event {
            Event::Transaction(txn) => {
                for change in &txn.changes {
                    self.note_unrenamed(&change.table.schema);
                    // The Go implementation may have written the earlier files of a directory.
                    if !self.reads_binlog_files || has_definition(change) {
                        self.sample.add_change(txn.commit_ts, change);
                    }
                }
            }
            Event::Ddl(ddl) => {
                if ddl.changes.is_empty() {
                    self.note_unrenamed_in_text(ddl);
                }
                for change in &ddl.changes {
                    match change {
                        // This is harmless if the database exists, as TiDB's `test` always does.
                        SchemaChange::CreateDatabase(_) => {}
                        SchemaChange::AlterDatabase { after: database, .. }
                        | SchemaChange::DropDatabase { database, .. } => {
                            self.note_unrenamed(&database.name)
                        }
                        SchemaChange::CreateTable(table)
                        | SchemaChange::DropTable(table)
                        | SchemaChange::RecoverTable(table)
                        | SchemaChange::AlterTable { after: table, .. }
                        | SchemaChange::TruncateTable { after: table, .. }
                        | SchemaChange::DropPartitions { after: table, .. } => {
                            self.note_unrenamed(&table.schema)
                        }
                        SchemaChange::RenameTable { before: one, after: other }
                        | SchemaChange::ExchangePartition { partitioned: one, plain: other } => {
                            self.note_unrenamed(&one.schema);
                            self.note_unrenamed(&other.schema);
                        }
                    }
                }
                self.sample.add_ddl(ddl);
            }
        }
    }

    /// Calls `note_unrenamed` for the databases in a DDL's text. The Go implementation's relay log
    /// has only this text, and no schema changes.
    fn note_unrenamed_in_text(&mut self, ddl: &Ddl) {
        match Statement::parse(&ddl.query).subject {
            Subject::Database { name, drop: true } => self.note_unrenamed(&name),
            Subject::Tables(tables) => {
                for (database, _) in tables {
                    self.note_unrenamed(database.as_deref().unwrap_or(&ddl.schema));
                }
            }
            Subject::Database { .. } | Subject::Other => {}
        }
    }

    /// Records `database` if the restore would write to it in the source cluster, under its live
    /// name.
    fn note_unrenamed(&mut self, database: &str) {
        if self.is_source
            && !self.renames.is_new_name(database)
            && !self.unrenamed_databases.contains(database)
        {
            self.unrenamed_databases.insert(database.to_owned());
        }
    }

    /// Compares the destination with the range. Call this after the last event.
    ///
    /// # Errors
    /// [`Error::SourceCluster`], [`Error::NewNameTaken`] and [`Error::LiveDestination`] if the
    /// restore would overwrite rows.
    pub(crate) async fn finish(
        mut self,
        range: &CheckedRange,
        context: &Context,
    ) -> Result<(), Error> {
        if !self.unrenamed_databases.is_empty() {
            let databases: Vec<String> = self.unrenamed_databases.into_iter().collect();
            return Err(Error::SourceCluster { databases: databases.join(", ") });
        }
        if self.overwrite_live {
            return Ok(());
        }
        let has_new_name = |name: &&String| {
            !self.loaded_tables.contains(*name)
                && name
                    .split_once('.')
                    .is_some_and(|(database, _)| self.renames.is_new_name(database))
        };
        if self.is_source
            && !self.continues_restore
            && let Some(table) = self.existing_tables.iter().find(has_new_name)
        {
            return Err(Error::NewNameTaken { table: table.clone() });
        }
        let position = self.start;
        let mut session = Session::open(&self.destination).await.map_err(Error::sink(position))?;
        let mut differences = Vec::new();
        if let Some(check) = self.all_rows
            && !range.range.is_empty()
        {
            // `check` covers the tables with a key, so only keyless tables need the sample.
            self.sample.tables.retain(|_, table| table.version.key.is_none());
            let find = all_rows::find_differences(
                &mut session,
                range,
                check,
                self.until_next_ddl,
                context,
            );
            differences = find.await?;
        }
        let sampled = compare::find_differences(
            &mut session,
            &self.sample,
            self.continues_restore,
            &context.masks,
        )
        .await;
        session.close().await;
        differences.extend(sampled.map_err(Error::sink(position))?);
        if differences.is_empty() {
            Ok(())
        } else {
            Err(Error::LiveDestination { rows: differences.join("; ") })
        }
    }
}

/// The tables of the destination that the filter selects, formatted by [`lowercase_name`].
pub(crate) async fn read_tables(
    session: &mut Session,
    filter: &TableFilter,
) -> Result<BTreeSet<String>, binlog_sql_client::Error> {
    if session.is_sqlite() {
        let names = session.read(definitions::sqlite::all_tables()).await?;
        let names = names.iter().map(|name| name.folded());
        let is_selected = |name: &String| {
            name.split_once('.').is_some_and(|(schema, table)| filter.allows(schema, table))
        };
        return Ok(names.filter(is_selected).collect());
    }
    let mut tables = session.read(definitions::tables_of_type(TableType::Table)).await?;
    tables.retain(|name| filter.allows(&name.database, &name.table));
    Ok(tables.iter().map(|name| lowercase_name(&name.database, &name.table)).collect())
}

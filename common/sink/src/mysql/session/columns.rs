//! Tracks the columns of the downstream tables, which may differ from the upstream columns.
//!
//! The sink reads each table's columns once. From then on it computes the effect of each DDL on
//! them, because rereading them would have to wait for the DDL. It rereads a table only if the
//! result of a DDL is unknown: the DDL was skipped, an earlier run may have applied it, or it
//! dropped a database.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Column, Ddl, Event, SchemaChange, Table, TableKind, TableRef, doubt_about};
use binlog_sql_client::definitions;
use binlog_types::{CommitTs, DoubtCause};
use tokio::time::Instant;

use crate::ddl::exact_keys::{UNICODE_9, is_unicode_9_key};
use crate::mysql::session::own_indexes::OwnIndexes;
use crate::mysql::session::sink_connection::Connection;
use crate::mysql::session::width::{DestinationType, is_narrower};
use crate::mysql::work::pipeline::Pipeline;
use crate::sql::generated::is_zoned;
use crate::sql::layout::TableDifferences;
use crate::{Doubts, Error, SinkOptions};

/// How often to reread the definition of a table that lacks columns, in case somebody has added
/// them.
const REREAD_INTERVAL: Duration = Duration::from_secs(30);

/// The columns that a table has in the destination.
#[derive(Debug, Default)]
struct TableColumns {
    /// Maps each lowercase column name to whether the column is writable (not generated). Empty:
    /// the table does not exist, and the first statement for it will fail.
    is_writable: HashMap<String, bool>,
    /// When the sink noticed that columns of the source are missing.
    missing_since: Option<Instant>,
    /// The unique columns whose collation treats values as equal that the source distinguishes.
    merging_keys: Vec<String>,
    /// Whether the sink has seen rows of the table.
    has_seen_rows: bool,
    own_indexes: OwnIndexes,
}

impl TableColumns {
    fn of(table: &Table) -> Self {
        let visible = table.columns.iter().filter(|c| c.is_visible());
        let is_writable =
            visible.map(|c| (c.name.folded(), c.is_writable() || is_zoned(table, c))).collect();
        TableColumns { is_writable, ..TableColumns::default() }
    }

    /// Changes the columns as an ALTER TABLE of the source does.
    fn apply_alter(&mut self, before: &Table, after: &Table) {
        let before = TableColumns::of(before).is_writable;
        let after = TableColumns::of(after).is_writable;
        if self.is_writable.is_empty() {
            return;
        }
        self.is_writable.retain(|name, _| after.contains_key(name) || !before.contains_key(name));
        for (name, is_writable) in after {
            if before.get(&name) != Some(&is_writable) {
                self.is_writable.insert(name, is_writable);
            }
        }
    }
}

/// The tables whose columns the sink knows.
#[derive(Debug, Default)]
pub(crate) struct DestinationColumns {
    tables_by_schema: HashMap<Arc<str>, HashMap<String, TableColumns>>,
    /// The sink reads a table's definition only after the events up to this ticket are applied (see
    /// [`crate::Ticket`]).
    readable_after: u64,
    last_ddl_ticket: u64,
    /// The number of tables read since the cache was last cleared.
    read_count: usize,
    /// See [`crate::SinkOptions::skip_missing_columns`].
    skip_missing_columns: bool,
    /// See [`crate::SinkOptions::guards_own_rows`].
    guards_own_rows: bool,
}

impl DestinationColumns {
    pub(crate) fn new(options: &SinkOptions) -> Self {
        let SinkOptions { skip_missing_columns, guards_own_rows, .. } = *options;
        DestinationColumns {
            skip_missing_columns,
            guards_own_rows,
            ..DestinationColumns::default()
        }
    }

    fn get(&self, table: &TableRef) -> Option<&TableColumns> {
        self.tables_by_schema.get(&table.schema)?.get(&table.table.name)
    }

    fn get_mut(&mut self, table: &TableRef) -> Option<&mut TableColumns> {
        self.tables_by_schema.get_mut(&table.schema)?.get_mut(&table.table.name)
    }

    fn insert(&mut self, table: &TableRef, columns: TableColumns) {
        let tables = self.tables_by_schema.entry(Arc::clone(&table.schema)).or_default();
        tables.insert(table.table.name.clone(), columns);
    }

    fn remove(&mut self, table: &TableRef) -> Option<TableColumns> {
        self.tables_by_schema.get_mut(&table.schema)?.remove(&table.table.name)
    }

    /// Forgets all tables. The sink reads each one again before its next event, after all submitted
    /// DDLs are done.
    pub(crate) fn forget_all(&mut self) {
        self.tables_by_schema.clear();
        self.read_count = 0;
        self.readable_after = self.last_ddl_ticket;
    }

    /// Reads the tables that `events` change, unless their columns are known.
    pub(crate) async fn read_tables(
        &mut self,
        connection: &mut Connection,
        pipeline: &Pipeline,
        events: &[Event],
    ) -> Result<(), Error> {
        if self.read_count > 5 * binlog_catalog::packed::MAX_CACHED_TABLES {
            self.forget_all();
        }
        let now = Instant::now();
        for event in events {
            match event {
                Event::Transaction(txn) => {
                    let mut last_table: Option<&Arc<Table>> = None;
                    for change in &txn.changes {
                        let table = &change.table;
                        if !last_table.is_some_and(|last| Arc::ptr_eq(last, &table.table)) {
                            self.read_table(connection, pipeline, table).await?;
                            self.read_indexes(connection, pipeline, table, now).await?;
                            self.doubt_inexact_columns(&connection.doubts, table, txn.commit_ts);
                        }
                        last_table = Some(&table.table);
                    }
                }
                Event::Ddl(ddl) => {
                    for change in &ddl.changes {
                        if let SchemaChange::CreateTable(table)
                        | SchemaChange::AlterTable { before: table, .. }
                        | SchemaChange::RenameTable { before: table, .. } = change
                            && table.table.kind == TableKind::Table
                        {
                            self.read_table(connection, pipeline, table).await?;
                            self.read_indexes(connection, pipeline, table, now).await?;
                        }
                    }
                }
            }
        }
        Ok(())
    }

    /// Flags a table as suspect, once in a run, if the destination computes columns that depend on
    /// the writer's time zone, or may merge unique values.
    fn doubt_inexact_columns(&mut self, doubts: &Doubts, table: &TableRef, commit_ts: CommitTs) {
        let known = self.get_mut(table);
        let Some(columns) = known.filter(|columns| !columns.has_seen_rows) else { return };
        columns.has_seen_rows = true;
        if !columns.merging_keys.is_empty() {
            let reason = format!(
                "the downstream only approximates {UNICODE_9}, so unique values of {} can replace \
                 each other. Give them a binary collation there",
                columns.merging_keys.join(", ")
            );
            doubts.add(doubt_about(table, commit_ts, DoubtCause::Definition, reason));
        }
        let is_computed = |c: &&Column| columns.is_writable.get(&c.name.folded()) == Some(&false);
        let zoned =
            table.table.columns.iter().filter(|c| is_zoned(&table.table, c)).filter(is_computed);
        let names: Vec<&str> = zoned.map(|column| column.name.as_str()).collect();
        if !names.is_empty() {
            let reason = format!(
                "the downstream computes {} in UTC, and the upstream in the time zone of each \
                 writer. Make them plain columns there",
                names.join(", ")
            );
            doubts.add(doubt_about(table, commit_ts, DoubtCause::Value, reason));
        }
    }

    async fn read_table(
        &mut self,
        connection: &mut Connection,
        pipeline: &Pipeline,
        table: &TableRef,
    ) -> Result<(), Error> {
        if let Some(columns) = self.get(table) {
            if columns
                .missing_since
                .is_none_or(|missing_since| missing_since.elapsed() < REREAD_INTERVAL)
            {
                return Ok(());
            }
            self.readable_after = self.last_ddl_ticket;
        }
        pipeline.wait_for(self.readable_after).await;
        let mut columns = read_columns(connection, table, self.skip_missing_columns).await?;
        columns.own_indexes = self.remove(table).unwrap_or_default().own_indexes;
        self.read_count += 1;
        self.insert(table, columns);
        Ok(())
    }

    /// Reads the table's own unique indexes, if that is due. Never waits for a DDL.
    async fn read_indexes(
        &mut self,
        connection: &mut Connection,
        pipeline: &Pipeline,
        table: &TableRef,
        now: Instant,
    ) -> Result<(), Error> {
        let known_tables = self.read_count;
        if self.guards_own_rows
            && let Some(TableColumns { own_indexes, .. }) = self.get_mut(table)
            && own_indexes.are_expired(now, known_tables)
            && pipeline.has_done(own_indexes.readable_after)
        {
            let read = own_indexes.read(connection, table).await;
            read.map_err(Error::cannot("read the downstream's indexes"))?;
        }
        Ok(())
    }

    /// Computes how the DDL of `ticket` changes the columns. `may_be_applied`: an earlier run may
    /// have applied it.
    pub(crate) fn apply_ddl(&mut self, ddl: &Ddl, may_be_applied: bool, ticket: u64) {
        self.last_ddl_ticket = ticket;
        if ddl.changes.is_empty() {
            // The DDL was skipped, and an operator may have made the change by hand. So reread all
            // table definitions.
            return self.forget_all();
        }
        let mut renamed = Vec::new();
        for change in &ddl.changes {
            match change {
                SchemaChange::CreateDatabase(_)
                | SchemaChange::AlterDatabase { .. }
                | SchemaChange::TruncateTable { .. }
                | SchemaChange::DropPartitions { .. }
                | SchemaChange::ExchangePartition { .. } => {}
                SchemaChange::DropDatabase { database, .. } => {
                    self.tables_by_schema.remove(database.name.as_str());
                    self.readable_after = ticket;
                }
                SchemaChange::CreateTable(table) if !may_be_applied => {
                    if self.get(table).is_none_or(|columns| columns.is_writable.is_empty()) {
                        self.insert(table, TableColumns::of(&table.table));
                    }
                }
                SchemaChange::AlterTable { before, after } if !may_be_applied => {
                    if let Some(mut columns) = self.remove(before) {
                        columns.apply_alter(&before.table, &after.table);
                        self.insert(after, columns);
                    }
                }
                SchemaChange::RenameTable { before, after } if !may_be_applied => {
                    if let Some(columns) = self.remove(before) {
                        renamed.push((after, columns));
                    }
                }
                SchemaChange::DropTable(table) if !may_be_applied => {
                    self.insert(table, TableColumns::default())
                }
                SchemaChange::CreateTable(table)
                | SchemaChange::AlterTable { after: table, .. }
                | SchemaChange::DropTable(table)
                | SchemaChange::RecoverTable(table) => self.reread_after(table, ticket),
                SchemaChange::RenameTable { before, after } => {
                    self.reread_after(before, ticket);
                    self.reread_after(after, ticket);
                }
            }
        }
        for (table, columns) in renamed {
            self.insert(table, columns);
        }
        for table in ddl.changes.iter().flat_map(SchemaChange::tables) {
            if let Some(columns) = self.get_mut(table) {
                columns.own_indexes.expire_after(ticket);
            }
        }
    }

    fn reread_after(&mut self, table: &TableRef, ticket: u64) {
        self.remove(table);
        self.readable_after = ticket;
    }

    /// Returns how the destination's columns differ from the columns in this version of the
    /// source's table.
    pub(crate) fn differences(&self, table: &TableRef) -> TableDifferences {
        let Some(columns) = self.get(table).filter(|columns| !columns.is_writable.is_empty())
        else {
            return TableDifferences::default();
        };
        let mut differences = TableDifferences::default();
        let mut written = 0;
        for (offset, column) in
            table.table.columns.iter().enumerate().filter(|(_, c)| c.is_writable())
        {
            match columns.is_writable.get(&column.name.folded()) {
                Some(true) => written += 1,
                Some(false) => differences.unwritable_columns.push(offset),
                None if self.skip_missing_columns => differences.unwritable_columns.push(offset),
                // The next statement will fail, with the name of the column.
                None => {}
            }
        }
        for (offset, column) in
            table.table.columns.iter().enumerate().filter(|(_, c)| is_zoned(&table.table, c))
        {
            if columns.is_writable.get(&column.name.folded()) == Some(&true) {
                differences.plain_columns.push(offset);
                written += 1;
            }
        }
        differences.has_extra_columns =
            columns.is_writable.values().filter(|writable| **writable).count() > written;
        differences.own_indexes.clone_from(&columns.own_indexes.list);
        differences
    }
}

async fn read_columns(
    connection: &mut Connection,
    table: &TableRef,
    skip_missing_columns: bool,
) -> Result<TableColumns, Error> {
    let sink_error = Error::cannot("read the downstream's columns");
    let schema = &*table.schema;
    let name = table.table.name.as_str();

    let mut columns = TableColumns::default();
    let mut types: HashMap<String, DestinationType> = HashMap::new();
    for column in connection.read(definitions::columns(schema, name)).await.map_err(sink_error)? {
        if column.is_hidden_key() {
            continue;
        }
        let source = table.table.column(&column.name);
        if source.is_some_and(|source| is_unicode_9_key(&table.table, source))
            && column.collation.ends_with("_ci")
            && column.collation != UNICODE_9
        {
            columns.merging_keys.push(column.name.clone());
        }
        let column_type = column.column_type.to_lowercase();
        types.insert(
            column.name.folded(),
            DestinationType { column_type, max_length: column.max_length },
        );
        columns.is_writable.insert(column.name.folded(), !column.is_generated());
    }
    if columns.is_writable.is_empty() {
        return Ok(columns);
    }
    let mut missing = Vec::new();
    let mut too_small = Vec::new();
    for column in table.table.columns.iter().filter(|c| c.is_writable()) {
        match types.get(&column.name.folded()) {
            None => missing.push(column.name.as_str()),
            Some(ty) if is_narrower(ty, column) => too_small.push(column.name.as_str()),
            Some(_) => {}
        }
    }
    if skip_missing_columns && !missing.is_empty() {
        tracing::warn!(
            schema, table = name, columns = ?missing,
            "the downstream is missing columns: their values are skipped"
        );
        columns.missing_since = Some(Instant::now());
    }
    if !too_small.is_empty() {
        tracing::warn!(
            schema, table = name, columns = ?too_small,
            "columns are smaller in the downstream than in the upstream: longer values will be cut, \
             or refused if sql-mode is strict"
        );
    }
    Ok(columns)
}

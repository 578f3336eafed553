//! Maps rows from binlog files to the current downstream tables. The files contain no keys, so the
//! keys are read from the downstream.

use std::collections::HashMap;
use std::sync::Arc;

use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::{ChangeKind, Column, Event, Row, RowChange, Table, TableFilter, TableRef};
use binlog_error::Error;
use binlog_sql_client::Session;
use binlog_types::{CommitTs, TableId};

use super::expected::ExpectedContents;
use super::lineage::{Lineage, TrackedTable};

/// The maximum number of cached mappings. A full cache is cleared.
const MAX_MAPPINGS: usize = 4096;

/// Adds an event during the first pass over the files. That pass tracks each table through renames
/// and drops.
pub(super) fn add_to_lineage(lineage: &mut Lineage, event: &Event) {
    match event {
        Event::Ddl(ddl) => lineage.add_ddl(ddl),
        Event::Transaction(txn) => {
            for change in &txn.changes {
                lineage.table_number(&change.table.schema, &change.table.table.name);
            }
        }
    }
}

#[derive(Debug)]
struct DestinationTable {
    table: TableRef,
    key: Option<Vec<usize>>,
    has_primary_key: bool,
}

/// Maps the changes to the destination's tables in a second pass over the files.
#[derive(Debug)]
pub(super) struct FileMapper {
    /// The tables at the end of the range, from the first pass.
    final_lineage: Lineage,
    /// The tables at the position of the second pass.
    current_lineage: Lineage,
    /// The destination's tables, by their number in `final_lineage`. None: the destination lacks
    /// the table, or the range has dropped it.
    destination_tables: Vec<Option<DestinationTable>>,
    /// Cached column mappings, by table number and the memory address of the table's definition
    /// from the files.
    mappings: HashMap<(usize, usize), Mapping>,
}

/// Maps the columns of a row from the files to the columns of the destination's table.
#[derive(Debug)]
struct Mapping {
    /// For each column of the destination's table, the index of its value in a row from the files.
    columns: Arc<[Option<usize>]>,
    /// Keeps the definition alive, because its address is part of the cache key and must not be
    /// reused.
    _definition: Arc<Table>,
}

impl FileMapper {
    /// Asks the destination for the definition of each table that should exist at the end of the
    /// range.
    pub(super) async fn open(
        final_lineage: Lineage,
        session: &mut Session,
        filter: &TableFilter,
        expected: &mut ExpectedContents,
    ) -> Result<Self, binlog_sink::Error> {
        let mut destination_tables = Vec::new();
        for (number, tracked) in final_lineage.tables().iter().enumerate() {
            let TrackedTable {
                name: Some(QualifiedName { database: schema, table: name }),
                is_rowless: false,
                ..
            } = tracked
            else {
                destination_tables.push(None);
                continue;
            };
            let described = session.describe(schema, name).await?;
            destination_tables.push(described.map(|table| {
                let table = Table { id: table_id(number), ..table };
                let key = table.key_columns();
                let has_primary_key = table.indexes.iter().any(|index| index.primary);
                DestinationTable {
                    table: TableRef { schema: schema.as_str().into(), table: Arc::new(table) },
                    key,
                    has_primary_key,
                }
            }));
            if tracked.created_in_range && filter.allows(schema, name) {
                match destination_tables.last().and_then(Option::as_ref) {
                    Some(destination_table) => {
                        expected.created_tables.insert(table_id(number));
                        expected.tables.follow(&destination_table.table);
                    }
                    None => {
                        expected.required_tables.insert(QualifiedName::new(schema, name));
                    }
                }
            }
        }
        expected.absent_tables = final_lineage.absent_tables(filter);
        Ok(FileMapper {
            final_lineage,
            current_lineage: Lineage::default(),
            destination_tables,
            mappings: HashMap::new(),
        })
    }

    pub(super) fn add_event(
        &mut self,
        event: &Event,
        expected: &mut ExpectedContents,
    ) -> Result<(), Error> {
        match event {
            Event::Ddl(ddl) => {
                self.current_lineage.add_ddl(ddl);
                self.mappings.clear();
                Ok(())
            }
            Event::Transaction(txn) => txn
                .changes
                .iter()
                .try_for_each(|change| self.add_change(txn.commit_ts, change, expected)),
        }
    }

    fn add_change(
        &mut self,
        commit_ts: CommitTs,
        change: &RowChange,
        expected: &mut ExpectedContents,
    ) -> Result<(), Error> {
        let number =
            self.current_lineage.table_number(&change.table.schema, &change.table.table.name);
        let Some(tracked) = self.final_lineage.table(number) else { return Ok(()) };
        // The range drops this table later, so its rows are not compared.
        let Some(QualifiedName { database: schema, table: name }) = &tracked.name else {
            return Ok(());
        };
        let Some(destination_table) = self.destination_tables.get(number).and_then(Option::as_ref)
        else {
            expected.required_tables.insert(QualifiedName::new(schema, name));
            expected.add_uncompared_row(format!("{schema}.{name} is not in the downstream"));
            return Ok(());
        };
        let leave_out = |expected: &mut ExpectedContents, reason: &str| {
            expected.created_tables.remove(&table_id(number));
            expected.add_uncompared_row(format!("{schema}.{name} {reason}"));
            Ok(())
        };
        if commit_ts <= tracked.rows_known_after {
            return leave_out(expected, "got or lost rows later without binlogs of them");
        }
        if !tracked.keeps_key(destination_table.has_primary_key, commit_ts) {
            return leave_out(expected, "got another key later");
        }
        if destination_table.key.is_none() && !tracked.created_in_range {
            return leave_out(
                expected,
                "has no key, and the range did not create it, so its earlier rows are not known",
            );
        }
        let key = (number, Arc::as_ptr(&change.table.table) as usize);
        let columns = match self.mappings.get(&key) {
            Some(mapping) => Arc::clone(&mapping.columns),
            None => {
                if self.mappings.len() >= MAX_MAPPINGS {
                    self.mappings.clear();
                }
                let columns =
                    map_columns(tracked, destination_table, &change.table.table, commit_ts);
                let mapping = Mapping {
                    columns: Arc::clone(&columns),
                    _definition: Arc::clone(&change.table.table),
                };
                self.mappings.insert(key, mapping);
                columns
            }
        };
        let is_missing = |column: &usize| columns.get(*column).is_none_or(Option::is_none);
        match &destination_table.key {
            Some(key) if key.iter().any(is_missing) => {
                return leave_out(
                    expected,
                    "has rows in the files that are missing the columns of its key",
                );
            }
            None if writable_columns(&destination_table.table.table)
                .any(|column| is_missing(&column)) =>
            {
                let reason = format!(
                    "{schema}.{name} has no key, and its columns changed: its rows are only counted"
                );
                expected.countable_tables.insert(table_id(number), reason);
            }
            Some(_) | None => {}
        }
        let map_row = |row: &Row| -> Row {
            columns
                .iter()
                .map(|column| column.and_then(|index| row.get(index).cloned().flatten()))
                .collect()
        };
        let kind = match &change.kind {
            ChangeKind::Insert(row) => ChangeKind::Insert(map_row(row)),
            ChangeKind::Delete(row) => ChangeKind::Delete(map_row(row)),
            ChangeKind::Update { before, after } => {
                ChangeKind::Update { before: map_row(before), after: map_row(after) }
            }
        };
        expected.add_change(commit_ts, &RowChange { table: destination_table.table.clone(), kind })
    }
}

/// For each column of the destination's table, returns the index of its value in a row committed at
/// `commit_ts`.
fn map_columns(
    tracked: &TrackedTable,
    destination_table: &DestinationTable,
    file_table: &Table,
    commit_ts: CommitTs,
) -> Arc<[Option<usize>]> {
    let index = |column: &Column| {
        let index = file_table.columns.iter().position(|c| c.name.is_same_name(&column.name))?;
        tracked.keeps_column(&column.name, commit_ts).then_some(index)
    };
    destination_table.table.table.columns.iter().map(index).collect()
}

fn writable_columns(table: &Table) -> impl Iterator<Item = usize> {
    table
        .columns
        .iter()
        .enumerate()
        .filter(|(_, column)| column.is_writable())
        .map(|(index, _)| index)
}

/// Returns an id for the table with this number, because the files have none.
fn table_id(number: usize) -> TableId {
    TableId(number as i64 + 1)
}

//! Converts row changes to the definitions that their tables had at the start of the range.
//!
//! After a RENAME or ALTER, a change refers to a table name and columns that will not exist
//! downstream until the restore has run that DDL. Table and column IDs are stable, so they are used
//! to locate the downstream row.

use std::collections::{BTreeSet, HashMap};

use binlog_catalog::{
    ChangeKind, Column, Row, RowChange, SchemaChange, Table, TableKind, TableRef,
};
use binlog_net_changes::TableVersion;
use binlog_types::TableId;

use super::table::lowercase_name;

/// The initial definition of each table that a DDL of the range has changed.
#[derive(Debug, Default)]
pub(super) struct FirstVersions {
    /// The initial definitions. `None` for a table whose further changes cannot be compared with
    /// the destination, for example after a TRUNCATE.
    tables: HashMap<TableId, Option<TableRef>>,
    /// The destination's tables in which the range removes or changes rows that cannot be compared.
    pub(super) partly_compared: BTreeSet<String>,
}

impl FirstVersions {
    /// Records the effect of a DDL. Call this in stream order.
    pub(super) fn follow(&mut self, change: &SchemaChange) {
        match change {
            SchemaChange::AlterTable { before, after }
            | SchemaChange::RenameTable { before, after }
                if TableVersion::new(before).same_identity(&TableVersion::new(after)) =>
            {
                self.tables.entry(before.table.id).or_insert_with(|| Some(before.clone()));
            }
            SchemaChange::CreateTable(table) => {
                self.tables.insert(table.table.id, None);
            }
            SchemaChange::TruncateTable { before, after } => {
                self.stop_following(before);
                self.tables.insert(after.table.id, None);
            }
            _ => change.tables().into_iter().for_each(|table| self.stop_following(table)),
        }
    }

    fn stop_following(&mut self, table: &TableRef) {
        let previous_entry = self.tables.insert(table.table.id, None);
        // Without an entry, no DDL has changed the table, so `table` is its initial definition.
        let first = previous_entry.unwrap_or_else(|| Some(table.clone()));
        if let Some(first) = first.filter(|first| first.table.kind == TableKind::Table) {
            self.partly_compared.insert(lowercase_name(&first.schema, &first.table.name));
        }
    }

    /// Returns the change with the destination's name and columns, or `None` if it concerns none of
    /// the destination's rows.
    pub(super) fn convert(&self, change: &RowChange) -> Option<RowChange> {
        let Some(first) = self.tables.get(&change.table.table.id) else {
            return Some(change.clone());
        };
        let first = first.clone()?;
        let convert = |row| with_columns_of(&first.table, &change.table.table, row);
        let kind = match &change.kind {
            ChangeKind::Insert(row) => ChangeKind::Insert(convert(row)),
            ChangeKind::Delete(row) => ChangeKind::Delete(convert(row)),
            ChangeKind::Update { before, after } => {
                ChangeKind::Update { before: convert(before), after: convert(after) }
            }
        };
        Some(RowChange { table: first, kind })
    }
}

/// Converts `row` from the columns of `present` to the columns of `first`, by column id. A dropped
/// column gets no value. Neither does a column whose type was converted, because TiDB gave it a new
/// id.
fn with_columns_of(first: &Table, present: &Table, row: &Row) -> Row {
    let value = |column: &Column| {
        let position = present.columns.iter().position(|other| other.id == column.id)?;
        row.get(position)?.clone()
    };
    first.columns.iter().map(value).collect()
}

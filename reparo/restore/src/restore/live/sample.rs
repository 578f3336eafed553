//! Samples the rows that a range changes, for comparison with the downstream.
//!
//! A state is a row's content between two changes. The sample holds up to [`MAX_STATES`] states,
//! enough for every row of a small range. For a larger range, it keeps the rows with the smallest
//! key hashes. An evicted row is never readmitted, so the sample has seen every change of the rows
//! it keeps.

use std::collections::{BTreeSet, HashMap};

use binlog_catalog::ddl::{Statement, Subject};
use binlog_catalog::names::SqlName as _;
use binlog_catalog::{ChangeKind, ColumnType, Ddl, RowChange, SchemaChange, Table, TableRef};
use binlog_net_changes::{TableVersion, TableVersions, VersionId};
use binlog_types::CommitTs;

use super::table::{Precision, SampledTable, lowercase_name};

/// The limit on states across all tables. A state takes about as much memory as its row, but at
/// most 256 bytes per value.
const MAX_STATES: usize = 20_000;
/// The per-table row limit never drops below this. If 5% of the rows were modified, a sample of 64
/// contains one with a probability of 96%.
pub(super) const MIN_ROWS: usize = 64;

/// Sampled rows with their states. Each row in the destination should match one of its states.
#[derive(Debug, Default)]
pub(super) struct Sample {
    /// Tables in the destination, as `db.table` in lower case.
    existing_tables: BTreeSet<String>,
    pub(super) tables: HashMap<String, SampledTable>,
    pub(super) precision: Precision,
    /// Keep at most this many rows of each table.
    max_table_rows: usize,
    state_count: usize,
    /// See [`SampledTable::needs_flush`].
    needs_flush: bool,
    created_tables: BTreeSet<String>,
    /// Tables that the range has replaced or altered. The destination still has the earlier table,
    /// so later changes are not compared.
    ignored_tables: BTreeSet<String>,
    versions: TableVersions,
    /// Maps each table version to the table's name, or to `None` if its rows are not compared.
    compared_tables: HashMap<VersionId, Option<String>>,
}

impl Sample {
    pub(super) fn new(existing_tables: BTreeSet<String>) -> Self {
        Sample { existing_tables, max_table_rows: MAX_STATES, ..Sample::default() }
    }

    pub(super) fn add_change(&mut self, commit_ts: CommitTs, change: &RowChange) {
        let version = self.versions.add(&change.table);
        if !self.compared_tables.contains_key(&version) {
            let name = self.start_table(&change.table);
            self.compared_tables.insert(version, name);
        }
        let Some(Some(name)) = self.compared_tables.get(&version) else { return };
        let Some(table) = self.tables.get_mut(name) else { return };
        self.state_count -= table.state_count;
        match &change.kind {
            ChangeKind::Insert(row) => {
                table.add_change(commit_ts, None, Some(row), self.max_table_rows)
            }
            ChangeKind::Delete(row) => {
                table.add_change(commit_ts, Some(row), None, self.max_table_rows)
            }
            ChangeKind::Update { before, after } => {
                if table.version.is_same_row(before, after) {
                    table.add_change(commit_ts, Some(before), Some(after), self.max_table_rows);
                } else {
                    table.add_change(commit_ts, Some(before), None, self.max_table_rows);
                    table.add_change(commit_ts, None, Some(after), self.max_table_rows);
                }
            }
        }
        self.state_count += table.state_count;
        self.needs_flush |= table.needs_flush;
        while self.state_count > MAX_STATES && self.max_table_rows > MIN_ROWS {
            self.max_table_rows = (self.max_table_rows / 2).max(MIN_ROWS);
            self.tables.values_mut().for_each(|table| table.limit_rows(self.max_table_rows));
            self.update_totals();
        }
    }

    /// Whether further changes may push a row or a state out of the sample.
    pub(super) fn is_nearly_full(&self) -> bool {
        self.needs_flush || self.state_count >= MAX_STATES / 2
    }

    /// Recomputes the totals over all tables. Call this after removing rows from them.
    pub(super) fn update_totals(&mut self) {
        self.state_count = self.tables.values().map(|table| table.state_count).sum();
        self.needs_flush = self.tables.values().any(|table| table.needs_flush);
    }

    /// Adds the table to the sample, and returns its name. Returns `None` if its rows are not
    /// compared.
    fn start_table(&mut self, table: &TableRef) -> Option<String> {
        let name = lowercase_name(&table.schema, &table.table.name);
        if !self.existing_tables.contains(&name) || self.ignored_tables.contains(&name) {
            return None;
        }
        let created_in_range = self.created_tables.contains(&name);
        let sampled = self.tables.entry(name.clone()).or_insert_with(|| {
            SampledTable::new(TableVersion::new(table), created_in_range, self.precision)
        });
        (sampled.version.table.table.id == table.table.id).then_some(name)
    }

    pub(super) fn add_ddl(&mut self, ddl: &Ddl) {
        self.compared_tables.clear();
        // The Go implementation's relay log has only the text of a DDL.
        if ddl.changes.is_empty()
            && let Subject::Tables(tables) = Statement::parse(&ddl.query).subject
        {
            for (database, table) in tables {
                self.ignored_tables
                    .insert(lowercase_name(database.as_deref().unwrap_or(&ddl.schema), &table));
            }
        }
        for change in &ddl.changes {
            match change {
                SchemaChange::CreateTable(table) => {
                    self.created_tables.insert(lowercase_name(&table.schema, &table.table.name));
                }
                SchemaChange::AlterTable { before, after } => self.alter_table(before, after),
                SchemaChange::RenameTable { before: one, after: other }
                | SchemaChange::ExchangePartition { partitioned: one, plain: other } => {
                    self.ignore_table(one);
                    self.ignore_table(other);
                }
                SchemaChange::TruncateTable { before: table, .. }
                | SchemaChange::DropPartitions { before: table, .. }
                | SchemaChange::DropTable(table)
                | SchemaChange::RecoverTable(table) => self.ignore_table(table),
                SchemaChange::DropDatabase { tables, .. } => {
                    tables.iter().for_each(|table| self.ignore_table(table))
                }
                SchemaChange::CreateDatabase(_) | SchemaChange::AlterDatabase { .. } => {}
            }
        }
    }

    fn ignore_table(&mut self, table: &TableRef) {
        self.ignored_tables.insert(lowercase_name(&table.schema, &table.table.name));
    }

    /// Handles a DDL that may change a table's columns or key.
    ///
    /// If the table predates the range, keeps the rows sampled so far, and ignores later changes.
    /// If the range created the table, discards its sample and starts over. Such a table should not
    /// exist in the destination; if it does, it probably has its latest definition.
    fn alter_table(&mut self, before: &TableRef, after: &TableRef) {
        let same_key = TableVersion::new(before).same_identity(&TableVersion::new(after));
        if same_key && columns(&before.table) == columns(&after.table) {
            return;
        }
        let name = lowercase_name(&after.schema, &after.table.name);
        if self.created_tables.contains(&name) {
            self.state_count -= self.tables.remove(&name).map_or(0, |table| table.state_count);
        } else {
            self.ignored_tables.insert(name);
        }
    }
}

fn columns(table: &Table) -> Vec<(String, ColumnType)> {
    table.columns.iter().map(|column| (column.name.folded(), column.ty.clone())).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::{TableBuilder, Value};
    use binlog_types::{SchemaVersion, TableId};

    use super::*;

    #[test]
    fn the_sample_does_not_keep_transactions_in_memory() {
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("id", ColumnType::varchar(9))
            .column("v", ColumnType::varchar(9));
        let table =
            TableRef { schema: "d".into(), table: Arc::new(table.primary_key(&["id"]).build()) };
        let mut sample = Sample::new(BTreeSet::from(["d.t".to_owned()]));
        let payload = bytes::Bytes::from(vec![b'a'; 1 << 20]);
        let value = |offset: usize| Some(Value::Text(payload.slice(offset..offset + 9)));
        let kind = ChangeKind::Insert(vec![value(0), value(9)]);
        sample.add_change(CommitTs::new(1), &RowChange { table, kind });
        assert_eq!(sample.tables.len(), 1);
        assert!(payload.is_unique());
    }

    #[test]
    fn a_small_range_is_kept_whole_and_a_large_one_is_sampled() {
        let table =
            TableBuilder::new(TableId(1), "t", SchemaVersion(1)).column("id", ColumnType::int());
        let table =
            TableRef { schema: "d".into(), table: Arc::new(table.primary_key(&["id"]).build()) };
        let mut sample = Sample::new(BTreeSet::from(["d.t".to_owned()]));
        let rows =
            |sample: &Sample| sample.tables.values().map(|table| table.rows.len()).sum::<usize>();
        for id in 0..MAX_STATES as i64 {
            let kind = ChangeKind::Insert(vec![Some(Value::Int(id))]);
            sample.add_change(CommitTs::new(1), &RowChange { table: table.clone(), kind });
        }
        assert_eq!(rows(&sample), MAX_STATES);
        for id in 0..100_000 {
            let kind = ChangeKind::Delete(vec![Some(Value::Int(id))]);
            sample.add_change(CommitTs::new(2), &RowChange { table: table.clone(), kind });
        }
        assert!((MIN_ROWS..=MAX_STATES).contains(&rows(&sample)), "{}", rows(&sample));
        assert!(sample.state_count <= MAX_STATES);
    }
}

//! Tracks the rows that a downstream must contain once it has applied all binlogs.

use std::collections::BTreeMap;
use std::sync::Arc;

use binlog_catalog::{Row, Table};
use binlog_types::Ts;

use crate::{RowHasher, TableDigest};

/// The number of rows and the digest of each table at one timestamp. The keys are `database.table`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The snapshot includes all transactions with a commit_ts up to `ts`, and no others.
    pub ts: Ts,
    /// The tables that existed at this time.
    pub tables: BTreeMap<String, TableDigest>,
}

impl Snapshot {
    /// The number of rows in all tables.
    pub fn rows(&self) -> u64 {
        self.tables.values().map(|t| t.rows).sum()
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Change {
    /// The index of the table in [`Model::tables`].
    pub(crate) table_index: usize,
    /// The integer key of the row. In keyless tables, this is TiDB's hidden row id.
    pub(crate) handle: i64,
    pub(crate) kind: ChangeKind,
}

impl Change {
    pub(crate) fn insert(table_index: usize, handle: i64, row: Row) -> Self {
        Change { table_index, handle, kind: ChangeKind::Insert(row) }
    }

    pub(crate) fn update(table_index: usize, handle: i64, before: Row, after: Row) -> Self {
        Change { table_index, handle, kind: ChangeKind::Update { before, after } }
    }

    pub(crate) fn delete(table_index: usize, handle: i64, row: Row) -> Self {
        Change { table_index, handle, kind: ChangeKind::Delete(row) }
    }
}

/// How a row changed. Contains all columns of the row.
#[derive(Clone, Debug)]
pub(crate) enum ChangeKind {
    Insert(Row),
    Update { before: Row, after: Row },
    Delete(Row),
}

/// A table with its rows and their digest.
#[derive(Debug)]
pub(crate) struct TableModel {
    /// The table's columns, as the catalog has parsed them.
    pub(crate) definition: Arc<Table>,
    pub(crate) rows: BTreeMap<i64, Row>,
    digest: TableDigest,
}

impl TableModel {
    pub(crate) fn new(definition: Arc<Table>) -> Self {
        TableModel { definition, rows: BTreeMap::new(), digest: TableDigest::default() }
    }

    fn hash(&self, row: &Row) -> RowHasher {
        let mut hasher = RowHasher::new();
        for (column, value) in self.definition.columns.iter().zip(row) {
            let text = value.as_ref().and_then(|v| v.to_text(column));
            hasher.column(text.as_deref());
        }
        hasher
    }

    fn put_row(&mut self, handle: i64, row: Row) {
        self.digest.add(self.hash(&row));
        if let Some(old) = self.rows.insert(handle, row) {
            self.digest.remove(self.hash(&old));
        }
    }

    fn remove_row(&mut self, handle: i64) {
        if let Some(old) = self.rows.remove(&handle) {
            self.digest.remove(self.hash(&old));
        }
    }
}

/// All tables of the bank, in the order of [`TABLES`](crate::schema::TABLES).
#[derive(Debug, Default)]
pub(crate) struct Model {
    /// Empty before `create_schema` and after `drop_database`.
    pub(crate) tables: Vec<TableModel>,
}

impl Model {
    /// Applies the changes of a committed transaction.
    pub(crate) fn apply(&mut self, changes: Vec<Change>) {
        for change in changes {
            let Some(table) = self.tables.get_mut(change.table_index) else { continue };
            match change.kind {
                ChangeKind::Insert(row) | ChangeKind::Update { after: row, .. } => {
                    table.put_row(change.handle, row)
                }
                ChangeKind::Delete(_) => table.remove_row(change.handle),
            }
        }
    }

    /// The current row with this handle.
    pub(crate) fn row(&self, table_index: usize, handle: i64) -> Option<Row> {
        self.tables.get(table_index)?.rows.get(&handle).cloned()
    }

    /// The number of rows and the digest of each table.
    pub(crate) fn snapshot(&self, ts: Ts, database: &str) -> Snapshot {
        let tables = self
            .tables
            .iter()
            .map(|t| (format!("{database}.{}", t.definition.name), t.digest))
            .collect();
        Snapshot { ts, tables }
    }
}

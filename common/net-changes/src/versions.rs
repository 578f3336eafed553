//! The versions of the table definitions in a range, with the columns that identify their rows.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use binlog_catalog::{ChangeKind, Row, Table, TableRef};
use binlog_types::TableId;

use crate::codec::{is_same_value, put_value};

/// The index of a version in [`TableVersions`].
pub type VersionId = u32;

/// One definition of a table, with the columns that identify its rows.
#[derive(Debug)]
pub struct TableVersion {
    /// The definition.
    pub table: TableRef,
    /// The indexes of the key's columns. `None`: the table is keyless.
    pub key: Option<Vec<usize>>,
    /// The indexes of the columns that identify a row: the columns of the key, or else all columns
    /// that are not generated.
    identity_columns: Vec<usize>,
}

impl TableVersion {
    /// Finds the columns that identify the rows of `table`.
    pub fn new(table: &TableRef) -> Self {
        let key = table.table.key_columns();
        let writable_columns = || {
            let columns = table.table.columns.iter().enumerate();
            columns.filter(|(_, column)| column.is_writable()).map(|(index, _)| index).collect()
        };
        let identity_columns = key.clone().unwrap_or_else(writable_columns);
        TableVersion { table: table.clone(), key, identity_columns }
    }

    /// Returns bytes that identify a row among the rows of all tables.
    pub fn row_key(&self, row: &Row) -> Vec<u8> {
        let mut out = Vec::with_capacity(32);
        out.extend_from_slice(&self.table.table.id.0.to_be_bytes());
        self.put_identity(&mut out, row);
        out
    }

    /// Returns the [`row_key`](Self::row_key) of each row that a change affects, with its images
    /// before and after it. An update of the key deletes one row, and inserts another.
    pub fn changed_rows<'a>(
        &self,
        kind: &'a ChangeKind,
    ) -> impl Iterator<Item = (Vec<u8>, Option<&'a Row>, Option<&'a Row>)> + use<'a> {
        let deletion = |row| Some((self.row_key(row), Some(row), None));
        let insertion = |row| Some((self.row_key(row), None, Some(row)));
        let rows = match kind {
            ChangeKind::Insert(row) => [insertion(row), None],
            ChangeKind::Delete(row) => [deletion(row), None],
            ChangeKind::Update { before, after } if !self.is_same_row(before, after) => {
                [deletion(before), insertion(after)]
            }
            // In a keyless table, this update has changed no value.
            ChangeKind::Update { .. } if self.key.is_none() => [None, None],
            ChangeKind::Update { before, after } => {
                [Some((self.row_key(after), Some(before), Some(after))), None]
            }
        };
        rows.into_iter().flatten()
    }

    /// Appends bytes that identify a row among the rows of this table.
    pub(crate) fn put_identity(&self, out: &mut Vec<u8>, row: &Row) {
        for index in &self.identity_columns {
            match row.get(*index) {
                Some(Some(value)) => put_value(out, value),
                _ => out.push(0),
            }
        }
    }

    /// Whether the columns that identify a row have the same values in both.
    pub fn is_same_row(&self, a: &Row, b: &Row) -> bool {
        self.identity_columns.iter().all(|index| match (a.get(*index), b.get(*index)) {
            (Some(Some(a)), Some(Some(b))) => is_same_value(a, b),
            (Some(Some(_)), _) | (_, Some(Some(_))) => false,
            _ => true,
        })
    }

    /// Whether the row has a value for each column that identifies it.
    pub(crate) fn has_identity(&self, row: &Row) -> bool {
        self.identity_columns.iter().all(|index| matches!(row.get(*index), Some(Some(_))))
    }

    /// Whether the same columns identify rows in both versions. Only then can a row be tracked from
    /// one to the other.
    pub fn same_identity(&self, other: &TableVersion) -> bool {
        let columns = |version: &TableVersion| -> Option<Vec<(i64, u8)>> {
            let column =
                |index: &usize| version.table.table.columns.get(*index).map(|c| (c.id, c.ty.tp));
            version.identity_columns.iter().map(column).collect()
        };
        self.key.is_some() == other.key.is_some() && columns(self) == columns(other)
    }

    /// Returns the names of the key's columns as text for a message.
    pub fn key_text(&self) -> String {
        let name = |index: &usize| self.table.table.columns.get(*index).map(|c| c.name.as_str());
        let names: Vec<&str> = self.identity_columns.iter().filter_map(name).collect();
        if self.key.is_some() { format!("({})", names.join(", ")) } else { "no key".to_owned() }
    }
}

/// All versions that were added so far. Their ids are indexes of `list`.
#[derive(Debug, Default)]
pub struct TableVersions {
    list: Vec<TableVersion>,
    /// The index of the most recently used version. Cached, because consecutive changes often have
    /// the same version.
    last_index: usize,
}

impl TableVersions {
    /// Adds the version if it is new. Returns its id.
    pub fn add(&mut self, table: &TableRef) -> VersionId {
        let is_same = |version: &TableVersion| {
            Arc::ptr_eq(&version.table.table, &table.table)
                && *version.table.schema == *table.schema
        };
        if !self.list.get(self.last_index).is_some_and(is_same) {
            self.last_index = match self.list.iter().rposition(is_same) {
                Some(index) => index,
                None => {
                    self.list.push(TableVersion::new(table));
                    self.list.len() - 1
                }
            };
        }
        self.last_index as VersionId
    }

    /// Returns the keyless tables whose columns changed, so that their versions identify rows by
    /// different columns.
    pub fn altered_keyless_tables(&self) -> HashSet<TableId> {
        let mut first_versions: HashMap<TableId, &TableVersion> = HashMap::new();
        let keyless = self.list.iter().filter(|version| version.key.is_none());
        let id = |version: &TableVersion| version.table.table.id;
        let altered = keyless.filter(|version| {
            !first_versions.entry(id(version)).or_insert(version).same_identity(version)
        });
        altered.map(id).collect()
    }

    /// The version with this id.
    pub fn get(&self, id: VersionId) -> Option<&TableVersion> {
        self.list.get(id as usize)
    }

    /// The definition of the version with this id.
    pub fn table(&self, id: VersionId) -> Option<&Arc<Table>> {
        self.get(id).map(|version| &version.table.table)
    }
}

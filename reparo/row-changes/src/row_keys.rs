//! Assigns each row a key that is stable across DDLs for as long as the row can be identified.

use std::collections::HashMap;
use std::sync::Arc;

use binlog_catalog::{ChangeKind, Column, Ddl, IndexColumn, Row, RowChange, Table};
use binlog_net_changes::KeyedChange;
use binlog_net_changes::codec::{put_u32, put_u64};
use binlog_net_changes::equal_values::{Equality, key_index};
use binlog_types::TableId;

use crate::successors::successors;

/// The keys of the rows of all tables.
#[derive(Debug, Default)]
pub struct RowKeys {
    /// The cluster compares all strings bytewise.
    pub ignores_collations: bool,
    tables: HashMap<TableId, Identity>,
}

impl RowKeys {
    /// Follows the table that had the id `id` to its next definition.
    pub fn set_version(&mut self, id: TableId, table: &Arc<Table>, ddl: Option<&Ddl>) {
        if let Some(mut identity) = self.tables.remove(&id) {
            identity.set_version(table, ddl, self.ignores_collations);
            self.tables.insert(table.id, identity);
        }
    }

    /// Carries the row keys of the table `id` over to `table`, which has the same columns.
    pub fn move_rows(&mut self, id: TableId, table: &Arc<Table>) {
        if let Some(identity) = self.tables.remove(&id) {
            self.tables.insert(table.id, Identity { table: Arc::clone(table), ..identity });
        }
    }

    /// What identifies the rows of `table`, which must be its latest definition in the stream.
    pub fn identity(&mut self, table: &Arc<Table>) -> &mut Identity {
        let new = || Identity::new(table, self.ignores_collations);
        let identity = self.tables.entry(table.id).or_insert_with(new);
        identity.set_version(table, None, self.ignores_collations);
        identity
    }

    /// Returns the rows that a change affects. An update that changes the key, or any update of a
    /// keyless table, is treated as a delete of one row and an insert of another.
    pub fn keyed_changes<'a>(&mut self, change: &'a RowChange) -> Vec<KeyedChange<'a>> {
        let identity = self.identity(&change.table.table);
        let deletion = |key, row| KeyedChange { key, before: Some(row), after: None };
        let insertion = |key, row| KeyedChange { key, before: None, after: Some(row) };
        match &change.kind {
            ChangeKind::Insert(row) => vec![insertion(identity.key(row), row)],
            ChangeKind::Delete(row) => vec![deletion(identity.key(row), row)],
            ChangeKind::Update { before, after } => {
                let old_key = identity.key(before);
                let key = identity.key(after);
                if identity.has_key && key == old_key {
                    vec![KeyedChange { key, before: Some(before), after: Some(after) }]
                } else {
                    vec![deletion(old_key, before), insertion(key, after)]
                }
            }
        }
    }

    /// Whether a collation may have mapped different strings to the same key.
    pub fn has_folded(&self, id: TableId) -> bool {
        self.tables.get(&id).is_some_and(|identity| identity.has_folded)
    }
}

/// A column that identifies rows.
#[derive(Clone, Debug)]
struct Part {
    offset: usize,
    equality: Equality,
    /// For a column that was added to a keyless table, the encoded value that existing rows
    /// received. Keys omit this value, so that the keys of those rows do not change.
    origin: Option<Vec<u8>>,
}

/// The columns that identify the rows of a table: its key or, in a keyless table, all non-generated
/// columns.
#[derive(Debug)]
pub struct Identity {
    table: Arc<Table>,
    /// The table's original ID. Repartitioning assigns a new one.
    first_id: TableId,
    /// Incremented by each DDL after which earlier rows can no longer be identified.
    pub generation: u32,
    /// Whether the table has a primary key or an equivalent unique index.
    pub has_key: bool,
    parts: Vec<Part>,
    has_folded: bool,
}

impl Identity {
    /// Creates the identity for rows of this table definition.
    pub fn new(table: &Arc<Table>, ignores_collations: bool) -> Self {
        let key_part = |part: &IndexColumn| {
            let equality = Equality::of_index(&table.columns[part.offset], part.prefix);
            let equality = if ignores_collations { equality.without_collation() } else { equality };
            Part { offset: part.offset, equality, origin: None }
        };
        let key = key_index(table);
        let parts = match key {
            Some(index) => index.columns.iter().map(key_part).collect(),
            None => (0..table.columns.len())
                .filter(|offset| table.columns[*offset].is_writable())
                .map(|offset| Part { offset, equality: Equality::EXACT, origin: None })
                .collect(),
        };
        Identity {
            table: Arc::clone(table),
            first_id: table.id,
            generation: 0,
            has_key: key.is_some(),
            parts,
            has_folded: false,
        }
    }

    /// Returns an encoded key that is equal for rows that the database considers the same.
    pub fn key(&mut self, row: &Row) -> Vec<u8> {
        let mut key = Vec::with_capacity(32);
        put_u64(&mut key, self.first_id.0 as u64);
        put_u32(&mut key, self.generation);
        for (position, part) in self.parts.iter().enumerate() {
            let value = row.get(part.offset).and_then(Option::as_ref);
            let start = key.len();
            part.equality.put(&mut key, &self.table.columns[part.offset].ty, value);
            self.has_folded |= part.equality.folds(value);
            match &part.origin {
                Some(origin) if value.is_none() || key[start..] == **origin => key.truncate(start),
                Some(_) => put_u32(&mut key, position as u32),
                None => {}
            }
        }
        key
    }

    fn set_version(&mut self, table: &Arc<Table>, ddl: Option<&Ddl>, ignores_collations: bool) {
        if Arc::ptr_eq(&self.table, table) {
            return;
        }
        let next = Identity::new(table, ignores_collations);
        let continued = self.continued_parts(&next, ddl);
        self.generation += u32::from(continued.is_none());
        self.parts = continued.unwrap_or(next.parts);
        self.has_key = next.has_key;
        self.table = next.table;
    }

    /// Arranges the parts of `next` so that all rows keep their keys, if that is possible.
    fn continued_parts(&self, next: &Identity, ddl: Option<&Ddl>) -> Option<Vec<Part>> {
        if self.has_key != next.has_key || self.has_key && self.parts.len() != next.parts.len() {
            return None;
        }
        let successors = successors(&self.table, &next.table, ddl);
        let mut added = next.parts.clone();
        let mut parts = Vec::new();
        for part in &self.parts {
            let offset = successors[part.offset]?;
            let successor = added.remove(added.iter().position(|new| new.offset == offset)?);
            let old = &self.table.columns[part.offset].ty;
            let new = &next.table.columns[offset].ty;
            if successor.equality != part.equality || !part.equality.survives(old, new) {
                return None;
            }
            parts.push(Part { offset, ..part.clone() });
        }
        for part in added {
            // A stored generated column that becomes a regular column has a different value per
            // row.
            let old = successors.iter().position(|offset| *offset == Some(part.offset));
            if old.is_some_and(|offset| self.table.columns[offset].is_generated()) {
                return None;
            }
            let origin = encoded_origin(&next.table.columns[part.offset])?;
            parts.push(Part { origin: Some(origin), ..part });
        }
        Some(parts)
    }
}

/// Encodes the value that ADD COLUMN assigned to existing rows, or returns `None` if the definition
/// does not specify it.
fn encoded_origin(column: &Column) -> Option<Vec<u8>> {
    let value = column.origin_value().ok()??;
    let mut encoded = Vec::new();
    Equality::EXACT.put(&mut encoded, &column.ty, Some(&value));
    Some(encoded)
}

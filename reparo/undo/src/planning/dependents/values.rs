//! A set of values, each identified by its row and column.

use std::collections::HashMap;

/// The approximate memory overhead of a row in a map, excluding its key.
pub(super) const ENTRY_BYTES: usize = 160;

/// Some columns of a row.
#[derive(Debug)]
pub(super) enum Columns {
    All,
    /// Identified by each column's original ID.
    Some(Vec<i64>),
}

/// The values that are written in one row.
#[derive(Debug)]
pub(super) struct Write {
    pub(super) key: Vec<u8>,
    /// Whether the table has a key.
    pub(super) has_key: bool,
    pub(super) is_insert: bool,
    pub(super) columns: Columns,
}

impl Write {
    fn written_row(&self) -> Vec<u8> {
        row_name(&self.key, !self.has_key && self.is_insert)
    }

    /// In a keyless table, a delete depends on an insert of the same row, and vice versa.
    fn needed_row(&self) -> Vec<u8> {
        row_name(&self.key, !self.has_key && !self.is_insert)
    }
}

fn row_name(key: &[u8], is_inserted_copy: bool) -> Vec<u8> {
    [key, &[u8::from(is_inserted_copy)]].concat()
}

/// A set of values, indexed by row key.
#[derive(Debug, Default)]
pub(super) struct Values {
    rows: HashMap<Vec<u8>, Columns>,
    pub(super) bytes: usize,
}

impl Values {
    pub(super) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub(super) fn has_row(&self, key: &[u8]) -> bool {
        [false, true].into_iter().any(|is_copy| self.rows.contains_key(&row_name(key, is_copy)))
    }

    pub(super) fn add(&mut self, write: Write) {
        self.add_columns(write.written_row(), write.columns);
    }

    pub(super) fn add_all(&mut self, other: Values) {
        for (row, columns) in other.rows {
            self.add_columns(row, columns);
        }
    }

    fn add_columns(&mut self, row: Vec<u8>, columns: Columns) {
        match (self.rows.get_mut(&row), columns) {
            (Some(Columns::Some(known)), Columns::Some(mut new)) => {
                new.retain(|id| !known.contains(id));
                known.extend(new);
            }
            (Some(known), _) => *known = Columns::All,
            (None, columns) => {
                self.bytes += ENTRY_BYTES + row.len();
                self.rows.insert(row, columns);
            }
        }
    }

    /// Removes the row that `write` undoes.
    pub(super) fn remove(&mut self, write: &Write) {
        self.rows.remove(&write.needed_row());
    }

    pub(super) fn overlaps(&self, write: &Write) -> bool {
        match (self.rows.get(&write.needed_row()), &write.columns) {
            (Some(Columns::Some(known)), Columns::Some(ids)) => {
                ids.iter().any(|id| known.contains(id))
            }
            (known, _) => known.is_some(),
        }
    }
}

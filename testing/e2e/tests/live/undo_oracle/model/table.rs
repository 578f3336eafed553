//! The present rows of a table, and what a statement does to them.

use anyhow::{Result, ensure};

use super::definition::{Definition, Row, Value};

/// A statement for one row. It finds the lowest row that has `first` in its first column.
#[derive(Clone, Debug)]
pub(crate) enum Write {
    Insert(Row),
    Replace(Row),
    Update { first: Value, assignments: Vec<(String, Value)> },
    Delete { first: Value },
}

/// An insert has nothing before it, and a delete nothing after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) before: Option<Row>,
    pub(crate) after: Option<Row>,
}

impl Change {
    pub(crate) fn insert(row: &Row) -> Self {
        Change { before: None, after: Some(row.clone()) }
    }

    pub(crate) fn delete(row: &Row) -> Self {
        Change { before: Some(row.clone()), after: None }
    }

    pub(crate) fn as_update(&self) -> Option<(&Row, &Row)> {
        self.before.as_ref().zip(self.after.as_ref())
    }

    pub(crate) fn images(&self) -> impl Iterator<Item = &Row> {
        self.before.iter().chain(&self.after)
    }

    /// The columns that an update changes.
    pub(crate) fn columns(&self) -> Vec<usize> {
        let Some((before, after)) = self.as_update() else { return Vec::new() };
        (0..before.len()).filter(|&column| before[column] != after[column]).collect()
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Table {
    pub(crate) definition: Definition,
    /// Sorted.
    pub(crate) rows: Vec<Row>,
}

impl Table {
    /// Runs a statement after the `earlier` changes of its transaction. It changes nothing if it
    /// finds no row, or would make a duplicate.
    pub(crate) fn write(&mut self, write: &Write, earlier: &[Change]) -> Result<Vec<Change>> {
        if let Write::Insert(row) | Write::Replace(row) = write {
            let has_all_columns = row.len() == self.definition.columns.len();
            ensure!(has_all_columns && self.definition.fits(row), "{row:?} does not fit");
        }
        let changes = match write {
            Write::Insert(row) => vec![Change::insert(row)],
            Write::Replace(row) => self.replacement(row),
            Write::Delete { first } => {
                Vec::from_iter(self.find(first, earlier).map(Change::delete))
            }
            Write::Update { first, assignments } => {
                let Some(before) = self.find(first, earlier) else { return Ok(Vec::new()) };
                let mut after = before.clone();
                for (column, value) in assignments {
                    after[self.definition.position(column)?].clone_from(value);
                }
                ensure!(self.definition.fits(&after), "{after:?} does not fit");
                vec![Change { before: Some(before.clone()), after: Some(after) }]
            }
        };
        let has_effect = changes.iter().any(|change| change.before != change.after);
        Ok(if has_effect && self.apply(&changes) { changes } else { Vec::new() })
    }

    /// Finds no row if the server could choose between a copy that this transaction has written and
    /// another one, because capture shows the difference.
    fn find(&self, first: &Value, earlier: &[Change]) -> Option<&Row> {
        let row = self.rows.iter().find(|row| row[0] == *first)?;
        let is_written = earlier.iter().any(|change| change.after.as_ref() == Some(row));
        (!is_written || self.copies(row) == 1).then_some(row)
    }

    pub(crate) fn copies(&self, row: &Row) -> usize {
        self.rows.iter().filter(|other| *other == row).count()
    }

    /// TiDB's REPLACE deletes the rows in its way, unless it finds an equal one.
    fn replacement(&self, row: &Row) -> Vec<Change> {
        let obstacles = self.obstacles(row);
        if obstacles == [row] {
            return Vec::new();
        }
        obstacles.into_iter().map(Change::delete).chain([Change::insert(row)]).collect()
    }

    /// The rows that have a unique value of `row`, in the order of the indexes.
    pub(crate) fn obstacles(&self, row: &Row) -> Vec<&Row> {
        let holder = |index| self.rows.iter().find(|own| self.definition.collide(index, row, own));
        let mut obstacles: Vec<&Row> = self.definition.indexes.iter().filter_map(holder).collect();
        obstacles.dedup();
        obstacles
    }

    /// Makes all changes at once, or none. Returns whether the table accepts them.
    pub(crate) fn apply(&mut self, changes: &[Change]) -> bool {
        let mut table = self.clone();
        for row in changes.iter().flat_map(|change| &change.before) {
            let Ok(position) = table.rows.binary_search(row) else { return false };
            table.rows.remove(position);
        }
        for row in changes.iter().flat_map(|change| &change.after) {
            if !table.obstacles(row).is_empty() {
                return false;
            }
            table.rows.push(row.clone());
        }
        table.rows.sort();
        *self = table;
        true
    }
}

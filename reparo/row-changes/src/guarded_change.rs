//! A conditional row change, which applies only if the row has the expected values.

use binlog_catalog::{Row, TableRef};

/// A change of one row, with the state that the row must have before it.
#[derive(Clone, Debug, PartialEq)]
pub struct GuardedChange {
    /// Table of the row.
    pub table: TableRef,
    /// The row before the change. `None`: it must not exist.
    pub expected: Option<Row>,
    /// The row after the change. `None`: delete it. Columns without a value keep their old one or
    /// get the default.
    pub wanted: Option<Row>,
    /// Number of identical rows to insert or delete in a keyless table. Otherwise 1.
    pub copies: u64,
    /// Which values of `expected` the row must have.
    pub guard: Guard,
}

impl GuardedChange {
    /// The kind of the statement that makes the change.
    pub fn phase(&self) -> Phase {
        match (&self.expected, &self.wanted) {
            (_, None) => Phase::Delete,
            (None, _) => Phase::Insert,
            _ => Phase::Update,
        }
    }
}

/// The kinds of statements, in an order in which each frees unique values for the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// Deletes the row.
    Delete,
    /// Updates the row.
    Update,
    /// Inserts the row.
    Insert,
}

/// The values that a statement compares to match its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guard {
    /// All values.
    Row,
    /// The key, and the values that the update changes. Other sessions may change the remaining
    /// columns at any time.
    Columns,
}

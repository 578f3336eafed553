//! The tables of a running plan, and the current row of each cursor.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use crate::error::SqlResult;
use crate::plan::{Plan, TableId};
use crate::result::{Relation, Value};
use crate::term::{Cursor, EvalContext, Term};

pub(super) type RowNumber = u32;
/// The row of a table that an outer join has not matched. All its values are NULL.
pub(super) const NO_ROW: RowNumber = RowNumber::MAX;

pub(super) struct Tables {
    relations: Vec<OnceLock<Arc<Relation>>>,
    cursors: Vec<Position>,
}

enum Position {
    InTable(TableId, AtomicU32),
    Totals(Mutex<Vec<Value>>),
}

/// Nothing waits for these locks. They exist because SQLite's callbacks must be `Send`.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Tables {
    pub(super) fn new(plan: &Plan) -> Self {
        let position = |table: &Option<TableId>| match table {
            Some(table) => Position::InTable(*table, NO_ROW.into()),
            None => Position::Totals(Mutex::default()),
        };
        Tables {
            relations: vec![OnceLock::new(); plan.tables.len()],
            cursors: plan.cursors.iter().map(position).collect(),
        }
    }

    pub(super) fn fill(&self, table: TableId, relation: Arc<Relation>) {
        self.relations[table].get_or_init(|| relation);
    }

    fn rows(&self, table: TableId) -> &[Vec<Value>] {
        &self.relations[table].get().expect("tables are filled in the order of the plan").rows
    }

    pub(super) fn row_count(&self, cursor: Cursor) -> RowNumber {
        match &self.cursors[cursor] {
            Position::InTable(table, _) => self.rows(*table).len() as RowNumber,
            Position::Totals(_) => 1,
        }
    }

    pub(super) fn go_to(&self, cursor: Cursor, row: RowNumber) {
        if let Position::InTable(_, current) = &self.cursors[cursor] {
            current.store(row, Relaxed);
        }
    }

    pub(super) fn set_totals(&self, cursor: Cursor, values: Vec<Value>) {
        if let Position::Totals(totals) = &self.cursors[cursor] {
            *lock(totals) = values;
        }
    }

    pub(super) fn read(&self, cursor: Cursor, column: usize) -> Value {
        let value = match &self.cursors[cursor] {
            Position::InTable(table, row) => {
                self.rows(*table).get(row.load(Relaxed) as usize).map(|row| row[column].clone())
            }
            Position::Totals(totals) => lock(totals).get(column).cloned(),
        };
        value.unwrap_or_default()
    }
}

/// An [`EvalContext`] whose cursors can be moved.
pub(super) trait CursorContext: EvalContext + Send + Sync {
    fn tables(&self) -> &Tables;
}

pub(super) fn all_hold(conditions: &[Term], eval: &dyn EvalContext) -> SqlResult<bool> {
    for condition in conditions {
        if !condition.holds(eval)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The result of FROM and WHERE. Each match has the number of a row for each cursor.
pub(super) struct Matches {
    pub(super) cursors: Vec<Cursor>,
    pub(super) count: usize,
    pub(super) rows: Vec<RowNumber>,
}

impl Matches {
    /// Moves the cursors to a match, or with `None` away from all rows.
    pub(super) fn visit(&self, index: Option<usize>, tables: &Tables) {
        for (offset, cursor) in self.cursors.iter().enumerate() {
            let row = index.map_or(NO_ROW, |index| self.rows[index * self.cursors.len() + offset]);
            tables.go_to(*cursor, row);
        }
    }
}

//! Generates the SQLite SQL for a join.
//!
//! Cursor 3 becomes the table `t3`, with its row numbers in `r3`, and its keys in `k3_0`, `k3_1`
//! and so on. Each condition is translated to the first form that applies:
//!
//! 1. a filter, if it reads only one table, so that other rows never reach SQLite;
//! 2. an equality between two keys, or a key and a parameter, for which SQLite has an index;
//! 3. `holds(n, r3, r4)`, a callback from SQLite into our evaluator.

use std::collections::BTreeMap;

use super::tables::{CursorContext, NO_ROW};
use crate::plan::{FromWhere, SortKey};
use crate::result::{Type, Value};
use crate::term::{Cursor, Shape, Term};

/// More equations would not make a join faster, but would reach SQLite's limits.
const MAX_EQUATIONS: usize = 200;
/// What SQLite needs for each table in a row of a nested join, with its keys.
const NESTED_ROW_BYTES: usize = 64;

#[derive(Default)]
pub(super) struct JoinSql {
    pub(super) select: String,
    pub(super) tables: BTreeMap<Cursor, KeyTable>,
    /// The values of `?1`, `?2` and so on. They depend only on the rows of enclosing queries.
    pub(super) parameters: Vec<SortKey>,
    pub(super) checks: Vec<Check>,
    equations: usize,
}

#[derive(Default)]
pub(super) struct KeyTable {
    pub(super) filters: Vec<Term>,
    pub(super) keys: Vec<KeyColumn>,
}

pub(super) struct KeyColumn {
    pub(super) name: String,
    pub(super) key: SortKey,
    /// The table on the other side of the equation. `None` for a parameter.
    pub(super) partner: Option<Cursor>,
}

/// The meaning of one call of `holds`.
pub(super) struct Check {
    pub(super) cursors: Vec<Cursor>,
    pub(super) conditions: Vec<Term>,
}

impl JoinSql {
    pub(super) fn new(product: &FromWhere, eval: &dyn CursorContext) -> Self {
        let cursors = product.cursors();
        let tables = cursors.iter().map(|cursor| (*cursor, KeyTable::default())).collect();
        let mut sql = JoinSql { tables, ..JoinSql::default() };
        let from = sql.from(product, eval);
        let conditions = sql.conditions(&product.conditions, &product.required, eval);
        sql.select =
            format!("SELECT {} FROM {from} WHERE {conditions}", prefixed_names("r", &cursors));
        sql
    }

    fn from(&mut self, product: &FromWhere, eval: &dyn CursorContext) -> String {
        let mut from = prefixed_names("t", &product.required);
        for optional in &product.optional {
            let cursors = optional.cursors();
            let mut table = self.from(optional, eval);
            let mut on = optional.conditions.clone();
            if cursors.len() > 1 {
                // SQLite stores a nested join before it goes on, so its rows must be counted.
                let is_inside =
                    |it: &mut Term| self.own_cursors(it).iter().all(|it| cursors.contains(it));
                let mut inside = Vec::from_iter(on.extract_if(.., is_inside));
                inside.push(row_counter(&cursors));
                let inside = self.conditions(&inside, &optional.required, eval);
                table = format!("(SELECT * FROM {table} WHERE {inside})");
            }
            let on = self.conditions(&on, &optional.required, eval);
            from += &format!(" LEFT JOIN {table} ON {on}");
        }
        from
    }

    /// The cursors of this join that `term` reads.
    fn own_cursors(&self, term: &Term) -> Vec<Cursor> {
        term.cursors.iter().copied().filter(|cursor| self.tables.contains_key(cursor)).collect()
    }

    /// The cursor of this join, if `term` reads nothing else.
    fn only_cursor(&self, term: &Term) -> Option<Cursor> {
        self.own_cursors(term).pop().filter(|_| term.cursors.len() == 1)
    }

    fn conditions(
        &mut self,
        conditions: &[Term],
        required: &[Cursor],
        eval: &dyn CursorContext,
    ) -> String {
        let mut parts = vec!["1".to_owned()];
        let mut checks = BTreeMap::<Vec<Cursor>, Vec<Term>>::new();
        for condition in conditions {
            if let Some(cursor) = self.only_cursor(condition).filter(|it| required.contains(it)) {
                self.tables.entry(cursor).or_default().filters.push(condition.clone());
            } else if let Some(equation) = self.equation(condition, required, eval) {
                parts.push(equation);
            } else {
                checks.entry(self.own_cursors(condition)).or_default().push(condition.clone());
            }
        }
        for (cursors, conditions) in checks {
            let rows = String::from_iter(cursors.iter().map(|cursor| format!(", r{cursor}")));
            parts.push(format!("holds({}{rows})", self.checks.len()));
            self.checks.push(Check { cursors, conditions });
        }
        parts.join(" AND ")
    }

    fn equation(
        &mut self,
        condition: &Term,
        required: &[Cursor],
        eval: &dyn CursorContext,
    ) -> Option<String> {
        let Shape::Equal(sides, comparison) = &condition.shape else { return None };
        let has_key = |side: &Term| match self.only_cursor(side) {
            None => self.own_cursors(side).is_empty(),
            Some(cursor) if required.contains(&cursor) => true,
            // The key of a row that an outer join lacks is NULL, but `IFNULL(a, 0)` is not.
            Some(cursor) => {
                eval.tables().go_to(cursor, NO_ROW);
                side.value(eval) == Ok(Value::Null)
            }
        };
        let cursors = sides.each_ref().map(|side| self.only_cursor(side));
        if cursors[0] == cursors[1] || self.equations == MAX_EQUATIONS || !sides.iter().all(has_key)
        {
            return None;
        }
        self.equations += 1;
        let [left, right] = [0, 1].map(|side| {
            let key =
                SortKey { term: sides[side].clone(), comparison: *comparison, descending: false };
            let Some(cursor) = cursors[side] else {
                self.parameters.push(key);
                return format!("?{}", self.parameters.len());
            };
            let keys = &mut self.tables.entry(cursor).or_default().keys;
            let name = format!("k{cursor}_{}", keys.len());
            keys.push(KeyColumn { name: name.clone(), key, partner: cursors[1 - side] });
            name
        });
        Some(format!("{left} = {right}"))
    }
}

fn prefixed_names(prefix: &str, cursors: &[Cursor]) -> String {
    Vec::from_iter(cursors.iter().map(|cursor| format!("{prefix}{cursor}"))).join(", ")
}

/// A condition that always holds, and counts the memory of one row.
fn row_counter(cursors: &[Cursor]) -> Term {
    let bytes = cursors.len() * NESTED_ROW_BYTES;
    Term::new(Type::BOOLEAN, cursors.iter().copied().collect(), move |eval| {
        eval.budget().keep(bytes).map(|()| true.into())
    })
}

//! The right-hand side of IN.

use std::collections::HashSet;

use crate::error::SqlResult;
use crate::result::Value;
use crate::scalar::comparison::{Comparison, Key};
use crate::term::{EvalContext, Term};

/// Rows of keys.
pub(super) struct KeySet {
    comparisons: Vec<Comparison>,
    complete: HashSet<Vec<Key>>,
    with_null: Vec<Vec<Key>>,
}

impl KeySet {
    pub(super) fn new(mut rows: HashSet<Vec<Key>>, comparisons: Vec<Comparison>) -> Self {
        let with_null = rows.extract_if(|row| row.contains(&None)).collect();
        KeySet { comparisons, complete: rows, with_null }
    }

    /// Whether the set has `row`. NULL if that depends on what a NULL stands for.
    pub(super) fn has(&self, row: &[Term], eval: &dyn EvalContext) -> SqlResult<Value> {
        let mut lease = eval.budget().lease();
        let keys = row.iter().zip(&self.comparisons);
        let keys = keys.map(|(term, by)| lease.hold(term.key(*by, eval)?));
        let keys = keys.collect::<SqlResult<Vec<Key>>>()?;
        if self.complete.contains(&keys) {
            return Ok(true.into());
        }
        let complete = keys.contains(&None).then_some(&self.complete);
        for other in self.with_null.iter().chain(complete.into_iter().flatten()) {
            eval.budget().work(keys.len())?;
            if keys.iter().zip(other).all(|(a, b)| a.is_none() || b.is_none() || a == b) {
                return Ok(Value::Null);
            }
        }
        Ok(false.into())
    }
}

//! A query whose names are resolved. `typing` builds it, and `local` runs it.

use std::collections::BTreeSet;
use std::slice::from_ref;
use std::sync::Arc;

use crate::budget::Lease;
use crate::error::SqlResult;
use crate::result::{Relation, Type, Value};
use crate::scalar::comparison::{Comparison, Key};
use crate::term::{BlockId, Cursor, EvalContext, Shape, Term};
use crate::tree::Limit;

pub(crate) type TableId = usize;

/// The parts of a statement, which refer to each other by their positions here.
#[derive(Default)]
pub(crate) struct Plan {
    /// A table comes after the tables from which it is derived.
    pub(crate) tables: Vec<Table>,
    /// The table of each cursor. A cursor of aggregates has none.
    pub(crate) cursors: Vec<Option<TableId>>,
    pub(crate) blocks: Vec<Block>,
}

pub(crate) enum Table {
    Given(Arc<Relation>),
    /// The rows of one block, or of the two in a UNION.
    Derived {
        blocks: Vec<BlockId>,
        types: Vec<Type>,
    },
}

/// One SELECT.
#[derive(Default)]
pub(crate) struct Block {
    pub(crate) from: FromWhere,
    pub(crate) group_by: Vec<SortKey>,
    pub(crate) aggregates: Vec<Aggregation>,
    /// Its row has the values of `aggregates` for the current group.
    pub(crate) totals: Cursor,
    pub(crate) having: Option<Term>,
    pub(crate) outputs: Vec<Term>,
    /// Empty without DISTINCT.
    pub(crate) distinct: Vec<SortKey>,
    pub(crate) order_by: Vec<SortKey>,
    pub(crate) limit: Option<Limit>,
    /// The cursors of enclosing blocks that this one reads.
    pub(crate) outer: BTreeSet<Cursor>,
}

impl Block {
    pub(crate) fn has_groups(&self) -> bool {
        !self.group_by.is_empty() || !self.aggregates.is_empty()
    }
}

/// FROM and WHERE: the combinations of rows for which all conditions hold.
#[derive(Default)]
pub(crate) struct FromWhere {
    pub(crate) required: Vec<Cursor>,
    /// The right sides of LEFT JOINs. ON is among their conditions.
    pub(crate) optional: Vec<FromWhere>,
    pub(crate) conditions: Vec<Term>,
}

impl FromWhere {
    pub(crate) fn require(&mut self, condition: &Term) {
        match &condition.shape {
            Shape::And(parts) => parts.iter().for_each(|part| self.require(part)),
            _ => self.conditions.push(condition.clone()),
        }
    }

    pub(crate) fn cursors(&self) -> Vec<Cursor> {
        self.required.iter().copied().chain(self.optional.iter().flat_map(Self::cursors)).collect()
    }
}

/// A term by which rows are told apart or sorted.
#[derive(Clone)]
pub(crate) struct SortKey {
    pub(crate) term: Term,
    pub(crate) comparison: Comparison,
    pub(crate) descending: bool,
}

impl SortKey {
    /// Tells values apart as they are shown, without the hidden digits of a quotient.
    pub(crate) fn new(term: &Term) -> Self {
        let shown = Term::lazy(term.ty, from_ref(term), |args, eval| args[0].value(eval));
        SortKey { term: shown, comparison: Comparison::within(term.ty), descending: false }
    }

    pub(crate) fn key(&self, eval: &dyn EvalContext) -> SqlResult<Key> {
        self.term.key(self.comparison, eval)
    }
}

pub(crate) fn keys_of(
    terms: &[SortKey],
    eval: &dyn EvalContext,
    lease: &mut Lease<'_>,
) -> SqlResult<Vec<Key>> {
    let mut keys = Vec::with_capacity(terms.len());
    for term in terms {
        keys.push(lease.hold(term.key(eval)?)?);
    }
    Ok(keys)
}

pub(crate) type Reduce = Box<dyn Fn(Vec<Value>) -> SqlResult<Value> + Send + Sync>;

/// A call of an aggregate function.
pub(crate) struct Aggregation {
    /// Rows for which this is NULL do not count.
    pub(crate) input: Term,
    /// Empty without DISTINCT.
    pub(crate) distinct: Vec<SortKey>,
    pub(crate) order_by: Vec<SortKey>,
    /// Computes the result from the inputs of a group.
    pub(crate) reduce: Reduce,
}

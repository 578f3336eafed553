//! Subqueries in expressions. An uncorrelated subquery runs only once.

use std::sync::OnceLock;

use super::call::Call;
use super::key_set::KeySet;
use super::predicates::{comparisons, wrong_width};
use crate::budget::Lease;
use crate::error::{SqlError, SqlResult};
use crate::plan::Block;
use crate::result::{Type, Value};
use crate::term::{BlockId, EvalContext, Rows, Term, cursors_of};

/// Returns an evaluation that runs `block` for `wanted` rows, lets `digest` turn them into what is
/// worth keeping, and lets `answer` make the value of that.
fn evaluation<T, D, A>(
    id: BlockId,
    block: &Block,
    wanted: usize,
    digest: D,
    answer: A,
) -> impl Fn(&dyn EvalContext) -> SqlResult<Value> + use<T, D, A>
where
    D: Fn(Rows, &mut Lease<'_>) -> SqlResult<T>,
    A: Fn(&T, &dyn EvalContext) -> SqlResult<Value>,
{
    let is_correlated = !block.outer.is_empty();
    let kept = OnceLock::new();
    move |eval| {
        if let Some(digested) = kept.get() {
            return answer(digested, eval);
        }
        let mut lease = eval.budget().lease();
        let digested = digest(eval.select(id, wanted, &mut lease)?, &mut lease)?;
        if is_correlated {
            return answer(&digested, eval);
        }
        lease.keep();
        answer(kept.get_or_init(|| digested), eval)
    }
}

pub(crate) fn exists(id: BlockId, block: &Block) -> Term {
    let evaluate =
        evaluation(id, block, 1, |rows, _| Ok(!rows.is_empty()), |found, _| Ok((*found).into()));
    Term::new(Type::BOOLEAN, block.outer.clone(), evaluate).never_null()
}

/// Returns a term for each column of a subquery that may have one row.
pub(crate) fn row(id: BlockId, block: &Block) -> Vec<Term> {
    let has_row = block.from.required.is_empty()
        && block.from.conditions.is_empty()
        && block.having.is_none()
        && block.limit.is_none();
    let column = |(index, output): (usize, &Term)| {
        let only = move |rows: Rows, _: &mut Lease<'_>| match &rows[..] {
            [] => Ok(Value::Null),
            [row] => Ok(row[index].clone()),
            _ => Err(SqlError::new(1242, "Subquery returns more than 1 row")),
        };
        let evaluate = evaluation(id, block, 2, only, |value, _| Ok(value.clone()));
        Term::new(output.ty.computed(), block.outer.clone(), evaluate)
            .coercible(output.coercibility)
            .never_null_if(has_row && output.is_never_null())
    };
    block.outputs.iter().enumerate().map(column).collect()
}

pub(crate) fn scalar(id: BlockId, block: &Block) -> SqlResult<Term> {
    let [only] = row(id, block).try_into().map_err(|_| wrong_width(1))?;
    Ok(only)
}

/// Whether the row of the arguments is in the result of `block`.
pub(crate) fn contains(call: Call<'_>, id: BlockId, block: &Block) -> SqlResult<Term> {
    let by = comparisons(call, &block.outputs)?;
    let types = Vec::from_iter(block.outputs.iter().map(|output| output.ty));
    let digest = move |rows: Rows, lease: &mut Lease<'_>| {
        let keys = rows.into_iter().map(|row| {
            let values = row.into_iter().enumerate();
            values.map(|(index, value)| lease.hold(by[index].key(value, types[index])?)).collect()
        });
        Ok(KeySet::new(keys.collect::<SqlResult<_>>()?, by.clone()))
    };
    let row = call.args.to_vec();
    let evaluate = evaluation(id, block, usize::MAX, digest, move |set, eval| set.has(&row, eval));
    let term = Term::new(Type::BOOLEAN, &cursors_of(call.args) | &block.outer, evaluate);
    Ok(term.never_null_if(call.args.iter().chain(&block.outputs).all(Term::is_never_null)))
}

//! Comparisons and three-valued logic.

use std::cmp::Ordering;
use std::collections::HashSet;
use std::sync::Arc;

use super::call::Call;
use super::key_set::KeySet;
use crate::budget::{Budget, MemorySize as _};
use crate::error::{SqlError, SqlResult};
use crate::result::{Type, Value};
use crate::scalar::comparison::Comparison;
use crate::term::{Shape, Term};
use crate::tree::BinaryOp;

/// AND if FALSE is `decisive`, and OR if TRUE is.
fn connect(args: &[Term], decisive: bool) -> Term {
    Term::lazy(Type::BOOLEAN, args, move |args, eval| {
        let mut result = Some(!decisive);
        for arg in args {
            match arg.truth(eval)? {
                Some(truth) if truth == decisive => return Ok(decisive.into()),
                Some(_) => {}
                None => result = None,
            }
        }
        Ok(result.into())
    })
}

pub(crate) fn and(args: &[Term]) -> Term {
    connect(args, false).shaped(Shape::And(args.into()))
}

pub(crate) fn or(args: &[Term]) -> Term {
    connect(args, true)
}

pub(crate) fn xor(args: &[Term]) -> Term {
    Term::lazy(Type::BOOLEAN, args, |args, eval| {
        Ok(args[0].truth(eval)?.zip(args[1].truth(eval)?).map(|(a, b)| a != b).into())
    })
}

pub(crate) fn not(args: &[Term]) -> Term {
    Term::lazy(Type::BOOLEAN, args, |args, eval| Ok(args[0].truth(eval)?.map(|it| !it).into()))
}

pub(crate) fn is(args: &[Term], truth: Option<bool>) -> Term {
    Term::lazy(Type::BOOLEAN, args, move |args, eval| Ok((args[0].truth(eval)? == truth).into()))
        .never_null()
}

pub(crate) fn wrong_width(columns: usize) -> SqlError {
    SqlError::new(1241, format!("Operand should contain {columns} column(s)"))
}

/// How each argument compares with its counterpart in `right`.
pub(super) fn comparisons(call: Call<'_>, right: &[Term]) -> SqlResult<Vec<Comparison>> {
    if call.args.len() != right.len() {
        return Err(wrong_width(call.args.len()));
    }
    call.args
        .iter()
        .zip(right)
        .map(|(a, b)| call.on(&[a.clone(), b.clone()]).comparison())
        .collect()
}

/// Compares the row of the arguments with the row `right`. Most rows have one value.
pub(crate) fn compare(call: Call<'_>, op: BinaryOp, right: &[Term]) -> SqlResult<Term> {
    let comparisons = comparisons(call, right)?;
    let pairwise = |test: fn([Term; 2], Comparison) -> Term| {
        let pairs = call.args.iter().zip(right).map(|(a, b)| [a.clone(), b.clone()]);
        match &Vec::from_iter(pairs.zip(&comparisons).map(|(pair, by)| test(pair, *by)))[..] {
            [only] => only.clone(),
            tests => and(tests),
        }
    };
    let accepts = match op {
        BinaryOp::Lt => Ordering::is_lt,
        BinaryOp::LtEq => Ordering::is_le,
        BinaryOp::Gt => Ordering::is_gt,
        BinaryOp::GtEq => Ordering::is_ge,
        BinaryOp::NullSafeEq => return Ok(pairwise(null_safe_equal)),
        BinaryOp::NotEq => return Ok(not(&[pairwise(equal)])),
        _ => return Ok(pairwise(equal)),
    };
    Ok(order_predicate(&[call.args, right].concat(), comparisons, accepts))
}

/// Tests the order of the two halves of `args`. The first pair that is not equal decides.
fn order_predicate(
    args: &[Term],
    comparisons: Vec<Comparison>,
    accepts: fn(Ordering) -> bool,
) -> Term {
    Term::lazy(Type::BOOLEAN, args, move |args, eval| {
        let (left, right) = args.split_at(comparisons.len());
        for (index, by) in comparisons.iter().enumerate() {
            match left[index].key(*by, eval)?.zip(right[index].key(*by, eval)?) {
                Some((a, b)) if a == b => {}
                keys => return Ok(keys.map(|(a, b)| accepts(a.cmp(&b))).into()),
            }
        }
        Ok(accepts(Ordering::Equal).into())
    })
}

fn equal(pair: [Term; 2], by: Comparison) -> Term {
    order_predicate(&pair, vec![by], Ordering::is_eq).shaped(Shape::Equal(Arc::new(pair), by))
}

fn null_safe_equal(pair: [Term; 2], by: Comparison) -> Term {
    let term = Term::lazy(Type::BOOLEAN, &pair, move |pair, eval| {
        Ok((pair[0].key(by, eval)? == pair[1].key(by, eval)?).into())
    });
    term.never_null()
}

pub(crate) fn between(call: Call<'_>) -> SqlResult<Term> {
    let by = call.comparison()?;
    Ok(Term::lazy(Type::BOOLEAN, call.args, move |args, eval| {
        let Some(key) = args[0].key(by, eval)? else { return Ok(Value::Null) };
        let above = args[1].key(by, eval)?.map(|low| low <= key);
        let below = args[2].key(by, eval)?.map(|high| key <= high);
        Ok(if [above, below].contains(&Some(false)) { Some(false) } else { above.and(below) }
            .into())
    }))
}

/// Whether the row of the arguments is in `list`. Rows of constants are found by their keys, since
/// clients name thousands of tables in one list.
pub(crate) fn in_list(call: Call<'_>, list: &[Vec<Term>], budget: &Budget) -> SqlResult<Term> {
    let mut usual = None;
    let mut constants = HashSet::new();
    let mut tests = Vec::new();
    for row in list {
        let by = comparisons(call, row)?;
        let key = |(term, by): (&Term, &Comparison)| {
            by.key(term.as_constant()?.clone(), term.ty).ok().filter(Option::is_some)
        };
        match row.iter().zip(&by).map(key).collect::<Option<Vec<_>>>() {
            Some(keys) if *usual.get_or_insert_with(|| by.clone()) == by => {
                budget.keep(keys.iter().map(|key| key.footprint()).sum())?;
                constants.insert(keys);
            }
            _ => {
                budget.keep(call.args.iter().map(Term::footprint).sum())?;
                tests.push(compare(call, BinaryOp::Eq, row)?);
            }
        }
    }
    if let Some(by) = usual {
        let set = KeySet::new(constants, by);
        tests.push(Term::lazy(Type::BOOLEAN, call.args, move |row, eval| set.has(row, eval)));
    }
    Ok(or(&tests))
}

//! Functions that return one of their arguments. They evaluate arguments lazily.

use std::cmp::Ordering;

use super::call::{Call, Function, MANY, ResultType};
use super::predicates;
use crate::error::SqlResult;
use crate::result::{Type, Value};
use crate::scalar::comparison::Comparison;
use crate::scalar::types::Class;
use crate::term::{EvalContext, Term};

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new("if", 3..=3, case),
    Function::new("ifnull", 2..=2, coalesce),
    Function::new("coalesce", 1..=MANY, coalesce),
    Function::new("any_value", 1..=1, coalesce),
    Function::new("nullif", 2..=2, null_if),
    Function::new("isnull", 1..=1, |call| Ok(predicates::is(call.args, None))),
    Function::new("least", 2..=MANY, |call| extreme(call, Ordering::Less)),
    Function::new("greatest", 2..=MANY, |call| extreme(call, Ordering::Greater)),
    Function::new("elt", 2..=MANY, element),
];

/// The value of `result` in the type `ty`. A DECIMAL keeps the digits that it has, as in MySQL.
fn chosen(result: &Term, ty: Type, eval: &dyn EvalContext) -> SqlResult<Value> {
    match ty.class() {
        Class::Decimal => {
            Ok(result.number(eval)?.text().map_or(Value::Null, |text| Value::Decimal(text.into())))
        }
        Class::Double => result.number(eval)?.convert(ty),
        _ => result.value(eval)?.convert(ty),
    }
}

/// The arguments are pairs of a condition and a result, and then the result of ELSE.
pub(crate) fn case(call: Call<'_>) -> SqlResult<Term> {
    let results = Vec::from_iter(call.args.chunks(2).filter_map(<[Term]>::last).cloned());
    let ResultType { ty, coercibility } = call.on(&results).common_type()?;
    let term = Term::lazy(ty, call.args, move |args, eval| {
        for [condition, result] in args.as_chunks().0 {
            if condition.holds(eval)? {
                return chosen(result, ty, eval);
            }
        }
        chosen(&args[args.len() - 1], ty, eval)
    });
    Ok(term.coercible(coercibility).never_null_if(results.iter().all(Term::is_never_null)))
}

fn coalesce(call: Call<'_>) -> SqlResult<Term> {
    let ResultType { ty, coercibility } = call.common_type()?;
    let term = Term::lazy(ty, call.args, move |args, eval| {
        let first = args.iter().map(|arg| chosen(arg, ty, eval)).find(|it| *it != Ok(Value::Null));
        match first.transpose()?.unwrap_or_default() {
            // Unlike CASE, it pads with zeros.
            number @ Value::Decimal(_) if number.to_decimal()?.scale < ty.decimals.into() => {
                number.convert(ty)
            }
            value => Ok(value),
        }
    });
    Ok(term.coercible(coercibility).never_null_if(call.args.iter().any(Term::is_never_null)))
}

fn null_if(call: Call<'_>) -> SqlResult<Term> {
    let comparison = call.comparison()?;
    let term = Term::lazy(call.args[0].ty.computed(), call.args, move |args, eval| {
        let value = args[0].unrounded(eval)?;
        let key = comparison.key(value.clone(), args[0].ty)?;
        Ok(if key == args[1].key(comparison, eval)? { Value::Null } else { value })
    });
    Ok(term.coercible(call.args[0].coercibility).nullable())
}

fn extreme(call: Call<'_>, wanted: Ordering) -> SqlResult<Term> {
    let ResultType { ty, coercibility } = call.common_type()?;
    let has_date = call.args.iter().any(|arg| arg.ty.class() == Class::Date);
    if has_date && ty.class() != Class::Date {
        return Err(call.unsupported());
    }
    let comparison = Comparison::within(ty);
    let term = call.strict(ty, move |values| best(values, ty, comparison, wanted)?.convert(ty));
    Ok(term?.coercible(coercibility))
}

/// The least or the greatest of `values`, or NULL if there is none.
pub(super) fn best(
    values: &[Value],
    ty: Type,
    comparison: Comparison,
    wanted: Ordering,
) -> SqlResult<Value> {
    let (mut best, mut best_key) = (None, None);
    for value in values {
        let key = comparison.key(value.clone(), ty)?;
        if best.is_none() || key.cmp(&best_key) == wanted {
            (best, best_key) = (Some(value), key);
        }
    }
    Ok(best.cloned().unwrap_or_default())
}

fn element(call: Call<'_>) -> SqlResult<Term> {
    let elements = &call.args[1..];
    let ResultType { ty, coercibility } = call.on(elements).common_collation()?;
    let ty = Type::string(elements.iter().map(|it| it.ty.length).max().unwrap_or(0), ty.collation);
    let term = Term::lazy(ty, call.args, move |args, eval| {
        let position = args[0].number(eval)?.to_count();
        let chosen = args.get(position).filter(|_| position > 0);
        chosen.map_or(Ok(Value::Null), |chosen| chosen.value(eval)?.convert(ty))
    });
    Ok(term.coercible(coercibility).nullable())
}

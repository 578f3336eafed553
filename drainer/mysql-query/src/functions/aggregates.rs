//! Aggregate functions.

use std::cmp::Ordering;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use super::call::Call;
use super::{choice, numbers, strings};
use crate::budget::{Budget, check_length};
use crate::error::{SqlError, SqlResult};
use crate::plan::Reduce;
use crate::result::{Type, Value, flag, tp};
use crate::scalar::comparison::Comparison;
use crate::scalar::decimal::Decimal;
use crate::scalar::types::MAX_SCALE;
use crate::term::Term;

/// The digits that MySQL reserves for the growth of a sum.
const SUM_DIGITS: u32 = 22;

/// What an aggregate takes from each row, and what it makes of that.
pub(crate) struct Accumulator {
    pub(crate) ty: Type,
    pub(crate) input: Term,
    pub(crate) reduce: Reduce,
}

pub(crate) fn bind(
    call: Call<'_>,
    separator: &str,
    budget: &Arc<Budget>,
) -> SqlResult<Accumulator> {
    match (call.name, call.args) {
        ("count", _) => Ok(Accumulator {
            ty: Type::BIGINT.with(flag::NOT_NULL),
            input: call.strict(Type::BOOLEAN, |_| Ok(true.into()))?,
            reduce: Box::new(|values| Ok(Value::Int(values.len() as i64))),
        }),
        ("min", [input]) => Ok(extreme(input, Ordering::Less)),
        ("max", [input]) => Ok(extreme(input, Ordering::Greater)),
        ("sum" | "avg", [_]) => sum(call.with_known_types()?),
        ("bit_and", [_]) => bits(call, u64::MAX, |a, b| a & b),
        ("bit_or", [_]) => bits(call, 0, |a, b| a | b),
        ("bit_xor", [_]) => bits(call, 0, |a, b| a ^ b),
        ("group_concat", _) => {
            group_concat(call.with_known_types()?, separator.to_owned(), Arc::clone(budget))
        }
        (name, _) => Err(SqlError::unsupported(format!(
            "the function {} in this query",
            name.to_uppercase()
        ))),
    }
}

fn extreme(input: &Term, wanted: Ordering) -> Accumulator {
    let ty = input.ty.computed();
    let comparison = Comparison::within(ty);
    let reduce = move |values: Vec<Value>| choice::best(&values, ty, comparison, wanted);
    Accumulator { ty, input: input.clone(), reduce: Box::new(reduce) }
}

fn sum(call: Call<'_>) -> SqlResult<Accumulator> {
    let is_average = call.name == "avg";
    let from = call.args[0].ty.numeric();
    let added_digits = call.division_digits()?;
    let ty = match is_average {
        _ if !from.class().is_exact() => Type::DOUBLE,
        true => Type::decimal(from.whole_digits(), from.decimals + added_digits),
        false => Type::decimal(from.whole_digits() + SUM_DIGITS, from.decimals),
    };
    let reduce = move |values: Vec<Value>| {
        let divisor = if is_average { values.len() } else { 1 };
        if values.is_empty() {
            return Ok(Value::Null);
        }
        if !ty.class().is_exact() {
            return Value::finite(
                values.iter().map(Value::to_double).sum::<f64>() / divisor as f64,
            );
        }
        let sum =
            values.iter().try_fold(Decimal::default(), |sum, it| sum.plus(it.to_decimal()?))?;
        let average = || sum.quotient(Decimal::whole(divisor as i128), added_digits, ty.decimals);
        Value::exact(if is_average { average()? } else { sum.with_scale(ty.decimals)? }, ty)
    };
    // Quotients are added with all their digits.
    let input = numbers::numeric(call, ty.with_decimals(MAX_SCALE), |it, _| Ok(it.clone()));
    Ok(Accumulator { ty, input, reduce: Box::new(reduce) })
}

fn bits(call: Call<'_>, neutral: u64, operation: fn(u64, u64) -> u64) -> SqlResult<Accumulator> {
    Ok(Accumulator {
        ty: Type::UNSIGNED.with(flag::NOT_NULL),
        input: numbers::bitwise(call, |bits, _| bits)?,
        reduce: Box::new(move |values| {
            Ok(values.iter().map(|bits| bits.to_integer() as u64).fold(neutral, operation).into())
        }),
    })
}

fn group_concat(call: Call<'_>, separator: String, budget: Arc<Budget>) -> SqlResult<Accumulator> {
    let input = strings::concat(call)?;
    let limit: u32 = call.context.setting("group_concat_max_len")?.parse().unwrap_or(u32::MAX);
    let code = if limit <= 512 { tp::VAR_STRING } else { tp::LONG_BLOB };
    let ty = Type { code, ..Type::string(limit, input.ty.collation) };
    let rows = AtomicUsize::new(0);
    let reduce = move |values: Vec<Value>| {
        let mut bytes = Vec::new();
        for (index, value) in values.iter().enumerate() {
            bytes.extend_from_slice(if index > 0 { separator.as_bytes() } else { &[] });
            bytes.extend_from_slice(&value.bytes().unwrap_or_default());
            let row = rows.fetch_add(1, Relaxed) + 1;
            let is_cut = bytes.len() > limit as usize;
            bytes.truncate(limit as usize);
            check_length(bytes.len())?;
            if is_cut {
                let message = format!("Row {row} was cut by GROUP_CONCAT()");
                budget.warning.get_or_init(|| SqlError::new(1260, message));
                break;
            }
        }
        Ok(match ty.is_text() {
            _ if values.is_empty() => Value::Null,
            // The limit may have cut a character.
            true => bytes.utf8_chunks().next().map_or("", |chunk| chunk.valid()).into(),
            false => bytes.into(),
        })
    };
    Ok(Accumulator { ty, input, reduce: Box::new(reduce) })
}

//! Arithmetic. It is exact unless an operand is a DOUBLE or a string, and an overflow is an error.

use super::call::{Call, Function};
use crate::error::SqlResult;
use crate::result::{Type, Value, flag};
use crate::scalar::convert::out_of_range;
use crate::scalar::decimal::{Decimal, Rounding};
use crate::scalar::types::{Class, MAX_PRECISION, MAX_SCALE};
use crate::term::Term;
use crate::tree::BinaryOp::{self, Add, Divide, IntegerDivide, Modulo, Multiply, Subtract};

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new("mod", 2..=2, |call| arithmetic(call, Modulo)),
    Function::new("abs", 1..=1, |call| {
        let ty = widened_type(call.args[0].ty);
        Ok(numeric(call, ty, move |number, _| match ty.class() {
            Class::Double => Ok(Value::Double(number.to_double().abs())),
            _ => {
                let number = number.to_decimal()?;
                Value::exact(Decimal { units: number.units.abs(), ..number }, ty)
            }
        }))
    }),
    Function::new("sign", 1..=1, |call| {
        Ok(numeric(call, Type::BIGINT, |number, _| {
            Ok(number.to_double().partial_cmp(&0.0).map(|sign| sign as i64).into())
        }))
    }),
    Function::new("round", 1..=2, |call| round(call, Rounding::Nearest)).with_numbers(&[1]),
    Function::new("truncate", 2..=2, |call| round(call, Rounding::TowardZero)).with_numbers(&[1]),
    Function::new("floor", 1..=1, |call| round(call, Rounding::Floor)),
    Function::new("ceil ceiling", 1..=1, |call| round(call, Rounding::Ceiling)),
    Function::new("pow power", 2..=2, |call| {
        let power = |a: &Value, b: &Value| Value::finite(a.to_double().powf(b.to_double()));
        Ok(numeric(call, Type::DOUBLE, power).nullable())
    }),
    Function::new("sqrt", 1..=1, |call| {
        let root = |a: &Value, _: &Value| Value::finite(a.to_double().sqrt()).or(Ok(Value::Null));
        Ok(numeric(call, Type::DOUBLE, root).nullable())
    }),
    Function::new("format", 2..=3, format),
];

/// A function of two numbers, of which the second is 0 if the call has none.
pub(super) fn numeric(
    call: Call<'_>,
    ty: Type,
    function: impl Fn(&Value, &Value) -> SqlResult<Value> + Send + Sync + 'static,
) -> Term {
    Term::lazy(ty, call.args, move |args, eval| {
        let a = args[0].number(eval)?;
        let b = args.get(1).map_or(Ok(Value::Int(0)), |arg| arg.number(eval))?;
        if a.is_null() || b.is_null() { Ok(Value::Null) } else { function(&a, &b) }
    })
}

/// The type of a computed number that is as long as one of `ty`.
fn widened_type(ty: Type) -> Type {
    match ty.numeric() {
        ty if ty.class() == Class::Integer => {
            Type::integer(ty.length).with(ty.flags & flag::UNSIGNED)
        }
        ty => ty.computed(),
    }
}

fn result_type(call: Call<'_>, op: BinaryOp) -> SqlResult<Type> {
    let [a, b] = [0, 1].map(|index| call.args[index].ty.numeric());
    let must_be_signed =
        op == Subtract && call.context.setting("sql_mode")?.contains("NO_UNSIGNED_SUBTRACTION");
    let is_unsigned =
        !must_be_signed && (a.has(flag::UNSIGNED) || b.has(flag::UNSIGNED) && op != Modulo);
    let integer = |digits: u32| {
        let length = digits.min(MAX_PRECISION) + u32::from(!is_unsigned);
        Type::integer(length).with_if(flag::UNSIGNED, is_unsigned)
    };
    if !a.class().is_exact() || !b.class().is_exact() {
        return Ok(if op == IntegerDivide { integer(20) } else { Type::DOUBLE });
    }
    let digits = match op {
        Multiply => a.whole_digits() + b.whole_digits(),
        Divide | IntegerDivide => a.whole_digits() + u32::from(b.decimals),
        _ => a.whole_digits().max(b.whole_digits()) + u32::from(op != Modulo),
    };
    Ok(match op {
        Divide => Type::decimal(digits, a.decimals + call.division_digits()?),
        IntegerDivide => integer(digits),
        _ if a.class() == Class::Integer && b.class() == Class::Integer => integer(digits),
        Multiply => Type::decimal(digits, a.decimals + b.decimals),
        _ => Type::decimal(digits, a.decimals.max(b.decimals)),
    })
}

pub(crate) fn arithmetic(call: Call<'_>, op: BinaryOp) -> SqlResult<Term> {
    let ty = result_type(call.with_known_types()?, op)?;
    let added_digits = call.division_digits()?;
    let divides = matches!(op, Divide | IntegerDivide | Modulo);
    let term = numeric(call, ty, move |a, b| {
        if divides && b.to_double() == 0.0 {
            return Ok(Value::Null);
        }
        if ty.class() == Class::Double {
            let (a, b) = (a.to_double(), b.to_double());
            return Value::finite(match op {
                Add => a + b,
                Subtract => a - b,
                Multiply => a * b,
                Divide => a / b,
                _ => a % b,
            });
        }
        let (a, b) = (a.to_decimal()?, b.to_decimal()?);
        let result = match op {
            Add => a.plus(b),
            Subtract => a.plus(b.negated()),
            Multiply if ty.class() == Class::Integer => a.times(b).map_err(|_| out_of_range(ty)),
            Multiply => a.times(b),
            Divide => a.quotient(b, added_digits, ty.decimals),
            IntegerDivide => a.whole_quotient(b),
            _ => a.remainder(b),
        };
        Value::exact(result?, ty)
    });
    Ok(if divides { term.nullable() } else { term })
}

pub(crate) fn negate(call: Call<'_>) -> SqlResult<Term> {
    let mut ty = widened_type(call.with_known_types()?.args[0].ty);
    if ty.has(flag::UNSIGNED) {
        ty = Type { length: ty.length + 1, ..ty.without(flag::UNSIGNED) };
    }
    let may_overflow = |value: &Value| !(0..=1 << 63).contains(&value.to_integer());
    if ty.class() == Class::Integer && call.constant(0).is_some_and(may_overflow) {
        ty = Type::decimal(ty.whole_digits(), 0);
    }
    let negated = move |number: &Value| match ty.class() {
        Class::Double => Ok(Value::Double(-number.to_double())),
        _ => Value::exact(number.to_decimal()?.negated(), ty),
    };
    // Types depend on constant arguments, as in `ROUND(a, -1)`.
    if let Some(number @ (Value::Int(_) | Value::UInt(_))) = call.constant(0) {
        return Ok(Term::constant(negated(number)?, ty).never_null());
    }
    Ok(numeric(call, ty, move |number, _| negated(number)))
}

pub(crate) fn bitwise(call: Call<'_>, operation: fn(u64, u64) -> u64) -> SqlResult<Term> {
    // On binary strings, MySQL's operators give strings.
    let is_binary = |ty: Type| ty.class() == Class::String && !ty.is_text() && !ty.is_hex_literal();
    if call.args.iter().any(|arg| is_binary(arg.ty)) {
        return Err(call.unsupported());
    }
    Ok(numeric(call, Type::UNSIGNED, move |a, b| {
        Ok(operation(a.to_integer() as u64, b.to_integer() as u64).into())
    }))
}

fn round(call: Call<'_>, rounding: Rounding) -> SqlResult<Term> {
    let from = call.args[0].ty.numeric();
    let ty = match (from.class(), rounding) {
        (Class::Integer, _) => Type::BIGINT.with(from.flags & flag::UNSIGNED),
        (Class::Decimal, Rounding::Floor | Rounding::Ceiling) if from.whole_digits() < 18 => {
            Type::BIGINT
        }
        (Class::Decimal, _) => {
            let wanted = |digits: &Term| digits.as_constant().map_or(usize::MAX, Value::to_count);
            let scale = call.args.get(1).map_or(0, wanted).min(from.decimals.into()) as u8;
            let can_carry = scale < from.decimals && rounding != Rounding::TowardZero;
            Type::decimal(from.whole_digits() + u32::from(can_carry), scale)
        }
        _ => Type::DOUBLE,
    };
    Ok(numeric(call, ty, move |number, digits| {
        let digits = digits.to_integer().clamp(-308, 308) as i32;
        if ty.class() == Class::Double {
            return Value::finite(round_double(number.to_double(), digits, rounding));
        }
        let rounded = number.to_decimal()?.round(digits.min(ty.decimals.into()), rounding)?;
        Value::exact(rounded.with_scale(ty.decimals)?, ty)
    }))
}

fn round_double(number: f64, digits: i32, rounding: Rounding) -> f64 {
    let whole = match rounding {
        Rounding::Nearest => f64::round_ties_even,
        Rounding::TowardZero => f64::trunc,
        Rounding::Floor => f64::floor,
        Rounding::Ceiling => f64::ceil,
    };
    match 10f64.powi(digits.abs()) {
        factor if digits < 0 => whole(number / factor) * factor,
        factor if (number * factor).is_finite() => whole(number * factor) / factor,
        _ => number,
    }
}

/// Prints a number with commas between the thousands.
fn format(call: Call<'_>) -> SqlResult<Term> {
    let [number, _] = call.args else { return Err(call.unsupported()) };
    let is_exact = number.ty.numeric().class().is_exact();
    let length = number.ty.length.saturating_add(number.ty.length / 3 + 32);
    let term = numeric(call, Type::string(length, call.collation), move |number, digits| {
        let digits = digits.to_count().min(MAX_SCALE.into());
        let mut text = if is_exact {
            number.to_decimal()?.with_scale(digits as u8)?.to_string()
        } else {
            let rounded = round_double(number.to_double(), digits as i32, Rounding::Nearest);
            format!("{rounded:.digits$}")
        };
        let second_digit = 1 + usize::from(text.starts_with('-'));
        for at in (second_digit..=text.find('.').unwrap_or(text.len())).rev().step_by(3).skip(1) {
            text.insert(at, ',');
        }
        Ok(text.into())
    });
    Ok(term.nullable())
}

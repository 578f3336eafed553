//! CAST, CONVERT and COLLATE.

use super::call::Call;
use super::numbers::numeric;
use super::session::fraction_digits;
use crate::budget::check_length;
use crate::charset::{Charset, Collation};
use crate::error::{SqlError, SqlResult};
use crate::result::{Type, Value, collation, tp};
use crate::scalar::decimal::Decimal;
use crate::scalar::temporal::check_form;
use crate::scalar::types::{Class, MAX_PRECISION, MAX_SCALE};
use crate::term::{Coercibility, Term};
use crate::tree::CastType;

pub(crate) fn cast(call: Call<'_>, to: &CastType) -> SqlResult<Term> {
    let to_number = |ty| Ok(numeric(call, ty, move |number, _| number.clone().convert(ty)));
    match to {
        CastType::Signed => Ok(numeric(call, Type::BIGINT, |number, _| match number {
            // Only integers and strings wrap around.
            Value::Decimal(_) => Ok(number.to_integer().try_into().unwrap_or(i64::MAX).into()),
            _ => number.clone().convert(Type::BIGINT),
        })),
        CastType::Unsigned => to_number(Type::UNSIGNED),
        CastType::Double => to_number(Type::DOUBLE),
        CastType::Decimal { precision, scale } => to_decimal(call, *precision, *scale),
        CastType::Char { length, charset, is_bin } => {
            to_text(call, *length, charset.as_deref(), *is_bin)
        }
        CastType::Binary { length } => to_bytes(call, *length),
        CastType::Date => to_temporal(call, tp::DATE, 0),
        CastType::Time { decimals } => to_temporal(call, tp::DURATION, *decimals),
        CastType::DateTime { decimals } => to_temporal(call, tp::DATETIME, *decimals),
        CastType::Float | CastType::Year | CastType::Json => Err(call.unsupported()),
    }
}

pub(super) fn to_temporal(call: Call<'_>, code: u8, decimals: u32) -> SqlResult<Term> {
    if call.args[0].ty.class() == Class::Time && code != tp::DURATION {
        return Err(call.unsupported());
    }
    let ty = Type::temporal(code, fraction_digits(decimals.into())?);
    let term = call.strict(ty, move |values| {
        check_form(&values[0])?;
        values[0].clone().convert(ty)
    });
    term.map(Term::nullable)
}

fn to_decimal(call: Call<'_>, precision: u32, scale: u32) -> SqlResult<Term> {
    let invalid = |code| Err(SqlError::new(code, format!("Invalid DECIMAL({precision},{scale})")));
    let ty = match precision.checked_sub(scale) {
        None => return invalid(1427),
        _ if precision > MAX_PRECISION => return invalid(1426),
        _ if scale > MAX_SCALE.into() => return invalid(1425),
        Some(whole_digits) => Type::decimal(whole_digits, scale as u8),
    };
    let greatest = 10i128.saturating_pow(precision) - 1;
    Ok(numeric(call, ty, move |number, _| {
        let units = number.to_decimal()?.with_scale(ty.decimals)?.units.clamp(-greatest, greatest);
        Value::exact(Decimal { units, scale }, ty)
    }))
}

fn to_text(
    call: Call<'_>,
    length: Option<u32>,
    charset: Option<&str>,
    is_bin: bool,
) -> SqlResult<Term> {
    let unknown = |name| SqlError::new(1115, format!("Unknown character set: '{name}'"));
    let mut collation = match charset {
        Some(name) => Charset::named(name).ok_or_else(|| unknown(name))?.default_collation().id,
        None => call.collation,
    };
    if collation == collation::BINARY {
        return to_bytes(call, length);
    }
    if is_bin {
        collation =
            Type::varchar(0, collation).bin_collation().ok_or_else(|| call.unsupported())?;
    }
    let ty = Type::string(length.unwrap_or(call.with_known_types()?.args[0].ty.length), collation);
    let charset = ty.charset();
    if !charset.has_mapping() {
        return Err(call.unsupported());
    }
    let length = length.map_or(usize::MAX, |length| length as usize);
    let term = call.partial(ty, move |values| {
        let bytes = match &values[0] {
            Value::Text(text) => charset.encode_lossy(text),
            other => other.bytes()?,
        };
        Some(String::from_iter(charset.decode(&bytes)?.chars().take(length)))
    });
    Ok(term?.coercible(Coercibility::Column))
}

fn to_bytes(call: Call<'_>, length: Option<u32>) -> SqlResult<Term> {
    let from = call.with_known_types()?.args[0].ty;
    let ty = Type::string(length.unwrap_or(from.max_bytes()), collation::BINARY);
    let term = call.strict(ty, move |values| {
        let mut bytes = values[0].encoded(from)?;
        if let Some(length) = length {
            check_length(length as usize)?;
            bytes.resize(length as usize, 0);
        }
        Ok(bytes.into())
    });
    Ok(term?.coercible(Coercibility::Column).nullable())
}

pub(crate) fn collate(call: Call<'_>, name: &str) -> SqlResult<Term> {
    let unknown = || SqlError::new(1273, format!("Unknown collation: '{name}'"));
    let collation = Collation::named(name).ok_or_else(unknown)?;
    let from = call.with_known_types()?.args[0].ty;
    if from.class() == Class::String && from.charset() != collation.charset {
        let charset = from.charset().name();
        let message = format!("COLLATION '{name}' is not valid for CHARACTER SET '{charset}'");
        return Err(SqlError::new(1253, message));
    }
    let ty = Type::string(from.length, collation.id);
    let term = call.strict(ty, move |values| values[0].clone().convert(ty));
    Ok(term?.coercible(Coercibility::Explicit).nullable())
}

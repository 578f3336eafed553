//! Converts values between types. A string converts to the number in its numeric prefix.

use super::decimal::Decimal;
use super::temporal;
use super::types::Class;
use crate::error::{SqlError, SqlResult};
use crate::result::{Type, Value, flag};

/// The longest beginning of `text` that is a number.
fn leading_number(text: &str) -> &str {
    let text = text.trim_ascii_start();
    let skip_digits = |at: usize| at + text[at..].bytes().take_while(u8::is_ascii_digit).count();
    let skip_one = |at: usize, of: &[char]| at + usize::from(text[at..].starts_with(of));
    let end = skip_digits(skip_one(skip_digits(skip_one(0, &['+', '-'])), &['.']));
    if !text[..end].bytes().any(|byte| byte.is_ascii_digit()) {
        return "0";
    }
    if text[end..].starts_with(['e', 'E']) {
        let exponent = skip_one(end + 1, &['+', '-']);
        if skip_digits(exponent) > exponent {
            return &text[..skip_digits(exponent)];
        }
    }
    &text[..end]
}

pub(crate) fn out_of_range(ty: Type) -> SqlError {
    let name = match ty.class() {
        Class::Double => "DOUBLE",
        _ if ty.has(flag::UNSIGNED) => "BIGINT UNSIGNED",
        _ => "BIGINT",
    };
    SqlError::new(1690, format!("{name} value is out of range"))
}

impl Value {
    /// Returns `number` in an integer or decimal type. Fails if it does not fit.
    pub(crate) fn exact(number: Decimal, ty: Type) -> SqlResult<Value> {
        if ty.class() == Class::Decimal {
            return Ok(Value::Decimal(number.to_string()));
        }
        let whole = number.with_scale(0)?.units;
        let value = match ty.has(flag::UNSIGNED) {
            true => whole.try_into().map(Value::UInt),
            false => whole.try_into().map(Value::Int),
        };
        value.map_err(|_| out_of_range(ty))
    }

    pub(crate) fn finite(number: f64) -> SqlResult<Value> {
        if number.is_finite() { Ok(Value::Double(number)) } else { Err(out_of_range(Type::DOUBLE)) }
    }

    /// Turns a date, a time or a hexadecimal literal of the type `ty` into its number.
    pub(crate) fn into_number(self, ty: Type) -> Value {
        match self {
            Value::Bytes(bytes) if ty.is_hex_literal() => {
                Value::UInt(bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
            }
            Value::Text(text) if ty.class() == Class::Date => {
                Value::Decimal(text.replace(['-', ' ', ':'], ""))
            }
            Value::Text(text) if ty.class() == Class::Time => Value::Decimal(text.replace(':', "")),
            other => other,
        }
    }

    /// Turns a text of the type `ty` into its bytes in that type's character set.
    pub(crate) fn encoded(&self, ty: Type) -> SqlResult<Vec<u8>> {
        match self {
            Value::Text(text) if ty.is_text() => {
                let charset = ty.charset();
                let lacking = || SqlError::unsupported(format!("this text in {}", charset.name()));
                Ok(charset.encode(text).ok_or_else(lacking)?.into_owned())
            }
            other => Ok(other.bytes().unwrap_or_default().into_owned()),
        }
    }

    pub(crate) fn truth(&self) -> Option<bool> {
        (!self.is_null()).then(|| self.to_double() != 0.0)
    }

    pub(crate) fn to_double(&self) -> f64 {
        match self {
            Value::Int(number) => *number as f64,
            Value::UInt(number) => *number as f64,
            Value::Double(number) => *number,
            other => {
                let number = leading_number(&other.text().unwrap_or_default()).parse::<f64>();
                number.map_or(0.0, |number| number.clamp(f64::MIN, f64::MAX))
            }
        }
    }

    pub(crate) fn to_decimal(&self) -> SqlResult<Decimal> {
        match self {
            Value::Int(number) => Ok(Decimal::whole((*number).into())),
            Value::UInt(number) => Ok(Decimal::whole((*number).into())),
            other => match leading_number(&other.text().unwrap_or_default()) {
                text if text.contains(['e', 'E']) => Decimal::parse(&other.to_double().to_string()),
                text => Decimal::parse(text),
            },
        }
    }

    /// Rounds a number, and cuts a string. The result fits BIGINT or BIGINT UNSIGNED.
    pub(crate) fn to_integer(&self) -> i128 {
        let number = match self {
            Value::Int(number) => (*number).into(),
            Value::UInt(number) => (*number).into(),
            Value::Double(number) => (number.round_ties_even() as i64).into(),
            other => {
                let text = other.text().unwrap_or_default();
                let text = leading_number(&text);
                let (whole, fraction) = text.split_once(['.', 'e', 'E']).unwrap_or((text, ""));
                let rounds = matches!(other, Value::Decimal(_)) && fraction >= "5";
                let sign = if whole.starts_with('-') { -1 } else { 1 };
                let huge = || whole.parse::<f64>().unwrap_or(0.0) as i128;
                let whole = whole.parse::<i128>().unwrap_or_else(|_| huge());
                whole.saturating_add(sign * i128::from(rounds))
            }
        };
        number.clamp(i64::MIN.into(), u64::MAX.into())
    }

    /// A length or a count: 0 for a negative number.
    pub(crate) fn to_count(&self) -> usize {
        self.to_integer().max(0).try_into().unwrap_or(usize::MAX)
    }

    /// Converts to the class and the decimals of `ty`. An invalid date becomes NULL.
    pub(crate) fn convert(self, ty: Type) -> SqlResult<Value> {
        Ok(match ty.class() {
            _ if self.is_null() => self,
            Class::Null | Class::Other => self,
            Class::Integer if ty.has(flag::UNSIGNED) => Value::UInt(self.to_integer() as u64),
            Class::Integer => Value::Int(self.to_integer() as i64),
            Class::Decimal => Value::exact(self.to_decimal()?.with_scale(ty.decimals)?, ty)?,
            Class::Double => Value::Double(self.to_double()),
            Class::String if ty.is_text() => self.text().as_deref().into(),
            Class::String => self.bytes().map(|bytes| bytes.into_owned()).into(),
            Class::Date => temporal::date_time(&self).and_then(|at| temporal::print(at, ty)).into(),
            Class::Time => {
                temporal::time(&self).map(|time| temporal::print_time(time, ty.decimals)).into()
            }
        })
    }
}

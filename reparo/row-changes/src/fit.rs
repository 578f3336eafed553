//! The value ranges of column types, and validation of a change against the current columns.

use std::ops::RangeInclusive;

use binlog_catalog::codec::PackedTime;
use binlog_catalog::{Column, ColumnType, JsonBinary, TimeKind, Value, flag, tp};
use binlog_net_changes::codec::put_value;
use binlog_net_changes::equal_values::first_characters;
use bytes::Bytes;

use crate::guarded_change::GuardedChange;

/// No JSON value has this type code.
const PLACEHOLDER_CODE: u8 = 0;
/// MySQL's flag for a column that an INSERT must specify. DROP DEFAULT sets it.
const NO_DEFAULT_FLAG: u64 = 1 << 12;
/// The seconds since 1970 that a TIMESTAMP can hold.
const TIMESTAMP_SECONDS: RangeInclusive<i64> = 1..=i32::MAX as i64;
/// The largest TIME is 838:59:59.
const MAX_TIME_NANOS: u64 = (839 * 3600 - 1) * 1_000_000_000;

/// Checks the values that `change` writes to the columns at the positions `altered`. For an
/// inserted row, fills in the columns that have no default.
pub fn fit_columns(change: &mut GuardedChange, altered: &[usize]) -> Result<(), String> {
    let GuardedChange { table, expected, wanted, .. } = change;
    for &offset in altered {
        let Some(column) = table.table.columns.get(offset).filter(|c| c.is_writable()) else {
            continue;
        };
        let refusal = |problem: &str| {
            Err(format!("{}.{}: {problem} column {}", table.schema, table.table.name, column.name))
        };
        let present = expected.as_ref().and_then(|row| row.get(offset)?.as_ref());
        if present.is_some_and(is_placeholder) {
            return refusal("it is not known how an ALTER converted a value of");
        }
        let Some(slot) = wanted.as_mut().and_then(|row| row.get_mut(offset)) else { continue };
        match slot.as_ref() {
            None if expected.is_none() => *slot = implicit_default(column),
            Some(value) if Some(value) != present && !fits(value, &column.ty) => {
                return refusal("an earlier value no longer fits");
            }
            _ => {}
        }
    }
    Ok(())
}

/// The value that ADD COLUMN assigned to existing rows, if an INSERT cannot omit the column.
fn implicit_default(column: &Column) -> Option<Value> {
    let has_default = column.default.is_some() || column.ty.flag & flag::AUTO_INCREMENT != 0;
    let needs_value = column.ty.flag & (flag::NOT_NULL | NO_DEFAULT_FLAG) != 0;
    let value = || column.origin_value().ok().flatten().unwrap_or_else(|| column.zero());
    (needs_value && !has_default).then(value)
}

/// Returns a placeholder for a value that its column's type can no longer represent. It equals only
/// the placeholder of the same value, and fits no column.
pub(crate) fn placeholder(value: &Value) -> Value {
    let mut body = Vec::new();
    put_value(&mut body, value);
    Value::Json(JsonBinary { type_code: PLACEHOLDER_CODE, body: body.into() })
}

pub(crate) fn is_placeholder(value: &Value) -> bool {
    matches!(value, Value::Json(json) if json.type_code == PLACEHOLDER_CODE)
}

/// Whether a value that was converted to the type `ty` is within its limits.
pub(crate) fn fits(value: &Value, ty: &ColumnType) -> bool {
    match value {
        Value::Null => !ty.is_not_null(),
        Value::Int(number) => integer_range(ty).contains(&i128::from(*number)),
        Value::UInt(number) => integer_range(ty).contains(&i128::from(*number)),
        Value::Float(number) => clamp_float(f64::from(*number), ty) as f32 == *number,
        Value::Double(number) => clamp_float(*number, ty) == *number,
        Value::Decimal(text) => exceeded_decimal_limit(text, ty).is_none(),
        Value::Text(text) if ty.tp == tp::VECTOR_FLOAT32 => {
            ty.flen < 0 || text.split(|byte| *byte == b',').count() as i64 == ty.flen
        }
        Value::Text(bytes) | Value::Bytes(bytes) => fitting_len(bytes, ty) == bytes.len(),
        Value::Time { kind: TimeKind::Timestamp, packed: packed @ 1.., .. } => {
            let seconds = PackedTime::unpack(*packed).ok().and_then(|time| time.seconds());
            seconds.is_some_and(|seconds| TIMESTAMP_SECONDS.contains(&seconds))
        }
        Value::Duration { nanos, .. } => nanos.unsigned_abs() <= MAX_TIME_NANOS,
        Value::Json(_) => !is_placeholder(value),
        // The conversion to these types has already validated the value.
        Value::Time { .. } | Value::Year(_) | Value::Bit(_) | Value::Enum(_) | Value::Set(_) => {
            true
        }
    }
}

/// Returns what a column stores for a value without strict mode: the nearest value that fits.
pub(crate) fn clamp(value: Value, ty: &ColumnType) -> Value {
    if let Some(number) = integer_of(&value) {
        let range = integer_range(ty);
        let number = number.clamp(*range.start(), *range.end());
        return if ty.is_unsigned() {
            Value::UInt(number as u64)
        } else {
            Value::Int(number as i64)
        };
    }
    match value {
        Value::Float(number) => Value::Float(clamp_float(number.into(), ty) as f32),
        Value::Double(number) => Value::Double(clamp_float(number, ty)),
        Value::Decimal(text) => {
            Value::Decimal(exceeded_decimal_limit(&text, ty).map_or(text, Box::from))
        }
        Value::Text(text) => Value::Text(text.slice(..fitting_len(&text, ty))),
        Value::Bytes(bytes) => Value::Bytes(clamp_bytes(&bytes, ty)),
        other => other,
    }
}

/// Returns the numeric value of a signed or unsigned integer.
pub fn integer_of(value: &Value) -> Option<i128> {
    match value {
        Value::Int(number) => Some((*number).into()),
        Value::UInt(number) => Some((*number).into()),
        _ => None,
    }
}

/// Whether a character set can represent every character of a value.
pub(crate) fn is_in_charset(value: &Value, charset: &str) -> bool {
    let Value::Text(bytes) = value else { return true };
    let Ok(text) = str::from_utf8(bytes) else { return charset == "latin1" };
    let encoding = match charset {
        "ascii" => return text.is_ascii(),
        "utf8" | "utf8mb3" => return text.chars().all(|character| character.len_utf8() <= 3),
        "latin1" => encoding_rs::WINDOWS_1252,
        // Only the web's variant of GBK has the euro sign.
        "gbk" if text.contains('€') => return false,
        "gbk" => encoding_rs::GBK,
        _ => return true,
    };
    let (_, _, has_unknown_characters) = encoding.encode(text);
    !has_unknown_characters
}

fn integer_range(ty: &ColumnType) -> RangeInclusive<i128> {
    let count: i128 = match ty.tp {
        tp::TINY => 1 << 8,
        tp::SHORT => 1 << 16,
        tp::INT24 => 1 << 24,
        tp::LONG => 1 << 32,
        _ => 1 << 64,
    };
    let min = if ty.is_unsigned() { 0 } else { -count / 2 };
    min..=min + count - 1
}

fn clamp_float(number: f64, ty: &ColumnType) -> f64 {
    let mut max = if ty.tp == tp::FLOAT { f64::from(f32::MAX) } else { f64::MAX };
    if let Some(declared) = largest_decimal(ty).and_then(|text| text.parse().ok()) {
        max = max.min(declared);
    }
    number.clamp(if ty.is_unsigned() { 0.0 } else { -max }, max)
}

/// The largest number of a type with `(M, D)`.
fn largest_decimal(ty: &ColumnType) -> Option<String> {
    let scale = usize::from(u8::try_from(ty.decimal).ok()?);
    let whole_digits = usize::from(u8::try_from(ty.flen).ok()?).checked_sub(scale)?;
    let whole = if whole_digits == 0 { "0".to_owned() } else { "9".repeat(whole_digits) };
    Some(if scale == 0 { whole } else { format!("{whole}.{}", "9".repeat(scale)) })
}

/// Returns the limit of a DECIMAL column that a number exceeds, or `None` if the number fits.
fn exceeded_decimal_limit(text: &str, ty: &ColumnType) -> Option<String> {
    let sign = if text.starts_with('-') { "-" } else { "" };
    if ty.is_unsigned() && !sign.is_empty() {
        return Some(format!("{:.*}", ty.decimal.clamp(0, 30) as usize, 0.0));
    }
    let whole_digits = text.trim_start_matches(['-', '0']).split('.').next()?.len();
    if whole_digits as i64 <= ty.flen - ty.decimal {
        return None;
    }
    Some(format!("{sign}{}", largest_decimal(ty)?))
}

/// How many bytes of a string a column can hold.
fn fitting_len(bytes: &[u8], ty: &ColumnType) -> usize {
    let max_bytes = match ty.tp {
        tp::VARCHAR | tp::VAR_STRING | tp::STRING => {
            let characters = usize::try_from(ty.flen).unwrap_or(usize::MAX);
            return first_characters(bytes, ty, characters).len();
        }
        tp::TINY_BLOB => (1 << 8) - 1,
        tp::BLOB => (1 << 16) - 1,
        tp::MEDIUM_BLOB => (1 << 24) - 1,
        _ => usize::MAX,
    };
    if bytes.len() <= max_bytes {
        return bytes.len();
    }
    let text = str::from_utf8(bytes).ok().filter(|_| ty.is_text());
    text.map_or(max_bytes, |text| text.floor_char_boundary(max_bytes))
}

/// BINARY pads its values with zeros.
fn clamp_bytes(bytes: &Bytes, ty: &ColumnType) -> Bytes {
    match u8::try_from(ty.flen) {
        Ok(len) if ty.tp == tp::STRING => {
            let mut padded = bytes.to_vec();
            padded.resize(len.into(), 0);
            padded.into()
        }
        _ => bytes.slice(..fitting_len(bytes, ty)),
    }
}

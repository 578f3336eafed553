//! Encodes *cells*. A cell is one buffered value, already converted to its Parquet type.
//!
//! A cell is a varint length prefix followed by the value's bytes. The prefix is 0 for NULL, and
//! otherwise the length plus one. Numbers are big-endian, like Parquet's decimals.

use binlog_catalog::codec::{CodecError, PackedTime, Reader, put_uvarint};
use binlog_catalog::{Column, Value};
use bytes::Bytes;

use crate::parquet::kind::{DECIMAL_DIGITS, Kind};

pub(crate) const DAY_SECONDS: i64 = 86_400;

pub(crate) fn push(out: &mut Vec<u8>, bytes: &[u8]) {
    put_uvarint(out, bytes.len() as u64 + 1);
    out.extend_from_slice(bytes);
}

pub(crate) fn push_null(out: &mut Vec<u8>) {
    out.push(0);
}

/// Reads the next cell. Returns `None` for NULL.
pub(crate) fn read(cells: &mut Reader) -> Result<Option<Bytes>, CodecError> {
    let len = cells.uvarint()?.checked_sub(1);
    len.map(|len| cells.take(usize::try_from(len).unwrap_or(usize::MAX))).transpose()
}

/// Appends a value of `column`. Returns `None`, and appends nothing, if `kind` cannot represent the
/// value exactly.
pub(crate) fn push_value(
    out: &mut Vec<u8>,
    kind: Kind,
    value: &Value,
    column: &Column,
) -> Option<()> {
    match (kind, value) {
        (_, Value::Null) => push_null(out),
        (Kind::Integer, _) => push(out, &i64::try_from(integer(value)?).ok()?.to_be_bytes()),
        (Kind::Decimal(scale), Value::Decimal(text)) => {
            push(out, &unscaled(text, scale)?.to_be_bytes())
        }
        (Kind::Decimal(0), _) => push(out, &integer(value)?.to_be_bytes()),
        (Kind::Float, Value::Float(number)) => push(out, &number.to_be_bytes()),
        // Binlog files store a FLOAT as a DOUBLE.
        (Kind::Float, Value::Double(number)) if f64::from(*number as f32) == *number => {
            push(out, &(*number as f32).to_be_bytes());
        }
        (Kind::Double, Value::Double(number)) => push(out, &number.to_be_bytes()),
        (Kind::Date, _) => {
            let days = micros(value)?.div_euclid(DAY_SECONDS * 1_000_000);
            push(out, &i32::try_from(days).ok()?.to_be_bytes());
        }
        (Kind::DateTime | Kind::Timestamp, _) => push(out, &micros(value)?.to_be_bytes()),
        (Kind::Bytes, Value::Bytes(bytes) | Value::Text(bytes)) => push(out, bytes),
        (Kind::Text, Value::Bytes(bytes) | Value::Text(bytes)) => {
            push(out, str::from_utf8(bytes).ok()?.as_bytes())
        }
        (Kind::Text, _) => push(out, text(value, column).as_bytes()),
        (Kind::Decimal(_) | Kind::Float | Kind::Double | Kind::Bytes, _) => return None,
    }
    Some(())
}

/// Returns a value as MySQL shows it. Bytes that are not UTF-8 become `0x…`.
pub(crate) fn text(value: &Value, column: &Column) -> String {
    String::from_utf8(value.to_text(column).unwrap_or_default())
        .unwrap_or_else(|error| format!("0x{}", crate::hex(error.as_bytes())))
}

fn integer(value: &Value) -> Option<i128> {
    match value {
        Value::Int(number) | Value::Year(number) => Some((*number).into()),
        Value::UInt(number) | Value::Bit(number) => Some((*number).into()),
        _ => None,
    }
}

/// Returns a decimal, multiplied by 10 to the power of `scale`. Returns `None` if the result would
/// need rounding, or has too many digits.
fn unscaled(text: &str, scale: u8) -> Option<i128> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let fraction = fraction.trim_end_matches('0');
    let scale = usize::from(scale);
    if fraction.len() > scale {
        return None;
    }
    let number: i128 = format!("{whole}{fraction:0<scale$}").parse().ok()?;
    (number.unsigned_abs() < 10u128.pow(DECIMAL_DIGITS.into())).then_some(number)
}

/// Converts a time to microseconds since 1970. Returns `None` for an invalid date, such as
/// 0000-00-00 or 2026-02-30.
fn micros(value: &Value) -> Option<i64> {
    let time = match value {
        Value::Time { packed, .. } => PackedTime::unpack(*packed).ok()?,
        // Binlog files store times as text.
        Value::Text(text) => PackedTime::parse(str::from_utf8(text).ok()?).ok()?,
        _ => return None,
    };
    let seconds = time.seconds()?;
    (PackedTime::of_seconds(seconds, time.micros)? == time)
        .then(|| seconds * 1_000_000 + i64::from(time.micros))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_are_never_rounded() {
        assert_eq!(unscaled("-0.05", 2), Some(-5));
        assert_eq!(unscaled("12.5", 3), Some(12_500));
        assert_eq!(unscaled("12.500", 1), Some(125));
        assert_eq!(unscaled(&"9".repeat(38), 0), Some(10i128.pow(38) - 1));
        for (text, scale) in
            [("0.125", 2), ("1.5", 0), (&"1".repeat(39), 0), (&"1".repeat(37), 2), ("x", 0)]
        {
            assert_eq!(unscaled(text, scale), None, "{text}");
        }
    }

    #[test]
    fn only_days_of_the_calendar_become_numbers() {
        let of = |text: &'static str| micros(&Value::Text(text.into()));
        assert_eq!(of("1969-12-31 23:59:59.5"), Some(-500_000));
        assert_eq!(of("2024-02-29"), Some(1_709_164_800_000_000));
        for text in ["0000-00-00", "2026-00-10", "2026-10-00 12:00:00", "2026-02-29", "2026-04-31"]
        {
            assert_eq!(of(text), None, "{text}");
        }
    }
}

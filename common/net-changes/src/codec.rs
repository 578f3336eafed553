//! Encodes values as bytes, for keys and for rows in temporary files.
//!
//! The encoding must remain stable, because the order and the digest of an interrupted undo depend
//! on it.

use binlog_catalog::{JsonBinary, Row, TimeKind, Value};
use bytes::{Buf, BufMut, Bytes};

/// Appends the encoding of a row.
pub fn put_row(out: &mut Vec<u8>, row: &Row) {
    out.put_u32(row.len() as u32);
    for value in row {
        match value {
            None => out.put_u8(0),
            Some(value) => put_value(out, value),
        }
    }
}

/// Appends the encoding of a row that may be missing.
pub fn put_optional_row(out: &mut Vec<u8>, row: Option<&Row>) {
    out.put_u8(row.is_some().into());
    if let Some(row) = row {
        put_row(out, row);
    }
}

/// Appends the encoding of a value. Two encodings are equal if and only if the values are
/// identical.
pub fn put_value(out: &mut Vec<u8>, value: &Value) {
    let mut put_number = |tag: u8, bits: u64| {
        out.put_u8(tag);
        out.put_u64(bits);
    };
    match value {
        Value::Null => out.put_u8(1),
        Value::Int(v) => put_number(2, *v as u64),
        Value::UInt(v) => put_number(3, *v),
        Value::Year(v) => put_number(4, *v as u64),
        Value::Float(v) => put_number(5, u64::from(v.to_bits())),
        Value::Double(v) => put_number(6, v.to_bits()),
        Value::Decimal(text) => put_bytes(out, 7, text.as_bytes()),
        Value::Text(bytes) => put_bytes(out, 8, bytes),
        Value::Bytes(bytes) => put_bytes(out, 9, bytes),
        Value::Time { kind, packed, fsp } => {
            let kind = match kind {
                TimeKind::Date => 10,
                TimeKind::DateTime => 11,
                TimeKind::Timestamp => 12,
            };
            put_number(kind, *packed);
            out.put_u8(*fsp);
        }
        Value::Duration { nanos, fsp } => {
            put_number(13, *nanos as u64);
            out.put_u8(*fsp);
        }
        Value::Enum(v) => put_number(14, *v),
        Value::Set(v) => put_number(15, *v),
        Value::Bit(v) => put_number(16, *v),
        Value::Json(json) => {
            put_bytes(out, 17, &json.body);
            out.put_u8(json.type_code);
        }
    }
}

/// Whether [`put_value`] writes the same bytes for `a` and `b`.
pub(crate) fn is_same_value(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Float(a), Value::Float(b)) => a.to_bits() == b.to_bits(),
        (Value::Double(a), Value::Double(b)) => a.to_bits() == b.to_bits(),
        _ => a == b,
    }
}

fn put_bytes(out: &mut Vec<u8>, tag: u8, bytes: &[u8]) {
    out.put_u8(tag);
    out.put_u32(bytes.len() as u32);
    out.put_slice(bytes);
}

/// Decodes the row at the start of `input`. Returns `None` if the bytes are invalid.
pub(crate) fn take_row(input: &mut Bytes) -> Option<Row> {
    let count = take_u32(input)? as usize;
    // Every column has at least its tag.
    if count > input.len() {
        return None;
    }
    let mut row = Vec::with_capacity(count);
    for _ in 0..count {
        row.push(take_value(input)?);
    }
    Some(row)
}

/// Decodes what [`put_optional_row`] wrote. Returns `None` if the bytes are invalid.
pub fn take_optional_row(input: &mut Bytes) -> Option<Option<Row>> {
    match take_u8(input)? {
        0 => Some(None),
        1 => take_row(input).map(Some),
        _ => None,
    }
}

/// Decodes one column. Returns `Some(None)` for an absent value, and `None` for invalid bytes.
fn take_value(input: &mut Bytes) -> Option<Option<Value>> {
    let tag = take_u8(input)?;
    let time = |kind: TimeKind, input: &mut Bytes| {
        Some(Value::Time { kind, packed: take_u64(input)?, fsp: take_u8(input)? })
    };
    Some(Some(match tag {
        0 => return Some(None),
        1 => Value::Null,
        2 => Value::Int(take_u64(input)? as i64),
        3 => Value::UInt(take_u64(input)?),
        4 => Value::Year(take_u64(input)? as i64),
        5 => Value::Float(f32::from_bits(take_u64(input)? as u32)),
        6 => Value::Double(f64::from_bits(take_u64(input)?)),
        7 => Value::Decimal(String::from_utf8(take_bytes(input)?.to_vec()).ok()?.into_boxed_str()),
        8 => Value::Text(take_bytes(input)?),
        9 => Value::Bytes(take_bytes(input)?),
        10 => time(TimeKind::Date, input)?,
        11 => time(TimeKind::DateTime, input)?,
        12 => time(TimeKind::Timestamp, input)?,
        13 => Value::Duration { nanos: take_u64(input)? as i64, fsp: take_u8(input)? },
        14 => Value::Enum(take_u64(input)?),
        15 => Value::Set(take_u64(input)?),
        16 => Value::Bit(take_u64(input)?),
        17 => {
            let body = take_bytes(input)?;
            Value::Json(JsonBinary { type_code: take_u8(input)?, body })
        }
        _ => return None,
    }))
}

/// Appends a number as one byte.
pub fn put_u8(out: &mut Vec<u8>, number: u8) {
    out.put_u8(number);
}

/// Decodes what [`put_u8`] wrote. Returns `None` if bytes are missing.
pub fn take_u8(input: &mut Bytes) -> Option<u8> {
    input.try_get_u8().ok()
}

/// Appends a number as four bytes, in an order-preserving encoding.
pub fn put_u32(out: &mut Vec<u8>, number: u32) {
    out.put_u32(number);
}

/// Decodes what [`put_u32`] wrote. Returns `None` if bytes are missing.
pub fn take_u32(input: &mut Bytes) -> Option<u32> {
    input.try_get_u32().ok()
}

/// Appends a number as eight bytes, in an order-preserving encoding.
pub fn put_u64(out: &mut Vec<u8>, number: u64) {
    out.put_u64(number);
}

/// Decodes what [`put_u64`] wrote. Returns `None` if bytes are missing.
pub fn take_u64(input: &mut Bytes) -> Option<u64> {
    input.try_get_u64().ok()
}

pub(crate) fn take_bytes(input: &mut Bytes) -> Option<Bytes> {
    let len = take_u32(input)? as usize;
    (len <= input.len()).then(|| input.split_to(len))
}

/// Returns the approximate size of a row in memory, in bytes.
pub fn row_size(row: &Row) -> usize {
    let heap_bytes = |value: &Option<Value>| match value {
        Some(Value::Text(bytes) | Value::Bytes(bytes)) => bytes.len(),
        Some(Value::Decimal(text)) => text.len(),
        Some(Value::Json(json)) => json.body.len(),
        _ => 0,
    };
    row.len() * size_of::<Option<Value>>() + row.iter().map(heap_bytes).sum::<usize>()
}

/// Copies the values of a row, as [`copy_value`] does.
pub(crate) fn copy_row(row: &Row) -> Row {
    row.iter().map(|value| value.as_ref().map(copy_value)).collect()
}

/// Deep-copies a value. A value from the stream is a slice of its transaction's buffer, and would
/// keep that whole buffer in memory.
pub fn copy_value(value: &Value) -> Value {
    let copy = |bytes: &Bytes| Bytes::copy_from_slice(bytes);
    match value {
        Value::Text(bytes) => Value::Text(copy(bytes)),
        Value::Bytes(bytes) => Value::Bytes(copy(bytes)),
        Value::Json(json) => {
            Value::Json(JsonBinary { type_code: json.type_code, body: copy(&json.body) })
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn value() -> impl Strategy<Value = Option<Value>> {
        let bytes = proptest::collection::vec(any::<u8>(), 0..20).prop_map(Bytes::from);
        prop_oneof![
            Just(None),
            Just(Some(Value::Null)),
            any::<i64>().prop_map(|v| Some(Value::Int(v))),
            any::<u64>().prop_map(|v| Some(Value::UInt(v))),
            any::<f32>().prop_filter("NaN", |v| !v.is_nan()).prop_map(|v| Some(Value::Float(v))),
            any::<f64>().prop_filter("NaN", |v| !v.is_nan()).prop_map(|v| Some(Value::Double(v))),
            "[0-9]{1,20}".prop_map(|v| Some(Value::Decimal(v.into_boxed_str()))),
            bytes.clone().prop_map(|v| Some(Value::Text(v))),
            bytes.clone().prop_map(|v| Some(Value::Bytes(v))),
            (any::<u64>(), 0u8..7).prop_map(|(packed, fsp)| Some(Value::Time {
                kind: TimeKind::Timestamp,
                packed,
                fsp
            })),
            (any::<i64>(), 0u8..7).prop_map(|(nanos, fsp)| Some(Value::Duration { nanos, fsp })),
            bytes.prop_map(|body| Some(Value::Json(JsonBinary { type_code: 12, body }))),
        ]
    }

    proptest! {
        #[test]
        fn rows_survive_encoding(row in proptest::collection::vec(value(), 0..10)) {
            let mut out = Vec::new();
            put_row(&mut out, &row);
            let mut bytes = Bytes::from(out);
            prop_assert_eq!(take_row(&mut bytes), Some(copy_row(&row)));
            prop_assert!(bytes.is_empty());
        }

        #[test]
        fn same_values_have_the_same_bytes(a in value(), b in value(), is_equal: bool) {
            let b = if is_equal { a.clone() } else { b };
            let (Some(a), Some(b)) = (a, b) else { return Ok(()) };
            let bytes = |value: &Value| {
                let mut out = Vec::new();
                put_value(&mut out, value);
                out
            };
            prop_assert_eq!(is_same_value(&a, &b), bytes(&a) == bytes(&b));
        }

        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = take_row(&mut Bytes::from(bytes));
        }
    }
}

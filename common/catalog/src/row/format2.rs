//! Decodes TiDB's row format 2.
//!
//! ```text
//! 80 | flags (bit 0: large) | u16 not-null count | u16 null count
//!    | column ids: not-null, null | end offsets | data
//! ```
//!
//! Column IDs are u8 and end offsets u16; in large rows, both are u32. Numbers are little-endian.
//! Ids are sorted within the not-null and the null group.

use crate::codec::{CodecError, Datum, Reader, datum, decimal, json, put_varint};
use crate::{ColumnType, Value, tp};

/// The first byte of a row in this format.
pub(crate) const FORMAT_BYTE: u8 = 0x80;
const LARGE: u8 = 1;

/// Calls `each` with the ID and the data of each column. NULLs have no data.
pub(crate) fn for_each_column<E: From<CodecError>>(
    row: &[u8],
    mut each: impl FnMut(i64, Option<&[u8]>) -> Result<(), E>,
) -> Result<(), E> {
    let head = part(row, 0, 6)?;
    if head[0] != FORMAT_BYTE {
        return Err(CodecError::invalid(format!("unknown row format {:#04x}", head[0])).into());
    }
    let large = head[1] & LARGE != 0;
    let not_null = usize::from(u16::from_le_bytes([head[2], head[3]]));
    let null = usize::from(u16::from_le_bytes([head[4], head[5]]));
    let (id_width, end_width) = if large { (4, 4) } else { (1, 2) };
    let ids = part(row, head.len(), (not_null + null) * id_width)?;
    let ends = part(row, head.len() + ids.len(), not_null * end_width)?;
    let data = &row[head.len() + ids.len() + ends.len()..];
    let mut ends = numbers(ends, end_width);
    let mut start = 0;
    for id in numbers(ids, id_width) {
        let Some(end) = ends.next() else {
            each(id as i64, None)?;
            continue;
        };
        if start > end || end > data.len() {
            return Err(CodecError::invalid(format!(
                "column {id} ends at {end}, but the row has {} bytes",
                data.len()
            ))
            .into());
        }
        each(id as i64, Some(&data[start..end]))?;
        start = end;
    }
    Ok(())
}

fn part(bytes: &[u8], at: usize, wanted: usize) -> Result<&[u8], CodecError> {
    match bytes.get(at..).and_then(|rest| rest.get(..wanted)) {
        Some(part) => Ok(part),
        None => Err(CodecError::Truncated { at, wanted }),
    }
}

fn numbers(bytes: &[u8], width: usize) -> impl Iterator<Item = usize> {
    bytes.chunks(width).map(|c| c.iter().rev().fold(0, |v, b| v << 8 | usize::from(*b)))
}

/// Decodes a column's value.
pub(crate) fn value_of_data(data: &[u8], ty: &ColumnType) -> Result<Value, CodecError> {
    let mut encoded = Vec::new();
    put_datum(data, ty, &mut encoded)?;
    super::value_of(Datum::decode(&mut Reader::new(encoded.into()))?, ty)
}

/// Transcodes a column's data to a datum in TiDB's old row format, and appends it.
pub(super) fn put_datum(data: &[u8], ty: &ColumnType, out: &mut Vec<u8>) -> Result<(), CodecError> {
    let mut put_with_flag = |flag: u8, len: usize| {
        out.push(flag);
        part(data, 0, len).map(|data| out.extend_from_slice(data))
    };
    match ty.tp {
        _ if ty.is_integer() && ty.is_unsigned() => Datum::UInt(unsigned(data)?).encode(out),
        tp::TINY | tp::SHORT | tp::INT24 | tp::LONG | tp::LONGLONG | tp::YEAR | tp::DURATION => {
            Datum::Int(signed(data)?).encode(out)
        }
        tp::DATE | tp::NEW_DATE | tp::DATETIME | tp::TIMESTAMP | tp::ENUM | tp::SET | tp::BIT => {
            Datum::UInt(unsigned(data)?).encode(out)
        }
        tp::FLOAT | tp::DOUBLE => {
            let bits = unsigned(part(data, 0, 8)?)?.swap_bytes();
            Datum::Float(datum::decode_sortable_float(bits)).encode(out);
        }
        tp::NEW_DECIMAL => {
            let head = part(data, 0, 2)?;
            put_with_flag(datum::DECIMAL, 2 + decimal::binary_size(head[0], head[1])?)?;
        }
        tp::JSON => {
            let body_len = json::body_len(part(data, 0, 1)?[0], &data[1..])?;
            put_with_flag(datum::JSON, body_len.saturating_add(1))?;
        }
        tp::VECTOR_FLOAT32 => put_with_flag(datum::VECTOR, data.len())?,
        _ => {
            out.push(datum::BYTES);
            put_varint(out, data.len() as i64);
            out.extend_from_slice(data);
        }
    }
    Ok(())
}

fn unsigned(data: &[u8]) -> Result<u64, CodecError> {
    match data.len() {
        1 | 2 | 4 | 8 => Ok(data.iter().rev().fold(0, |v, b| v << 8 | u64::from(*b))),
        other => Err(CodecError::invalid(format!("a number cannot have {other} bytes"))),
    }
}

fn signed(data: &[u8]) -> Result<i64, CodecError> {
    let shift = 64 - 8 * data.len().min(8) as u32;
    // Extend the sign to 64 bits.
    unsigned(data).map(|v| ((v << shift) as i64) >> shift)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use proptest::prelude::*;

    fn columns(row: &[u8]) -> Result<Vec<(i64, Option<Bytes>)>, CodecError> {
        let mut out = Vec::new();
        for_each_column(row, |id, data| {
            out.push((id, data.map(Bytes::copy_from_slice)));
            Ok::<_, CodecError>(())
        })?;
        Ok(out)
    }

    #[test]
    fn both_widths_of_column_ids_are_read() {
        let small = [0x80, 0, 2, 0, 1, 0, 1, 3, 2, 1, 0, 3, 0, 7, 0x2c, 1];
        assert_eq!(
            columns(&small).unwrap(),
            [
                (1, Some(Bytes::from_static(&[7]))),
                (3, Some(Bytes::from_static(&[0x2c, 1]))),
                (2, None)
            ]
        );
        let large = [0x80, 1, 1, 0, 0, 0, 0, 1, 0, 0, 1, 0, 0, 0, 0xff];
        assert_eq!(columns(&large).unwrap(), [(256, Some(Bytes::from_static(&[0xff])))]);
        assert_eq!(value_of_data(&[0xff], &ColumnType::bigint()).unwrap(), Value::Int(-1));
        assert_eq!(value_of_data(&[0x2c, 1], &ColumnType::int()).unwrap(), Value::Int(300));
    }

    #[test]
    fn floats_decimals_and_json_get_their_flag_and_must_be_whole() {
        let digits = decimal::encode_decimal("-12.5", 12, 2).unwrap();
        let text = json::JsonBinary { type_code: 0x0c, body: Bytes::from_static(b"\x02ab") };
        for (tp, datum) in [
            (tp::DOUBLE, Datum::Float(-1.5)),
            (tp::NEW_DECIMAL, Datum::Decimal { precision: 12, scale: 2, digits }),
            (tp::JSON, Datum::Json(text)),
        ] {
            let ty = ColumnType { tp, ..ColumnType::int() };
            let mut expected = Vec::new();
            datum.encode(&mut expected);
            let mut out = Vec::new();
            put_datum(&expected[1..], &ty, &mut out).unwrap();
            assert_eq!(out, expected);
            for end in 1..expected.len() {
                assert!(put_datum(&expected[1..end], &ty, &mut out).is_err(), "{datum:?} {end}");
            }
        }
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(mut row: Vec<u8>) {
            row.insert(0, FORMAT_BYTE);
            let _ = columns(&row);
        }
    }
}

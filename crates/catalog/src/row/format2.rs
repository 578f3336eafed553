//! Decodes TiDB's row format 2.
//!
//! ```text
//! 80 | flags (bit 0: large) | u16 not-null count | u16 null count
//!    | column ids: not-null, null | end offsets | data
//! ```
//!
//! Column ids are u8 and end offsets u16; in large rows, both are u32. Numbers are little-endian.
//! Ids are sorted within the not-null and the null group.

use bytes::Bytes;

use crate::codec::{CodecError, Datum, JsonBinary, Reader};
use crate::{ColumnType, Value, tp};

/// The first byte of a row in this format.
pub(crate) const FORMAT_BYTE: u8 = 0x80;
const LARGE: u8 = 1;

/// Calls `each` with the id and the data of each column. NULLs have no data.
pub(crate) fn for_each_column<E: From<CodecError>>(
    row: &Bytes,
    mut each: impl FnMut(i64, Option<Bytes>) -> Result<(), E>,
) -> Result<(), E> {
    let mut reader = Reader::new(row.clone());
    let head: [u8; 6] = reader.array()?;
    if head[0] != FORMAT_BYTE {
        return Err(CodecError::invalid(format!("unknown row format {:#04x}", head[0])).into());
    }
    let large = head[1] & LARGE != 0;
    let not_null = usize::from(u16::from_le_bytes([head[2], head[3]]));
    let null = usize::from(u16::from_le_bytes([head[4], head[5]]));
    let ids = read_numbers(row, &mut reader, not_null + null, if large { 4 } else { 1 })?;
    let mut ends = read_numbers(row, &mut reader, not_null, if large { 4 } else { 2 })?;
    let data = row.slice(reader.position()..);
    let mut start = 0;
    for id in ids {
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
        each(id as i64, Some(data.slice(start..end)))?;
        start = end;
    }
    Ok(())
}

fn read_numbers<'a>(
    row: &'a [u8],
    reader: &mut Reader,
    count: usize,
    width: usize,
) -> Result<impl Iterator<Item = usize> + use<'a>, CodecError> {
    let start = reader.position();
    reader.slice(count * width)?;
    Ok(row[start..reader.position()]
        .chunks_exact(width)
        .map(|c| c.iter().rev().fold(0, |v, b| v << 8 | usize::from(*b))))
}

/// Decodes a column's value.
pub(crate) fn value_of_data(data: Bytes, ty: &ColumnType) -> Result<Value, CodecError> {
    super::value_of(datum_of_data(data, ty)?, ty)
}

/// Converts a column's data to the datum that TiDB's old row format has for it.
pub(super) fn datum_of_data(data: Bytes, ty: &ColumnType) -> Result<Datum, CodecError> {
    if ty.is_integer() && ty.is_unsigned() {
        return Ok(Datum::UInt(unsigned(&data)?));
    }
    Ok(match ty.tp {
        tp::TINY | tp::SHORT | tp::INT24 | tp::LONG | tp::LONGLONG | tp::YEAR | tp::DURATION => {
            Datum::Int(signed(&data)?)
        }
        tp::FLOAT | tp::DOUBLE => datum_with_flag(5, &data)?,
        tp::NEW_DECIMAL => datum_with_flag(6, &data)?,
        tp::DATE | tp::NEW_DATE | tp::DATETIME | tp::TIMESTAMP | tp::ENUM | tp::SET | tp::BIT => {
            Datum::UInt(unsigned(&data)?)
        }
        tp::JSON => Datum::Json(JsonBinary::decode(&mut Reader::new(data))?),
        tp::VECTOR_FLOAT32 => Datum::Vector(data),
        _ => Datum::Bytes(data),
    })
}

/// Decodes a float or decimal. It has the same form as in a datum, but without the flag byte.
fn datum_with_flag(flag: u8, data: &[u8]) -> Result<Datum, CodecError> {
    let mut bytes = Vec::with_capacity(data.len() + 1);
    bytes.push(flag);
    bytes.extend_from_slice(data);
    Datum::decode(&mut Reader::new(bytes.into()))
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
    use proptest::prelude::*;

    fn columns(row: &[u8]) -> Result<Vec<(i64, Option<Bytes>)>, CodecError> {
        let mut out = Vec::new();
        for_each_column(&Bytes::copy_from_slice(row), |id, data| {
            out.push((id, data));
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
        assert_eq!(
            value_of_data(Bytes::from_static(&[0xff]), &ColumnType::bigint()).unwrap(),
            Value::Int(-1)
        );
        assert_eq!(
            value_of_data(Bytes::from_static(&[0x2c, 1]), &ColumnType::int()).unwrap(),
            Value::Int(300)
        );
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(mut row: Vec<u8>) {
            row.insert(0, FORMAT_BYTE);
            let _ = columns(&row);
        }
    }
}

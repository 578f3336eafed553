//! Datums: values as TiDB encodes them in rows. A flag byte names the type.

use bytes::{BufMut, Bytes};

use super::{CodecError, JsonBinary, Reader, decimal, decode_bytes_key, put_uvarint, put_varint};

pub(crate) const NIL: u8 = 0;
const BYTES_KEY: u8 = 1;
pub(crate) const BYTES: u8 = 2;
const INT_KEY: u8 = 3;
const UINT_KEY: u8 = 4;
pub(crate) const FLOAT: u8 = 5;
pub(crate) const DECIMAL: u8 = 6;
const DURATION: u8 = 7;
pub(crate) const VARINT: u8 = 8;
pub(crate) const UVARINT: u8 = 9;
pub(crate) const JSON: u8 = 10;
pub(crate) const VECTOR: u8 = 20;
const MAX: u8 = 250;

const SIGN: u64 = 1 << 63;

/// A value before it is converted to its column's type.
#[derive(Clone, Debug, PartialEq)]
pub enum Datum {
    /// NULL.
    Null,
    /// A signed number. Also YEAR, and TIME in nanoseconds.
    Int(i64),
    /// An unsigned number. Also ENUM, SET, BIT and packed times.
    UInt(u64),
    /// FLOAT and DOUBLE.
    Float(f64),
    /// DECIMAL.
    Decimal {
        /// Number of digits.
        precision: u8,
        /// Digits after the decimal point.
        scale: u8,
        /// The digits in MySQL's binary form, see [`decode_decimal`](super::decode_decimal).
        digits: Bytes,
    },
    /// TIME in nanoseconds, if TiDB wrote it with the `DURATION` flag. Otherwise a TIME decodes as
    /// `Int`.
    Duration(i64),
    /// Text or bytes.
    Bytes(Bytes),
    /// JSON.
    Json(JsonBinary),
    /// VECTOR: the number of dimensions, then 32-bit floats.
    Vector(Bytes),
}

impl Datum {
    /// Decodes a datum.
    ///
    /// # Errors
    /// When the bytes are not a datum.
    pub fn decode(reader: &mut Reader) -> Result<Datum, CodecError> {
        let at = reader.position();
        Ok(match reader.byte()? {
            NIL => Datum::Null,
            BYTES_KEY => Datum::Bytes(decode_bytes_key(reader)?.into()),
            BYTES => {
                let len = read_len(reader)?;
                Datum::Bytes(reader.take(len)?)
            }
            INT_KEY => Datum::Int(decode_sortable_int(reader)?),
            UINT_KEY => Datum::UInt(u64::from_be_bytes(reader.array()?)),
            FLOAT => Datum::Float(decode_sortable_float(u64::from_be_bytes(reader.array()?))),
            DECIMAL => {
                let precision = reader.byte()?;
                let scale = reader.byte()?;
                let digits = reader.take(decimal::binary_size(precision, scale)?)?;
                Datum::Decimal { precision, scale, digits }
            }
            DURATION => Datum::Duration(decode_sortable_int(reader)?),
            VARINT => Datum::Int(reader.varint()?),
            UVARINT => Datum::UInt(reader.uvarint()?),
            JSON => Datum::Json(JsonBinary::decode(reader)?),
            VECTOR => Datum::Vector(read_vector(reader)?),
            flag => return Err(CodecError::Flag { flag, at }),
        })
    }

    /// Skips a datum.
    ///
    /// # Errors
    /// When the bytes are not a datum.
    pub fn skip(reader: &mut Reader) -> Result<(), CodecError> {
        if reader.peek() == Some(MAX) {
            reader.byte()?;
            return Ok(());
        }
        Self::decode(reader).map(drop)
    }

    /// Encodes the datum in the row encoding, which differs from the order-preserving encoding of
    /// keys.
    pub fn encode(&self, out: &mut impl BufMut) {
        match self {
            Datum::Null => out.put_u8(NIL),
            Datum::Int(v) => {
                out.put_u8(VARINT);
                put_varint(out, *v);
            }
            Datum::UInt(v) => {
                out.put_u8(UVARINT);
                put_uvarint(out, *v);
            }
            Datum::Float(v) => {
                out.put_u8(FLOAT);
                out.put_u64(encode_sortable_float(*v));
            }
            Datum::Decimal { precision, scale, digits } => {
                out.put_slice(&[DECIMAL, *precision, *scale]);
                out.put_slice(digits);
            }
            Datum::Duration(v) => {
                out.put_u8(DURATION);
                out.put_u64(*v as u64 ^ SIGN);
            }
            Datum::Bytes(v) => {
                out.put_u8(BYTES);
                put_varint(out, v.len() as i64);
                out.put_slice(v);
            }
            Datum::Json(v) => {
                out.put_slice(&[JSON, v.type_code]);
                out.put_slice(&v.body);
            }
            Datum::Vector(v) => {
                out.put_u8(VECTOR);
                out.put_slice(v);
            }
        }
    }
}

fn read_len(reader: &mut Reader) -> Result<usize, CodecError> {
    let at = reader.position();
    usize::try_from(reader.varint()?)
        .map_err(|_| CodecError::invalid(format!("negative length at offset {at}")))
}

fn decode_sortable_int(reader: &mut Reader) -> Result<i64, CodecError> {
    Ok((u64::from_be_bytes(reader.array()?) ^ SIGN) as i64)
}

/// Decodes a float from its order-preserving (memcomparable) encoding.
pub(crate) fn decode_sortable_float(bits: u64) -> f64 {
    f64::from_bits(if bits & SIGN != 0 { bits & !SIGN } else { !bits })
}

fn encode_sortable_float(value: f64) -> u64 {
    let bits = value.to_bits();
    // TiDB encodes -0.0 like a positive number.
    if value >= 0.0 { bits | SIGN } else { !bits }
}

/// Reads a vector, including its number of dimensions.
fn read_vector(reader: &mut Reader) -> Result<Bytes, CodecError> {
    let head = reader.rest().first_chunk::<4>().copied();
    let at = reader.position();
    let count = u32::from_le_bytes(head.ok_or(CodecError::Truncated { at, wanted: 4 })?);
    let len = (count as usize).checked_mul(4).and_then(|n| n.checked_add(4));
    reader.take(len.ok_or(CodecError::Truncated { at, wanted: usize::MAX })?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn arbitrary() -> impl Strategy<Value = Datum> {
        prop_oneof![
            Just(Datum::Null),
            any::<i64>().prop_map(Datum::Int),
            any::<u64>().prop_map(Datum::UInt),
            any::<f64>()
                .prop_filter("-0 is encoded as 0", |f| f.is_normal())
                .prop_map(Datum::Float),
            any::<i64>().prop_map(Datum::Duration),
            any::<Vec<u8>>().prop_map(|v| Datum::Bytes(v.into())),
        ]
    }

    proptest! {
        #[test]
        fn datums_come_back(datums in prop::collection::vec(arbitrary(), 0..8)) {
            let mut out = Vec::new();
            datums.iter().for_each(|d| d.encode(&mut out));
            let mut reader = Reader::new(out.into());
            for datum in datums {
                prop_assert_eq!(Datum::decode(&mut reader).unwrap(), datum);
            }
            prop_assert!(reader.is_empty());
        }

        #[test]
        fn no_bytes_make_it_panic(bytes: Vec<u8>) {
            let mut reader = Reader::new(bytes.into());
            while !reader.is_empty() && Datum::decode(&mut reader).is_ok() {}
        }

        #[test]
        fn cut_datums_are_errors(datum in arbitrary(), cut in 1usize..64) {
            let mut out = Vec::new();
            datum.encode(&mut out);
            out.truncate(out.len().saturating_sub(cut));
            let result = Datum::decode(&mut Reader::new(out.into()));
            prop_assert!(matches!(result, Err(CodecError::Truncated { .. })), "{:?}", result);
        }
    }

    #[test]
    fn the_form_for_keys_is_decoded_too() {
        let mut key = vec![3];
        key.extend((-5i64 as u64 ^ SIGN).to_be_bytes());
        key.push(4);
        key.extend(7u64.to_be_bytes());
        key.push(1);
        super::super::encode_bytes_key(&mut key, b"abc");
        let mut reader = Reader::new(key.into());
        assert_eq!(Datum::decode(&mut reader), Ok(Datum::Int(-5)));
        assert_eq!(Datum::decode(&mut reader), Ok(Datum::UInt(7)));
        assert_eq!(Datum::decode(&mut reader), Ok(Datum::Bytes(Bytes::from_static(b"abc"))));
    }
}

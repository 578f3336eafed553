//! The fast path of row decoding: reads a value in its column's usual encoding, without building a
//! [`Datum`](crate::codec::Datum).
//!
//! This runs for every row, and moving a `Datum` and its `Result` costs more than the decoding
//! itself. Other encodings and all errors are left to [`value_of`](super::value_of).

use crate::codec::datum::{
    BYTES, DECIMAL, FLOAT, JSON, NIL, UVARINT, VARINT, decode_sortable_float,
};
use crate::codec::decimal::binary_size;
use crate::codec::{JsonBinary, PackedTime, Reader, TimeKind, decode_decimal};
use crate::{ColumnType, Value, tp};

/// The encoding that TiDB normally uses for a column's type.
#[derive(Clone, Copy, Debug)]
pub(super) enum UsualForm {
    Int,
    UInt,
    Double,
    Text,
    Bytes,
    Json,
    Decimal { scale: u8 },
    Time { kind: TimeKind, fsp: u8 },
    Enum { members: u16 },
    Other,
}

impl UsualForm {
    pub(super) fn of(ty: &ColumnType) -> Self {
        let time = |kind| Self::Time { kind, fsp: ty.fsp() };
        if ty.array {
            return Self::Other;
        }
        if ty.is_integer() {
            return if ty.is_unsigned() { Self::UInt } else { Self::Int };
        }
        match ty.tp {
            tp::DOUBLE => Self::Double,
            tp::JSON => Self::Json,
            tp::NEW_DECIMAL => {
                ty.decimal.try_into().map_or(Self::Other, |scale| Self::Decimal { scale })
            }
            tp::ENUM => {
                ty.elems.len().try_into().map_or(Self::Other, |members| Self::Enum { members })
            }
            tp::DATE => time(TimeKind::Date),
            tp::DATETIME => time(TimeKind::DateTime),
            tp::TIMESTAMP => time(TimeKind::Timestamp),
            _ if ty.is_text() => Self::Text,
            _ if ty.is_bytes() => Self::Bytes,
            _ => Self::Other,
        }
    }

    /// Reads the next datum into `out`. Returns `None` if the datum has another encoding or is
    /// invalid. The caller must then rewind the reader.
    #[inline(always)]
    pub(super) fn read(self, reader: &mut Reader, out: &mut Option<Value>) -> Option<()> {
        match (self, reader.byte().ok()?) {
            (_, NIL) => *out = Some(Value::Null),
            (Self::Int, VARINT) => *out = Some(Value::Int(reader.varint().ok()?)),
            (Self::UInt, UVARINT) => *out = Some(Value::UInt(reader.uvarint().ok()?)),
            (Self::Double, FLOAT) => {
                *out = Some(Value::Double(decode_sortable_float(u64::from_be_bytes(
                    reader.array().ok()?,
                ))))
            }
            (Self::Text | Self::Bytes, BYTES) => {
                let len = reader.varint().ok()?.try_into().ok()?;
                let bytes = reader.take(len).ok()?;
                *out = Some(if matches!(self, Self::Text) {
                    Value::Text(bytes)
                } else {
                    Value::Bytes(bytes)
                });
            }
            (Self::Json, JSON) => {
                *out = Some(Value::Json(
                    JsonBinary::decode(reader).ok().filter(|json| json.validate().is_ok())?,
                ))
            }
            (Self::Decimal { scale }, DECIMAL) => {
                let [precision, _] = reader.array().ok().filter(|[_, found]| *found == scale)?;
                let digits = reader.slice(binary_size(precision, scale).ok()?).ok()?;
                *out = Some(Value::Decimal(decode_decimal(precision, scale, digits).ok()?));
            }
            (Self::Time { kind, fsp }, UVARINT) => {
                let packed =
                    reader.uvarint().ok().filter(|packed| PackedTime::unpack(*packed).is_ok())?;
                *out = Some(Value::Time { kind, packed, fsp });
            }
            (Self::Enum { members }, UVARINT) => {
                *out = Some(Value::Enum(
                    reader.uvarint().ok().filter(|number| *number <= members.into())?,
                ))
            }
            _ => return None,
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::codec::Datum;

    proptest! {
        #[test]
        fn every_result_is_that_of_the_general_way(
            rest in prop::collection::vec(prop_oneof![0..13u8, any::<u8>()], 0..24)
        ) {
            let like = [
                ColumnType::decimal(4, 2).unsigned(),
                ColumnType::text(),
                ColumnType::enumeration(["a", "b"]),
            ];
            let types = like.iter().flat_map(|like| {
                (0..=16).chain(225..=255).map(|tp| ColumnType { tp, ..like.clone() })
            });
            for (ty, flag) in types.flat_map(|ty| (0..=10).map(move |flag| (ty.clone(), flag))) {
                let mut general = Reader::new([&[flag], &rest[..]].concat().into());
                let mut usual = general.clone();
                let mut value = None;
                if UsualForm::of(&ty).read(&mut usual, &mut value).is_some() {
                    let expected = Datum::decode(&mut general)
                        .and_then(|datum| crate::row::value_of(datum, &ty));
                    // As text, a NaN equals itself.
                    prop_assert_eq!(format!("{value:?}"), format!("{:?}", expected.ok()));
                    prop_assert_eq!(usual.position(), general.position());
                }
            }
        }
    }
}

//! A value as the Go implementation encodes it: one field of a [`message::Column`].

use std::borrow::Cow;

use binlog_catalog::{Column, TimeKind, Value};
use bytes::Bytes;
use jiff::tz::TimeZone;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint};

use crate::files::conventions::in_zone;
use crate::messages::message;

/// A lightweight form of [`message::Column`], which borrows its bytes where it can. Building the
/// large message struct for each value would be slow.
#[derive(Debug)]
pub(crate) enum Field<'a> {
    Null,
    Int(i64),
    UInt(u64),
    Double(f64),
    Bytes(Cow<'a, Bytes>),
    Text(Cow<'a, Bytes>),
}

impl<'a> Field<'a> {
    /// Converts a value of `column`. A TIMESTAMP becomes a local time in `zone`. A missing value
    /// becomes the default that the column had when it was added.
    pub(crate) fn of(value: Option<&'a Value>, column: &Column, zone: &TimeZone) -> Self {
        let Some(value) = value else {
            let default =
                if column.is_generated() { None } else { column.origin_value().ok().flatten() };
            return Field::of(Some(&default.unwrap_or(Value::Null)), column, zone).into_owned();
        };
        let text = || Cow::Owned(value.to_text(column).unwrap_or_default().into());
        match value {
            Value::Null => Field::Null,
            Value::Int(number) => Field::Int(*number),
            Value::UInt(number) | Value::Enum(number) | Value::Set(number) => Field::UInt(*number),
            Value::Float(number) => Field::Double(f64::from(*number)),
            Value::Double(number) => Field::Double(*number),
            Value::Year(year) => Field::Text(Cow::Owned(year.to_string().into())),
            Value::Text(bytes) => Field::Text(Cow::Borrowed(bytes)),
            Value::Bytes(bytes) => Field::Bytes(Cow::Borrowed(bytes)),
            Value::Bit(_) | Value::Json(_) => Field::Bytes(text()),
            Value::Time { kind: TimeKind::Timestamp, packed, fsp } => {
                Field::Text(match in_zone(*packed, zone) {
                    Some((local, _)) => Cow::Owned(local.text(TimeKind::Timestamp, *fsp).into()),
                    None => text(),
                })
            }
            Value::Time { .. } | Value::Duration { .. } | Value::Decimal(_) => Field::Text(text()),
        }
    }

    fn into_owned(self) -> Field<'static> {
        match self {
            Field::Null => Field::Null,
            Field::Int(number) => Field::Int(number),
            Field::UInt(number) => Field::UInt(number),
            Field::Double(number) => Field::Double(number),
            Field::Bytes(bytes) => Field::Bytes(Cow::Owned(bytes.into_owned())),
            Field::Text(text) => Field::Text(Cow::Owned(text.into_owned())),
        }
    }

    /// How many bytes [`Self::write`] writes.
    pub(crate) fn size(&self) -> usize {
        1 + match self {
            Field::Null => 1,
            Field::Int(number) => encoded_len_varint(*number as u64),
            Field::UInt(number) => encoded_len_varint(*number),
            Field::Double(_) => 8,
            Field::Bytes(bytes) | Field::Text(bytes) => {
                encoded_len_varint(bytes.len() as u64) + bytes.len()
            }
        }
    }

    /// Writes the bytes of the [`message::Column`] that has only this field.
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        let mut head = |tag, wire_type, number| {
            encode_key(tag, wire_type, out);
            encode_varint(number, out);
        };
        match self {
            Field::Null => head(1, WireType::Varint, 1),
            Field::Int(number) => head(2, WireType::Varint, *number as u64),
            Field::UInt(number) => head(3, WireType::Varint, *number),
            Field::Double(number) => prost::encoding::double::encode(4, number, out),
            Field::Bytes(bytes) => {
                head(5, WireType::LengthDelimited, bytes.len() as u64);
                out.extend_from_slice(bytes);
            }
            Field::Text(text) => {
                head(6, WireType::LengthDelimited, text.len() as u64);
                out.extend_from_slice(text);
            }
        }
    }
}

impl From<Field<'_>> for message::Column {
    fn from(field: Field<'_>) -> Self {
        let mut column = message::Column::default();
        match field {
            Field::Null => column.is_null = Some(true),
            Field::Int(number) => column.int64_value = Some(number),
            Field::UInt(number) => column.uint64_value = Some(number),
            Field::Double(number) => column.double_value = Some(number),
            Field::Bytes(bytes) => column.bytes_value = Some(bytes.into_owned()),
            Field::Text(text) => column.string_value = Some(text.into_owned()),
        }
        column
    }
}

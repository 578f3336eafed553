//! Converts single column values to and from their form in Kafka and relay log messages.

use binlog_catalog::codec::Reader;
use binlog_catalog::{Column, JsonBinary, TimeKind, Value, tp};
use bytes::Bytes;
use jiff::tz::TimeZone;

use crate::files::conventions::typed_value;
use crate::messages::field::Field;
use crate::messages::message;

/// Converts a value of `column`. A TIMESTAMP becomes a local time in `zone`.
pub(crate) fn encode(value: Option<&Value>, column: &Column, zone: &TimeZone) -> message::Column {
    let mut fields = message::Column::from(Field::of(value, column, zone));
    match value {
        None => fields.is_absent = true,
        Some(Value::Json(json)) => {
            fields.binary_json = Some([&[json.type_code], &json.body[..]].concat().into())
        }
        Some(Value::Time { kind: TimeKind::Timestamp, packed, .. }) => {
            fields.utc_time = Some(*packed)
        }
        Some(_) => {}
    }
    fields
}

/// Decodes a value of `column`. The Go implementation's TIMESTAMPs are local times in `zone`.
pub(crate) fn decode(
    fields: message::Column,
    column: &Column,
    zone: &TimeZone,
) -> Result<Option<Value>, String> {
    use message::Column as Fields;
    let ty = &column.ty;
    Ok(Some(match fields {
        Fields { is_absent: true, .. } => return Ok(None),
        Fields { is_null: Some(true), .. } => Value::Null,
        Fields { utc_time: Some(packed), .. } => {
            Value::Time { kind: TimeKind::Timestamp, packed, fsp: ty.fsp() }
        }
        Fields { binary_json: Some(bytes), .. } => Value::Json(
            JsonBinary::decode(&mut Reader::new(bytes)).map_err(|error| error.to_string())?,
        ),
        Fields { int64_value: Some(number), .. } => Value::Int(number),
        Fields { uint64_value: Some(number), .. } => match ty.tp {
            tp::ENUM => Value::Enum(number),
            tp::SET => Value::Set(number),
            _ => Value::UInt(number),
        },
        Fields { double_value: Some(number), .. } if ty.tp == tp::FLOAT => {
            Value::Float(number as f32)
        }
        Fields { double_value: Some(number), .. } => Value::Double(number),
        Fields { bytes_value: Some(bytes), .. } => match ty.tp {
            tp::BIT => parse(&bytes, column)?,
            tp::JSON => typed_value(column, bytes, zone)?,
            _ => Value::Bytes(bytes),
        },
        Fields { string_value: Some(text), .. } => match ty.tp {
            tp::YEAR | tp::DATE | tp::NEW_DATE | tp::DATETIME | tp::DURATION => {
                parse(&text, column)?
            }
            tp::TIMESTAMP => parse(
                &typed_value(column, text, zone)?.to_text(column).unwrap_or_default(),
                column,
            )?,
            tp::NEW_DECIMAL => typed_value(column, text, zone)?,
            _ => Value::Text(text),
        },
        // The Go implementation may set no field for empty bytes.
        _ if ty.is_bytes() => Value::Bytes(Bytes::new()),
        _ => return Err("the value is missing".to_owned()),
    }))
}

fn parse(text: &[u8], column: &Column) -> Result<Value, String> {
    Value::from_text(text, column).map_err(|error| error.to_string())
}

//! Decodes the columns of a row. Binlog files repeat each column's name and type in every row.

use binlog_catalog::codec::{Datum, Reader, decode_decimal};
use binlog_catalog::{Column, ColumnType, JsonBinary, Value, tp};
use bytes::Bytes;
use jiff::civil::DateTime;
use jiff::tz::{Offset, TimeZone};

use crate::files::json;

/// Builds a column's definition from its entry in a row.
pub(crate) fn column(offset: usize, name: &str, type_byte: u8, mysql_type: &str) -> Column {
    let mut ty = ColumnType { tp: type_byte, flen: -1, decimal: -1, ..ColumnType::default() };
    // Text and binary types share a type number, so only the type name tells them apart.
    let is_text =
        ty.is_string() && !mysql_type.ends_with("blob") && !mysql_type.ends_with("binary");
    ty.charset = if is_text { "utf8mb4" } else { "binary" }.to_owned();
    Column {
        id: offset as i64 + 1,
        name: name.to_owned(),
        offset,
        ty,
        public: true,
        // TiDB adds such columns for expression indexes. No statement may write them.
        hidden: name.starts_with("_V$_"),
        ..Column::default()
    }
}

/// Builds a column's definition from the name of its type, such as `varbinary`.
///
/// # Errors
/// When there is no such type.
pub fn column_of_type(offset: usize, name: &str, mysql_type: &str) -> Result<Column, String> {
    let has_the_name = |tp: &u8| {
        let name = |charset: &str| {
            ColumnType { tp: *tp, charset: charset.to_owned(), ..ColumnType::default() }.name()
        };
        [name("binary"), name("")].contains(&mysql_type)
    };
    let tp = (0..=u8::MAX).find(has_the_name);
    let tp = tp.ok_or_else(|| format!("column {name} has the unknown type {mysql_type:?}"))?;
    Ok(column(offset, name, tp, mysql_type))
}

/// Converts a value that the Go implementation writes as text or bytes. A TIMESTAMP is a local time
/// in `zone`.
pub fn typed_value(column: &Column, bytes: Bytes, zone: &TimeZone) -> Result<Value, String> {
    ValueFormat::Typed(zone.clone()).bytes(column, bytes)
}

/// The form in which decoded values are returned.
#[derive(Clone, Debug)]
pub(crate) enum ValueFormat {
    /// As stored in the file, where most types are text.
    Text,
    /// Typed like the values from pumps. TIMESTAMPs are converted from this time zone to UTC.
    Typed(TimeZone),
}

impl ValueFormat {
    /// The format for a TIMESTAMP that is stored with its UTC offset, given in seconds.
    pub(crate) fn at_utc_offset(seconds: i32) -> Result<Self, String> {
        Ok(ValueFormat::Typed(
            Offset::from_seconds(seconds).map_err(|e| e.to_string())?.to_time_zone(),
        ))
    }

    pub(crate) fn value(&self, column: &Column, encoded: Bytes) -> Result<Value, String> {
        let mut reader = Reader::new(encoded);
        let datum = Datum::decode(&mut reader).map_err(|e| e.to_string())?;
        Ok(match datum {
            Datum::Null => Value::Null,
            Datum::Int(number) => match column.ty.tp {
                tp::YEAR => Value::Year(number),
                _ => Value::Int(number),
            },
            Datum::UInt(number) => match column.ty.tp {
                tp::ENUM => Value::Enum(number),
                tp::SET => Value::Set(number),
                tp::BIT => Value::Bit(number),
                _ => Value::UInt(number),
            },
            Datum::Float(number) => Value::Double(number),
            Datum::Decimal { precision, scale, digits } => Value::Decimal(
                decode_decimal(precision, scale, &digits).map_err(|e| e.to_string())?,
            ),
            Datum::Duration(nanos) => Value::Duration { nanos, fsp: 6 },
            Datum::Json(json) => Value::Json(json),
            Datum::Bytes(bytes) | Datum::Vector(bytes) => self.bytes(column, bytes)?,
        })
    }

    fn bytes(&self, column: &Column, bytes: Bytes) -> Result<Value, String> {
        let ValueFormat::Typed(zone) = self else {
            return Ok(if column.ty.is_bytes() { Value::Bytes(bytes) } else { Value::Text(bytes) });
        };
        if column.ty.is_text() {
            return Ok(Value::Text(bytes));
        }
        if column.ty.is_string() {
            return Ok(Value::Bytes(bytes));
        }
        let text = std::str::from_utf8(&bytes).map_err(|_| format!("{bytes:?} is not text"))?;
        match column.ty.tp {
            tp::NEW_DECIMAL => Ok(Value::Decimal(text.into())),
            tp::TIMESTAMP => Ok(Value::Text(to_utc(text, zone)?.into())),
            tp::JSON => json_value(text),
            _ => Ok(Value::Text(bytes)),
        }
    }
}

/// Converts a value from a file to the type that it has in events from a pump. This needs the
/// column's whole definition.
pub(crate) fn to_column_type(value: Value, column: &Column) -> Result<Value, String> {
    let ty = &column.ty;
    Ok(match value {
        Value::Text(bytes) | Value::Bytes(bytes) => {
            let text = || std::str::from_utf8(&bytes).map_err(|error| error.to_string());
            if ty.is_text() || ty.tp == tp::VECTOR_FLOAT32 {
                return Ok(Value::Text(bytes));
            }
            if ty.is_bytes() {
                return Ok(Value::Bytes(bytes));
            }
            match ty.tp {
                tp::NEW_DECIMAL => Value::Decimal(text()?.into()),
                tp::JSON => json_value(text()?)?,
                _ => column.value_of(&bytes).map_err(|error| error.to_string())?,
            }
        }
        Value::Double(number) if ty.tp == tp::FLOAT => Value::Float(number as f32),
        Value::Int(number) if ty.is_integer() && ty.is_unsigned() => Value::UInt(number as u64),
        Value::UInt(number) if ty.is_integer() && !ty.is_unsigned() => Value::Int(number as i64),
        other => other,
    })
}

/// Whether the column is a virtual generated one, for which events have no value. The files have
/// NULL there, or a value that the Go version has computed.
pub(crate) fn is_virtual(column: &Column) -> bool {
    column.is_generated() && !column.generated_stored
}

fn json_value(text: &str) -> Result<Value, String> {
    Ok(Value::Json(JsonBinary::try_from(&json::parse(text)?).map_err(|e| e.to_string())?))
}

/// Converts a datetime from `zone` to UTC, and keeps its number of decimals. The zero date stays
/// unchanged.
fn to_utc(text: &str, zone: &TimeZone) -> Result<String, String> {
    let civil = match text.parse::<DateTime>() {
        Ok(civil) => civil,
        Err(_) if text.starts_with("0000-00-00") => return Ok(text.to_owned()),
        Err(error) => return Err(error.to_string()),
    };
    let moment = zone.to_ambiguous_zoned(civil).compatible().map_err(|e| e.to_string())?;
    let utc = moment.with_time_zone(TimeZone::UTC).datetime();
    let digits = text.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    let shown = utc.strftime("%Y-%m-%d %H:%M:%S").to_string();
    if digits == 0 {
        return Ok(shown);
    }
    let micros = format!("{:06}", utc.subsec_nanosecond() / 1000);
    Ok(format!("{shown}.{}", micros.get(..digits.min(6)).unwrap_or(&micros)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_are_converted_to_utc() {
        let zone = TimeZone::get("Asia/Shanghai").unwrap();
        let utc = |text: &str| to_utc(text, &zone);
        assert_eq!(utc("2019-01-01 08:00:00").unwrap(), "2019-01-01 00:00:00");
        assert_eq!(utc("2019-01-01 08:00:00.120").unwrap(), "2019-01-01 00:00:00.120");
        assert_eq!(utc("0000-00-00 00:00:00.0").unwrap(), "0000-00-00 00:00:00.0");
        assert!(utc("x").unwrap_err().contains("four digit year"));
    }

    #[test]
    fn an_enum_without_a_definition_is_shown_as_its_number() {
        assert_eq!(Value::Enum(2).to_text(&column(0, "a", tp::ENUM, "enum")).unwrap(), b"2");
    }

    #[test]
    fn the_type_name_distinguishes_text_from_bytes() {
        assert!(column(0, "a", tp::BLOB, "text").ty.is_text());
        assert!(column(0, "a", tp::BLOB, "blob").ty.is_bytes());
        assert!(column(0, "a", tp::STRING, "binary").ty.is_bytes());
        assert!(!column(0, "a", tp::LONG, "int").ty.is_string());
    }
}

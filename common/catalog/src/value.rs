//! Column values, and their text form.

use bytes::Bytes;

use crate::codec::{Duration, JsonBinary, PackedTime, TimeKind, float_text};
use crate::{Column, Error, tp};

/// A decoded column value.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// NULL.
    Null,
    /// A signed TINYINT to BIGINT.
    Int(i64),
    /// An unsigned TINYINT to BIGINT.
    UInt(u64),
    /// YEAR.
    Year(i64),
    /// FLOAT.
    Float(f32),
    /// DOUBLE.
    Double(f64),
    /// DECIMAL as MySQL prints it, with all digits of the column's scale.
    Decimal(Box<str>),
    /// CHAR, VARCHAR, TEXT. TiDB stores them in UTF-8, whatever the column's character set is.
    Text(Bytes),
    /// BINARY, VARBINARY, BLOB.
    Bytes(Bytes),
    /// DATE, DATETIME or TIMESTAMP (in UTC). 0 is the zero date.
    Time {
        /// Which of the three.
        kind: TimeKind,
        /// The time in the format of [`PackedTime`]. Packed values sort chronologically.
        packed: u64,
        /// Digits of the fraction of a second, 0 to 6.
        fsp: u8,
    },
    /// TIME.
    Duration {
        /// Nanoseconds; negative for negative times.
        nanos: i64,
        /// Digits of the fraction of a second, 0 to 6.
        fsp: u8,
    },
    /// The position of the name in the column's `elems`, from 1. 0 is the empty string that MySQL
    /// stores for an invalid value.
    Enum(u64),
    /// A bitmask, in which bit n corresponds to the n-th name in the column's `elems`.
    Set(u64),
    /// BIT(n) as a number.
    Bit(u64),
    /// JSON.
    Json(JsonBinary),
}

impl Value {
    /// The text that MySQL sends for this value of `column`; `None` for NULL. TIMESTAMPs are in
    /// UTC. Binary strings are returned unchanged, BIT as big-endian bytes.
    pub fn to_text(&self, column: &Column) -> Option<Vec<u8>> {
        let ty = &column.ty;
        let name = |i: usize| ty.elems.get(i).map(String::as_str);
        Some(match self {
            Value::Null => return None,
            Value::Int(v) => v.to_string().into_bytes(),
            Value::UInt(v) => v.to_string().into_bytes(),
            Value::Year(v) => format!("{v:04}").into_bytes(),
            Value::Float(v) => {
                float_text(f64::from(*v), true, self.shown_decimals(column)).into_bytes()
            }
            Value::Double(v) => float_text(*v, false, self.shown_decimals(column)).into_bytes(),
            Value::Decimal(v) => v.as_bytes().to_vec(),
            Value::Text(v) | Value::Bytes(v) => v.to_vec(),
            Value::Time { kind, packed, fsp } => match PackedTime::unpack(*packed) {
                Ok(time) => time.text(*kind, *fsp).into_bytes(),
                // Decoded values are always valid. Only a value built in code can get here.
                Err(e) => e.to_string().into_bytes(),
            },
            Value::Duration { nanos, fsp } => Duration { nanos: *nanos }.text(*fsp).into_bytes(),
            // Binlog files do not contain the member names of an ENUM or SET.
            Value::Enum(number) | Value::Set(number) if ty.elems.is_empty() => {
                number.to_string().into_bytes()
            }
            Value::Enum(index) => {
                let index = usize::try_from(*index).unwrap_or(usize::MAX);
                index.checked_sub(1).and_then(name).unwrap_or("").as_bytes().to_vec()
            }
            Value::Set(mask) => {
                let members =
                    (0..64).filter(|bit| mask >> bit & 1 != 0).filter_map(|bit| name(bit as usize));
                members.collect::<Vec<_>>().join(",").into_bytes()
            }
            Value::Bit(v) => {
                let len = (ty.flen.clamp(1, 64) as usize).div_ceil(8);
                v.to_be_bytes()[8 - len..].to_vec()
            }
            Value::Json(json) => json.text().unwrap_or_else(|e| e.to_string()).into_bytes(),
        })
    }

    /// Parses the output of [`Value::to_text`] for the same column.
    ///
    /// # Errors
    /// When the text is not a value of the column's type.
    pub fn from_text(text: &[u8], column: &Column) -> Result<Self, Error> {
        let ty = &column.ty;
        match ty.tp {
            tp::ENUM if text.is_empty() && !ty.elems.iter().any(String::is_empty) => {
                Ok(Value::Enum(0))
            }
            tp::YEAR => match std::str::from_utf8(text).map(str::parse) {
                Ok(Ok(year)) => Ok(Value::Year(year)),
                _ => column.value_of(text),
            },
            _ => column.value_of(text),
        }
    }

    /// The number of decimals that `FLOAT(M, D)` and `DOUBLE(M, D)` print; `None` for other types.
    fn shown_decimals(&self, column: &Column) -> Option<u8> {
        let ty = &column.ty;
        let fixed = matches!(ty.tp, tp::FLOAT | tp::DOUBLE) && (0..=30).contains(&ty.decimal);
        fixed.then_some(ty.decimal as u8)
    }
}

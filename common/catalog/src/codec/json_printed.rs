//! Recovers binary JSON from the text that a server has printed.
//!
//! The text form loses type information: dates, times and bytes print as strings, and unsigned
//! integers look like signed ones. TiDB also prints the double `2.0` as `2`: see `marshalFloat64To`
//! in <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/types/json_binary.go#L331>. Only `JSON_TYPE`
//! distinguishes these, so the caller queries the server for each ambiguous scalar.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::json::{DATE, DATETIME, DOUBLE, DURATION, OPAQUE, UINT, core_time_bits};
use super::json_build::encode_with;
use super::{CodecError, Duration, JsonBinary, PackedTime, put_uvarint};

/// The length of `9999-12-31 23:59:59.999999`.
const MAX_TIME_LENGTH: usize = 26;
/// Times inside JSON always print with microseconds.
const TIME_DIGITS: u8 = 6;

/// A JSON value as a server has printed it.
#[derive(Debug)]
pub struct PrintedJson {
    /// The keys of its objects are sorted.
    value: Value,
    is_tidb: bool,
}

impl PrintedJson {
    /// The `JSON_TYPE` results that cannot be inferred from the text.
    pub const HIDDEN_TYPES: [&str; 8] =
        ["DOUBLE", "UNSIGNED INTEGER", "DATE", "DATETIME", "TIME", "BLOB", "BIT", "OPAQUE"];

    /// Parses `text`. `is_tidb` indicates that it was printed by TiDB rather than MySQL.
    pub fn parse(text: &[u8], is_tidb: bool) -> Option<Self> {
        let mut value: Value = serde_json::from_slice(text).ok()?;
        value.sort_all_objects();
        Some(PrintedJson { value, is_tidb })
    }

    /// Calls `visit` with the path of each scalar that may have one of the hidden types.
    ///
    /// TiDB treats the key `"*"` as a wildcard. For TiDB, a path through that key therefore has
    /// several lines, each of which applies to the result of the previous one: the first selects
    /// all members, and the next picks one of them.
    pub fn for_each_ambiguous(&self, mut visit: impl FnMut(&str)) {
        self.search(&self.value, &mut String::from("$"), &mut visit);
    }

    /// Builds the stored value. `types` has the `JSON_TYPE` of each ambiguous scalar, in the order
    /// of [`PrintedJson::for_each_ambiguous`].
    ///
    /// # Errors
    /// If the value is too large for binary JSON.
    pub fn with_types(&self, types: &[&str]) -> Result<JsonBinary, CodecError> {
        let mut types = types.iter();
        encode_with(&self.value, &mut |scalar| {
            self.is_ambiguous(scalar).then(|| typed(scalar, types.next()?))?
        })
    }

    fn search(&self, value: &Value, path: &mut String, visit: &mut impl FnMut(&str)) {
        let length = path.len();
        match value {
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    let _ = write!(path, "[{index}]");
                    self.search(item, path, visit);
                    path.truncate(length);
                }
            }
            Value::Object(fields) => {
                for (index, (key, item)) in fields.iter().enumerate() {
                    let _ = if self.is_tidb && key == "*" {
                        write!(path, ".*\n$[{index}]")
                    } else {
                        write!(path, ".{}", Value::from(key.as_str()))
                    };
                    self.search(item, path, visit);
                    path.truncate(length);
                }
            }
            scalar if self.is_ambiguous(scalar) => visit(path),
            _ => {}
        }
    }

    fn is_ambiguous(&self, scalar: &Value) -> bool {
        match scalar {
            // `-0` parses as a double here, but as the integer 0 in a server.
            Value::Number(number) => {
                self.is_tidb && (!number.is_f64() || number.as_f64() == Some(0.0))
            }
            Value::String(text) => typed_string(text).is_some(),
            _ => false,
        }
    }
}

fn typed(scalar: &Value, json_type: &str) -> Option<JsonBinary> {
    match (scalar, json_type) {
        (Value::Number(number), "DOUBLE") => Some(binary(DOUBLE, number.as_f64()?.to_le_bytes())),
        (Value::Number(number), "UNSIGNED INTEGER") => {
            Some(binary(UINT, number.as_u64()?.to_le_bytes()))
        }
        (Value::String(text), _) if PrintedJson::HIDDEN_TYPES.contains(&json_type) => {
            typed_string(text)
        }
        _ => None,
    }
}

/// Returns the date, time or bytes that print as `text`, if there are any.
fn typed_string(text: &str) -> Option<JsonBinary> {
    let json = if let Some(opaque) = text.strip_prefix("base64:type") {
        let (origin, encoded) = opaque.split_once(':')?;
        let bytes = STANDARD.decode(encoded).ok()?;
        let mut body = vec![origin.parse().ok()?];
        put_uvarint(&mut body, bytes.len() as u64);
        binary(OPAQUE, [body, bytes].concat())
    } else if text.len() > MAX_TIME_LENGTH || !text.ends_with(|c: char| c.is_ascii_digit()) {
        return None;
    } else if let Ok(time) = PackedTime::parse(text) {
        let type_code = if text.contains(' ') { DATETIME } else { DATE };
        binary(type_code, core_time_bits(time).to_le_bytes())
    } else {
        let nanos = Duration::parse(text).ok()?.nanos;
        binary(DURATION, [&nanos.to_le_bytes()[..], &[TIME_DIGITS, 0, 0, 0]].concat())
    };
    (json.text().ok()?.trim_matches('"') == text).then_some(json)
}

fn binary(type_code: u8, body: impl Into<Vec<u8>>) -> JsonBinary {
    JsonBinary { type_code, body: body.into().into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_that_tidb_takes_for_a_wildcard_is_found_by_its_position() {
        let printed = PrintedJson::parse(br#"{"$": "", "*": [1]}"#, true).unwrap();
        let mut paths = String::new();
        printed.for_each_ambiguous(|path| paths += path);
        assert_eq!(paths, "$.*\n$[1][0]");
    }

    #[test]
    fn ambiguous_scalars_get_their_types_back() {
        let text = concat!(
            r#"{"a\"": [2, 2, 2, -0, 1.5, true], "b": ["2026-01-02", "2026-01-02", "2026-1-2"], "#,
            r#""c": ["2026-01-02 03:04:05.000006", "-838:59:59.000000", "base64:type253:AP8="]}"#
        );
        let printed = PrintedJson::parse(text.as_bytes(), true).unwrap();
        let mut paths = String::new();
        printed.for_each_ambiguous(|path| paths += path);
        assert_eq!(
            paths.replace('"', ""),
            r"$.a\[0]$.a\[1]$.a\[2]$.a\[3]$.b[0]$.b[1]$.c[0]$.c[1]$.c[2]"
        );
        let types = "INTEGER,DOUBLE,UNSIGNED INTEGER,DOUBLE,STRING,DATE,DATETIME,TIME,BLOB";
        let json = printed.with_types(&Vec::from_iter(types.split(','))).unwrap();
        assert_eq!(json.text().unwrap(), text);
        let found = Vec::from_iter(json.scalars(|_| true).iter().map(|scalar| scalar.ty));
        assert_eq!(
            format!("{found:?}"),
            "[Integer, WholeDouble, Unsigned, WholeDouble, Date, DateTime, Time, Opaque(253)]"
        );
    }
}

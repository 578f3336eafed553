//! Finds the scalars in a JSON value whose type is lost when the value is printed as text.

use std::fmt::Write as _;

use bytes::Bytes;

use super::json::{
    ARRAY, DATE, DATETIME, DOUBLE, DURATION, INT, MAX_DEPTH, OBJECT, OPAQUE, TIMESTAMP, UINT,
    for_each_element, string_bytes, u64_of,
};
use super::{CodecError, JsonBinary};

/// A type that cannot be recognized in JSON text. `1` can be three kinds of number, and dates,
/// times and bytes all print as strings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ScalarType {
    /// A signed integer.
    Integer,
    /// An unsigned integer that would fit into a signed one.
    Unsigned,
    /// A double without a fraction.
    WholeDouble,
    /// DATE.
    Date,
    /// DATETIME or TIMESTAMP.
    DateTime,
    /// TIME.
    Time,
    /// Opaque bytes, with the MySQL type code of the original value.
    Opaque(u8),
}

/// A value inside JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct JsonScalar {
    /// The JSON path of the value, such as `$."days"[2]`.
    pub path: String,
    /// Its type.
    pub ty: ScalarType,
    /// Its text, without quotes.
    pub text: String,
    /// The bytes of an opaque value.
    pub bytes: Vec<u8>,
}

impl JsonBinary {
    /// Returns the scalars whose type satisfies `is_wanted`. If the JSON is corrupt, returns the
    /// scalars that precede the corruption.
    pub fn scalars(&self, is_wanted: impl Fn(ScalarType) -> bool) -> Vec<JsonScalar> {
        let mut search = Search { is_wanted: &is_wanted, path: Vec::new(), found: Vec::new() };
        let _ = search.visit(self.type_code, &self.body);
        search.found
    }
}

struct Search<'a> {
    is_wanted: &'a dyn Fn(ScalarType) -> bool,
    /// The index and the key of each element from the root to the visited value.
    path: Vec<(usize, Option<&'a [u8]>)>,
    found: Vec<JsonScalar>,
}

impl<'a> Search<'a> {
    fn visit(&mut self, type_code: u8, body: &'a [u8]) -> Result<(), CodecError> {
        let (ty, bytes) = match (type_code, body) {
            (OBJECT | ARRAY, _) if self.path.len() <= MAX_DEPTH => {
                return for_each_element(type_code, body, |index, key, type_code, body| {
                    self.path.push((index, key));
                    self.visit(type_code, body)?;
                    self.path.pop();
                    Ok(())
                });
            }
            (INT, _) => (ScalarType::Integer, None),
            (UINT, _) if i64::try_from(u64_of(body)?).is_ok() => (ScalarType::Unsigned, None),
            (DOUBLE, _) if f64::from_bits(u64_of(body)?).fract() == 0.0 => {
                (ScalarType::WholeDouble, None)
            }
            (DATE, _) => (ScalarType::Date, None),
            (DATETIME | TIMESTAMP, _) => (ScalarType::DateTime, None),
            (DURATION, _) => (ScalarType::Time, None),
            (OPAQUE, [origin, rest @ ..]) => {
                (ScalarType::Opaque(*origin), Some(string_bytes(rest)?))
            }
            _ => return Ok(()),
        };
        if (self.is_wanted)(ty) {
            let text = JsonBinary { type_code, body: Bytes::copy_from_slice(body) }.text()?;
            let text = text.trim_matches('"').to_owned();
            let bytes = bytes.unwrap_or_default().to_vec();
            self.found.push(JsonScalar { path: self.path_text(), ty, text, bytes });
        }
        Ok(())
    }

    fn path_text(&self) -> String {
        let mut text = String::from("$");
        for (index, key) in &self.path {
            let _ = match key {
                Some(key) => {
                    write!(text, ".{}", serde_json::Value::from(String::from_utf8_lossy(key)))
                }
                None => write!(text, "[{index}]"),
            };
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scalar_has_its_path() {
        let json =
            JsonBinary::try_from(&serde_json::json!({ "a\"b": [1, 1.5, { "": 2.0 }] })).unwrap();
        let [scalar] = &json.scalars(|ty| ty == ScalarType::WholeDouble)[..] else {
            panic!("one is whole")
        };
        assert_eq!((scalar.path.as_str(), scalar.text.as_str()), (r#"$."a\"b"[2]."""#, "2"));
    }
}

//! Reads TiDB's binary JSON, and prints it as MySQL does.
//!
//! ```text
//! object  u32 count | u32 size | count × key entry | count × value entry | keys | values
//! array   u32 count | u32 size | count × value entry | values
//!
//! key entry    u32 key offset, u16 key length
//! value entry  u8 type, u32 value offset or literal
//! ```
//!
//! Numbers are little-endian. Offsets count from the start of the body.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;

use super::{CodecError, Duration, PackedTime, Reader, TimeKind, json_number_text};

pub(super) const OBJECT: u8 = 0x01;
pub(super) const ARRAY: u8 = 0x03;
pub(super) const LITERAL: u8 = 0x04;
pub(super) const INT: u8 = 0x09;
pub(super) const UINT: u8 = 0x0a;
pub(super) const DOUBLE: u8 = 0x0b;
pub(super) const STRING: u8 = 0x0c;
pub(super) const OPAQUE: u8 = 0x0d;
pub(super) const DATE: u8 = 0x0e;
pub(super) const DATETIME: u8 = 0x0f;
pub(super) const TIMESTAMP: u8 = 0x10;
pub(super) const DURATION: u8 = 0x11;

pub(super) const HEADER: usize = 8;
pub(super) const KEY_ENTRY: usize = 6;
pub(super) const VALUE_ENTRY: usize = 5;
/// Deeper nesting is an error. MySQL and TiDB allow 100 levels.
pub(super) const MAX_DEPTH: usize = 128;

/// A JSON value in TiDB's binary form.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct JsonBinary {
    /// The type of the value.
    pub type_code: u8,
    /// The value without its type byte.
    pub body: Bytes,
}

impl JsonBinary {
    /// Reads a JSON value.
    ///
    /// # Errors
    /// When the bytes end too early, or the type is unknown.
    #[inline]
    pub fn decode(reader: &mut Reader) -> Result<Self, CodecError> {
        let type_code = reader.byte()?;
        let len = body_len(type_code, reader.rest())?;
        Ok(JsonBinary { type_code, body: reader.take(len)? })
    }

    /// The text that MySQL prints: `{"a": [1, "x"]}`.
    ///
    /// # Errors
    /// When an offset is outside the body, or the nesting is too deep.
    pub fn text(&self) -> Result<String, CodecError> {
        self.print(false)
    }

    /// Like [`JsonBinary::text`], but prints whole doubles as `1.0`, so that they stay doubles when
    /// the text is parsed.
    ///
    /// # Errors
    /// As [`JsonBinary::text`].
    pub fn typed_text(&self) -> Result<String, CodecError> {
        self.print(true)
    }

    /// The number, if the value is a double.
    pub fn as_double(&self) -> Option<f64> {
        if self.type_code != DOUBLE {
            return None;
        }
        u64_of(&self.body).ok().map(f64::from_bits)
    }

    fn print(&self, typed: bool) -> Result<String, CodecError> {
        let mut text = String::with_capacity(self.body.len() + 16);
        write(self.type_code, &self.body, 0, &mut Some(Printer { text: &mut text, typed }))?;
        Ok(text)
    }

    /// Checks the whole value.
    ///
    /// # Errors
    /// As [`JsonBinary::text`].
    pub fn validate(&self) -> Result<(), CodecError> {
        write(self.type_code, &self.body, 0, &mut None)
    }
}

#[cold]
fn invalid(what: &str) -> CodecError {
    CodecError::invalid(format!("binary JSON: {what}"))
}

#[inline]
fn u32_at(body: &[u8], at: usize) -> Result<usize, CodecError> {
    let bytes = body.get(at..).and_then(<[u8]>::first_chunk).ok_or_else(|| invalid("cut off"))?;
    Ok(u32::from_le_bytes(*bytes) as usize)
}

pub(super) fn u64_of(body: &[u8]) -> Result<u64, CodecError> {
    body.first_chunk().map(|b| u64::from_le_bytes(*b)).ok_or_else(|| invalid("cut off"))
}

/// Reads the length of a string. Returns the offset of its first byte, and the length.
#[inline(always)]
fn string_len(body: &[u8]) -> Result<(usize, usize), CodecError> {
    let mut len = 0usize;
    for (i, byte) in body.iter().take(5).enumerate() {
        len |= usize::from(byte & 0x7f) << (7 * i);
        if *byte < 0x80 {
            return Ok((i + 1, len));
        }
    }
    Err(invalid("invalid length of a string"))
}

#[inline(always)]
pub(crate) fn body_len(type_code: u8, rest: &[u8]) -> Result<usize, CodecError> {
    match type_code {
        OBJECT | ARRAY => match u32_at(rest, 4)? {
            ..HEADER => Err(invalid("an object or array is shorter than its header")),
            len => Ok(len),
        },
        LITERAL => Ok(1),
        INT | UINT | DOUBLE | DATE | DATETIME | TIMESTAMP => Ok(8),
        DURATION => Ok(12),
        STRING => string_len(rest).map(|(start, len)| start + len),
        OPAQUE => string_len(rest.get(1..).unwrap_or(&[])).map(|(start, len)| 1 + start + len),
        other => Err(invalid(&format!("unknown type {other:#04x}"))),
    }
}

/// Receives the printed text.
struct Printer<'a> {
    text: &'a mut String,
    /// Whether whole doubles get a `.0`.
    typed: bool,
}

/// Where to print a value. With `None`, the value is only validated.
type Out<'a> = Option<Printer<'a>>;

fn put(out: &mut Out<'_>, piece: &str) {
    if let Some(out) = out {
        out.text.push_str(piece);
    }
}

fn put_fmt(out: &mut Out<'_>, piece: std::fmt::Arguments<'_>) {
    if let Some(out) = out {
        // Writing to a string cannot fail.
        let _ = std::fmt::Write::write_fmt(out.text, piece);
    }
}

fn write(type_code: u8, body: &[u8], depth: usize, out: &mut Out<'_>) -> Result<(), CodecError> {
    if depth > MAX_DEPTH {
        return Err(invalid("nested too deeply"));
    }
    match type_code {
        OBJECT | ARRAY => write_container(type_code, body, depth, out)?,
        LITERAL => {
            let literal = match body.first() {
                Some(0) => "null",
                Some(1) => "true",
                Some(2) => "false",
                _ => return Err(invalid("unknown literal")),
            };
            put(out, literal);
        }
        INT => put_fmt(out, format_args!("{}", u64_of(body)? as i64)),
        UINT => put_fmt(out, format_args!("{}", u64_of(body)?)),
        DOUBLE => {
            let value = f64::from_bits(u64_of(body)?);
            if let Some(out) = out {
                let text = json_number_text(value);
                out.text.push_str(&text);
                if out.typed && !text.contains(['.', 'e']) {
                    out.text.push_str(".0");
                }
            }
        }
        STRING => write_string(string_bytes(body)?, out),
        OPAQUE => {
            let (tp, rest) = body.split_first().ok_or_else(|| invalid("cut off"))?;
            let data = string_bytes(rest)?;
            if out.is_some() {
                put(out, &format!("\"base64:type{tp}:{}\"", STANDARD.encode(data)));
            }
        }
        DATE | DATETIME | TIMESTAMP => {
            let kind = if type_code == DATE { TimeKind::Date } else { TimeKind::DateTime };
            let time = core_time(u64_of(body)?);
            if out.is_some() {
                put(out, &format!("\"{}\"", time.text(kind, 6)));
            }
        }
        DURATION => {
            let nanos = u64_of(body)? as i64;
            if out.is_some() {
                put(out, &format!("\"{}\"", Duration { nanos }.text(6)));
            }
        }
        other => return Err(invalid(&format!("unknown type {other:#04x}"))),
    }
    Ok(())
}

fn write_container(
    type_code: u8,
    body: &[u8],
    depth: usize,
    out: &mut Out<'_>,
) -> Result<(), CodecError> {
    put(out, if type_code == OBJECT { "{" } else { "[" });
    for_each_element(type_code, body, |index, key, tp, value| {
        // `for_each_element` has checked the length, and there is no more to check in these types.
        if out.is_none() && depth < MAX_DEPTH && matches!(tp, INT | UINT | DOUBLE | STRING) {
            return Ok(());
        }
        if index > 0 {
            put(out, ", ");
        }
        if let Some(key) = key {
            write_string(key, out);
            put(out, ": ");
        }
        write(tp, value, depth + 1, out)
    })?;
    put(out, if type_code == OBJECT { "}" } else { "]" });
    Ok(())
}

/// Calls `each` with the index, the key, the type and the body of each element. Elements of an
/// array have no key.
pub(super) fn for_each_element<'a>(
    type_code: u8,
    body: &'a [u8],
    mut each: impl FnMut(usize, Option<&'a [u8]>, u8, &'a [u8]) -> Result<(), CodecError>,
) -> Result<(), CodecError> {
    let is_object = type_code == OBJECT;
    let count = u32_at(body, 0)?;
    let key_entry_len = if is_object { KEY_ENTRY } else { 0 };
    let value_entries_start = count
        .checked_mul(key_entry_len)
        .and_then(|n| n.checked_add(HEADER))
        .ok_or_else(|| invalid("cut off"))?;
    if count
        .checked_mul(VALUE_ENTRY)
        .and_then(|n| n.checked_add(value_entries_start))
        .is_none_or(|end| end > body.len())
    {
        return Err(invalid("more elements than the body can hold"));
    }
    for i in 0..count {
        let mut key = None;
        if is_object {
            let entry = HEADER + i * KEY_ENTRY;
            let start = u32_at(body, entry)?;
            let len = body
                .get(entry + 4..entry + 6)
                .map_or(0, |b| usize::from(b[0]) | usize::from(b[1]) << 8);
            let bytes = body.get(start..start.saturating_add(len));
            key = Some(bytes.ok_or_else(|| invalid("a key is outside the body"))?);
        }
        let entry = value_entries_start + i * VALUE_ENTRY;
        let tp = *body.get(entry).ok_or_else(|| invalid("cut off"))?;
        let start = if tp == LITERAL { entry + 1 } else { u32_at(body, entry + 1)? };
        let value = body.get(start..).ok_or_else(|| invalid("a value starts outside the body"))?;
        // Values must start after the entries. This check also prevents cycles through corrupt
        // offsets.
        if tp != LITERAL && start < value_entries_start + count * VALUE_ENTRY {
            return Err(invalid("a value overlaps the entries"));
        }
        let value = value
            .get(..body_len(tp, value)?)
            .ok_or_else(|| invalid("a value ends outside the body"))?;
        each(i, key, tp, value)?;
    }
    Ok(())
}

pub(super) fn string_bytes(body: &[u8]) -> Result<&[u8], CodecError> {
    let (start, len) = string_len(body)?;
    body.get(start..start.saturating_add(len))
        .ok_or_else(|| invalid("a string ends outside the body"))
}

fn write_string(bytes: &[u8], out: &mut Out<'_>) {
    let Some(Printer { text: out, .. }) = out else { return };
    let text = String::from_utf8_lossy(bytes);
    out.push('"');
    let mut plain = 0;
    for (at, c) in text.char_indices() {
        let escape = match c {
            '"' => "\\\"",
            '\\' => "\\\\",
            '\n' => "\\n",
            '\r' => "\\r",
            '\t' => "\\t",
            '\u{8}' => "\\b",
            '\u{c}' => "\\f",
            '\u{2028}' => "\\u2028",
            '\u{2029}' => "\\u2029",
            c if c < ' ' => &format!("\\u{:04x}", u32::from(c)),
            _ => continue,
        };
        out.push_str(text.get(plain..at).unwrap_or_default());
        out.push_str(escape);
        plain = at + c.len_utf8();
    }
    out.push_str(text.get(plain..).unwrap_or_default());
    out.push('"');
}

/// Unpacks a time inside JSON. Its layout differs from the layout in columns: year (14 bits), month
/// (4), day (5), hour (5), minute (6), second (6), microseconds (20), and 4 bits that are not
/// needed.
pub(super) fn core_time(bits: u64) -> PackedTime {
    let part = |shift: u32, width: u32| bits >> shift & ((1 << width) - 1);
    PackedTime {
        year: part(50, 14) as u16,
        month: part(46, 4) as u8,
        day: part(41, 5) as u8,
        hour: part(36, 5) as u8,
        minute: part(30, 6) as u8,
        second: part(24, 6) as u8,
        micros: part(4, 20) as u32,
    }
}

/// The reverse of [`core_time`].
pub(super) fn core_time_bits(time: PackedTime) -> u64 {
    u64::from(time.year) << 50
        | u64::from(time.month) << 46
        | u64::from(time.day) << 41
        | u64::from(time.hour) << 36
        | u64::from(time.minute) << 30
        | u64::from(time.second) << 24
        | u64::from(time.micros) << 4
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn typed_text_distinguishes_doubles_from_integers() {
        let json =
            JsonBinary::try_from(&serde_json::json!({ "a": [1.0, 1, 1.5, -0.0, 1e30] })).unwrap();
        assert_eq!(json.text().unwrap(), r#"{"a": [1, 1, 1.5, -0, 1e+30]}"#);
        assert_eq!(json.typed_text().unwrap(), r#"{"a": [1.0, 1, 1.5, -0.0, 1e+30]}"#);
    }

    #[test]
    fn times_and_opaque_values_print_as_in_tidb() {
        let dt = |year: u64, micros: u64| {
            year << 50 | 2 << 46 | 29 << 41 | 12 << 36 | 34 << 30 | 56 << 24 | micros << 4
        };
        for (type_code, body, text) in [
            (DATE, dt(2024, 0).to_le_bytes().to_vec(), "\"2024-02-29\""),
            (DATETIME, dt(2024, 123_456).to_le_bytes().to_vec(), "\"2024-02-29 12:34:56.123456\""),
            (
                DURATION,
                [&45_296_000_000_000u64.to_le_bytes()[..], &[0; 4]].concat(),
                "\"12:34:56.000000\"",
            ),
            (OPAQUE, vec![253, 2, 0, 0xff], "\"base64:type253:AP8=\""),
            (UINT, u64::MAX.to_le_bytes().to_vec(), "18446744073709551615"),
            (LITERAL, vec![2], "false"),
            // TiDB escapes the line separators of JavaScript.
            (STRING, "\u{4}x\u{2028}".as_bytes().to_vec(), "\"x\\u2028\""),
        ] {
            let json = JsonBinary { type_code, body: body.into() };
            assert_eq!(json.text().unwrap(), text);
        }
    }

    #[test]
    fn an_object_cannot_be_shorter_than_its_header() {
        let bytes = Bytes::from_static(&[OBJECT, 0, 0, 0, 0, 0, 0, 0, 0]);
        let error = JsonBinary::decode(&mut Reader::new(bytes)).unwrap_err().to_string();
        assert!(error.contains("shorter than its header"), "{error}");
    }

    #[test]
    fn a_value_that_contains_itself_is_an_error() {
        // An array whose only value is the array itself, at offset 0.
        let body = [1, 0, 0, 0, 13, 0, 0, 0, ARRAY, 0, 0, 0, 0];
        let json = JsonBinary { type_code: ARRAY, body: Bytes::copy_from_slice(&body) };
        let error = json.text().unwrap_err().to_string();
        assert!(error.contains("a value overlaps the entries"), "{error}");
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(type_code in 0u8..0x13, body: Vec<u8>) {
            let json = JsonBinary { type_code, body: body.clone().into() };
            let _ = json.text();
            let mut bytes = vec![type_code];
            bytes.extend(body);
            let _ = JsonBinary::decode(&mut Reader::new(bytes.into()));
        }
    }
}

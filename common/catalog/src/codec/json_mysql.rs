//! Converts TiDB's binary JSON to MySQL's:
//! <https://dev.mysql.com/doc/dev/mysql-server/latest/json__binary_8h.html>.
//!
//! The conversion chooses the smallest encodings, as MySQL does. The bytes must match exactly,
//! because a replica compares them to find the rows of a keyless table.

use super::json::{
    ARRAY, DATE, DATETIME, DURATION, INT, JsonBinary, LITERAL, OBJECT, OPAQUE, TIMESTAMP, UINT,
    core_time, for_each_element, u64_of,
};
use super::{CodecError, Duration};
use crate::model::tp;

// The other type codes are the same in MySQL and TiDB. MySQL also has small objects and arrays,
// whose codes are `OBJECT - 1` and `ARRAY - 1`.
const INT16: u8 = 0x05;
const UINT16: u8 = 0x06;
const INT32: u8 = 0x07;
const UINT32: u8 = 0x08;
const MYSQL_OPAQUE: u8 = 0x0f;

/// The key, the type and the body of an element.
type Element<'a> = (Option<&'a [u8]>, u8, Vec<u8>);

impl JsonBinary {
    /// The value as MySQL stores it, with its type byte.
    ///
    /// # Errors
    /// As [`JsonBinary::text`].
    pub fn to_mysql(&self) -> Result<Vec<u8>, CodecError> {
        self.validate()?;
        let (type_code, mut body) = convert(self.type_code, &self.body)?;
        body.insert(0, type_code);
        Ok(body)
    }
}

impl Duration {
    /// Packs the value into the integer that MySQL stores for a TIME.
    pub fn pack(self) -> i64 {
        let seconds = (self.nanos / 1_000_000_000).abs();
        let micros = (self.nanos / 1000 % 1_000_000).abs();
        let clock = (seconds / 3600) << 12 | (seconds / 60 % 60) << 6 | (seconds % 60);
        (clock << 24 | micros) * self.nanos.signum()
    }
}

fn convert(type_code: u8, body: &[u8]) -> Result<(u8, Vec<u8>), CodecError> {
    let narrowed = |type_code, len| (type_code, body.iter().copied().take(len).collect());
    let time = |tp: u8, packed: u64| (MYSQL_OPAQUE, [&[tp, 8][..], &packed.to_le_bytes()].concat());
    Ok(match type_code {
        OBJECT | ARRAY => {
            let mut elements: Vec<Element<'_>> = Vec::new();
            for_each_element(type_code, body, |_, key, type_code, body| {
                let (type_code, body) = convert(type_code, body)?;
                elements.push((key, type_code, body));
                Ok(())
            })?;
            elements.sort_by_key(|(key, ..)| key.map(|key| (key.len(), key)));
            match encode_container(&elements, 2) {
                small if small.len() <= usize::from(u16::MAX) => (type_code - 1, small),
                _ => (type_code, encode_container(&elements, 4)),
            }
        }
        INT if i16::try_from(u64_of(body)? as i64).is_ok() => narrowed(INT16, 2),
        INT if i32::try_from(u64_of(body)? as i64).is_ok() => narrowed(INT32, 4),
        UINT if u16::try_from(u64_of(body)?).is_ok() => narrowed(UINT16, 2),
        UINT if u32::try_from(u64_of(body)?).is_ok() => narrowed(UINT32, 4),
        DATE => time(tp::DATE, core_time(u64_of(body)?).pack()),
        DATETIME => time(tp::DATETIME, core_time(u64_of(body)?).pack()),
        TIMESTAMP => time(tp::TIMESTAMP, core_time(u64_of(body)?).pack()),
        DURATION => time(tp::DURATION, Duration { nanos: u64_of(body)? as i64 }.pack() as u64),
        // MySQL would print these bytes raw, even if they are not text. So store the string that
        // TiDB prints.
        OPAQUE if body.first() == Some(&tp::VAR_STRING) => {
            let text = JsonBinary { type_code, body: body.to_vec().into() }.text()?;
            let string = JsonBinary::try_from(&serde_json::Value::from(text.trim_matches('"')))?;
            (string.type_code, string.body.into())
        }
        OPAQUE => (MYSQL_OPAQUE, body.to_vec()),
        _ => (type_code, body.to_vec()),
    })
}

/// Writes an object or array whose counts and offsets have `width` bytes.
fn encode_container(elements: &[Element<'_>], width: usize) -> Vec<u8> {
    let number = |number: usize, width| number.to_le_bytes().into_iter().take(width);
    let keys = || elements.iter().filter_map(|(key, ..)| *key);
    let start = 2 * width + keys().count() * (width + 2) + elements.len() * (width + 1);
    let mut entries = Vec::new();
    let mut data = Vec::<u8>::new();
    for key in keys() {
        entries.extend(number(start + data.len(), width).chain(number(key.len(), 2)));
        data.extend(key);
    }
    for (_, type_code, body) in elements {
        entries.push(*type_code);
        if (LITERAL..=UINT32).contains(type_code) && body.len() <= width {
            let sign = if *type_code == INT16 && body.last() > Some(&0x7f) { 0xff } else { 0 };
            entries.extend(body.iter().copied().chain([sign; 4]).take(width));
        } else {
            entries.extend(number(start + data.len(), width));
            data.extend(body);
        }
    }
    number(elements.len(), width)
        .chain(number(start + data.len(), width))
        .chain(entries)
        .chain(data)
        .collect()
}
